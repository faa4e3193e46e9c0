//! The service `conclave.v1.Audit`: queries the audit logs of all nodes and merges the records by time.

mod instance_report;
mod report_data;

use crate::handler_macro::handlers;
use crate::reflection::REFLECTION_CALL;
use conclave_core::access::roles::Action;
use conclave_core::audit::actions;
use conclave_core::audit::client_request::{
    ClientRequestId, MAX_CLIENT_OPERATION_BYTES, PROTOCOLS,
};
use conclave_core::audit::journal::AuditOutcome;
use conclave_core::audit::journal::call_filter::CallFilter;
use conclave_core::audit::journal::search::AuditSearchQuery;
use conclave_core::ids::InstanceId;
use conclave_core::limits::CERTIFICATE_URI_BYTES;
use conclave_core::state::State;
use conclave_formats::values::name::choose;
use conclave_proto::v1;
use conclave_proto::v1::audit_server::Audit;
use conclave_service::audit::cluster_search::{self, ClusterSearchResult, Logs};
use conclave_service::audit::incremental_read::{self, ClusterAuditPage, Start};
use conclave_service::audit::key_users::{Supplement, supplement};
use conclave_service::audit::render::{self, records};
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::node_context::NodeContext;
use conclave_service::request::principals::Reach;
use conclave_service::request::read_point::{AccessTarget, ViewAndTime};
use conclave_service::request::selector::{self, InstanceSelector};
use conclave_service::request::validate::{self, KeySelector};
use conclave_service::time::timestamp;
use prost::Message;
use prost_types::FileDescriptorSet;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

/// Every action that an audit record can have. The record of a refused call has the name of its RPC.
static ACTIONS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let api = FileDescriptorSet::decode(conclave_proto::PUBLIC_DESCRIPTORS);
    let services = api
        .expect("the descriptors were made by this build")
        .file
        .into_iter()
        .flat_map(|it| it.service);
    let calls = services.flat_map(|service| service.method).filter_map(|method| method.name);
    calls.chain(actions::names().chain([REFLECTION_CALL]).map(str::to_owned)).collect()
});

/// Implements the `Audit` gRPC service. See `proto/conclave/v1/audit.proto`.
pub struct AuditService {
    pub(crate) ctx: Arc<NodeContext>,
}

conclave_proto::audit_calls! { handlers Audit for AuditService, get_ref }

impl AuditService {
    async fn list_audit(
        &self,
        call: &CallContext,
        request: &v1::ListAuditRequest,
    ) -> Result<v1::ListAuditAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let request = &self.permitted(call, &point, request.clone())?;
        let search = self.search(call, &point, request)?;

