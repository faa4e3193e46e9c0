//! Tests of approvals that are signed through OpenSSH, and of policies that require security keys.

use crate::core::approvals::{
    approve, company, company_at_level, home_scope, record, set_policy, signed, waits,
};
use crate::core::approver_removal::authenticated;
use crate::core::restore::restored;
use crate::core::script::*;
use crate::core::test_log::TestLog;
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::Role;
use conclave_core::approvals::evidence::facts::ApprovalEvidence;
use conclave_core::approvals::lockout::{self, Lockout};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use conclave_core::approvals::policy_fact;
use conclave_core::approvals::signing::{
    ApproverSignature, SignatureError, SigningKey, SigningKeyError, SigningRule,
};
use conclave_core::codec::{self, hex};
use conclave_core::feature_levels::BASELINE;
use conclave_core::ids::ApprovalId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::machine::command::{Command, Scope};
use conclave_core::machine::outcome::{ObjectKind, Refusal};
use conclave_testkit::ssh_signer::SshSigner;
use minicbor::bytes::ByteVec;

const MARY: SshSigner = SshSigner::security_key(1);
const MAX: SshSigner = SshSigner::security_key(2);
const MARY_ORDINARY: SshSigner = SshSigner::ordinary(3);
const ADMIN_ORDINARY: SshSigner = SshSigner::ordinary(4);

#[test]
fn only_security_keys_count_and_a_refused_signature_does_not_use_up_the_vote() {
    let mut script = guarded(Scope::Cluster, ApprovalPreset::DualControl);
    let id = waits(script.by("mary").delete("orders"));

    assert_eq!(script.by("max").send(approve(id)), Err(Refusal::Unsigned));
    assert_eq!(vote(&mut script, "mary", MARY_ORDINARY, id), Err(Refusal::SecurityKeyRequired));
    assert_eq!(vote(&mut script, "admin", ADMIN_ORDINARY, id), Err(Refusal::SecurityKeyRequired));

    vote(&mut script, "max", MAX, id).unwrap();
    assert_eq!(
        vote(&mut script, "max", SshSigner { flags: 5, ..MAX }, id),
        Err(Refusal::AgreedBefore)
    );
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled));
    vote(&mut script, "mary", MARY, id).unwrap();
    assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));

    let records = script.audit();
    let evidence =
        records.iter().rev().find_map(|record| ApprovalEvidence::parse(record.about.as_ref()?));
    let expected = [("max", MAX), ("mary", MARY)]
        .map(|(name, signer)| (principal_id(name), signature(&script, signer, id)));
    assert_eq!(evidence.unwrap().signatures, expected);
}

#[test]
fn replicas_refuse_bad_signatures_that_a_node_has_proposed() {
    let mut script = guarded(Scope::Cluster, ApprovalPreset::DualDelete);
    let id = waits(script.by("max").delete("orders"));
    let other = waits(script.by("admin").delete("orders"));
    let digest = hex(&record(&script, id).statement(script.seal().keyspace).digest());

    for (what, bad) in [
        ("no touch", signature(&script, SshSigner { flags: 4, ..MARY }, id)),
        ("namespace", signature(&script, SshSigner { namespace: "git", ..MARY }, id)),
        ("request", signature(&script, MARY, other)),
        ("owner", signature(&script, MAX, id)),
        ("application", signature(&script, SshSigner { application: Some("ssh:x"), ..MARY }, id)),
        ("form", signature(&script, SshSigner::security_key(MARY_ORDINARY.number), id)),
        ("inner key", unchecked(MARY, MARY_ORDINARY.sign(&digest))),
    ] {
        assert_eq!(
            script.by("mary").send(signed(id, bad)),
            Err(Refusal::SignatureInvalid),
            "{what}"
        );
    }
    vote(&mut script, "mary", MARY, id).unwrap();
}

#[test]
fn every_byte_of_a_signature_matters() {
    let digest = [7; 32];
    for signer in [MARY, MARY_ORDINARY] {
        let good = signer.sign(&hex(&digest));
        let is_valid = |bytes: &[u8]| unchecked(signer, bytes.to_vec()).is_of_digest(&digest);
        assert!(is_valid(&good));
        assert!(!is_valid(&[&good[..], &[0]].concat()));

        for at in 0..good.len() {
            let mut changed = good.clone();
            changed[at] ^= 2;
            assert!(!is_valid(&changed) && !is_valid(&good[..at]), "byte {at}");
        }
    }
}

