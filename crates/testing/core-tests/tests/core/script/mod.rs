//! The DSL of these tests: `script.admin().create_key("orders")`. Ids are derived from names, time advances only with
//! `wait_ms`, and each request gets a fresh id unless the test sets one.

mod commands;
mod releases;

pub use commands::*;
pub use releases::*;

use crate::core::test_state_machine::TestStateMachine;
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::Role;
use conclave_core::audit::model::AuditRecord;
use conclave_core::codec;
use conclave_core::codec::canonical_hash::CanonicalHasher;
use conclave_core::feature_levels;
use conclave_core::ids::*;
use conclave_core::keys::history::{EventKind, EventRecord, HistoryRecord};
use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset, KeyState};
use conclave_core::keys::model::{KeyRecord, RegistrationRecord};
use conclave_core::keys::timers;
use conclave_core::machine::command::*;
use conclave_core::machine::consequences::{Consequence, Consequences};
use conclave_core::machine::entry::*;
use conclave_core::machine::outcome::{Applied, Effect, Outcome, Refusal};
use conclave_core::seal::model::SealRecord;
use conclave_core::state::StateMut;
use conclave_core::state::digest::DigestTrackingRecords;
use conclave_core::state::record_store::{MemoryRecords, Records, Table};
use conclave_testkit::signing;
use std::collections::BTreeMap;
use uuid::Uuid;

pub type CommandResult = Result<Effect, Refusal>;

/// Where the clock of a script starts: 2027-01-15T08:00:00Z.
pub const START_MS: u64 = 1_800_000_000_000;
pub const SECOND: u64 = 1_000;
pub const HOUR: u64 = 3_600 * SECOND;
pub const DAY: u64 = 24 * HOUR;

/// A cluster whose log is written by the test.
#[derive(Clone)]
pub struct ScriptedCluster {
    pub machine: TestStateMachine<MemoryRecords>,
    pub now_ms: u64,
    /// Overrides `now_ms` as the timestamp of entries, for tests in which the clocks differ.
    pub stamp: Option<EntryTime>,
    /// Skips the full state checks after each entry, to speed up long tests.
    pub unchecked: bool,
    requests: u128,
}

impl ScriptedCluster {
    /// Returns an uninitialized cluster at this release's feature level.
    pub fn empty() -> Self {
        Self::empty_at_level(feature_levels::SUPPORTED)
    }

    /// Returns an initialized cluster that was never unsealed: 5 shares, threshold 3, principal and token `admin`.
    pub fn initialized() -> Self {
        Self::initialized_at_level(feature_levels::SUPPORTED)
    }

    /// Returns a new cluster after its first unseal. It accepts only signed commands, and the script signs them.
    pub fn unsealed() -> Self {
        Self::at_level(feature_levels::SUPPORTED)
    }

    /// Like [`Self::unsealed`], for a cluster that the release with this feature level has created.
    pub fn at_level(level: u32) -> Self {
        let mut script = Self::initialized_at_level(level);
        script.unseal();
        script
    }

    pub fn initialized_at_level(level: u32) -> Self {
        let init = if level >= feature_levels::FORMAT_2 { init_of(1) } else { unsigned_init(1) };
        let mut script = Self::empty_at_level(level);
        script.operator().send(Command::InitializeSeal(init)).unwrap();
        script
    }

    pub fn empty_at_level(level: u32) -> Self {
        let mut script = Self {
            machine: TestStateMachine::default(),
            now_ms: START_MS,
            stamp: None,
            unchecked: false,
            requests: 0,
        };
        if level > script.level() {
            script.raise_to(level);
        }
        script
    }

    pub fn level(&self) -> u32 {
        self.machine.counters().feature_level()
    }

    /// Completes a rolling upgrade to this feature level.
    pub fn raise_to(&mut self, level: u32) {
        let raised = self.cluster().send(Command::RaiseFeatureLevel(RaiseFeatureLevel { level }));
        assert_eq!(raised, Ok(Effect::FeatureLevel { level }), "the cluster was above this level");
    }

