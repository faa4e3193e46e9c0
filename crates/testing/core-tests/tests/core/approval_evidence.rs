//! What the audit log keeps of reasons, approval requests and approval policies.

use crate::core::approvals::*;
use crate::core::bulk_requests;
use crate::core::onboarding::{both_sign, newcomer, signing_company};
use crate::core::script::*;
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::approvals::evidence::facts::{
    ApprovalEvidence, ApprovalStage, JUSTIFICATION, UNCHANGED,
};
use conclave_core::approvals::policy::{
    ApprovalPolicy, ApprovalPreset, ApprovalQuorum, CoveredActions,
};
use conclave_core::approvals::policy_fact;
use conclave_core::approvals::signing::SigningRule;
use conclave_core::approvals::statement::ApprovalStatement;
use conclave_core::audit::AuditRecord;
use conclave_core::feature_levels::COMPLETE_RECORDS;
use conclave_core::ids::ApprovalId;
use conclave_core::machine::command::*;
use conclave_core::machine::entry::Proposal;
use conclave_core::machine::outcome::Outcome;

#[test]
fn the_record_of_an_execution_has_the_statement_and_all_signatures() {
    let mut script = signing_company(home_scope(), ApprovalPreset::DualDelete);
    let id = waits(send(&mut script, "mary", deletion(), "CHG-7"));
    assert_eq!(waits(send(&mut script, "mary", deletion(), "again")), id);
    both_sign(&mut script, id, ["mary", "max"]);

    let records = records_of(&script, id);
    assert_eq!(stages(&records), ["requested", "repeated", "approved", "executed", "approved"]);
    assert_eq!(fact(&records[1].0, JUSTIFICATION), Some("again"));

    let statement = script.machine.state().approval(id).unwrap().statement(script.seal().keyspace);
    for (_, evidence) in &records {
        assert_eq!(evidence.digest, statement.digest());
        assert_eq!(evidence.reason.as_deref(), Some("CHG-7"));
    }

    let (record, evidence) = &records[3];
    let signatures = ["mary", "max"].map(|name| (principal_id(name), sign(&script, name, id)));
    assert_attributed(record, "mary", "max", "CHG-7");
    assert_eq!(evidence.statement, Some(statement));
    assert_eq!(evidence.signatures, signatures);
}

#[test]
fn a_rejection_or_withdrawal_records_the_request_and_both_reasons() {
    let mut script = guarded(ApprovalPreset::DualDelete);
    for stage in [ApprovalStage::Rejected, ApprovalStage::Withdrawn] {
        let id = waits(send(&mut script, "wendy", deletion(), "CHG-7"));
        let command = if stage == ApprovalStage::Rejected { reject(id) } else { withdraw(id) };
        send(&mut script, "max", command, "too early").unwrap();

        let (record, evidence) = records_of(&script, id).pop().unwrap();
        assert_eq!(fact(&record, JUSTIFICATION), Some("too early"));
        assert_eq!(evidence.stage, stage);
        assert_eq!(evidence.command_name, "DeleteKey");
        assert_eq!(evidence.requested_by, principal_id("wendy"));
        assert_eq!(evidence.reason.as_deref(), Some("CHG-7"));
    }
}

#[test]
fn a_secret_or_erasable_command_leaves_only_a_digest_that_confirms_no_guess() {
    let mut script = covering(&[Action::ManageAliases, Action::RotateKey]);
    let rotation = rotate("orders", 2, 1);
    for command in [add_alias("orders", "patient-7"), rotation] {
        let id = waits(script.admin().send(command));
        script.by("max").send(approve(id)).unwrap();

        let request = script.machine.state().approval(id).unwrap();
        let statement = request.statement(script.seal().keyspace);
        let guess = ApprovalStatement { basis: request.basis, ..statement.clone() };
        let records = records_of(&script, id);
        assert_eq!(stages(&records), ["requested", "executed", "approved"]);

        for (_, evidence) in records {
            assert_eq!(evidence.statement, None);
            assert_eq!(evidence.digest, statement.digest());
            assert_ne!(evidence.digest, guess.digest());
        }
    }
}

#[test]
fn an_approved_key_use_names_its_request() {
    let mut script = covering(&[Action::Decrypt]);
    let purpose = KeyUsePurpose::decrypt(b"letter");
    let command = Command::UseKey(UseKey { key: key_id("orders"), purpose });

    let id = waits(send(&mut script, "mary", command.clone(), "CHG-7"));
    script.by("max").send(approve(id)).unwrap();
    script.by("mary").send(command).unwrap();

    let records = records_of(&script, id);
    assert_eq!(stages(&records), ["requested", "granted", "approved", "used"]);
    assert_attributed(&records[3].0, "mary", "max", "CHG-7");
}

#[test]
fn each_key_of_a_bulk_request_has_its_requester_approver_and_reason() {
    let (mut script, aliases) = bulk_requests::with_keys(2);
    let command = bulk_requests::select(&script, BulkAction::Disable, &aliases);

    let id = waits(send(&mut script, "mary", Command::ChangeKeys(command), "CHG-7"));
    script.by("max").send(approve(id)).unwrap();
    script.cluster().send(bulk_requests::next_batch(id)).unwrap();

    let records = records_of(&script, id);
    assert_eq!(stages(&records), ["requested", "granted", "approved", "part", "part"]);
    for (record, _) in &records[3..] {
        assert_attributed(record, "mary", "max", "CHG-7");
    }
}

