//! Builds and sends the notifications for one recipient: one mail for all events, or one webhook request per event.

use super::description::{self, EventDescription};
use super::mail::{self, MailRecipient};
use crate::error::ApiError;
use crate::keyring::KeyUseAuthorizer;
use crate::ports::{DeliveryError, MailNotification, Retry, WebhookRequest};
use crate::request::node_context::NodeContext;
use crate::request::read_point::ViewAndTime;
use conclave_core::codec::canonical_hash::CanonicalHasher;
use conclave_core::events::NotificationRecipient;
use conclave_core::events::model::{NotificationDestination, SubscriptionRecord};
use conclave_core::ids::{KeyspaceId, RecipientId};
use conclave_core::keys::history::EventRecord;
use conclave_core::state::State;
use conclave_crypto::hierarchy::wrap::WrapContext;
use conclave_crypto::identity::webhook::{Webhook, WebhookWrapContext};
use data_encoding::{BASE64, BASE64URL_NOPAD};
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for one webhook request.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a delivery may keep sending to one webhook before it yields its slot to other recipients.
const WEBHOOK_TIME_SLICE: Duration = Duration::from_secs(5);
/// Timeout for submitting a mail. Disconnecting before the server replies may duplicate the mail, so RFC 5321 tells
/// clients to wait ten minutes for the reply.
const MAIL_TIMEOUT: Duration = Duration::from_secs(660);
/// The error message for a delivery that timed out.
const NO_ANSWER: &str = "the receiver did not respond in time";

/// Builds the mail or webhook requests for a recipient's events.
pub struct NotificationBuilder<'a> {
    /// The node's configuration, clock, newest view and replica.
    pub ctx: &'a NodeContext,
    /// Authorizes key uses and holds the unwrapped keys.
    pub key_use: &'a KeyUseAuthorizer,
    /// The view and time that decisions are based on.
    pub point: &'a ViewAndTime,
}

/// A mail or a series of webhook requests for one recipient, ready to be sent.
pub struct OutgoingNotification {
    pub(super) recipient: RecipientId,
    by: NotificationPayload,
}

enum NotificationPayload {
    /// A mail, and the sequence number of the first event after those that it covers.
    Mail(MailNotification, u64),
    Webhook(Webhook, Vec<WebhookEventMessage>),
}

/// The webhook message for one event.
struct WebhookEventMessage {
    next: u64,
    id: String,
    body: String,
}

/// Returns the context to which a subscription's encrypted webhook URL and secret are bound.
pub fn webhook_context(keyspace: KeyspaceId, id: RecipientId) -> WebhookWrapContext {
    WebhookWrapContext { keyspace_id: keyspace.0, id: id.0 }
}

