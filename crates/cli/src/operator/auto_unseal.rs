//! `conclave operator auto-unseal …`.

use super::custodian::CustodianClient;
use super::share_input::ShareInputArgs;
use crate::error::CliError;
use crate::error_advice::with_cli_names;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{self, CliResult, CommandOutput, change_json};
use crate::io::value_formats::{counted, time_or_empty};
use crate::offline::OfflineRunner;
use crate::status::auto_unseal::{self, device_of};
use clap::{ArgGroup, Args, Subcommand};
use conclave_client::v1;
use conclave_core::health::alarms::AlarmKind;
use conclave_core::machine::command::CustodianIntent;
use conclave_core::seal::auto_unseal::UnsealDevice;
use serde_json::{Value, json};

/// Verbs of `operator auto-unseal`.
#[derive(Debug, Subcommand)]
pub enum AutoUnsealSubcommand {
    /// Vote with a share to let nodes unseal themselves; it takes a threshold of votes. The share is not sent
    Enable(EnableArgs),
    /// Show the setting, the votes, and which nodes can unseal themselves
    Status,
    /// Make every node erase its stored keys, so that it needs custodians after a restart (Administrator)
    Disable {
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

/// Arguments of `auto-unseal enable`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("device").required(true).args(["tpm", "pkcs11"])))]
pub struct EnableArgs {
    /// Use each host's TPM 2.0, through systemd-creds
    #[arg(long)]
    tpm: bool,
    /// TPM registers whose values must be unchanged; 7 is the Secure Boot state
    #[arg(
        long,
        value_name = "PCR[,…]",
        value_delimiter = ',',
        default_value = "7",
        conflicts_with = "pkcs11"
    )]
    pcrs: Vec<u8>,
    /// Use the PKCS #11 token with this label. Each node's configuration names the module and the PIN file
    #[arg(long, value_name = "TOKEN_LABEL")]
    pkcs11: Option<String>,
    /// Label of the AES key on the token
    #[arg(long, value_name = "LABEL", default_value = "conclave", conflicts_with = "tpm")]
    key_label: String,
    #[command(flatten)]
    given: ShareInputArgs,
}

pub(super) async fn run(
    verb: AutoUnsealSubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    match verb {
        AutoUnsealSubcommand::Enable(args) => enable(args, globals, offline).await,
        AutoUnsealSubcommand::Status => Ok(report(&globals.client()?.status(None).await?)),
        AutoUnsealSubcommand::Disable { yes } => disable(yes, globals).await,
    }
}

async fn enable(args: EnableArgs, globals: &GlobalArgs, offline: OfflineRunner) -> CliResult {
    let device = match args.pkcs11 {
        Some(token) if token.starts_with('/') || token.ends_with(".so") => {
            return Err(CliError::usage(
                "--pkcs11 takes the label of a token, not the path of a module",
                "put the path in auto_unseal.pkcs11_module on each node",
            ));
        }
        Some(token) => UnsealDevice::Pkcs11 { token, key: args.key_label },
        None => UnsealDevice::Tpm { pcrs: args.pcrs.into_iter().collect() },
    };
    device.check().map_err(|rule| CliError::usage(&rule, "correct the option"))?;
    args.given.check()?;
    let custodian = CustodianClient::new(globals, offline)?;
    output::note(&format!(
        "You are voting for auto-unseal by {device}. Whoever controls a node's host and that device will be able \
         to open every key without custodians."
    ));
    if let Some(present) = custodian.seal().await?.auto_unseal.as_ref().map(device_of)
        && present != device
    {
        output::note(&format!(
            "This replaces {present}: the deciding vote erases the keys that the nodes have stored under it. Restart no \
             node until `conclave operator auto-unseal status` shows it as ready."
        ));
    }
    let submit = async |share| {
        let intent = CustodianIntent::EnableAutoUnseal(device.clone());
        let index = custodian.sign(share, Some(intent)).await?.index;
        output::note(&format!("share {index} has voted"));
        Ok(false)
    };
    args.given.submit_each(submit).await?;
    Ok(report(&custodian.client.status(None).await?))
}