#[test]
fn each_part_of_an_onboarding_has_its_requester_approver_and_reason() {
    let mut script = signing_company(Scope::Cluster, ApprovalPreset::DualControl);
    let command = Command::OnboardPrincipal(newcomer("nina", Scope::Cluster));
    let id = waits(send(&mut script, "admin", command, "HR-1"));
    both_sign(&mut script, id, ["admin", "max"]);

    let mut parts = script.audit();
    parts.retain(|record| fact(record, "part_of").is_some());
    assert!(parts.iter().any(|record| record.action == "BindRole"));
    for record in &parts {
        assert_attributed(record, "admin", "max", "HR-1");
    }
}

#[test]
fn a_reason_without_a_policy_is_recorded_from_its_feature_level() {
    for (level, expected) in [(COMPLETE_RECORDS - 1, None), (COMPLETE_RECORDS, Some("INC-1"))] {
        let mut script = company_at_level(level);
        script.admin().create_key("orders").unwrap();

        for (caller, is_permitted) in [("wendy", false), ("mary", true)] {
            assert_eq!(send(&mut script, caller, deletion(), "INC-1").is_ok(), is_permitted);
            assert_eq!(fact(script.audit().last().unwrap(), JUSTIFICATION), expected);
        }
    }
}

#[test]
fn records_tell_setting_repeating_and_removing_a_policy_apart() {
    let mut script = company();
    let policy = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualControl));
    for _ in 0..2 {
        script.admin().send(set_policy(Scope::Cluster, Some(policy.clone()))).unwrap();
    }
    let id = waits(script.admin().send(set_policy(Scope::Cluster, None)));
    script.by("max").send(approve(id)).unwrap();

    let mut records = script.audit();
    records.retain(|record| record.action == "SetApprovalPolicy" && record.refused.is_none());
    let found: Vec<_> = records
        .iter()
        .map(|record| (fact(record, policy_fact::POLICY).unwrap(), fact(record, UNCHANGED)))
        .collect();

    let text = "preset=dual-control quorum=2 role=Manager life_ms=604800000 signed=false";
    assert_eq!(found, [(text, None), (text, Some("true")), ("none", None)]);
}

#[test]
fn a_recorded_policy_can_be_read_back() {
    let lists = [Action::ALL.into(), [].into()].map(CoveredActions::Actions);
    for covered in ApprovalPreset::ALL.map(CoveredActions::Preset).into_iter().chain(lists) {
        let policy = ApprovalPolicy {
            covered,
            quorum: ApprovalQuorum::new(5).unwrap(),
            role: Role::Writer,
            life_ms: DAY + 1,
            signing: SigningRule::AnyKey,
            set_at: None,
            groups: Some(["payments".into(), "security".into()].into()),
            sign_grant: None,
        };
        assert_eq!(policy_fact::parse(&policy_fact::format(Some(&policy))), Some(Some(policy)));
    }

    assert_eq!(policy_fact::parse("none"), Some(None));
    assert_eq!(policy_fact::parse("preset=dual-control"), None);
}

fn covering(actions: &[Action]) -> ScriptedCluster {
    let mut script = company();
    script.admin().create_key("orders").unwrap();

    let policy = ApprovalPolicy::dual(CoveredActions::Actions(actions.iter().copied().collect()));
    script.admin().send(set_policy(Scope::Cluster, Some(policy))).unwrap();
    script
}

fn deletion() -> Command {
    let key = key_id("orders");
    Command::DeleteKey(DeleteKey { key, force: false, aliases: None, min_grace_ms: None })
}

fn send(script: &mut ScriptedCluster, by: &str, command: Command, reason: &str) -> CommandResult {
    let proposal = script.by(by).unsigned().proposal(command);
    let proposal = script.sign(Proposal { reason: Some(reason.to_owned()), ..proposal });

    match script.apply(proposal).outcome {
        Outcome::Done(effect) => Ok(effect),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn records_of(script: &ScriptedCluster, id: ApprovalId) -> Vec<(AuditRecord, ApprovalEvidence)> {
    let with_evidence = |record: AuditRecord| {
        let evidence = ApprovalEvidence::parse(record.about.as_ref()?)?;
        (evidence.approval == id).then_some((record, evidence))
    };
    script.audit().into_iter().filter_map(with_evidence).collect()
}

fn stages(records: &[(AuditRecord, ApprovalEvidence)]) -> Vec<&'static str> {
    records.iter().map(|(_, evidence)| evidence.stage.as_str()).collect()
}

fn fact<'a>(record: &'a AuditRecord, name: &str) -> Option<&'a str> {
    record.about.as_ref()?.0.get(name).map(String::as_str)
}

#[track_caller]
fn assert_attributed(record: &AuditRecord, requester: &str, approver: &str, reason: &str) {
    let facts = record.about.as_ref().unwrap();
    assert_eq!(record.principal, principal_id(requester));
    assert_eq!(facts.approvers().collect::<Vec<_>>(), [principal_id(approver)]);
    assert_eq!(ApprovalEvidence::parse(facts).unwrap().reason.as_deref(), Some(reason));
}
