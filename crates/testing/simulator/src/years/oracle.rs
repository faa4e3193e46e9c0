//! Judges the warnings of the cluster by what the site itself knows: the dates that it chose, and the days on which its
//! tasks stopped. Nothing here uses the code of the calendar.

use std::collections::BTreeSet;

use conclave_core::limits::DAY_MS;
use conclave_proto::v1;

use super::credentials::{Credential, CredentialForm, Term, unix_ms};
use super::routine::Task;
use super::site::{ADMINISTRATORS, MANAGERS, Site};

/// The promised notice for anything that lasts at least three times as long.
const NOTICE_MS: u64 = 30 * DAY_MS;

/// The alarm that a warning of each kind raises. A real node raises the one for its certificate itself.
const ALARMS: [(&str, &str); 10] = [
    ("credential", "credential_expires"),
    ("client_certificate", "credential_expires"),
    ("last_administrator", "administrator_expires"),
    ("last_manager", "credential_expires"),
    ("last_operator", "credential_expires"),
    ("last_approvers", "approvers_expire"),
    ("share", "share_unproven"),
    ("key_expiry", "key_expires"),
    ("version_limit", "versions_run_out"),
    ("usage_limit", "uses_run_out"),
];

/// What the cluster has shown at one time.
pub(super) struct Observation {
    pub(super) day: u64,
    pub(super) at_ms: u64,
    /// The items of the calendar whose warning period has started, soonest first.
    pub(super) warnings: Vec<v1::Deadline>,
    pub(super) alarms: Vec<v1::Alarm>,
}

/// The end of something that a task needs.
pub(super) struct Ending {
    /// A warning of any of these kinds announces it.
    kinds: &'static [&'static str],
    /// The `subject_id` of that warning, if only one subject will do.
    subject_id: Option<String>,
    term: Term,
    /// Whether the warning must stay after the end, because no task stops then.
    is_lasting: bool,
}

impl Ending {
    /// Fails if `seen` falls into the promised period of notice, and has no warning.
    pub(super) fn check_announced(&self, seen: &Observation) -> Result<(), String> {
        let Term { since_ms, until_ms } = self.term;
        let notice_ms = NOTICE_MS.min((until_ms - since_ms) / 3);
        let announces = |item: &v1::Deadline| {
            self.kinds.contains(&item.kind.as_str())
                && self.subject_id.as_ref().is_none_or(|id| *id == item.subject_id)
        };
        let last_ms = if self.is_lasting { u64::MAX } else { until_ms };
        if !(until_ms - notice_ms..last_ms).contains(&seen.at_ms)
            || seen.warnings.iter().any(announces)
        {
            return Ok(());
        }
        let (kind, id) = (self.kinds[0], self.subject_id.as_deref().unwrap_or("the cluster"));
        let hours = until_ms.saturating_sub(seen.at_ms) * 24 / DAY_MS;
        Err(format!("no {kind} warning for {id}: on day {}, {hours} h were left", seen.day))
    }

    fn of(kinds: &'static [&'static str], subject_id: Option<&str>, term: Term) -> Ending {
        Ending { kinds, subject_id: subject_id.map(str::to_owned), term, is_lasting: false }
    }
}

impl Observation {
    /// Fails unless the alarms are exactly those of the warnings, and no warning has come earlier than promised.
    pub(super) fn check_alarms(&self, site: &Site) -> Result<(), String> {
        let is_warned = |kind: &str| self.warnings.iter().any(|item| item.kind == kind);
        let mut expected: BTreeSet<_> =
            ALARMS.iter().filter(|it| is_warned(it.0)).map(|it| it.1).collect();
        // The warning about the last approvers gives way to this alarm.
        let lacks_approvers = of_approvers(site).term.until_ms <= self.at_ms;
        expected.extend(lacks_approvers.then_some("policy_unsatisfiable"));
        let raised: BTreeSet<_> = self.alarms.iter().map(|alarm| alarm.kind.as_str()).collect();
        if let Some(alarm) = self.alarms.iter().find(|it| !expected.contains(it.kind.as_str())) {
            return Err(format!("the alarm {} has no warning: {}", alarm.kind, alarm.text));
        }
        if let Some(kind) = expected.difference(&raised).next() {
            return Err(format!("the alarm {kind} is missing"));
        }
        let is_early =
            |item: &&v1::Deadline| !item.estimated && unix_ms(item.at) > self.at_ms + NOTICE_MS;
        match self.warnings.iter().find(is_early) {
            Some(item) => Err(format!("the warning for {} is early: {item:?}", item.subject)),
            None => Ok(()),
        }
    }
}

