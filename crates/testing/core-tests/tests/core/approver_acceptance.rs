//! Tests which approvers' votes count under the approval policy of an instance or a key.

use crate::core::approvals::*;
use crate::core::examples::issuer_record;
use crate::core::script::*;
use conclave_core::access::credentials::Credential;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::access::roles::Role;
use conclave_core::approvals::entitlement::{Entitlement, EntitlementKind};
use conclave_core::approvals::policy::{
    ApprovalPolicy, ApprovalPreset, ApprovalQuorum, CoveredActions,
};
use conclave_core::approvals::roster::{ApproverRoster, has_unsatisfiable_policy};
use conclave_core::approvals::signing::SigningRule;
use conclave_core::feature_levels;
use conclave_core::ids::ApprovalId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::limits::ACCEPTANCES_PER_APPROVER;
use conclave_core::machine::command::*;
use conclave_core::machine::outcome::{Effect, Refusal};
use conclave_core::state::record_store::Table;
use std::ops::Bound::Unbounded;

fn unaccepted(script: &ScriptedCluster, scope: Scope) -> Vec<Entitlement> {
    let (state, view) = (script.machine.state(), &script.machine.view);
    let found = ApproverRoster::read(&state, script.now_ms).unaccepted(view, scope);
    if let Some(instance) = state.instance_containing(scope) {
        let near = ApproverRoster::near(&state, view, [instance], script.now_ms);
        assert_eq!(near.unaccepted(view, scope), found);
    }
    found
}

/// Builds a command that accepts all approver entitlements in `scope` that are not accepted yet.
pub fn accept_all(script: &ScriptedCluster, scope: Scope) -> Command {
    Command::AcceptApprovers(AcceptApprovers { scope, entitlements: unaccepted(script, scope) })
}

/// Submits `command` as the Administrator and has `approver` approve it.
fn together(script: &mut ScriptedCluster, command: Command, approver: &str) {
    let id = waits(script.admin().send(command));
    assert_eq!(script.by(approver).send(approve(id)), agreed(id));
    assert_eq!(state(script, id).name(), "executed");
}

fn accept(script: &mut ScriptedCluster, scope: Scope) {
    let command = accept_all(script, scope);
    together(script, command, "max");
}

fn lacks(what: EntitlementKind) -> CommandResult {
    Err(Refusal::NotAccepted { what })
}

/// Creates a key and returns the id of an approval request to delete it.
fn request(script: &mut ScriptedCluster, alias: &str) -> ApprovalId {
    script.admin().create_key(alias).unwrap();
    waits(script.by("wendy").delete(alias))
}

fn has_alarm(script: &ScriptedCluster) -> bool {
    has_unsatisfiable_policy(&script.machine.state(), script.now_ms)
}

#[test]
fn a_new_role_membership_or_token_counts_only_after_acceptance() {
    type EntitlementCase = (fn(&mut ScriptedCluster), &'static str, &'static str, EntitlementKind);
    let cases: [EntitlementCase; 3] = [
        (
            |s| drop(s.admin().send(bind(grant(Role::Manager, "old"), None)).unwrap()),
            "old",
            "old",
            EntitlementKind::Role(Role::Manager),
        ),
        (
            |s| drop(s.admin().send(join("bosses", "old")).unwrap()),
            "old",
            "old",
            EntitlementKind::Group("bosses".into()),
        ),
        (
            |s| drop(s.admin().send(create_token("mary", "minted", DAY)).unwrap()),
            "mary",
            "minted",
            EntitlementKind::Token(token_id("minted")),
        ),
    ];
    for (give, who, token, what) in cases {
        let mut script = company();
        script.add("old", &[]);
        script.admin().send(bind(group_grant(Role::Manager, "bosses"), None)).unwrap();
        script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
        give(&mut script);
        let id = request(&mut script, "orders");
        assert_eq!(script.by_token(who, token).send(approve(id)), lacks(what.clone()));
        assert_eq!(script.by_token(who, token).send(reject(id)), lacks(what.clone()));
        let listed: Vec<_> =
            unaccepted(&script, home_scope()).into_iter().map(|it| it.kind).collect();
        assert_eq!(listed, [what]);

        accept(&mut script, home_scope());
        assert_eq!(unaccepted(&script, home_scope()), []);
        assert_eq!(script.by_token(who, token).send(approve(id)), agreed(id));
        assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));
    }
}

