//! `conclave operator …`.

mod certificates;
mod confirm_restore;
mod custodian;
mod diagnose;
mod drill;
mod given;
mod init;
mod members;
mod qr;
mod recover;
mod renew;
mod seal;
mod shares;
mod snapshot;
mod time;
mod unseal;

use clap::Subcommand;
use conclave_client::{Error, Reason};

use crate::globals::Globals;
use crate::offline::Offline;
use crate::output::Outcome;

/// Verbs of `operator`.
#[derive(Debug, Subcommand)]
pub enum OperatorVerb {
    /// Create the root key and its shares; the first unseal confirms them
    Init(init::InitArgs),
    /// Submit shares of the root key until the cluster is unsealed
    Unseal(unseal::UnsealArgs),
    /// Prove that a share is there and readable, without sending it
    Drill(drill::DrillArgs),
    /// Replace the root key and its shares: for other custodians, another threshold, or a lost share
    #[command(subcommand)]
    Rekey(renew::RekeyVerb),
    /// Replace the key that wraps all key material; the shares stay
    #[command(subcommand)]
    RotateWrappingKey(renew::RotateVerb),
    /// Let custodians stand in for an Administrator or for approvers who are gone, after a public delay
    #[command(subcommand)]
    Recover(recover::RecoverVerb),
    /// Seal the cluster: every node removes the keys from its memory
    Seal(seal::SealArgs),
    /// Change which nodes take part
    #[command(subcommand)]
    Members(members::MembersVerb),
    /// Save and check backups, and begin a new cluster from one
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotVerb),
    /// Begin a new cluster with the only data directory that is left, when most nodes are lost for good
    RecoverQuorum(snapshot::RecoverArgs),
    /// Let each node in --addr look at its machine and at the others, and say what to do
    Diagnose,
    /// Let each node in --addr read its certificate and the trusted authorities again
    Reload,
    /// Refuse a certificate that was stolen or lost
    RevokeCertificate(certificates::RevokeArgs),
    /// Put cluster time forward to the clocks of the nodes: keys that are due by then are destroyed
    AcceptTime(time::AcceptArgs),
    /// After a restore or recover-quorum, restart the timers that erase destroyed keys and purge closed instances
    ConfirmRestore(confirm_restore::ConfirmArgs),
}

pub(crate) async fn run(verb: OperatorVerb, globals: &Globals, offline: Offline) -> Outcome {
    match verb {
        OperatorVerb::Init(args) => init::run(args, globals).await,
        OperatorVerb::Unseal(args) => unseal::run(&args, globals, offline).await,
        OperatorVerb::Drill(args) => drill::run(&args, globals, offline).await,
        OperatorVerb::Rekey(verb) => renew::rekey(verb, globals, offline).await,
        OperatorVerb::RotateWrappingKey(verb) => renew::rotate(verb, globals, offline).await,
        OperatorVerb::Recover(verb) => recover::run(verb, globals, offline).await,
        OperatorVerb::Seal(args) => seal::run(&args, globals).await,
        OperatorVerb::Members(verb) => members::run(verb, globals).await,
        OperatorVerb::Snapshot(verb) => snapshot::run(verb, globals, offline).await,
        OperatorVerb::RecoverQuorum(args) => snapshot::recover_quorum(args, offline).await,
        OperatorVerb::Diagnose => diagnose::run(globals).await,
        OperatorVerb::Reload => certificates::reload(globals).await,
        OperatorVerb::RevokeCertificate(args) => certificates::revoke(&args, globals).await,
        OperatorVerb::AcceptTime(args) => time::accept(&args, globals).await,
        OperatorVerb::ConfirmRestore(args) => confirm_restore::run(&args, globals).await,
    }
}

/// Returns the Ctrl-C error for operator commands that cannot simply be retried with the same request id.
pub(crate) fn interruption(verb: &OperatorVerb) -> Option<Error> {
    let (message, next) = match verb {
        OperatorVerb::Init(_) => (
            "interrupted; shares may have been created that nobody has saved",
            "run `conclave operator init` again: it invalidates all earlier shares, unless a \
             first unseal has confirmed them",
        ),
        OperatorVerb::Unseal(_) => (
            "interrupted; a share that was already sent may have been counted",
            "check `conclave status`, and give the share again: it is never counted twice",
        ),
        OperatorVerb::RecoverQuorum(_) => (
            "interrupted; the data directory may be half made ready",
            "run `conclave operator recover-quorum` again before the node is started",
        ),
        OperatorVerb::Rekey(_) | OperatorVerb::RotateWrappingKey(_) | OperatorVerb::Recover(_) => (
            "interrupted; what was already sent may have been counted, and the ceremony goes on",
            "`conclave status` says how far it is and what to do; a share is never counted twice",
        ),
        OperatorVerb::Drill(_) => (
            "interrupted; the drill may not have been counted",
            "run `conclave operator drill` again",
        ),
        OperatorVerb::Seal(_)
        | OperatorVerb::Snapshot(_)
        | OperatorVerb::Members(_)
        | OperatorVerb::Diagnose
        | OperatorVerb::Reload
        | OperatorVerb::RevokeCertificate(_)
        | OperatorVerb::ConfirmRestore(_)
        | OperatorVerb::AcceptTime(_) => return None,
    };
    Some(Error::new(Reason::Interrupted, message, next))
}

/// Returns the error for a replayed request whose secret (`what`) was returned only in the first response.
fn shown_once(what: &str) -> Error {
    let text = format!("this request has already made the {what}, which is shown only once");
    Error::new(Reason::AlreadyExists, text, "make another one: leave out --request-id")
}

/// Formats the seal state of each member as text: `node 1 unsealed, node 2 unreachable`.
fn members_text(members: &[conclave_client::v1::MemberSeal]) -> String {
    let one = |member: &conclave_client::v1::MemberSeal| {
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
fn members_json(members: &[conclave_client::v1::MemberSeal]) -> Vec<serde_json::Value> {
    let one = |member: &conclave_client::v1::MemberSeal| serde_json::json!({"id": member.id, "sealed": member.sealed, "why": crate::values::text_json(&member.why)});
    members.iter().map(one).collect()
}
