//! Says what a command changes, by comparing the state before it with that after its dry run.

use crate::access::render::name_of;
use crate::time::rfc3339;
use conclave_core::access::roles::Action;
use conclave_core::approvals::{self, ApprovalRecord};
use conclave_core::ids::PrincipalId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers;
use conclave_core::machine::command::{Command, Scope, SetApprovalPolicy, Subject};
use conclave_core::machine::entry::EntryTime;
use conclave_core::machine::rehearsal;
use conclave_core::state::State;
use conclave_formats::values::counted;

/// What is different after a command.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) sentences: Vec<String>,
    /// Whether the command's key stops working, is destroyed or is purged.
    pub(super) ends_key: bool,
}

impl Effects {
    /// Returns what an open request would change if it got its last approval now.
    pub(super) fn of_request(state: &State<'_>, record: &ApprovalRecord, now: EntryTime) -> Self {
        // Their approval changes nothing by itself, or has a review of its own.
        if record.action.is_use() || record.bulk.is_some() || record.manifest().is_some() {
            return Self::default();
        }

        match rehearsal::of_request(state, now, record) {
            Ok(after) => Self::of(state, &State(&*after), &record.command(), now.at_ms),
            Err(refusal) => {
                let is_suspended =
                    state.principal(record.requested_by).is_some_and(|it| it.is_suspended());
                let why = match is_suspended {
                    true => "its requester is suspended".to_owned(),
                    false => refusal.to_string(),
                };
                let sentence = format!("If it were approved now, the request would fail: {why}.");
                Self { sentences: vec![sentence], ends_key: false }
            }
        }
    }

    pub(super) fn of(
        before: &State<'_>,
        after: &State<'_>,
        command: &Command,
        now_ms: u64,
    ) -> Self {
        let mut effects = Self::default();
        let key_in = |state: &State<'_>| timers::as_of(&state.key(command.key()?)?, now_ms);

        match (key_in(before), key_in(after)) {
            (Some(old), Some(new)) => {
                effects.add_state(after, &old, &new);
                effects.sentences.extend(of_rotation(&old, &new, now_ms));
            }
            (Some(_), None) => {
                effects.sentences.push("The key is purged.".to_owned());
                effects.ends_key = true;
            }
            (None, _) => {}
        }

        effects.sentences.extend(of_access(before, command));
        effects
    }

    fn add_state(&mut self, after: &State<'_>, old: &KeyRecord, new: &KeyRecord) {
        if old.state == new.state {
            return;
        }

        let stops = old.state.is_usable() && !new.state.is_usable();
        self.ends_key = stops || new.state == KeyState::Destroyed;
        self.sentences.extend(stops.then(|| "The key stops working on every node.".to_owned()));

        let state = match new.state {
            KeyState::Enabled => "enabled",
            KeyState::Disabled => "disabled",
            KeyState::Deactivated => "deactivated, so it only decrypts or verifies",
            KeyState::PendingDeletion => "pending deletion",
            KeyState::Destroyed => "destroyed",
        };
        self.sentences.push(format!("The key is then {state}."));

        if new.state == KeyState::Disabled {
            self.sentences.push(
                match approvals::approvers(after, Action::EnableKey, Scope::Key(new.id)) {
                    0 => "One person can enable it.".to_owned(),
                    people => format!("Enabling it takes {people} people."),
                },
            );
        }
    }
}

fn of_rotation(old: &KeyRecord, new: &KeyRecord, now_ms: u64) -> Option<String> {
    let version = Some(new.primary_version).filter(|version| *version != old.primary_version)?;
    let outgoing = new.outgoing_version(now_ms);

    Some(match outgoing.and_then(|it| Some((it.version, rfc3339(it.signs_until_ms)?))) {
        _ if new.state == KeyState::Deactivated => {
            format!("The key has expired, so version {version} protects no new data.")
        }
        _ if new.state != KeyState::Enabled => {
            format!("Version {version} protects new data only once the key is enabled.")
        }
        Some((signing, until)) => format!(
            "Version {version} is published, but does not sign yet. Version {signing} signs until {until}."
        ),
        None => format!("Version {version} protects new data. Older versions stay as they are."),
    })
}

fn of_access(before: &State<'_>, command: &Command) -> Option<String> {
    let name = || losing_access(before, command).map(|id| name_of(before, id));

    Some(match command {
        Command::RevokeToken(_) | Command::RevokeCredential(_) => format!(
            "This credential of {} stops working on every node, with any sessions that it has started.",
            name()?
        ),
        Command::DisablePrincipal(_) => {
            format!("All credentials and sessions of {} stop working on every node.", name()?)
        }
        Command::SetSuspension(set) if set.suspended => format!(
            "{} can use no key and change nothing, but can still sign in and approve.",
            name_of(before, set.principal)
        ),
        Command::BindRole(bind) => {
            let (present, until_ms) = (before.binding(&bind.grant)?, bind.until_ms?);
            let until = rfc3339(until_ms).filter(|_| present.is_current(until_ms))?;
            format!("This replaces a binding that lasts longer, so the access ends at {until}.")
        }
        Command::SetApprovalPolicy(set) => of_policy(before, set)?,
        Command::Seal(_) => format!(
            "No key works on any node, and all sessions end. Unsealing takes {}.",
            counted(before.seal()?.threshold.into(), "custodian")
        ),
        _ => return None,
    })
}

fn of_policy(before: &State<'_>, set: &SetApprovalPolicy) -> Option<String> {
    match (set.scope, &set.policy) {
        (Scope::Cluster, None) => Some(
            "One person can then act alone, except where an instance or a key has a policy of its own."
                .to_owned(),
        ),
        (_, None) => Some(
            "One person can then act alone on the instance and its new keys, unless the cluster has a policy. Its existing keys keep theirs."
                .to_owned(),
        ),
        (Scope::Instance(id), Some(policy)) if set.existing_keys != Some(true) => {
            let keys = Some(before.keys_not_covered(id, policy)).filter(|keys| *keys > 0)?;
            Some(format!(
                "The policy does not guard {} of the instance, but only new ones.",
                counted(keys, "existing key")
            ))
        }
        (_, Some(_)) => None,
    }
}

/// Returns the one principal from which a command takes access away.
pub(super) fn losing_access(state: &State<'_>, command: &Command) -> Option<PrincipalId> {
    match command {
        Command::RevokeToken(revoke) => state.token(revoke.token).map(|token| token.principal),
        Command::RevokeCredential(revoke) => state.owner_of(&revoke.credential),
        Command::DisablePrincipal(disable) => Some(disable.principal),
        Command::SetGroupMember(set) => (!set.member).then_some(set.principal),
        Command::UnbindRole(unbind) => match unbind.grant.subject {
            Subject::Principal(id) => Some(id),
            Subject::Group(_) => None,
        },
        _ => None,
    }
}
