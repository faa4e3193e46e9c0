//! Builds `UsePermit` values for tests of code that requires one.

use conclave_core::access::login::Login;
use conclave_core::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{AccessLookup, Resource, authenticate, authorize};
use conclave_core::ids::{InstanceId, KeyId, PrincipalId, RingId, TokenId};
use conclave_core::keys::model::{KeyRecord, VersionRecord};
use conclave_core::keys::use_permit::{ApprovalClearance, UsePermit, permit_use};
use conclave_core::machine::command::{Algorithm, Grant, Scope, Subject, WrappedMaterial};
use conclave_core::machine::entry::{Caller, CredentialRef};
use std::borrow::Cow;
use std::collections::BTreeSet;
use uuid::Uuid;

const SOMEBODY: PrincipalId = PrincipalId(Uuid::from_u128(1));
const URI: &str = "conclave://test/principal/somebody";

/// Fake access data with a single principal that may encrypt.
struct FakeAccessFacts;

impl AccessLookup for FakeAccessFacts {
    fn principal(&self, id: PrincipalId) -> Option<Cow<'_, PrincipalRecord>> {
        let record = (id == SOMEBODY).then(|| PrincipalRecord {
            id,
            name: "somebody".to_owned(),
            disabled: false,
            groups: BTreeSet::new(),
            certificate: Some(URI.to_owned()),
            tokens: 0,
            since: None,
            credentials: None,
            mail: None,
            until_ms: None,
            joined: None,
            home_rings: None,
            home_instance: None,
            suspended: None,
            disabled_at: None,
            suspended_at: None,
            instance: None,
        });
        record.map(Cow::Owned)
    }

    fn token(&self, _: TokenId) -> Option<Cow<'_, TokenRecord>> {
        None
    }

    fn owner_of(&self, credential: &str) -> Option<PrincipalId> {
        (credential == URI).then_some(SOMEBODY)
    }

    fn issuer_added_again_at(&self, _: &str) -> Option<u64> {
        None
    }

    fn issuer_changed_at(&self, _: &str) -> Option<u64> {
        None
    }

    fn exclusive_since(&self, _: InstanceId) -> Option<u64> {
        None
    }

    fn accepted_in(&self, _: InstanceId, _: PrincipalId) -> BTreeSet<u64> {
        BTreeSet::new()
    }

    fn has_issuer(&self, _: &str) -> bool {
        false
    }

    fn generation(&self) -> u64 {
        0
    }

    fn is_revoked(&self, _: &[u8; 32]) -> bool {
        false
    }

    fn is_login_revoked(&self, _: PrincipalId, _: &Login) -> bool {
        false
    }

    fn each_binding(&self, subject: &Subject, see: &mut dyn FnMut(&BindingRecord)) {
        let grant = Grant {
            role: Role::Reader,
            subject: subject.clone(),
            scope: Scope::Cluster,
            source: None,
        };
        see(&BindingRecord {
            id: Uuid::nil(),
            grant,
            until_ms: None,
            since: None,
            restriction: None,
        });
    }
}

/// A permit to encrypt with a version that last changed at `changed_at`.
pub fn permit(key: KeyId, version: u32, changed_at: u64) -> UsePermit {
    let credential = CredentialRef::Certificate(URI.to_owned(), None);
    let caller = Caller::Principal { principal: SOMEBODY, credential };
    let who = authenticate(&FakeAccessFacts, &caller, 0).unwrap();
    let record = record(key, version, changed_at);
    let on = Resource::of_key(&record);
    let authorized = authorize(&FakeAccessFacts, &who, Action::Encrypt, on, 0).unwrap();
    let material = Some(WrappedMaterial { generation: 1, wrapped: Vec::new() });
    let version = VersionRecord {
        version,
        enabled: true,
        created_at_ms: 0,
        material,
        changed_at,
        reserved: None,
        public_only: None,
        certificate: None,
    };
    let consent =
        ApprovalClearance::free(None, &record, conclave_core::keys::operation::Operation::Encrypt)
            .unwrap();
    permit_use(authorized, consent, &record, &version, None, 0).unwrap()
}

fn record(id: KeyId, primary_version: u32, changed_at: u64) -> KeyRecord {
    KeyRecord {
        primary_version,
        changed_at,
        ..KeyRecord::new(
            id,
            InstanceId(Uuid::from_u128(2)),
            RingId(Uuid::from_u128(3)),
            Algorithm::Aes256GcmSiv,
            0,
            SOMEBODY,
        )
    }
}