#[test]
fn the_parser_names_the_cause() {
    for (signer, error) in [
        (SshSigner { flags: 0, ..MARY }, SignatureError::NoUserPresence),
        (SshSigner { namespace: "file", ..MARY }, SignatureError::Namespace),
        (
            SshSigner { application: Some("example.org"), ..MARY },
            SigningKeyError::Application.into(),
        ),
        (MAX, SignatureError::OtherKey),
    ] {
        assert_eq!(ApproverSignature::from_parts(&MARY.public(), &signer.sign("00")), Err(error));
    }

    assert_eq!(
        ApproverSignature::from_parts(&MARY.public(), &[0; 64]),
        Err(SignatureError::Damaged)
    );
    assert_eq!(SigningKey::p256(&[4; 65]), Err(SigningKeyError::Damaged), "not on the curve");
}

#[test]
fn a_key_pair_can_be_registered_in_only_one_form() {
    let forms =
        [None, Some("ssh:"), Some("ssh:work")].map(|application| SshSigner { application, ..MARY });
    for first in forms {
        let mut script = company();
        script.admin().send(register("mary", first)).unwrap();

        for second in forms {
            let refused = script.admin().send(register("max", second));
            assert_eq!(refused, Err(Refusal::AlreadyExists { what: ObjectKind::Credential }));
        }
    }
}

#[test]
fn ordinary_keys_do_not_keep_such_a_policy_usable() {
    let revocation = revoke_credential(&key_of(MARY).id());
    let script = guarded(Scope::Cluster, ApprovalPreset::DualDelete);
    let admin = authenticated(&script, "admin");
    let lockouts = lockout::caused_by(
        &script.machine.state(),
        &script.machine.view,
        script.time(),
        &admin,
        &revocation,
    );
    assert_eq!(
        Vec::from_iter(lockouts),
        [Lockout::Approvers { place: Scope::Cluster, needed: 2, left: 1 }]
    );

    let mut script = with_keys(company());
    script.admin().send(revocation).unwrap();
    let refused = script.admin().send(require(Scope::Cluster, SigningRule::SecurityKey));
    let approvers = vec!["max".to_owned()];
    assert_eq!(
        refused,
        Err(Refusal::TooFewApprovers { needed: 2, role: Role::Manager, approvers })
    );
}

#[test]
fn dropping_the_requirement_needs_security_keys_and_is_impossible_for_a_key() {
    let mut script = guarded(home_scope(), ApprovalPreset::DualDelete);
    let of_key = require(Scope::Key(key_id("orders")), SigningRule::AnyKey);
    assert_eq!(script.admin().send(of_key), Err(Refusal::PolicyStays));

    let id = waits(script.admin().send(require(home_scope(), SigningRule::AnyKey)));
    assert_eq!(vote(&mut script, "mary", MARY_ORDINARY, id), Err(Refusal::SecurityKeyRequired));
}

#[test]
fn each_of_two_policies_counts_the_keys_that_it_accepts() {
    let mut script = guarded(home_scope(), ApprovalPreset::DualDelete);
    script.admin().send(require(Scope::Cluster, SigningRule::AnyKey)).unwrap();
    let id = waits(script.by("max").delete("orders"));

    vote(&mut script, "admin", ADMIN_ORDINARY, id).unwrap();
    vote(&mut script, "max", MAX, id).unwrap();
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled));

    assert_eq!(vote(&mut script, "mary", MARY_ORDINARY, id), Err(Refusal::SecurityKeyRequired));
    vote(&mut script, "mary", MARY, id).unwrap();
    assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));
}

#[test]
fn a_tenants_policy_does_not_count_a_security_key_that_it_has_not_accepted() {
    let mut script = guarded(home_scope(), ApprovalPreset::DualDelete);
    let newer = SshSigner::security_key(9);
    script.admin().send(register("admin", newer)).unwrap();

    let id = waits(script.by("max").delete("orders"));
    let refused = vote(&mut script, "admin", newer, id);
    assert!(matches!(refused, Err(Refusal::NotAccepted { .. })), "{refused:?}");
}

