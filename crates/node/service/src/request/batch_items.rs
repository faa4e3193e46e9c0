//! Gives each item of a batch a call of its own.

use super::call_batch::CallBatch;
use super::call_context::CallContext;
use super::node_context::NodeContext;
use crate::error::ApiError;
use conclave_formats::Reason;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The call that carries a batch, and what its items share.
pub struct BatchItems {
    call: CallContext,
    shared: Arc<CallBatch>,
    has_items: AtomicBool,
    has_met_limit: AtomicBool,
}

impl BatchItems {
    /// Waits for the read barrier of the batch that `call` carries.
    pub async fn begin(node: &NodeContext, call: CallContext) -> Arc<Self> {
        let shared = Arc::new(CallBatch::new(node.fresh(&call).await));
        Arc::new(Self {
            call,
            shared,
            has_items: AtomicBool::new(false),
            has_met_limit: AtomicBool::new(false),
        })
    }

    /// Waits for the turn of the next few items.
    pub async fn turn(&self) {
        if let Ok(point) = &self.shared.point {
            self.call.turn(point).await;
        }
    }

    /// Whether a rate limit has refused this item and an earlier one. Only the first gets an audit record, which costs as much
    /// as the work that was refused.
    pub fn repeats_limit(&self, error: &ApiError) -> bool {
        error.reason() == Some(Reason::RateLimited)
            && self.has_met_limit.swap(true, Ordering::Relaxed)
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
