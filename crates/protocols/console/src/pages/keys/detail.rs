//! The page of one key: its properties, versions, history, usage and available actions.

use super::actions::{self, KeyActionSpec};
use super::usage_chart::{self, UsageChart};
use crate::display::{HtmlTime, KeyStateLabel, labels_of, name_of, span, time, words};
use crate::error::{ConsoleError, PageResult};
use crate::layout::{PageLayout, UserPermissions};
use crate::pages::upcoming_key_events;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use askama::Template;
use conclave_formats::{Algorithm, KeyKind, Reason};
use conclave_proto::{rpc, v1};
use futures::try_join;
use http::StatusCode;

/// Maximum number of history entries shown; the audit log has all of them.
const HISTORY: usize = 30;
/// Maximum number of role bindings shown.
const BINDINGS: u32 = 200;
/// The number of versions shown, newest first.
const VERSIONS: usize = 100;

#[derive(Template)]
#[template(path = "key.html")]
struct KeyPage {
    frame: PageLayout,
    key: v1::Key,
    name: String,
    state: KeyStateLabel,
    facts: Vec<(&'static str, String)>,
    created: Option<HtmlTime>,
    used: Option<HtmlTime>,
    choices: Vec<(&'static KeyActionSpec, u32)>,
    signs: bool,
    encrypts: bool,
    is_editable: bool,
    /// Whether a part of the key was erased, and the user may see the receipts.
    has_erasure: bool,
    /// The role bindings that apply to the key; `None` if the user may see none.
    access: Option<v1::ListBindingsAnswer>,
    shows_public_keys: bool,
    usage: UsageChart,
    versions: Vec<KeyVersionRow>,
    coming: Vec<(HtmlTime, &'static str, String)>,
    past: Vec<KeyHistoryRow>,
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

/// Shows a key or, once it is purged, its erasure.
pub(super) async fn show(visit: &ConsoleRequest, key: &str) -> PageResult {
    let page = show_key(visit, key).await;
    let is_missing =
        matches!(&page, Err(ConsoleError::Refused(it)) if it.status == StatusCode::NOT_FOUND);
    if is_missing && has_erasure(visit, key).await {
        return Ok(ConsoleResponse::go(&format!("{ROOT}/erasures/{key}")));
    }
    page
}

async fn has_erasure(visit: &ConsoleRequest, key: &str) -> bool {
    let request = v1::GetErasureRequest { key: key.to_owned(), wrapping_key: 0 };
    visit.call::<rpc::GetErasure>(request).await.is_ok()
}

async fn show_key(visit: &ConsoleRequest, key: &str) -> PageResult {
    let named = || v1::GetKeyRequest { key: key.to_owned() };
    let scope = v1::ListPermissionsRequest { scope: format!("key:{key}") };
    let (frame, found, permitted) = try_join!(
        PageLayout::of(visit, "keys"),
        visit.call::<rpc::GetKey>(named()),
        visit.call::<rpc::ListPermissions>(scope),
    )?;
    let (key, now_ms) = (found.key.unwrap_or_default(), visit.clock.wall_ms());
    // The rest is asked for only if permitted, because every refusal is audited.
    let may = UserPermissions::of(&permitted);
    let (history, usage) = match may.has("GetHistory") {
        true => {
            try_join!(visit.peek::<rpc::GetHistory>(named()), visit.peek::<rpc::GetUsage>(named()))?
        }
        false => Default::default(),
    };
    let has_erasure = may.has("ReadErasure") && has_erasure(visit, &key.id).await;
    let bindings =
        v1::ListKeyBindingsRequest { key: key.id.clone(), limit: BINDINGS, cursor: None };
    let access = match may.has("ListAccess") {
        true => Some(visit.peek::<rpc::ListKeyBindings>(bindings).await?),
        false => None,
    };
    let is_usable = key.versions.iter().any(|it| it.usable);
    let is_live = !matches!(key.state(), v1::KeyState::PendingDeletion | v1::KeyState::Destroyed);
    let coming = upcoming_key_events::of(&key, now_ms).into_iter();
    let kind = key.algorithm.parse().map_or(KeyKind::Secret, |it: Algorithm| it.spec().kind);
    // An expired key protects no new data.
    let protecting = if key.state() == v1::KeyState::Enabled { key.primary_version } else { 0 };
    let waits = Reason::ApprovalRequired.as_str();
    let past = history.entries.into_iter().rev().take(HISTORY).map(|entry| KeyHistoryRow {
        at: time(entry.at.as_ref()),
        what: happened(&entry),
        by: entry.principal,
        waits: entry.refused == waits,
        refused: if entry.refused == waits { String::new() } else { entry.refused },
        approvals: entry.approvals.join(", "),
    });
    Ok(ConsoleResponse::page(&KeyPage {
        frame,
        name: name_of(&key).to_owned(),
        state: KeyStateLabel::of(&key),
        facts: facts(&key),
        created: time(key.created_at.as_ref()),
        used: time(key.last_used_at.as_ref()),
        choices: actions::choices(&permitted),
        signs: matches!(kind, KeyKind::Signing | KeyKind::Mac)
            && is_usable
            && (may.has("Sign") || may.has("Verify")),
        encrypts: kind == KeyKind::Aead && is_usable && (may.has("Encrypt") || may.has("Decrypt")),
        is_editable: is_live
            && ["UpdateKey", "ManageAliases", "SetKeyPolicy"].iter().any(|it| may.has(it)),
        has_erasure,
        access,
        shows_public_keys: KeyKind::PAIRS.contains(&kind) && may.has("Verify"),
        usage: usage_chart::of(&usage, now_ms),
        versions: key
            .versions
            .iter()
            .rev()
            .take(VERSIONS)
            .map(|it| version(it, protecting, kind))
            .collect(),
        coming: coming.map(|(at, what)| (at, what, at.from(now_ms))).collect(),
        past: past.collect(),
        key,
    }))
}

/// Describes a history entry in the past tense, such as "Rotated". Refused entries keep their action name.
fn happened(entry: &v1::HistoryEntry) -> String {
    const WORDS: [(&str, &str); 20] = [
        ("CreateKey", "Created"),
        ("RotateKey", "Rotated"),
        ("ScheduledRotation", "Rotated on schedule"),
        ("EnableKey", "Enabled"),
        ("DisableKey", "Disabled"),
        ("UpdateKey", "Changed"),
        ("DeleteKey", "Deletion requested"),
        ("CancelDeletion", "Deletion cancelled"),
        ("DeleteNow", "Destroyed immediately"),
        ("RestoreKey", "Restored"),
        ("SetAlias", "Aliases changed"),
        ("SetKeyExpiry", "Expiry changed"),
        ("SetVersionLimit", "Version limit changed"),
        ("LockKeyExport", "Locked against export"),
        ("SetKeyPolicy", "Policy changed"),
        ("RegisterResource", "Resource registered"),
        ("UnregisterResource", "Resource unregistered"),
        ("ExpiryReached", "Expired"),
        ("GraceOver", "Destroyed at the end of the grace period"),
        ("RestoreWindowOver", "Key material erased at the end of the restore window"),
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
        KeyKind::Signing | KeyKind::Mac => ("signs and verifies", "verifies only"),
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

fn facts(key: &v1::Key) -> Vec<(&'static str, String)> {
    let rotation = match key.rotation {
        None => "manual".to_owned(),
        Some(it) if it.on => format!("every {}", span(it.every_s)),
        Some(it) => format!("every {}, stopped at the version limit", span(it.every_s)),
    };
    let origin = match key.origin() {
        v1::KeyOrigin::Imported => "imported",
        _ => "generated by Conclave",
    };
    let export = match key {
        it if it.export_locked => ", permanently locked against export",
        it if it.exportable => ", exportable",
        _ => "",
    };
    let facts = [
        ("Instance", key.instance.clone()),
        ("Key ring", key.ring.clone()),
        ("Aliases", key.aliases.join(", ")),
        ("Algorithm", key.algorithm.clone()),
        ("Primary version", key.primary_version.to_string()),
        ("Versions", format!("{} of at most {}", key.version_count, key.max_versions)),
        ("Rotation", rotation),
        ("Key material", format!("{origin}{export}")),
        ("Labels", labels_of(key).join(", ")),
        ("Created by", key.created_by.clone()),
    ];
    facts.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}
