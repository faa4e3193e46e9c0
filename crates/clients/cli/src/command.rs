//! The top-level CLI commands that this crate implements.

use crate::access::{access_key, issuer, principal, role, token};
use crate::approvals::{self, policy};
use crate::command_line::completions;
use crate::instances::{self, key_ring};
use crate::{audit, crypto, erasure, events, keys, migrate, operator, pki, status};
use clap::Subcommand;

/// A verb and its arguments.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Show the health of the cluster
    ///
    /// The output says whether the cluster is sealed and how many node failures it can survive. It also lists the nodes
    /// and the alarms.
    Status(status::StatusArgs),
    /// Show your name, your roles and when your credential expires
    Whoami,
    /// Sign in to a cluster, and save its addresses and CA as a profile
    ///
    /// Later commands use the profile unless a flag or a variable names a CA or another address. Without ADDRESS, the command
    /// renews the login of --profile or of the default profile.
    ///
    /// If the cluster has single sign-on, you sign in with a browser. To use a token or a certificate instead, pass
    /// --token-file, or --client-cert and --client-key. The profile then remembers their paths.
    Login(crate::login::LoginArgs),
    /// Initialize and unseal the cluster, and manage its shares, nodes and backups
    ///
    /// Backups are under `conclave operator snapshot`. A ceremony is a procedure for which several custodians each use
    /// their share of the root key.
    #[command(subcommand)]
    Operator(operator::OperatorSubcommand),
    /// Manage instances (tenants), each with its own keys, key rings and policies
    #[command(subcommand)]
    Instance(instances::InstanceSubcommand),
    /// Manage key rings, which group keys so that one role binding covers them all
    #[command(subcommand)]
    KeyRing(key_ring::KeyRingSubcommand),
    /// Create keys and manage their lifecycle
    #[command(subcommand)]
    Key(keys::KeySubcommand),
    #[command(flatten)]
    #[allow(missing_docs, reason = "its variants are the verbs")]
    Crypto(crypto::CryptoSubcommand),
    /// Manage principals (people and applications), their groups and credentials
    #[command(subcommand)]
    Principal(principal::PrincipalSubcommand),
    /// Manage trusted OpenID Connect (OIDC) issuers
    #[command(subcommand)]
    Issuer(issuer::IssuerSubcommand),
    /// Create, renew, list and revoke tokens; also list and revoke access keys
    #[command(subcommand)]
    Token(token::TokenSubcommand),
    /// Create access keys for the AWS KMS API
    #[command(subcommand)]
    AccessKey(access_key::AccessKeySubcommand),
    /// Enroll KMIP clients, such as databases, hypervisors and storage systems
    #[command(subcommand)]
    Kmip(crate::kmip::KmipSubcommand),
    /// Grant roles to principals and groups, and check what they may do
    #[command(subcommand)]
    Role(role::RoleSubcommand),
    /// Manage approval policies, which require several people for an action
    ///
    /// An approval policy makes an action, such as deleting a key, wait until enough people have approved it with
    /// `conclave approval approve`.
    ///
    /// To set the rotation, limits or deletion periods of keys, use `conclave key update` or `conclave instance update`.
    #[command(subcommand)]
    Policy(policy::PolicySubcommand),
    /// Review, approve or reject requests that wait for approval
    ///
    /// A command that an approval policy covers creates an approval request, prints its ID and exits with code 4. Other
    /// people then approve that ID.
    #[command(subcommand)]
    Approval(approvals::ApprovalSubcommand),
    /// Search, export and verify the audit log
    #[command(subcommand)]
    Audit(audit::AuditSubcommand),
    /// List and verify the receipts that nodes sign after erasing a purged key
    #[command(subcommand)]
    Erasure(erasure::ErasureSubcommand),
    /// Keep keys and access in a file, and apply it with one approval
    ///
    /// A key, key ring or instance that the manifest leaves out is never deleted, and a setting keeps its value.
    Manifest(crate::manifest::ManifestArgs),
    /// Manage email and webhook notifications
    #[command(subcommand)]
    Notify(events::NotifySubcommand),
    /// Set up the hosts of a cluster from one file
    #[command(subcommand)]
    Setup(crate::setup::SetupSubcommand),
    /// Create the certificate authority (CA) and the TLS certificates of a cluster
    #[command(subcommand)]
    Pki(pki::PkiSubcommand),
    /// Copy keys from Vault or a KMIP server, or convert old data
    #[command(subcommand)]
    Migrate(migrate::MigrateSubcommand),
    /// Print the completion script for a shell
    Completions(completions::CompletionsArgs),
}
