//! `conclave approval …`: commands that are waiting for approval by other principals.

pub(crate) mod advice;
pub(crate) mod bundle;
mod changes;
mod exported;
mod key_list;
pub(crate) mod policy;
pub(crate) mod reason;
mod review;
pub(crate) mod sign;
mod signers;
mod subject;
pub(crate) mod trust_file;
pub(crate) mod vote;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult, CommandOutput, change_json};
use crate::io::value_formats::{text_json, time_json, time_or_empty, time_text};
use crate::io::{pagination, table};
use crate::options::narrowing::InstanceFilter;
use crate::{instances, keys};
use conclave_client::{Client, Error, Reason, v1};
use conclave_conventions::exit;
use conclave_verify::approvals::command;
use key_list::KeyList;
use std::path::{Path, PathBuf};
use vote::Voter;

use crate::io::choice;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use uuid::Uuid;

const STATES: [&str; 8] =
    ["open", "granted", "executed", "failed", "rejected", "withdrawn", "expired", "void"];

/// Verbs of `approval`.
#[derive(Debug, Subcommand)]
pub enum ApprovalSubcommand {
    /// List the approval requests that you can view; closed requests are kept for 30 days
    List {
        /// List only requests in this state
        #[arg(long, value_parser = choice::one_of(STATES))]
        state: Option<String>,
    },
    /// Show an approval request
    Show {
        /// ID of the approval request
        id: String,
        /// Also write the signed approvals to this file, for `approval verify`
        #[arg(long, value_name = "FILE")]
        bundle: Option<PathBuf>,
        /// Fail unless the request is for decrypting this file
        #[arg(long, value_name = "FILE")]
        ciphertext: Option<PathBuf>,
        /// Fail unless the request is for a signature or a MAC of this file
        #[arg(long, value_name = "FILE")]
        message: Option<PathBuf>,
        /// Fail unless the request is for a JWT with the claims in this file
        #[arg(long, value_name = "FILE")]
        claims: Option<PathBuf>,
        /// The header parameter `typ` of that JWT [default: JWT]
        #[arg(long, value_name = "TYPE", requires = "claims")]
        typ: Option<String>,
        /// Fail unless the request was made from this manifest
        #[arg(long, value_name = "PATH")]
        manifest: Option<PathBuf>,
    },
    /// Review and approve a request
    ///
    /// After the last required approval, the cluster makes the requested change. If the request is for a use of a key,
    /// such as a decryption or a signature, the requester must run that command again.
    Approve {
        /// ID of the approval request [default: go through all that wait for you, on a terminal]
        id: Option<String>,
        /// File with the passphrase of --sign-key [default: ask on the terminal]
        #[arg(long, value_name = "FILE")]
        passphrase_file: Option<PathBuf>,
        /// Name of the key to use, if the file of --sign-key holds several
        #[arg(long, value_name = "NAME")]
        select: Option<String>,
    },
    /// Reject a request, so that it can no longer be approved; --reason tells the requester why
    Reject(ApprovalIdArg),
    /// Withdraw a request, so that it can no longer be approved
    ///
    /// You can withdraw your own requests, and any request that your roles would let you make.
    Withdraw(ApprovalIdArg),
    /// Verify the signed approvals of a request, without a cluster
    ///
    /// The command checks that enough trusted approvers have signed exactly the command in a bundle or an audit export.
    /// The audit log keeps only the digest of a command with secret or erasable values, and the output then says so.
    Verify {
        /// Bundle file written by `approval show --bundle`; with --approval, the result of `audit export`
        bundle: PathBuf,
        /// ID of the approval request to verify from an audit export
        #[arg(long, value_name = "ID")]
        approval: Option<Uuid>,
        /// File of trusted public keys, one per line: NAME ssh-ed25519 KEY
        #[arg(long, value_name = "FILE")]
        trust: PathBuf,
    },
}

/// The argument that names an approval request.
#[derive(Debug, Args)]
pub struct ApprovalIdArg {
    /// ID of the approval request
    id: String,
}

