//! Renders events as prose for mail and as JSON for webhooks.

use super::approval_summary::ApprovalRequestSummary;
use crate::access::render::name_of;
use crate::request::read_point::ViewAndTime;
use conclave_core::approvals::ApprovalRecord;
use conclave_core::events::model::StandingAlarm;
use conclave_core::ids::KeyId;
use conclave_core::instances::DEFAULT;
use conclave_core::keys::history::{CustodianRecoveryStatus, EventKind, EventRecord};
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers::DeletionTimes;
use conclave_core::limits::{MAX_VERSIONS_PER_KEY, VERSIONS_PER_KEY};
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_core::state::State;
use conclave_formats::values::time::UtcTime;
use serde_json::{Map, Value, json};

/// Slack splits a message above 4,000 characters, and the other chat services accept more.
const CHAT_DETAILS_CHARS: usize = 3_000;

/// A human-readable description of an event, with its structured fields.
pub(super) struct EventDescription {
    topic: &'static str,
    pub(super) at_ms: u64,
    /// A one-clause summary of the event, without an initial capital or a full stop.
    pub(super) headline: String,
    /// The consequences of the event in whole sentences; may be empty.
    pub(super) meaning: String,
    /// Lines that a mail shows below the sentences, already wrapped.
    pub(super) details: String,
    /// CLI commands that the reader may want to run.
    pub(super) commands: Vec<String>,
    /// The path of the console's page about the event, below the console's URL.
    pub(super) page: Option<String>,
    /// Whether the reader is asked to decide something, as about an approval request or a recovery.
    pub(super) needs_decision: bool,
    /// The machine-readable fields for the webhook payload.
    facts: Map<String, Value>,
}

impl EventDescription {
    pub(super) fn new(topic: &'static str, at_ms: u64, headline: impl Into<String>) -> Self {
        let (meaning, commands, facts) = (String::new(), Vec::new(), Map::new());
        Self {
            topic,
            at_ms,
            headline: headline.into(),
            meaning,
            details: String::new(),
            commands,
            page: None,
            needs_decision: false,
            facts,
        }
    }

    pub(super) fn meaning(mut self, meaning: impl Into<String>) -> Self {
        self.meaning = meaning.into();
        self
    }

    pub(super) fn command(mut self, command: impl Into<String>) -> Self {
        self.commands.push(command.into());
        self
    }

    pub(super) fn fact(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.facts.insert(name.to_owned(), value.into());
        self
    }

    pub(super) fn sentences(&self) -> String {
        let mut text = capital(&self.headline);
        text.push('.');
        if !self.meaning.is_empty() {
            text.push(' ');
            text.push_str(&self.meaning);
        }
        text
    }

    /// Builds the payload for the chat service on `host`.
    pub(super) fn chat_json(self, host: &str, cluster: &str, has_missed: bool) -> Value {
        let missed = if has_missed { "Some earlier events were lost." } else { "" };
        let mut details: String = self.details.chars().take(CHAT_DETAILS_CHARS).collect();
        if details.len() < self.details.len() {
            details.push('…');
        }

        let parts = [&self.sentences(), &details, &self.commands.join("\n"), missed];
        let parts = parts.map(str::trim).into_iter().filter(|part| !part.is_empty());
        super::chat::message(
            host,
            &format!("[conclave {cluster}] {}", Vec::from_iter(parts).join("\n\n")),
        )
    }

    /// Builds the JSON payload for a webhook.
    pub(super) fn json(mut self, cluster: &str, has_missed: bool) -> Value {
        let text = self.sentences();
        self = self.fact("cluster", cluster).fact("text", text);
        if has_missed {
            self = self.fact("missed_some", true);
        }
        json!({"type": self.topic, "timestamp": time(self.at_ms), "data": self.facts})
    }
}