#[test]
fn acceptances_of_deleted_tokens_do_not_accumulate_but_a_held_one_stays() {
    let mut script = company();
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    script.admin().send(create_token("mary", "lasting", 300 * DAY)).unwrap();
    accept(&mut script, home_scope());
    let bytes = |script: &ScriptedCluster| {
        let all = script.machine.state().0.range(Table::Accepted, Unbounded, Unbounded, usize::MAX);
        all.iter().map(|(_, value)| value.len()).sum::<usize>()
    };
    let mut sizes = Vec::new();
    for number in 0..3 * ACCEPTANCES_PER_APPROVER {
        script.admin().send(create_token("mary", &format!("brief-{number}"), HOUR)).unwrap();
        accept(&mut script, home_scope());
        script.now_ms += 3 * HOUR;
        script.cluster().send(Command::Tick(Tick)).unwrap();
        sizes.push(bytes(&script));
    }
    assert_eq!(sizes[2 * ACCEPTANCES_PER_APPROVER + 8], *sizes.last().unwrap(), "{sizes:?}");
    assert_eq!(unaccepted(&script, home_scope()), []);
}

#[test]
fn an_invented_requester_is_not_one_of_the_two() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    script.add("puppet", &[Role::Writer]);
    let id = waits(script.by("puppet").delete("orders"));
    assert_eq!(
        script.admin().send(approve(id)),
        Ok(Effect::Approval { approval: id, complete: false })
    );
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
}

#[test]
fn an_own_token_counts_exactly_when_the_one_that_made_it_does() {
    let mut script = company();
    script.add("alice", &[Role::Manager, Role::Administrator]);
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    script.by("alice").send(create_token("alice", "own", DAY)).unwrap();
    let renew = RenewToken {
        shown: SECRET_HASH,
        hash: [9; 32],
        ttl_ms: 60 * DAY,
        keeps_secret: None,
        signed: None,
    };
    script.by("mary").send(Command::RenewToken(renew)).unwrap();
    script.admin().send(create_token("alice", "minted", DAY)).unwrap();
    script.by_token("alice", "minted").send(create_token("alice", "laundered", DAY)).unwrap();
    script.by_token("alice", "minted").send(sign_in("session", HOUR)).unwrap();
    for (who, token) in [("alice", "own"), ("mary", "mary")] {
        let id = request(&mut script, token);
        assert_eq!(script.by_token(who, token).send(approve(id)), agreed(id));
    }
    let id = request(&mut script, "orders");
    for (token, made_by) in [("laundered", "laundered"), ("session", "minted")] {
        let refused = lacks(EntitlementKind::Token(token_id(made_by)));
        assert_eq!(script.by_token("alice", token).send(approve(id)), refused);
    }
    accept(&mut script, home_scope());
    assert_eq!(script.by_token("alice", "laundered").send(approve(id)), agreed(id));
}

#[test]
fn a_signing_key_needs_acceptance_even_from_its_owner() {
    let mut script = company();
    let key_of = |name: &str| Credential::SigningKey(public(&signing_key(name)));
    for name in ["admin", "mary", "max"] {
        script.admin().send(add_credential(name, key_of(name))).unwrap();
    }
    let dual = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
    script
        .admin()
        .send(set_policy(
            home_scope(),
            Some(ApprovalPolicy { signing: SigningRule::AnyKey, ..dual }),
        ))
        .unwrap();
    script.admin().send(add_credential("admin", key_of("thief"))).unwrap();
    script.admin().create_key("mine").unwrap();
    let (theirs, own) = (request(&mut script, "orders"), waits(script.admin().delete("mine")));
    let refused = lacks(EntitlementKind::Credential(key_of("thief").id()));
    for id in [theirs, own] {
        let signature = sign(&script, "thief", id);
        assert_eq!(script.admin().send(signed(id, signature)), refused);
    }

    let command = accept_all(&script, home_scope());
    let acceptance = waits(script.admin().send(command));
    let votes = [
        ("mary", "mary", acceptance),
        ("max", "max", acceptance),
        ("admin", "thief", own),
        ("max", "max", own),
    ];
    for (who, key, id) in votes {
        let signature = sign(&script, key, id);
        script.by(who).send(signed(id, signature)).unwrap();
    }
    assert_eq!(script.state_of("mine"), Some(KeyState::PendingDeletion));
}

