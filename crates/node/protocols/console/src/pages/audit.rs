//! The audit log page and its filter.

use super::fields;
use crate::display::{HtmlTime, query_string, time, words};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::{ConsoleRequest, find};
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::audit::actions;
use conclave_formats::Reason;
use conclave_front::InProcessClient;
use conclave_proto::v1::AuditVerdict;
use conclave_proto::{rpc, v1};
use futures::future::try_join_all;
use prost_types::Timestamp;
use std::collections::BTreeSet;
use uuid::Uuid;

/// Number of audit records per page.
const PAGE: u32 = 50;
/// The outcomes by which records can be filtered: parameter, label and meaning.
const OUTCOMES: &[(&str, &str, AuditVerdict)] = &[
    ("ok", "Succeeded", AuditVerdict::Ok),
    ("refused", "Refused", AuditVerdict::Refused),
    ("failed", "Failed", AuditVerdict::Failed),
];
/// The filters that are folded away while they are empty.
const FURTHER_FILTERS: [&str; 3] = ["credential", "subject", "request"];

#[derive(Template)]
#[template(path = "audit.html")]
struct AuditLogPage<'a> {
    frame: PageLayout,
    /// Has the filter values, which are shown again in the form.
    visit: &'a ConsoleRequest,
    has_further_filters: bool,
    rows: Vec<AuditRow>,
    older: Option<String>,
    /// The IDs of the nodes that did not respond, and of those with damaged records.
    missing: String,
    damaged: String,
    counts: Vec<v1::AuditCount>,
    gaps: Vec<String>,
    /// The action names offered in the filter form.
    actions: Vec<String>,
    /// The instances to which a search or a report can be limited.
    instances: Vec<String>,
}

struct AuditRow {
    at: Option<HtmlTime>,
    who: String,
    what: String,
    /// The URL of the key's page or of its erasure, if the user can open it.
    key_url: Option<String>,
    /// The key's display name: `instance/alias`, or its id if it has no alias.
    /// The name of the key, or else of the principal that the action was about.
    object: String,
    approved_by: String,
    source: String,
    /// The access key ID, or else the credential's ID.
    credential: String,
    /// The subject of a JWT, unless the credential's ID has it.
    subject: String,
    request: String,
    /// Details of the action's target other than the key.
    about: String,
    /// The outcome with its reason, unless the request has succeeded or waits.
    refused: String,
    /// Whether the action was deferred because it required approval.
    waits: bool,
    node: String,
}

/// Builds the audit request from the filters in the query string, and returns it with the caller that must send it.
pub(super) async fn filter(
    visit: &ConsoleRequest,
    viewer: &Viewer,
    limit: u32,
) -> Result<(InProcessClient, v1::ListAuditRequest), ConsoleError> {
    let given = |name: &str| visit.query(name).trim();
    let now_ms = visit.clock.wall_ms();
    let before = match given("before") {
        "" => fields::end_of_range("Until", given("until"), now_ms)?,
        ms => ms.parse::<i64>().ok().map(|ms| Timestamp {
            seconds: ms.div_euclid(1_000),
            nanos: (ms.rem_euclid(1_000) * 1_000_000) as i32,
        }),
    };
    // `INSTANCE/` stands for all keys of an instance.
    let (instance, key) = match given("key").trim_start_matches("key:").strip_suffix('/') {
        Some(instance) => (instance, ""),
        None => (given("instance"), given("key")),
    };
    let of_key = given("key").trim_start_matches("key:").split_once('/').map(|(name, _)| name);
    let is_other = |name: &&str| {
        !["", name].contains(&given("instance")) && viewer.instances().any(|it| it == *name)
    };
    if let Some(other) = of_key.filter(is_other) {
        let problem = format!("Key names the instance {other}. Choose that one under Instance.");
        return Err(PageError::field(&problem).into());
    }
    let from = fields::time("From", given("from"), now_ms)?;
    if from.zip(before).is_some_and(|(from, before)| from.seconds > before.seconds) {
        return Err(PageError::field("From is later than Until. Swap them.").into());
    }

    let teams = viewer.whole_instances(Action::ReadAudit);
    let instance = match instance {
        "" if !viewer.may(Action::ReadAudit, Place::Cluster) => {
            teams.first().copied().unwrap_or_default()
        }
        named => named,
    };

    let (caller, key) = key_filter(visit, viewer, instance, key).await?;
    let request = v1::ListAuditRequest {
        from,
        before,
        principal: given("who").trim_start_matches("principal:").to_owned(),
        key: key.to_owned(),
        instance: instance.to_owned(),
        action: given("action").to_owned(),
        credential: given("credential").to_owned(),
        subject: given("subject").to_owned(),
        request: given("request").to_owned(),
        verdict: verdict(given("outcome"))?.into(),
        limit,
        ..Default::default()
    };
    Ok((caller, request))
}

