//! One call over all nodes: order, repeats, one deadline, and what is known when it ends.

use std::pin::Pin;
use std::time::Duration;

use conclave_proto::rpc::{Change, Effect, Rpc};
use tokio::time::{Instant, sleep};

use crate::attempt::{Attempt, Budget};
use crate::client::Client;
use crate::encoded::{AnyAnswer, EncodedCall};
use crate::error::Error;
use crate::node::Node;
use crate::reason::Reason;
use crate::request_id::RequestId;

/// Pause before the nodes are asked again: the first one, doubled up to the last.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LAST_PAUSE: Duration = Duration::from_millis(500);
/// How long other nodes have to give a better answer than the one that there is.
const BETTER_WITHIN: Duration = Duration::from_secs(2);
/// Below this an attempt is not worth starting.
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(5);

/// How a call may be repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Changes nothing: may run any number of times.
    Read,
    /// Waits at the node until the deadline: one attempt gets all of the time.
    LongRead,
    /// Runs at most once under this request id, however often it is sent.
    Mutation {
        id: RequestId,
        /// Whether this call made the id, so that nobody can have sent it before.
        is_new: bool,
    },
    /// Must not be sent twice.
    Once,
}

impl Kind {
    fn request_id(self) -> Option<RequestId> {
        match self {
            Kind::Mutation { id, .. } => Some(id),
            Kind::Read | Kind::LongRead | Kind::Once => None,
        }
    }

    /// The client has seen this log index. What it had seen before it sent a change stays.
    fn saw(&mut self, index: u64) {
        if let Kind::Mutation { id: RequestId { seen_index: seen @ None, .. }, .. } = self {
            *seen = Some(index).filter(|index| *index > 0);
        }
    }

    /// What had been seen before a change was sent; 0: not known.
    fn since(self) -> u64 {
        self.request_id().and_then(|id| id.seen_index).unwrap_or(0)
    }
}

/// The request with a request id: the caller's own, or a fresh one.
pub(crate) fn mutation<M: Change>(mut request: M) -> Result<(Kind, M), Error> {
    let text = request.request_id();
    let is_new = text.is_empty();
    let id = if is_new { RequestId::fresh() } else { text.parse()? };
    *text = id.id.to_string();
    Ok((Kind::Mutation { id, is_new }, request))
}

impl Client {
    /// Runs a call that has no request id.
    pub(crate) async fn call<R: Rpc>(&self, request: R::Request) -> Result<R::Answer, Error> {
        const { assert!(!matches!(R::EFFECT, Effect::Change), "a change goes through `change`") };
        let kind = if R::EFFECT == Effect::None { Kind::Read } else { Kind::Once };
        self.call_as::<R>(kind, request).await
    }

    /// Runs a change: under the caller's request id, or a fresh one.
    pub(crate) async fn change<R>(&self, request: R::Request) -> Result<R::Answer, Error>
    where
        R: Rpc<Request: Change>,
    {
        let (kind, request) = mutation(request)?;
        self.call_as::<R>(kind, request).await
    }

    pub(crate) async fn call_as<R: Rpc>(
        &self,
        kind: Kind,
        request: R::Request,
    ) -> Result<R::Answer, Error> {
        self.call_until::<R>(kind, request, |_| true).await
    }

    /// As [`Client::call_as`]. An answer that is not good is given only if no other node has a better one soon.
    pub(crate) async fn call_until<R: Rpc>(
        &self,
        kind: Kind,
        request: R::Request,
        is_good: fn(&R::Answer) -> bool,
    ) -> Result<R::Answer, Error> {
        let mut call = EncodedCall::new::<_, R::Answer>(R::PATH, &request);
        call.reason = self.approval_reason();
        let is_good = move |answer: &AnyAnswer| answer.downcast_ref().is_some_and(is_good);
        let answer = self.run(kind, &call, &is_good).await?;
        Ok(*answer.downcast().expect("the call decodes its answer as this type"))
    }

