//! The page of one key: its properties, versions, history, usage and available actions.

use super::actions::{self, KeyActionSpec};
use super::edit;
use super::usage_chart::{self, UsageChart};
use crate::display::{
    HtmlDescription, HtmlTime, KeyStateLabel, full_name_of, name_of, time, words,
};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::pages::access::bindings::BindingRow;
use crate::pages::approvals::list::RequestList;
use crate::pages::{audit, upcoming_key_events};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::lookup_purpose::LookupPurpose;
use conclave_core::access::roles::{Action, Role};
use conclave_core::keys::lifecycle::KeyTimer;
use conclave_core::machine::command_name::CommandName;
use conclave_formats::{Algorithm, KeyKind, Reason};
use conclave_proto::rpc::Rpc;
use conclave_proto::{rpc, v1};
use conclave_report::key::impact::{self, ImpactPart};
use conclave_report::key::{Fact, facts};
use futures::try_join;
use uuid::Uuid;

/// Maximum number of history entries shown; the audit log has all of them.
const HISTORY: usize = 30;
/// Maximum number of open approval requests shown.
const REQUESTS: usize = 5;
/// Maximum number of role bindings shown.
const BINDINGS: usize = 200;
/// The number of versions shown, newest first.
const VERSIONS: usize = 100;
/// The facts that have a place of their own on the page.
const SHOWN_APART: [&str; 5] = ["id", "state", "description", "warning", "last used"];

