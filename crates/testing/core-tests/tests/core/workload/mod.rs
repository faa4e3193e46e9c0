//! A random workload that draws from the tables of commands, key origins and algorithms.
//!
//! Unlike the log of `random_log`, whose bytes are pinned, it consists mostly of commands that take effect, and it changes
//! whenever a table grows. A new command, or a new field of one, does not compile until it is generated here.

mod access;
mod access_documents;
mod approvals;
mod bulk_requests;
mod ceremonies;
mod cluster;
mod commands;
mod coverage;
mod instances;
mod keys;
mod objects;

pub use coverage::Coverage;

use crate::core::approvals::{public, signing_key};
use crate::core::script::*;
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::Role;
use conclave_core::approvals::ApprovalState;
use conclave_core::codec::canonical_hash::CanonicalHasher;
use conclave_core::ids::{ApprovalId, KeyId, RequestId};
use conclave_core::machine::command::*;
use conclave_core::machine::consequences::Consequences;
use conclave_core::machine::entry::{Caller, CredentialRef, Entry, EntryTime, Proposal};
use conclave_core::machine::outcome::{Effect, Outcome};
use conclave_core::state::State;
use conclave_core::state::digest::TouchedRecordKey;
use conclave_testkit::{SeededRng, scale};
use uuid::Uuid;

/// Principals with every role, a signing key and a token that no command takes away.
pub const STAFF: [&str; 4] = ["admin", "mary", "max", "mia"];

/// The start of every generated text and key material. [`MARKER_DIGITS`] digits follow, which make it unique.
pub const MARKER: &str = "marker-";
pub const MARKER_DIGITS: usize = 8;

/// The seeds to run at the scale of this test run.
pub fn seeds(default: u64) -> std::ops::RangeInclusive<u64> {
    1..=scale::pick(default, 15 * default)
}

/// Generates commands and applies them to its cluster.
pub struct Workload {
    pub cluster: ScriptedCluster,
    pub coverage: Coverage,
    /// What every caller accepts.
    pub accepted: Consequences,
    rng: SeededRng,
    /// The number in the last generated name.
    serial: u64,
    /// The key of the last command. Commands often stay with it, so that keys get long histories.
    recent_key: Option<KeyId>,
    /// The approval request that was opened last.
    recent_request: Option<ApprovalId>,
}

/// One applied log entry.
pub struct Step {
    pub entry: Entry,
    pub outcome: Outcome,
    pub touched: Vec<TouchedRecordKey>,
    /// The command that took effect: that of the entry, or the one whose approvals the entry completed.
    pub executed: Option<Command>,
}

impl Workload {
    /// Starts an unsealed cluster at the feature level `level`.
    pub fn new(seed: u64, level: u32) -> Self {
        let mut workload = Self {
            cluster: ScriptedCluster::empty_at_level(level),
            coverage: Coverage::default(),
            accepted: Consequences::ALL,
            rng: SeededRng::new(seed),
            serial: 0,
            recent_key: None,
            recent_request: None,
        };
        workload.cluster.unchecked = true;
        workload.run(CommandKind::InitializeSeal);
        workload.run(CommandKind::RecordShare);
        workload.run(CommandKind::CompleteUnseal);
        assert!(workload.state().machine().command_key.is_some());
        workload.add_staff();
        workload
    }

    /// Applies one command: usually the next one of something in progress, and otherwise any.
    pub fn step(&mut self) -> Step {
        let kind = self.continuation().unwrap_or_else(|| {
            let pause_ms = match self.rng.below(1_000) {
                0..2 => 35 * DAY,
                2..12 => self.rng.below(3 * DAY),
                12..60 => self.rng.below(3 * HOUR),
                _ => 0,
            };
            self.cluster.wait_ms(pause_ms);
            self.any_kind()
        });
        self.run(kind)
    }

