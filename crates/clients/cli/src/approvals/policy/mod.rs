//! `conclave policy …`: approval policies, which define who must approve which actions.

mod accept_approvers;

use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::value_formats::{counted, parse_seconds, seconds_text, text_json};
use crate::io::{pagination, table};
use crate::options::narrowing::InstanceFilter;
use clap::{Args, Subcommand};
use conclave_client::Consequence;
use conclave_client::{Client, Error, Reason, v1};
use conclave_formats::advice;
use serde_json::{Value, json};

/// Verbs of `policy`. SCOPE is cluster, instance:I or key:K, by id or name.
#[derive(Debug, Subcommand)]
pub enum PolicySubcommand {
    /// List the approval policies of the cluster, its instances and their keys
    List {
        /// Show only the policy of this scope: cluster, instance:NAME or key:NAME. An ID can replace the name
        scope: Option<String>,
        /// List the roles and credentials that are too new to approve under the scope's policy; see `policy accept`
        #[arg(long, requires = "scope")]
        unaccepted: bool,
    },
    /// Require several people to approve certain actions
    ///
    /// A policy on the cluster applies everywhere. A policy on an instance applies to the instance and to keys that are
    /// created afterwards; add --existing-keys to cover its present keys too. A policy on a key can never be removed.
    ///
    /// Create the approvers and their tokens first. Under an instance or key policy, approvers who are added later may
    /// need `conclave policy accept`.
    Set(SetArgs),
    /// Remove the approval policy of the cluster or an instance
    ///
    /// The removal itself needs the approvals that the policy requires.
    Remove(ScopeArg),
    /// Let principals approve with roles and credentials that are newer than a policy
    ///
    /// Instance and key policies ignore approvals that rely on cluster-wide roles or on credentials that were added
    /// after the policy. This stops an Administrator from inventing approvers.
    ///
    /// The existing approvers must approve this change. `conclave policy list --unaccepted SCOPE` shows what they would accept.
    Accept(accept_approvers::AcceptApproversArgs),
}

/// Where a policy is.
#[derive(Debug, Args)]
pub struct ScopeArg {
    /// Where the policy applies: cluster, instance:NAME or key:NAME. An ID can replace the name
    scope: String,
}

/// Arguments of `policy set`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("what").args(["preset", "operations"]))]
pub struct SetArgs {
    /// Where the policy applies: cluster, instance:NAME or key:NAME. An ID can replace the name
    scope: String,
    /// Ready-made policy. With `dual-control` (recommended; cluster only), it takes two people to give access or to destroy,
    /// and one to stop. `dual-delete` guards only deleting keys. `dual-destructive` also guards purges, exports, members and
    /// the settings of keys and instances. Under those two, one person can still grant the use of a key, enable it, import
    /// material into it and, unless the key has the policy itself, give its alias to another key
    #[arg(long, value_parser = approval_presets())]
    preset: Option<String>,
    /// Actions that require approval, for example DeleteKey,PurgeKey
    #[arg(long, value_name = "ACTION,…", value_delimiter = ',')]
    operations: Vec<String>,
    /// Number of principals who must approve
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=8))]
    approvers: Option<u32>,
    /// Role that approvers must have [default: Manager]
    #[arg(long)]
    role: Option<String>,
    /// Time until an approval request expires, such as `12h` or `30d`; from 1h to 90d [default: 7d]
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    ttl: Option<u64>,
    /// Groups that must each supply a different one of the approvers, at most four
    #[arg(long, value_name = "GROUP,…", value_delimiter = ',')]
    groups: Vec<String>,
    /// Count only approvals that are signed with a personal key. This is the default for dual-control
    #[arg(long)]
    signed: bool,
    /// Count approvals without a signature, so that an approver's token is enough to approve
    #[arg(long, conflicts_with_all = ["signed", "security_keys"])]
    unsigned: bool,
    /// Like --signed, but accept only signatures from security keys (ecdsa-sk or ed25519-sk). Register those keys first
    #[arg(long)]
    security_keys: bool,
    /// Like --signed, and also accept passkeys in the console. The node that serves the page chooses what a passkey signs
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    passkeys: Option<bool>,
    /// Also apply an instance's policy to its existing keys; this cannot be undone. To leave them out, pass
    /// --accept uncovered-keys
    #[arg(long)]
    existing_keys: bool,
    /// For a key's policy on Sign: let one approval permit this many signatures of any messages, for tools that sign a
    /// nonce or the time. The number can only fall afterwards
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    grant_uses: Option<u32>,
    /// Time after the last approval in which those signatures must be made, at most 1h
    #[arg(long, value_name = "DURATION", value_parser = parse_seconds)]
    grant_for: Option<u64>,
    /// For an instance: until the team accepts them, no cluster-wide role votes under this policy, and newer cluster-wide roles
    /// and credentials from outside use no key
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    exclusive: Option<bool>,
    /// Reset the settings of an existing policy that you omit, which otherwise stay
    #[arg(long)]
    replace: bool,
}