async fn disable(yes: bool, globals: &GlobalArgs) -> CliResult {
    let question = ConfirmationPrompt::new(yes, "operator auto-unseal disable")?;
    let client = globals.client()?;
    let impact = "Every node will erase its stored keys. After a restart, only a threshold of shares will unseal \
         the cluster, so first check that the custodians still have theirs: conclave operator drill";
    question.ask(impact).await?;
    let request = v1::DisableAutoUnsealRequest { request_id: globals.request_id() };
    let answer = client.disable_auto_unseal(request).await?;
    Ok(CommandOutput::new(change_json!(answer), "auto-unseal is disabled"))
}

fn report(status: &v1::StatusAnswer) -> CommandOutput {
    let seal = status.seal.clone().unwrap_or_default();
    let mut lines = vec![auto_unseal::text(&seal).unwrap_or("auto-unseal is disabled".to_owned())];
    lines.extend(pending_votes(&seal));
    let mut nodes = Vec::new();
    if seal.auto_unseal.is_some() {
        for node in &status.nodes {
            let (state, problem) = node_state(status, node);
            lines.push(format!("node {}: {}", node.id, problem.as_deref().unwrap_or(state)));
            nodes.push(json!({"id": node.id, "state": state, "problem": problem}));
        }
        if status.short_form {
            lines.push(
                "next: check the nodes, with a token: conclave operator auto-unseal status"
                    .to_owned(),
            );
        }
    }
    let mut json = auto_unseal::json(&seal);
    json["nodes"] = Value::Array(nodes);
    CommandOutput::new(json, lines.join("\n"))
}

/// Describes the votes for each device that has not reached the threshold.
fn pending_votes(seal: &v1::SealStatus) -> Vec<String> {
    let mut votes: Vec<_> = seal.auto_unseal_votes.iter().collect();
    let device =
        |vote: &v1::AutoUnsealVote| vote.device.as_ref().map(|it| device_of(it).to_string());
    votes.sort_by_key(|vote| (device(vote), vote.expires_at.map(|at| at.seconds)));
    let describe = |votes: &[&v1::AutoUnsealVote]| {
        let (have, needed) = (votes.len() as u64, u64::from(seal.threshold));
        format!(
            "{have} of {needed} votes for {} (shares: {})\n  next: {} must run the same command by {}",
            device(votes[0]).unwrap_or_default(),
            votes.iter().map(|vote| vote.index.to_string()).collect::<Vec<_>>().join(", "),
            counted(needed.saturating_sub(have), "more custodian"),
            time_or_empty(votes[0].expires_at),
        )
    };
    votes.chunk_by(|a, b| a.device == b.device).map(describe).collect()
}

/// Returns one word for a node's state, and an explanation if somebody must act.
fn node_state(status: &v1::StatusAnswer, node: &v1::NodeStatus) -> (&'static str, Option<String>) {
    let mut alarms = status.cluster.iter().flat_map(|cluster| &cluster.alarms);
    let alarm =
        alarms.find(|it| it.node == node.id && it.kind == AlarmKind::AutoUnsealFails.as_str());
    match (node.sealed, alarm) {
        (None, _) => ("unreachable", None),
        (_, Some(alarm)) => {
            ("failing", Some(format!("{}\n  next: {}", alarm.text, with_cli_names(&alarm.next))))
        }
        _ if node.can_auto_unseal == Some(true) => ("ready", None),
        (Some(false), _) => ("storing", None),
        (Some(true), _) => {
            let why = "sealed. Unless it is still starting, it has no current keys: it is new, was sealed by an \
                 Administrator, missed a new wrapping key, or could not store its keys before the restart\n  next: conclave operator unseal";
            ("sealed", Some(why.to_owned()))
        }
    }
}
