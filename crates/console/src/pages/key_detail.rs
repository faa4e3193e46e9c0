//! The page of one key: its properties, versions, history, usage and available actions.

use super::key_actions::{self, KeyActionSpec};
use super::upcoming_key_events;
use crate::display::{HtmlTime, KeyStateLabel, name_of, span, time, words};
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_formats::{Algorithm, KeyKind, Reason};
use conclave_proto::{rpc, v1};
use futures::try_join;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Number of days in the usage chart.
const DAYS: u64 = 30;
const DAY_MS: u64 = 24 * 3_600 * 1_000;
/// Maximum number of history entries shown; the audit log has all of them.
const HISTORY: usize = 30;
/// Number of colours in the usage chart, assigned to the principals that use the key most.
const COLOURS: usize = 5;
/// Height of the usage chart (`HEIGHT`) and width of one day in it (`WIDTH`).
const HEIGHT: u64 = 80;
const WIDTH: usize = 20;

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
    is_key_pair: bool,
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

#[derive(Default)]
struct UsageChart {
    bars: Vec<UsageChartSegment>,
    /// The legend rows: colour index, principal, operation and use count.
    users: Vec<(usize, String, String, u64)>,
    total: u64,
    data_keys: u64,
}

/// One segment of a stacked bar in the usage chart: the uses of one colour's principals on one day.
struct UsageChartSegment {
    x: usize,
    y: u64,
    height: u64,
    colour: usize,
    day: String,
    count: u64,
}

pub(super) async fn show(visit: &ConsoleRequest, key: &str) -> PageResult {
    let named = || v1::GetKeyRequest { key: key.to_owned() };
    let scope = v1::ListPermissionsRequest { scope: format!("key:{key}") };
    let (frame, found, permitted, history, usage) = try_join!(
        PageLayout::of(visit, "keys"),
        visit.call::<rpc::GetKey>(named()),
        visit.call::<rpc::ListPermissions>(scope),
        visit.peek::<rpc::GetHistory>(named()),
        visit.peek::<rpc::GetUsage>(named()),
    )?;
    let (key, now_ms) = (found.key.unwrap_or_default(), visit.clock.wall_ms());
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
        choices: key_actions::choices(&permitted),
        signs: matches!(kind, KeyKind::Signing | KeyKind::Mac)
            && key.versions.iter().any(|it| it.usable),
        is_key_pair: KeyKind::PAIRS.contains(&kind),
        usage: counted(&usage, now_ms),
        versions: key.versions.iter().rev().map(|it| version(it, protecting, kind)).collect(),
        coming: coming.map(|(at, what)| (at, what, at.from(now_ms))).collect(),
        past: past.collect(),
        key,
    }))
}

/// Describes a history entry in the past tense, such as "Rotated". Refused entries keep their action name.
fn happened(entry: &v1::HistoryEntry) -> String {
    const WORDS: [(&str, &str); 17] = [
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
    let rotation = key.rotation.as_ref().filter(|rotation| rotation.on);
    let labels: Vec<_> = key.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let origin = match key.origin() {
        v1::KeyOrigin::Imported => "imported",
        _ => "generated by Conclave",
    };
    let facts = [
        ("Instance", key.instance.clone()),
        ("Key ring", key.ring.clone()),
        ("Aliases", key.aliases.join(", ")),
        ("Algorithm", key.algorithm.clone()),
        ("Primary version", key.primary_version.to_string()),
        (
            "Rotation",
            rotation.map_or("manual".to_owned(), |it| format!("every {}", span(it.every_s))),
        ),
        ("Key material", format!("{origin}{}", if key.exportable { ", exportable" } else { "" })),
        ("Labels", labels.join(", ")),
        ("Created by", key.created_by.clone()),
    ];
    facts.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

/// Builds the usage chart and its legend for the last `DAYS` days, grouped by day and principal.
fn counted(usage: &v1::UsageAnswer, now_ms: u64) -> UsageChart {
    let day = |back: u64| HtmlTime::ms(now_ms.saturating_sub(back * DAY_MS)).map(HtmlTime::day);
    let days: Vec<_> = (0..DAYS).rev().map(|back| day(back).unwrap_or_default()).collect();
    let shown = || usage.days.iter().filter(|used| days.contains(&used.date));
    let mut users = BTreeMap::new();
    for used in shown() {
        *users.entry((&used.principal, &used.operation)).or_insert(0) += used.count;
    }
    let mut people = BTreeMap::new();
    users.iter().for_each(|((who, _), count)| *people.entry(*who).or_insert(0) += count);
    let mut people: Vec<_> = people.into_iter().collect();
    people.sort_by_key(|(_, count)| Reverse(*count));
    // The less active principals all share the last colour.
    let colour =
        |who: &String| people.iter().position(|it| it.0 == who).unwrap_or(0).min(COLOURS - 1);

    let mut counts = vec![[0; COLOURS]; days.len()];
    for used in shown() {
        if let Some(at) = days.iter().position(|day| *day == used.date) {
            counts[at][colour(&used.principal)] += used.count;
        }
    }
    let sum = |day: &[u64; COLOURS]| day.iter().sum::<u64>();
    let most = counts.iter().map(sum).max().unwrap_or_default().max(1);
    let bars = counts.iter().zip(&days).enumerate().flat_map(|(at, (counts, day))| {
        let mut y = HEIGHT;
        counts.iter().enumerate().filter(|(_, count)| **count > 0).map(move |(colour, count)| {
            // Round up, so that even a single use is visible.
            let height = (count * HEIGHT).div_ceil(most);
            y = y.saturating_sub(height);
            UsageChartSegment { x: at * WIDTH, y, height, colour, day: day.clone(), count: *count }
        })
    });
    let mut rows: Vec<_> = users
        .iter()
        .map(|((who, what), count)| (colour(who), (*who).clone(), words(what), *count))
        .collect();
    rows.sort_by_key(|(.., count)| Reverse(*count));
    let total = counts.iter().map(sum).sum();
    UsageChart { bars: bars.collect(), users: rows, total, data_keys: usage.data_keys }
}
