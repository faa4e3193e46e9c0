//! Tests the permission matrix, both as declared and as `authorize` evaluates it.

use crate::core::script::*;
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{Resource, authenticate, authorize};
use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset};
use conclave_core::machine::command::{
    AcknowledgeDeletions, CancelDeletion, ClearClaim, Command, ConfirmRestore, CreateKey,
    DeleteKey, DeleteNow, DisableAutoUnseal, DisableKey, EnableKey, OnboardPrincipal, PurgeKey,
    RecordDestroyedDisk, RestoreKey, RotationChange, ScheduleBackups, Scope, Seal,
    SetDeletionFloor, Tick,
};
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::{ObjectKind, Refusal};
use conclave_core::membership::claims::ClaimId;

#[test]
fn the_role_and_action_matrix_matches_the_snapshot() {
    let mut script = ScriptedCluster::unsealed();
    for role in Role::ALL {
        script.add(&role.to_string(), &[role]);
    }
    script.add("no role", &[]);
    let names = Role::ALL.map(|role| role.to_string());
    let mut table = format!("{:<17}", "");
    for name in &names {
        table.push_str(&format!(" {name:>13}"));
    }
    for name in ["no role", "operator cert", "custodian", "cluster"] {
        table.push_str(&format!(" {name:>13}"));
    }
    table.push('\n');
    for action in Action::ALL {
        let principals = names.iter().map(|name| caller(name)).chain([caller("no role")]);
        let others = [Caller::Operator { name: "ops".into() }, Caller::Custodian, Caller::Cluster];
        table.push_str(&format!("{action:<17}"));
        for caller in principals.chain(others) {
            let cell = judged(&script, &caller, action, Resource::Cluster);
            table.push_str(&format!(" {cell:>13}"));
        }
        table.push('\n');
    }
    insta::assert_snapshot!("permissions", table);
}

/// Returns the authorization result, and asserts that the view and the stored records agree on it.
fn judged(script: &ScriptedCluster, caller: &Caller, action: Action, on: Resource) -> &'static str {
    let who = authenticate(&script.machine.view, caller, script.now_ms).unwrap();
    let by_view = authorize(&script.machine.view, &who, action, on, script.now_ms);
    let by_records = authorize(&script.machine.state(), &who, action, on, script.now_ms);
    assert_eq!(by_view, by_records);
    match by_view {
        Ok(proof) => {
            assert_eq!((proof.action(), proof.on()), (action, on));
            "yes"
        }
        Err(Refusal::NotFound { what }) => {
            assert_eq!(what, thing(on));
            "not found"
        }
        Err(refusal) => {
            assert_eq!(refusal, Refusal::PermissionDenied { action });
            "-"
        }
    }
}

fn thing(on: Resource) -> ObjectKind {
    match on {
        Resource::Cluster | Resource::Instance(_) => ObjectKind::Instance,
        Resource::Ring(..) => ObjectKind::Ring,
        Resource::Key(..) | Resource::UnknownKey => ObjectKind::Key,
    }
}

fn caller(name: &str) -> Caller {
    let credential = CredentialRef::Token(token_id(name));
    Caller::Principal { principal: principal_id(name), credential }
}

/// Returns a cluster with key `orders` in ring `till` of instance `shop`, plus other keys, rings and instances.
fn shop() -> ScriptedCluster {
    let mut script = ScriptedCluster::unsealed();
    script.admin().send(create_instance("shop", preset(DeletionPreset::Layered))).unwrap();
    script.admin().send(create_instance("bank", preset(DeletionPreset::Layered))).unwrap();
    script.admin().send(create_ring("shop", "till")).unwrap();
    let in_ring = |alias| CreateKey { ring: ring_id("till"), ..create_in("shop", alias) };
    for key in [in_ring("orders"), in_ring("bills"), create_in("shop", "stock")] {
        script.admin().send(Command::CreateKey(key)).unwrap();
    }
    script.admin().send(Command::CreateKey(create_in("bank", "vault"))).unwrap();
    script
}

