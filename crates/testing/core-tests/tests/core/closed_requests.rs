//! How long, and how many, closed approval requests are kept.

use crate::core::approvals::*;
use crate::core::bulk_requests;
use crate::core::script::*;
use conclave_core::approvals::bulk::model::{BulkAction, KeyList, KeyListDigest};
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::approvals::{ApprovalRecord, ApprovalState};
use conclave_core::codec;
use conclave_core::feature_levels::COMPLETE_RECORDS;
use conclave_core::ids::ApprovalId;
use conclave_core::limits::{APPROVAL_KEPT_MS, APPROVALS_PER_PRINCIPAL, ARCHIVED_APPROVALS};
use conclave_core::machine::command::*;
use conclave_core::state::record_store::Table;
use conclave_core::state::{State, StateMut};
use uuid::Uuid;

#[test]
fn closed_requests_stay_for_thirty_days_although_newer_ones_follow() {
    let (mut script, [executed, void]) = with_displaced_requests(COMPLETE_RECORDS);
    let all = script.machine.state().approvals(None, usize::MAX);
    assert_eq!(all.iter().filter(|it| it.archived.is_none()).count(), APPROVALS_PER_PRINCIPAL);

    script.wait_ms(APPROVAL_KEPT_MS - DAY);
    script.tick();
    assert!(matches!(state(&script, executed), ApprovalState::Executed { .. }));
    assert_eq!(script.machine.state().approval(void).unwrap().state, ApprovalState::Void);

    script.wait_ms(2 * DAY);
    script.tick();
    script.tick();
    assert_eq!(script.machine.state().approvals(None, 1), []);
    assert!(script.machine.records.iter().all(|(table, ..)| table != Table::ArchivedApprovals));
}

#[test]
fn displaced_requests_are_deleted_while_members_of_an_earlier_release_do_so() {
    let (script, ids) = with_displaced_requests(COMPLETE_RECORDS - 1);
    assert_eq!(ids.map(|id| script.machine.state().approval(id)), [None, None]);
}

#[test]
fn a_full_archive_drops_unreviewed_requests_first() {
    /// 160,000 bytes of key IDs, in units of 2 KiB.
    const WEIGHT: u64 = 79;
    let fitting = (ARCHIVED_APPROVALS / WEIGHT) as usize;

    let (mut script, aliases) = bulk_requests::with_keys(2);
    let id = bulk_requests::approved(&mut script, BulkAction::Disable, &aliases);
    script.admin().send(withdraw(id)).unwrap();
    let reviewed = script.machine.state().approval(id).unwrap();

    let keys = KeyList::Digest(KeyListDigest { count: 10_000, hash: [0; 32] });
    let large =
        ChangeKeys { keys, ..bulk_requests::select(&script, BulkAction::Disable, &aliases) };
    let command = codec::encode(&Command::ChangeKeys(large));
    let unreviewed = ApprovalRecord { command, approvals: Vec::new(), ..reviewed.clone() };

    let mut records = script.machine.records.clone();
    StateMut(&mut records).archive_approval(reviewed);
    let later: Vec<_> =
        (1..=200).map(|offset| ApprovalId(Uuid::from_u128(id.0.as_u128() + offset))).collect();
    for &id in &later {
        StateMut(&mut records).archive_approval(ApprovalRecord { id, ..unreviewed.clone() });
    }

    let kept = State(&records).approvals(None, usize::MAX);
    let kept: Vec<_> = kept.iter().map(|request| request.id).collect();
    assert_eq!(kept[0], id);
    assert_eq!(kept[1..], later[later.len() - fitting..]);
}

/// Returns an executed request and one that is void but stored as open, after their requester has made 100 more.
fn with_displaced_requests(level: u32) -> (ScriptedCluster, [ApprovalId; 2]) {
    let mut script = company_at_level(level);
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    let ids = ["orders", "letters"].map(|alias| {
        script.admin().create_key(alias).unwrap();
        waits(script.by("wendy").delete(alias))
    });
    script.by("mary").send(approve(ids[0])).unwrap();
    script.admin().disable("letters").unwrap();

    script.wait_ms(1);
    script.unchecked = true;
    for _ in 0..APPROVALS_PER_PRINCIPAL {
        let id = waits(script.by("wendy").delete("letters"));
        script.by("wendy").send(withdraw(id)).unwrap();
    }
    script.unchecked = false;
    (script, ids)
}