impl NotificationBuilder<'_> {
    /// Builds the notification of `events` for a recipient. `has_missed` means that earlier events were lost.
    pub(super) fn prepare(
        &self,
        state: &State<'_>,
        recipient: &NotificationRecipient,
        events: &[EventRecord],
        has_missed: bool,
    ) -> Result<OutgoingNotification, ApiError> {
        let said = match recipient.is_mail_recipient() {
            true => mail::describe_for_mail(state, self.point, events),
            false => events
                .iter()
                .map(|event| (event.seq, description::say(state, self.point, event)))
                .collect(),
        };
        let reader = match recipient.is_principal() {
            true => MailRecipient::Principal(&recipient.name),
            false => MailRecipient::Subscription(&recipient.name),
        };
        self.outgoing(recipient.id, &recipient.to, &reader, said, has_missed)
    }

    /// Builds a test notification for a subscription.
    pub fn test(&self, record: &SubscriptionRecord) -> Result<OutgoingNotification, ApiError> {
        // Use the time as the sequence number, so that receivers do not drop a repeated test as a duplicate.
        let now_ms = self.point.now.at_ms;
        let said = vec![(now_ms, description::test(&record.name, now_ms))];
        let reader = MailRecipient::Subscription(&record.name);
        let mut outgoing = self.outgoing(record.id, &record.to, &reader, said, false)?;
        if let NotificationPayload::Mail(mail, _) = &mut outgoing.by {
            mail.is_test = true;
        }
        Ok(outgoing)
    }

    fn outgoing(
        &self,
        recipient: RecipientId,
        to: &NotificationDestination,
        reader: &MailRecipient<'_>,
        said: Vec<(u64, EventDescription)>,
        has_missed: bool,
    ) -> Result<OutgoingNotification, ApiError> {
        let cluster = &self.ctx.config.cluster_name;
        // The id is stable across retries, but includes the lineage because a restore reuses sequence numbers. It is
        // hashed so that it does not reveal how many events other recipients have had.
        let machine = State(&*self.ctx.replica().state()).machine();
        let lineage = machine.lineage.unwrap_or_default();
        let id = |seq: u64| {
            let mut about = CanonicalHasher::new("conclave notice v1");
            let hash = about.bytes(&lineage).bytes(recipient.bytes()).number(seq).finish();
            format!("msg_{}", BASE64URL_NOPAD.encode(&hash[..16]))
        };
        let by = match to {
            NotificationDestination::Mail(address) => {
                let next = said.last().map_or(0, |(seq, _)| seq + 1);
                let first = said.first().map_or(0, |(seq, _)| *seq);
                let mut said: Vec<_> = said.into_iter().map(|(_, said)| said).collect();
                // The first event is also the subject line.
                said.sort_by_key(|said| !said.needs_decision);
                let subject = mail::subject(cluster, &said);
                let console_url = self.ctx.config.console_url.load_full();
                let console_url = console_url.as_deref().map(String::as_str);
                let text = mail::mail(cluster, console_url, reader, &said, has_missed);
                let id = format!("{}.{}@{cluster}.conclave", id(first), id(next));
                NotificationPayload::Mail(
                    MailNotification { to: address.clone(), subject, text, id, is_test: false },
                    next,
                )
            }
            NotificationDestination::Webhook { wrapped, is_chat, host } => {
                let opened = self.key_use.with_wrapping(
                    self.point,
                    Some(wrapped.generation),
                    |keyspace, wrapping| {
                        webhook_context(keyspace, recipient).open(wrapping, wrapped)
                    },
                )?;
                let webhook = opened.ok().as_ref().and_then(Webhook::split);
                let webhook = webhook.ok_or_else(|| {
                    ApiError::alarm("the stored webhook URL and secret cannot be decrypted")
                })?;
                let messages = said.into_iter().map(|(seq, said)| WebhookEventMessage {
                    next: seq + 1,
                    id: id(seq),
                    body: match is_chat {
                        Some(_) => said.chat_json(host, cluster, has_missed).to_string(),
                        None => said.json(cluster, has_missed).to_string(),
                    },
                });
                NotificationPayload::Webhook(webhook, messages.collect())
            }
        };
        Ok(OutgoingNotification { recipient, by })
    }
}

impl OutgoingNotification {
    pub(super) fn is_mail(&self) -> bool {
        matches!(self.by, NotificationPayload::Mail(..))
    }

    /// Sends the notification, and advances `next` to the sequence number of the first event that is still to be sent.
    ///
    /// # Errors
    /// Returns a description of the delivery failure.
    pub async fn send(self, ctx: &NodeContext, next: &mut u64) -> Result<(), DeliveryError> {
        let transport = ctx.config.notices.0.as_ref();
        let transport = transport
            .ok_or_else(|| "this node is not configured to send notifications".to_owned())?;
        let no_answer = |_| NO_ANSWER.to_owned();
        match self.by {
            NotificationPayload::Mail(mail, after) => {
                let sent = tokio::time::timeout(MAIL_TIMEOUT, transport.mail(mail));
                let sent = sent.await.map_err(no_answer)?;
                if sent.as_ref().err().is_none_or(|error| error.retry == Retry::Never) {
                    *next = after;
                }
                sent?;
            }
            NotificationPayload::Webhook(webhook, messages) => {
                let begun = Instant::now();
                for WebhookEventMessage { next: after, id, body } in messages {
                    if begun.elapsed() > WEBHOOK_TIME_SLICE {
                        break;
                    }
                    let sent_s = ctx.clock.wall_ms() / 1_000;
                    let signature = BASE64.encode(&webhook.sign(&id, sent_s, body.as_bytes()));
                    let url = webhook.url().to_owned();
                    let post = WebhookRequest { url, id, sent_s, signature, body };
                    let sent = tokio::time::timeout(WEBHOOK_TIMEOUT, transport.post(post));
                    sent.await.map_err(no_answer)??;
                    *next = after;
                }
            }
        }
        Ok(())
    }
}
