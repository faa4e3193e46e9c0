//! The service `conclave.v1.Audit`: queries the audit logs of all nodes and merges the records by time.

mod reading;
pub(crate) mod refusals;

use crate::call::CallContext;
use crate::error::ApiError;
use crate::gate::NodeContext;
use crate::handlers::handlers;
use crate::read_point::ReadPoint;
use crate::render::audit::records;
use crate::render::timestamp;
use crate::seal::message::{SealPeerReply, SealRequest_, unexpected};
use crate::validate::{self, KeySelector};
use conclave_core::audit::AuditRecord;
use conclave_core::ids::MemberId;
use conclave_core::journal::AuditJournal;
use conclave_core::journal::files::AuditStore;
use conclave_core::journal::search::{
    AuditReadPage, AuditReadRequest, AuditSearchQuery, AuditSearchResult, RecordCollector, merged,
};
use conclave_core::replica::{Member, Unavailable};
use conclave_core::roles::Action;
use conclave_core::state::State;
use conclave_proto::v1;
use conclave_proto::v1::audit_server::Audit;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;

/// Number of control-plane audit records read from the state per batch.
const AUDIT_READ_BATCH: u64 = 1_000;
/// Timeout for an audit search on a peer, which may have to read a gigabyte.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(20);
/// How long before the caller's deadline to stop waiting for peers, so that the response arrives in time.
const RESPONSE_MARGIN: Duration = Duration::from_secs(1);

/// This node's audit storage, apart from the per-thread data-plane logs of the threads that serve clients.
#[derive(Clone, Default)]
pub struct AuditStorage {
    /// Read access to this node's audit log files.
    pub files: Option<Arc<dyn AuditStore>>,
    /// The audit log for refused calls.
    pub refusals: Option<Arc<dyn AuditJournal>>,
    /// The audit log for copies of the state, such as backups written or downloaded.
    pub copies: Option<Arc<dyn AuditJournal>>,
}

impl std::fmt::Debug for AuditStorage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AuditRecords")
    }
}

/// Implements the `Audit` gRPC service. See `proto/conclave/v1/audit.proto`.
pub(crate) struct AuditService {
    pub(crate) gate: Arc<NodeContext>,
}

conclave_proto::audit_calls! { handlers Audit for AuditService, get_ref }

impl AuditService {
    async fn list_audit(
        &self,
        call: &CallContext,
        request: &v1::ListAuditRequest,
    ) -> Result<v1::ListAuditAnswer, ApiError> {
        let point = self.gate.fresh(call).await?;
        point.judge(call, Action::ReadAudit)?;
        let search = self.search(call, &point, request)?;
        let (own, changes) = (uses(&self.gate, search.clone()), self.changes(search.clone()));
        let others = ask_others(
            &self.gate,
            call,
            |_| SealRequest_::Uses(search.clone()),
            |node, reply| match reply {
                SealPeerReply::Uses(found) if found.can_be_of(node, &search) => Some(found),
                _ => None,
            },
        );
        let (own, changes, others) = tokio::join!(own, changes, others);
        let own = own?;
        let (mut all, mut missing_nodes) = (vec![changes?], Vec::new());
        let mut damaged_nodes =
            Vec::from_iter(own.damaged.filter(|is| *is).map(|_| self.gate.config.node_id));
        all.push(own);
        for (member, found) in others {
            match found {
                Ok(mut found) => {
                    if found.stops_early(&search) {
                        found.looked_back_to_ms = search.from_ms;
                        missing_nodes.push(member.node_id);
                    }
                    damaged_nodes.extend(found.damaged.filter(|is| *is).map(|_| member.node_id));
                    all.push(found);
                }
                Err(_) => missing_nodes.push(member.node_id),
            }
        }
        let found = merged(&search, all);
        Ok(v1::ListAuditAnswer {
            records: records(&State(&*self.gate.replica().state()), &point.view, &found.records),
            looked_back_to: Some(timestamp(found.looked_back_to_ms)),
            kept_since: Some(found.kept_since_ms).filter(|since| *since > 0).map(timestamp),
            missing_nodes,
            damaged_nodes,
        })
    }

    async fn read_audit(
        &self,
        call: &CallContext,
        request: &v1::ReadAuditRequest,
    ) -> Result<v1::ReadAuditAnswer, ApiError> {
        let point = self.gate.fresh(call).await?;
        point.judge(call, Action::ReadAudit)?;
        let filter = request.filter.clone().unwrap_or_default();
        let search = self.search(call, &point, &filter)?;
        let read = reading::read(&self.gate, call, search, &request.after, request.only_new);
        let (portion, next, missing_nodes, damaged_nodes) = read.await?;
        Ok(v1::ReadAuditAnswer {
            records: records(&State(&*self.gate.replica().state()), &point.view, &portion.records),
            next,
            missing_nodes,
            damaged_nodes,
            is_end: portion.is_end,
        })
    }

    fn search(
        &self,
        call: &CallContext,
        point: &ReadPoint,
        request: &v1::ListAuditRequest,
    ) -> Result<AuditSearchQuery, ApiError> {
        let snapshot = self.gate.replica().state();
        let state = State(&*snapshot);
        let principal = match &request.principal[..] {
            "" => None,
            name => Some(validate::principal(name)?.resolve(&state)?),
        };
        let key = match validate::optional_key(&request.key)? {
            // Do not look the id up: audit records outlive a purged key.
            Some(KeySelector::Id(id)) => Some(id),
            Some(alias) => {
                let found = point.key(call, &state, &alias);
                let missing = || crate::read_point::AccessTarget::Key(&alias).missing(call);
                Some(found.ok_or_else(missing)?.id)
            }
            None => None,
        };
        let before_ms = validate::time("before", request.before)?.unwrap_or(u64::MAX);
        Ok(AuditSearchQuery {
            from_ms: validate::time("from", request.from)?.unwrap_or(0),
            before_ms,
            principal,
            key,
            action: Some(request.action.clone()).filter(|action| !action.is_empty()),
            limit: u32::try_from(validate::limit(request.limit)?).unwrap_or(u32::MAX),
            anchors: Some(request.anchors),
        })
    }

