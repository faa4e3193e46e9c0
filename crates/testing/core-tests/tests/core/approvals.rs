//! Tests of approval policies and approval requests.

use crate::core::examples::issuer_record;
use crate::core::script::*;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::policy::{
    ApprovalPolicy, ApprovalPreset, ApprovalQuorum, CoveredActions,
};
use conclave_core::approvals::signing::{ApproverSignature, SigningKey, SigningRule};
use conclave_core::approvals::{ApprovalRecord, ApprovalState};
use conclave_core::feature_levels;
use conclave_core::ids::ApprovalId;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_core::keys::lifecycle::{DeletionPolicyChange, KeyState};
use conclave_core::machine::command::*;
use conclave_core::machine::outcome::{Effect, ObjectKind, Refusal};

const WEEK: u64 = 7 * DAY;

/// Returns a cluster with the Writer wendy and the Managers mary and max.
pub fn company() -> ScriptedCluster {
    company_at_level(feature_levels::SUPPORTED)
}

pub fn company_at_level(level: u32) -> ScriptedCluster {
    let mut script = ScriptedCluster::at_level(level);
    script.add("wendy", &[Role::Writer]);
    script.add("mary", &[Role::Manager]);
    script.add("max", &[Role::Manager]);
    script
}

/// Like `company`, with a key `orders` that is covered by the approval policy `preset`.
pub fn guarded(preset: ApprovalPreset) -> ScriptedCluster {
    let mut script = company();
    script.admin().send(ask_for(home_scope(), preset)).unwrap();
    script.admin().create_key("orders").unwrap();
    script
}

pub fn home_scope() -> Scope {
    Scope::Instance(home())
}

pub fn ask_for(scope: Scope, preset: ApprovalPreset) -> Command {
    set_policy(scope, Some(ApprovalPolicy::dual(CoveredActions::Preset(preset))))
}

/// A policy on one action under which the requester's `role` approves too, so that one more approval suffices.
pub fn among(role: Role, action: Action) -> ApprovalPolicy {
    ApprovalPolicy { role, ..ApprovalPolicy::dual(CoveredActions::Actions([action].into())) }
}

pub fn set_policy(scope: Scope, policy: Option<ApprovalPolicy>) -> Command {
    Command::SetApprovalPolicy(SetApprovalPolicy {
        scope,
        policy,
        existing_keys: None,
        exclusive: None,
    })
}

pub fn approve(approval: ApprovalId) -> Command {
    Command::Approve(Approve { approval, signature: None })
}

pub fn reject(approval: ApprovalId) -> Command {
    Command::RejectApproval(RejectApproval { approval })
}

pub fn withdraw(approval: ApprovalId) -> Command {
    Command::WithdrawApproval(WithdrawApproval { approval })
}

/// Asserts that the command is waiting for approvals, and returns the approval request's id.
pub fn waits(answer: CommandResult) -> ApprovalId {
    match answer {
        Ok(Effect::Waits { approval }) => approval,
        other => panic!("it does not wait: {other:?}"),
    }
}

pub fn record(script: &ScriptedCluster, id: ApprovalId) -> ApprovalRecord {
    script.machine.state().approval(id).unwrap()
}

pub fn state(script: &ScriptedCluster, id: ApprovalId) -> ApprovalState {
    record(script, id).state_at(&script.machine.state(), script.now_ms)
}

pub fn agreed(approval: ApprovalId) -> CommandResult {
    Ok(Effect::Approval { approval, complete: true })
}

pub fn no_approver() -> CommandResult {
    Err(Refusal::NoApprover { role: Role::Manager })
}

pub fn over(state: &str) -> CommandResult {
    Err(Refusal::ApprovalOver { state: state.to_owned() })
}

/// Checks that a principal counts as one approver, however many credentials it has.
pub fn check_one_principal_agrees_once() -> Result<(), String> {
    let mut script = company();
    script.admin().send(create_token("mary", "second", DAY)).map_err(|why| format!("{why:?}"))?;
    script.admin().create_key("orders").map_err(|why| format!("{why:?}"))?;
    let key = Scope::Key(key_id("orders"));
    script
        .admin()
        .send(ask_for(key, ApprovalPreset::DualDelete))
        .map_err(|why| format!("{why:?}"))?;
    let Ok(Effect::Waits { approval }) = script.by("mary").delete("orders") else {
        return Ok(());
    };
    let answers =
        ["mary", "second"].map(|token| script.by_token("mary", token).send(approve(approval)));
    match script.state_of("orders") {
        Some(KeyState::Enabled) => Ok(()),
        other => Err(format!("mary alone: {answers:?}, {other:?}")),
    }
}

