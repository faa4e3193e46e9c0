//! Tests of the command that applies a manifest.

use crate::core::approvals::{approve, ask_for, company, record, set_policy, state, waits};
use crate::core::script::*;
use crate::core::teams::scope_of;
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::manifest::marks;
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::approvals::{self, ApprovalState};
use conclave_core::ids::ApprovalId;
use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset};
use conclave_core::machine::command::*;
use conclave_core::machine::consequences::Consequence;
use conclave_core::machine::outcome::{Effect, LimitKind, ObjectKind, Refusal, TeamProblem};
use conclave_core::state::record_store::Table;
use conclave_core::{codec, limits};
use conclave_testkit::{SeededRng, scale};
use std::ops::Bound::Unbounded;

pub fn manifest(parts: impl Into<Vec<Command>>) -> Command {
    within(Scope::Cluster, false, parts)
}

pub fn proposal(parts: impl Into<Vec<Command>>) -> Command {
    within(Scope::Cluster, true, parts)
}

pub fn within(scope: Scope, proposes: bool, parts: impl Into<Vec<Command>>) -> Command {
    let parts: Vec<Command> = parts.into();
    let digest = conclave_core::keys::use_purpose::sha256(format!("{parts:?}").as_bytes());
    Command::ApplyManifest(ApplyManifest { scope, parts, proposes, digest })
}

fn cluster() -> ScriptedCluster {
    let mut script = company();
    script.add("pipeline", &[Role::Proposer]);
    script.add("ada", &[Role::Administrator]);
    script.add("kay", &[Role::KeyAdmin]);
    script.add("app", &[Role::Viewer]);
    script.admin().create_key("orders").unwrap();
    script
}

fn under_dual_control() -> ScriptedCluster {
    let mut script = cluster();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();
    script
}

fn use_of(key: &str) -> Grant {
    grant_in(Scope::Key(key_id(key)), Role::Decrypter, "app")
}

/// Returns the state of the request after the vote.
fn vote(script: &mut ScriptedCluster, name: &str, id: ApprovalId) -> &'static str {
    script.by(name).send(approve(id)).unwrap();
    state(script, id).name()
}

fn stored_secrets(script: &ScriptedCluster) -> usize {
    script.machine.state().0.range(Table::SecretParts, Unbounded, Unbounded, usize::MAX).len()
}

#[test]
fn a_refused_part_leaves_nothing_of_the_others() {
    let mut script = cluster();
    let refused =
        script.admin().send(manifest([create_key("first"), bind(use_of("absent"), None)]));

    assert!(matches!(refused, Err(Refusal::NotFound { .. })), "{refused:?}");
    assert_eq!(script.state_of("first"), None);
    assert!(script.audit().iter().all(|it| it.key != Some(key_id("first"))));
}

#[test]
fn each_part_has_the_audit_record_and_the_events_that_it_has_alone() {
    let parts = [
        create_key("pay"),
        create_principal("web"),
        bind(use_of("pay"), None),
        join("staff", "web"),
    ];
    let (mut together, mut alone) = (cluster(), cluster());
    let (first_record, first_event) = (alone.audit().len(), alone.events().len());

    assert_eq!(together.admin().send(manifest(parts.clone())), Ok(Effect::Manifest));
    for part in parts {
        alone.admin().send(part).unwrap();
    }

    let seen = |script: &ScriptedCluster| {
        let records = script.audit().into_iter().skip(first_record).take(4).map(|mut it| {
            it.about.as_mut().unwrap().0.remove("part_of");
            (it.action, it.principal, it.key, it.about)
        });
        let events = script.events().into_iter().skip(first_event).map(|it| (it.kind, it.by));
        (records.collect::<Vec<_>>(), events.collect::<Vec<_>>())
    };
    assert_eq!(seen(&together), seen(&alone));
}

#[test]
fn one_approval_covers_all_parts_and_keeps_no_material() {
    let mut script = under_dual_control();
    let parts = [create_key("pay"), bind(use_of("pay"), None), bind(use_of("orders"), None)];
    let id = waits(script.admin().send(manifest(parts.clone())));
    assert_eq!(waits(script.admin().send(manifest(parts))), id);
    assert_eq!((script.state_of("pay"), stored_secrets(&script)), (None, 1));

    assert_eq!(vote(&mut script, "mary", id), "executed");
    assert_eq!(
        script.machine.state().version(key_id("pay"), 1).unwrap().material,
        Some(create_of("pay").material)
    );
    assert!(script.machine.state().binding(&use_of("orders")).is_some());
    assert_eq!(stored_secrets(&script), 0);

    assert_eq!(
        script.admin().send(manifest([create_key("free"), unbind(use_of("pay"))])),
        Ok(Effect::Manifest)
    );
}

