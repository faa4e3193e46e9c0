//! One `WatchKeys` stream. Each check authenticates the caller, and authorizes the uses again that a change may have affected.

use super::cached_use::CachedUse;
use super::holders::WatchingHolder;
use super::streams::StreamSlot;
use crate::access::credential::check_certificate_expiry;
use crate::audit::journal_writer::AuditDraft;
use crate::error::ApiError;
use crate::keyring::KeyUseAuthorizer;
use crate::keyring::cache_permit::CachePermit;
use crate::limits::{
    DEFAULT_DEADLINE, WATCH_INTERVAL, WATCH_LIFETIME_MS, WATCH_LONG_LIFETIME_MS, WATCH_RECHECK_MS,
    WATCH_STEP_ITEMS, WATCH_UNIT_BYTES, WATCH_UNIT_ITEMS,
};
use crate::request::call_context::CallContext;
use crate::request::deadline::Deadline;
use crate::request::node_context::NodeContext;
use crate::request::read_point::ViewAndTime;
use conclave_core::access::rights_tracker::RightsTracker;
use conclave_core::access::{Authenticated, Resource};
use conclave_core::keys::operation::Operation;
use conclave_core::machine::command::Scope;
use conclave_core::mutants::Mutant;
use conclave_proto::v1;
use std::collections::BTreeSet;
use std::sync::Arc;
use tonic::Code;

/// The state of a stream. Rate limits count it once, because all its checks share one [`CallContext`].
pub struct KeyWatch {
    ctx: Arc<NodeContext>,
    key_use: Arc<KeyUseAuthorizer>,
    call: CallContext,
    /// The items that are not withdrawn.
    items: Vec<WatchedItem>,
    /// The age of each item of the request, as of the last check.
    ages_s: Vec<u32>,
    /// The earliest `due_at_ms` of the items.
    next_due_ms: u64,
    /// The seal generation of the last check.
    generation: Option<u64>,
    /// Whether the client understands `unchanged`.
    abbreviates: bool,
    began_ms: u64,
    lifetime_ms: u64,
    admission: Option<Admission>,
}

struct WatchedItem {
    cached: CachedUse,
    /// The item's position in the request.
    position: usize,
    resource: Resource,
    /// The cluster time from which the item must be authorized again, even if no record changes.
    due_at_ms: u64,
}

/// What a stream has from its first check on.
struct Admission {
    rights: RightsTracker,
    holder: WatchingHolder,
    _slot: StreamSlot,
}

impl KeyWatch {
    /// Prepares a stream. Its first check authenticates the caller and applies the limits on streams.
    pub fn new(
        ctx: Arc<NodeContext>,
        key_use: Arc<KeyUseAuthorizer>,
        call: CallContext,
        uses: Vec<CachedUse>,
    ) -> Self {
        let abbreviates = uses.iter().any(CachedUse::has_basis);
        let unchecked = |(position, cached)| WatchedItem {
            cached,
            position,
            resource: Resource::UnknownKey,
            due_at_ms: 0,
        };

        Self {
            ages_s: vec![0; uses.len()],
            items: uses.into_iter().enumerate().map(unchecked).collect(),
            next_due_ms: 0,
            generation: None,
            abbreviates,
            began_ms: ctx.clock.elapsed_ms(),
            lifetime_ms: if abbreviates { WATCH_LONG_LIFETIME_MS } else { WATCH_LIFETIME_MS },
            admission: None,
            ctx,
            key_use,
            call,
        }
    }

    /// Ends the stream before the deadline of its call. Use it only if the client has set one.
    pub fn end_at_deadline(&mut self) {
        self.lifetime_ms = self.lifetime_ms.min(self.call.deadline.remaining().as_millis() as u64);
    }

