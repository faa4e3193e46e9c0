//! Tests of approvals that are signed with passkeys.

use crate::core::approvals::{company, home_scope, record, set_policy, signed, waits};
use crate::core::script::*;
use crate::core::security_keys::register;
use crate::core::test_log::TestLog;
use conclave_core::access::credentials::Credential;
use conclave_core::approvals::evidence::facts::{ApprovalEvidence, passkey_signers};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use conclave_core::approvals::policy_fact;
use conclave_core::approvals::signing::{ApproverSignature, SigningKey, SigningRule};
use conclave_core::codec::{self, hex};
use conclave_core::feature_levels::{BASELINE, SAFE_DEFAULTS};
use conclave_core::ids::ApprovalId;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::machine::command::{Command, Scope};
use conclave_core::machine::consequences::Consequence;
use conclave_core::machine::outcome::{ObjectKind, Refusal};
use conclave_testkit::passkey::Passkey;
use conclave_testkit::ssh_signer::SshSigner;
use minicbor::bytes::ByteVec;

const MARY: Passkey = Passkey::new(1);
const MAX: Passkey = Passkey::new(2);

#[test]
fn passkeys_approve_where_the_policy_allows_them_and_the_record_names_them() {
    let mut script = guarded(&[(Scope::Cluster, SigningRule::KeyOrPasskey)]);
    let id = waits(script.by("mary").delete("orders"));

    vote(&mut script, "mary", MARY, id).unwrap();
    assert_eq!(script.state_of("orders"), Some(KeyState::Enabled));
    vote(&mut script, "max", MAX, id).unwrap();
    assert_eq!(script.state_of("orders"), Some(KeyState::PendingDeletion));

    let records = script.audit();
    let facts =
        records.iter().rfind(|it| it.action == "DeleteKey").unwrap().about.as_ref().unwrap();
    assert_eq!(passkey_signers(facts), ["mary", "max"].map(principal_id));
    let evidence = ApprovalEvidence::parse(facts).unwrap();
    assert!(evidence.signatures.iter().all(|(_, it)| it.is_of_digest(&evidence.digest)));
}

#[test]
fn a_passkey_counts_under_no_other_rule_and_uses_up_no_vote() {
    use SigningRule::{AnyKey, KeyOrPasskey, Optional, SecurityKey};

    for policies in [
        &[(Scope::Cluster, Optional)][..],
        &[(Scope::Cluster, AnyKey)],
        &[(Scope::Cluster, SecurityKey)],
        &[(home_scope(), AnyKey), (Scope::Cluster, KeyOrPasskey)],
    ] {
        let mut script = guarded(policies);
        let id = waits(script.by("mary").delete("orders"));

        assert_eq!(
            vote(&mut script, "max", MAX, id),
            Err(Refusal::PasskeyNotAllowed),
            "{policies:?}"
        );
        assert_eq!(record(&script, id).approvals, []);
    }
    assert!(!AnyKey.accepts(Some(&key_of(MAX))) && !key_of(MAX).is_security_key());
}