/// Returns the parser for the name of a preset.
pub fn approval_presets() -> clap::builder::ValueParser {
    choice::one_of(["dual-control", "dual-delete", "dual-destructive"]).into()
}

pub(crate) async fn run(verb: PolicySubcommand, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    match verb {
        PolicySubcommand::List { scope: None, .. } => list(globals, &client).await,
        PolicySubcommand::List { scope: Some(scope), unaccepted: false } => {
            let answer = client.get_approval_policy(&scope).await?;
            let policies: Value = answer.policy.iter().map(policy_json).collect();
            let json = json!({"policies": policies, "log_index": answer.log_index});
            Ok(CommandOutput::new(json, text(&scope, &answer)))
        }
        PolicySubcommand::List { scope: Some(scope), unaccepted: true } => {
            accept_approvers::list(accept_approvers::InstanceOrKeyArg { scope }, &client).await
        }
        PolicySubcommand::Accept(args) => accept_approvers::accept(args, globals, &client).await,
        PolicySubcommand::Set(args) => set(args, globals, &client).await,
        PolicySubcommand::Remove(ScopeArg { scope }) => {
            let request_id = globals.request_id();
            let request = v1::RemoveApprovalPolicyRequest { request_id, scope: scope.clone() };
            Ok(shown(&scope, &client.remove_approval_policy(request).await?))
        }
    }
}

async fn list(globals: &GlobalArgs, client: &Client) -> CliResult {
    let v1::ListApprovalPoliciesAnswer { mut policies, log_index } =
        client.list_approval_policies().await?;
    let page = async |cursor| {
        let request = v1::ListKeyApprovalPoliciesRequest { limit: 1_000, cursor };
        let page = client.list_key_approval_policies(request).await?;
        Ok((page.policies, page.next_cursor))
    };
    policies.extend(pagination::all(page).await?);
    if let Some(mut instance) = InstanceFilter::for_list(globals).await? {
        instance.retain_applicable(&mut policies, v1::ApprovalPolicy::shown_scope).await;
        instance.note_omitted();
    }

    let listed = |policy: &v1::ApprovalPolicy| {
        let mut json = policy_json(policy);
        json["missing_approvers"] = policy.missing_approvers.into();
        json
    };
    let json = json!({"policies": policies.iter().map(listed).collect::<Vec<_>>(), "log_index": log_index});
    Ok(CommandOutput::new(json, list_text(&policies)))
}

async fn set(args: SetArgs, globals: &GlobalArgs, client: &Client) -> CliResult {
    // The warning comes first, because the policy may be permanent or wait for approval.
    let early_warning =
        match object_warning(args.preset.as_deref().unwrap_or_default(), &args.operations) {
            Some(warning)
                if client.get_approval_policy(&args.scope).await.is_ok_and(|it| it.has_objects) =>
            {
                Some(warning)
            }
            _ => None,
        };
    early_warning.into_iter().for_each(crate::io::output::warn);
    if args.scope.starts_with("key:") || args.existing_keys {
        let question = ConfirmationPrompt::new(globals.yes, "policy set")?;
        question.ask_with_lockouts("This sets a permanent approval policy.");
    }
    let is_signed = args.signed
        || args.passkeys == Some(true)
        || (args.preset.as_deref() == Some("dual-control") && !args.unsigned);
    let request = v1::SetApprovalPolicyRequest {
        request_id: globals.request_id(),
        scope: args.scope.clone(),
        preset: args.preset.unwrap_or_default(),
        actions: args.operations,
        approvers: args.approvers.unwrap_or_default(),
        role: args.role.unwrap_or_default(),
        life_s: args.ttl.unwrap_or_default(),
        signed: args.signed || args.security_keys,
        security_keys: args.security_keys,
        existing_keys: args.existing_keys,
        replace: args.replace,
        unsigned: args.unsigned,
        groups: args.groups,
        grant_uses: args.grant_uses.unwrap_or_default(),
        grant_for_s: args.grant_for.unwrap_or_default(),
        exclusive: args.exclusive,
        passkeys: args.passkeys,
    };
    let answer = client.set_approval_policy(request).await;
    let answer = answer.map_err(|mut error| match (args.security_keys, is_signed) {
        _ if error.metadata.contains_key(Consequence::UncoveredKeys.name()) => {
            error.next =
                advice!["add --existing-keys to cover them permanently; otherwise, ", error.next];
            error
        }
        (true, _) => advise_keys(error, "security key"),
        (false, true) => advise_keys(error, "signing key"),
        (false, false) => error,
    })?;

    for warning in answer.warning.lines().filter(|line| Some(*line) != early_warning) {
        crate::io::output::warn(warning);
    }
    let mut text = text(&args.scope, &answer);
    match (answer.uncovered_keys.unwrap_or_default(), args.existing_keys) {
        (0, _) => {}
        (keys, true) => {
            text +=
                &format!("\nexisting keys that will get this policy in the background: {keys}\n")
        }
        (keys, false) => {
            text += &format!("\nexisting keys that this policy does not cover: {keys}\n")
        }
    }
    let mut json = json(&answer);
    json["uncovered_keys"] = answer.uncovered_keys.into();
    Ok(CommandOutput::new(json, text))
}