#[test]
fn a_changed_issuer_needs_acceptance_and_a_repeated_command_does_not() {
    let mut script = company();
    let issuer = |keys: &str| {
        Command::AddIssuer(AddIssuer {
            issuer: IssuerRecord { keys: Some(keys.into()), ..issuer_record() },
        })
    };
    script.admin().send(issuer("first")).unwrap();
    script.admin().send(add_credential("mary", subject("okta", "mary"))).unwrap();
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    for again in
        [issuer("first"), bind(grant(Role::Manager, "mary"), None), join("unrelated", "mary")]
    {
        script.admin().send(again).unwrap();
    }
    let id = request(&mut script, "orders");
    assert_eq!(script.by_jwt("mary", "okta", &[]).send(approve(id)), agreed(id));

    script.admin().send(issuer("the Administrator's")).unwrap();
    let id = request(&mut script, "bills");
    let refused = lacks(EntitlementKind::Issuer("okta".into()));
    assert_eq!(script.by_jwt("mary", "okta", &[]).send(approve(id)), refused);

    // Actions with JWTs that the Administrator forged do not count once legitimate issuer settings are accepted.
    script.admin().create_key("letters").unwrap();
    let forged = waits(script.by_jwt("mary", "okta", &[]).delete("letters"));
    script.by_jwt("mary", "okta", &[]).send(sign_in("forged", HOUR)).unwrap();
    script.admin().send(issuer("first")).unwrap();
    accept(&mut script, home_scope());
    let first_vote = Ok(Effect::Approval { approval: forged, complete: false });
    assert_eq!(script.admin().send(approve(forged)), first_vote);
    let id = request(&mut script, "cards");
    for command in [
        approve(id),
        Command::DeleteKey(DeleteKey {
            key: key_id("bills"),
            force: false,
            aliases: None,
            min_grace_ms: None,
        }),
    ] {
        assert_eq!(
            script.by_token("mary", "forged").send(command),
            Err(Refusal::CredentialExpired)
        );
    }
    assert_eq!(script.by_jwt("mary", "okta", &[]).send(approve(id)), agreed(id));
}

#[test]
fn an_approved_first_role_accepts_the_logins_that_the_principal_had() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    script.add("nina", &[]);
    let binding =
        waits(script.admin().send(bind(grant_in(home_scope(), Role::Manager, "nina"), None)));
    script.admin().send(create_token("nina", "meanwhile", DAY)).unwrap();
    assert_eq!(script.by("max").send(approve(binding)), agreed(binding));
    // Rebinding a known approver must not implicitly accept a token that was created in the meantime.
    let nina = grant_in(home_scope(), Role::Manager, "nina");
    for (name, old) in [("mary", grant(Role::Manager, "mary")), ("nina", nina)] {
        script.admin().send(unbind(old)).unwrap();
        script.admin().send(create_token(name, &format!("for {name}"), DAY)).unwrap();
        together(&mut script, bind(grant_in(home_scope(), Role::Manager, name), None), "max");
    }

    let id = waits(script.by("wendy").delete("orders"));
    for (who, token) in [("nina", "meanwhile"), ("nina", "for nina"), ("mary", "for mary")] {
        let refused = lacks(EntitlementKind::Token(token_id(token)));
        assert_eq!(script.by_token(who, token).send(approve(id)), refused);
    }
    assert_eq!(script.by("nina").send(approve(id)), agreed(id));
}