/// Checks that an approval that arrives after the command was executed has no effect.
pub fn check_it_is_done_once() -> Result<(), String> {
    let mut script = company();
    let policy = ApprovalPolicy::dual(CoveredActions::Actions([Action::UpdateKey].into()));
    script
        .admin()
        .send(set_policy(home_scope(), Some(policy)))
        .map_err(|why| format!("{why:?}"))?;
    script.admin().create_key("orders").map_err(|why| format!("{why:?}"))?;
    let Ok(Effect::Waits { approval }) = script.admin().update("orders") else {
        return Ok(());
    };
    let answers = ["mary", "max"].map(|who| script.by(who).send(approve(approval)));
    match script.key("orders").revision {
        2 => Ok(()),
        other => Err(format!("revision {other} after {answers:?}")),
    }
}

/// Checks that one principal alone cannot perform an action that a policy covers.
pub fn check_others_are_asked() -> Result<(), String> {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let answer = script.by("mary").delete("orders");
    match script.state_of("orders") {
        Some(KeyState::Enabled) => Ok(()),
        other => Err(format!("one Manager alone: {answer:?}, {other:?}")),
    }
}

#[test]
fn a_request_runs_once_a_second_principal_approves() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("wendy").delete("orders"));
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled), "nothing has happened yet");
    assert_eq!(waits(script.by("wendy").delete("orders")), id, "it waits once");
    assert_eq!(script.by("wendy").send(approve(id)), Err(Refusal::AgreedBefore));
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));
    assert!(matches!(state(&script, id), ApprovalState::Executed { .. }));
    assert_eq!(script.by("max").send(approve(id)), over("executed"), "it happens once");

    let key = script.key("orders");
    assert_eq!(key.deletion.unwrap().requested_by, principal_id("wendy"));
    let last = script.history("orders").pop().unwrap();
    assert_eq!(last.approved_by, Some(vec![principal_id("mary")]));
    // A Writer may request the deletion, but has no further rights.
    let other = waits(script.by("wendy").delete_now("orders"));
    assert_eq!(state(&script, other), ApprovalState::Open);
    assert!(script.by("wendy").cancel("orders").is_err());
}

#[test]
fn a_manager_cannot_approve_their_own_request() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("mary").delete("orders"));
    assert_eq!(script.by("mary").send(approve(id)), Err(Refusal::AgreedBefore));
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
}

/// Only principals that were eligible when the request was made can approve it.
#[test]
fn role_and_credential_are_older_than_what_they_approve() {
    let mut script = company();
    script.add("late", &[]);
    script.admin().send(join("managers", "late")).unwrap();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualDelete)).unwrap();
    script.admin().create_key("orders").unwrap();
    let id = waits(script.by("wendy").delete("orders"));
    // The binding is approved and therefore valid, but it is newer than the request.
    let binding = waits(script.admin().send(bind(grant(Role::Manager, "late"), None)));
    assert_eq!(script.by("mary").send(approve(binding)), agreed(binding));
    assert_eq!(script.by("late").send(approve(id)), no_approver());
    let token = waits(script.admin().send(create_token("mary", "new", DAY)));
    assert_eq!(script.by("max").send(approve(token)), agreed(token));
    assert_eq!(script.by_token("mary", "new").send(approve(id)), no_approver());
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
}

#[test]
fn an_approval_stops_counting_when_its_approver_loses_the_role() {
    let mut script = company();
    script.add("mia", &[Role::Manager]);
    let three = ApprovalQuorum::new(3).unwrap();
    let policy = ApprovalPolicy {
        quorum: three,
        ..ApprovalPolicy::dual(CoveredActions::Actions([Action::DeleteKey].into()))
    };
    script.admin().send(set_policy(home_scope(), Some(policy))).unwrap();
    script.admin().create_key("orders").unwrap();
    let id = waits(script.by("mia").delete("orders"));
    let first = Ok(Effect::Approval { approval: id, complete: false });
    assert_eq!(script.by("mary").send(approve(id)), first);
    script.admin().send(unbind(grant(Role::Manager, "mary"))).unwrap();
    assert_eq!(script.by("max").send(approve(id)), first, "mary does not count any more");
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled));
    assert_eq!(script.admin().send(approve(id)), agreed(id));
}

