//! `ReadReportData`: the pages from which a client builds the auditor's report. A cursor is valid on every node.

use super::AuditService;
use conclave_core::access::model::{BindingRecord, PrincipalRecord};
use conclave_core::access::restriction::Restriction;
use conclave_core::access::roles::Action;
use conclave_core::approvals::policy_fact;
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::audit::journal::call_filter::CallFilter;
use conclave_core::audit::journal::search::AuditSearchQuery;
use conclave_core::codec::{self, Encodable};
use conclave_core::erasure::status::Erasure;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId};
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::operation::Operation;
use conclave_core::keys::timers::rotation_due_ms;
use conclave_core::machine::command::{Grant, Scope, Subject};
use conclave_core::membership::Member;
use conclave_core::ports::replica::Unavailable;
use conclave_core::state::State;
use conclave_core::state::record_store::Table;
use conclave_formats::limits::MAX_REPORT_OBJECTS;
use conclave_proto::v1::{self, ReadReportDataAnswer as Page, ReportPart};
use conclave_service::audit::cluster_search::{self, Logs};
use conclave_service::audit::render::count;
use conclave_service::audit::search::{AUDIT_READ_BATCH, blocking};
use conclave_service::erasure::render;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::ViewAndTime;
use conclave_service::request::validate;
use conclave_service::time::timestamp;
use std::collections::BTreeMap;
use uuid::Uuid;

/// A page of change records ends at this size. It holds all that one read of an audit file returns.
const PAGE_BYTES: usize = 2 << 20;
/// A command gets its time before it is committed. A report ends this much before the present, or at the last applied entry if
/// that is later, so that no record joins its period afterwards.
const COMMIT_MARGIN_MS: u64 = 5_000;

impl AuditService {
    pub(super) async fn read_report_data(
        &self,
        call: &CallContext,
        request: &v1::ReadReportDataRequest,
    ) -> Result<Page, ApiError> {
        let point = self.ctx.fresh(call).await?;
        point.judge(call, Action::ReadAudit)?;

        let instance = call
            .instance
            .as_ref()
            .map(|named| self.instance_with_history(call, &point, named))
            .transpose()?;
        self.report_page(call, &point, instance, request).await
    }

    /// Reads a page without authorizing the caller. Even with an `instance`, some pages cover the whole cluster.
    pub(super) async fn report_page(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        instance: Option<InstanceId>,
        request: &v1::ReadReportDataRequest,
    ) -> Result<Page, ApiError> {
        let keyspace = point.view.seal().ok_or_else(ApiError::not_initialized)?.keyspace;
        let part = ReportPart::try_from(request.part)
            .map_err(|_| ApiError::field("part", "expected a value of `ReportPart`"))?;

        // Read before the page, so that a last page includes every record up to this time.
        let machine = State(&*self.ctx.replica().state()).machine();
        let page = match part {
            ReportPart::Unspecified => Page::default(),
            ReportPart::Changes => self.change_page(number_in(&request.after)?).await?,
            ReportPart::Exports => self.export_page(call, point, instance, request).await?,
            ReportPart::Holders => self.holder_page(point, instance, request).await?,
            ReportPart::Keys => self.state_page(instance, request, keys).await?,
            ReportPart::Bindings => self.state_page(instance, request, bindings).await?,
            ReportPart::Groups => self.state_page(instance, request, group_members).await?,
            ReportPart::Receipts => self.state_page(instance, request, receipts).await?,
            ReportPart::Names => self.state_page(instance, request, names).await?,
        };

        let settled_ms = point.now.at_ms.saturating_sub(COMMIT_MARGIN_MS);
        Ok(Page {
            now: Some(timestamp(settled_ms.max(machine.cluster_time_ms))),
            next_change: machine.next_audit,
            keyspace: keyspace.to_string(),
            instance_id: instance.map(|id| id.to_string()).unwrap_or_default(),
            ..page
        })
    }

