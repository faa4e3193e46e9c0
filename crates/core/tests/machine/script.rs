//! The language of these tests: `script.admin().create_key("orders")`. Ids follow from names, time
//! stands still until `wait_ms`, and each request has a fresh id unless it is given one.

mod commands;

pub use commands::*;

use crate::machine::Machine;
use conclave_core::audit::AuditRecord;
use conclave_core::canonical::Canonical;
use conclave_core::codec;
use conclave_core::command::*;
use conclave_core::credentials::Credential;
use conclave_core::digest::Tracked;
use conclave_core::entry::*;
use conclave_core::ids::*;
use conclave_core::lifecycle::{KeyState, PolicyChange, Preset};
use conclave_core::model::{
    EventKind, EventRecord, HistoryRecord, KeyRecord, RegistrationRecord, SealRecord,
};
use conclave_core::outcome::{Applied, Effect, Outcome, Refusal};
use conclave_core::records::{MemoryRecords, Records, RecordsRead, Table};
use conclave_core::roles::Role;
use conclave_core::state::StateMut;
use conclave_core::timers;
use std::collections::BTreeMap;
use std::ops::Bound;
use uuid::Uuid;

pub type Answer = Result<Effect, Refusal>;

/// Where the clock of a script starts: 2027-01-15T08:00:00Z.
pub const START_MS: u64 = 1_800_000_000_000;
pub const SECOND: u64 = 1_000;
pub const HOUR: u64 = 3_600 * SECOND;
pub const DAY: u64 = 24 * HOUR;

/// A cluster whose log is written by the test.
#[derive(Clone)]
pub struct Script {
    pub machine: Machine<MemoryRecords>,
    pub now_ms: u64,
    /// Instead of `now_ms`, where the two clocks differ.
    pub stamp: Option<Stamp>,
    /// Long scripts leave out the checks of the whole state after each entry.
    pub unchecked: bool,
    requests: u128,
}

impl Script {
    /// Before the first entry.
    pub fn empty() -> Self {
        Self {
            machine: Machine::default(),
            now_ms: START_MS,
            stamp: None,
            unchecked: false,
            requests: 0,
        }
    }

    /// Initialized, not confirmed: 5 shares, 3 needed, principal `admin` with token `admin`.
    pub fn initialized() -> Self {
        let mut script = Self::empty();
        script.operator().send(init(1)).unwrap();
        script
    }

    /// Initialized and confirmed by a first unseal.
    pub fn unsealed() -> Self {
        let mut script = Self::initialized();
        script.unseal();
        script
    }

    /// Runs a whole ceremony.
    pub fn unseal(&mut self) {
        let epoch = self.seal().epoch;
        let ceremony = format!("ceremony at {}", self.machine.index);
        for index in 1..=3 {
            self.custodian().send(share(&ceremony, index, epoch)).unwrap();
        }
        self.custodian().send(complete(&ceremony, &[1, 2, 3], epoch)).unwrap();
    }

    /// Adds a principal with a token of its name (30 days) and roles.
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