/// A command that would be refused creates no approval request, and one that became invalid is not executed.
#[test]
fn an_invalid_command_opens_no_approval_request() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    script.admin().register("orders", "urn:bucket", false).unwrap();
    let registered = script.by("wendy").delete("orders");
    assert!(matches!(registered, Err(Refusal::Registered { .. })), "{registered:?}");
    assert_eq!(script.history("orders").pop().unwrap().refused.as_deref(), Some("REGISTERED"));
    assert_eq!(script.machine.state().approvals(None, 10), []);

    script.admin().unregister("orders", "urn:bucket").unwrap();
    let id = waits(script.by("wendy").delete("orders"));
    script.admin().send(disable_principal("wendy")).unwrap();
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    let failed = ApprovalState::Failed { reason: "UNAUTHENTICATED".to_owned() };
    assert_eq!(state(&script, id), failed);
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled));
}

/// Auditors search for a key's audit records by the key id.
#[test]
fn the_audit_chain_tells_who_asked_and_what_was_done() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("wendy").delete("orders"));
    script.by("mary").send(approve(id)).unwrap();
    let chain = script.audit();
    let told = chain.iter().rev().take(3).rev().map(|record| {
        let refused = record.refused.clone().unwrap_or_default();
        (record.action.as_str(), record.principal, record.key, refused)
    });
    let (wendy, mary, key) = (principal_id("wendy"), principal_id("mary"), Some(key_id("orders")));
    let told: Vec<_> = told.collect();
    assert_eq!(
        told,
        [
            ("DeleteKey", wendy, key, "APPROVAL_REQUIRED".to_owned()),
            ("DeleteKey", wendy, key, String::new()),
            ("Approve", mary, None, String::new()),
        ]
    );
}

#[test]
fn a_request_ends_once() {
    type CloseRequestFn = fn(&mut ScriptedCluster, ApprovalId);
    let ends: [(&str, CloseRequestFn); 5] = [
        ("rejected", |s, id| drop(s.by("mary").send(reject(id)).unwrap())),
        ("withdrawn", |s, id| drop(s.by("wendy").send(withdraw(id)).unwrap())),
        ("expired", |s, _| s.wait_ms(WEEK)),
        ("void", |s, _| drop(s.admin().disable("orders").unwrap())),
        ("void", |s, _| drop(s.admin().register("orders", "urn:x", false).unwrap())),
    ];
    for (name, end) in ends {
        let mut script = guarded(ApprovalPreset::DualDelete);
        let id = waits(script.by("wendy").delete("orders"));
        // These changes do not invalidate the approval request.
        script.admin().rotate("orders").unwrap();
        script.admin().send(add_alias("orders", "bills")).unwrap();
        assert_eq!(state(&script, id), ApprovalState::Open);
        end(&mut script, id);
        assert_eq!(state(&script, id).name(), name);
        for decision in [approve(id), reject(id), withdraw(id)] {
            assert_eq!(script.by("max").send(decision), over(name));
        }
        let left = script.state_of("orders");
        assert!(matches!(left, Some(KeyState::Enabled | KeyState::Disabled)), "{name}: {left:?}");
    }
}

/// An invalidated request stays invalid even if the key returns to its earlier state.
#[test]
fn a_void_request_stays_void() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("wendy").delete("orders"));
    script.admin().disable("orders").unwrap();
    script.admin().enable("orders").unwrap();
    assert_eq!(script.by("mary").send(approve(id)), over("void"));
    let again = waits(script.by("wendy").delete("orders"));
    assert_ne!(again, id);
    assert_eq!(script.by("mary").send(approve(again)), agreed(again));
}

#[test]
fn finished_requests_are_removed_after_a_month() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("wendy").delete("orders"));
    script.wait_ms(WEEK);
    script.tick();
    assert_eq!(record(&script, id).state, ApprovalState::Expired);
    script.wait_ms(30 * DAY);
    script.tick();
    assert_eq!(script.machine.state().approval(id), None);
}

/// As in IBM Key Protect, an instance's approval policy applies only to keys that are created later.
#[test]
fn a_policy_is_not_retroactive_either_way() {
    let mut script = company();
    script.admin().create_key("before").unwrap();
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    script.admin().create_key("during").unwrap();
    let id = waits(script.admin().send(set_policy(home_scope(), None)));
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    script.admin().create_key("after").unwrap();
    assert!(matches!(script.by("mary").delete("before"), Ok(Effect::Key { .. })));
    waits(script.by("mary").delete("during"));
    assert!(matches!(script.by("mary").delete("after"), Ok(Effect::Key { .. })));
}

