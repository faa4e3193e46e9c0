//! The rules for a plan. The state machine applies them too, so changing one needs a feature level.

use super::model::{PlannedPerson, SetupPlan};
use crate::access::roles::Role;
use crate::approvals::policy::ApprovalQuorum;
use crate::limits;
use crate::machine::model::BackupSchedule;
use conclave_formats::names;
use std::fmt::Display;

/// With a lower threshold, one custodian could confirm the plan and open every key.
const MIN_THRESHOLD: u8 = 2;

/// A mistake in a plan, or a warning about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanProblem {
    /// The part of the plan to change.
    pub field: PlanField,
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub next: String,
}

/// A part of a plan. A number is a position in [`SetupPlan::people`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanField {
    /// The name of the cluster.
    ClusterName,
    /// The number of shares needed to unseal.
    Threshold,
    /// The people as a whole.
    People,
    /// A person's name.
    Name(usize),
    /// A person's age key.
    Recipient(usize),
    /// A person's roles.
    Roles(usize),
    /// A person's signing key.
    SigningKey(usize),
    /// The lifetime of a person's token.
    TokenLifetime(usize),
    /// A person's email address.
    Mail(usize),
    /// The number of people who must agree.
    Quorum,
    /// The role of the approvers.
    ApproverRole,
    /// The time between backups.
    BackupInterval,
    /// The number of backups to keep.
    BackupKeep,
    /// The backup directory.
    BackupFolder,
    /// The auto-unseal device.
    AutoUnseal,
}

#[derive(Default)]
struct Problems(Vec<PlanProblem>);

impl Problems {
    fn add(&mut self, field: PlanField, text: &dyn Display, next: &str) {
        self.0.push(PlanProblem { field, text: text.to_string(), next: next.to_owned() });
    }
}

impl SetupPlan {
    /// Returns all reasons for refusing the plan. Age keys are checked only for their form, not for their checksums.
    pub fn problems(&self) -> Vec<PlanProblem> {
        let mut found = Problems::default();
        if self.people.len() > limits::PLANNED_PEOPLE {
            let text = format!("a plan can have at most {} people", limits::PLANNED_PEOPLE);
            found.add(PlanField::People, &text, "add the others after the first unseal");
            return found.0;
        }

        let key_bytes: usize = self.people.iter().map(|person| person.recipient.len()).sum();
        if key_bytes > limits::PLANNED_RECIPIENT_BYTES {
            let text = "the age keys are too long: a plan has room for about 20 post-quantum keys";
            found.add(PlanField::People, &text, "add some of the people after the first unseal");
        }

        if let Err(error) = names::cluster_name(&self.cluster_name) {
            found.add(PlanField::ClusterName, &error, "choose another name");
        }
        self.check_threshold(&mut found);

        for position in 0..self.people.len() {
            self.check_person(position, &mut found);
            self.check_keys(position, &mut found);
        }

        self.check_policy(&mut found);
        found.0.extend(self.backups.problems());
        if self.backups.folder.contains(|c: char| c.is_control() || names::is_hidden(c)) {
            let text = "must not contain invisible characters, because custodians read it";
            found.add(PlanField::BackupFolder, &text, "type the path again");
        }

        if let Some(Err(rule)) = self.auto_unseal.as_ref().map(|device| device.check()) {
            found.add(PlanField::AutoUnseal, &rule, "correct the device, or leave it out");
        }
        found.0
    }

    /// Returns the weaknesses of a valid plan.
    pub fn warnings(&self) -> Vec<PlanProblem> {
        let mut found = Problems::default();

        let approvers = self.approvers().count();
        if approvers == usize::from(self.policy.quorum) {
            let role = self.policy.approver_role;
            let text = format!(
                "there are only {approvers} approvers, so requests can get stuck while one of them is away"
            );
            let next = format!("give the role {role} to at least {} people", approvers + 1);
            found.add(PlanField::People, &text, &next);
        }

        if self.custodians().count() == usize::from(self.threshold) {
            let text = "every share is needed to unseal, so losing one loses all keys";
            found.add(PlanField::Threshold, &text, "add a custodian");
        }

        for (role, task) in [
            (Role::KeyAdmin, "manage keys"),
            (Role::Operator, "manage members and backups"),
            (Role::Auditor, "produce the auditor's report"),
        ] {
            if !self.has_holder(role) {
                let text = format!("nobody has the role {role}, which is needed to {task}");
                found.add(PlanField::People, &text, "give the role to at least one person");
            }
        }
        found.0
    }

    fn has_holder(&self, role: Role) -> bool {
        self.people.iter().any(|person| person.holds(role))
    }

    fn check_threshold(&self, found: &mut Problems) {
        let threshold = self.threshold;
        let custodians = self.custodians().count();

        if threshold < MIN_THRESHOLD {
            let text = format!(
                "the threshold must be at least {MIN_THRESHOLD}, or one person could open every key"
            );
            found.add(PlanField::Threshold, &text, "raise it; 3 of 5 custodians is usual");
        } else if usize::from(threshold) > custodians {
            let text = format!(
                "the threshold is {threshold}, but the number of custodians is {custodians}"
            );
            found.add(PlanField::Threshold, &text, "add custodians, or lower the threshold");
        }
    }