/// Builds the description of an event.
pub(super) fn say(state: &State<'_>, point: &ViewAndTime, event: &EventRecord) -> EventDescription {
    let by = event.by.map(|id| name_of(state, id));
    let said = match event.key.filter(|_| event.kind.topic().is_about_a_key()) {
        Some(id) => {
            let name = KeyDisplayNames::of(state, event, id);
            let said = of_key(state, event, &name, &by_whom(by.as_deref()));
            let said = said.fact("key_id", id.to_string()).fact("instance", name.instance);
            said.fact("alias", name.alias)
        }
        None => match &event.kind {
            EventKind::DeadlineNear { deadline } => {
                super::deadlines::describe(state, point, event, deadline)
            }
            EventKind::ApprovalDecided { approval } => {
                super::access::outcome(state, point, event, *approval)
            }
            EventKind::AccessChanged { change } => {
                super::access::change(state, point, event, change)
            }
            _ => of_cluster(state, event, &by_whom(by.as_deref())),
        },
    };
    let mut said = said.fact("by", by);
    said.needs_decision = matches!(
        event.kind,
        EventKind::ApprovalWaits { .. }
            | EventKind::Recovery { news: CustodianRecoveryStatus::Begun { .. }, .. }
    );
    said.page = match (&event.kind, event.key) {
        (EventKind::ApprovalWaits { approval } | EventKind::ApprovalDecided { approval }, _) => {
            Some(format!("approvals/{approval}"))
        }
        (_, key) => key.map(|key| format!("keys/{key}")),
    };
    // Only principals who can approve the request receive this event, and they may see the details of its key.
    if let EventKind::ApprovalWaits { approval } = event.kind
        && let Some(record) = state.approval(approval)
    {
        let summary = ApprovalRequestSummary::of(state, point, &record);
        said.details = summary.text();
        said.facts.extend(summary.facts());
    }
    said
}

/// Builds the description for a test notification.
pub(super) fn test(name: &str, now_ms: u64) -> EventDescription {
    EventDescription::new("test", now_ms, format!("this is a test of the subscription {name}"))
        .meaning("No action is required.")
}

fn by_whom(name: Option<&str>) -> String {
    name.map_or_else(String::new, |name| format!(" by {name}"))
}

/// The names by which a notification refers to a key.
struct KeyDisplayNames {
    present: Option<KeyRecord>,
    alias: Option<String>,
    instance: Option<String>,
    /// The form used in sentences, such as "the key orders".
    full: String,
    /// The form used in CLI commands, which includes the instance.
    short: String,
}

impl KeyDisplayNames {
    pub(super) fn of(state: &State<'_>, event: &EventRecord, id: KeyId) -> Self {
        let present = state.key(id);
        let alias = present.as_ref().and_then(|key| key.aliases.first().cloned());
        let instance = event.instance.and_then(|id| state.instance(id)).map(|found| found.name);
        let is_default = instance.as_deref() == Some(DEFAULT);
        let place = instance.as_deref().unwrap_or_default();
        let full = match &alias {
            Some(alias) if is_default => format!("the key {alias}"),
            Some(alias) => format!("the key {alias} in instance {place}"),
            None => format!("the key {id}"),
        };
        let short = match (&instance, &alias) {
            (Some(_), Some(alias)) if is_default => format!("{place}/{alias}"),
            (Some(_), _) => format!("{place}/{id}"),
            (None, _) => id.to_string(),
        };
        Self { present, alias, instance, full, short }
    }

    fn has_expiring_material(&self) -> bool {
        self.present.as_ref().is_some_and(|key| key.material_expires.is_some())
    }
}