    /// Waits for the next check and runs it. Returns `None` at the end of the stream.
    pub async fn next_check(&mut self) -> Option<Result<v1::WatchKeysAnswer, ApiError>> {
        if self.items.is_empty()
            || self.age_ms() + WATCH_INTERVAL.as_millis() as u64 >= self.lifetime_ms
            || self.ctx.watches.is_stopping()
        {
            return None;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
        Some(self.check().await)
    }

    /// Checks the uses after a read barrier. An error ends the stream.
    pub async fn check(&mut self) -> Result<v1::WatchKeysAnswer, ApiError> {
        let checked_after_ms = u32::try_from(self.age_ms()).unwrap_or(u32::MAX);
        self.call.deadline = Deadline::after(&self.ctx.clock, DEFAULT_DEADLINE);

        let mut answer = v1::WatchKeysAnswer {
            checked_after_ms,
            unchanged: self.admission.is_some(),
            ..Default::default()
        };
        if let Err(error) = self.update_ages(&mut answer).await {
            self.ctx.audit_refusal(&self.call, "WatchKeys", &error);
            self.items.clear();
            return Err(error);
        }

        if let Some(admission) = &self.admission {
            let ages = self.items.iter().map(|item| (item.cached.key, self.ages_s[item.position]));
            admission.holder.confirm((!answer.unchanged).then(|| ages.collect()));
        }

        answer.unchanged &= self.abbreviates;
        if !answer.unchanged {
            answer.max_cache_age_s.clone_from(&self.ages_s);
        }
        Ok(answer)
    }

    fn age_ms(&self) -> u64 {
        self.ctx.clock.elapsed_ms().saturating_sub(self.began_ms)
    }

    /// Brings the ages up to date, and notes in `answer` how they have changed. On an idle cluster it visits no item.
    async fn update_ages(&mut self, answer: &mut v1::WatchKeysAnswer) -> Result<(), ApiError> {
        let is_first = self.admission.is_none();
        let point = if Mutant::WatchSkipsBarrier.active() && !is_first {
            self.ctx.local()
        } else {
            self.ctx.fresh(&self.call).await?
        };

        // A seal withdraws keys before the caller is authenticated, because a sealed node cannot check a login token.
        let generation = point.view.seal().ok_or_else(ApiError::not_initialized)?.generation;
        if self.generation.replace(generation) != Some(generation) {
            self.items.retain(|item| item.cached.seal_generation == generation);
            self.ages_s.fill(0);
            answer.unchanged = false;
        }
        if self.items.is_empty() && !self.ctx.wrapping_keys.is_open() {
            return Ok(());
        }

        check_certificate_expiry(&self.call.peer, &*self.ctx.clock)?;
        let who = point.authenticate(&self.call)?;
        let scopes = self.affected_scopes(who, &point)?;
        if scopes.is_empty() && point.now.at_ms < self.next_due_ms {
            return Ok(());
        }

        if is_first {
            self.call.turn(&point).await;
        }
        let limit_ms = if is_first { u64::MAX } else { self.age_ms() + WATCH_RECHECK_MS };
        self.authorize_affected(&scopes, &point, limit_ms, answer).await?;

        self.items.retain(|item| self.ages_s[item.position] > 0);
        self.items.shrink_to_fit();
        self.next_due_ms = self.items.iter().map(|item| item.due_at_ms).min().unwrap_or(u64::MAX);
        Ok(())
    }

    /// Returns the scopes in which the decisions of the last check may no longer hold. The first call admits the stream.
    fn affected_scopes(
        &mut self,
        who: Authenticated,
        point: &ViewAndTime,
    ) -> Result<BTreeSet<Scope>, ApiError> {
        let Some(Admission { rights, .. }) = &mut self.admission else {
            self.admission = Some(self.admit(who, point)?);
            return Ok(BTreeSet::from([Scope::Cluster]));
        };

        let changed_keys = self.key_use.tables.changed_keys.after(rights.index());
        let mut scopes = rights.advance(point.view.clone(), who, point.now.rights_ms());
        match changed_keys {
            Some(keys) if self.ctx.wrapping_keys.is_open() => {
                scopes.extend(keys.into_iter().map(Scope::Key));
            }
            _ => scopes.extend([Scope::Cluster]),
        }
        Ok(scopes)
    }

    fn admit(&self, who: Authenticated, point: &ViewAndTime) -> Result<Admission, ApiError> {
        let principal = who.caller().principal();
        let data = self.items.iter().filter_map(|item| item.cached.associated_data.as_ref());
        let bytes: usize = data.map(Vec::len).sum();
        let weight =
            self.items.len().div_ceil(WATCH_UNIT_ITEMS).max(bytes.div_ceil(WATCH_UNIT_BYTES));
        let slot =
            self.ctx.watches.admit(principal, weight as u32, self.ctx.config.watch_limits)?;

        Ok(Admission {
            rights: RightsTracker::new(point.view.clone(), who, point.now.rights_ms()),
            holder: WatchingHolder::new(self.ctx.clone(), (principal, self.call.peer.address())),
            _slot: slot,
        })
    }

    /// Authorizes the items that are due or lie in one of `scopes`. Once the stream is `limit_ms` old, it withdraws the rest
    /// of them as outdated, so that no number of streams can delay a revocation.
    async fn authorize_affected(
        &mut self,
        scopes: &BTreeSet<Scope>,
        point: &ViewAndTime,
        limit_ms: u64,
        answer: &mut v1::WatchKeysAnswer,
    ) -> Result<(), ApiError> {
        let is_affected = |item: &WatchedItem| {
            item.due_at_ms <= point.now.at_ms
                || item.resource.scopes().any(|scope| scopes.contains(&scope))
        };
        let affected: Vec<usize> =
            (0..self.items.len()).filter(|index| is_affected(&self.items[*index])).collect();

        let mut has_time = true;
        for (done, index) in affected.into_iter().enumerate() {
            if has_time && done > 0 && done.is_multiple_of(WATCH_STEP_ITEMS) {
                self.call.turn(point).await;
                has_time = self.age_ms() < limit_ms;
            }
            let permit =
                if has_time { self.permit(&self.items[index].cached, point).await? } else { None };

            let item = &mut self.items[index];
            let mut age_s = 0;
            match permit {
                Some(permit) if item.cached.matches(&permit) => {
                    // A decision in a newer view may rest on a binding that the tracker never sees.
                    let is_tracked = permit.point.view.index() == point.view.index();
                    let until_ms = permit.key.uses_hold_until_ms(point.now.at_ms);
                    item.due_at_ms = if is_tracked { until_ms } else { 0 };
                    item.resource = Resource::of_key(&permit.key);
                    age_s = permit.decision.cache_age_s;
                }
                None if has_time => {}
                _ if item.cached.has_basis() => answer.outdated.push(item.position as u32),
                _ => {}
            }
            answer.unchanged &= self.ages_s[item.position] == age_s;
            self.ages_s[item.position] = age_s;
        }
        Ok(())
    }

    /// Returns `None` if the use is refused. Fails if this node cannot tell, so that the client asks another.
    async fn permit(
        &self,
        cached: &CachedUse,
        point: &ViewAndTime,
    ) -> Result<Option<CachePermit>, ApiError> {
        self.ctx.metrics.watch_authorizations.inc();

        // No key is used, so the draft is not written. After a withdrawal, the client's next call is audited.
        let mut draft = AuditDraft::new(Operation::Decrypt, 0);
        let request = cached.request();
        match self.key_use.permit_caching_at(&self.call, request, point.clone(), &mut draft).await {
            Ok(permit) => Ok(Some(permit)),
            Err(error) => match error.code() {
                Code::Unavailable | Code::ResourceExhausted | Code::Internal => Err(error),
                _ => Ok(None),
            },
        }
    }
}