pub(crate) async fn run(verb: ApprovalSubcommand, globals: &GlobalArgs) -> CliResult {
    let client = || globals.client();
    let decide =
        |arg: ApprovalIdArg| v1::DecideRequest { request_id: globals.request_id(), id: arg.id };
    let is_approved = matches!(verb, ApprovalSubcommand::Approve { .. });
    let (mut shown_keys, mut shown_changes) = (None, String::new());
    let answer = match verb {
        // The only verb that works without a cluster.
        ApprovalSubcommand::Verify { bundle, approval, trust } => {
            return verify(&bundle, approval, &trust);
        }
        ApprovalSubcommand::List { state } => {
            let found = list(state.unwrap_or_default(), globals).await?;
            let requests: Vec<Value> = found.iter().map(request_json).collect();
            return Ok(CommandOutput::new(json!({ "requests": requests }), list_text(&found)));
        }
        ApprovalSubcommand::Show { id, bundle, ciphertext, message, claims, typ, manifest } => {
            let answer = client()?.get_approval(&id).await?;
            if let (Some(path), Some(approval)) = (&ciphertext, &answer.approval) {
                subject::check_ciphertext(approval, path).await?;
            }
            if let (Some(path), Some(approval)) = (&claims, &answer.approval) {
                subject::check_claims(approval, path, &typ.unwrap_or_default()).await?;
            }
            if let (Some(path), Some(approval)) = (&message, &answer.approval) {
                subject::check_message(approval, path).await?;
            }
            if let (Some(path), Some(approval)) = (&manifest, &answer.approval) {
                changes::check_manifest(approval, path, globals)?;
            }
            if let Some(approval) = &answer.approval {
                shown_changes = changes::text(approval)?;
                let keys = shown_keys.insert(KeyList::fetch(&client()?, approval).await?);
                if let Some(path) = &bundle {
                    bundle::write(approval, &keys.ids(), path)?;
                }
            }
            answer
        }
        ApprovalSubcommand::Approve { id, passphrase_file, select } => {
            let mut voter = Voter::new(globals, passphrase_file.as_deref(), select.as_deref())?;
            match id {
                Some(id) => voter.approve(&id).await?,
                None => return voter.review_all().await,
            }
        }
        ApprovalSubcommand::Reject(arg) => client()?.reject_approval(decide(arg)).await?,
        ApprovalSubcommand::Withdraw(arg) => client()?.withdraw_approval(decide(arg)).await?,
    };

    let mut approval = answer.approval.unwrap_or_default();
    let mut key_table = shown_keys.as_ref().map(KeyList::text).unwrap_or_default();
    if is_approved && approval.bulk.is_some() && approval.state != "open" {
        let client = client()?;
        approval = key_list::follow(&client, approval).await;
        // The approval has succeeded, even if the cluster has become unavailable since.
        shown_keys = KeyList::fetch(&client, &approval).await.ok();
        key_table = shown_keys.as_ref().map(KeyList::skipped_text).unwrap_or_default();
    }

    let code = if approval.state == "failed" { exit::REFUSED } else { exit::DONE };
    let mut request = request_json(&approval);
    if !approval.changes.is_empty() {
        request["changes"] = crate::manifest::changes_json(&approval.changes);
    }
    if approval.bulk.is_some() {
        request["keys"] = shown_keys.as_ref().map(KeyList::json).unwrap_or_default();
    } else if is_approved && approval.state == "executed" {
        request["outcome"] = outcome(&approval.target, &client()?).await;
    }
    let json = change_json!(answer, "approval_request": request);
    Ok(CommandOutput::new(json, shown_changes + &key_table + &detailed_text(&approval))
        .with_code(code))
}

async fn list(state: String, globals: &GlobalArgs) -> Result<Vec<v1::Approval>, CliError> {
    let client = globals.client()?;
    let page = async |cursor| {
        let request = v1::ListApprovalsRequest {
            state: state.clone(),
            limit: 1_000,
            cursor,
            ..Default::default()
        };
        client.list_approvals(request).await.map(|page| (page.approvals, page.next_cursor))
    };
    let mut found = pagination::all(page).await?;
    if let Some(instance) = InstanceFilter::for_list(globals).await? {
        instance.narrow(&mut found, |request| &request.instance);
    }
    Ok(found)
}

fn verify(path: &Path, approval: Option<Uuid>, trust: &Path) -> CliResult {
    let is_export = path.join("changes.jsonl").is_file()
        || path.extension().is_some_and(|extension| extension == "jsonl");

    match approval {
        Some(id) => exported::verify(path, id, trust),
        None if is_export => Err(CliError::usage(
            format!("{} is an audit export, which can hold many requests", path.display()),
            "add --approval ID, with the ID from `about.approval` in the record of the change",
        )),
        None => bundle::verify(path, trust),
    }
}

/// Returns the key or instance `target` as JSON, as the approved command would have. Null if it cannot be read.
async fn outcome(target: &str, client: &Client) -> Value {
    let shown = match target.split_once(':') {
        Some(("key", id)) => client.get_key(id).await.map(|answer| keys::answer_json(&answer)),
        Some(("instance", id)) => {
            client.get_instance(id).await.map(|it| instances::answer_json(&it))
        }
        _ => return Value::Null,
    };
    shown.unwrap_or(Value::Null)
}

/// Returns the output for a command that needs approval. `None` for other errors, or if the lookup fails.
pub(crate) async fn waiting(error: &Error, globals: &GlobalArgs) -> Option<CommandOutput> {
    if error.reason != Reason::ApprovalRequired {
        return None;
    }

    let continues = error.metadata.contains_key("starts_migration");
    let advise = if continues { advice::next_to_continue } else { advice::next };
    let approval = vote::sign_own(error.metadata.get("approval")?, globals).await.ok()?;
    Some(with_advice(&approval, globals, advise))
}