fn of_key(
    state: &State<'_>,
    event: &EventRecord,
    name: &KeyDisplayNames,
    by: &str,
) -> EventDescription {
    let KeyDisplayNames { full, short, .. } = name;
    let said =
        |headline: String| EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
    match &event.kind {
        EventKind::StateChanged { from, to } => {
            let names = |state: Option<KeyState>| state.map(|state| state.to_string());
            let said = changed(event, name, (*from, *to), by);
            said.fact("from", names(*from)).fact("to", names(*to))
        }
        EventKind::VersionDisabled { version } => {
            said(format!("version {version} of {full} was disabled{by}"))
                .meaning("Nothing can be decrypted or verified with this version until it is enabled again.")
                .command(format!("conclave key version enable {short} {version}"))
                .fact("version", *version)
        }
        EventKind::MaterialErased => said(format!("the material of {full} was erased"))
            .meaning("The key can no longer be restored."),
        EventKind::MinVersionRaised { encryption, decryption } => {
            let oldest = (*decryption).max(1);
            said(format!("a minimum version of {full} was raised{by}"))
                .meaning(format!(
                    "The oldest version that decrypts or verifies is {oldest}, and the oldest that encrypts or signs is {}.",
                    oldest.max(*encryption)
                ))
                .command(format!("conclave key show {short}"))
                .fact("min_encryption_version", *encryption)
                .fact("min_decryption_version", *decryption)
        }
        EventKind::TrimScheduled { below, erases_at_ms } => {
            said(format!("the versions of {full} below {below} were trimmed{by}"))
                .meaning(format!(
                    "They will be erased on {}. Until then, a trim to a lower version brings them back.",
                    day(*erases_at_ms)
                ))
                .command(format!("conclave key impact {short}"))
                .fact("min_available_version", *below)
                .fact("erases_at", time(*erases_at_ms))
        }
        EventKind::TrimCancelled { oldest } => said(format!("a trim of {full} was cancelled{by}"))
            .meaning(format!("The versions from {oldest} on will not be erased."))
            .fact("min_available_version", *oldest),
        EventKind::VersionsErased { below } => {
            said(format!("the versions of {full} below {below} were erased"))
                .meaning("Data encrypted with those versions can never be decrypted again.")
                .fact("min_available_version", *below)
        }
        EventKind::Revoked { is_compromised } => {
            let cause = if *is_compromised { " as compromised" } else { "" };
            said(format!("{full} was revoked{cause}{by}"))
                .meaning("It encrypts no new data, and its KMIP client can now destroy it.")
                .command(format!("conclave key show {short}"))
                .fact("compromised", *is_compromised)
        }
        EventKind::MadeExportable => said(format!("{full} was made exportable{by}"))
            .meaning("Principals who may export keys can now read its material. This is permanent.")
            .command(format!("conclave key history {short}")),
        EventKind::DeletionHeld => said(format!("{full} was not destroyed"))
            .meaning("The deletion was cancelled because a registered resource still needs the key.")
            .command(format!("conclave key impact {short}")),
        EventKind::VersionsNearLimit { versions, limit } => {
            let limit = limit.unwrap_or(VERSIONS_PER_KEY);
            let (meaning, command) = match limit {
                MAX_VERSIONS_PER_KEY => (
                    "At the limit, the key can no longer be rotated. Create a new key for new data, or trim old versions that no stored data key or backup needs.",
                    "conclave key create".to_owned(),
                ),
                _ => (
                    "At the limit, the key can no longer be rotated. Raise the limit, or trim old versions that no stored data key or backup needs.",
                    format!("conclave key update {short} --max-versions {MAX_VERSIONS_PER_KEY}"),
                ),
            };
            said(format!("{full} has {versions} of {limit} versions"))
                .meaning(meaning)
                .command(command)
                .fact("versions", *versions)
                .fact("max_versions", limit)
        }
        EventKind::RotationStopped => said(format!("scheduled rotation of {full} has stopped"))
            .meaning("The key has reached its version limit. Rotation resumes when you raise the limit, or when trimmed versions are erased.")
            .command(format!("conclave key update {short} --max-versions {MAX_VERSIONS_PER_KEY}")),
        EventKind::ExpiresSoon { at_ms } if name.has_expiring_material() => {
            said(format!("the imported material of {full} will expire on {}", day(*at_ms)))
                .meaning("After that, the key cannot be used, not even to decrypt. Import the material again with a later date.")
                .fact("expires_at", time(*at_ms))
        }
        EventKind::ExpiresSoon { at_ms } => said(format!("{full} will expire on {}", day(*at_ms)))
            .meaning("After that, the key will only decrypt or verify. Create a new key before then.")
            .command("conclave key create")
            .fact("expires_at", time(*at_ms)),
        EventKind::UsageLimit { version, limit, left, rotates } => {
            let part = if *left == 0 { "" } else { "90 % of " };
            let said = said(format!("version {version} of {full} has reached {part}its limit of {limit} uses"));
            let said = said.fact("version", *version).fact("limit", *limit).fact("left", *left);
            match rotates {
                true => said.meaning("The key is rotated automatically at the limit."),
                false => said
                    .meaning("At the limit, the key can only decrypt or verify until it is rotated or the limit is raised.")
                    .command(format!("conclave key show {short}")),
            }
        }
        _ => of_cluster(state, event, by),
    }
}