/// Returns the URL of the records with one filter, if the user may read those of `instance`.
pub(super) fn url_with(viewer: &Viewer, instance: &str, filter: (&str, &str)) -> Option<String> {
    let within = match viewer.may(Action::ReadAudit, Place::Cluster) {
        true => "",
        false => {
            viewer.whole_instances(Action::ReadAudit).into_iter().find(|it| *it == instance)?
        }
    };
    Some(format!("{ROOT}/audit?{}", query_string(&[filter, ("instance", within)])))
}

fn verdict(outcome: &str) -> Result<AuditVerdict, PageError> {
    match OUTCOMES.iter().find(|(name, ..)| *name == outcome) {
        Some((.., verdict)) => Ok(*verdict),
        None if outcome.is_empty() => Ok(AuditVerdict::Unspecified),
        None => {
            let names: Vec<_> = OUTCOMES.iter().map(|(name, ..)| *name).collect();
            Err(PageError::field(&format!("outcome: use one of {}.", names.join(", "))))
        }
    }
}

/// Reads a key that is given as an ID, as `INSTANCE/ALIAS`, or as an alias in `instance` or in only one instance. Returns the ID or
/// the alias, with a caller in the key's instance.
async fn key_filter<'a>(
    visit: &ConsoleRequest,
    viewer: &Viewer,
    instance: &str,
    text: &'a str,
) -> Result<(InProcessClient, &'a str), ConsoleError> {
    let text = text.trim_start_matches("key:");
    let qualified = text.split_once('/').filter(|it| viewer.instances().any(|name| name == it.0));
    if let Some((instance, alias)) = qualified {
        return Ok((visit.within(instance)?, alias));
    }
    if !instance.is_empty() {
        return Ok((visit.within(instance)?, text));
    }
    let is_alias = !text.is_empty() && Uuid::try_parse(text).is_err();
    if !is_alias || !viewer.may(Action::ReadAudit, Place::Cluster) {
        return Ok((visit.caller.clone(), text));
    }
    let found = try_join_all(viewer.instances().map(|it| has_alias(visit, it, text))).await?;
    let instances: Vec<&str> =
        viewer.instances().zip(found).filter(|it| it.1).map(|it| it.0).collect();
    let problem = match instances[..] {
        [only] => return Ok((visit.within(only)?, text)),
        [] => format!("No instance has a key named {text}. For a purged key, enter its ID."),
        [first, second, ..] => format!(
            "Several instances have a key named {text}. Add the instance, as in {first}/{text} or {second}/{text}."
        ),
    };
    Err(PageError::field(&problem).into())
}

/// Whether an instance has this alias. An Auditor cannot read keys, but a search resolves their aliases.
async fn has_alias(
    visit: &ConsoleRequest,
    instance: &str,
    alias: &str,
) -> Result<bool, ConsoleError> {
    let from = fields::time("From", "now", visit.clock.wall_ms())?;
    let request =
        v1::ListAuditRequest { key: alias.to_owned(), from, limit: 1, ..Default::default() };
    Ok(find::<rpc::ListAudit>(&visit.within(instance)?, request).await?.is_some())
}

