//! The sixth rule: nothing that a team's people do, all of them together, reaches anything outside their instance.
//! The front ends decide what is revealed, which `protocols::team_secrecy` of the integration tests checks.

use super::world::{Setup, World, certificate_of};
use crate::core::approvals::{approve, public, reject, sign, signing_key, withdraw};
use crate::core::examples::issuer_record;
use crate::core::manifests::within;
use crate::core::restore::restored;
use crate::core::script::*;
use crate::core::teams::{LOCAL_DEFAULTS, onboarding, scope_of, set_defaults};
use crate::core::workload::{Workload, seeds};
use conclave_core::access::HeldRoles;
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::Role;
use conclave_core::approvals::ApprovalState;
use conclave_core::feature_levels::SUPPORTED;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_core::machine::command::*;
use conclave_core::machine::outcome::Effect;
use conclave_testkit::{scale, tenants};
use std::collections::BTreeSet;

const TEAM: [&str; 3] = ["tina", "tom", "tara"];
const SERVICE: &str = "shop/app";

/// The commands that give `TEAM` every role on the instance `shop`.
fn appointments() -> Vec<Command> {
    let mut commands = vec![create_instance("shop", preset(DeletionPreset::Layered))];
    for name in TEAM {
        let key = Credential::SigningKey(public(&signing_key(name)));
        commands.extend([
            create_principal(name),
            create_token(name, name, 3_000 * DAY),
            add_credential(name, key),
        ]);
    }
    commands.push(onboarding("shop", &TEAM));
    commands.extend([create_principal(SERVICE), create_token(SERVICE, SERVICE, 3_000 * DAY)]);

    for role in [Role::Manager, Role::KeyPurge, Role::Auditor] {
        commands.extend(TEAM.map(|name| bind(grant_in(scope_of("shop"), role, name), None)));
    }
    commands.extend(
        [Role::Administrator, Role::Manager, Role::Proposer]
            .map(|role| bind(grant_in(scope_of("shop"), role, SERVICE), None)),
    );
    commands
}

/// The example cluster with the team, a second team `bank`, and a central request that waits.
fn installed() -> ScriptedCluster {
    let mut world =
        World::new(Setup { level: SUPPORTED, signed: true, roles: &[], copies_token: false });
    let mut commands = appointments();
    commands.push(Command::AddIssuer(AddIssuer { issuer: issuer_record() }));
    commands.push(Command::CreateKey(create_in("shop", "till")));
    commands.extend([
        create_instance("bank", preset(DeletionPreset::Layered)),
        onboarding("bank", &[]),
        Command::CreateKey(create_in("bank", "vault")),
        create_principal_with_certificate("bank/app", &certificate_of("bank-app")),
        create_token("bank/app", "bank/app", DAY),
        bind(grant_in(scope_of("bank"), Role::Decrypter, "bank/app"), None),
    ]);

    for command in commands {
        if let Effect::Waits { approval } = world.honest("ann", command).unwrap() {
            world.agree(approval, ["ann", "mona"]).unwrap();
        }
    }
    world.honest("ann", create_token("app", "pending", DAY)).unwrap();
    world.script
}

fn outside(script: &ScriptedCluster) -> BTreeSet<String> {
    tenants::outside(&script.machine.state(), instance_id("shop"), &TEAM.map(principal_id))
}

/// Sends a command. If it waits, everybody in the team signs it.
fn send_and_approve(script: &mut ScriptedCluster, name: &str, command: Command) -> CommandResult {
    let result = script.by(name).because("work").send(command);
    if let Ok(Effect::Waits { approval }) = result {
        for name in TEAM {
            let signature = Some(sign(script, name, approval));
            script.by(name).send(Command::Approve(Approve { approval, signature })).ok();
        }
    }
    result
}