/// Describes a key's transition from one lifecycle state to another.
fn changed(
    event: &EventRecord,
    name: &KeyDisplayNames,
    change: (Option<KeyState>, Option<KeyState>),
    by: &str,
) -> EventDescription {
    use KeyState::{Deactivated, Destroyed, Disabled, Enabled, PendingDeletion};
    let KeyDisplayNames { full, short, present, .. } = name;
    let said =
        |headline: String| EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
    let deletion = present.as_ref().and_then(|key| Some((key, key.deletion.as_ref()?)));
    let times =
        deletion.map(|(key, deletion)| DeletionTimes::of(key, deletion)).unwrap_or_default();
    match change {
        (None, _) => said(format!("{full} was created{by}")),
        (Some(from), Some(to)) if from == to => said(format!("{full} is still {to}"))
            .meaning(format!("This notification was requested{by}. The key has not changed.")),
        (_, None) => said(format!("{full} was purged{by}"))
            .meaning("Data encrypted with this key can never be decrypted again."),
        (Some(PendingDeletion), Some(to @ (Enabled | Disabled | Deactivated))) => {
            said(format!("the deletion of {full} was cancelled{by}"))
                .meaning(format!("The key is now {to}."))
        }
        (Some(Destroyed), Some(to @ (Enabled | Disabled | Deactivated))) => {
            said(format!("{full} was restored{by}")).meaning(format!("The key is now {to}."))
        }
        (_, Some(Enabled)) => {
            said(format!("{full} was enabled{by}")).meaning("The key can be used again.")
        }
        (_, Some(Disabled)) => said(format!("{full} was disabled{by}"))
            .meaning("The key cannot be used until it is enabled again.")
            .command(format!("conclave key enable {short}"))
            .command(format!("conclave key impact {short}")),
        (_, Some(Deactivated)) if name.has_expiring_material() => said(format!(
            "the imported material of {full} has expired"
        ))
        .meaning(
            "The key cannot be used until the material is imported again through the AWS KMS API.",
        ),
        (_, Some(Deactivated)) => said(format!("{full} has expired"))
            .meaning("The key can still decrypt or verify, but can no longer encrypt or sign."),
        (_, Some(PendingDeletion)) => {
            let until = times.destroys_at_ms.map(|at| format!(" on {}", minute(at)));
            let until = until.unwrap_or_default();
            said(format!("the deletion of {full} was requested{by}"))
                .meaning(format!("The key cannot be used, and will be destroyed{until} unless the deletion is cancelled."))
                .command(format!("conclave key cancel-deletion {short}"))
                .command(format!("conclave key impact {short}"))
        }
        (_, Some(Destroyed)) => {
            let said = said(format!("{full} was destroyed{by}"));
            match times.restore_until_ms.filter(|until| *until > event.at_ms) {
                Some(until) => said
                    .meaning(format!("The key can be restored until {}.", minute(until)))
                    .command(format!("conclave key restore {short}")),
                // The key has been restored or purged since, and its restore window is unknown.
                None if deletion.is_none() => said,
                None => said.meaning("The key cannot be restored."),
            }
        }
    }
}

