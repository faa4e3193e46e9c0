//! Batches of cryptographic calls. Each item is rate limited and audited as a separate call and fails independently, but
//! the items share their checks and one audit log write.

use super::service::CryptoService;
use conclave_core::audit::attempt::Attempt;
use conclave_core::audit::journal::Operation;
use conclave_formats::Reason;
use conclave_proto::dispatch::MAX_ITEMS;
use conclave_proto::v1;
use conclave_service::audit::journal_writer::{AuditDraft, Unaudited};
use conclave_service::error::ApiError;
use conclave_service::request::batch_items::BatchItems;
use conclave_service::request::call_context::CallContext;
use futures::future::join_all;
use std::sync::Arc;
use tonic::{Code, Request};

pub(super) const ITEMS_PER_TURN: usize = 25;
const SIGNATURES_PER_TURN: usize = 4;

impl CryptoService {
    /// Runs `work` on each item of a batch, as [`Self::serve`] does on a single request.
    pub(super) async fn serve_batch<M, I, A>(
        &self,
        request: Request<M>,
        items: fn(M) -> Vec<I>,
        operation: Operation,
        size: fn(&I) -> usize,
        work: impl AsyncFnOnce(
            &Self,
            &CallContext,
            I,
            &mut AuditDraft,
        ) -> Result<Unaudited<A>, ApiError>
        + Copy,
    ) -> Result<Vec<Result<A, v1::ItemRefusal>>, ApiError> {
        let (items, request) =
            self.split_batch(&format!("Batch{}", operation.as_str()), request, items)?;
        charge_items(&request, items.len());
        let batch = self.begin_batch(&request, items.len()).await;

        let run = |item| {
            let draft = AuditDraft::new(operation, size(&item));
            self.one_of(&request, batch.as_ref(), draft, async move |call, draft| {
                work(self, call, item, draft).await
            })
        };
        let results = served(in_turns(batch.as_ref(), operation, items, run).await)?;
        Ok(results.into_iter().map(|result| result.map_err(|error| refusal(&error))).collect())
    }

    /// Returns what `count` items share. A single item shares nothing, and each item reports invalid metadata itself.
    pub(super) async fn begin_batch(
        &self,
        request: &Request<()>,
        count: usize,
    ) -> Option<Arc<BatchItems>> {
        let call = (count > 1).then(|| self.ctx.call(request).ok())??;
        // Boxed, so that the future of a single item stays small.
        Some(Box::pin(BatchItems::begin(&self.ctx, call)).await)
    }

    /// Runs one batch item as a separate call, with its own rate limit charge and audit record.
    pub(super) async fn one_of<T>(
        &self,
        request: &Request<()>,
        batch: Option<&Arc<BatchItems>>,
        mut draft: AuditDraft,
        use_it: impl AsyncFnOnce(&CallContext, &mut AuditDraft) -> Result<Unaudited<T>, ApiError>,
    ) -> Result<T, ApiError> {
        let call = |()| batch.map_or_else(|| self.ctx.call(request), BatchItems::item);
        let outcome = match draft.requested(request).and_then(call) {
            Ok(call) => {
                let outcome = use_it(&call, &mut draft).await;
                outcome.map_err(|error| draft.failed(&self.ctx, &call, error))
            }
            Err(error) => Err(error),
        };
        let outcome = match outcome {
            Err(error) if batch.is_some_and(|batch| batch.repeats_limit(&error)) => {
                return Err(error);
            }
            outcome => outcome,
        };
        self.journal.outcome(draft.ends(&*self.ctx.clock, outcome)).await
    }

    /// Splits a batch request into its items and its metadata, and checks the number of items.
    pub(super) fn split_batch<R, I>(
        &self,
        name: &str,
        request: Request<R>,
        items: impl FnOnce(R) -> Vec<I>,
    ) -> Result<(Vec<I>, Request<()>), ApiError> {
        let (metadata, extensions, message) = request.into_parts();
        let items = items(message);
        if !(1..=MAX_ITEMS).contains(&items.len()) {
            let allowed = format!("expected 1 to {MAX_ITEMS} items, got {}", items.len());
            let error = ApiError::field("items", allowed);
            self.ctx.audit_early_refusal(&extensions, name, &error);
            return Err(error);
        }
        Ok((items, Request::from_parts(metadata, extensions, ())))
    }
}

/// Runs the items of a batch, a few in each turn. They wait for the audit log together.
pub(super) async fn in_turns<I, F: Future>(
    batch: Option<&Arc<BatchItems>>,
    operation: Operation,
    items: Vec<I>,
    run: impl Fn(I) -> F + Copy,
) -> Vec<F::Output> {
    let Some(batch) = batch else { return join_all(items.into_iter().map(run)).await };
    let count = match operation {
        Operation::Sign | Operation::Verify => SIGNATURES_PER_TURN,
        _ => ITEMS_PER_TURN,
    };

    let mut items = items.into_iter();
    let mut steps = Vec::new();
    while items.len() > 0 {
        let step: Vec<_> = items.by_ref().take(count).collect();
        // The future of an item is far larger than the item, so it is made only when its turn has come.
        steps.push(async move {
            batch.turn().await;
            join_all(step.into_iter().map(run)).await
        });
    }
    join_all(steps).await.into_iter().flatten().collect()
}

/// Makes a front end's request cost one unit per item, as a native batch does. Call it before [`CryptoService::begin_batch`].
pub(super) fn charge_items(request: &Request<()>, count: usize) {
    if let Some(attempt) = request.extensions().get::<Attempt>() {
        attempt.charges().note_batch(count);
    }
}

/// Fails the whole call if every item failed with `UNAVAILABLE`, or one for the node's audit log, so that the client retries on another node.
pub(super) fn served<T>(
    mut results: Vec<Result<T, ApiError>>,
) -> Result<Vec<Result<T, ApiError>>, ApiError> {
    let is_unserved = |result: &Result<T, ApiError>| {
        result.as_ref().is_err_and(|error| error.code() == Code::Unavailable)
    };
    let is_blocked = |result: &Result<T, ApiError>| {
        result.as_ref().is_err_and(|error| error.reason_text() == Reason::AuditBlocked.as_str())
    };
    if let Some(at) = results.iter().position(is_blocked) {
        results = vec![results.swap_remove(at)];
    }

    match results.iter().all(is_unserved) {
        true => results.pop().map_or(Ok(Vec::new()), |last| last.map(|done| vec![Ok(done)])),
        false => Ok(results),
    }
}

pub(super) fn refusal(error: &ApiError) -> v1::ItemRefusal {
    v1::ItemRefusal {
        reason: error.reason_text().to_owned(),
        message: error.message().to_owned(),
        next: error.next().to_string(),
        metadata: error.wire_metadata(),
    }
}