    pub fn operator(&mut self) -> Act<'_> {
        self.act(Caller::Operator { name: "ops".into() })
    }

    pub fn custodian(&mut self) -> Act<'_> {
        self.act(Caller::Custodian)
    }

    /// The first principal, by its token.
    pub fn admin(&mut self) -> Act<'_> {
        self.by("admin")
    }

    /// A principal by the token that has its name.
    pub fn by(&mut self, name: &str) -> Act<'_> {
        self.by_token(name, name)
    }

    pub fn by_token(&mut self, name: &str, token: &str) -> Act<'_> {
        let credential = CredentialRef::Token(token_id(token));
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    pub fn by_certificate(&mut self, name: &str, uri: &str, sha256: [u8; 32]) -> Act<'_> {
        let credential = CredentialRef::Certificate(uri.into(), Some(sha256));
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    /// By a JWT of an issuer, with its groups.
    pub fn by_jwt(&mut self, name: &str, issuer: &str, groups: &[&str]) -> Act<'_> {
        let credential = CredentialRef::Subject {
            issuer: issuer.into(),
            subject: name.into(),
            expires_at_ms: START_MS + 30 * DAY,
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
        };
        self.act(Caller::Principal { principal: principal_id(name), credential })
    }

    /// The cluster itself.
    pub fn cluster(&mut self) -> Act<'_> {
        self.act(Caller::Cluster)
    }

    /// Works off what is due.
    pub fn tick(&mut self) -> u32 {
        match self.cluster().send(Command::Tick(Tick)) {
            Ok(Effect::Ticked { keys, .. }) => keys,
            other => panic!("{other:?}"),
        }
    }

    fn act(&mut self, caller: Caller) -> Act<'_> {
        self.requests += 1;
        let request = RequestId(Uuid::from_u128(self.requests));
        Act { script: self, caller, request, seen_index: None }
    }

    pub fn apply(&mut self, proposal: Proposal) -> Applied {
        let stamp = self.stamp.unwrap_or(Stamp::at(self.now_ms));
        let entry = Entry { stamp, proposal };
        if self.unchecked {
            return self.machine.step(&entry).0;
        }
        let before = self.machine.clone();
        let (applied, changes) = self.machine.step(&entry);
        self.machine.assert_recomputable();
        for place in changed_places(&before.records, &self.machine.records) {
            let told = changes.touched.iter().any(|t| (t.table, &t.key) == (place.0, &place.1));
            assert!(told, "{place:?} changed, but it is not among what was touched");
        }
        applied
    }

    pub fn seal(&self) -> SealRecord {
        self.machine.state().seal().expect("an initialized cluster")
    }

    pub fn key(&self, alias: &str) -> KeyRecord {
        self.machine.state().key(key_id(alias)).expect("a key of this alias")
    }

    /// The key as time has left it by now; `None`: purged, or never there.
    pub fn as_of_now(&self, alias: &str) -> Option<KeyRecord> {
        timers::as_of(&self.machine.state().key(key_id(alias))?, self.now_ms)
    }

    /// The state of a key now; `None`: purged, or never there.
    pub fn state_of(&self, alias: &str) -> Option<KeyState> {
        self.as_of_now(alias).map(|key| key.state)
    }

    pub fn history(&self, alias: &str) -> Vec<HistoryRecord> {
        self.machine.state().history(key_id(alias))
    }

    pub fn events(&self) -> Vec<EventRecord> {
        self.machine.state().events(0, usize::MAX)
    }

    /// What subscribers of a key were told.
    pub fn told(&self, alias: &str) -> Vec<EventKind> {
        let of_key =
            |event: &EventRecord| (event.key == Some(key_id(alias))).then(|| event.kind.clone());
        self.events().iter().filter_map(of_key).collect()
    }

    /// The audit records in the state, oldest first.
    pub fn audit(&self) -> Vec<AuditRecord> {
        let all = self.machine.records.range(
            Table::Audit,
            Bound::Unbounded,
            Bound::Unbounded,
            usize::MAX,
        );
        all.iter().map(|(_, bytes)| codec::decode(bytes).unwrap()).collect()
    }
}

/// Writes a registration past all commands, as if the state had come from elsewhere: no command brings
/// one to a key in deletion.
pub fn plant(script: &mut Script, alias: &str, resource: &str, prevent_deletion: bool) {
    let mut key = script.key(alias);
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
    let mut tracked = Tracked::new(&mut machine.records, &mut machine.digest, &mut touched);
    StateMut(&mut tracked).put_registration(key.id, &registration);
    tracked.put(Table::Keys, key.id.bytes(), codec::encode(&key));
}

