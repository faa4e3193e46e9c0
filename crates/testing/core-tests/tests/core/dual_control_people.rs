//! Who counts as a second person: approvers, their keys, their groups, and the role KeyAdmin.

use crate::core::approvals::{
    agreed, approve, ask_for, company, company_at_level, home_scope, public, record, reject,
    set_policy, sign, signed, signing_key, state, waits,
};
use crate::core::script::*;
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::signature::KeyPair;
use conclave_core::access::credentials::Credential;
use conclave_core::access::login::{Login, LoginKind};
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use conclave_core::approvals::roster::has_unsatisfiable_policy;
use conclave_core::approvals::signing::SigningRule;
use conclave_core::approvals::{self, ApprovalState};
use conclave_core::feature_levels::{BASELINE, SUPPORTED};
use conclave_core::ids::ApprovalId;
use conclave_core::keys::material_expiry::ImportTerms;
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::limits::SEAL_COOLDOWN_MS;
use conclave_core::machine::command::*;
use conclave_core::machine::consequences::Consequence;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::{Effect, PreconditionProblem, Refusal};
use std::path::PathBuf;

const CERTIFICATE: &str = "conclave://test/principal/max";

fn policy(preset: ApprovalPreset) -> ApprovalPolicy {
    ApprovalPolicy::dual(CoveredActions::Preset(preset))
}

fn under(mut script: ScriptedCluster, policy: ApprovalPolicy) -> ScriptedCluster {
    script.admin().create_key("orders").unwrap();
    script.admin().send(set_policy(Scope::Cluster, Some(policy))).unwrap();
    script
}

fn dual_control(script: ScriptedCluster) -> ScriptedCluster {
    under(script, policy(ApprovalPreset::DualControl))
}

fn add_signing_key(name: &str) -> Command {
    add_credential(name, Credential::SigningKey(public(&signing_key(name))))
}

fn missing(script: &ScriptedCluster, id: ApprovalId) -> Option<usize> {
    record(script, id).missing_votes(&script.machine.state(), script.time())
}

fn awaited(script: &ScriptedCluster, id: ApprovalId) -> Vec<String> {
    let mut names = approvals::awaited(
        &script.machine.state(),
        &script.machine.view,
        &record(script, id),
        script.time(),
    );
    names.sort();
    names
}

#[track_caller]
fn executes(script: &mut ScriptedCluster, approver: &str, id: ApprovalId) {
    assert_eq!(script.by(approver).send(approve(id)), agreed(id));
    assert!(matches!(state(script, id), ApprovalState::Executed { .. }), "{:?}", state(script, id));
}

#[track_caller]
fn runs_at_once(result: CommandResult) {
    assert!(!matches!(result.unwrap(), Effect::Waits { .. }), "the command waits");
}

#[test]
fn a_writers_request_is_a_vote_only_under_dual_delete() {
    for (preset, lacking) in [
        (ApprovalPreset::DualDelete, 1),
        (ApprovalPreset::DualDestructive, 2),
        (ApprovalPreset::DualControl, 2),
    ] {
        let mut script = under(company(), policy(preset));
        let id = waits(script.by("wendy").delete("orders"));
        assert_eq!(missing(&script, id), Some(lacking), "{preset}");
    }
}

#[test]
fn a_certificate_votes_only_with_a_pinned_key() {
    let mut script = company();
    script
        .admin()
        .send(add_credential("max", Credential::Certificate(CERTIFICATE.into())))
        .unwrap();
    script.admin().send(add_signing_key("max")).unwrap();
    let mut script = dual_control(script);
    let spki = signing_key("max").public_key().as_der().unwrap();
    let pinned = digest(&SHA256, spki.as_ref()).as_ref().try_into().unwrap();

    let id = waits(script.by("mary").delete("orders"));
    for command in [approve(id), reject(id)] {
        assert_eq!(
            script.by_certificate("max", CERTIFICATE, [9; 32]).send(command),
            Err(Refusal::UnpinnedCertificate)
        );
    }

    // A signature makes the login irrelevant.
    let vote = signed(id, sign(&script, "max", id));
    assert_eq!(script.clone().by_certificate("max", CERTIFICATE, [9; 32]).send(vote), agreed(id));
    assert_eq!(script.by_certificate("max", CERTIFICATE, pinned).send(approve(id)), agreed(id));
}

