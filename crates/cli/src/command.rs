//! The top-level CLI commands that this crate implements.

use crate::access::{issuer, principal, role, token};
use crate::approvals::{self, policy};
use crate::instances::{self, key_ring};
use crate::{audit, completions, crypto, events, keys, migrate, operator, pki, status};
use clap::Subcommand;

/// A verb and its arguments.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Show how many node failures the cluster can survive, whether it is sealed, and its nodes
    Status(status::StatusArgs),
    /// Initialise, unseal and seal the cluster
    #[command(subcommand)]
    Operator(operator::OperatorSubcommand),
    /// Create instances, the administrative boundary around keys, and set their policies
    #[command(subcommand)]
    Instance(instances::InstanceSubcommand),
    /// Create, list and delete the key rings of an instance
    #[command(subcommand)]
    KeyRing(key_ring::KeyRingSubcommand),
    /// Create keys and manage their lifecycle
    #[command(subcommand)]
    Key(keys::KeySubcommand),
    #[command(flatten)]
    #[allow(missing_docs, reason = "its variants are the verbs")]
    Crypto(crypto::CryptoSubcommand),
    /// Create and list principals, and manage their groups
    #[command(subcommand)]
    Principal(principal::PrincipalSubcommand),
    /// Trust the JWTs of OpenID Connect issuers
    #[command(subcommand)]
    Issuer(issuer::IssuerSubcommand),
    /// Create, renew, list and revoke tokens
    #[command(subcommand)]
    Token(token::TokenSubcommand),
    /// Bind roles to principals and groups
    #[command(subcommand)]
    Role(role::RoleSubcommand),
    /// Require several people to agree before keys are destroyed
    #[command(subcommand)]
    Policy(policy::PolicySubcommand),
    /// Approve or reject what somebody else has requested
    #[command(subcommand)]
    Approval(approvals::ApprovalSubcommand),
    /// See who did what
    #[command(subcommand)]
    Audit(audit::AuditSubcommand),
    /// Have people and programs told when something happens
    #[command(subcommand)]
    Notify(events::NotifySubcommand),
    /// Create the certificate authority and the certificates of a cluster
    #[command(subcommand)]
    Pki(pki::PkiSubcommand),
    /// Measure the performance of the cluster and compare it with baselines
    Bench(conclave_bench::BenchArgs),
    /// Bring the data of an earlier release into a cluster
    #[command(subcommand)]
    Migrate(migrate::MigrateSubcommand),
    /// Print the completion script for a shell
    Completions(completions::CompletionsArgs),
}