#[test]
fn a_key_keeps_its_policy() {
    let mut script = company();
    script.admin().create_key("orders").unwrap();
    let key = Scope::Key(key_id("orders"));
    script.by("mary").send(ask_for(key, ApprovalPreset::DualDelete)).unwrap();
    waits(script.by("mary").delete("orders"));
    let about_something_else =
        ApprovalPolicy::dual(CoveredActions::Actions([Action::RotateKey].into()));
    for weaker in [None, Some(about_something_else)] {
        assert_eq!(script.by("mary").send(set_policy(key, weaker)), Err(Refusal::PolicyStays));
    }
    let id = waits(script.by("mary").send(ask_for(key, ApprovalPreset::DualDestructive)));
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
    assert!(matches!(state(&script, id), ApprovalState::Executed { .. }));
}

/// Weakening a deletion safeguard, such as another principal's retention, needs two principals under any policy.
#[test]
fn lifting_retention_or_shortening_a_window_needs_approval() {
    let mut script = company();
    script.admin().create_key("orders").unwrap();
    script.by("mary").register("orders", "urn:bucket", true).unwrap();
    let lift = waits(script.by("max").unregister("orders", "urn:bucket"));
    assert_eq!(script.admin().send(approve(lift)), agreed(lift));
    assert!(matches!(script.by("max").delete("orders"), Ok(Effect::Key { .. })));
    script.by("max").cancel("orders").unwrap();

    let grace_ms = script.key("orders").policy.grace_ms;
    let shorter =
        DeletionPolicyChange { grace_ms: Some(grace_ms / 2), ..DeletionPolicyChange::default() };
    let id = waits(script.by("max").send(set_windows("orders", shorter)));
    assert_eq!(script.key("orders").policy.grace_ms, grace_ms);
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    assert_eq!(script.key("orders").policy.grace_ms, grace_ms / 2);
}

#[test]
fn a_policy_that_nobody_could_satisfy_is_refused() {
    let mut script = company();
    let mut policy = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
    policy.quorum = ApprovalQuorum::new(4).unwrap();
    match script.admin().send(set_policy(home_scope(), Some(policy))) {
        Err(Refusal::TooFewApprovers { needed: 4, role: Role::Manager, mut approvers }) => {
            approvers.sort();
            assert_eq!(approvers, ["admin", "mary", "max"]);
        }
        other => panic!("{other:?}"),
    }
    assert_eq!([0, 1, 9].map(ApprovalQuorum::new), [None; 3]);
}

/// Under a cluster-wide policy, commands that could create an approver need approvals too.
#[test]
fn changing_the_approvers_needs_approval() {
    let mut script = company();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualDelete)).unwrap();
    script.admin().create_key("orders").unwrap();
    script.add("puppet", &[]);
    script.admin().send(create_ring("default", "mine")).unwrap();
    let attempts = [
        bind(grant(Role::Manager, "puppet"), None),
        // The requester counts as an approver, so roles that can request are guarded too.
        bind(grant(Role::Writer, "puppet"), None),
        bind(grant(Role::Administrator, "puppet"), None),
        bind(grant_in(home_scope(), Role::Manager, "puppet"), None),
        add_credential("admin", Credential::SigningKey(SigningKey::ed25519([7; 32]))),
        add_credential("puppet", Credential::SigningKey(SigningKey::ed25519([8; 32]))),
        ask_for(Scope::Cluster, ApprovalPreset::DualDestructive),
        create_token("max", "stolen", DAY),
        ask_for(home_scope(), ApprovalPreset::DualDelete),
        set_policy(Scope::Cluster, None),
        move_to("orders", ring_id("mine")),
    ];
    for attempt in attempts {
        let id = waits(script.admin().send(attempt));
        assert_eq!(state(&script, id), ApprovalState::Open);
    }
    script.admin().send(bind(group_grant(Role::Reader, "readers"), None)).unwrap();
    script.admin().send(join("readers", "puppet")).unwrap();
    assert!(matches!(script.by("puppet").delete("orders"), Err(Refusal::PermissionDenied { .. })));
}