    /// Runs a complete unseal ceremony.
    pub fn unseal(&mut self) {
        let epoch = self.seal().epoch;
        let ceremony = format!("ceremony at {}", self.machine.index);
        for index in 1..=3 {
            self.custodian().send(share(&ceremony, index, epoch)).unwrap();
        }
        self.custodian().send(complete(&ceremony, &[1, 2, 3], epoch)).unwrap();
    }

    /// Adds a principal with these roles and a 30-day token of the same name.
    pub fn add(&mut self, name: &str, roles: &[Role]) {
        self.admin().send(create_principal(name)).unwrap();
        self.admin().send(create_token(name, name, 30 * DAY)).unwrap();
        for role in roles {
            self.admin().send(bind(grant(*role, name), None)).unwrap();
        }
    }

    pub fn wait_ms(&mut self, ms: u64) {
        self.now_ms += ms;
    }

    pub fn operator(&mut self) -> ScriptedCaller<'_> {
        self.act(Caller::Operator { name: "ops".into() })
    }

    pub fn custodian(&mut self) -> ScriptedCaller<'_> {
        self.act(Caller::Custodian)
    }

    /// Acts as the first principal, `admin`, using its token.
    pub fn admin(&mut self) -> ScriptedCaller<'_> {
        self.by("admin")
    }

    /// Acts as the principal `name`, using the token of the same name.
    pub fn by(&mut self, name: &str) -> ScriptedCaller<'_> {
        self.by_token(name, name)
    }

    pub fn by_token(&mut self, name: &str, token: &str) -> ScriptedCaller<'_> {
        let credential = CredentialRef::Token(token_id(token));
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    pub fn by_certificate(
        &mut self,
        name: &str,
        uri: &str,
        sha256: [u8; 32],
    ) -> ScriptedCaller<'_> {
        let credential = CredentialRef::Certificate(uri.into(), Some(sha256));
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    /// Acts as the principal `name`, using a JWT from `issuer` that asserts `groups`.
    pub fn by_jwt(&mut self, name: &str, issuer: &str, groups: &[&str]) -> ScriptedCaller<'_> {
        let credential = CredentialRef::Subject {
            issuer: issuer.into(),
            subject: name.into(),
            expires_at_ms: START_MS + 30 * DAY,
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            pattern: None,
        };
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    /// Acts as the principal `name`, using a JWT from `issuer` whose subject has matched the pattern `PREFIX*`.
    pub fn by_pattern(&mut self, name: &str, issuer: &str, prefix: &str) -> ScriptedCaller<'_> {
        let credential = CredentialRef::Subject {
            issuer: issuer.into(),
            subject: format!("{prefix}{name}"),
            expires_at_ms: START_MS + 30 * DAY,
            groups: [].into(),
            pattern: Some(prefix.into()),
        };
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    /// Acts as the cluster itself.
    pub fn cluster(&mut self) -> ScriptedCaller<'_> {
        self.act(Caller::Cluster)
    }

    /// Applies a `Tick` command and returns the number of keys that it processed.
    pub fn tick(&mut self) -> u32 {
        match self.cluster().send(Command::Tick(Tick)) {
            Ok(Effect::Ticked { keys, .. }) => keys,
            other => panic!("{other:?}"),
        }
    }

    /// Acts as any caller.
    pub fn act(&mut self, caller: Caller) -> ScriptedCaller<'_> {
        self.requests += 1;
        let request = RequestId(Uuid::from_u128(self.requests));
        ScriptedCaller {
            script: self,
            caller,
            request,
            seen_index: None,
            signs: true,
            accepted: Consequences::ALL,
            reason: None,
        }
    }

    /// Adds the signatures that the cluster requires.
    pub fn sign(&self, proposal: Proposal) -> Proposal {
        signing::signed(&self.machine.state(), self.time().unscaled_ms, proposal)
    }

    /// The timestamp of the next entry.
    pub fn time(&self) -> EntryTime {
        self.stamp.unwrap_or(EntryTime::at(self.now_ms))
    }

    /// Applies a proposal as it is. It keeps a command out of the log that the release with the cluster's level lacks.
    pub fn apply(&mut self, proposal: Proposal) -> Applied {
        if let Err(refusal) = releases::check_known(proposal.command.kind(), self.level()) {
            let outcome = Outcome::Refused(refusal);
            return Applied { index: self.machine.index, replayed: false, outcome };
        }

        let entry = Entry { stamp: self.time(), proposal };
        if self.unchecked { self.machine.step(&entry).0 } else { self.machine.checked_step(&entry) }
    }

    pub fn seal(&self) -> SealRecord {
        self.machine.state().seal().expect("an initialized cluster")
    }

    pub fn key(&self, alias: &str) -> KeyRecord {
        self.machine.state().key(key_id(alias)).expect("a key of this alias")
    }

    /// Returns the key with all due timers applied, or `None` if it is purged or never existed.
    pub fn as_of_now(&self, alias: &str) -> Option<KeyRecord> {
        timers::as_of(&self.machine.state().key(key_id(alias))?, self.now_ms)
    }

    /// Returns the key's current state, or `None` if it is purged or never existed.
    pub fn state_of(&self, alias: &str) -> Option<KeyState> {
        self.as_of_now(alias).map(|key| key.state)
    }

    pub fn history(&self, alias: &str) -> Vec<HistoryRecord> {
        self.machine.state().history(key_id(alias))
    }

    pub fn events(&self) -> Vec<EventRecord> {
        self.machine.state().events(0, usize::MAX)
    }

    /// Returns the events that were raised for a key.
    pub fn told(&self, alias: &str) -> Vec<EventKind> {
        let of_key =
            |event: &EventRecord| (event.key == Some(key_id(alias))).then(|| event.kind.clone());
        self.events().iter().filter_map(of_key).collect()
    }

    /// The audit records in the state, oldest first.
    pub fn audit(&self) -> Vec<AuditRecord> {
        self.machine.state().audit(0, usize::MAX)
    }
}

