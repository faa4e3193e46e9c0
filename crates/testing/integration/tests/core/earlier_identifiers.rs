//! Tests the rules for objects that come from another server.

use crate::core::approvals::{approve, reject, waits};
use crate::core::dual_control_objects::with_client;
use crate::core::script::*;
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::ids::RingId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::keys::object::NewObject;
use conclave_core::keys::object::earlier_id::IDENTIFIER_TAKEN;
use conclave_core::keys::object::provenance::Provenance;
use conclave_core::limits::MIGRATION_MS;
use conclave_core::machine::command::*;
use conclave_core::machine::outcome::{Effect, Refusal};

fn import(alias: &str, ring: RingId, provenance: Option<Provenance>) -> Command {
    let origin = Some(ImportExportFlags { imported: true, exportable: true });
    let object = NewObject { provenance, ..Default::default() };
    Command::CreateKey(CreateKey { ring, origin, ..create_object(alias, object) })
}

fn known_as(identifier: &str) -> Provenance {
    Provenance { identifier: identifier.into(), ..Default::default() }
}

#[test]
fn an_identifier_stays_unique_in_its_ring_until_the_purge() {
    let mut script = ScriptedCluster::unsealed();
    let default = home().default_ring();
    let other = ring_id("other");
    let as_44 = |alias, ring| import(alias, ring, Some(known_as("44")));
    script.admin().send(create_ring("default", "other")).unwrap();
    script.admin().send(as_44("first", default)).unwrap();
    script.admin().send(as_44("second", other)).unwrap();
    script.admin().send(move_to("second", other)).unwrap();

    let assert_taken = |script: &mut ScriptedCluster| {
        assert_eq!(script.admin().send(as_44("third", other)), Err(IDENTIFIER_TAKEN));
        assert_eq!(script.admin().send(move_to("first", other)), Err(IDENTIFIER_TAKEN));
    };
    assert_taken(&mut script);
    script.admin().delete("second").unwrap();
    while script.state_of("second") == Some(KeyState::PendingDeletion) {
        assert_taken(&mut script);
        script.wait_ms(DAY);
        script.tick();
    }
    assert_taken(&mut script);
    assert_eq!(script.admin().send(delete_ring("default", "other", true)), Err(IDENTIFIER_TAKEN));

    script.wait_ms(200 * DAY);
    script.tick();
    assert_eq!(script.state_of("second"), None);
    script.admin().send(move_to("first", other)).unwrap();
    let found =
        [default, other].map(|ring| script.machine.state().object_by_earlier_id(ring, "44"));
    assert_eq!(found, [None, Some(key_id("first"))]);
}

#[test]
fn an_earlier_identifier_needs_its_feature_level() {
    let command = import("disk", home().default_ring(), Some(known_as("44")));
    assert_eq!(command.check_level(14), Err(Refusal::FeatureLevel { needed: 15, level: 14 }));
}

#[test]
fn an_approved_migration_covers_one_requester_and_one_ring_for_a_day() {
    let mut script = with_client(ApprovalPreset::DualControl);
    let ring = ring_id("kmip");
    let migrate = |name, ring| {
        import(name, ring, Some(Provenance { starts_migration: true, ..known_as(name) }))
    };

    let single = waits(script.admin().send(import("single", ring, Some(known_as("single")))));
    script.by("mary").send(approve(single)).unwrap();
    let rejected = waits(script.admin().send(migrate("rejected", ring)));
    script.by("mary").send(reject(rejected)).unwrap();
    let start = waits(script.admin().send(migrate("first", ring)));
    waits(script.admin().send(migrate("early", ring)));
    script.by("mary").send(approve(start)).unwrap();

    script.wait_ms(MIGRATION_MS / 2);
    let effect = script.admin().send(migrate("second", ring));
    assert!(matches!(effect, Ok(Effect::Key { .. })), "{effect:?}");
    waits(script.by("mary").send(migrate("by-another", ring)));
    waits(script.admin().send(migrate("elsewhere", home().default_ring())));
    waits(script.admin().send(import("registered", ring, None)));

    script.wait_ms(MIGRATION_MS / 2);
    waits(script.admin().send(migrate("late", ring)));
}
