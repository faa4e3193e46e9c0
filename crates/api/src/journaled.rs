//! No answer of the data plane without its record: what an operation came to stays inside an
//! [`Ended`], and only the journal opens it, after the record was written.
//!
//! Each runtime that serves clients has a journal of its own. The first record of a batch lets all
//! else that is ready in the runtime go first, then writes the batch with one write and wakes whoever
//! waits for it: calls that are answered in one turn share a write.

use crate::audit::refusals::{is_unprivileged, verdict};
use crate::batch::Batch;
use crate::call::Call;
use crate::error::ApiError;
use crate::gate::Gate;
use crate::identity::PeerIdentity;
use crate::metrics::Metrics;
use crate::tally::Tally;
use conclave_core::ids::{KeyId, PrincipalId, RequestId};
use conclave_core::journal::{Details, JournalBlocked, Operation, Use, UseJournal, Verdict};
use conclave_core::mutants::Mutant;
use conclave_core::seams::Clock;
use http::HeaderMap;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use uuid::Uuid;

/// Metadata by which a caller gives an operation of the data plane an id of its own for the record.
pub(crate) const REQUEST_ID: &str = "x-conclave-request-id";

/// What was made with a key, or drawn for a caller, and is in no record yet. Only [`Journaled`] gives
/// it away.
pub(crate) struct Unrecorded<T>(T);

impl<T> Unrecorded<T> {
    pub(crate) fn new(made: T) -> Unrecorded<T> {
        Unrecorded(made)
    }

    pub(crate) fn map<U>(self, change: impl FnOnce(T) -> U) -> Unrecorded<U> {
        Unrecorded(change(self.0))
    }
}

impl<T, E> Unrecorded<Result<T, E>> {
    /// What follows from it. What goes wrong with that is not secret either.
    pub(crate) fn then<U>(
        self,
        next: impl FnOnce(T) -> Result<Unrecorded<U>, E>,
    ) -> Result<Unrecorded<U>, E> {
        next(self.0?)
    }

    /// What went wrong is not secret.
    pub(crate) fn transpose(self) -> Result<Unrecorded<T>, E> {
        self.0.map(Unrecorded)
    }
}

/// An operation under way: what will be recorded of it.
pub(crate) struct Draft {
    recorded: Use,
    begun: Instant,
}

impl Draft {
    /// Nothing is known yet but what was asked for, and how much.
    pub(crate) fn new(operation: Operation, bytes: usize) -> Draft {
        let recorded = Use {
            at_ms: 0,
            index: 0,
            principal: PrincipalId::NOBODY,
            operation,
            key: None,
            version: None,
            verdict: Verdict::Ok,
            reason: None,
            request: None,
            bytes: bytes as u64,
            details: Details::default(),
        };
        Draft { recorded, begun: Instant::now() }
    }

    /// Takes the caller's address, and its request id if the metadata has one.
    pub(crate) fn requested<T>(&mut self, request: &Request<T>) -> Result<(), ApiError> {
        self.recorded.details.source = request.extensions().get().and_then(PeerIdentity::address);
        self.recorded.request = request_id(request.metadata().as_ref())?;
        Ok(())
    }

    /// How many bytes are made, once it is known.
    pub(crate) fn bytes(&mut self, bytes: u32) {
        self.recorded.bytes = bytes.into();
    }

    /// The view from which it is judged.
    pub(crate) fn judged_at(&mut self, index: u64) {
        self.recorded.index = index;
    }

    /// Whose credential was shown; whether it is still good is judged after that.
    pub(crate) fn by(&mut self, principal: PrincipalId) {
        self.recorded.principal = principal;
    }

    /// The key and its version, as far as they are known.
    pub(crate) fn with(&mut self, key: KeyId, version: Option<u32>) {
        (self.recorded.key, self.recorded.version) = (Some(key), version);
    }

    /// Adds what `call` knows of the caller and the key, when the operation has not succeeded.
    pub(crate) fn failed(&mut self, gate: &Gate, call: &Call, error: &ApiError) {
        gate.attribute(call, error, &mut self.recorded);
    }

    /// What it came to.
    pub(crate) fn ends<T>(
        mut self,
        clock: &dyn Clock,
        outcome: Result<Unrecorded<T>, ApiError>,
    ) -> Ended<T> {
        self.recorded.at_ms = clock.wall_ms();
        if let Err(error) = &outcome {
            self.recorded.verdict = verdict(error);
            self.recorded.reason = Some(error.reason_text().into());
        }
        Ended { recorded: self.recorded, begun: self.begun, outcome }
    }
}

