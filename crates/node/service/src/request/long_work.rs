//! Keeps work that cannot take turns away from the API's threads. That on a large manifest takes up to a second.

use super::call_context::CallContext;
use super::node_context::NodeContext;
use super::view_and_time::ViewAndTime;
use crate::error::ApiError;
use conclave_core::access::AccessLookup;
use conclave_formats::Reason;
use std::sync::Arc;

impl NodeContext {
    /// Waits for a slot and a read barrier, and then does `work` on another thread. A team's services wait as one caller.
    pub async fn work_on_manifest<T: Send + 'static>(
        self: &Arc<Self>,
        call: &CallContext,
        work: impl FnOnce(&Self, &CallContext, &ViewAndTime) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let point = self.fresh(call).await?;
        let caller = point.authenticate(call)?.caller().principal();
        let team = point.view.principal(caller).and_then(|record| record.instance);
        let slot = self.manifests.acquire(team.map_or(caller.0, |id| id.0));
        let slot = call.deadline.paused_during(slot).await.ok_or_else(|| {
            let message = "too many manifests are waiting on this node";
            ApiError::new(Reason::RateLimited, message, "try again when they are done")
        })?;

        self.work_apart(call, move |node, call, point| {
            let _slot = slot;
            work(node, call, point)
        })
        .await
    }

    /// Waits for a read barrier, and then does `work` on another thread.
    pub(crate) async fn work_apart<T: Send + 'static>(
        self: &Arc<Self>,
        call: &CallContext,
        work: impl FnOnce(&Self, &CallContext, &ViewAndTime) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (node, call, point) = (self.clone(), call.clone(), self.fresh(call).await?);
        let done = self.spawn_blocking(move || work(&node, &call, &point));
        done.await.map_err(|_| ApiError::alarm("the work of a call was aborted"))?
    }
}
