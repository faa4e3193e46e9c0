//! Builds and sends the notifications for one recipient: one mail for all events, or one webhook request per event.

use super::words::{self, Reader, Said};
use crate::courier::{Mail, Post};
use crate::error::ApiError;
use crate::gate::Gate;
use crate::key_use::KeyUse;
use crate::read_point::ReadPoint;
use conclave_core::canonical::Canonical;
use conclave_core::ids::{KeyspaceId, RecipientId};
use conclave_core::model::{Destination, EventRecord, SubscriptionRecord};
use conclave_core::notices::Recipient;
use conclave_core::state::State;
use conclave_crypto::webhook::{Webhook, WebhookContext};
use conclave_crypto::wrap::SecretPlace;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for one webhook request.
const POST_TAKES: Duration = Duration::from_secs(15);
/// How long a delivery may keep sending to one webhook before it yields its slot to other recipients.
const TURN: Duration = Duration::from_secs(5);
/// Timeout for submitting a mail. Disconnecting before the server replies may duplicate the mail, so RFC 5321 tells
/// clients to wait ten minutes for the reply.
const MAIL_TAKES: Duration = Duration::from_secs(660);
/// The error message for a delivery that timed out.
const NO_ANSWER: &str = "it does not answer";

/// Builds the mail or webhook requests for a recipient's events.
pub(crate) struct Desk<'a> {
    pub(crate) gate: &'a Gate,
    pub(crate) key_use: &'a KeyUse,
    pub(crate) point: &'a ReadPoint,
}

/// A mail or a series of webhook requests for one recipient, ready to be sent.
pub(crate) struct Outgoing {
    pub(super) recipient: RecipientId,
    by: Way,
}

enum Way {
    /// A mail, and the sequence number of the first event after those that it covers.
    Mail(Mail, u64),
    Webhook(Webhook, Vec<Message>),
}

/// The webhook message for one event.
struct Message {
    next: u64,
    id: String,
    body: String,
}

/// Returns the context to which a subscription's encrypted webhook URL and secret are bound.
pub(crate) fn webhook_at(keyspace: KeyspaceId, id: RecipientId) -> WebhookContext {
    WebhookContext { keyspace_id: keyspace.0, id: id.0 }
}

impl Desk<'_> {
    /// Builds the notification of `events` for a recipient. `has_missed` means that earlier events were lost.
    pub(super) fn prepare(
        &self,
        state: &State<'_>,
        recipient: &Recipient,
        events: &[EventRecord],
        has_missed: bool,
    ) -> Result<Outgoing, ApiError> {
        let said = match recipient.is_told_by_mail() {
            true => words::say_briefly(state, self.point, events),
            false => events
                .iter()
                .map(|event| (event.seq, words::say(state, self.point, event)))
                .collect(),
        };
        let reader = match recipient.is_principal() {
            true => Reader::Principal(&recipient.name),
            false => Reader::Subscription(&recipient.name),
        };
        self.outgoing(recipient.id, &recipient.to, &reader, said, has_missed)
    }

    /// Builds a test notification for a subscription.
    pub(crate) fn test(&self, record: &SubscriptionRecord) -> Result<Outgoing, ApiError> {
        // Use the time as the sequence number, so that receivers do not drop a repeated test as a duplicate.
        let now_ms = self.point.now.at_ms;
        let said = vec![(now_ms, words::test(&record.name, now_ms))];
        self.outgoing(record.id, &record.to, &Reader::Subscription(&record.name), said, false)
    }

    fn outgoing(
        &self,
        recipient: RecipientId,
        to: &Destination,
        reader: &Reader<'_>,
        said: Vec<(u64, Said)>,
        has_missed: bool,
    ) -> Result<Outgoing, ApiError> {
        let cluster = &self.gate.config.cluster_name;
        // The id is stable across retries, but includes the lineage because a restore reuses sequence numbers. It is
        // hashed so that it does not reveal how many events other recipients have had.
        let machine = State(&*self.gate.replica().state()).machine();
        let lineage = machine.lineage.unwrap_or_default();
        let id = |seq: u64| {
            let mut about = Canonical::new("conclave notice v1");
            let hash = about.bytes(&lineage).bytes(recipient.bytes()).number(seq).finish();
            format!("msg_{}", BASE64URL_NOPAD.encode(&hash[..16]))
        };
        let by = match to {
            Destination::Mail(address) => {
                let next = said.last().map_or(0, |(seq, _)| seq + 1);
                let first = said.first().map_or(0, |(seq, _)| *seq);
                let said: Vec<_> = said.into_iter().map(|(_, said)| said).collect();
                let subject = words::subject(cluster, &said);
                let text = words::mail(cluster, reader, &said, has_missed);
                let id = format!("{}.{}@{cluster}.conclave", id(first), id(next));
                Way::Mail(Mail { to: address.clone(), subject, text, id }, next)
            }
            Destination::Webhook { wrapped, .. } => {
                let opened = self.key_use.with_wrapping(
                    self.point,
                    Some(wrapped.generation),
                    |keyspace, wrapping| webhook_at(keyspace, recipient).open(wrapping, wrapped),
                )?;
                let webhook = opened.ok().as_ref().and_then(Webhook::split);
                let webhook = webhook.ok_or_else(|| {
                    ApiError::alarm("a wrapped webhook does not open in its place")
                })?;
                let messages = said.into_iter().map(|(seq, said)| Message {
                    next: seq + 1,
                    id: id(seq),
                    body: said.json(cluster, has_missed).to_string(),
                });
                Way::Webhook(webhook, messages.collect())
            }
        };
        Ok(Outgoing { recipient, by })
    }
}

impl Outgoing {
    pub(super) fn is_mail(&self) -> bool {
        matches!(self.by, Way::Mail(..))
    }

    /// Sends the notification, and advances `next` to the sequence number of the first undelivered event.
    ///
    /// # Errors
    /// Returns a description of the delivery failure.
    pub(crate) async fn send(self, gate: &Gate, next: &mut u64) -> Result<(), String> {
        let courier = gate.config.notices.0.as_ref();
        let courier = courier.ok_or_else(|| "this node sends nothing".to_owned())?;
        let no_answer = |_| NO_ANSWER.to_owned();
        match self.by {
            Way::Mail(mail, after) => {
                let sent = tokio::time::timeout(MAIL_TAKES, courier.mail(mail));
                sent.await.map_err(no_answer)??;
                *next = after;
            }
            Way::Webhook(webhook, messages) => {
                let begun = Instant::now();
                for Message { next: after, id, body } in messages {
                    if begun.elapsed() > TURN {
                        break;
                    }
                    let sent_s = gate.clock.wall_ms() / 1_000;
                    let signature = BASE64.encode(&webhook.sign(&id, sent_s, body.as_bytes()));
                    let url = webhook.url().to_owned();
                    let post = Post { url, id, sent_s, signature, body };
                    let sent = tokio::time::timeout(POST_TAKES, courier.post(post));
                    sent.await.map_err(no_answer)??;
                    *next = after;
                }
            }
        }
        Ok(())
    }
}
