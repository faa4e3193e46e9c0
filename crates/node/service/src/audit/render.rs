//! Converts audit records to API messages. Records store ids; names are looked up when a record is read.

use crate::access::render::{key_name, scope_text};
use crate::keys::render::{approver, name_of};
use crate::time::timestamp;
use conclave_core::approvals::description::quoted;
use conclave_core::approvals::evidence::facts::{LONG_FACTS, REQUESTED_BY};
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::audit::journal::AuditOutcome;
use conclave_core::audit::journal::search::AuditSearchRecord;
use conclave_core::audit::model::WorkerAuditLogHead;
use conclave_core::audit::opening;
use conclave_core::audit::removal::RUNS_FACT;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId, TokenId};
use conclave_core::keys::key_users::KeyUser;
use conclave_core::machine::command::Scope;
use conclave_core::state::State;
use conclave_core::state::view::{EmptyRecordStore, StateView};
use conclave_formats::access_key::{AccessKeyId, Account};
use conclave_formats::names::escape_hidden_chars;
use conclave_proto::v1;
use std::collections::BTreeMap;

/// The details that have a field of their own, or are too long to show.
const NOT_IN_TEXT: [&str; 8] = [
    AuditFacts::SOURCE,
    AuditFacts::APPROVED_BY,
    AuditFacts::CALLER_CREDENTIAL,
    AuditFacts::CALLER_SUBJECT,
    AuditFacts::CALLER_SESSION,
    AuditFacts::CORRELATION_ID,
    RUNS_FACT,
    opening::NAMES,
];

/// The details that are phrases, in which any text of a user is quoted already.
const PHRASES: [&str; 3] = ["allows", "context", "transit"];

/// Renders audit records with the current instance name and aliases of their keys. A dropped history is left out even
/// before an erasure pass has removed it; `keeps_chain` puts placeholders in its place.
pub fn records(
    state: &State<'_>,
    view: &StateView,
    records: Vec<AuditSearchRecord>,
    keeps_chain: bool,
) -> Vec<v1::AuditRecord> {
    let mut names = BTreeMap::new();
    let named = |one: AuditSearchRecord| {
        let of_key = |id| names.entry(id).or_insert_with(|| key_names(state, view, id)).clone();
        let (key_instance, key_aliases) = one.key.map(of_key).unwrap_or_default();
        let rendered = record(state, view, &one, !key_aliases.is_empty());
        v1::AuditRecord { key_instance, key_aliases, ..rendered }
    };
    let visible = |one: AuditSearchRecord| match state.drops_record(&one) {
        true => keeps_chain.then(|| one.emptied()),
        false => Some(one),
    };
    records.into_iter().filter_map(visible).map(named).collect()
}

/// Renders a daily count with the current names of its key and principal.
pub fn count(state: &State<'_>, view: &StateView, user: KeyUser) -> v1::AuditCount {
    let KeyUser { instance, key, principal, uses } = user;
    let (_, key_aliases) = key.map(|id| key_names(state, view, id)).unwrap_or_default();

    v1::AuditCount {
        first_at: Some(timestamp(uses.first_ms)),
        last_at: Some(timestamp(uses.last_ms)),
        count: uses.count,
        action: uses.operation.as_str().to_owned(),
        principal: name_of(view, principal),
        principal_id: principal.to_string(),
        credential: uses.origin.credential.unwrap_or_default(),
        source: uses.origin.source.map(|address| address.to_string()).unwrap_or_default(),
        key_id: key.map(|id| id.to_string()).unwrap_or_default(),
        key_aliases,
        key_instance: view
            .instance(instance)
            .map_or_else(|| instance.to_string(), |it| it.name.clone()),
        derived_branch_keys: uses.origin.is_derived,
    }
}

/// Renders a record for an audit sink. Omits key names to avoid a state read, since a sink receives every key use.
pub(crate) fn for_sink(view: &StateView, one: &AuditSearchRecord) -> v1::AuditRecord {
    record(&State(&EmptyRecordStore), view, one, false)
}