/// Puts the likeliest remedy first if a policy that requires this `kind` of key has too few approvers.
fn advise_keys(mut error: Error, kind: &str) -> Error {
    if error.reason == Reason::PolicyInvalid && error.metadata.contains_key("role") {
        error.next = advice![
            format!("register a {kind} for each approver: "),
            AddCredential,
            "; if too few principals have the role, bind it: ",
            BindRole,
            "; for an instance or a key, accept approvers who are newer than its policy: ",
            AcceptApprovers
        ];
    }
    error
}

/// Returns the warning that a policy needs in a scope with KMIP objects.
pub(crate) fn object_warning(preset: &str, actions: &[String]) -> Option<&'static str> {
    use conclave_core::approvals::policy::CoveredActions;
    let named =
        |_| CoveredActions::Actions(actions.iter().filter_map(|it| it.parse().ok()).collect());
    preset.parse().map_or_else(named, CoveredActions::Preset).object_warning()
}

pub(crate) fn shown(scope: &str, answer: &v1::ApprovalPolicyAnswer) -> CommandOutput {
    CommandOutput::new(json(answer), text(scope, answer))
}

fn json(answer: &v1::ApprovalPolicyAnswer) -> Value {
    change_json!(answer, "policy": answer.policy.as_ref().map(policy_json))
}

fn text(scope: &str, answer: &v1::ApprovalPolicyAnswer) -> String {
    match &answer.policy {
        Some(policy) => list_text(std::slice::from_ref(policy)),
        None => format!("{scope} has no approval policy of its own"),
    }
}

fn policy_json(policy: &v1::ApprovalPolicy) -> Value {
    json!({
        "scope": policy.scope,
        "preset": text_json(&policy.preset),
        "operations": policy.actions,
        "approvers": policy.approvers,
        "role": policy.role,
        "ttl_s": policy.life_s,
        "signed": policy.signed,
        "security_keys": policy.security_keys,
        "passkeys": policy.passkeys,
        "groups": policy.groups,
        "grant": (policy.grant_uses > 0).then(|| json!({"uses": policy.grant_uses, "for_s": policy.grant_for_s})),
        "exclusive": policy.exclusive,
    })
}

fn list_text(policies: &[v1::ApprovalPolicy]) -> String {
    let rows = policies.iter().map(|policy| {
        let what =
            if policy.preset.is_empty() { policy.actions.join(",") } else { policy.preset.clone() };
        let missing = policy.missing_approvers;
        let notes = [
            policy.signed.then(|| "signed".to_owned()),
            policy.security_keys.then(|| "security keys".to_owned()),
            policy.passkeys.then(|| "passkeys".to_owned()),
            (!policy.groups.is_empty())
                .then(|| format!("one each from {}", policy.groups.join(" and "))),
            policy.exclusive.then(|| "exclusive".to_owned()),
            (policy.grant_uses > 0).then(|| {
                format!(
                    "grants {} in {}",
                    counted(policy.grant_uses.into(), "signature"),
                    seconds_text(policy.grant_for_s)
                )
            }),
            (missing > 0).then(|| format!("approvers missing: {missing}")),
        ];
        [
            policy.shown_scope().to_owned(),
            what,
            policy.approvers.to_string(),
            policy.role.clone(),
            seconds_text(policy.life_s),
            notes.into_iter().flatten().collect::<Vec<_>>().join(", "),
        ]
    });
    table::table(["SCOPE", "REQUIRED FOR", "APPROVERS", "ROLE", "TTL", ""], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_has_its_stable_json_fields() {
        let policy = v1::ApprovalPolicy {
            scope: "instance:shop".to_owned(),
            preset: "dual-delete".to_owned(),
            actions: Vec::new(),
            approvers: 2,
            role: "Manager".to_owned(),
            life_s: 604_800,
            signed: false,
            ..Default::default()
        };
        assert_eq!(
            policy_json(&policy),
            json!({"scope": "instance:shop", "preset": "dual-delete", "operations": [],
                "approvers": 2, "role": "Manager", "ttl_s": 604_800, "signed": false, "security_keys": false, "passkeys": false, "groups": [],
                "grant": null, "exclusive": false})
        );
        assert_eq!(
            list_text(&[policy]),
            "SCOPE          REQUIRED FOR  APPROVERS  ROLE     TTL\n\
             instance:shop  dual-delete   2          Manager  7d\n"
        );
    }
}