        let mut page = cluster_search::search(&self.ctx, call, &search, Logs::All).await?;
        let Supplement { counts, gaps } = supplement(&self.ctx, &point, &search, &mut page).await?;
        let state = self.ctx.replica().state();
        let counts = counts.into_iter().map(|it| render::count(&State(&*state), &point.view, it));
        Ok(v1::ListAuditAnswer {
            counts: counts.collect(),
            gaps,
            filtered_by_call: search.call.is_some(),
            ..self.list_answer(&point, request, page)
        })
    }

    fn list_answer(
        &self,
        point: &ViewAndTime,
        request: &v1::ListAuditRequest,
        ClusterSearchResult { found, missing_nodes, damaged_nodes }: ClusterSearchResult,
    ) -> v1::ListAuditAnswer {
        let state = self.ctx.replica().state();
        v1::ListAuditAnswer {
            records: records(
                &State(&*state),
                &point.view,
                found.records,
                is_for_verification(request),
            ),
            looked_back_to: Some(timestamp(found.looked_back_to_ms)),
            kept_since: Some(found.kept_since_ms).filter(|since| *since > 0).map(timestamp),
            missing_nodes,
            damaged_nodes,
            filtered_by_verdict: request.verdict != 0,
            ..Default::default()
        }
    }

    async fn read_audit(
        &self,
        call: &CallContext,
        request: &v1::ReadAuditRequest,
    ) -> Result<v1::ReadAuditAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let filter = self.permitted(call, &point, request.filter.clone().unwrap_or_default())?;
        let search = self.search(call, &point, &filter)?;
        let start = match (request.only_new, request.from_heads) {
            (false, false) => Start::Oldest,
            (true, false) => Start::New,
            (false, true)
                if is_for_verification(&filter) && filter.from.or(filter.before).is_none() =>
            {
                Start::Heads
            }
            (_, true) => {
                let allowed = "needs `filter.anchors`, and cannot be combined with other filters or `only_new`";
                return Err(ApiError::field("from_heads", allowed));
            }
        };
        let read = incremental_read::read(&self.ctx, call, search, &request.after, start);
        let ClusterAuditPage { page, next, members, missing_nodes, damaged_nodes } = read.await?;
        let state = self.ctx.replica().state();
        Ok(v1::ReadAuditAnswer {
            records: records(
                &State(&*state),
                &point.view,
                page.records,
                is_for_verification(&filter),
            ),
            next,
            missing_nodes,
            damaged_nodes,
            is_end: page.is_end,
            members,
        })
    }

    /// Authorizes a search. That of a team is limited to its instance.
    fn permitted(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        filter: v1::ListAuditRequest,
    ) -> Result<v1::ListAuditRequest, ApiError> {
        let Reach::Instances(own) = point.instances_with(call, Action::ReadAudit)? else {
            return Ok(filter);
        };
        // An export asks for them, and must not pass for the whole log.
        if filter.anchors {
            point.judge(call, Action::ReadAudit)?;
        }

        let instance = match &filter.instance[..] {
            "" => point.own_instance(call, &own)?,
            text => {
                let named = selector::instance("instance", text)?;
                let found = point.instance(Some(&named)).filter(|id| own.contains(id));
                found.ok_or_else(|| AccessTarget::Instance(&named).missing(call))?
            }
        };

        // An empty result would show that another team has this alias.
        if let Some(key) = validate::optional_key(&filter.key)?
            && !matches!(key, KeySelector::Id(_))
        {
            let found = point.key(call, &State(&*self.ctx.replica().state()), &key);
            if found.is_none_or(|found| found.instance != instance) {
                return Err(AccessTarget::Key(&key).missing(call));
            }
        }
        Ok(v1::ListAuditRequest { instance: instance.to_string(), ..filter })
    }

    fn search(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        request: &v1::ListAuditRequest,
    ) -> Result<AuditSearchQuery, ApiError> {
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let principal = match &request.principal[..] {
            "" => None,
            name => Some(point.principal(call, &state, &validate::principal(name)?)?),
        };
        let key = match validate::optional_key(&request.key)? {
            // Do not look the id up: audit records outlive a purged key.
            Some(KeySelector::Id(id)) => Some(id),
            Some(alias) => {
                let found = point.key(call, &state, &alias);
                Some(found.ok_or_else(|| AccessTarget::Key(&alias).missing(call))?.id)
            }
            None => None,
        };
        let action = Some(&request.action).filter(|action| !action.is_empty());
        let action = action.map(|action| wanted_action(action)).transpose()?;
        let instance = match &request.instance[..] {
            "" => None,
            text => Some(self.instance_with_history(
                call,
                point,
                &selector::instance("instance", text)?,
            )?),
        };
        let before_ms = validate::time("before", request.before)?.unwrap_or(u64::MAX);
        Ok(AuditSearchQuery {
            from_ms: validate::time("from", request.from)?.unwrap_or(0),
            before_ms,
            principal,
            key,
            action,
            limit: u32::try_from(validate::limit(request.limit)?).unwrap_or(u32::MAX),
            anchors: Some(request.anchors),
            call: call_filter(request, instance)?,
        })
    }

    /// A deleted instance still has a history, so its ID is accepted.
    fn instance_with_history(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        named: &InstanceSelector,
    ) -> Result<InstanceId, ApiError> {
        let snapshot = self.ctx.replica().state();
        let is_deleted = |id: InstanceId| {
            State(&*snapshot).tombstone(id.0).is_some_and(|tombstone| tombstone.instance == id)
        };

        match named {
            InstanceSelector::Id(id) if is_deleted(*id) => Ok(*id),
            _ => point.within_named(call, Some(named)),
        }
    }
}