#[test]
fn a_request_is_void_once_something_that_it_touches_has_changed() {
    let taken = Command::CreateKey(CreateKey { key: key_id("other"), ..create_of("pay") });
    for (change, expected) in [
        (Command::DisableKey(DisableKey { key: key_id("orders") }), "void"),
        (Command::UpdateKey(update("orders", "renamed")), "void"),
        (suspend("app"), "void"),
        (taken, "void"),
        (rotate("orders", 2, 1), "open"),
        (create_key("unrelated"), "open"),
        (create_principal("unrelated"), "open"),
    ] {
        let mut script = under_dual_control();
        let id =
            waits(script.admin().send(manifest([create_key("pay"), bind(use_of("orders"), None)])));
        script.admin().send(change.clone()).unwrap();
        assert_eq!(state(&script, id).name(), expected, "{change:?}");
    }
}

#[test]
fn the_policies_from_before_judge_every_part() {
    let mut script = under_dual_control();
    let (lifting, granting) = (set_policy(Scope::Cluster, None), bind(use_of("orders"), None));
    assert_eq!(
        script.admin().send(manifest([lifting, granting.clone()])),
        Err(Refusal::WrongCaller)
    );

    let mut script = cluster();
    let guarding = ask_for(Scope::Cluster, ApprovalPreset::DualControl);
    assert_eq!(script.admin().send(manifest([granting, guarding])), Ok(Effect::Manifest));
}

#[test]
fn a_proposal_waits_until_each_part_has_an_approver_who_could_make_it() {
    let mut script = cluster();
    let parts = [create_key("pay"), create_principal("web"), unbind(grant(Role::Viewer, "app"))];
    assert_eq!(
        script.by("pipeline").send(manifest(parts.clone())),
        Err(Refusal::PermissionDenied { action: Action::ListAccess })
    );

    let id = waits(script.by("pipeline").send(proposal(parts)));
    assert!(script.by("app").send(approve(id)).is_err());
    assert_eq!(vote(&mut script, "mary", id), "open");
    assert_eq!(record(&script, id).unmade, Some([Action::ManagePrincipals].into()));
    assert_eq!(script.by("max").send(approve(id)), Err(Refusal::VoteAddsNothing));
    assert_eq!(vote(&mut script, "ada", id), "executed");

    let maker = |action: &str| {
        script.audit().into_iter().rfind(|it| it.action == action).unwrap().principal
    };
    assert_eq!(
        ["CreateKey", "CreatePrincipal", "ApplyManifest"].map(maker),
        ["mary", "ada", "pipeline"].map(principal_id)
    );
}

fn a_key_admin_gives_no_use_alone() {
    let mut script = cluster();
    let id = waits(script.by("pipeline").send(proposal([bind(use_of("orders"), None)])));
    assert_eq!(vote(&mut script, "kay", id), "open");
    assert_eq!(vote(&mut script, "mary", id), "executed");
}

#[test]
fn a_part_of_a_proposal_needs_the_approvals_that_its_maker_would_need() {
    a_key_admin_gives_no_use_alone();
}

#[cfg(debug_assertions)]
#[test]
fn that_check_catches_its_mutant() {
    use conclave_core::mutants::{self, Mutant};

    let mutated = || mutants::with(Mutant::AnyApproverMakes, a_key_admin_gives_no_use_alone);
    assert!(std::panic::catch_unwind(mutated).is_err());
}

#[test]
fn a_session_issues_no_credential_through_a_proposal() {
    let mut script = cluster();
    script.by("ada").send(sign_in("browser", HOUR)).unwrap();
    let login = Credential::Certificate("conclave://test/principal/app".into());
    let id = waits(script.by("pipeline").send(proposal([add_credential("app", login)])));

    assert_eq!(script.by_token("ada", "browser").send(approve(id)), Err(Refusal::InSession));
    assert_eq!(vote(&mut script, "ada", id), "executed");
}

#[test]
fn a_maker_s_new_credential_is_as_new_as_the_one_that_has_voted() {
    let login =
        add_credential("ada", Credential::Certificate("conclave://test/principal/ada".into()));
    let inherited = |script: &ScriptedCluster| {
        script
            .machine
            .state()
            .principal(principal_id("ada"))
            .unwrap()
            .credentials
            .unwrap()
            .remove(0)
            .inherited
    };
    let (mut proposed, mut alone) = (cluster(), cluster());

    let id = waits(proposed.by("pipeline").send(proposal([login.clone()])));
    assert_eq!(vote(&mut proposed, "ada", id), "executed");
    alone.by("ada").send(login).unwrap();
    assert_eq!(inherited(&proposed), inherited(&alone));
}