fn scopes() -> [(&'static str, Scope); 4] {
    let shop = instance_id("shop");
    [
        ("cluster", Scope::Cluster),
        ("instance", Scope::Instance(shop)),
        ("ring", Scope::Ring(shop, ring_id("till"))),
        ("key", Scope::Key(key_id("orders"))),
    ]
}

/// Columns are the scope of the role binding, and rows the target. A cell is "yes" if the role permits the action, "-"
/// if it does not, and "not found" if the target is hidden from the caller.
#[test]
fn the_scope_matrix_matches_the_snapshot() {
    let script = shop();
    let (shop, bank) = (instance_id("shop"), instance_id("bank"));
    let key = |alias| Resource::of_key(&script.key(alias));
    let resources = [
        ("the cluster", Resource::Cluster),
        ("the instance", Resource::Instance(shop)),
        ("another instance", Resource::Instance(bank)),
        ("the ring", Resource::Ring(shop, ring_id("till"))),
        ("another ring", Resource::Ring(shop, shop.default_ring())),
        ("a ring elsewhere", Resource::Ring(bank, bank.default_ring())),
        ("this ring, elsewhere", Resource::Ring(bank, ring_id("till"))),
        ("the key", key("orders")),
        ("a key in the ring", key("bills")),
        ("a key in the instance", key("stock")),
        ("a key elsewhere", key("vault")),
        ("no key", Resource::UnknownKey),
    ];
    let mut table = String::new();
    // Any role in any scope permits reading the cluster status.
    let asked = [
        (Role::Manager, Action::EnableKey),
        (Role::Reader, Action::EnableKey),
        (Role::Reader, Action::Status),
    ];
    for (role, action) in asked {
        table.push_str(&format!("{role} to {action:<12}"));
        for (bound, _) in scopes() {
            table.push_str(&format!(" {bound:>10}"));
        }
        table.push('\n');
        for (what, on) in resources {
            table.push_str(&format!("{what:<24}"));
            for (_, scope) in scopes() {
                let mut script = script.clone();
                script.add("bob", &[]);
                script.admin().send(bind(grant_in(scope, role, "bob"), None)).unwrap();
                let cell = judged(&script, &caller("bob"), action, on);
                table.push_str(&format!(" {cell:>10}"));
            }
            table.push('\n');
        }
    }
    insta::assert_snapshot!("scopes", table);
}

/// Tabulates the roles for which `apply` accepts each command, by the scope of the binding.
#[test]
fn apply_asks_for_the_action_of_the_command() {
    let mut table = String::new();
    let mut shop = shop();
    shop.add("caller", &[]);
    shop.add("somebody", &[]);

    for (what, command, prepare) in commands() {
        table.push_str(&format!("{}{what}\n", command.name()));
        for (bound, scope) in scopes() {
            let (mut may, mut blind) = (Vec::new(), Vec::new());
            let roles = Role::ALL.into_iter().filter(|role| role.fits(scope));
            for role in roles.clone() {
                let mut script = shop.clone();
                script.admin().send(bind(grant_in(scope, role, "caller"), None)).unwrap();
                prepare(&mut script);
                match script.by("caller").send(command.clone()) {
                    Err(Refusal::PermissionDenied { action }) => {
                        assert_eq!(Some(action), command.action());
                    }
                    Err(Refusal::WrongCaller) => {}
                    Err(Refusal::NotFound { .. }) => blind.push(role.to_string()),
                    answer => {
                        answer.unwrap_or_else(|refusal| panic!("{command}{what}: {refusal:?}"));
                        may.push(role.to_string());
                    }
                }
            }
            let blind = match blind.len() {
                0 => String::new(),
                all if all == roles.count() => "not found".into(),
                _ => format!("not found: {}", blind.join(" ")),
            };
            let who =
                if may.is_empty() && blind.is_empty() { "nobody".into() } else { may.join(" ") };
            let cells = [bound.to_owned(), who, blind].into_iter();
            let cells: Vec<_> = cells.filter(|cell| !cell.is_empty()).collect();
            table.push_str(&format!("    {}\n", cells.join(" | ")));
        }
    }
    insta::assert_snapshot!("commands_by_role", table);
}

type CommandSetupFn = fn(&mut ScriptedCluster);

/// Returns every command that a principal can submit, on or near key `orders`, each with its setup function.
fn commands() -> Vec<(&'static str, Command, CommandSetupFn)> {
    let key = key_id("orders");
    let nothing: CommandSetupFn = |_| {};
    let destroyed: CommandSetupFn = |script| {
        script.admin().delete("orders").unwrap();
        script.admin().delete_now("orders").unwrap();
        script.wait_ms(4 * HOUR);
    };
    let pending: CommandSetupFn = |script| drop(script.admin().delete("orders").unwrap());
    let has_lost_a_disk: CommandSetupFn = |script| crate::core::erasure::remove_node(script, 4);
    let in_shop = Scope::Instance(instance_id("shop"));
    let in_ring = CreateKey { ring: ring_id("till"), ..create_in("shop", "new") };
    let wider = DeletionPolicyChange { grace_ms: Some(9 * DAY), ..DeletionPolicyChange::default() };
    vec![
        ("", share("a", 1, 1), nothing),
        ("", Command::Tick(Tick), nothing),
        ("", scheduled_rotation("orders", 2), nothing),
        ("", Command::Seal(Seal), nothing),
        ("", Command::DisableAutoUnseal(DisableAutoUnseal), nothing),
        (
            "",
            Command::OnboardPrincipal(OnboardPrincipal {
                home: None,
                roles: Vec::new(),
                ..crate::core::onboarding::newcomer("nora", Scope::Cluster)
            }),
            nothing,
        ),
        (
            "",
            Command::RecordDestroyedDisk(RecordDestroyedDisk { node: 4, departed_ms: START_MS }),
            has_lost_a_disk,
        ),
        (
            "",
            Command::AcknowledgeDeletions(AcknowledgeDeletions {
                keys: vec![key],
                instances: Vec::new(),
            }),
            nothing,
        ),
        ("", Command::ClearClaim(ClearClaim { claim: ClaimId(1) }), nothing),
        ("", Command::CreateKey(create_in("shop", "new")), nothing),
        (", in the ring", Command::CreateKey(in_ring), nothing),
        ("", rotate("orders", 2, 1), nothing),
        (", off", switch("orders", 1, false), |script| {
            drop(script.admin().rotate("orders").unwrap())
        }),
        (", on", switch("orders", 1, true), |script| {
            script.admin().rotate("orders").unwrap();
            script.admin().send(switch("orders", 1, false)).unwrap();
        }),
        ("", Command::EnableKey(EnableKey { key }), |script| {
            drop(script.admin().disable("orders").unwrap())
        }),
        ("", Command::DisableKey(DisableKey { key }), nothing),
        ("", Command::UpdateKey(update("orders", "text")), nothing),
        (", to the ring where it lies", move_to("orders", ring_id("till")), nothing),
        (", to another ring", move_to("orders", instance_id("shop").default_ring()), nothing),
        (
            "",
            Command::DeleteKey(DeleteKey { key, force: false, aliases: None, min_grace_ms: None }),
            nothing,
        ),
        ("", Command::CancelDeletion(CancelDeletion { key }), pending),
        ("", Command::DeleteNow(DeleteNow { key }), pending),
        ("", Command::RestoreKey(RestoreKey { key }), destroyed),
        ("", Command::PurgeKey(PurgeKey { key }), destroyed),
        ("", add_alias("orders", "more"), nothing),
        ("", remove_alias("orders", "orders"), nothing),
        ("", set_rotation("orders", RotationChange::Every(DAY)), nothing),
        ("", register("orders", "urn:a", false), nothing),
        ("", unregister("orders", "urn:a"), |script| {
            script.admin().register("orders", "urn:a", false).unwrap();
        }),
        ("", create_instance("new", wider.clone()), nothing),
        ("", set_instance_policy("shop", wider), nothing),
        ("", delete_instance("empty"), |script| {
            script.admin().send(create_instance("empty", DeletionPolicyChange::default())).unwrap();
        }),
        ("", Command::SetDeletionFloor(SetDeletionFloor { floor_ms: DAY }), nothing),
        ("", Command::ScheduleBackups(ScheduleBackups { schedule: None }), nothing),
        ("", Command::ConfirmRestore(ConfirmRestore::default()), nothing),
        ("", set_quota("shop", 5), nothing),
        ("", create_ring("shop", "new"), nothing),
        ("", delete_ring("shop", "unused", false), |script| {
            script.admin().send(create_ring("shop", "unused")).unwrap();
        }),
        ("", create_principal("new"), nothing),
        (", a service", create_principal("shop/new"), nothing),
        (", of a service", create_token("shop/app", "t", DAY), |script| {
            script.admin().send(create_principal("shop/app")).unwrap();
        }),
        ("", crate::core::teams::onboarding("shop", &[]), nothing),
        ("", crate::core::teams::set_defaults("shop", crate::core::teams::LOCAL_DEFAULTS), nothing),
        ("", disable_principal("somebody"), nothing),
        ("", suspend("somebody"), nothing),
        ("", resume("somebody"), nothing),
        ("", join("shop", "somebody"), nothing),
        ("", create_token("somebody", "t", DAY), nothing),
        ("", revoke("somebody"), nothing),
        (", in the cluster", bind(grant(Role::Reader, "somebody"), None), nothing),
        (", in the instance", bind(grant_in(in_shop, Role::Reader, "somebody"), None), nothing),
        (", on the key", unbind(grant_in(Scope::Key(key), Role::Reader, "somebody")), |script| {
            let grant = grant_in(Scope::Key(key_id("orders")), Role::Reader, "somebody");
            script.admin().send(bind(grant, None)).unwrap();
        }),
    ]
}