fn changed_places(before: &MemoryRecords, after: &MemoryRecords) -> Vec<(Table, Vec<u8>)> {
    let map = |records: &MemoryRecords| -> BTreeMap<_, _> {
        records.iter().map(|(t, k, v)| ((t, k.to_vec()), v.to_vec())).collect()
    };
    let (before, after) = (map(before), map(after));
    let all = before.keys().chain(after.keys());
    all.filter(|place| before.get(place) != after.get(place)).cloned().collect()
}

/// A caller about to give a command.
pub struct Act<'a> {
    script: &'a mut Script,
    caller: Caller,
    request: RequestId,
    seen_index: Option<u64>,
}

impl Act<'_> {
    /// Under this request id.
    pub fn request(mut self, id: u128) -> Self {
        self.request = RequestId(Uuid::from_u128(id));
        self
    }

    /// With the applied index that the client had seen when it made the request id.
    pub fn seen(mut self, index: u64) -> Self {
        self.seen_index = Some(index);
        self
    }

    /// What a member gives to the cluster.
    pub fn proposal(&self, command: Command) -> Proposal {
        Proposal {
            caller: self.caller.clone(),
            request: self.request,
            request_digest: Canonical::new("test").bytes(&bytes_of(&command)).finish(),
            seen_index: self.seen_index,
            command,
            proof: None,
            source: None,
            reason: None,
        }
    }

    /// Gives the command; the whole answer.
    pub fn submit(self, command: Command) -> Applied {
        let proposal = self.proposal(command);
        self.script.apply(proposal)
    }

    /// Gives the command; what it came to.
    pub fn send(self, command: Command) -> Answer {
        match self.submit(command).outcome {
            Outcome::Done(effect) => Ok(effect),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    pub fn create_key(self, alias: &str) -> Answer {
        self.send(create_key(alias))
    }

    /// Makes the version after the present one.
    pub fn rotate(self, alias: &str) -> Answer {
        let present = self.script.machine.state().key(key_id(alias));
        let next = present.map_or(2, |key| key.next_version());
        self.send(rotate(alias, next, 1))
    }

    /// The rotation that the schedule asks for: makes the version after the present one.
    pub fn rotate_by_schedule(self, alias: &str) -> Answer {
        let present = self.script.machine.state().key(key_id(alias));
        let next = present.map_or(2, |key| key.next_version());
        self.send(scheduled_rotation(alias, next))
    }

    pub fn enable(self, alias: &str) -> Answer {
        self.send(Command::EnableKey(EnableKey { key: key_id(alias) }))
    }

    pub fn disable(self, alias: &str) -> Answer {
        self.send(Command::DisableKey(DisableKey { key: key_id(alias) }))
    }

    pub fn update(self, alias: &str) -> Answer {
        self.send(Command::UpdateKey(update(alias, "changed")))
    }

    pub fn delete(self, alias: &str) -> Answer {
        self.send(Command::DeleteKey(DeleteKey { key: key_id(alias), force: false }))
    }

    pub fn force_delete(self, alias: &str) -> Answer {
        self.send(Command::DeleteKey(DeleteKey { key: key_id(alias), force: true }))
    }

    pub fn cancel(self, alias: &str) -> Answer {
        self.send(Command::CancelDeletion(CancelDeletion { key: key_id(alias) }))
    }

    pub fn delete_now(self, alias: &str) -> Answer {
        self.send(Command::DeleteNow(DeleteNow { key: key_id(alias) }))
    }

    pub fn restore(self, alias: &str) -> Answer {
        self.send(Command::RestoreKey(RestoreKey { key: key_id(alias) }))
    }

    pub fn purge(self, alias: &str) -> Answer {
        self.send(Command::PurgeKey(PurgeKey { key: key_id(alias) }))
    }

    pub fn register(self, alias: &str, resource: &str, prevent_deletion: bool) -> Answer {
        self.send(register(alias, resource, prevent_deletion))
    }

    pub fn unregister(self, alias: &str, resource: &str) -> Answer {
        self.send(unregister(alias, resource))
    }
}