/// Returns the signing key of the principal `name`.
pub fn signing_key(name: &str) -> Ed25519KeyPair {
    let seed = [principal_id(name).bytes().as_slice(), token_id(name).bytes()].concat();
    Ed25519KeyPair::from_seed_unchecked(&seed).unwrap()
}

pub fn public(key: &Ed25519KeyPair) -> SigningKey {
    SigningKey::from_bytes(key.public_key().as_ref()).unwrap()
}

pub fn sign(script: &ScriptedCluster, name: &str, id: ApprovalId) -> ApproverSignature {
    let key = signing_key(name);
    let message = record(script, id).statement(script.seal().keyspace).message();
    ApproverSignature::from_parts(key.public_key().as_ref(), key.sign(&message).as_ref()).unwrap()
}

pub fn signed(approval: ApprovalId, signature: ApproverSignature) -> Command {
    Command::Approve(Approve { approval, signature: Some(signature) })
}

/// If a policy requires signatures, unsigned approvals do not count, not even the requester's.
#[test]
fn signatures_count_where_they_are_asked_for() {
    let mut script = company();
    let policy = ApprovalPolicy {
        signing: SigningRule::AnyKey,
        ..ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete))
    };
    let nobody = script.admin().send(set_policy(home_scope(), Some(policy.clone())));
    assert!(matches!(nobody, Err(Refusal::TooFewApprovers { .. })), "{nobody:?}");
    for name in ["wendy", "mary", "max"] {
        let key = Credential::SigningKey(public(&signing_key(name)));
        script.admin().send(add_credential(name, key)).unwrap();
    }
    script.admin().send(set_policy(home_scope(), Some(policy))).unwrap();
    script.admin().create_key("orders").unwrap();
    let id = waits(script.by("wendy").delete("orders"));
    let other = waits(script.by("max").delete("orders"));

    assert_eq!(script.by("mary").send(approve(id)), Err(Refusal::Unsigned));
    let good = sign(&script, "mary", id);
    let mut damaged = good.bytes().to_vec();
    damaged[7] ^= 1;
    let damaged = ApproverSignature::from_parts(&good.key().to_bytes(), &damaged).unwrap();
    let bad = [damaged, sign(&script, "mary", other), sign(&script, "max", id)];
    for bad in bad {
        assert_eq!(script.by("mary").send(signed(id, bad)), Err(Refusal::SignatureInvalid));
    }
    let first = Ok(Effect::Approval { approval: id, complete: false });
    assert_eq!(script.by("mary").send(signed(id, good)), first, "wendy has not signed");
    let signature = sign(&script, "wendy", id);
    assert_eq!(script.by("wendy").send(signed(id, signature)), agreed(id));
    assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));
}

/// A signed approval is valid only for one request in one cluster.
#[test]
fn everything_about_a_request_is_signed() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("wendy").delete("orders"));
    let statement = record(&script, id).statement(script.seal().keyspace);
    let mut others = vec![statement.clone(); 7];
    others[0].keyspace.0 = id.0;
    others[1].approval.0 = key_id("orders").0;
    others[2].command.push(0);
    others[3].requested_by = principal_id("max");
    others[4].quorum = ApprovalQuorum::new(3).unwrap();
    others[5].expires_at_ms += 1;
    others[6].basis[0] ^= 1;
    let signature = sign(&script, "mary", id);
    assert!(signature.is_of(&statement));
    for other in others {
        assert_ne!(other.digest(), statement.digest());
        assert!(!signature.is_of(&other), "{other:?}");
    }
}

#[test]
fn a_signing_key_is_older_than_what_it_signs() {
    let mut script = company();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualDelete)).unwrap();
    script.admin().create_key("orders").unwrap();
    let id = waits(script.by("wendy").delete("orders"));
    let key = Credential::SigningKey(public(&signing_key("mary")));
    let added = waits(script.admin().send(add_credential("mary", key)));
    assert_eq!(script.by("max").send(approve(added)), agreed(added));
    let late = sign(&script, "mary", id);
    assert_eq!(script.by("mary").send(signed(id, late)), Err(Refusal::SignatureInvalid));
    let id = waits(script.by("max").delete("orders"));
    let signature = sign(&script, "mary", id);
    assert_eq!(script.by("mary").send(signed(id, signature)), agreed(id));
}