    /// Reads change records from the files, or from the state if it still has them. Only the state has the newest.
    async fn change_page(&self, from: Option<u64>) -> Result<Page, ApiError> {
        let replica = self.ctx.replica().clone();
        let files = self.ctx.config.audit.files.clone();

        let read = move || {
            let snapshot = replica.state();
            let state = State(&*snapshot);
            let machine = state.machine();
            let begins = machine.audit_begins();
            let oldest = files.as_ref().map_or(begins, |files| files.first_change(0).min(begins));
            let mut next = from.unwrap_or(oldest);
            if next >= machine.next_audit {
                return Ok(Some(Page::default()));
            }

            let records = match files.filter(|_| next < begins) {
                Some(files) => files.read_changes(next)?,
                None => state.audit(next.max(begins), AUDIT_READ_BATCH as usize),
            };

            let mut page = Page::default();
            let mut bytes = 0;
            for record in records {
                let record = if state.drops_change(&record) { record.emptied() } else { record };
                let encoded = codec::encode(&record);
                next = record.seq + 1;
                bytes += encoded.len();
                page.changes.push(encoded);
                if bytes >= PAGE_BYTES {
                    break;
                }
            }
            if next < machine.next_audit {
                page.next = next.to_be_bytes().to_vec();
            }
            Ok((bytes > 0).then_some(page))
        };

        // Without a page, the records have left the state and have not reached this node's files yet.
        blocking(&self.ctx, read).await?.ok_or_else(|| Unavailable::CatchingUp.into())
    }

    /// Lets each node search its own use records, so that only the exports travel.
    async fn export_page(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        instance: Option<InstanceId>,
        request: &v1::ReadReportDataRequest,
    ) -> Result<Page, ApiError> {
        let filter = v1::ListAuditRequest {
            from: request.from,
            before: number_in(&request.after)?.map(timestamp).or(request.before),
            action: Operation::ExportKey.as_str().to_owned(),
            limit: AuditSearchQuery::MOST,
            ..Default::default()
        };
        let search = self.search(call, point, &filter)?;
        let page = cluster_search::search(&self.ctx, call, &search, Logs::Uses).await?;
        let mut found = self.list_answer(point, &filter, page);

        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        found.records.retain(|record| {
            let owner = || state.instance_of_key(KeyId(record.key_id.parse().ok()?));
            record.verdict() == v1::AuditVerdict::Ok && (instance.is_none() || owner() == instance)
        });

        let from_ms = validate::time("from", request.from)?.unwrap_or(0);
        let reached_ms = validate::time("before", found.looked_back_to)?.filter(|ms| *ms > from_ms);
        let next = reached_ms.map(|ms| ms.to_be_bytes().to_vec()).unwrap_or_default();
        Ok(Page { next, exports: Some(found), ..Page::default() })
    }

    /// Reads all days before the end of the period, because a caller that got a key earlier may still hold it.
    async fn holder_page(
        &self,
        point: &ViewAndTime,
        instance: Option<InstanceId>,
        request: &v1::ReadReportDataRequest,
    ) -> Result<Page, ApiError> {
        let search = AuditSearchQuery {
            before_ms: validate::time("before", request.before)?.unwrap_or(u64::MAX),
            call: Some(CallFilter { instance, ..CallFilter::default() }),
            ..AuditSearchQuery::everything(AuditSearchQuery::MOST)
        };
        let (replica, view) = (self.ctx.replica().clone(), point.view.clone());
        let cursor = request.after.clone();

        let read = move || {
            let snapshot = replica.state();
            let state = State(&*snapshot);
            // A cursor begins with its day.
            let day = cursor.first_chunk().copied().map_or(0, u32::from_be_bytes);
            let Some(day) = state.first_day_of_key_users(day) else { return Ok(Page::default()) };

            let (mut users, mut next) =
                state.key_users(day, &search, &cursor, AUDIT_READ_BATCH as usize);
            users.retain(|it| {
                it.uses.origin.is_derived || it.uses.operation == Operation::ExportKey
            });
            if next.is_empty() {
                next = day.saturating_add(1).to_be_bytes().to_vec();
            }
            let holders = users.into_iter().map(|user| count(&state, &view, user)).collect();
            Ok(Page { next, holders, ..Page::default() })
        };
        blocking(&self.ctx, read).await
    }