#[derive(Template)]
#[template(path = "key.html")]
struct KeyPage {
    frame: PageLayout,
    /// Has only the ID and the aliases unless `is_readable`.
    key: v1::Key,
    /// Whether the user may read the key itself, and not only its history.
    is_readable: bool,
    name: String,
    state: KeyStateLabel,
    facts: Vec<(String, HtmlDescription)>,
    /// What a deletion would do; empty if one was requested already.
    deletion: Vec<(String, HtmlDescription)>,
    /// The clients that cache the key; `None` if the user may not read the key.
    caches: Option<Vec<ImpactPart>>,
    after_stop: String,
    issued_data_keys: Option<String>,
    used: Option<HtmlTime>,
    choices: Vec<&'static KeyActionSpec>,
    signs: bool,
    encrypts: bool,
    is_editable: bool,
    manages_aliases: bool,
    /// The open approval requests about the key.
    waiting: RequestList,
    /// Whether a part of the key was erased, and the user may see the receipts.
    has_erasure: bool,
    audit_url: Option<String>,
    /// The role bindings that give access to the key; `None` if the user may see none.
    access: Option<Vec<BindingRow>>,
    has_more_bindings: bool,
    grants_roles: bool,
    shows_public_keys: bool,
    usage: UsageChart,
    versions: Vec<KeyVersionRow>,
    coming: Vec<(HtmlTime, &'static str, String)>,
    past: Vec<KeyHistoryRow>,
    /// The number of entries in the key's history; `None` if the user may not read it.
    history: Option<usize>,
}

struct KeyVersionRow {
    number: u32,
    created: Option<HtmlTime>,
    state: &'static str,
    is_usable: bool,
}

struct KeyHistoryRow {
    at: Option<HtmlTime>,
    what: String,
    by: String,
    /// Whether the action was deferred because it required approval.
    waits: bool,
    refused: String,
    approvals: String,
}

/// Reads a part of the page if `is_permitted`, and if the key has that part.
async fn part<R: Rpc>(
    visit: &ConsoleRequest,
    is_permitted: bool,
    request: R::Request,
) -> Result<Option<R::Answer>, ConsoleError> {
    if is_permitted { visit.find::<R>(request).await } else { Ok(None) }
}

/// Shows as much of a key as the user may see or, once the key is purged, its erasure.
pub(super) async fn show(visit: &ConsoleRequest, given: &str) -> PageResult {
    let purpose = LookupPurpose::optional([Action::GetKey]).with_all_versions();
    let (viewer, found) = try_join!(Viewer::of(visit), async {
        visit.caller.look_up_key(purpose, given).await.map_err(ConsoleError::from)
    })?;
    // Without the key, its instance is unknown, and so is which of the viewer's bindings apply.
    let has = |action| match &found {
        Some(key) => viewer.may(action, Place::of_key(key)),
        None => viewer.may_anywhere(action),
    };
    let named = || v1::GetKeyRequest { key: given.to_owned() };
    let scope = v1::ListPermissionsRequest { scope: format!("key:{given}") };
    let of_erasure = v1::GetErasureRequest { key: given.to_owned(), wrapping_key: 0 };
    let of_access = v1::ListKeyBindingsRequest { key: given.to_owned(), limit: 0, cursor: None };
    let (permitted, history, usage, dependents, erasure, access) = try_join!(
        part::<rpc::ListPermissions>(visit, has(Action::GetKey) || has(Action::PurgeKey), scope),
        part::<rpc::GetHistory>(visit, has(Action::GetHistory), named()),
        part::<rpc::GetUsage>(visit, has(Action::GetHistory), named()),
        part::<rpc::GetImpact>(visit, found.is_some(), named()),
        part::<rpc::GetErasure>(visit, has(Action::ReadErasure), of_erasure),
        part::<rpc::ListKeyBindings>(visit, has(Action::ListAccess), of_access),
    )?;
    let (is_readable, erasure) = (found.is_some(), erasure.and_then(|it| it.erasure));
    if let Some(erasure) = erasure.as_ref().filter(|it| it.kind == "purge") {
        return Ok(ConsoleResponse::go(&format!("{ROOT}/erasures/{}", erasure.key_id)));
    }
    let permitted = permitted.unwrap_or_default();
    let purges = permitted.permissions.iter().any(|it| it.action == "PurgeKey");
    let key = match (found, &history) {
        (Some(key), _) => key,
        (None, Some(it)) => {
            v1::Key { id: it.key_id.clone(), aliases: it.aliases.clone(), ..Default::default() }
        }
        (None, None) if purges => v1::Key { id: given.to_owned(), ..Default::default() },
        (None, None) => {
            // This call gives the reason, and the audit log records the attempt.
            visit.call::<rpc::GetKey>(named()).await?;
            return Err(PageError::nothing_here().into());
        }
    };
    let open = v1::ListApprovalsRequest {
        state: "open".to_owned(),
        key_id: key.id.clone(),
        ..Default::default()
    };
    let waiting = match Uuid::try_parse(&key.id) {
        Ok(_) => RequestList::read(visit, open, REQUESTS).await?,
        Err(_) => RequestList::default(),
    };

    let (may, now_ms) =
        (viewer.permissions(&permitted, Place::of_key(&key)), visit.clock.wall_ms());
    let mut access = access.map(|it| bindings(&viewer, &key, it.bindings, now_ms));
    let has_more_bindings = access.as_ref().is_some_and(|all| all.len() > BINDINGS);
    access.iter_mut().for_each(|all| all.truncate(BINDINGS));
    let entries = history.map(|it| it.entries);
    let history = entries.as_ref().map(Vec::len);
    let is_usable = key.versions.iter().any(|it| it.usable);
    let is_live = !matches!(key.state(), v1::KeyState::PendingDeletion | v1::KeyState::Destroyed);
    let coming = upcoming_key_events::of(&key, now_ms).into_iter();
    let kind = key.algorithm.parse().map_or(KeyKind::Secret, |it: Algorithm| it.spec().kind);
    // An expired key protects no new data.
    let protecting = if key.state() == v1::KeyState::Enabled { key.signing_version } else { 0 };
    let waits = Reason::ApprovalRequired.as_str();
    let past = entries.into_iter().flatten().rev().take(HISTORY).map(|entry| KeyHistoryRow {
        at: time(entry.at.as_ref()),
        what: happened(&entry),
        by: entry.principal,
        waits: entry.refused == waits,
        refused: if entry.refused == waits { String::new() } else { entry.refused },
        approvals: entry.approvals.join(", "),
    });
    Ok(ConsoleResponse::page(&KeyPage {
        frame: PageLayout::new(visit, &viewer, "/keys"),
        is_readable,
        name: if key.instance.is_empty() { name_of(&key).to_owned() } else { full_name_of(&key) },
        waiting,
        state: KeyStateLabel::of(&key),
        facts: listed(facts::of(&key)),
        deletion: listed(dependents.iter().filter(|_| is_live).flat_map(impact::deletion)),
        caches: dependents.as_ref().map(|answer| impact::caches(answer, &facts::argument(&key))),
        after_stop: impact::after_stop(&key),
        issued_data_keys: usage.as_ref().and_then(|usage| impact::data_keys(usage.data_keys)),
        used: time(key.last_used_at.as_ref()),
        choices: actions::choices(&may, is_readable.then_some(&permitted.allowed[..])),
        signs: matches!(kind, KeyKind::Signing | KeyKind::Mac)
            && is_usable
            && (may.has("Sign") || may.has("Verify")),
        encrypts: kind == KeyKind::Aead && is_usable && (may.has("Encrypt") || may.has("Decrypt")),
        is_editable: is_readable && is_live && edit::ACTIONS.iter().any(|it| may.has(it)),
        manages_aliases: is_readable && is_live && may.has("ManageAliases"),
        has_erasure: erasure.is_some(),
        audit_url: audit::url_with(&viewer, &key.instance, ("key", &key.id)),
        access,
        has_more_bindings,
        grants_roles: is_readable && may.has("BindRole"),
        // Under an approval policy, following such a link would open a request.
        shows_public_keys: KeyKind::PAIRS.contains(&kind)
            && may.has("Verify")
            && may.approvers("Verify") < 2,
        usage: usage_chart::of(&usage.unwrap_or_default(), now_ms),
        versions: key
            .versions
            .iter()
            .rev()
            .take(VERSIONS)
            .map(|it| version(it, protecting, kind))
            .collect(),
        coming: coming.map(|(at, what)| (at, what, at.from(now_ms))).collect(),
        past: past.collect(),
        history,
        key,
    }))
}

/// Returns the bindings that give access to `key` now. The roles for the cluster itself give none.
fn bindings(viewer: &Viewer, key: &v1::Key, all: Vec<v1::Binding>, now_ms: u64) -> Vec<BindingRow> {
    let mut rows = BindingRow::all(viewer, all, Some(key), now_ms);
    rows.retain(|it| {
        !it.is_expired && !it.binding.role.parse::<Role>().is_ok_and(Role::is_administrative)
    });
    rows
}

/// Describes a history entry in the past tense, such as "Rotated". Refused entries keep their action name.
fn happened(entry: &v1::HistoryEntry) -> String {
    const WORDS: &[(&str, &str)] = &[
        (CommandName::CreateKey.as_str(), "Created"),
        (CommandName::RotateKey.as_str(), "Rotated"),
        (CommandName::ScheduledRotation.as_str(), "Rotated on schedule"),
        (CommandName::EnableKey.as_str(), "Enabled"),
        (CommandName::DisableKey.as_str(), "Disabled"),
        (CommandName::UpdateKey.as_str(), "Changed"),
        (CommandName::ConfigureKey.as_str(), "Settings changed"),
        (CommandName::DeleteKey.as_str(), "Deletion requested"),
        (CommandName::CancelDeletion.as_str(), "Deletion cancelled"),
        (CommandName::DeleteNow.as_str(), "Destroyed immediately"),
        (CommandName::RestoreKey.as_str(), "Restored"),
        (CommandName::SetKeyExpiry.as_str(), "Expiry changed"),
        (CommandName::SetVersionLimit.as_str(), "Version limit changed"),
        (CommandName::SetPublication.as_str(), "Publication changed"),
        (CommandName::SetCacheAge.as_str(), "Cache age changed"),
        (CommandName::SetMessageFormat.as_str(), "Message format changed"),
        (CommandName::UpdateObject.as_str(), "Attribute changed"),
        (CommandName::ActivateObject.as_str(), "Activated"),
        (CommandName::RevokeObject.as_str(), "Revoked"),
        (CommandName::SetObjectDate.as_str(), "KMIP date set"),
        (CommandName::HideObject.as_str(), "Hidden by its client"),
        (CommandName::ReinstateObject.as_str(), "Revocation undone"),
        (CommandName::SetCertificate.as_str(), "Certificate changed"),
        (CommandName::LockKeyExport.as_str(), "Locked against export"),
        (CommandName::SetKeyPolicy.as_str(), "Policy changed"),
        (CommandName::RegisterResource.as_str(), "Resource registered"),
        (CommandName::UnregisterResource.as_str(), "Resource unregistered"),
        (KeyTimer::ExpiryReached.name(), "Expired"),
        (KeyTimer::GraceOver.name(), "Destroyed at the end of the grace period"),
        (
            KeyTimer::RestoreWindowOver.name(),
            "Key material erased at the end of the restore window",
        ),
    ];
    let found = WORDS.iter().find(|(action, _)| *action == entry.action);
    match found.filter(|_| entry.refused.is_empty()) {
        Some((_, text)) => (*text).to_owned(),
        None => words(&entry.action),
    }
}

fn version(version: &v1::KeyVersion, primary: u32, kind: KeyKind) -> KeyVersionRow {
    let (as_primary, as_earlier) = match kind {
        KeyKind::Aead => ("encrypts and decrypts", "decrypts only"),
        KeyKind::Signing | KeyKind::Mac => {
            ("signs and verifies", "verifies; does not sign by default")
        }
        _ => ("primary", "usable"),
    };
    let state = match version {
        it if it.erased => "erased",
        it if !it.enabled => "disabled",
        it if !it.usable => "unusable in the key's current state",
        it if it.public_only => "public key, verifies only",
        it if it.version == primary => as_primary,
        _ => as_earlier,
    };
    KeyVersionRow {
        number: version.version,
        created: time(version.created_at.as_ref()),
        state,
        is_usable: version.usable,
    }
}

/// Lays out facts as the terms and values of a list.
fn listed(facts: impl IntoIterator<Item = Fact>) -> Vec<(String, HtmlDescription)> {
    let row = |(label, value): Fact| {
        let value = match (label, value.as_str()) {
            ("expires", "") => "never",
            ("rotation", "") => "manual",
            ("origin", "") => "generated by Conclave",
            (_, "") => return None,
            (_, value) => value,
        };
        let (initial, rest) = label.split_at(1);
        Some((initial.to_uppercase() + rest, HtmlDescription::verbatim(value)))
    };

    facts.into_iter().filter(|(label, _)| !SHOWN_APART.contains(label)).filter_map(row).collect()
}