/// What an operation came to, and its record. Only [`Journaled::answer`] takes it apart.
pub(crate) struct Ended<T> {
    recorded: Use,
    begun: Instant,
    outcome: Result<Unrecorded<T>, ApiError>,
}

/// The journal of one runtime.
pub(crate) struct Journaled {
    file: Arc<dyn UseJournal>,
    /// Where uses are recorded that are refused because of who asks: strangers must not push out what others did.
    refusals: Option<Arc<dyn UseJournal>>,
    gathering: Mutex<Gathering>,
    tally: Arc<Tally>,
    metrics: Arc<Metrics>,
}

/// The batch that is not written yet.
#[derive(Default)]
struct Gathering {
    uses: Vec<Use>,
    batch: Arc<Batch<Result<(), JournalBlocked>>>,
}

impl Journaled {
    pub(crate) fn new(
        file: Arc<dyn UseJournal>,
        refusals: Option<Arc<dyn UseJournal>>,
        tally: Arc<Tally>,
        metrics: Arc<Metrics>,
    ) -> Journaled {
        Journaled { file, refusals, gathering: Mutex::default(), tally, metrics }
    }

    /// The answer, after the record was written. If it cannot be written, nothing of the outcome
    /// leaves.
    pub(crate) async fn answer<T>(&self, entry: Ended<T>) -> Result<Response<T>, Status> {
        Ok(Response::new(self.outcome(entry).await?))
    }

    /// The same for a part of an answer.
    pub(crate) async fn outcome<T>(&self, entry: Ended<T>) -> Result<T, ApiError> {
        let Ended { recorded, begun, outcome } = entry;
        let (operation, verdict) = (recorded.operation, recorded.verdict);
        let is_apart = outcome.as_ref().is_err_and(|error| is_unprivileged(&recorded, error));
        let written = match &self.refusals {
            Some(refusals) if is_apart => refusals.append(&[recorded]),
            _ => self.record(recorded).await,
        };
        if let Some(durable) = self.file.durable().filter(|_| written.is_ok()) {
            durable.await;
        }
        let verdict = if written.is_ok() { verdict } else { Verdict::Failed };
        self.metrics.operation(operation, verdict, begun.elapsed());
        written.map_err(|JournalBlocked| ApiError::audit_blocked())?;
        Ok(outcome?.0)
    }

    async fn record(&self, recorded: Use) -> Result<(), JournalBlocked> {
        let (batch, is_first) = self.join(recorded);
        if Mutant::AnswerBeforeJournal.active() {
            if !is_first {
                self.write();
            }
            return Ok(());
        }
        if is_first {
            // Written when this is dropped, so also if the caller goes away meanwhile.
            let _writes = Writes(self);
            tokio::task::yield_now().await;
        }
        batch.ended().await
    }

    fn join(&self, recorded: Use) -> (Arc<Batch<Result<(), JournalBlocked>>>, bool) {
        let mut gathering = self.gathering.lock();
        gathering.uses.push(recorded);
        (gathering.batch.clone(), gathering.uses.len() == 1)
    }

    fn write(&self) {
        let Gathering { mut uses, batch } = std::mem::take(&mut *self.gathering.lock());
        let written = self.file.append(&uses);
        if written.is_ok() {
            self.metrics.uses_uncounted.inc_by(self.tally.add(&uses));
        }
        batch.end(written);
        // The memory serves the next batch.
        uses.clear();
        let mut gathering = self.gathering.lock();
        if gathering.uses.capacity() == 0 {
            gathering.uses = uses;
        }
    }
}

/// Whoever began a batch owes its write.
struct Writes<'a>(&'a Journaled);

impl Drop for Writes<'_> {
    fn drop(&mut self) {
        self.0.write();
    }
}

fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, ApiError> {
    let Some(value) = headers.get(REQUEST_ID) else { return Ok(None) };
    let id = value.to_str().ok().and_then(|text| Uuid::try_parse(text).ok());
    let id = id.filter(|id| !id.is_nil());
    id.map(|id| Some(RequestId(id)))
        .ok_or_else(|| ApiError::field(REQUEST_ID, "a UUID is needed, or nothing"))
}

#[cfg(test)]
mod tests;