    /// Runs one call to an answer, a refusal, or the deadline. Boxed, so that it is compiled in this crate only.
    fn run<'a>(
        &'a self,
        kind: Kind,
        call: &'a EncodedCall,
        is_good: &'a (dyn Fn(&AnyAnswer) -> bool + Sync),
    ) -> Pin<Box<dyn Future<Output = Result<AnyAnswer, Error>> + Send + 'a>> {
        Box::pin(self.try_nodes(kind, call, is_good))
    }

    async fn try_nodes(
        &self,
        kind: Kind,
        call: &EncodedCall,
        is_good: &(dyn Fn(&AnyAnswer) -> bool + Sync),
    ) -> Result<AnyAnswer, Error> {
        let mut end = Instant::now() + self.timeout();
        let mut poor = None;
        let is_repeat = kind.request_id().is_some_and(|id| id.seen_index.is_some());
        let mut kind = kind;
        kind.saw(self.caller().index());
        let mut seen = SoFar::default();
        let mut pause = FIRST_PAUSE;
        loop {
            let mut waiting = self.nodes().len();
            for place in self.order() {
                let left = end.saturating_duration_since(Instant::now());
                if left < SHORTEST_ATTEMPT {
                    return poor.ok_or_else(|| seen.verdict(kind));
                }
                let node = &self.nodes()[place];
                let is_first = !is_repeat && !seen.may_have_run;
                let time = Time { end, waiting };
                waiting -= 1;
                match self.ask(node, &mut kind, is_first, call, time).await {
                    Attempt::Answered(answer) if is_good(&answer) => {
                        self.prefer(place);
                        return Ok(answer);
                    }
                    Attempt::Answered(answer) => {
                        poor.get_or_insert(answer);
                        end = end.min(Instant::now() + BETTER_WITHIN);
                    }
                    Attempt::Refused(_) if poor.is_some() => {}
                    Attempt::Refused(error) if !is_of_this_node(&error.reason) => {
                        return Err(error.with_request_id(kind.request_id()));
                    }
                    Attempt::Refused(error) => seen.note(error),
                    Attempt::NotSent(error) => seen.note(error),
                    Attempt::Lost(error) => {
                        seen.may_have_run = true;
                        seen.note(error);
                        if kind == Kind::Once {
                            return Err(seen.verdict(kind));
                        }
                    }
                }
            }
            if let Some(answer) = poor {
                return Ok(answer);
            }
            let left = end.saturating_duration_since(Instant::now());
            let wait = seen.retry_after.take().unwrap_or(pause).max(pause);
            if !seen.another_round(self.nodes().len()) || left < wait + SHORTEST_ATTEMPT {
                return Err(seen.verdict(kind));
            }
            sleep(wait).await;
            pause = (pause * 2).min(LAST_PAUSE);
        }
    }

    /// One attempt at one node. A change says what had been seen before it was sent for the first time; a
    /// client that has seen nothing yet looks first.
    async fn ask(
        &self,
        node: &Node,
        kind: &mut Kind,
        is_first: bool,
        call: &EncodedCall,
        time: Time,
    ) -> Attempt {
        let caller = self.caller();
        let Kind::Mutation { id: RequestId { id, seen_index }, is_new } = *kind else {
            return caller.attempt(node, call, caller.index(), time.budget(*kind)).await;
        };
        if is_first && seen_index.is_none() {
            if let Err(error) = caller.look(node, time.budget(*kind)).await {
                return Attempt::NotSent(error);
            }
            kind.saw(caller.index());
        }
        caller.begins(kind.since());
        match caller.attempt(node, call, kind.since(), time.budget(*kind)).await {
            // Others of the same principal have been busy since this client saw an answer. The change is
            // new all the same.
            Attempt::Refused(error)
                if is_new && is_first && error.reason == Reason::RequestTooOld =>
            {
                *kind = Kind::Mutation { id: RequestId { id, seen_index: None }, is_new };
                kind.saw(caller.index());
                caller.attempt(node, call, kind.since(), time.budget(*kind)).await
            }
            attempt => attempt,
        }
    }
}

/// The time of a call.
#[derive(Clone, Copy)]
struct Time {
    end: Instant,
    /// How many nodes share it, the next one included.
    waiting: usize,
}