#[test]
fn approvers_learn_of_a_lockout_beside_a_new_key() {
    let mut script = under_dual_control();
    let parts = [
        create_key("pay"),
        unbind(grant(Role::Manager, "mary")),
        unbind(grant(Role::Manager, "max")),
        unbind(grant(Role::KeyAdmin, "kay")),
    ];
    let id = waits(script.admin().send(manifest(parts)));

    let lockouts = approvals::lockout::caused_by_request(
        &script.machine.state(),
        &script.machine.view,
        script.time(),
        &record(&script, id),
    );
    assert!(!lockouts.is_empty());
}

#[test]
fn revoked_access_comes_back_only_if_the_caller_accepts_that() {
    let login = Credential::Certificate("conclave://test/principal/app".into());
    for (give, revoke) in [
        (bind(use_of("orders"), None), unbind(use_of("orders"))),
        (bind(use_of("orders"), None), bind(use_of("orders"), Some(START_MS + 100 * DAY))),
        (join("staff", "app"), leave("staff", "app")),
        (add_credential("app", login.clone()), revoke_credential(&login.id())),
    ] {
        let mut script = cluster();
        script.admin().accepting(&[]).send(manifest([give.clone()])).unwrap();
        script.by("ada").send(revoke).unwrap();
        assert_eq!(
            marks::undone_by(&script.machine.state(), &give).unwrap().by,
            principal_id("ada")
        );

        let again = || manifest([create_key("pay"), give.clone()]);
        let refusal = script.admin().accepting(&[Consequence::WiderAccess]).send(again());
        assert_eq!(refusal, Err(Refusal::Unaccepted { missing: Consequence::UndoneStop.into() }));
        assert_eq!(script.admin().send(again()), Ok(Effect::Manifest));
        assert_eq!(marks::undone_by(&script.machine.state(), &give), None);
    }
}

#[test]
fn a_restore_remembers_the_revocations_that_it_repeats() {
    let (mut script, give) = (cluster(), bind(use_of("orders"), None));
    script.admin().send(give.clone()).unwrap();
    let backup = script.clone();
    script.admin().send(unbind(use_of("orders"))).unwrap();

    let (restored, _) = crate::core::restore::restored(&backup, Some(&script));
    assert!(marks::undone_by(&restored.machine.state(), &give).is_some());
}

#[test]
fn a_team_neither_sees_nor_approves_a_manifest_that_reaches_beyond_it() {
    let mut script = cluster();
    script.admin().send(create_instance("shop", preset(DeletionPreset::Layered))).unwrap();
    for name in ["tina", "tom"] {
        script.add(name, &[]);
        script.admin().send(bind(grant_in(scope_of("shop"), Role::Manager, name), None)).unwrap();
    }
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();
    let inside = bind(grant_in(scope_of("shop"), Role::Decrypter, "app"), None);
    let both = || manifest([inside.clone(), bind(use_of("orders"), None)]);

    let id = waits(script.admin().send(both()));
    let tina = script.machine.state().principal(principal_id("tina")).unwrap();
    assert!(!approvals::awaits(
        &script.machine.state(),
        &tina,
        &record(&script, id),
        script.time()
    ));
    assert_eq!(
        script.by("tina").send(approve(id)),
        Err(Refusal::NotFound { what: ObjectKind::Approval })
    );

    // Naming the team's instance as the scope gives its approvers no vote on the rest.
    let Command::ApplyManifest(whole) = both() else { unreachable!() };
    let id = waits(script.admin().send(within(scope_of("shop"), false, whole.parts)));
    assert_eq!(script.by("tina").send(approve(id)), Err(Refusal::VoteAddsNothing));

    let Command::SetApprovalPolicy(own) = ask_for(scope_of("shop"), ApprovalPreset::DualDelete)
    else {
        unreachable!()
    };
    let id = waits(
        script
            .by("tina")
            .send(Command::SetApprovalPolicy(SetApprovalPolicy { exclusive: Some(true), ..own })),
    );
    assert_eq!(vote(&mut script, "tom", id), "executed");
    assert_eq!(script.admin().send(both()), Err(TeamProblem::OwnApprovers("shop".into()).into()));

    let id = waits(script.by("tina").send(within(scope_of("shop"), false, [inside.clone()])));
    assert_eq!(vote(&mut script, "tom", id), "executed");
}

#[test]
fn a_request_is_erased_with_a_key_that_it_names() {
    let mut script = cluster();
    script.add("purger", &[Role::KeyPurge]);
    let id = waits(
        script.by("pipeline").send(proposal([Command::UpdateKey(update("orders", "private"))])),
    );

    script.admin().delete("orders").unwrap();
    script.wait_ms(20 * DAY);
    script.by("purger").purge("orders").unwrap();
    (0..3).for_each(|_| _ = script.tick());
    assert!(script.machine.state().approval(id).is_none());
}