/// Signs the caller's request `id` if possible, and shows it with the command that the next approver must run.
pub(crate) async fn show_waiting(id: &str, globals: &GlobalArgs) -> CliResult {
    Ok(with_advice(&vote::sign_own(id, globals).await?, globals, advice::next))
}

/// Shows an earlier request whose secret the caller lacks. It is not signed, because somebody else may have that secret.
pub(crate) async fn show_without_secret(id: &str, globals: &GlobalArgs) -> CliResult {
    let approval = globals.client()?.get_approval(id).await?.approval.unwrap_or_default();
    Ok(with_advice(&approval, globals, advice::next))
}

fn with_advice(
    approval: &v1::Approval,
    globals: &GlobalArgs,
    advise: fn(&v1::Approval) -> String,
) -> CommandOutput {
    reason::warn_if_not_shown(approval, globals);
    if let Some(warning) = advice::client_warning(approval) {
        output::warn(&warning);
    }

    let next = advise(approval);
    let json = json!({ "approval_request": request_json(approval), "next": next });
    let text = format!("{}next: {next}\n", text(approval));
    CommandOutput::new(json, text).with_code(exit::WAITING)
}

fn request_json(approval: &v1::Approval) -> Value {
    let agreement = |agreement: &v1::Agreement| {
        json!({
            "principal": agreement.principal,
            "at": time_json(agreement.at),
            "signed": agreement.signature.is_some(),
        })
    };
    json!({
        "id": approval.id,
        "command": approval.command,
        "target": approval.target,
        "description": approval.description,
        "context": approval.context,
        "effects": approval.effects,
        "irreversible": text_json(&approval.irreversible),
        "reason": text_json(&approval.reason),
        "instance": text_json(&approval.instance),
        "key_id": text_json(&approval.key_id),
        "key_aliases": approval.key_aliases,
        "impact": approval.key_details.as_ref().and_then(|it| it.impact.as_ref()).map(keys::impact_json),
        "bulk": approval.bulk.map(|keys| json!({"total": keys.total, "changed": keys.changed, "skipped": keys.skipped})),
        "digest": approval.digest,
        "requested_by": approval.requested_by,
        "requested_at": time_json(approval.requested_at),
        "approvals": approval.agreements.iter().map(agreement).collect::<Vec<_>>(),
        "needed": approval.needed,
        "missing": approval.missing,
        "role": approval.role,
        "signed": approval.signed,
        "security_keys": approval.security_keys,
        "state": approval.state,
        "expires_at": time_json(approval.expires_at),
        "recovered_at": time_json(approval.recovered_at),
        "executed_index": approval.executed_index,
        "outcome": text_json(&approval.failure),
        "closed_by": text_json(&approval.closed_by),
        "closing_reason": text_json(&approval.closing_reason),
        "explanation": text_json(&approval.explanation),
    })
}

/// The request, followed by the state, recent uses and registrations of its key if the node has sent them. What cannot be
/// undone comes last, so that it stands next to the confirmation prompt.
fn detailed_text(approval: &v1::Approval) -> String {
    let mut shown = text(approval);
    if let Some(details) = keys::question_for_approver(approval) {
        shown += &format!("\n{}\n", details.trim_end());
    }
    if !approval.irreversible.is_empty() {
        let effects = output::escape_hidden_chars(&approval.irreversible);
        shown += &format!("\nWhat cannot be undone: {effects}\n");
    }
    shown
}