    /// Searches the control-plane audit log: recent records in the state, then older ones in local files.
    async fn changes(&self, search: AuditSearchQuery) -> Result<AuditSearchResult, ApiError> {
        let (replica, files) = (self.gate.replica().clone(), self.gate.config.audit.files.clone());
        blocking(&self.gate, move || {
            let snapshot = replica.state();
            let state = State(&*snapshot);
            let mut newest = RecordCollector::of(&search);
            let mut next = state.machine().next_audit;
            while next > 0 {
                let from = next.saturating_sub(AUDIT_READ_BATCH);
                let mut page = state.audit(from, (next - from) as usize);
                page.retain(|record| record.seq < next);
                let Some((oldest, oldest_ms)) = page.first().map(|it| (it.seq, it.at_ms)) else {
                    break;
                };
                for record in page {
                    let wanted =
                        search.wants(record.at_ms, record.principal, record.key, &record.action);
                    if wanted {
                        newest.add(record.into());
                    }
                }
                next = oldest;
                if oldest_ms < newest.back_to_ms() {
                    return Ok(newest.found());
                }
                if oldest > from {
                    // The state holds only the newest records; the older ones are in the files.
                    break;
                }
            }
            drop(snapshot);
            let found = newest.found();
            let Some(files) = files.filter(|_| next > 0) else { return Ok(found) };
            Ok(merged(&search, [found, files.changes(next, &search)?]))
        })
        .await
    }
}

/// Searches this node's data-plane audit log, newest record first.
pub(crate) async fn uses(
    gate: &NodeContext,
    search: AuditSearchQuery,
) -> Result<AuditSearchResult, ApiError> {
    let search = bounded(search);
    match gate.config.audit.files.clone() {
        Some(files) => blocking(gate, move || files.uses(&search)).await,
        None => Ok(RecordCollector::of(&search).found()),
    }
}

/// Reads this node's data-plane audit log in log order, starting at the positions in `reading`.
pub(crate) async fn read_uses(
    gate: &NodeContext,
    reading: AuditReadRequest,
) -> Result<AuditReadPage, ApiError> {
    let reading = AuditReadRequest { search: bounded(reading.search), ..reading };
    match gate.config.audit.files.clone() {
        Some(files) => blocking(gate, move || files.read_uses(&reading)).await,
        None => Ok(AuditReadPage { is_end: true, ..AuditReadPage::default() }),
    }
}

/// Reads control-plane audit records from this node's files, starting at sequence number `from`.
pub(crate) async fn read_changes(
    gate: &NodeContext,
    from: u64,
) -> Result<Vec<AuditRecord>, ApiError> {
    match gate.config.audit.files.clone() {
        Some(files) => blocking(gate, move || files.read_changes(from)).await,
        None => Ok(Vec::new()),
    }
}

/// Caps the result limit of a search, because a peer may request more than the maximum.
fn bounded(search: AuditSearchQuery) -> AuditSearchQuery {
    AuditSearchQuery { limit: search.limit.min(AuditSearchQuery::MOST), ..search }
}

/// Sends the request built by `ask` to each peer. A peer that misses the caller's deadline yields an error.
async fn ask_others<T>(
    gate: &NodeContext,
    call: &CallContext,
    ask: impl Fn(&Member) -> SealRequest_,
    take: impl Fn(u32, SealPeerReply) -> Option<T>,
) -> Vec<(Member, Result<T, ApiError>)> {
    let time = call.deadline.remaining().saturating_sub(RESPONSE_MARGIN).min(SEARCH_TIMEOUT);
    let replica = gate.replica();
    let own = replica.member_id();
    let others = replica.members().into_iter().filter(|member| member.member != own.0);
    join_all(others.map(async |member| {
        let asked = replica.send_seal_message(MemberId(member.member), ask(&member).encode(), time);
        let answer = match asked.await {
            Ok(answer) => {
                let taken =
                    SealPeerReply::decode(&answer).and_then(|reply| take(member.node_id, reply));
                taken.ok_or_else(unexpected)
            }
            Err(error) => Err(error.into()),
        };
        (member, answer)
    }))
    .await
}

/// Runs a blocking audit read, one at a time. Queued reads hold no thread and are dropped if the caller cancels.
async fn blocking<T: Send + 'static>(
    gate: &NodeContext,
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, ApiError> {
    let turn = gate.searches.clone().lock_owned().await;
    // The blocking task continues if the caller cancels, so the task itself holds the lock.
    let work = move || {
        let _turn = turn;
        work()
    };
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(std::io::Error::other).flatten().map_err(|error| {
        if error.kind() == std::io::ErrorKind::WouldBlock {
            // The records are missing from this node's files for now; other members have them.
            return Unavailable::CatchingUp.into();
        }
        tracing::error!(%error, "audit records cannot be read");
        ApiError::alarm("the node cannot read its audit records")
    })
}

#[cfg(test)]
mod tests;