#[test]
fn a_signature_counts_through_any_login() {
    let mut script = company();
    for name in ["mary", "max"] {
        script.admin().send(add_signing_key(name)).unwrap();
    }
    let issuer = crate::core::examples::issuer_record();
    script.admin().send(Command::AddIssuer(AddIssuer { issuer })).unwrap();
    script.admin().send(add_credential("max", pattern("okta", "staff:"))).unwrap();
    let mut script = under(
        script,
        ApprovalPolicy { signing: SigningRule::AnyKey, ..policy(ApprovalPreset::DualDelete) },
    );
    script.admin().send(create_principal("unrelated")).unwrap();

    let id = waits(script.by("wendy").delete("orders"));
    assert_eq!(awaited(&script, id), ["mary", "max"]);
    let [of_mary, of_max] = ["mary", "max"].map(|name| signed(id, sign(&script, name, id)));
    script.by("mary").send(of_mary).unwrap();
    assert_eq!(script.by_pattern("max", "okta", "staff:").send(of_max), agreed(id));
}

#[test]
fn an_open_request_keeps_its_rules_across_the_upgrade() {
    let mut script = dual_control(company_at_level(BASELINE));
    let old = waits(script.by("wendy").delete("orders"));
    script.raise_to(SUPPORTED);

    script.admin().create_key("cards").unwrap();
    let new = waits(script.by("wendy").delete("cards"));
    assert_eq!((missing(&script, old), missing(&script, new)), (Some(1), Some(2)));
    executes(&mut script, "mary", old);
}

#[test]
fn a_stored_policy_keeps_the_earlier_counting_until_it_has_enough_approvers() {
    let mut script = company_at_level(BASELINE);
    script
        .admin()
        .send(add_credential("max", Credential::Certificate(CERTIFICATE.into())))
        .unwrap();
    for token in ["mary", "max"] {
        script.admin().send(revoke(token)).unwrap();
    }
    let mut script = dual_control(script);
    script.raise_to(SUPPORTED);
    let has_alarm =
        |script: &ScriptedCluster| has_unsatisfiable_policy(&script.machine.state(), script.now_ms);
    assert!(has_alarm(&script));

    let id = waits(script.admin().send(create_token("mary", "new", DAY)));
    assert_eq!(script.by_certificate("max", CERTIFICATE, [9; 32]).send(approve(id)), agreed(id));
    assert!(!has_alarm(&script));

    // Losing the approver again does not bring the earlier counting back.
    script.by_token("mary", "new").send(revoke("new")).unwrap();
    let id = waits(script.admin().delete("orders"));
    assert_eq!(
        script.by_certificate("max", CERTIFICATE, [9; 32]).send(approve(id)),
        Err(Refusal::UnpinnedCertificate)
    );
}

#[test]
fn a_key_admin_is_a_manager_without_any_use() {
    for action in Action::ALL {
        assert_eq!(
            Role::KeyAdmin.permits(action),
            Role::Manager.permits(action) && !action.is_use(),
            "{action}"
        );
    }
    assert!(bind(grant(Role::KeyAdmin, "kim"), None).check_level(BASELINE).is_err());

    let mut script = company();
    script.add("kim", &[Role::KeyAdmin]);
    let mut script = dual_control(script);
    let id = waits(script.by("mary").delete("orders"));
    executes(&mut script, "kim", id);
}

#[test]
fn a_key_admins_imports_and_grants_of_use_take_two_under_every_policy() {
    let origin = Some(ImportExportFlags { imported: true, exportable: false });
    let import = Command::CreateKey(CreateKey { origin, ..create_of("known") });

    for preset in [None].into_iter().chain(ApprovalPreset::ALL.map(Some)) {
        let mut script = company();
        script.add("kim", &[Role::KeyAdmin]);
        if let Some(preset) = preset {
            script = under(script, policy(preset));
        }

        runs_at_once(script.by("kim").create_key("generated"));
        runs_at_once(script.clone().by("mary").send(import.clone()));
        let [of_use, of_approver] =
            [Role::Decrypter, Role::KeyAdmin].map(|role| bind(grant(role, "wendy"), None));
        for command in [import.clone(), of_use, of_approver] {
            let id = waits(script.by("kim").send(command));
            executes(&mut script, "mary", id);
        }
    }
}

