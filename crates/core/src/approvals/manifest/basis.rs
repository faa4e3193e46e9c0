//! Hashes what a manifest touches, so that its request becomes void if any of that changes.

use super::model::Touched;
use crate::access::grant::{Scope, Subject};
use crate::access::model::PrincipalRecord;
use crate::approvals::request_state;
use crate::codec;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::PrincipalId;
use crate::instances::model::{InstanceRecord, RingRecord};
use crate::keys::model::{KeyRecord, Rotation};
use crate::machine::command::{BindRole, Command, UnbindRole};
use crate::state::State;
use crate::state::overlay::OverlayChanges;
use crate::state::record_store::Table;
use std::collections::BTreeSet;
use uuid::Uuid;

/// The tables whose records change only when somebody changes what they describe.
const EXACT_TABLES: [Table; 8] = [
    Table::Aliases,
    Table::InstanceNames,
    Table::RingNames,
    Table::PrincipalNames,
    Table::CertificateNames,
    Table::Bindings,
    Table::Issuers,
    Table::Subscriptions,
];

/// Returns what the parts refer to in `state`, and what they write.
pub(super) fn touched(
    state: &State<'_>,
    parts: &[Command],
    written: &OverlayChanges,
) -> BTreeSet<Touched> {
    let mut touched: BTreeSet<_> = parts.iter().map(|it| Touched::Place(it.scope(state))).collect();
    for part in parts {
        if let Command::BindRole(BindRole { grant, .. }) | Command::UnbindRole(UnbindRole { grant }) =
            part
            && let Subject::Principal(id) = grant.subject
        {
            touched.insert(Touched::Principal(id));
        } else if let Command::OnboardTeam(team) = part {
            touched.insert(Touched::Place(Scope::Instance(team.instance)));
        } else if let Command::SetQuota(quota) = part {
            touched.insert(Touched::Place(Scope::Instance(quota.instance)));
        } else if matches!(part, Command::ScheduleBackups(_)) {
            touched.insert(Touched::Backups);
        }
    }

    for (table, key) in written.keys() {
        // A mark shows that access was given and revoked again meanwhile.
        let is_mark = *table == Table::Marks && key.len() > size_of::<Uuid>();
        if EXACT_TABLES.contains(table) || is_mark {
            touched.insert(Touched::Record(table.number(), key.clone().into()));
        } else if let (Table::Principals, Ok(id)) = (table, Uuid::from_slice(key)) {
            touched.insert(Touched::Principal(PrincipalId(id)));
        }
    }

    // Nobody else can change what the parts create.
    touched.retain(|it| match *it {
        Touched::Place(scope) => exists(state, scope),
        Touched::Principal(id) => state.principal(id).is_some(),
        Touched::Record(..) | Touched::Backups => true,
    });
    touched
}

pub(super) fn exists(state: &State<'_>, scope: Scope) -> bool {
    match scope {
        Scope::Cluster => true,
        Scope::Instance(id) => state.instance(id).is_some(),
        Scope::Ring(instance, ring) => state.ring(instance, ring).is_some(),
        Scope::Key(id) => state.key(id).is_some(),
    }
}

pub(super) fn digest(state: &State<'_>, touched: &BTreeSet<Touched>) -> [u8; 32] {
    let mut form = CanonicalHasher::new("conclave manifest basis v1");
    for item in touched {
        let value = match item {
            Touched::Place(scope) => {
                form.bytes(&request_state::basis(state, *scope));
                settings(state, *scope)
            }
            Touched::Principal(id) => {
                state.principal(*id).map(|it| codec::encode(&PrincipalRecord { tokens: 0, ..it }))
            }
            Touched::Record(table, key) => {
                Table::from_number(*table).and_then(|table| state.0.get(table, key))
            }
            Touched::Backups => state.machine().backups.and_then(|it| minicbor::to_vec(it).ok()),
        };
        form.optional(value.as_deref());
    }
    form.finish()
}

/// Leaves out counters and versions, which change in daily use.
fn settings(state: &State<'_>, scope: Scope) -> Option<Vec<u8>> {
    Some(match scope {
        Scope::Cluster => Vec::new(),
        Scope::Instance(id) => codec::encode(&InstanceRecord {
            rings: 0,
            key_approvals: None,
            sweep: None,
            ..state.instance(id)?
        }),
        Scope::Ring(instance, ring) => {
            codec::encode(&RingRecord { keys: 0, migration: None, ..state.ring(instance, ring)? })
        }
        Scope::Key(id) => {
            let key = state.key(id)?;
            codec::encode(&KeyRecord {
                rotation: key.rotation.map(|it| Rotation { next_at_ms: 0, ..it }),
                primary_version: 0,
                rotated_at_ms: None,
                outgoing_versions: None,
                rollout: None,
                told_end_ms: None,
                history: 0,
                revision: 0,
                changed_at: 0,
                latest_change: None,
                updated_at_ms: None,
                ..key
            })
        }
    })
}
