//! The stored form of the recovery in which custodians appoint approvers.

use crate::approvals::signing::SigningKey;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{CeremonyId, TokenId};
use conclave_formats::token;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// What custodians sign to appoint approvers. It has names rather than IDs, because custodians cannot look IDs up.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Appointment {
    /// The new approvers.
    #[n(0)]
    pub appointees: Vec<Appointee>,
    /// The principals that will be disabled.
    #[n(1)]
    pub replaces: BTreeSet<String>,
    /// The instance whose policies get the approvers, or `None` for the cluster's policy.
    #[n(2)]
    pub instance: Option<String>,
    /// Whether the appointees also become Administrators.
    #[n(3)]
    pub as_administrators: bool,
}

/// A new principal with the public parts of its credentials.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Appointee {
    /// The principal's name.
    #[n(0)]
    pub name: String,
    /// SHA-256 of the secret of a token that the appointee has generated.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub token_hash: [u8; 32],
    /// The public key that verifies the appointee's approvals.
    #[n(2)]
    pub signing_key: Option<SigningKey>,
}

impl Appointment {
    /// The feature level from which nodes can read all its signing keys.
    pub(crate) fn since(&self) -> u32 {
        let keys = self.appointees.iter().filter_map(|it| it.signing_key.as_ref());
        keys.map(SigningKey::since).max().unwrap_or(1)
    }

    /// Returns the recovery's ID, a hash of everything that the custodians agree to.
    pub fn id(&self) -> CeremonyId {
        let Self { appointees, replaces, instance, as_administrators } = self;
        let mut form = CanonicalHasher::new("conclave appointment id v1");

        form.optional(instance.as_deref().map(str::as_bytes)).number((*as_administrators).into());
        form.number(appointees.len() as u64);
        for Appointee { name, token_hash, signing_key } in appointees {
            let signing_key = signing_key.as_ref().map(SigningKey::to_bytes);
            form.text(name).bytes(token_hash).optional(signing_key.as_deref());
        }
        for name in replaces {
            form.text(name);
        }
        CeremonyId(form.id())
    }
}

impl Appointee {
    /// The ID of the appointee's token.
    pub fn token_id(&self) -> TokenId {
        TokenId(token::prepared_id(&self.token_hash))
    }
}