#[test]
fn an_acceptance_holds_only_for_what_and_where_it_names() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    script.add("nina", &[Role::Manager]);
    let key = Scope::Key(key_id("orders"));
    let mut invented = unaccepted(&script, key);
    invented[0].index += 10;
    for entitlements in [invented, Vec::new()] {
        let command = Command::AcceptApprovers(AcceptApprovers { scope: key, entitlements });
        assert_eq!(script.admin().send(command), Err(Refusal::NothingToAccept));
    }
    accept(&mut script, key);
    // Changing a policy does not accept any new approvers.
    together(&mut script, ask_for(home_scope(), ApprovalPreset::DualDestructive), "max");
    let other = request(&mut script, "bills");
    assert_eq!(script.by("nina").send(approve(other)), lacks(EntitlementKind::Role(Role::Manager)));
    let id = waits(script.by("wendy").delete("orders"));
    assert_eq!(script.by("nina").send(approve(id)), agreed(id));
}

#[test]
fn the_policy_of_the_cluster_guards_the_votes_of_tenants() {
    let mut script = company();
    script.add("tina", &[]);
    script.admin().send(bind(grant_in(home_scope(), Role::Manager, "tina"), None)).unwrap();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualDelete)).unwrap();
    let minted = script.admin().send(create_token("tina", "minted", DAY));
    assert!(matches!(minted, Ok(Effect::Token { .. })), "{minted:?}");
    let id = request(&mut script, "orders");
    let refused = lacks(EntitlementKind::Token(token_id("minted")));
    assert_eq!(script.by_token("tina", "minted").send(approve(id)), refused);
    accept(&mut script, home_scope());
    assert_eq!(script.by_token("tina", "minted").send(approve(id)), agreed(id));
}

#[test]
fn a_policy_with_too_few_approvers_is_noticed() {
    type RevokeApproverFn = fn(&mut ScriptedCluster);
    let losses: [RevokeApproverFn; 4] = [
        |s| drop(s.admin().send(unbind(grant(Role::Manager, "mary"))).unwrap()),
        |s| drop(s.admin().send(disable_principal("mary")).unwrap()),
        |s| drop(s.admin().send(revoke("mary")).unwrap()),
        |s| s.wait_ms(30 * DAY),
    ];
    for lose in losses {
        for scope in [Scope::Cluster, home_scope(), Scope::Key(key_id("orders"))] {
            let mut script = company();
            script.admin().create_key("orders").unwrap();
            let dual = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
            let policy = ApprovalPolicy { quorum: ApprovalQuorum::new(3).unwrap(), ..dual };
            script.admin().send(set_policy(scope, Some(policy))).unwrap();
            assert!(!has_alarm(&script));
            lose(&mut script);
            assert!(has_alarm(&script), "{scope}");
            if scope != Scope::Cluster {
                script.add("unaccepted", &[Role::Manager]);
                assert!(has_alarm(&script), "{scope}");
            }
        }
    }
}

#[test]
fn the_upgrade_frees_a_locked_cluster_and_keeps_its_approvers() {
    let mut script = company_at_level(feature_levels::FORMAT_2);
    script.admin().send(create_instance("shop", Default::default())).unwrap();
    script.admin().send(Command::CreateKey(create_in("shop", "mine"))).unwrap();
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    script.add("olga", &[]);
    script.add("nina", &[]);
    together(&mut script, bind(grant(Role::Manager, "nina"), None), "max");
    let dual = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
    let policy = ApprovalPolicy { quorum: ApprovalQuorum::new(4).unwrap(), ..dual };
    script.admin().send(set_policy(Scope::Key(key_id("mine")), Some(policy))).unwrap();
    script.admin().send(disable_principal("mary")).unwrap();
    let operator = bind(grant(Role::Operator, "olga"), None);
    let stuck = waits(script.admin().send(operator.clone()));
    let open = request(&mut script, "orders");

    script.raise_to(feature_levels::SUPPORTED);
    assert!(matches!(script.admin().send(operator), Ok(Effect::Binding(_))));
    assert_eq!(state(&script, stuck).name(), "void");
    assert_eq!(
        script.by("nina").send(approve(open)),
        agreed(open),
        "the old rule had accepted nina"
    );
    script.tick();
    assert!(has_alarm(&script));
}
