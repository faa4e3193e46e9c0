//! Benchmarks for the state machine: authorization, applying commands, and audit record hashing.

use std::collections::BTreeMap;

use conclave_api::testing::MemoryStateMachine;
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{AccessLookup, Resource, authenticate, authorize};
use conclave_core::audit::model::AuditRecord;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RequestId, TokenId};
use conclave_core::machine::apply::TouchedRecords;
use conclave_core::machine::command::{
    Algorithm, BindRole, Command, CreateKey, DisableKey, EnableKey, Grant, Scope, Subject as Whom,
    WrappedMaterial,
};
use conclave_core::machine::entry::{Caller, CredentialRef, Entry};
use conclave_core::machine::outcome::{Applied, Outcome};
use conclave_core::state::view::StateView;
use conclave_crypto::identity::token;
use conclave_formats::token::Token;
use uuid::Uuid;

use super::BenchmarkMeter;
use super::fixture::BenchmarkFixture;

/// Measures authenticating a token string and authorizing Encrypt, with `bindings` unrelated role bindings.
pub(super) fn judge(subject: &BenchmarkFixture, bindings: u64, meter: &mut impl BenchmarkMeter) {
    let mut machine = subject.machine();
    let mut next_binding = subject.entries(|number| {
        let group = Whom::Group(format!("group-{number}"));
        let grant =
            Grant { role: Role::Reader, subject: group, scope: Scope::Cluster, source: None };
        let bind = BindRole {
            grant,
            id: Uuid::from_u64_pair(3, number),
            until_ms: None,
            restriction: None,
        };
        Command::BindRole(bind)
    });
    for _ in 0..bindings {
        apply_to(&mut machine, &next_binding());
    }

    let view = StateView::load(&*machine.records, machine.index);
    let (now_ms, on) = (view.time().unscaled_ms, Resource::of_key(&subject.key_record()));
    meter.meter(
        || (),
        |()| {
            let shown = Token::parse(&subject.token).expect("it was issued");
            let id = TokenId(shown.token_id());
            let record = AccessLookup::token(&view, id).expect("issued");
            assert!(token::PresentedTokenHash::of(&shown).matches(&record.hash));
            let credential = CredentialRef::Token(id);
            let caller = Caller::Principal { principal: record.principal, credential };
            let who = authenticate(&view, &caller, now_ms).expect("the token is good");
            authorize(&view, &who, Action::Encrypt, on, now_ms).expect("the worker may encrypt")
        },
    );
}

/// Measures applying commands that alternately disable and enable a key.
pub(super) fn switch(subject: &BenchmarkFixture, meter: &mut impl BenchmarkMeter) {
    run(subject, key_toggles(subject), meter);
}

/// Measures applying a `CreateKey` command.
pub(super) fn create(subject: &BenchmarkFixture, meter: &mut impl BenchmarkMeter) {
    let instance = subject.key_record().instance;
    run(subject, subject.entries(|number| Command::CreateKey(key(instance, number))), meter);
}

fn run(
    subject: &BenchmarkFixture,
    entries: impl FnMut() -> Entry,
    meter: &mut impl BenchmarkMeter,
) {
    let mut machine = subject.machine();
    meter.meter(entries, |entry| apply_to(&mut machine, &entry));
}

fn apply_to(machine: &mut MemoryStateMachine, entry: &Entry) -> TouchedRecords {
    let (applied, changes) = machine.apply(entry);
    expect_done(&applied);
    changes
}

/// Measures hashing one audit record.
pub(super) fn audit(meter: &mut impl BenchmarkMeter) {
    let mut record = AuditRecord {
        seq: 0,
        prev: [7; 32],
        at_ms: 1,
        index: 1,
        principal: PrincipalId(Uuid::from_u128(1)),
        action: "DisableKey".to_owned(),
        key: Some(KeyId(Uuid::from_u128(2))),
        refused: None,
        request: RequestId(Uuid::from_u128(3)),
        journals: None,
        about: None,
        removed: None,
    };
    meter.meter(
        || (),
        |()| {
            record.seq += 1;
            record.prev = record.hash();
        },
    );
}

/// Generates log entries that alternately disable and enable a key.
pub(super) fn key_toggles(subject: &BenchmarkFixture) -> impl FnMut() -> Entry {
    let key = subject.key();
    subject.entries(move |number| match number % 2 {
        1 => Command::DisableKey(DisableKey { key }),
        _ => Command::EnableKey(EnableKey { key }),
    })
}

/// Asserts that a command succeeded. Rejections are cheaper, so measuring one would be misleading.
pub(super) fn expect_done(applied: &Applied) {
    assert!(matches!(applied.outcome, Outcome::Done(_)), "{applied:?}");
}

fn key(instance: InstanceId, number: u64) -> CreateKey {
    CreateKey {
        key: KeyId(Uuid::from_u64_pair(2, number)),
        instance,
        ring: instance.default_ring(),
        alias: Some(format!("key-{number:08}")),
        algorithm: Algorithm::Aes256GcmSiv,
        description: String::new(),
        labels: BTreeMap::new(),
        expires_at_ms: None,
        rotate_every_ms: None,
        origin: None,
        material: WrappedMaterial { generation: 1, wrapped: vec![7; 48] },
        options: None,
    }
}
