//! The top-level CLI commands that this crate implements.

use crate::access::{access_key, issuer, principal, role, token};
use crate::approvals::{self, policy};
use crate::command_line::{completions, man_pages};
use crate::instances::{self, key_ring};
use crate::{audit, crypto, erasure, events, keys, migrate, operator, pki, status};
use clap::Subcommand;

/// A verb and its arguments.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Show how many node failures the cluster can survive, whether it is sealed, and its nodes
    Status(status::StatusArgs),
    /// Operate the cluster: initialize, unseal, seal, rekey, manage members and backups
    #[command(subcommand)]
    Operator(operator::OperatorSubcommand),
    /// Create instances (tenants) and set their policies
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
    /// Manage principals, their groups and their credentials
    #[command(subcommand)]
    Principal(principal::PrincipalSubcommand),
    /// Manage trusted OpenID Connect (OIDC) issuers
    #[command(subcommand)]
    Issuer(issuer::IssuerSubcommand),
    /// Create, renew, list and revoke tokens
    #[command(subcommand)]
    Token(token::TokenSubcommand),
    /// Create, list and revoke access keys for the AWS KMS API
    #[command(subcommand)]
    AccessKey(access_key::AccessKeySubcommand),
    /// Bind roles to principals and groups
    #[command(subcommand)]
    Role(role::RoleSubcommand),
    /// Manage approval policies, which require several people for operations such as key deletion
    #[command(subcommand)]
    Policy(policy::PolicySubcommand),
    /// Review, approve or reject approval requests
    #[command(subcommand)]
    Approval(approvals::ApprovalSubcommand),
    /// Search, export and verify the audit log
    #[command(subcommand)]
    Audit(audit::AuditSubcommand),
    /// List and verify the receipts with which nodes attest that they have erased purged keys
    #[command(subcommand)]
    Erasure(erasure::ErasureSubcommand),
    /// Manage email and webhook notifications
    #[command(subcommand)]
    Notify(events::NotifySubcommand),
    /// Create the certificate authority and the certificates of a cluster
    #[command(subcommand)]
    Pki(pki::PkiSubcommand),
    /// Measure the performance of the cluster and compare it with baselines
    Bench(conclave_bench::BenchArgs),
    /// Migrate data from an earlier release, or keys from Vault
    #[command(subcommand)]
    Migrate(migrate::MigrateSubcommand),
    /// Print the completion script for a shell
    Completions(completions::CompletionsArgs),
    /// Write a man page for each command
    ManPages(man_pages::ManPagesArgs),
}