impl Time {
    /// The part of the time left that the next attempt gets, so that a node which does not answer
    /// leaves time for those after it. What cannot be repeated elsewhere, or is meant to wait, has all
    /// of the time once it is sent.
    fn budget(self, kind: Kind) -> Budget {
        let left = self.end.saturating_duration_since(Instant::now());
        let share = left / u32::try_from(self.waiting).unwrap_or(1).max(1);
        match kind {
            Kind::Read | Kind::Mutation { .. } => Budget { connection: share, answer: share },
            Kind::LongRead | Kind::Once => Budget { connection: share, answer: left },
        }
    }
}

/// Whether another node may well decide otherwise.
fn is_of_this_node(reason: &Reason) -> bool {
    matches!(
        reason,
        Reason::Sealed
            | Reason::NoQuorum
            | Reason::AuditBlocked
            | Reason::OutcomeUnknown
            // It has lost its data, or is new.
            | Reason::NotInitialized
    )
}

/// What the attempts so far have shown.
#[derive(Default)]
struct SoFar {
    /// The most telling error.
    best: Option<Error>,
    /// Some attempt may have taken effect.
    may_have_run: bool,
    /// Some node had no quorum, which passes.
    no_quorum: bool,
    /// The longest wait that a node asked for.
    retry_after: Option<Duration>,
}

impl SoFar {
    fn note(&mut self, error: Error) {
        self.may_have_run |= error.reason == Reason::OutcomeUnknown;
        self.no_quorum |= error.reason == Reason::NoQuorum;
        let asked = error.retry_after_ms.map(|ms| Duration::from_millis(ms.into()));
        self.retry_after = self.retry_after.max(asked);
        if self.best.as_ref().is_none_or(|best| weight(&error.reason) >= weight(&best.reason)) {
            self.best = Some(error);
        }
    }

    /// Whether asking all nodes again may give more than they gave. A refusal of the one node that
    /// was named is final, and so is a round in which nobody could be reached or all are sealed.
    fn another_round(&self, nodes: usize) -> bool {
        self.may_have_run || (self.no_quorum && nodes > 1)
    }

    fn verdict(self, kind: Kind) -> Error {
        let last = self.best.unwrap_or_else(|| {
            Error::new(
                Reason::DeadlineExceeded,
                "the deadline passed before anything was sent",
                "allow more time: `timeout`",
            )
        });
        let error = match kind {
            Kind::Mutation { id, .. } if self.may_have_run => outcome_unknown(
                &last,
                format!("repeat with the same request id: `request_id` {id}; it runs at most once"),
            ),
            Kind::Once if self.may_have_run => {
                outcome_unknown(&last, "see what is in force: `Status`".to_owned())
            }
            _ => last,
        };
        error.with_request_id(kind.request_id())
    }
}

fn outcome_unknown(last: &Error, next: String) -> Error {
    let message = format!("it is not known whether the call took effect: {}", last.message);
    Error::new(Reason::OutcomeUnknown, message, next)
}

/// Which of several errors says most about the cluster.
fn weight(reason: &Reason) -> u8 {
    match reason {
        Reason::NoQuorum => 5,
        Reason::Sealed => 4,
        Reason::AuditBlocked => 3,
        Reason::DeadlineExceeded => 2,
        Reason::OutcomeUnknown | Reason::NotInitialized => 1,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_proto::v1;
    use uuid::Uuid;

    #[test]
    fn an_id_is_made_kept_or_refused() {
        let (kind, made) = mutation(v1::SealRequest::default()).unwrap();
        let id = made.request_id.parse().unwrap();
        assert_eq!(kind, Kind::Mutation { id, is_new: true });
        let id = Uuid::now_v7();
        for (text, seen_index) in [(format!("{id}"), None), (format!("{id}@48213"), Some(48_213))] {
            let (kind, kept) = mutation(v1::SealRequest { request_id: text.clone() }).unwrap();
            let request_id = RequestId { id, seen_index };
            assert_eq!(kind, Kind::Mutation { id: request_id, is_new: false });
            assert_eq!(kept.request_id, id.to_string());
            assert_eq!(request_id.to_string(), text);
        }
        let nil = Uuid::nil();
        for wrong in ["7", "@7", &format!("{nil}"), &format!("{nil}@7"), &format!("{id}@"), "a@b"] {
            let error = mutation(v1::SealRequest { request_id: wrong.to_owned() }).unwrap_err();
            assert_eq!(error.reason, Reason::InvalidArgument, "{wrong}");
        }
    }
}
