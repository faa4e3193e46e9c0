//! The site's own record of its ceremonies and policies. It is written from the site's requests, never from the audit log.

use conclave_core::approvals::signing::SigningRule;
use conclave_report::history::{CeremonyKind, PolicyState};

/// Each rekey replaces one custodian, and gives the others a share with another number.
const PEOPLE: [&str; 8] =
    ["Ann Lee", "Bob", "Chloé", "Dana <CFO>", "Eli O'Neil", "Fay", "Gus", "한나"];
const SHARES: u8 = 5;

#[derive(Default)]
pub(super) struct Logbook {
    pub(super) ceremonies: Vec<CeremonyEntry>,
    pub(super) policies: Vec<PolicyEntry>,
    /// How many sets of shares were issued.
    share_sets: usize,
}

/// A share's number and its holder.
pub(super) type Holder = (u8, String);

#[derive(Debug, PartialEq)]
pub(super) struct CeremonyEntry {
    pub(super) day: u64,
    pub(super) kind: CeremonyKind,
    pub(super) acted: Vec<Holder>,
    pub(super) received: Vec<Holder>,
}

/// The start of a policy, or of a time without one.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PolicyEntry {
    /// `cluster`, or the name of an instance.
    pub(super) place: String,
    pub(super) day: u64,
    pub(super) policy: PolicyState,
    pub(super) set_by: Option<String>,
}

impl Logbook {
    /// Returns the people who will get the next set of shares.
    pub(super) fn next_custodians(&self) -> Vec<String> {
        (1..=SHARES).map(|share| holder(self.share_sets, share).1).collect()
    }

    /// Notes a completed ceremony, in which the current `shares` acted in this order.
    pub(super) fn note_ceremony(&mut self, day: u64, kind: CeremonyKind, shares: &[u8]) {
        let acted = shares.iter().map(|share| holder(self.share_sets - 1, *share)).collect();

        let mut received = Vec::new();
        if matches!(kind, CeremonyKind::Init | CeremonyKind::Rekey) {
            received.extend((1..=SHARES).zip(self.next_custodians()));
            self.share_sets += 1;
        }

        self.ceremonies.push(CeremonyEntry { day, kind, acted, received });
    }

    pub(super) fn note_policy(
        &mut self,
        day: u64,
        place: &str,
        policy: PolicyState,
        set_by: Option<&str>,
    ) {
        self.policies.push(PolicyEntry {
            place: place.to_owned(),
            day,
            policy,
            set_by: set_by.map(str::to_owned),
        });
    }
}

/// Returns a preset with the defaults that the manual states.
pub(super) fn preset(name: &str, signing: SigningRule) -> PolicyState {
    PolicyState::InForce {
        covers: name.to_owned(),
        quorum: 2,
        role: "Manager".to_owned(),
        signed: signing.is_required(),
        security_keys: signing.needs_security_key(),
        passkeys: signing.allows_passkeys(),
        groups: Vec::new(),
        request_life_s: 7 * 24 * 3_600,
    }
}

fn holder(share_set: usize, share: u8) -> Holder {
    (share, PEOPLE[share_set + usize::from(share) - 1].to_owned())
}