/// Roles from the groups in a JWT allow requesting an action, but never approving one.
#[test]
fn groups_of_a_token_do_not_approve() {
    let mut script = company();
    script.admin().send(Command::AddIssuer(AddIssuer { issuer: issuer_record() })).unwrap();
    for name in ["tina", "tom"] {
        script.add(name, &[]);
        script.admin().send(add_credential(name, subject("okta", name))).unwrap();
    }
    script.admin().send(bind(group_grant(Role::Manager, "okta:boss"), None)).unwrap();
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    script.admin().create_key("orders").unwrap();
    let id = waits(script.by_jwt("tina", "okta", &["okta:boss"]).delete("orders"));
    assert_eq!(script.by_jwt("tom", "okta", &["okta:boss"]).send(approve(id)), no_approver());
    let one = Ok(Effect::Approval { approval: id, complete: false });
    assert_eq!(script.by("mary").send(approve(id)), one, "an issuer could invent tina");
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
    assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));
}

/// Revoking a credential invalidates the approvals that were given with it.
#[test]
fn a_revoked_credential_takes_its_approvals_along() {
    let mut script = company();
    script.add("moe", &[Role::Manager]);
    let dual = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
    let policy = ApprovalPolicy { quorum: ApprovalQuorum::new(3).unwrap(), ..dual };
    script.admin().send(set_policy(home_scope(), Some(policy))).unwrap();
    script.admin().create_key("orders").unwrap();
    script.admin().create_key("bills").unwrap();
    let id = waits(script.by("wendy").delete("bills"));
    let waiting = Ok(Effect::Approval { approval: id, complete: false });
    assert_eq!(script.by("mary").send(approve(id)), waiting);
    script.admin().send(revoke("mary")).unwrap();
    assert_eq!(script.by("max").send(approve(id)), waiting, "mary does not count any more");
    assert_eq!(script.by("moe").send(approve(id)), agreed(id));

    let id = waits(script.by("wendy").delete("orders"));
    script.admin().send(revoke("wendy")).unwrap();
    script.by("max").send(approve(id)).unwrap();
    assert_eq!(script.by("moe").send(approve(id)), agreed(id));
    assert_eq!(record(&script, id).state.name(), "failed");
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled));
}

/// Closing an instance is the only way to destroy many keys at once, and always needs two principals.
#[test]
fn an_instance_is_closed_by_two_and_purged_later() {
    let mut script = company();
    script.admin().send(create_instance("shop", preset(DeletionPreset::Scheduled))).unwrap();
    for n in 0..100 {
        script.admin().send(Command::CreateKey(create_in("shop", &format!("k{n}")))).unwrap();
    }
    let shop = instance_id("shop");
    let close = Command::CloseInstance(CloseInstance { instance: shop, only_destroyed: None });
    let reopen = Command::ReopenInstance(ReopenInstance { instance: shop });
    script.admin().register("k7", "urn:bucket", true).unwrap();
    let held = Err(Refusal::Retention { registrations: 1 });
    assert_eq!(script.admin().send(close.clone()), held);
    script.admin().unregister("k7", "urn:bucket").unwrap();

    let id = waits(script.admin().send(close.clone()));
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
    let ends_at_ms = script.now_ms + 3 * DAY;
    let closing = Err(Refusal::InstanceClosing { ends_at_ms });
    assert_eq!(script.by("mary").disable("k1"), closing);
    assert_eq!(script.by("mary").send(Command::CreateKey(create_in("shop", "new"))), closing);
    script.wait_ms(3 * DAY);
    script.by("mary").send(reopen.clone()).unwrap();
    script.by("mary").disable("k1").unwrap();

    let id = waits(script.admin().send(close));
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
    script.wait_ms(3 * DAY + 1);
    let over = Err(Refusal::WindowOver { over_ms: script.now_ms - 1 });
    assert_eq!(script.by("mary").send(reopen), over);
    // Each tick purges a bounded number of keys.
    assert_eq!([script.tick(), script.tick(), script.tick()], [64, 36, 0]);
    assert_eq!(script.machine.state().instance(shop), None);
    assert_eq!(script.state_of("k1"), None);
    assert!(script.machine.state().tombstone(shop.0).is_some());
}

#[test]
fn a_request_is_hidden_from_unauthorized_principals() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    script.add("stranger", &[]);
    let id = waits(script.by("wendy").delete("orders"));
    let unknown = Err(Refusal::NotFound { what: ObjectKind::Approval });
    assert_eq!(script.by("stranger").send(approve(id)), unknown);
    assert_eq!(script.by("stranger").send(reject(id)), unknown);
}