/// Writes a registration directly to the state, because no command can register a resource with a key that is being
/// deleted.
pub fn plant(script: &mut ScriptedCluster, alias: &str, resource: &str, prevent_deletion: bool) {
    let mut key = script.key(alias);
    let mut counts = script.machine.state().counts(key.instance);
    let becomes_protected = prevent_deletion && key.protecting == 0;
    counts.protected = counts.protected.map(|count| count + u64::from(becomes_protected));

    key.registrations += 1;
    key.protecting += u32::from(prevent_deletion);
    let registration = RegistrationRecord {
        resource: resource.into(),
        description: String::new(),
        prevent_deletion,
        version: 1,
        registered_at_ms: script.now_ms,
        registered_by: principal_id("admin"),
    };
    let (machine, mut touched) = (&mut script.machine, Vec::new());
    let mut tracked =
        DigestTrackingRecords::new(&mut machine.records, &mut machine.digest, &mut touched);
    StateMut(&mut tracked).put_registration(key.id, &registration);
    StateMut(&mut tracked).put_counts(key.instance, &counts);
    tracked.put(Table::Keys, key.id.bytes(), codec::encode(&key));
}

/// A builder that submits one command as a particular caller.
pub struct ScriptedCaller<'a> {
    script: &'a mut ScriptedCluster,
    caller: Caller,
    request: RequestId,
    seen_index: Option<u64>,
    signs: bool,
    /// Everything, unless a test is about consequences.
    accepted: Consequences,
    reason: Option<String>,
}