fn text(approval: &v1::Approval) -> String {
    let agreed = approval.agreements.iter().map(|agreement| agreement.principal.as_str());
    // If the policy requires signatures, the requester counts only after signing like any other approver.
    let requester =
        (!approval.signed && !approval.by_access_key).then_some(approval.requested_by.as_str());
    let agreed: Vec<_> = requester.into_iter().chain(agreed).collect();
    let note = match (votes(approval) < agreed.len(), approval.by_access_key) {
        (true, _) => " (not all of them count)",
        (false, true) => " (the requester does not count)",
        (false, false) => "",
    };
    let statement = bundle::statement(approval);
    let new_keys = statement.as_ref().map(bundle::new_signing_keys).unwrap_or_default();
    let exactly = statement.filter(|it| approval.signed && command::signed_manifest(it).is_none());
    let granted = (approval.state == "granted").then(|| match approval.bulk {
        Some(_) => advice::next(approval),
        None if subject::is_for_several_signatures(approval) => {
            format!("{} can now sign", approval.requested_by)
        }
        None => format!("{} can now run the same command again, once", approval.requested_by),
    });
    table::fields(&[
        ("request", approval.id.clone()),
        ("command", approval.description.clone()),
        ("effect", approval.effects.join(" ")),
        (
            "sign with",
            if approval.security_keys { "a security key".to_owned() } else { String::new() },
        ),
        ("to sign", exactly.as_ref().and_then(command::describe).unwrap_or_default()),
        ("new key", new_keys.join(", ")),
        ("context", approval.context.join(" ")),
        ("requester", approval.requested_by.clone()),
        (
            "reason",
            if approval.reason.is_empty() { "(none given)" } else { &approval.reason }.to_owned(),
        ),
        ("target", approval.target.clone()),
        ("instance", approval.instance.clone()),
        ("aliases", approval.key_aliases.join(", ")),
        ("state", approval.state.clone()),
        ("keys", approval.bulk.as_ref().map(key_list::progress_text).unwrap_or_default()),
        ("error", approval.failure.clone()),
        ("closed by", approval.closed_by.clone()),
        ("because", [&approval.closing_reason[..], &approval.explanation].concat()),
        ("next", granted.unwrap_or_default()),
        (
            "approvals",
            match agreed.is_empty() {
                true => format!("{} of {}{note}", votes(approval), approval.needed),
                false => format!(
                    "{} of {}: {}{note}",
                    votes(approval),
                    approval.needed,
                    agreed.join(", ")
                ),
            },
        ),
        (
            "recovered",
            time_text(approval.recovered_at)
                .map(|at| format!("by custodians, {at}"))
                .unwrap_or_default(),
        ),
        ("role", approval.role.clone()),
        ("expires", time_or_empty(approval.expires_at)),
    ])
}

/// Returns the number of approvals that count. Only open requests report this; otherwise all are counted.
fn votes(approval: &v1::Approval) -> usize {
    let given =
        approval.agreements.len() + usize::from(!approval.signed && !approval.by_access_key);
    approval.missing.map_or(given, |missing| approval.needed.saturating_sub(missing) as usize)
}

fn list_text(approvals: &[v1::Approval]) -> String {
    let rows = approvals.iter().map(|approval| {
        [
            approval.id.clone(),
            approval.state.clone(),
            format!("{} of {}", votes(approval), approval.needed),
            approval.requested_by.clone(),
            approval.description.clone(),
        ]
    });
    table::table(["REQUEST", "STATE", "APPROVALS", "REQUESTED BY", "COMMAND"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> v1::Approval {
        v1::Approval {
            id: "a1".to_owned(),
            command: "DeleteKey".to_owned(),
            target: "key:k1".to_owned(),
            description: "delete key orders".to_owned(),
            digest: "5f".to_owned(),
            requested_by: "wendy".to_owned(),
            requested_at: Some(prost_types::Timestamp { seconds: 1_795_255_200, nanos: 0 }),
            agreements: vec![v1::Agreement { principal: "mary".to_owned(), ..Default::default() }],
            needed: 3,
            missing: Some(1),
            state: "open".to_owned(),
            expires_at: Some(prost_types::Timestamp { seconds: 1_795_860_000, nanos: 0 }),
            executed_index: None,
            failure: String::new(),
            role: "Manager".to_owned(),
            statement: None,
            signed: false,
            waits_for_caller: false,
            reason: "CHG-7".to_owned(),
            instance: "shop".to_owned(),
            key_id: "k1".to_owned(),
            key_aliases: vec!["orders".to_owned(), "sales".to_owned()],
            ..Default::default()
        }
    }

    #[test]
    fn a_request_has_its_stable_json_fields() {
        assert_eq!(
            request_json(&example()),
            json!({"id": "a1", "command": "DeleteKey", "target": "key:k1",
                "description": "delete key orders", "digest": "5f", "requested_by": "wendy",
                "reason": "CHG-7", "instance": "shop", "key_id": "k1", "key_aliases": ["orders", "sales"],
                "bulk": null, "context": [], "impact": null, "irreversible": null,
                "requested_at": "2026-11-21T10:00:00Z",
                "approvals": [{"principal": "mary", "at": null, "signed": false}],
                "needed": 3, "missing": 1, "role": "Manager", "signed": false, "security_keys": false, "state": "open",
                "expires_at": "2026-11-28T10:00:00Z",
                "effects": [], "closed_by": null, "closing_reason": null, "explanation": null,
                "recovered_at": null, "executed_index": null, "outcome": null})
        );
    }

    #[test]
    fn a_request_renders_as_text() {
        assert_eq!(
            text(&example()),
            "request    a1\ncommand    delete key orders\nrequester  wendy\nreason     CHG-7\n\
             target     key:k1\ninstance   shop\naliases    orders, sales\nstate      open\n\
             approvals  2 of 3: wendy, mary\nrole       Manager\nexpires    2026-11-28T10:00:00Z\n"
        );
    }
}
