//! What leaves the node for one recipient: a mail about all events at hand, or a message to a webhook for each.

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

/// How long a webhook may take to answer.
const POST_TAKES: Duration = Duration::from_secs(15);
/// After so long others have a turn.
const TURN: Duration = Duration::from_secs(5);
/// How long a mail server may take for a mail. If it is left before it answers, the mail may come twice: RFC 5321 has clients
/// wait ten minutes for the answer.
const MAIL_TAKES: Duration = Duration::from_secs(660);
/// What went wrong if that was not enough.
const NO_ANSWER: &str = "it does not answer";

/// Where notices are made ready.
pub(crate) struct Desk<'a> {
    pub(crate) gate: &'a Gate,
    pub(crate) key_use: &'a KeyUse,
    pub(crate) point: &'a ReadPoint,
}

/// Ready to go out.
pub(crate) struct Outgoing {
    pub(super) recipient: RecipientId,
    by: Way,
}

enum Way {
    /// With the number of the next event.
    Mail(Mail, u64),
    Webhook(Webhook, Vec<Message>),
}

/// About one event.
struct Message {
    next: u64,
    id: String,
    body: String,
}

/// Where the wrapped webhook of a subscription belongs.
pub(crate) fn webhook_at(keyspace: KeyspaceId, id: RecipientId) -> WebhookContext {
    WebhookContext { keyspace_id: keyspace.0, id: id.0 }
}

impl Desk<'_> {
    /// Tells a recipient of these events. `has_missed`: some before them are lost.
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

    /// A message that is about nothing.
    pub(crate) fn test(&self, record: &SubscriptionRecord) -> Result<Outgoing, ApiError> {
        // Each test has an id of its own: receivers drop what they have seen before.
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
        // The same if it is sent again, and another one after a restore, which begins other events with the same numbers. How
        // much has happened to others is nobody's business.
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

    /// Sends it. `next` is the number of the first event that has not arrived.
    ///
    /// # Errors
    /// What went wrong.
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