#[test]
fn the_limits_of_parts_and_of_open_requests_hold() {
    let mut script = cluster();
    let principals =
        |count| (0..count).map(|at| create_principal(&format!("p{at}"))).collect::<Vec<_>>();
    let too_many = script.admin().send(manifest(principals(limits::MANIFEST_PARTS + 1)));
    assert!(matches!(too_many, Err(Refusal::Limit { what: LimitKind::ManifestParts, .. })));

    let open: Vec<_> = (1..=limits::OPEN_MANIFESTS)
        .map(|count| waits(script.by("pipeline").send(proposal(principals(count)))))
        .collect();
    let another = || proposal([create_key("pay")]);
    assert!(matches!(
        script.by("pipeline").send(another()),
        Err(Refusal::Limit { what: LimitKind::Manifests, .. })
    ));

    // That makes the others void.
    assert_eq!(vote(&mut script, "ada", open[0]), "executed");
    waits(script.by("pipeline").send(another()));
}

#[test]
fn a_manifest_within_a_manifest_does_not_decode() {
    let inner = manifest([create_key("pay")]);
    assert_eq!(codec::decode(&codec::encode(&inner)).ok(), Some(inner.clone()));
    assert!(codec::decode::<Command>(&codec::encode(&manifest([inner]))).is_err());
}

/// Sends a command, lets all `approvers` vote, and returns whether it has taken effect.
fn achieves(
    script: &mut ScriptedCluster,
    requester: &str,
    approvers: &[&str],
    command: Command,
) -> bool {
    match script.by(requester).send(command) {
        Ok(Effect::Waits { approval }) => {
            for name in approvers {
                script.by(name).send(approve(approval)).ok();
            }
            matches!(state(script, approval), ApprovalState::Executed { .. })
        }
        result => result.is_ok(),
    }
}

fn random_parts(rng: &mut SeededRng) -> Vec<Command> {
    let changes = [
        create_key("pay"),
        bind(use_of("pay"), None),
        bind(use_of("orders"), None),
        bind(grant(Role::Manager, "app"), None),
        bind(grant(Role::Auditor, "mary"), None),
        unbind(grant(Role::Viewer, "app")),
        create_principal("web"),
        add_credential("app", Credential::Certificate("conclave://test/principal/app".into())),
        join("staff", "app"),
        set_cache_age("orders", 300),
        set_rotation("orders", RotationChange::Every(90 * DAY)),
        set_windows(
            "orders",
            DeletionPolicyChange { restore_window_ms: Some(20 * DAY), ..Default::default() },
        ),
        add_alias("orders", "sales"),
        set_quota("default", 100),
    ];
    let last = [
        ask_for(Scope::Cluster, ApprovalPreset::DualDelete),
        ask_for(Scope::Key(key_id("orders")), ApprovalPreset::DualDelete),
    ];

    let mut parts: Vec<_> = changes.into_iter().filter(|_| rng.chance(15)).collect();
    parts.extend((parts.is_empty() || rng.chance(20)).then(|| rng.pick(&last).clone()));
    parts
}

#[test]
fn a_manifest_achieves_exactly_what_its_parts_would_with_the_same_people() {
    const PEOPLE: [&str; 6] = ["admin", "ada", "mary", "max", "kay", "wendy"];
    let mut guarded_key = cluster();
    guarded_key
        .admin()
        .send(ask_for(Scope::Key(key_id("orders")), ApprovalPreset::DualDestructive))
        .unwrap();
    let (starts, mut successes) = ([cluster(), under_dual_control(), guarded_key], [0, 0]);

    for seed in 0..scale::pick(400, 20_000) {
        let rng = &mut SeededRng::new(seed);
        let (start, parts) = (rng.pick(&starts), random_parts(rng));
        let approvers: Vec<_> = PEOPLE.into_iter().filter(|_| rng.chance(30)).collect();
        let requester = *rng.pick(&PEOPLE[..5]);
        let context = format!("seed {seed}, {requester}, {approvers:?}: {parts:?}");

        let mut script = start.clone();
        let one_by_one =
            parts.iter().all(|part| achieves(&mut script, requester, &approvers, part.clone()));
        let at_once = achieves(&mut start.clone(), requester, &approvers, manifest(parts.clone()));
        assert_eq!(at_once, one_by_one, "{context}");

        let mut script = start.clone();
        let mut by_any = |part: &Command| {
            approvers.iter().any(|maker| achieves(&mut script, maker, &approvers, part.clone()))
        };
        let proposed =
            achieves(&mut start.clone(), "pipeline", &approvers, proposal(parts.clone()));
        assert!(!proposed || parts.iter().all(&mut by_any), "{context}");
        successes = [successes[0] + usize::from(at_once), successes[1] + usize::from(proposed)];
    }
    assert!(successes.iter().all(|count| *count > 50), "{successes:?}");
}