fn moves(script: &ScriptedCluster) -> Vec<Command> {
    let scopes = [Scope::Cluster, scope_of("shop"), scope_of("bank"), Scope::Key(key_id("vault"))];
    let mut commands =
        vec![Command::Seal(Seal), Command::AddIssuer(AddIssuer { issuer: issuer_record() })];

    for name in [SERVICE, "shop/new", "bank/app", "app", "tom"] {
        commands.extend([
            create_principal(name),
            create_token(name, "minted", DAY),
            join("staff", name),
        ]);
        commands.extend([revoke(name), suspend(name), resume(name), disable_principal(name)]);
        for login in ["shop-web", "bank-app", "bank-web"] {
            commands.push(add_credential(name, Credential::Certificate(certificate_of(login))));
        }
        for scope in scopes {
            commands.push(bind(grant_in(scope, Role::Administrator, name), None));
            commands.push(bind(grant_in(scope, Role::Decrypter, name), Some(script.now_ms + HOUR)));
            commands.push(unbind(grant_in(scope, Role::Decrypter, name)));
        }
    }
    for team in ["shop", "bank"] {
        commands.extend([
            onboarding(team, &TEAM),
            set_defaults(team, LOCAL_DEFAULTS),
            set_quota(team, 1),
        ]);
        commands.push(Command::CloseInstance(CloseInstance {
            instance: instance_id(team),
            only_destroyed: None,
        }));
        commands.push(revoke_credential(&certificate_of(&format!("{team}-app"))));
    }
    for key in ["till", "vault", "orders"] {
        commands.extend([
            Command::DisableKey(DisableKey { key: key_id(key) }),
            replace_key("till", key),
        ]);
    }

    let parts = commands.iter().filter(|it| ApplyManifest::PARTS.contains(&it.kind()));
    let manifests = parts.flat_map(|it| {
        [false, true].map(|proposes| within(scope_of("shop"), proposes, [it.clone()]))
    });
    [manifests.collect(), commands].concat()
}

/// Tries every sequence of up to `depth` moves, and returns how many of them took effect.
fn search(script: &ScriptedCluster, before: &BTreeSet<String>, depth: u32, path: &str) -> usize {
    let requests = script.machine.state().approvals(None, usize::MAX).into_iter();
    let open = requests.filter(|it| it.state == ApprovalState::Open);
    let votes: Vec<_> =
        open.flat_map(|it| [approve(it.id), reject(it.id), withdraw(it.id)]).collect();

    let mut taken = 0;
    for command in moves(script).into_iter().chain(votes) {
        for name in ["tom", SERVICE] {
            let mut after = script.clone();
            if send_and_approve(&mut after, name, command.clone()).is_err() {
                continue;
            }

            let path = format!("{path}{name}: {command:?}\n");
            let changed: Vec<_> = outside(&after).symmetric_difference(before).cloned().collect();
            assert!(changed.is_empty(), "{path}{changed:#?}");
            taken += 1 + if depth > 1 { search(&after, before, depth - 1, &path) } else { 0 };
        }
    }
    taken
}

#[test]
fn no_short_sequence_of_a_team_reaches_outside_its_instance() {
    let script = installed();
    let (after_restore, _) = restored(&script, Some(&script));

    for script in [script, after_restore] {
        let taken = search(&script, &outside(&script), scale::pick(1, 2), "");
        assert!(taken > 20, "{taken}");
    }
}

/// Whether the workload's staff have given one of the team's people a role elsewhere.
fn has_role_outside(script: &ScriptedCluster) -> bool {
    let state = script.machine.state();
    TEAM.iter().filter_map(|name| state.principal(principal_id(name))).any(|person| {
        let held = HeldRoles::by(&state, person.id, &person.groups, script.now_ms);
        held.all().any(|(_, scope)| state.instance_containing(scope) != Some(instance_id("shop")))
    })
}

/// The workload draws from every command, on objects of all instances.
#[test]
fn no_random_command_of_a_team_reaches_outside_its_instance() {
    let mut taken = BTreeSet::new();
    for seed in seeds(6) {
        let mut workload = Workload::new(seed, SUPPORTED);
        for command in appointments() {
            workload.cluster.admin().send(command).unwrap();
        }

        for (step, kind) in
            CommandKind::ALL.iter().cycle().take(3 * CommandKind::ALL.len()).enumerate()
        {
            workload.step();
            if workload.state().machine().command_key.is_none() {
                continue;
            }
            let (_, command) = workload.generate(*kind);
            while workload.state().has_due(workload.cluster.time()) {
                workload.cluster.tick();
            }
            if has_role_outside(&workload.cluster) {
                continue;
            }

            let before = outside(&workload.cluster);
            let name = [TEAM[0], SERVICE][step % 2];
            if send_and_approve(&mut workload.cluster, name, command.clone()).is_ok() {
                taken.insert(command.kind());
            }
            let changed: Vec<_> =
                outside(&workload.cluster).symmetric_difference(&before).cloned().collect();
            assert!(changed.is_empty(), "seed {seed}, {name}: {command:?}\n{changed:#?}");
        }
    }
    assert!(taken.len() > 15, "{taken:?}");
}