    fn check_person(&self, position: usize, found: &mut Problems) {
        let person = &self.people[position];
        let name = label(person);

        if let Err(error) =
            names::principal_name(&person.name).and(names::custodian_name(&person.name))
        {
            found.add(PlanField::Name(position), &error, "choose another name");
        } else if self.people[..position].iter().any(|other| other.name == person.name) {
            let text = format!("two people have the name {name}");
            found.add(
                PlanField::Name(position),
                &text,
                "list each person once, under a name of their own",
            );
        }

        if person.roles.is_empty() && !person.is_custodian {
            let text = format!("{name} has neither a role nor a share");
            found.add(
                PlanField::Roles(position),
                &text,
                "give this person a role, or make them a custodian",
            );
        }

        if !is_whole_seconds_in(person.token_ttl_ms, &limits::TOKEN_TTL_S) {
            let text =
                "a token's lifetime must be between one minute and 365 days, in whole seconds";
            found.add(PlanField::TokenLifetime(position), &text, "change it, or leave it out");
        }

        if let Some(Err(error)) = person.mail.as_deref().map(names::mail) {
            found.add(PlanField::Mail(position), &error, "correct it, or leave it out");
        } else if person.mail.is_some() && person.roles.is_empty() {
            let text = format!("{name} has an email address, but only people with a role get mail");
            found.add(PlanField::Mail(position), &text, "give this person a role, or remove it");
        }
    }

    fn check_keys(&self, position: usize, found: &mut Problems) {
        const OWN_KEY: &str = "have each person create a key of their own";
        let person = &self.people[position];
        let earlier = &self.people[..position];
        let name = label(person);
        let shared = |kind: &str, other: &PlannedPerson| {
            format!(
                "{} and {name} have the same {kind}, so one person could act as both",
                label(other)
            )
        };

        let field = PlanField::Recipient(position);
        if !is_canonical(&person.recipient) {
            let text = format!("the age key of {name} is not a public key in lower case");
            found.add(field, &text, "copy the output of `age-keygen -y KEY`");
        } else if let Some(other) = earlier.iter().find(|other| other.recipient == person.recipient)
        {
            found.add(field, &shared("age key", other), OWN_KEY);
        }

        let field = PlanField::SigningKey(position);
        let signs = person.holds(self.policy.approver_role);
        let Some(key) = &person.signing_key else {
            if self.policy.signing.is_required() && signs {
                let text = format!("approvals must be signed, but {name} has no signing key");
                found.add(field, &text, "add the line from this person's .pub file; for a cluster that was installed without signatures, set signed = false");
            }
            return;
        };

        let has_key = |other: &&PlannedPerson| {
            other.signing_key.iter().any(|theirs| theirs.is_same_pair(key))
        };
        if signs && !self.policy.signing.accepts(Some(key)) {
            let text =
                format!("approvals need security keys, but {name} has an ordinary signing key");
            found.add(field, &text, "have this person create one: ssh-keygen -t ed25519-sk");
        } else if let Some(other) = earlier.iter().find(has_key) {
            found.add(field, &shared("signing key", other), OWN_KEY);
        } else if person.roles.is_empty() && person.is_custodian {
            let text = format!("{name} has a signing key, but no role in which to use it");
            let next = "give this person a role, or remove the key";
            found.add(PlanField::Roles(position), &text, next);
        }
    }

    fn check_policy(&self, found: &mut Problems) {
        if !self.has_holder(Role::Administrator) {
            let text =
                "nobody has the role Administrator, so nobody could add people or applications";
            found.add(PlanField::People, &text, "give the role to at least one person");
        }

        let quorum = self.policy.quorum;
        let role = self.policy.approver_role;
        let approvers = self.approvers().count();

        if ApprovalQuorum::new(quorum).is_none() {
            let text = format!(
                "the number of people who must agree must be 2 to {}",
                ApprovalQuorum::MOST
            );
            found.add(PlanField::Quorum, &text, "change it, or leave it out");
        } else if approvers < usize::from(quorum) && role.can_approve() {
            let text = format!(
                "dual control needs {quorum} approvers with the role {role}, but the plan has {approvers}"
            );
            found.add(
                PlanField::People,
                &text,
                &format!("give the role to {} people or more", quorum + 1),
            );
        }

        if !role.can_approve() {
            let text = format!("the role {role} cannot approve requests");
            found.add(PlanField::ApproverRole, &text, "choose KeyAdmin, Manager or Administrator");
        }
    }
}

impl BackupSchedule {
    /// Returns the reasons for refusing the schedule, in a plan or on its own.
    pub fn problems(&self) -> Vec<PlanProblem> {
        let mut found = Problems::default();

        if !is_whole_seconds_in(self.every_ms, &limits::BACKUP_INTERVAL_S) {
            let text = "the backup interval must be between one minute and one year";
            found.add(
                PlanField::BackupInterval,
                &text,
                "give an interval in whole seconds, such as 6h",
            );
        }
        if !limits::RETAINED_BACKUPS.contains(&self.keep) {
            let text = format!(
                "the number of backups to keep must be between 1 and {}",
                limits::RETAINED_BACKUPS.end()
            );
            found.add(PlanField::BackupKeep, &text, "give a number such as 28");
        }
        if !self.folder.starts_with('/') || self.folder.len() > limits::FOLDER_BYTES {
            let text = format!(
                "must be an absolute path of at most {} bytes, such as /var/lib/conclave/backups",
                limits::FOLDER_BYTES
            );
            found.add(
                PlanField::BackupFolder,
                &text,
                "name a backup directory on the nodes' hosts",
            );
        }
        found.0
    }
}

/// An invalid name is not repeated, because it may be a secret that was pasted in the wrong place.
fn label(person: &PlannedPerson) -> &str {
    if names::principal_name(&person.name).is_ok() { &person.name } else { "a person" }
}

/// Bech32 in lower case has one spelling for each key, so equal keys are equal texts.
fn is_canonical(recipient: &str) -> bool {
    recipient.starts_with("age1")
        && recipient.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
}

fn is_whole_seconds_in(duration_ms: u64, range_s: &std::ops::RangeInclusive<u64>) -> bool {
    duration_ms.is_multiple_of(1_000) && range_s.contains(&(duration_ms / 1_000))
}