fn with_teams(groups: &[&str]) -> (ScriptedCluster, ApprovalPolicy) {
    let mut script = company();
    for name in ["pam", "both"] {
        script.add(name, &[Role::Manager]);
    }
    for (group, name) in [
        ("security", "mary"),
        ("security", "max"),
        ("payments", "pam"),
        ("security", "both"),
        ("payments", "both"),
    ] {
        script.admin().send(join(group, name)).unwrap();
    }
    let groups = Some(groups.iter().map(|it| it.to_string()).collect());
    (script, ApprovalPolicy { groups, ..policy(ApprovalPreset::DualControl) })
}

#[test]
fn each_group_supplies_a_different_approver() {
    let (script, policy) = with_teams(&["security", "payments"]);
    let mut script = under(script, policy);

    let mut other = script.clone();
    let id = waits(other.by("both").delete("orders"));
    assert_eq!(missing(&other, id), Some(1));
    assert_eq!(awaited(&other, id), ["mary", "max", "pam"]);

    let id = waits(script.by("mary").delete("orders"));
    assert_eq!(awaited(&script, id), ["both", "pam"]);
    for name in ["max", "admin"] {
        assert_eq!(script.by(name).send(approve(id)), Err(Refusal::VoteAddsNothing));
    }
    executes(&mut script, "both", id);

    // Joining and leaving a group take two, and a group cannot shield its members.
    waits(script.admin().send(join("payments", "max")));
    waits(script.admin().send(leave("payments", "pam")));
    let id = waits(script.by("mary").send(disable_principal("pam")));
    executes(&mut script, "max", id);
}

#[test]
fn a_policy_is_refused_unless_its_groups_have_approvers() {
    let (mut script, policy) = with_teams(&["security", "legal"]);
    assert_eq!(
        script.admin().send(set_policy(Scope::Cluster, Some(policy))),
        Err(Refusal::GroupLacksApprover)
    );
}

#[test]
fn an_administrator_cannot_fill_the_group_of_a_tenants_policy() {
    let (mut script, teams) = with_teams(&["security", "payments"]);
    let policy = ApprovalPolicy { groups: teams.groups, ..policy(ApprovalPreset::DualDelete) };
    script.admin().send(set_policy(home_scope(), Some(policy))).unwrap();
    script.admin().create_key("orders").unwrap();
    script.admin().send(join("payments", "max")).unwrap();

    let id = waits(script.by("mary").delete("orders"));
    assert_eq!(script.by("max").send(approve(id)), Err(Refusal::VoteAddsNothing));
    executes(&mut script, "pam", id);
}

#[test]
fn a_tenants_approval_of_a_cluster_wide_change_is_refused() {
    use conclave_core::access::onboarding::{NewRole, Newcomer};

    let mut script = company();
    script.add("carl", &[]);
    script.admin().send(bind(grant_in(home_scope(), Role::Manager, "carl"), None)).unwrap();
    let mut script = dual_control(script);

    let onboarding = OnboardPrincipal {
        seed: id("seed", "app"),
        principal: Newcomer::New { name: "app".into(), mail: None },
        credentials: Vec::new(),
        token: None,
        groups: Default::default(),
        home: None,
        roles: vec![NewRole { role: Role::Reader, scope: Some(home_scope()), restriction: None }],
        pin: None,
    };
    let id = waits(script.admin().send(Command::OnboardPrincipal(onboarding)));
    assert_eq!(script.by("carl").send(approve(id)), Err(Refusal::VoteAddsNothing));
    assert_eq!(awaited(&script, id), ["mary", "max"]);
}

