//! Reads the plan: the part of the cluster file that the first unseal applies.

use super::{device, values};
use crate::toml_file::findings::Findings;
use crate::toml_file::section::Section;
use conclave_core::approvals::signing::SigningRule;
use conclave_core::machine::model::BackupSchedule;
use conclave_core::seal::plan::{PlanField, PlanProblem, PlannedPerson, PlannedPolicy, SetupPlan};

// The hash covers these defaults. Changing one would give an existing file another hash.
const BACKUP_INTERVAL_MS: u64 = 6 * 3_600_000;
const BACKUPS_KEPT: u32 = 28;
const BACKUP_FOLDER: &str = "/var/lib/conclave/backups";

pub(super) fn read(
    root: &mut Section<'_>,
    cluster: &mut Section<'_>,
    findings: &Findings,
) -> SetupPlan {
    let plan = SetupPlan {
        cluster_name: cluster.required("name", values::word).unwrap_or_default(),
        threshold: cluster.required("threshold", values::number(1..=u8::MAX)).unwrap_or_default(),
        people: root.sections("person").into_iter().map(person).collect(),
        policy: policy(root.section("approvals")),
        backups: backups(root.section("backups")),
        auto_unseal: device::read(root, findings),
    };

    // After a mistyped role, for example, a lack of Administrators would only be a consequence.
    let are_counts_known = !findings.has_mistake_in("person");
    let mut problems = plan.problems();
    problems.retain(|problem| {
        (are_counts_known || !counts_people(problem.field))
            && !findings.has_mistake_in(&place(problem.field))
    });
    for PlanProblem { field, text, next } in problems {
        let subject = if field == PlanField::BackupFolder { "to: " } else { "" };
        findings.mistake(&place(field), &format!("{subject}{text}; {next}"));
    }

    for PlanProblem { field, text, next } in plan.warnings() {
        findings.warning(&place(field), &format!("{text}; {next}"));
    }
    plan
}

fn person(mut section: Section<'_>) -> PlannedPerson {
    let person = PlannedPerson {
        name: section.required("name", values::word).unwrap_or_default(),
        recipient: section.required("age_key", values::age_key).unwrap_or_default(),
        is_custodian: section.optional("custodian", values::flag).unwrap_or(false),
        roles: section.list("roles", values::role).into_iter().collect(),
        signing_key: section.optional("signing_key", values::signing_key),
        token_ttl_ms: section
            .optional("token_lifetime", values::duration_ms)
            .unwrap_or(PlannedPerson::DEFAULT_TOKEN_TTL_MS),
        mail: section.optional("email", values::word),
    };
    section.finish();
    person
}

fn policy(mut section: Section<'_>) -> PlannedPolicy {
    let default = PlannedPolicy::default();
    let policy = PlannedPolicy {
        quorum: section
            .optional("approvers", values::number(1..=u8::MAX))
            .unwrap_or(default.quorum),
        approver_role: section.optional("role", values::role).unwrap_or(default.approver_role),
        signing: SigningRule::from_flags(
            section.optional("signed", values::flag).unwrap_or(true),
            section.optional("security_keys", values::flag).unwrap_or(false),
        ),
    };
    section.finish();
    policy
}

fn backups(mut section: Section<'_>) -> BackupSchedule {
    let schedule = BackupSchedule {
        every_ms: section.optional("every", values::duration_ms).unwrap_or(BACKUP_INTERVAL_MS),
        keep: section.optional("keep", values::number(0..=u32::MAX)).unwrap_or(BACKUPS_KEPT),
        folder: section.optional("to", values::path).unwrap_or_else(|| BACKUP_FOLDER.to_owned()),
    };
    section.finish();
    schedule
}

fn counts_people(field: PlanField) -> bool {
    use PlanField::{ApproverRole, People, Quorum, Threshold};
    matches!(field, Threshold | People | Quorum | ApproverRole)
}

fn place(field: PlanField) -> String {
    match field {
        PlanField::ClusterName => "cluster.name".to_owned(),
        PlanField::Threshold => "cluster.threshold".to_owned(),
        PlanField::People => "person".to_owned(),
        PlanField::Name(at) => format!("person[{at}].name"),
        PlanField::Recipient(at) => format!("person[{at}].age_key"),
        PlanField::Roles(at) => format!("person[{at}].roles"),
        PlanField::SigningKey(at) => format!("person[{at}].signing_key"),
        PlanField::TokenLifetime(at) => format!("person[{at}].token_lifetime"),
        PlanField::Mail(at) => format!("person[{at}].email"),
        PlanField::Quorum => "approvals.approvers".to_owned(),
        PlanField::ApproverRole => "approvals.role".to_owned(),
        PlanField::BackupInterval => "backups.every".to_owned(),
        PlanField::BackupKeep => "backups.keep".to_owned(),
        PlanField::BackupFolder => "backups.to".to_owned(),
        PlanField::AutoUnseal => "auto_unseal".to_owned(),
    }
}
