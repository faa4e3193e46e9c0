//! Shows a plan. Custodians confirm what they see here, so it has everything that the plan's hash covers.

use crate::io::table;
use crate::status::auto_unseal::device_json;
use conclave_core::approvals::signing::{SigningKey, SigningRule};
use conclave_core::seal::plan::{PlannedPerson, SetupPlan};
use conclave_formats::values::duration;
use serde_json::{Value, json};

const MS_PER_S: u64 = 1_000;

/// Describes the plan for people.
pub(crate) fn text(plan: &SetupPlan) -> String {
    let rows = plan.people.iter().map(|person| {
        [
            person.name.clone(),
            share(plan, person).map_or("-".to_owned(), |number| number.to_string()),
            if person.roles.is_empty() { "-".to_owned() } else { roles(person).join(", ") },
            token_lifetime_s(person).map_or("-".to_owned(), duration::format),
            person.fingerprint(),
        ]
    });
    let mut text = table::table(["PERSON", "SHARE", "ROLES", "TOKEN", "FINGERPRINT"], rows);
    for person in &plan.people {
        if let Some(key) = &person.signing_key {
            text += &format!("{} signs with {}\n", person.name, key.to_openssh());
        }
        if let Some(mail) = &person.mail {
            text += &format!("{} gets mail at {mail}\n", person.name);
        }
    }

    let SetupPlan { cluster_name, threshold, people: _, policy, backups, auto_unseal } = plan;
    let signed = match policy.signing {
        SigningRule::Optional => "unsigned",
        SigningRule::KeyOrPasskey | SigningRule::AnyKey => "signed",
        SigningRule::SecurityKey => "signed with security keys",
    };
    let every = duration::format(backups.every_ms / MS_PER_S);
    let facts = table::fields(&[
        ("cluster", cluster_name.clone()),
        ("threshold", format!("{threshold} of {} custodians", plan.custodians().count())),
        ("policy", format!("dual-control, {} people, {signed}", policy.quorum)),
        ("approvers", format!("{} (role {})", approvers(plan).join(", "), policy.approver_role)),
        ("backups", format!("every {every} to {}, keeping {}", backups.folder, backups.keep)),
        ("auto-unseal", auto_unseal.as_ref().map_or("off".to_owned(), ToString::to_string)),
        ("plan hash", plan.hash().to_string()),
    ]);
    format!("{text}\n{facts}")
}

/// Tells a person which keys the plan has for them. No command can check the signing key, so they must.
pub(crate) fn introduction(person: &PlannedPerson) -> String {
    let you = format!("You are {}, with the fingerprint {}", person.name, person.fingerprint());
    format!("{you}.\n{}", signing_key_note(person))
}

/// Asks a person to confirm their signing key, or that they have none.
pub(crate) fn signing_key_note(person: &PlannedPerson) -> String {
    match &person.signing_key {
        Some(key) => format!("Check that this is your signing key: {}", key.to_openssh()),
        None => "The plan has no signing key for you.".to_owned(),
    }
}

/// Describes the plan for programs.
pub(crate) fn json(plan: &SetupPlan) -> Value {
    let SetupPlan { cluster_name, threshold, people, policy, backups, auto_unseal } = plan;
    let person_json = |person: &PlannedPerson| {
        json!({
            "name": person.name,
            "share": share(plan, person),
            "roles": roles(person),
            "token_lifetime_s": token_lifetime_s(person),
            "age_key": person.recipient,
            "fingerprint": person.fingerprint(),
            "signing_key": person.signing_key.as_ref().map(SigningKey::to_openssh),
            "email": person.mail,
        })
    };

    json!({
        "hash": plan.hash().to_string(),
        "cluster": cluster_name,
        "threshold": threshold,
        "people": people.iter().map(person_json).collect::<Vec<_>>(),
        "approvals": {
            "approvers": policy.quorum,
            "role": policy.approver_role.to_string(),
            "signed": policy.signing.is_required(),
            "security_keys": policy.signing.needs_security_key(),
            "people": approvers(plan),
        },
        "backups": {
            "every_s": backups.every_ms / MS_PER_S,
            "keep": backups.keep,
            "folder": backups.folder,
        },
        "auto_unseal": auto_unseal.as_ref().map(device_json),
    })
}

/// Returns the number of a custodian's share.
fn share(plan: &SetupPlan, person: &PlannedPerson) -> Option<usize> {
    plan.custodians().position(|custodian| custodian.name == person.name).map(|at| at + 1)
}

fn roles(person: &PlannedPerson) -> Vec<String> {
    person.roles.iter().map(ToString::to_string).collect()
}

fn token_lifetime_s(person: &PlannedPerson) -> Option<u64> {
    (!person.roles.is_empty()).then_some(person.token_ttl_ms / MS_PER_S)
}

fn approvers(plan: &SetupPlan) -> Vec<&str> {
    plan.approvers().map(|person| person.name.as_str()).collect()
}
