//! Gives each item of a batch a call of its own.

use super::call_batch::CallBatch;
use super::call_context::CallContext;
use super::node_context::NodeContext;
use crate::error::ApiError;
use conclave_formats::Reason;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The call that carries a batch, and what its items share.
pub struct BatchItems {
    call: CallContext,
    shared: Arc<CallBatch>,
    has_items: AtomicBool,
    /// The first refusal of an item by a rate limit.
    limited: OnceLock<ApiError>,
}

impl BatchItems {
    /// Waits for the read barrier of the batch that `call` carries.
    pub async fn begin(node: &NodeContext, call: CallContext) -> Arc<Self> {
        let shared = Arc::new(CallBatch::new(node.fresh(&call).await));
        Arc::new(Self { call, shared, has_items: AtomicBool::new(false), limited: OnceLock::new() })
    }

    /// Waits for the turn of the next few items.
    pub async fn turn(&self) {
        if let Ok(point) = &self.shared.point {
            self.call.turn(point).await;
        }
    }

    /// Notes the error of an item. If it is a rate limit, the remaining items get it too, without any work or audit record.
    pub fn note(&self, error: &ApiError) {
        if error.reason() == Some(Reason::RateLimited) {
            self.limited.get_or_init(|| error.clone());
        }
    }

    /// Fails if a rate limit has ended the batch.
    pub fn goes_on(&self) -> Result<(), ApiError> {
        self.limited.get().cloned().map_or(Ok(()), Err)
    }

    /// Returns the context of the next item, and counts it against the rate limit of its source.
    pub fn item(self: &Arc<Self>) -> Result<CallContext, ApiError> {
        // The batch's own call was counted for the first item.
        if self.has_items.swap(true, Ordering::Relaxed) {
            self.call.count_source()?;
        }
        Ok(self.call.for_item_of(self.shared.clone()))
    }
}