impl ScriptedCaller<'_> {
    /// Sets the request id.
    pub fn request(mut self, id: u128) -> Self {
        self.request = RequestId(Uuid::from_u128(id));
        self
    }

    /// Sets the applied index that the client had seen when it generated the request id.
    pub fn seen(mut self, index: u64) -> Self {
        self.seen_index = Some(index);
        self
    }

    /// Accepts only these consequences.
    pub fn accepting(mut self, consequences: &[Consequence]) -> Self {
        self.accepted = consequences.iter().copied().collect();
        self
    }

    /// Gives approvers a reason.
    pub fn because(mut self, reason: &str) -> Self {
        self.reason = Some(reason.to_owned());
        self
    }

    /// Leaves the signatures to the test.
    pub fn unsigned(mut self) -> Self {
        self.signs = false;
        self
    }

    /// Builds the proposal that a member would submit to Raft for `command`.
    pub fn proposal(&self, command: Command) -> Proposal {
        let proposal = Proposal {
            caller: self.caller.clone(),
            request: self.request,
            request_digest: CanonicalHasher::new("test").bytes(&bytes_of(&command)).finish(),
            seen_index: self.seen_index,
            command,
            proof: None,
            source: None,
            reason: self.reason.clone(),
            client_request: None,
            accepted: self
                .accepted
                .stored()
                .filter(|_| self.script.level() >= conclave_core::feature_levels::SAFE_DEFAULTS),
        };
        if self.signs { self.script.sign(proposal) } else { proposal }
    }

    /// Applies the command and returns its log entry.
    pub fn logged(self, command: Command) -> Entry {
        let entry = Entry { stamp: self.script.time(), proposal: self.proposal(command) };
        self.script.apply(entry.proposal.clone());
        entry
    }

    /// Applies the command and returns the full result.
    pub fn submit(self, command: Command) -> Applied {
        let proposal = self.proposal(command);
        self.script.apply(proposal)
    }

    /// Applies the command and returns its effect or refusal.
    pub fn send(self, command: Command) -> CommandResult {
        match self.submit(command).outcome {
            Outcome::Done(effect) => Ok(effect),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    pub fn create_key(self, alias: &str) -> CommandResult {
        self.send(create_key(alias))
    }

    /// Rotates the key to its next version.
    pub fn rotate(self, alias: &str) -> CommandResult {
        let present = self.script.machine.state().key(key_id(alias));
        let next = present.map_or(2, |key| key.next_version());
        self.send(rotate(alias, next, 1))
    }

    /// Submits a scheduled rotation of the key to its next version.
    pub fn rotate_by_schedule(self, alias: &str) -> CommandResult {
        let present = self.script.machine.state().key(key_id(alias));
        let next = present.map_or(2, |key| key.next_version());
        self.send(scheduled_rotation(alias, next))
    }

    pub fn enable(self, alias: &str) -> CommandResult {
        self.send(Command::EnableKey(EnableKey { key: key_id(alias) }))
    }

    pub fn disable(self, alias: &str) -> CommandResult {
        self.send(Command::DisableKey(DisableKey { key: key_id(alias) }))
    }

    pub fn update(self, alias: &str) -> CommandResult {
        self.send(Command::UpdateKey(update(alias, "changed")))
    }

    pub fn delete(self, alias: &str) -> CommandResult {
        self.send(Command::DeleteKey(DeleteKey {
            key: key_id(alias),
            force: false,
            aliases: None,
            min_grace_ms: None,
        }))
    }

    pub fn force_delete(self, alias: &str) -> CommandResult {
        self.send(Command::DeleteKey(DeleteKey {
            key: key_id(alias),
            force: true,
            aliases: None,
            min_grace_ms: None,
        }))
    }

    pub fn cancel(self, alias: &str) -> CommandResult {
        self.send(Command::CancelDeletion(CancelDeletion { key: key_id(alias) }))
    }

    pub fn delete_now(self, alias: &str) -> CommandResult {
        self.send(Command::DeleteNow(DeleteNow { key: key_id(alias) }))
    }

    pub fn restore(self, alias: &str) -> CommandResult {
        self.send(Command::RestoreKey(RestoreKey { key: key_id(alias) }))
    }

    pub fn purge(self, alias: &str) -> CommandResult {
        self.send(Command::PurgeKey(PurgeKey { key: key_id(alias) }))
    }

    pub fn register(self, alias: &str, resource: &str, prevent_deletion: bool) -> CommandResult {
        self.send(register(alias, resource, prevent_deletion))
    }

    pub fn unregister(self, alias: &str, resource: &str) -> CommandResult {
        self.send(unregister(alias, resource))
    }
}