    async fn state_page(
        &self,
        instance: Option<InstanceId>,
        request: &v1::ReadReportDataRequest,
        read: fn(&State<'_>, &Query) -> Page,
    ) -> Result<Page, ApiError> {
        let ids: Option<Vec<Uuid>> = request.ids.iter().map(|id| id.parse().ok()).collect();
        let ids = ids.filter(|ids| ids.len() <= MAX_REPORT_OBJECTS).ok_or_else(|| {
            ApiError::field("ids", format!("expected at most {MAX_REPORT_OBJECTS} UUIDs"))
        })?;

        let replica = self.ctx.replica().clone();
        let query =
            Query { instance, after: request.after.clone(), ids, members: replica.members() };
        blocking(&self.ctx, move || Ok(read(&State(&*replica.state()), &query))).await
    }
}

/// A validated request for a part of the present state.
struct Query {
    instance: Option<InstanceId>,
    after: Vec<u8>,
    ids: Vec<Uuid>,
    members: Vec<Member>,
}

impl Query {
    fn includes(&self, instance: InstanceId) -> bool {
        self.instance.is_none_or(|only| only == instance)
    }

    /// Returns the next records of a table, and the cursor after them.
    fn page<T: Encodable>(&self, state: &State<'_>, table: Table) -> (Vec<T>, Vec<u8>) {
        state.page_after(table, &self.after, MAX_REPORT_OBJECTS)
    }
}

fn number_in(cursor: &[u8]) -> Result<Option<u64>, ApiError> {
    if cursor.is_empty() {
        return Ok(None);
    }

    let allowed = "must be empty or the `next` value from an earlier response for this part";
    let bytes = cursor.try_into().map_err(|_| ApiError::field("after", allowed))?;
    Ok(Some(u64::from_be_bytes(bytes)))
}

fn keys(state: &State<'_>, query: &Query) -> Page {
    let (records, next) = query.page::<KeyRecord>(state, Table::Keys);
    let keys = records.iter().filter(|key| query.includes(key.instance)).map(key).collect();

    Page { next, keys, ..Page::default() }
}

fn key(key: &KeyRecord) -> v1::ReportKey {
    // A schedule that stopped at the version limit has no timer, but its rotation is still due.
    let of_enabled = key.rotation.filter(|_| key.state == KeyState::Enabled);
    let due_ms = rotation_due_ms(key).or(of_enabled.map(|rotation| rotation.next_at_ms));
    let policy = key.approvals.as_ref().map(|policy| policy_fact::format(Some(policy)));

    v1::ReportKey {
        id: key.id.to_string(),
        instance_id: key.instance.to_string(),
        alias: key.aliases.first().cloned().unwrap_or_default(),
        algorithm: key.algorithm.name().to_owned(),
        state: key.state.to_string(),
        created_at: Some(timestamp(key.created_at_ms)),
        rotated_at: key.rotated_at_ms.map(timestamp),
        rotation_period_s: key.rotation.map_or(0, |rotation| rotation.every_ms / 1_000),
        rotation_due_at: due_ms.map(timestamp),
        imported: key.origin().imported,
        exportable: key.origin().exportable,
        approval_policy: policy.unwrap_or_default(),
    }
}

fn bindings(state: &State<'_>, query: &Query) -> Page {
    let (records, next) = query.page::<BindingRecord>(state, Table::Bindings);
    let bindings = records.iter().filter_map(|record| {
        let instance = state.instance_containing(record.grant.scope);
        let applies =
            record.grant.scope == Scope::Cluster || instance.is_some_and(|id| query.includes(id));
        applies.then(|| binding(record, instance))
    });

    Page { next, bindings: bindings.collect(), ..Page::default() }
}

fn binding(record: &BindingRecord, instance: Option<InstanceId>) -> v1::ReportBinding {
    let BindingRecord { grant, until_ms, restriction, id: _, since: _ } = record;
    let Grant { role, subject, scope, source } = grant;
    let (only, context) = match restriction.as_deref() {
        Some(Restriction { actions, context }) => (actions.as_ref(), context.as_ref()),
        None => (None, None),
    };

    let facts = [
        ("role", Some(role.to_string())),
        ("scope", Some(scope.to_string())),
        match subject {
            Subject::Principal(id) => ("principal", Some(id.to_string())),
            Subject::Group(group) => ("group", Some(group.clone())),
        },
        (
            "only",
            only.map(|actions| Vec::from_iter(actions.iter().map(Action::to_string)).join(",")),
        ),
        ("context", context.map(ToString::to_string)),
        (AuditFacts::INSTANCE, instance.map(|id| id.to_string())),
        (AuditFacts::UNTIL, until_ms.map(|ms| ms.to_string())),
        (AuditFacts::DOCUMENT, source.map(|source| source.document.to_string())),
    ];
    let given = facts.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    v1::ReportBinding { about: given.collect() }
}

fn group_members(state: &State<'_>, query: &Query) -> Page {
    let (principals, next) = query.page::<PrincipalRecord>(state, Table::Principals);
    let members = principals.into_iter().flat_map(|PrincipalRecord { id, groups, .. }| {
        let member = move |group| v1::ReportGroupMember { group, principal_id: id.to_string() };
        groups.into_iter().map(member)
    });

    Page { next, group_members: members.collect(), ..Page::default() }
}

fn receipts(state: &State<'_>, query: &Query) -> Page {
    let erasures = query.ids.iter().filter_map(|id| Erasure::of_key(state, KeyId(*id)));
    let distinct: BTreeMap<_, _> = erasures
        .filter(|erasure| erasure.resource.instance().is_some_and(|id| query.includes(id)))
        .flat_map(|erasure| erasure.status(state, &query.members).receipts)
        .map(|signed| ((signed.receipt.covers, signed.receipt.node), signed))
        .collect();

    Page { receipts: distinct.values().map(render::receipt).collect(), ..Page::default() }
}

fn names(state: &State<'_>, query: &Query) -> Page {
    let mut instances = state.instances();
    instances.retain(|instance| query.includes(instance.id));

    let look_up = |id: Uuid| {
        if let Some(key) = state.key(KeyId(id)) {
            let alias = key.aliases.first().filter(|_| query.includes(key.instance))?;
            return Some(("key", alias.clone(), ""));
        }
        if let Some(principal) = state.principal(PrincipalId(id)) {
            let suspended = if principal.is_suspended() { "suspended" } else { "" };
            let status = if principal.disabled { "disabled" } else { suspended };
            return Some(("principal", principal.name, status));
        }
        if let Some(instance) = instances.iter().find(|instance| instance.id.0 == id) {
            return Some(("instance", instance.name.clone(), ""));
        }
        // Purged keys are frequent here, and the search for a ring reads once for each instance.
        if state.tombstone(id).is_some() {
            return None;
        }
        let ring = instances.iter().find_map(|instance| state.ring(instance.id, RingId(id)))?;
        Some(("ring", ring.name, ""))
    };

    let names = query.ids.iter().filter_map(|id| {
        let (kind, name, status) = look_up(*id)?;
        Some(v1::ReportName { id: id.to_string(), kind: kind.into(), name, status: status.into() })
    });
    Page { names: names.collect(), ..Page::default() }
}