#[test]
fn a_restore_keeps_the_requirement_and_reports_the_lost_keys() {
    let mut backup = company_at_level(BASELINE - 1);
    backup.admin().create_key("orders").unwrap();

    for scope in [Scope::Cluster, home_scope(), Scope::Key(key_id("orders"))] {
        let mut lost = backup.clone();
        lost.raise_to(BASELINE);
        let mut lost = with_keys(lost);
        lost.admin().send(require(scope, SigningRule::SecurityKey)).unwrap();

        let (script, report) = restored(&backup, Some(&lost));
        let state = script.machine.state();
        let kept = state
            .approval_policy()
            .or(state.instance(home()).unwrap().approvals)
            .or(script.key("orders").approvals);
        assert_eq!(kept.unwrap().signing, SigningRule::SecurityKey);
        assert!(report.has_unsatisfiable_policy, "{scope:?}");
    }
}

#[test]
fn each_rule_is_stored_recorded_and_merged() {
    let strictest = policy(ApprovalPreset::DualDelete, SigningRule::SecurityKey);
    for (rule, stored) in
        [(SigningRule::Optional, 0xf4), (SigningRule::AnyKey, 0xf5), (SigningRule::SecurityKey, 2)]
    {
        assert_eq!(codec::append(&rule, Vec::new()), [stored]);

        let policy = policy(ApprovalPreset::DualControl, rule);
        assert_eq!(policy.includes(&strictest, BASELINE), rule == SigningRule::SecurityKey);
        assert_eq!(policy.with(&strictest, BASELINE).signing, SigningRule::SecurityKey);
        assert_eq!(policy_fact::parse(&policy_fact::format(Some(&policy))), Some(Some(policy)));
    }
}

/// Returns a log in which a vote is refused for its ordinary key.
pub fn log() -> TestLog {
    let mut script = guarded(Scope::Cluster, ApprovalPreset::DualControl);
    let id = waits(script.by("mary").delete("orders"));

    let approval = signed(id, signature(&script, ADMIN_ORDINARY, id));
    TestLog::scripted("security keys", script, vec![approval])
}

/// Returns `company` with a policy that requires security keys, and the key `orders`.
pub fn guarded(scope: Scope, preset: ApprovalPreset) -> ScriptedCluster {
    let mut script = with_keys(company());
    script.admin().send(set_policy(scope, Some(policy(preset, SigningRule::SecurityKey)))).unwrap();
    script.admin().create_key("orders").unwrap();
    script
}

pub fn key_of(signer: SshSigner) -> SigningKey {
    SigningKey::from_ssh(&signer.public(), None).unwrap()
}

pub fn register(name: &str, signer: SshSigner) -> Command {
    add_credential(name, Credential::SigningKey(key_of(signer)))
}

fn with_keys(mut script: ScriptedCluster) -> ScriptedCluster {
    for (name, signer) in
        [("mary", MARY), ("max", MAX), ("mary", MARY_ORDINARY), ("admin", ADMIN_ORDINARY)]
    {
        script.admin().send(register(name, signer)).unwrap();
    }
    script
}

fn policy(preset: ApprovalPreset, signing: SigningRule) -> ApprovalPolicy {
    ApprovalPolicy { signing, ..ApprovalPolicy::dual(CoveredActions::Preset(preset)) }
}

fn require(scope: Scope, signing: SigningRule) -> Command {
    set_policy(scope, Some(policy(ApprovalPreset::DualDelete, signing)))
}

fn vote(
    script: &mut ScriptedCluster,
    name: &str,
    signer: SshSigner,
    id: ApprovalId,
) -> CommandResult {
    let signature = signature(script, signer, id);
    script.by(name).send(signed(id, signature))
}

fn signature(script: &ScriptedCluster, signer: SshSigner, id: ApprovalId) -> ApproverSignature {
    let digest = record(script, id).statement(script.seal().keyspace).digest();
    unchecked(signer, signer.sign(&hex(&digest)))
}

/// Returns a signature as replicas read it from the log, without the checks of the API.
fn unchecked(signer: SshSigner, bytes: Vec<u8>) -> ApproverSignature {
    let encoded = codec::append(&(key_of(signer), ByteVec::from(bytes)), Vec::new());
    minicbor::decode(&encoded).unwrap()
}