/// Returns everything that has a known end date.
pub(super) fn dated_endings(site: &Site) -> Vec<Ending> {
    let mut all: Vec<_> = site.credentials.keys().map(|name| of_credential(site, name)).collect();
    all.extend([of_administrators(site), of_approvers(site), of_managers(site)]);
    all.extend(of_contract(site));
    all.extend(site.keys.iter().filter_map(|key| of_key_expiry(site, key.alias)));
    for (name, client) in &site.silent.installed {
        let ending = Ending::of(&["client_certificate"], Some(name), client.term);
        all.push(Ending { is_lasting: true, ..ending });
    }
    for (node, term) in &site.node_certificates {
        all.push(Ending::of(&["node_certificate"], Some(&node.to_string()), *term));
    }
    all
}

/// Checks that `task`, which has stopped today, had a reason to, and that every earlier day has announced that reason.
pub(super) fn check_stop(site: &Site, task: Task, earlier: &[Observation]) -> Result<(), String> {
    let cause = cause_of_stop(site, task).filter(|cause| cause.term.until_ms <= site.now_ms());
    let cause = cause.ok_or("nothing that it needs has ended")?;
    earlier.iter().try_for_each(|seen| cause.check_announced(seen))
}

fn cause_of_stop(site: &Site, task: Task) -> Option<Ending> {
    match task {
        Task::UseKey(alias) => of_key_expiry(site, alias).or_else(|| {
            // The site has no date for a limit, so the limit was reached when the task stopped.
            let key = site.keys.iter().find(|key| key.alias == alias)?;
            let term = Term { since_ms: key.created_ms, until_ms: site.now_ms() };
            Some(Ending::of(&["version_limit", "usage_limit"], Some(&key.id), term))
        }),
        Task::Encrypt("contractor") => of_contract(site),
        Task::ReadStatus(name) if ADMINISTRATORS.contains(&name) => Some(of_administrators(site)),
        Task::Encrypt(name) | Task::ReadStatus(name) => Some(of_credential(site, name)),
        Task::LogIn => Some(of_credential(site, "pipeline")),
        Task::DeleteKey => Some(of_approvers(site)),
        Task::Backup | Task::Trim(_) | Task::SignIn | Task::GrantTemporaryRole | Task::Rekey => {
            None
        }
    }
}

fn of_credential(site: &Site, name: &str) -> Ending {
    let Credential { form, id, term, .. } = &site.credentials[name];
    match form {
        CredentialForm::Certificate => Ending::of(&["client_certificate"], Some(name), *term),
        _ => Ending::of(&["credential"], Some(id), *term),
    }
}

/// One Administrator is enough.
fn of_administrators(site: &Site) -> Ending {
    let terms = ADMINISTRATORS.iter().map(|name| site.credentials[*name].term);
    Ending::of(&["last_administrator"], None, terms.max_by_key(|it| it.until_ms).unwrap())
}

/// One Manager is enough for a restore.
fn of_managers(site: &Site) -> Ending {
    let terms = MANAGERS.iter().map(|name| site.credentials[*name].term);
    Ending::of(&["last_manager"], None, terms.max_by_key(|term| term.until_ms).unwrap())
}

/// The policy needs both Managers.
fn of_approvers(site: &Site) -> Ending {
    let terms = MANAGERS.iter().map(|name| site.credentials[*name].term);
    Ending::of(&["last_approvers"], None, terms.min_by_key(|it| it.until_ms).unwrap())
}

fn of_contract(site: &Site) -> Option<Ending> {
    Some(Ending::of(&["role_binding"], Some("contractor"), site.contract?))
}

fn of_key_expiry(site: &Site, alias: &str) -> Option<Ending> {
    let key = site.keys.iter().find(|key| key.alias == alias)?;
    let term = Term { since_ms: key.created_ms, until_ms: key.expires_ms? };
    Some(Ending::of(&["key_expiry"], Some(&key.id), term))
}