/// Returns the newest records that match the filter, and the start of the filter's range in seconds.
async fn search(
    visit: &ConsoleRequest,
    viewer: &Viewer,
) -> Result<(v1::ListAuditAnswer, i64), ConsoleError> {
    // A typing error in a filter is not worth an audit record.
    const MISTYPED: &[Reason] = &[Reason::NotFound, Reason::InvalidArgument];
    let (caller, request) = filter(visit, viewer, PAGE).await?;
    let start_s = request.from.map_or(0, |from| from.seconds);
    let expected = if viewer.may(Action::ReadAudit, Place::Cluster) { MISTYPED } else { &[] };
    Ok((caller.call_expecting::<rpc::ListAudit>(request, expected).await?, start_s))
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let mut frame = PageLayout::new(visit, &viewer, "/audit");
    let (found, start_s) = match search(visit, &viewer).await {
        // The user may read the audit log, so show the error (such as an unknown principal or key) on this page.
        Err(ConsoleError::Refused(refused)) if frame.shows("/audit") => {
            frame.refused = Some(refused);
            Default::default()
        }
        found => found?,
    };
    let older = found.looked_back_to.filter(|to| to.seconds > start_s).map(|to| {
        let ms = to.seconds * 1_000 + i64::from(to.nanos / 1_000_000);
        visit.url_with(&[("before", &ms.to_string())])
    });
    let erased = erased_keys(visit, &viewer, &found.records).await?;
    let ids = |nodes: &[u32]| nodes.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
    Ok(ConsoleResponse::page(&AuditLogPage {
        frame,
        visit,
        has_further_filters: FURTHER_FILTERS.iter().any(|name| !visit.query(name).is_empty()),
        rows: found.records.iter().map(|it| row(it, key_url(&viewer, &erased, it))).collect(),
        older,
        missing: ids(&found.missing_nodes),
        damaged: ids(&found.damaged_nodes),
        counts: found.counts,
        gaps: found.gaps,
        instances: viewer
            .whole_instances(Action::ReadAudit)
            .into_iter()
            .map(str::to_owned)
            .collect(),
        actions: actions::names().map(words).collect(),
    }))
}

/// Returns the keys of the newest erasures that the user can open, if a record names a key that no longer exists.
async fn erased_keys(
    visit: &ConsoleRequest,
    viewer: &Viewer,
    records: &[v1::AuditRecord],
) -> Result<BTreeSet<String>, ConsoleError> {
    let is_gone = |it: &v1::AuditRecord| !it.key_id.is_empty() && it.key_instance.is_empty();
    if !viewer.may_anywhere(Action::ReadErasure) || !records.iter().any(is_gone) {
        return Ok(BTreeSet::new());
    }
    let mut erasures = visit.call::<rpc::ListErasures>(Default::default()).await?.erasures;
    erasures
        .retain(|it| !it.key_id.is_empty() && viewer.reaches(Action::ReadErasure, &it.instance));
    Ok(erasures.into_iter().map(|it| it.key_id).collect())
}

fn key_url(viewer: &Viewer, erased: &BTreeSet<String>, record: &v1::AuditRecord) -> Option<String> {
    let (instance, id) = (record.key_instance.as_str(), record.key_id.as_str());
    if instance.is_empty() {
        return erased.contains(id).then(|| format!("{ROOT}/erasures/{id}"));
    }
    viewer.opens_key(Place::Key { instance, ring: "", id }).then(|| format!("{ROOT}/keys/{id}"))
}

/// Returns the name of a record's key: `INSTANCE/ALIAS`, or its ID if it has no alias.
pub(super) fn key_name(record: &v1::AuditRecord) -> String {
    match record.key_aliases.first() {
        Some(alias) => format!("{}/{alias}", record.key_instance),
        None => record.key_id.clone(),
    }
}

fn row(record: &v1::AuditRecord, key_url: Option<String>) -> AuditRow {
    let waits = record.reason == Reason::ApprovalRequired.as_str();
    let either =
        |first: &String, second: &String| if first.is_empty() { second } else { first }.clone();
    // A principal that waits for approval has no record yet.
    let new_name = record.about.get("name").filter(|_| !record.about_principal.is_empty());
    let principal = new_name.unwrap_or(&record.about_principal);
    AuditRow {
        at: time(record.at.as_ref()),
        who: record.principal.clone(),
        what: words(&record.action),
        key_url,
        object: either(&key_name(record), principal),
        approved_by: record.approved_by.join(", "),
        source: record.source.clone(),
        credential: either(&record.access_key_id, &record.credential),
        subject: if record.credential.ends_with('*') {
            record.subject.clone()
        } else {
            String::new()
        },
        request: either(&record.correlation_id, &record.request_id),
        about: record.about_text.clone(),
        refused: match record.verdict() {
            AuditVerdict::Refused if !waits => format!("refused: {}", record.reason),
            AuditVerdict::Failed => format!("failed: {}", record.reason),
            _ => String::new(),
        },
        waits,
        node: if record.node == 0 { String::new() } else { record.node.to_string() },
    }
}
