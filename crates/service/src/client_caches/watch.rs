//! One `WatchKeys` stream, which authorizes a client's cached uses again and again.

use super::streams::StreamSlot;
use crate::audit::journal_writer::AuditDraft;
use crate::error::ApiError;
use crate::keyring::purpose::{BranchKeyUse, WithAssociatedData};
use crate::keyring::{KeyUseAuthorizer, KeyVersionSelector};
use crate::limits::{
    DEFAULT_DEADLINE, WATCH_INTERVAL, WATCH_LIFETIME_MS, WATCH_UNIT_BYTES, WATCH_UNIT_ITEMS,
};
use crate::request::call_context::CallContext;
use crate::request::deadline::Deadline;
use crate::request::node_context::NodeContext;
use crate::request::read_point::ViewAndTime;
use crate::request::validate::KeySelector;
use conclave_core::ids::KeyId;
use conclave_core::keys::operation::Operation;
use conclave_core::mutants::Mutant;
use conclave_proto::v1;
use std::sync::Arc;
use tonic::Code;

/// A validated [`v1::CachedUse`].
#[allow(missing_docs, reason = "the message documents the fields")]
pub struct CachedUse {
    pub selector: KeySelector,
    pub key: KeyId,
    pub version: u32,
    pub associated_data: Vec<u8>,
    pub encrypts: bool,
    pub seal_generation: u64,
}

/// The state of a stream. Rate limits count it once, because all its checks share one [`CallContext`].
pub struct KeyWatch {
    ctx: Arc<NodeContext>,
    key_use: Arc<KeyUseAuthorizer>,
    call: CallContext,
    /// A withdrawn use is `None`.
    uses: Vec<Option<CachedUse>>,
    began_ms: u64,
    lifetime_ms: u64,
    slot: Option<StreamSlot>,
}

impl KeyWatch {
    /// Prepares a stream. Its first check authenticates the caller and applies the limits on streams.
    pub fn new(
        ctx: Arc<NodeContext>,
        key_use: Arc<KeyUseAuthorizer>,
        call: CallContext,
        uses: Vec<CachedUse>,
    ) -> Self {
        let (began_ms, uses) = (ctx.clock.elapsed_ms(), uses.into_iter().map(Some).collect());
        Self { ctx, key_use, call, uses, began_ms, lifetime_ms: WATCH_LIFETIME_MS, slot: None }
    }

    /// Ends the stream before the deadline of its call. Use it only if the client has set one.
    pub fn end_at_deadline(&mut self) {
        self.lifetime_ms = WATCH_LIFETIME_MS.min(self.call.deadline.remaining().as_millis() as u64);
    }

    /// Waits for the next check and runs it. Returns `None` at the end of the stream.
    pub async fn next_check(&mut self) -> Option<Result<v1::WatchKeysAnswer, ApiError>> {
        if self.uses.iter().all(Option::is_none)
            || self.age_ms() + WATCH_INTERVAL.as_millis() as u64 >= self.lifetime_ms
            || self.ctx.watches.is_stopping()
        {
            return None;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
        Some(self.check().await)
    }

    /// Checks all uses after a read barrier. An error ends the stream.
    pub async fn check(&mut self) -> Result<v1::WatchKeysAnswer, ApiError> {
        let checked_after_ms = u32::try_from(self.age_ms()).unwrap_or(u32::MAX);
        self.call.deadline = Deadline::after(&self.ctx.clock, DEFAULT_DEADLINE);
        match self.ages().await {
            Ok(max_cache_age_s) => Ok(v1::WatchKeysAnswer { checked_after_ms, max_cache_age_s }),
            Err(error) => {
                self.ctx.audit_refusal(&self.call, "WatchKeys", &error);
                self.uses.clear();
                Err(error)
            }
        }
    }

    fn age_ms(&self) -> u64 {
        self.ctx.clock.elapsed_ms().saturating_sub(self.began_ms)
    }

    async fn ages(&mut self) -> Result<Vec<u32>, ApiError> {
        let point = if Mutant::WatchSkipsBarrier.active() && self.slot.is_some() {
            self.ctx.local()
        } else {
            self.ctx.fresh(&self.call).await?
        };
        // A seal withdraws keys before the caller is authenticated, because a sealed node cannot check a login token.
        let generation = point.view.seal().ok_or_else(ApiError::not_initialized)?.generation;
        for cached in &mut self.uses {
            cached.take_if(|it| it.seal_generation != generation);
        }
        if self.uses.iter().any(Option::is_some) || self.ctx.wrapping_keys.is_open() {
            self.admit(&point)?;
        }
        let mut ages = vec![0; self.uses.len()];
        for (place, age_s) in ages.iter_mut().enumerate() {
            if let Some(cached) = &self.uses[place] {
                *age_s = self.age_of(cached, &point).await?;
                self.ctx.note_cache_holder(&self.call, cached.key, *age_s);
            }
            self.uses[place].take_if(|_| *age_s == 0);
            tokio::task::consume_budget().await;
        }
        Ok(ages)
    }

    fn admit(&mut self, point: &ViewAndTime) -> Result<(), ApiError> {
        let principal = point.authenticate(&self.call)?.caller().principal();
        if self.slot.is_none() {
            let bytes: usize = self.uses.iter().flatten().map(|it| it.associated_data.len()).sum();
            let weight =
                self.uses.len().div_ceil(WATCH_UNIT_ITEMS).max(bytes.div_ceil(WATCH_UNIT_BYTES));
            self.slot = Some(self.ctx.watches.admit(
                principal,
                weight as u32,
                self.ctx.config.watch_limits,
            )?);
        }
        Ok(())
    }

    /// Returns for how long the use may go on. Fails if this node cannot tell, so that the client asks another.
    async fn age_of(&self, cached: &CachedUse, point: &ViewAndTime) -> Result<u32, ApiError> {
        let CachedUse { ref selector, key, version, .. } = *cached;
        let (operation, target) = match cached.encrypts {
            true => (Operation::GenerateDataKey, KeyVersionSelector::Primary(selector)),
            false => (
                Operation::Decrypt,
                KeyVersionSelector::Named { key, version, only: Some(selector) },
            ),
        };
        let purpose = WithAssociatedData(BranchKeyUse(operation), &cached.associated_data);
        // No key is used, so the draft is not written. After a withdrawal, the client's next call is audited.
        let mut draft = AuditDraft::new(operation, 0);
        match self.key_use.decide(&self.call, &purpose, &target, point.clone(), &mut draft).await {
            Ok(it) if (it.key(), it.version()) == (key, version) => Ok(it.cache_age_s),
            Err(error)
                if matches!(
                    error.code(),
                    Code::Unavailable | Code::ResourceExhausted | Code::Internal
                ) =>
            {
                Err(error)
            }
            _ => Ok(0),
        }
    }
}