#[test]
fn approvers_replace_an_administrator_who_has_locked_the_others_out() {
    let mut script = company();
    script.add("eve", &[Role::Administrator]);
    let mut script = dual_control(script);
    for command in [
        unbind(grant(Role::Administrator, "admin")),
        suspend("admin"),
        suspend("mary"),
        suspend("max"),
        disable_principal("wendy"),
    ] {
        runs_at_once(script.by("eve").send(command));
    }

    let appointment = bind(grant(Role::Administrator, "admin"), None);
    assert!(script.by("mary").send(appointment.clone()).is_err());
    runs_at_once(script.by("mary").accepting(&[]).send(suspend("eve")));
    for command in [disable_principal("eve"), resume("wendy"), resume("admin"), appointment] {
        let id = waits(script.by("mary").send(command));
        executes(&mut script, "max", id);
    }
    runs_at_once(script.by("wendy").create_key("again"));
    runs_at_once(script.admin().send(create_principal("again")));
}

#[test]
fn former_approvers_and_principals_that_an_earlier_release_disabled_stay_disabled() {
    let mut script = company_at_level(BASELINE);
    script.add("app", &[Role::Writer]);
    script.admin().send(disable_principal("wendy")).unwrap();
    script.raise_to(SUPPORTED);
    let mut script = dual_control(script);
    let is_permanent = |name| {
        crate::core::irreversible_effects::effects(&script, &disable_principal(name))
            .contains("never")
    };
    assert_eq!(["max", "app"].map(is_permanent), [true, false]);
    let id = waits(script.admin().send(disable_principal("max")));
    executes(&mut script, "mary", id);

    for name in ["wendy", "max"] {
        script.admin().send(disable_principal(name)).unwrap();
        assert_eq!(
            script.admin().send(resume(name)),
            Err(Refusal::Precondition(PreconditionProblem::PrincipalDisabled))
        );
    }
}

#[test]
fn a_request_to_end_a_suspension_does_not_undo_a_later_stop() {
    let mut script = dual_control(company());
    script.admin().send(suspend("wendy")).unwrap();
    let stale = waits(script.admin().send(resume("wendy")));

    let mut disabled = script.clone();
    disabled.admin().send(disable_principal("wendy")).unwrap();
    assert_eq!(state(&disabled, stale), ApprovalState::Void);

    // Repeating the suspension must not void the request, or one person could keep it from ending.
    script.admin().send(suspend("wendy")).unwrap();
    assert_eq!(state(&script, stale), ApprovalState::Open);

    let other = waits(script.by("mary").send(resume("wendy")));
    executes(&mut script, "max", other);
    script.admin().send(suspend("wendy")).unwrap();
    assert_eq!(state(&script, stale), ApprovalState::Void);
}

#[test]
fn the_last_sealer_cannot_seal_alone_for_ten_minutes_after_the_unseal() {
    let mut script = company();
    script.add("ann", &[Role::Administrator]);
    let mut script = dual_control(script);
    let seal = || Command::Seal(Seal {});

    runs_at_once(script.admin().send(seal()));
    script.wait_ms(HOUR);
    script.unseal();
    runs_at_once(script.clone().by("ann").send(seal()));

    script.wait_ms(SEAL_COOLDOWN_MS - 1);
    waits(script.admin().send(seal()));
    script.wait_ms(1);
    runs_at_once(script.admin().send(seal()));
}

#[test]
fn removing_the_last_administrator_still_needs_an_acceptance() {
    let mut script = company();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();

    let removal = unbind(grant(Role::Administrator, "admin"));
    assert!(matches!(
        script.by("mary").accepting(&[]).send(removal.clone()),
        Err(Refusal::Unaccepted { .. })
    ));
    waits(script.by("mary").accepting(&[Consequence::LastAdministrator]).send(removal));
}

/// Max is an approver with a certificate name, and somebody has made a certificate for it with the CA key.
fn with_forgeable_max() -> ScriptedCluster {
    let mut script = company();
    for command in [
        add_credential("max", Credential::Certificate(CERTIFICATE.into())),
        add_signing_key("max"),
        add_signing_key("mary"),
    ] {
        script.admin().send(command).unwrap();
    }
    under(
        script,
        ApprovalPolicy { signing: SigningRule::AnyKey, ..policy(ApprovalPreset::DualControl) },
    )
}