#[test]
fn replicas_refuse_a_signature_of_another_request_origin_or_owner_or_without_verification() {
    let mut script = guarded(&[(Scope::Cluster, SigningRule::KeyOrPasskey)]);
    let id = waits(script.by("max").delete("orders"));
    let other = waits(script.by("admin").delete("orders"));
    let elsewhere = Passkey { origin: "https://kms.example.org:8443", ..MARY };

    for (what, bad) in [
        ("request", signature(&script, MARY, other)),
        ("origin", signature(&script, elsewhere, id)),
        ("claimed origin", unchecked(MARY, elsewhere.sign(&digest(&script, id)))),
        ("frame", signature(&script, Passkey { rest: r#","crossOrigin":true}"#, ..MARY }, id)),
        ("top", signature(&script, Passkey { rest: r#","topOrigin":"https://a"}"#, ..MARY }, id)),
        ("impossible backup", signature(&script, Passkey { flags: 0x15, ..MARY }, id)),
        ("not verified", signature(&script, Passkey { flags: 1, ..MARY }, id)),
        ("not present", signature(&script, Passkey { flags: 4, ..MARY }, id)),
        ("missing extensions", signature(&script, Passkey { flags: 0x85, ..MARY }, id)),
        ("owner", signature(&script, MAX, id)),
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
fn an_origin_with_escaped_slashes_is_the_same_origin() {
    let android = Passkey { origin: r"https:\/\/kms.example.org", flags: 0x1d, ..MARY };
    let signed = ApproverSignature::from_parts(&MARY.public(), &android.sign(&hex(&[7; 32])));
    assert!(signed.unwrap().is_of_digest(&[7; 32]));
}

#[test]
fn every_byte_of_a_passkeys_signature_matters() {
    let (digest, key) = ([7; 32], MARY.public());
    let good = MARY.sign(&hex(&digest));
    let is_valid = |bytes: &[u8]| {
        ApproverSignature::from_parts(&key, bytes).is_ok_and(|it| it.is_of_digest(&digest))
    };
    assert!(is_valid(&good));

    for at in 0..good.len() {
        let mut changed = good.clone();
        changed[at] ^= 2;
        assert!(!is_valid(&changed) && !is_valid(&good[..at]), "byte {at}");
    }
}

#[test]
fn enrolling_a_passkey_and_allowing_passkeys_take_approvals_and_the_new_level() {
    let mut script = guarded(&[(Scope::Cluster, SigningRule::AnyKey)]);
    let enrollment = enroll("wendy", Passkey::new(3));
    let allowance = require(Scope::Cluster, SigningRule::KeyOrPasskey);

    waits(script.admin().send(enrollment.clone()));
    let unaccepted = Refusal::Unaccepted { missing: Consequence::WeakerProtection.into() };
    assert_eq!(script.admin().accepting(&[]).send(allowance.clone()), Err(unaccepted));

    let vote = signed(ApprovalId(Default::default()), unchecked(MARY, Vec::new()));
    assert_eq!([enrollment, allowance, vote].map(|it| it.since()), [SAFE_DEFAULTS; 3]);
}

#[test]
fn a_passkey_keeps_its_origin_in_every_form_and_is_registered_once() {
    let key = key_of(Passkey { origin: "https://kms.example.org:7400", ..MARY });
    let line = key.to_openssh();

    assert_eq!(SigningKey::from_id(&key.id()).as_ref(), Some(&key));
    assert_eq!(SigningKey::from_openssh_base64(line.split_once(' ').unwrap().1).as_ref(), Ok(&key));
    let without_origin = format!("{}\nmax {line}", line.split(' ').nth(1).unwrap());
    assert!(SigningKey::from_openssh_base64(&without_origin).is_err());
    assert!(
        SigningKey::from_bytes(&Passkey { origin: "https://example.org", ..MARY }.public())
            .is_err()
    );

    let again = add_credential("max", Credential::SigningKey(key));
    let refused = guarded(&[]).admin().send(again);
    assert_eq!(refused, Err(Refusal::AlreadyExists { what: ObjectKind::Credential }));
}

#[test]
fn the_rule_is_stored_recorded_and_weaker_than_signing_with_keys() {
    let (allowing, signed) = (policy(SigningRule::KeyOrPasskey), policy(SigningRule::AnyKey));

    assert_eq!(codec::append(&allowing.signing, Vec::new()), [3]);
    assert!(signed.includes(&allowing, BASELINE) && !allowing.includes(&signed, BASELINE));
    assert_eq!(allowing.with(&signed, BASELINE).signing, SigningRule::AnyKey);
    assert_eq!(policy_fact::parse(&policy_fact::format(Some(&allowing))), Some(Some(allowing)));
}

/// Returns a log in which a vote is refused for its passkey.
pub fn log() -> TestLog {
    let (mut script, passkey) = (guarded(&[]), Passkey::new(3));
    script.admin().send(enroll("admin", passkey)).unwrap();
    script.admin().send(require(Scope::Cluster, SigningRule::AnyKey)).unwrap();
    let id = waits(script.by("mary").delete("orders"));

    let approval = signed(id, signature(&script, passkey, id));
    TestLog::scripted("passkeys", script, vec![approval])
}

/// Returns `company` with these policies and the key `orders`. Each Manager has a passkey and a security key.
fn guarded(policies: &[(Scope, SigningRule)]) -> ScriptedCluster {
    let mut script = company();
    for (name, passkey) in [("mary", MARY), ("max", MAX)] {
        script.admin().send(enroll(name, passkey)).unwrap();
        script.admin().send(register(name, SshSigner::security_key(passkey.number))).unwrap();
    }
    for (scope, rule) in policies {
        script.admin().send(require(*scope, *rule)).unwrap();
    }
    script.admin().create_key("orders").unwrap();
    script
}

fn policy(signing: SigningRule) -> ApprovalPolicy {
    let covered = CoveredActions::Preset(ApprovalPreset::DualDelete);
    ApprovalPolicy { signing, ..ApprovalPolicy::dual(covered) }
}

fn require(scope: Scope, signing: SigningRule) -> Command {
    set_policy(scope, Some(policy(signing)))
}

fn key_of(passkey: Passkey) -> SigningKey {
    SigningKey::from_bytes(&passkey.public()).unwrap()
}

fn enroll(name: &str, passkey: Passkey) -> Command {
    add_credential(name, Credential::SigningKey(key_of(passkey)))
}

fn vote(
    script: &mut ScriptedCluster,
    name: &str,
    passkey: Passkey,
    id: ApprovalId,
) -> CommandResult {
    let signature = signature(script, passkey, id);
    script.by(name).send(signed(id, signature))
}

fn digest(script: &ScriptedCluster, id: ApprovalId) -> String {
    hex(&record(script, id).statement(script.seal().keyspace).digest())
}

fn signature(script: &ScriptedCluster, passkey: Passkey, id: ApprovalId) -> ApproverSignature {
    unchecked(passkey, passkey.sign(&digest(script, id)))
}

/// Returns a signature as replicas read it from the log, without the checks of the API.
fn unchecked(passkey: Passkey, bytes: Vec<u8>) -> ApproverSignature {
    let encoded = codec::append(&(key_of(passkey), ByteVec::from(bytes)), Vec::new());
    minicbor::decode(&encoded).unwrap()
}
