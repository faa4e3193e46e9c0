//! `conclave operator …`.

mod accept_clock_jump;
mod auto_unseal;
mod certificates;
mod confirm_restore;
mod custodian;
mod custodian_recovery;
mod diagnose;
mod init;
mod members;
mod qr;
mod rekey_and_rotate;
mod seal;
mod share_drill;
mod share_input;
mod share_output;
mod snapshot;
mod unseal;
mod upcoming;

use clap::Subcommand;
use conclave_client::{Error, Reason};

use crate::globals::GlobalArgs;
use crate::io::output::CliResult;
use crate::io::value_formats::text_json;
use crate::offline::OfflineRunner;
use conclave_client::v1::MemberSeal;
use serde_json::json;
use std::path::PathBuf;

/// Verbs of `operator`.
#[derive(Debug, Subcommand)]
pub enum OperatorSubcommand {
    /// Create the root key and its shares; the first unseal confirms them
    Init(init::InitArgs),
    /// Submit shares of the root key until the cluster is unsealed
    Unseal(unseal::UnsealArgs),
    /// Let nodes unseal themselves with a TPM or a PKCS #11 token
    #[command(subcommand)]
    AutoUnseal(auto_unseal::AutoUnsealSubcommand),
    /// Check that a share is intact and valid, without sending it to the cluster
    Drill {
        /// File containing the share, or `-` for stdin [default: prompt for the share, with input hidden]
        #[arg(long, value_name = "FILE")]
        share_file: Option<PathBuf>,
    },
    /// Replace the root key and its shares, to change custodians or the threshold, or after a share is lost
    #[command(subcommand)]
    Rekey(rekey_and_rotate::RekeySubcommand),
    /// Replace the key that wraps all key material; the shares do not change
    #[command(subcommand)]
    RotateWrappingKey(rekey_and_rotate::RotateWrappingKeySubcommand),
    /// Use shares to regain Administrator access or override missing approvals, after a 24-hour delay
    #[command(subcommand)]
    Recover(custodian_recovery::RecoverSubcommand),
    /// Seal the cluster: every node erases all keys from memory
    Seal {
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// List, add, promote and remove cluster members, or transfer leadership
    #[command(subcommand)]
    Members(members::MembersSubcommand),
    /// Save, schedule, verify and restore backups
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotSubcommand),
    /// Create a new cluster from a surviving node's data directory after quorum is permanently lost
    RecoverQuorum(snapshot::RecoverQuorumArgs),
    /// Run host and peer checks on each node in --addr, and suggest fixes
    Diagnose,
    /// List what will expire or run out, each with the command that prevents it
    Upcoming(upcoming::UpcomingArgs),
    /// Reload the TLS certificate and trusted CAs on each node in --addr, and check its auto-unseal device
    Reload,
    /// Permanently revoke a lost or stolen certificate
    RevokeCertificate(certificates::RevokeArgs),
    /// Accept a clock jump: advance cluster time to the nodes' clocks, destroying any keys that are due by then
    AcceptTime {
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// After a restore or recover-quorum, restart the timers that erase destroyed keys and purge closed instances
    ConfirmRestore {
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

pub(crate) async fn run(
    verb: OperatorSubcommand,
    globals: &GlobalArgs,
    offline: OfflineRunner,
) -> CliResult {
    match verb {
        OperatorSubcommand::Init(args) => init::run(args, globals).await,
        OperatorSubcommand::Unseal(args) => unseal::run(&args, globals, offline).await,
        OperatorSubcommand::AutoUnseal(verb) => auto_unseal::run(verb, globals, offline).await,
        OperatorSubcommand::Drill { share_file } => {
            share_drill::run(share_file, globals, offline).await
        }
        OperatorSubcommand::Rekey(verb) => rekey_and_rotate::rekey(verb, globals, offline).await,
        OperatorSubcommand::RotateWrappingKey(verb) => {
            rekey_and_rotate::rotate(verb, globals, offline).await
        }
        OperatorSubcommand::Recover(verb) => custodian_recovery::run(verb, globals, offline).await,
        OperatorSubcommand::Seal { yes } => seal::run(yes, globals).await,
        OperatorSubcommand::Members(verb) => members::run(verb, globals).await,
        OperatorSubcommand::Snapshot(verb) => snapshot::run(verb, globals, offline).await,
        OperatorSubcommand::RecoverQuorum(args) => snapshot::recover_quorum(args, offline).await,
        OperatorSubcommand::Diagnose => diagnose::run(globals).await,
        OperatorSubcommand::Upcoming(args) => upcoming::run(&args, globals).await,
        OperatorSubcommand::Reload => certificates::reload(globals).await,
        OperatorSubcommand::RevokeCertificate(args) => certificates::revoke(&args, globals).await,
        OperatorSubcommand::AcceptTime { yes } => accept_clock_jump::accept(yes, globals).await,
        OperatorSubcommand::ConfirmRestore { yes } => confirm_restore::run(yes, globals).await,
    }
}

/// Returns the Ctrl-C error for operator commands that cannot simply be retried with the same request id.
pub(crate) fn interruption(verb: &OperatorSubcommand) -> Option<Error> {
    let (message, next) = match verb {
        OperatorSubcommand::Init(_) => (
            "interrupted; shares may have been created but not saved",
            "run `conclave operator init` again; this invalidates all earlier shares, unless a \
             first unseal has already confirmed them",
        ),
        OperatorSubcommand::Unseal(_) => (
            "interrupted; a share that was already sent may have been counted",
            "check `conclave status`, then submit the share again; a share is never counted twice",
        ),
        OperatorSubcommand::RecoverQuorum(_) => (
            "interrupted; the data directory may be only partly recovered",
            "run `conclave operator recover-quorum` again before starting the node",
        ),
        OperatorSubcommand::AutoUnseal(auto_unseal::AutoUnsealSubcommand::Enable(_))
        | OperatorSubcommand::Rekey(_)
        | OperatorSubcommand::RotateWrappingKey(_)
        | OperatorSubcommand::Recover(_) => (
            "interrupted; the ceremony continues, and a share that was already used may have been counted",
            "run `conclave status` to see the progress and the next step; a share is never counted twice",
        ),
        OperatorSubcommand::Drill { .. } => (
            "interrupted; the drill may not have been recorded",
            "run `conclave operator drill` again",
        ),
        OperatorSubcommand::Seal { .. }
        | OperatorSubcommand::AutoUnseal(_)
        | OperatorSubcommand::Snapshot(_)
        | OperatorSubcommand::Members(_)
        | OperatorSubcommand::Diagnose
        | OperatorSubcommand::Upcoming(_)
        | OperatorSubcommand::Reload
        | OperatorSubcommand::RevokeCertificate(_)
        | OperatorSubcommand::ConfirmRestore { .. }
        | OperatorSubcommand::AcceptTime { .. } => return None,
    };
    Some(Error::new(Reason::Interrupted, message, next))
}

/// Returns the error for a replayed request whose secret (`what`) was returned only in the first response.
fn shown_once(what: &str) -> Error {
    let text =
        format!("the {what} was already created with this request ID and cannot be shown again");
    Error::new(
        Reason::AlreadyExists,
        text,
        "to create a new one, run the command without --request-id",
    )
}

/// Formats the seal state of each member as text: `node 1 unsealed, node 2 unreachable`.
fn members_text(members: &[MemberSeal]) -> String {
    let one = |member: &MemberSeal| {
        let seal = match member.sealed {
            Some(true) => "sealed",
            Some(false) => "unsealed",
            None => "unreachable",
        };
        format!("node {} {seal}", member.id)
    };
    members.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// Formats the seal state of each member as JSON; `sealed` is `null` for an unreachable member.
fn members_json(members: &[MemberSeal]) -> Vec<serde_json::Value> {
    let one = |member: &MemberSeal| json!({"id": member.id, "sealed": member.sealed, "why": text_json(&member.why)});
    members.iter().map(one).collect()
}