fn forged(script: &mut ScriptedCluster) -> ScriptedCaller<'_> {
    script.by_certificate("max", CERTIFICATE, [9; 32])
}

#[test]
fn a_forged_certificate_cannot_revoke_the_name_that_the_genuine_one_needs() {
    waits(forged(&mut with_forgeable_max()).send(revoke_credential(CERTIFICATE)));
}

#[test]
fn a_forged_certificate_cannot_own_the_request_of_an_approver() {
    let mut script = with_forgeable_max();
    let planted = waits(forged(&mut script).send(disable_principal("admin")));
    assert_ne!(waits(script.by("max").send(disable_principal("admin"))), planted);
}

#[test]
fn a_child_token_of_a_forged_certificate_cannot_reject_a_removal() {
    let mut script = with_forgeable_max();
    let id = waits(script.by("mary").send(disable_principal("admin")));

    let origin = CredentialRef::Certificate(CERTIFICATE.into(), Some([9; 32]));
    let credential = CredentialRef::Login(Box::new(Login {
        id: token_id("child"),
        kind: LoginKind::Child,
        origin,
        parents: Vec::new(),
        index: u64::MAX,
        created_at_ms: START_MS,
        expires_at_ms: START_MS + HOUR,
    }));
    let child = script.act(Caller::Principal { principal: principal_id("max"), credential });
    assert_eq!(child.send(reject(id)), Err(Refusal::UnpinnedCertificate));
}

#[test]
fn a_client_that_approves_for_a_tenant_can_be_resumed_under_dual_control() {
    let mut script = company();
    let of_tenant = ApprovalPolicy { role: Role::Writer, ..policy(ApprovalPreset::DualDelete) };
    script.admin().send(set_policy(home_scope(), Some(of_tenant))).unwrap();
    let mut script = dual_control(script);

    runs_at_once(script.admin().send(disable_principal("wendy")));
    let id = waits(script.admin().send(resume("wendy")));
    executes(&mut script, "mary", id);
}

#[test]
fn importing_the_same_material_with_a_near_expiry_takes_two() {
    let origin = Some(ImportExportFlags { imported: true, exportable: false });
    let terms = Some(ImportTerms { expires_at_ms: Some(START_MS + HOUR), is_renewal: true });
    let renewal =
        Command::RotateKey(RotateKey { imported: Some(true), terms, ..rotation("known", 1, 1) });

    for (level, is_alone) in [(BASELINE, true), (SUPPORTED, false)] {
        let mut script = dual_control(company_at_level(level));
        script
            .admin()
            .send(Command::CreateKey(CreateKey { origin, ..create_of("known") }))
            .unwrap();
        let effect = script.admin().send(renewal.clone()).unwrap();
        assert_eq!(matches!(effect, Effect::Key { .. }), is_alone, "{effect:?}");
    }
}

/// Without a default case, a new command does not compile until each of these decisions is made for it.
#[test]
fn no_match_on_commands_in_approvals_has_a_default_case() {
    let mut pending =
        vec![PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../core/src/approvals")];
    let mut matches = 0;
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }

        let text = std::fs::read_to_string(&path).unwrap();
        let lines: Vec<_> =
            text.lines().map(|line| (line.len() - line.trim_start().len(), line.trim())).collect();
        for (at, (depth, _)) in
            lines.iter().enumerate().filter(|(_, (_, line))| line.contains("match "))
        {
            let body = lines[at + 1..]
                .iter()
                .filter(|(_, line)| !line.is_empty())
                .take_while(|(inner, _)| inner > depth);
            let arms: Vec<_> =
                body.filter(|(inner, _)| *inner == depth + 4).map(|(_, line)| *line).collect();
            if arms.iter().any(|arm| arm.trim_start_matches('(').starts_with("Command::")) {
                matches += 1;
                assert!(
                    arms.iter().all(|arm| !arm.starts_with('_')),
                    "{}:{}",
                    path.display(),
                    at + 1
                );
            }
        }
    }
    assert!(matches >= 8, "{matches}");
}