fn record(
    state: &State<'_>,
    view: &StateView,
    record: &AuditSearchRecord,
    has_key_name: bool,
) -> v1::AuditRecord {
    let facts = record.about.clone().unwrap_or_default();
    let (node, thread) = record.chain.map_or((0, 0), |chain| (chain.node, chain.worker));
    let principal = Some(record.principal).filter(|id| *id != PrincipalId::NOBODY);
    let fact = |name: &str| facts.0.get(name).cloned().unwrap_or_default();
    let credential = fact(AuditFacts::CALLER_CREDENTIAL);
    v1::AuditRecord {
        seq: record.seq,
        prev: record.prev.to_vec(),
        hash: record.hash.to_vec(),
        at: Some(timestamp(record.at_ms)),
        node,
        thread,
        log_index: record.index,
        principal: principal.map(|id| name_of(view, id)).unwrap_or_default(),
        action: record.action.clone(),
        key_id: record.key.map(|key| key.to_string()).unwrap_or_default(),
        version: record.version.unwrap_or_default(),
        verdict: match record.verdict {
            AuditOutcome::Ok => v1::AuditVerdict::Ok,
            AuditOutcome::Refused => v1::AuditVerdict::Refused,
            AuditOutcome::Failed => v1::AuditVerdict::Failed,
        }
        .into(),
        reason: record.reason.clone().unwrap_or_default(),
        request_id: record.request.map(|request| request.0.to_string()).unwrap_or_default(),
        bytes: record.bytes,
        principal_id: principal.map(|id| id.to_string()).unwrap_or_default(),
        chains: record.journals.iter().flatten().map(chain_end).collect(),
        about_text: facts_text(state, view, &facts, has_key_name),
        about_principal: (facts.0.get("principal").and_then(|id| id.parse().ok()))
            .map_or_else(String::new, |id| name_of(view, PrincipalId(id))),
        source: fact(AuditFacts::SOURCE),
        access_key_id: access_key_id(view, &credential).unwrap_or_default(),
        credential,
        subject: fact(AuditFacts::CALLER_SUBJECT),
        session: fact(AuditFacts::CALLER_SESSION),
        correlation_id: fact(AuditFacts::CORRELATION_ID),
        approved_by: facts.approvers().map(|id| approver(view, id)).collect(),
        about: facts.0,
        key_aliases: Vec::new(),
        key_instance: String::new(),
    }
}

fn access_key_id(view: &StateView, credential: &str) -> Option<String> {
    let token = credential.parse().ok()?;
    let (_, access_key) = view.access_key(TokenId(token))?;
    Some(AccessKeyId { account: Account(access_key.account), token }.to_string())
}

/// Returns a key's instance name and first aliases; both are empty for a purged key.
fn key_names(state: &State<'_>, view: &StateView, id: KeyId) -> (String, Vec<String>) {
    /// Every record of a page repeats the aliases of its key.
    const ALIASES_PER_RECORD: usize = 5;
    let names = state.key(id).and_then(|mut key| {
        key.aliases.truncate(ALIASES_PER_RECORD);
        Some((view.instance(key.instance)?.name.clone(), key.aliases))
    });
    names.unwrap_or_default()
}

/// Formats the record details that have no field of their own, with names instead of ids for existing objects.
fn facts_text(
    state: &State<'_>,
    view: &StateView,
    facts: &AuditFacts,
    has_key_name: bool,
) -> String {
    let key_name = |id: &str| key_name(state, view, KeyId(id.parse().ok()?));
    let ring_name = |id: &str| {
        let instance =
            view.instance(InstanceId(facts.0.get(AuditFacts::INSTANCE)?.parse().ok()?))?;
        let ring = state.ring(instance.id, RingId(id.parse().ok()?))?;
        Some(format!("{}/{}", instance.name, ring.name))
    };
    let named = |name: &str, value: &str| match (name, value.split_once(':')) {
        ("principal" | REQUESTED_BY, _) => Some(name_of(view, PrincipalId(value.parse().ok()?))),
        ("instance", _) => Some(view.instance(InstanceId(value.parse().ok()?))?.name.clone()),
        ("scope", Some(("instance", id))) => {
            Some(scope_text(state, view, Scope::Instance(InstanceId(id.parse().ok()?))))
        }
        ("scope", Some(("ring", id))) => Some(format!("ring:{}", ring_name(id)?)),
        ("ring", _) => ring_name(value),
        ("scope", Some(("key", id))) => Some(format!("key:{}", key_name(id)?)),
        (AuditFacts::REQUEST_KEY, _) => key_name(value),
        _ => None,
    };

    // The name of a key or a scope includes that of its instance.
    let is_named = |name: &str| facts.0.get(name).and_then(|value| named(name, value)).is_some();
    let is_hidden = |name: &str| match name {
        AuditFacts::INSTANCE => {
            has_key_name || is_named("scope") || is_named(AuditFacts::REQUEST_KEY)
        }
        _ => NOT_IN_TEXT.contains(&name) || LONG_FACTS.contains(&name),
    };

    let shown = facts.0.iter().filter(|(name, _)| !is_hidden(name));
    let shown =
        shown.map(|(name, value)| fact_text(name, named(name, value).as_ref().unwrap_or(value)));
    shown.collect::<Vec<_>>().join(" ")
}

/// Quotes a value that could otherwise pose as further details, such as the reason `done approved_by=ann`.
fn fact_text(name: &str, value: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"\"\\".contains(&byte);

    match PHRASES.contains(&name) || value.bytes().all(is_plain) {
        true => format!("{name}={}", escape_hidden_chars(value)),
        false => format!("{name}={}", quoted(value)),
    }
}

fn chain_end(end: &WorkerAuditLogHead) -> v1::AuditChainEnd {
    v1::AuditChainEnd {
        member: end.member,
        node: end.node,
        thread: end.worker,
        records: end.records,
        hash: end.link.to_vec(),
    }
}