fn of_cluster(state: &State<'_>, event: &EventRecord, by: &str) -> EventDescription {
    let said =
        |headline: String| EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
    match &event.kind {
        EventKind::ApprovalWaits { approval } => {
            let record = state.approval(*approval);
            let (headline, meaning) = record.as_ref().map_or_else(
                || ("a request needs your approval".to_owned(), String::new()),
                |record| waiting(state, event, record),
            );
            let mut needs = record.iter().flat_map(|record| record.needs(state));
            let key = if needs.any(|need| need.policy.signing.is_required()) {
                " --sign-key FILE"
            } else {
                ""
            };
            said(headline)
                .meaning(meaning)
                .command(format!("conclave approval show {approval}"))
                .command(format!("conclave approval approve {approval}{key}"))
                .command(format!("conclave approval reject {approval}"))
                .fact("approval_id", approval.to_string())
                .fact("command", record.map(|record| record.name))
        }
        EventKind::Sealed => said(format!("the cluster was sealed{by}"))
            .meaning("No keys can be used until the custodians unseal the cluster.")
            .command("conclave operator unseal"),
        EventKind::Unsealed => said("custodians have unsealed the cluster".to_owned()),
        EventKind::AutoUnseal { enabled: true } => {
            said("custodians have enabled auto-unseal".to_owned())
                .meaning("Each node's host can now open the keys without custodians.")
                .command("conclave operator status auto-unseal")
        }
        EventKind::AutoUnseal { enabled: false } => said("auto-unseal was disabled".to_owned())
            .meaning("Custodians must unseal the nodes after a restart."),
        EventKind::AlarmRaised { alarm } => said(format!("alarm raised for {}", about(alarm)))
            .meaning("The cluster status shows the cause and the next step.")
            .command("conclave status")
            .fact("node", alarm.node)
            .fact("alarm", alarm.kind.clone()),
        EventKind::AlarmOver { alarm } => said(format!("alarm cleared for {}", about(alarm)))
            .fact("node", alarm.node)
            .fact("alarm", alarm.kind.clone()),
        EventKind::Rekey { epoch: None } => said(format!("a rekey was started{by}"))
            .meaning(
                "Custodians will be asked for their shares. Check who will receive the new shares.",
            )
            .command("conclave operator status rekey"),
        EventKind::Rekey { epoch: Some(epoch) } => {
            said(format!("only the shares of epoch {epoch} are valid now")).fact("epoch", *epoch)
        }
        EventKind::Recovery { goal, news } => recovery(event, *goal, *news, by),
        // Key events always carry a key id and are handled by `of_key`, so this is only a fallback.
        _ => said(event.kind.topic().name().to_owned()),
    }
}

fn recovery(
    event: &EventRecord,
    goal: RecoveryGoal,
    news: CustodianRecoveryStatus,
    by: &str,
) -> EventDescription {
    let said = |headline: &str, stage: &str| {
        let said = EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
        said.fact("recovery_id", goal.id().to_string()).fact("stage", stage)
    };
    let what = match goal {
        RecoveryGoal::Admin { .. } => {
            "grant a principal the Administrator role for one hour".to_owned()
        }
        RecoveryGoal::Appointment(_) => {
            "appoint new approvers and disable any whom they replace".to_owned()
        }
        RecoveryGoal::Approval(id) => {
            format!("replace the missing approvals of request {id}")
        }
    };
    match news {
        CustodianRecoveryStatus::Begun { due_at_ms } => {
            said("custodians have started a recovery of authority", "begun")
                .meaning(format!(
                    "On {} the recovery will {what}, unless a Manager stops it.",
                    minute(due_at_ms)
                ))
                .command("conclave operator status recover")
                .command("conclave operator recover stop")
                .fact("due_at", time(due_at_ms))
        }
        CustodianRecoveryStatus::Stopped => {
            said(&format!("the recovery of authority was stopped{by}"), "stopped")
        }
        CustodianRecoveryStatus::Done => said("the recovery of authority has taken effect", "done")
            .meaning(format!("Its purpose was to {what}.")),
    }
}

fn waiting(state: &State<'_>, event: &EventRecord, record: &ApprovalRecord) -> (String, String) {
    let on = event.key.map(|id| format!(" for {}", KeyDisplayNames::of(state, event, id).full));
    let who = name_of(state, record.requested_by);
    let headline =
        format!("the {} request{} needs your approval", record.name, on.unwrap_or_default());
    let meaning = format!(
        "Requested by {who}. The request will expire on {} unless it is approved.",
        minute(record.expires_at_ms)
    );
    (headline, meaning)
}

/// Formats an alarm's subject and kind, for example `node 2: disk slow`.
fn about(alarm: &StandingAlarm) -> String {
    let what = alarm.kind.replace('_', " ");
    if alarm.node == 0 {
        format!("the cluster: {what}")
    } else {
        format!("node {}: {what}", alarm.node)
    }
}

pub(super) fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

fn time(at_ms: u64) -> Option<String> {
    crate::time::rfc3339(at_ms)
}

pub(super) fn minute(at_ms: u64) -> String {
    shown("%Y-%m-%d %H:%M UTC", at_ms)
}

fn day(at_ms: u64) -> String {
    shown("%Y-%m-%d", at_ms)
}

fn shown(form: &str, at_ms: u64) -> String {
    let at = UtcTime::from_unix_ms(at_ms);
    at.map_or_else(|| "(date out of range)".to_owned(), |at| at.format(form))
}