/// Parses an action, or the operation of a front end. Only the front end knows its operations, so any is accepted.
fn wanted_action(given: &str) -> Result<String, ApiError> {
    let chosen = match given.split_once(':') {
        Some((_, name)) if name.is_empty() || given.len() > MAX_CLIENT_OPERATION_BYTES => {
            let allowed = "expected a protocol and one of its operations, such as aws-kms:Encrypt";
            return Err(ApiError::field("action", allowed));
        }
        Some((protocol, name)) => {
            choose("protocol", protocol, PROTOCOLS).map(|it| format!("{it}:{name}"))
        }
        None => choose("action", given, ACTIONS.iter()).cloned(),
    };
    chosen.map_err(|error| ApiError::field("action", error))
}

/// Whether a request reads whole chains. With a filter, a placeholder would reveal a field of the removed record.
fn is_for_verification(request: &v1::ListAuditRequest) -> bool {
    let v1::ListAuditRequest {
        key, principal, action, credential, subject, instance, source, ..
    } = request;
    let filters = [key, principal, action, credential, subject, instance, source, &request.request];
    request.anchors && request.verdict == 0 && filters.iter().all(|it| it.is_empty())
}

/// Parses the criteria that select calls. None is looked up, because records outlive their credentials.
fn call_filter(
    request: &v1::ListAuditRequest,
    instance: Option<InstanceId>,
) -> Result<Option<CallFilter>, ApiError> {
    let given = |field: &str, text: &str| match text.len() {
        0 => Ok(None),
        1..=CERTIFICATE_URI_BYTES => Ok(Some(text.to_owned())),
        _ => {
            Err(ApiError::field(field, format!("must have at most {CERTIFICATE_URI_BYTES} bytes")))
        }
    };
    let credential = given("credential", &request.credential)?.map(|text| {
        let token = validate::token_id(&text).ok().map(|id| id.to_string());
        token.or_else(|| text.contains(':').then_some(text)).ok_or_else(|| {
            let allowed = "expected the ID of a token, an access key or another credential, as listings show it";
            ApiError::field("credential", allowed)
        })
    });
    let source = given("source", &request.source)?.map(|text| {
        let address = text.parse::<IpAddr>().map(|address| address.to_canonical());
        address.map_err(|_| ApiError::field("source", "expected one IP address, such as 192.0.2.7"))
    });
    let filter = CallFilter {
        instance,
        source: source.transpose()?,
        request: given("request", &request.request)?
            .map(|it| ClientRequestId::parse(it.as_bytes()).id),
        credential: credential.transpose()?,
        subject: given("subject", &request.subject)?,
        outcome: wanted_outcome(request.verdict)?,
    };
    Ok(Some(filter).filter(|filter| *filter != CallFilter::default()))
}

fn wanted_outcome(verdict: i32) -> Result<Option<AuditOutcome>, ApiError> {
    match v1::AuditVerdict::try_from(verdict) {
        Ok(v1::AuditVerdict::Unspecified) => Ok(None),
        Ok(v1::AuditVerdict::Ok) => Ok(Some(AuditOutcome::Ok)),
        Ok(v1::AuditVerdict::Refused) => Ok(Some(AuditOutcome::Refused)),
        Ok(v1::AuditVerdict::Failed) => Ok(Some(AuditOutcome::Failed)),
        Err(_) => Err(ApiError::field("verdict", "expected a value of AuditVerdict")),
    }
}

#[cfg(test)]
mod tests;