    pub fn state(&self) -> State<'_> {
        self.cluster.machine.state()
    }

    fn add_staff(&mut self) {
        for name in STAFF {
            let mut commands = Vec::new();
            if name != "admin" {
                commands.extend([create_principal(name), create_token(name, name, 3_000 * DAY)]);
            }
            let roles = [Role::Manager, Role::KeyPurge, Role::Operator, Role::Administrator];
            commands.extend(roles.map(|role| bind(grant(role, name), None)));
            let key = Credential::SigningKey(public(&signing_key(name)));
            commands.push(add_credential(name, key));
            for command in commands {
                // The first Administrator already has some of the roles.
                let result = self.cluster.admin().send(command);
                assert!(result.is_ok() || name == "admin", "{result:?}");
            }
        }
    }

    fn continuation(&mut self) -> Option<CommandKind> {
        let is_due = self.state().has_due(EntryTime::at(self.now_ms()));
        let candidates = [
            (self.next_for_request(), 85),
            (self.next_for_ceremony(), 25),
            (self.interruption(), 1),
            (is_due.then_some(CommandKind::Tick), 40),
        ];
        candidates.into_iter().find_map(|(kind, percent)| kind.filter(|_| self.rng.chance(percent)))
    }

    fn any_kind(&mut self) -> CommandKind {
        let weighted = CommandKind::ALL.iter().map(|kind| (*kind, commands::row(*kind).weight));
        let mut left = self.rng.below(weighted.clone().map(|(_, weight)| weight).sum());
        for (kind, weight) in weighted {
            match left.checked_sub(weight) {
                Some(rest) => left = rest,
                None => return kind,
            }
        }
        unreachable!("the number is below the sum of the weights")
    }

    /// Applies one command of this kind, or one that prepares for it.
    pub fn run(&mut self, kind: CommandKind) -> Step {
        let (caller, command) = self.generate(kind);
        self.apply(caller, command)
    }

    /// Returns the command that [`Self::run`] would apply, with its caller.
    pub fn generate(&mut self, kind: CommandKind) -> (Caller, Command) {
        self.cluster.wait_ms(SECOND);
        (commands::row(kind).generate)(self)
    }

    /// Applies any command.
    pub fn apply(&mut self, caller: Caller, command: Command) -> Step {
        let mut stamp = EntryTime::at(self.now_ms());
        if matches!(command, Command::AcceptTime(_) | Command::SettleTime(_)) {
            stamp = stamp.seen_at(stamp.unscaled_ms + 2 * HOUR);
        }
        let entry = Entry { stamp, proposal: self.proposal(caller, command) };
        let (applied, changes) = self.cluster.machine.step(&entry);
        self.cluster.now_ms = self.now_ms().max(self.state().machine().cluster_time_ms);
        let command = &entry.proposal.command;
        self.recent_key = command.key().or(self.recent_key);
        let executed = match applied.outcome {
            Outcome::Refused(_) => None,
            Outcome::Done(Effect::Waits { approval }) => {
                self.recent_request = Some(approval);
                None
            }
            Outcome::Done(Effect::Approval { approval, complete: true }) => {
                self.coverage.record(command);
                self.executed_by(approval)
            }
            Outcome::Done(_) => Some(command.clone()),
        };
        executed.iter().for_each(|command| self.coverage.record(command));
        Step { entry, outcome: applied.outcome, touched: changes.touched, executed }
    }

    fn executed_by(&self, id: ApprovalId) -> Option<Command> {
        let request = self.state().approval(id)?;
        (request.is_running() || matches!(request.state, ApprovalState::Executed { .. }))
            .then(|| request.command())
    }

    fn proposal(&mut self, caller: Caller, command: Command) -> Proposal {
        let request = RequestId(self.fresh_id());
        self.cluster.sign(Proposal {
            caller,
            request,
            request_digest: CanonicalHasher::new("test").bytes(&bytes_of(&command)).finish(),
            seen_index: None,
            command,
            proof: None,
            source: None,
            reason: None,
            client_request: None,
            accepted: self
                .accepted
                .stored()
                .filter(|_| self.level() >= conclave_core::feature_levels::SAFE_DEFAULTS),
        })
    }

    fn now_ms(&self) -> u64 {
        self.cluster.now_ms
    }

    fn level(&self) -> u32 {
        self.state().machine().feature_level()
    }

    fn has_teams(&self) -> bool {
        self.level() >= conclave_core::feature_levels::SAFE_DEFAULTS
    }

    fn generation(&self) -> u32 {
        self.cluster.seal().wrapping_generation()
    }

    /// Returns a command with a member of the staff as its caller.
    fn by_staff(&mut self, command: Command) -> (Caller, Command) {
        (caller_named(self.rng.pick::<&str>(&STAFF)), command)
    }

    /// Returns a text that occurs nowhere else.
    fn text(&mut self) -> String {
        self.serial += 1;
        format!("{MARKER}{:0MARKER_DIGITS$}", self.serial)
    }

    fn fresh_id(&mut self) -> Uuid {
        id("workload", &self.text())
    }

    fn material(&mut self) -> WrappedMaterial {
        WrappedMaterial { generation: self.generation(), wrapped: self.text().into_bytes() }
    }

    fn flip(&mut self) -> bool {
        self.rng.chance(50)
    }

    /// Generates the value of an optional field with a probability of `percent` percent.
    fn maybe<T>(&mut self, percent: u64, value: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.rng.chance(percent).then(|| value(self))
    }

    fn one_of<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        (!items.is_empty()).then(|| self.rng.pick(items).clone())
    }
}

/// The caller that presents the token with the principal's own name.
pub fn caller_named(name: &str) -> Caller {
    let credential = CredentialRef::Token(token_id(name));
    Caller::Principal { principal: principal_id(name), credential }
}
