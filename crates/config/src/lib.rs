//! Node configuration: one TOML file, in which each field can be overridden by an environment variable.
//!
//! `api.listen` in the file is `CONCLAVE__API__LISTEN` in the environment. Unknown fields are rejected, with the
//! closest known name as a hint. Relative paths are resolved against the process's working directory.
//!
//! Reading order: [`Config`] (the settings), [`declare`] (the macro that declares them), [`schema`] (allowed values),
//! [`values`] (their types), [`merge_sources`] (merges file and environment into one table), [`spelling`] (other spellings of values),
//! [`cross_field_checks`] (cross-field rules).

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod cross_field_checks;
mod declare;
mod error;
mod merge_sources;
mod schema;
mod spelling;
mod values;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use conclave_formats::text::InputText;

use conclave_service::limits::DEFAULT_ERASURE_INTERVAL_S;
use declare::settings;
pub use error::ConfigErrors;
use schema::{ConfigField, ValueKind};
use serde::{Deserialize, Serialize};
pub use values::{
    AllowedDestination, AuditDurabilityMode, AuditSinkAddress, AuditSinkFilter, ErasedBackups,
    IpNetwork, LogFormat, SmtpTls,
};

/// The cap on the default number of API worker threads. `api.workers` may exceed it.
const MAX_DEFAULT_WORKERS: usize = 4;

settings! {
    /// The whole configuration of a node.
    pub struct Config {
        /// The cluster's name and how this node bootstraps or joins it.
        pub cluster: ClusterConfigSection,
        /// This node's id and data directory.
        pub node: NodeConfigSection,
        /// The listener for clients.
        pub api: ApiListenerConfig,
        /// The listener for the other members.
        pub peer: PeerListenerConfig,
        /// The loopback listener for health probes and metrics.
        pub local: HealthListenerConfig,
        /// The listener for Prometheus on another host.
        pub metrics: MetricsListenerConfig,
        /// The node's TLS certificate, private key and trusted CA.
        pub tls: TlsFilesConfig,
        /// Web console settings.
        pub console: ConsoleConfig,
        /// The IBM Key Protect front end.
        pub key_protect: KeyProtectConfig,
        /// The Vault transit front end.
        pub transit: TransitConfig,
        /// The AWS KMS front end.
        pub aws_kms: AwsKmsConfig,
        /// The Connect/JSON front end.
        pub json: JsonConfig,
        /// The format and level of log output, which goes to standard error.
        pub log: LoggingConfig,
        /// How a node that has restarted is unsealed.
        pub seal: UnsealConfig,
        /// How this host reaches its TPM or PKCS #11 token.
        pub auto_unseal: AutoUnsealConfig,
        /// Request rate limits.
        pub limits: RateLimitConfig,
        /// Audit log retention, durability and sinks.
        pub audit: AuditLogConfig,
        /// How purged keys are erased from the node's files.
        pub erasure: ErasureConfig,
        /// Webhook and email notification settings.
        pub notice: NotificationConfig,
        /// Raft timing settings.
        pub raft: RaftTimingConfig,
        /// Development-only settings.
        pub development: DevelopmentConfig,
    } with {
        /// The path of the file that this configuration was loaded from.
        file: PathBuf,
    }

    /// The `[cluster]` configuration section: the cluster's name and how this node bootstraps or joins it.
    pub struct ClusterConfigSection {
        /// Name of the cluster, as in its certificates: 1 to 63 of `a-z 0-9 -`. Required.
        pub name: String => ClusterName,
        /// The cluster's initial members, identical on all nodes. After the first start the membership is part of the
        /// replicated state, and this list only says where to look for members that have moved. Default: none, which is
        /// sufficient for a node that has been started before.
        pub initial_members: Vec<InitialMember> = Vec::new() => Members,
        /// The API address (`HOST:PORT`) of a running cluster's node, through which this node joins. Afterwards the node
        /// asks there for the members' addresses whenever it reaches no quorum. Default: none.
        pub join: Option<String> = None => HostPort,
        /// The file that holds the join token. It is used once and can then be deleted. Default: none.
        pub join_token_file: Option<PathBuf> = None => Path,
        /// Names of the operators whose certificates may initialise the cluster. Default: empty, which allows any
        /// operator certificate issued by the cluster's CA.
        pub operators: Vec<String> = Vec::new() => OperatorNames,
    }

    /// One element of `cluster.initial_members`.
    #[derive(PartialEq, Eq, Serialize)]
    pub struct InitialMember {
        /// The member's `node.id`.
        pub id: u32 => NODE_ID,
        /// The address at which the other members reach this member, `HOST:PORT`.
        pub peer: String => HostPort,
        /// The address at which clients reach this member, `HOST:PORT`.
        pub api: String => HostPort,
    }

    /// The `[node]` configuration section: this node's id and data directory.
    pub struct NodeConfigSection {
        /// The node's id within the cluster, starting at 1. Must match its certificate. Required.
        pub id: u32 => NODE_ID,
        /// The directory for all durable data. Created at the first start with owner-only permissions; its parent must
        /// exist. Required.
        pub data_dir: PathBuf => Path,
    }

    /// The `[api]` configuration section: the listener for clients.
    pub struct ApiListenerConfig {
        /// Where to listen for clients, `IP:PORT`. Default: `0.0.0.0:7400`.
        pub listen: String = "0.0.0.0:7400".to_owned() => Listen,
        /// Where clients reach this node, `HOST:PORT`. Default: this node's entry in
        /// `cluster.initial_members`, else `api.listen`.
        pub advertise: Option<String> = None => HostPort,
        /// Threads that serve clients, each with a runtime of its own; 1 to 64. Default: one for each
        /// core, at most 4.
        pub workers: Option<usize> = None => Number(1, 64),
        /// Proxies that are trusted to report the client's address, in `X-Forwarded-For` or with the PROXY protocol.
        /// Default: none.
        pub trusted_proxies: Vec<IpNetwork> = Vec::new() => Networks,
    }

    /// The `[peer]` configuration section: the listener for other cluster members.
    pub struct PeerListenerConfig {
        /// Where to listen for the other members, `IP:PORT`. Default: `0.0.0.0:7401`.
        pub listen: String = "0.0.0.0:7401".to_owned() => Listen,
        /// Where the other members reach this node, `HOST:PORT`. Default: this node's entry in
        /// `cluster.initial_members`, else `peer.listen`.
        pub advertise: Option<String> = None => HostPort,
        /// Ids of nodes with which this node exchanges no messages. Use it to isolate a compromised node until that
        /// node is removed. Re-read on every reload. Default: none.
        pub refuse: BTreeSet<u32> = BTreeSet::new() => NodeIds,
    }

    /// The `[local]` configuration section: the loopback listener for health probes and metrics.
    pub struct HealthListenerConfig {
        /// Where `/healthz`, `/readyz` and `/metrics` are served in plain HTTP: a loopback address, `IP:PORT`.
        /// Default: `127.0.0.1:7402`.
        pub listen: String = "127.0.0.1:7402".to_owned() => Loopback,
    }

    /// The `[metrics]` configuration section: the listener for Prometheus on another host.
    pub struct MetricsListenerConfig {
        /// Where `/metrics` is served over TLS, `IP:PORT`. Default: none, which leaves only `local.listen`.
        pub listen: Option<String> = None => Listen,
        /// Whether a client needs a principal's or an operator's certificate. Default: true.
        pub require_client_cert: bool = true => Flag,
    }

    /// The `[tls]` configuration section: the node's certificate, private key and trusted CA.
    pub struct TlsFilesConfig {
        /// The node's certificate in PEM, followed by any intermediate certificates. Its SAN must include
        /// `conclave://CLUSTER/node/N`. Required.
        pub cert: PathBuf => Path,
        /// The private key of the certificate, PEM, mode 0600. Required.
        pub key: PathBuf => Path,
        /// The cluster's CA certificate in PEM, which is the only trust root for both clients and peers. Required.
        pub ca: PathBuf => Path,
        /// Whether the node reloads the three files within seconds after one of them has changed. Default: false.
        pub reload_on_change: bool = false => Flag,
    }

    /// The `[console]` configuration section: the web console.
    pub struct ConsoleConfig {
        /// Whether the node serves the web console at `/console` on `api.listen`. A development cluster also serves it
        /// on `local.listen`, without TLS. Default: false.
        pub enabled: bool = false => Flag,
        /// The console's URL in mails. Default: `/console` at `api.advertise`, if the console is enabled.
        pub url: Option<String> = None => Url,
        /// The name of the issuer through which users can sign in. Its audience is the console's client ID. Default: none.
        pub sso_issuer: Option<String> = None => Text,
        /// The file that holds the client secret, if the provider requires one. Default: none.
        pub sso_client_secret_file: Option<PathBuf> = None => Path,
        /// Scopes to request besides `openid`, separated by spaces. Default: none.
        pub sso_scopes: Option<String> = None => Text,
    }

    /// The `[key_protect]` configuration section: the IBM Key Protect front end.
    pub struct KeyProtectConfig {
        /// Whether the node serves the IBM Key Protect API on `api.listen`. Default: true.
        pub enabled: bool = true => Flag,
    }

    /// The `[transit]` configuration section: the Vault transit front end.
    pub struct TransitConfig {
        /// Whether the node serves the API of Vault's transit engine under `/v1/` on `api.listen`. Default: true.
        pub enabled: bool = true => Flag,
    }

    /// The `[aws_kms]` configuration section: the AWS KMS front end.
    pub struct AwsKmsConfig {
        /// Whether the node serves the API of AWS KMS on `api.listen`. Default: true.
        pub enabled: bool = true => Flag,
    }

    /// The `[json]` configuration section: the Connect/JSON front end.
    pub struct JsonConfig {
        /// Whether the node accepts Connect calls with JSON bodies on `api.listen`. Default: true.
        pub enabled: bool = true => Flag,
    }

    /// The `[log]` configuration section: the format and level of log output.
    pub struct LoggingConfig {
        /// `json` (one object a line) or `text`. Default: `json`.
        pub format: LogFormat = LogFormat::Json => OneOf(&["json", "text"]),
        /// `error`, `warn`, `info`, `debug` or `trace`. Default: `info`.
        pub level: String = "info".to_owned() => OneOf(&["error", "warn", "info", "debug", "trace"]),
    }

    /// The `[seal]` configuration section: how a restarted node is unsealed.
    pub struct UnsealConfig {
        /// Enables peer-assisted unseal: after a restart this node fetches the wrapping keys from an unsealed peer, and
        /// it also serves them to peers. Default: false, which means that custodians must unseal the node.
        pub readmission: bool = false => Flag,
        /// The maximum number of peer-assisted unseals per node and day; 1 to 10 000. Default: 3.
        pub readmissions_per_day: u32 = 3 => Number(1, 10_000),
    }

    /// The `[auto_unseal]` configuration section. It has no effect until custodians enable auto-unseal.
    pub struct AutoUnsealConfig {
        /// The socket of the helper that uses the device. If it does not exist, the node runs the helper as a child
        /// process. Default: `/run/conclave/unseal.sock`.
        pub helper_socket: PathBuf = "/run/conclave/unseal.sock".into() => Path,
        /// How long one use of the device may take, in seconds; 1 to 120. Default: 20.
        pub timeout_s: u64 = 20 => Number(1, 120),
        /// The TPM, as `systemd-creds --tpm2-device` takes it. Default: `auto`.
        pub tpm_device: String = "auto".to_owned() => Text,
        /// The shared library of the PKCS #11 module. Default: none.
        pub pkcs11_module: Option<PathBuf> = None => Path,
        /// The file that holds the token's user PIN. Default: none.
        pub pkcs11_pin_file: Option<PathBuf> = None => Path,
    }

    /// The `[erasure]` configuration section: how purged keys are erased from the node's files.
    pub struct ErasureConfig {
        /// The minimum time between two erasure passes, in seconds; 1 to 86 400. Default: 600.
        pub every_s: u64 = DEFAULT_ERASURE_INTERVAL_S => Number(1, 86_400),
        /// What a pass does with the node's scheduled backups: `list` or `replace`. Default: `list`.
        pub backups: ErasedBackups = ErasedBackups::List => OneOf(&["list", "replace"]),
    }

    /// The `[limits]` configuration section: request rate limits.
    pub struct RateLimitConfig {
        /// The maximum requests per second from one IP address (IPv6: one /64 network); 0 to 1 000 000. Default: 0,
        /// which means no limit.
        pub calls_per_source: u32 = 0 => CALLS,
        /// The maximum requests per second from one principal, across all of its credentials; 0 to 1 000 000. Default:
        /// 0, which means no limit.
        pub calls_per_principal: u32 = 0 => CALLS,
    }

    /// The `[audit]` configuration section: audit log retention, durability and sinks.
    pub struct AuditLogConfig {
        /// The disk space limit for the data-plane audit log in `audit/`, in MiB; 64 to 1 048 576. The oldest records
        /// are deleted first. Default: 4 096, about 30 million records.
        pub keep_mib: u64 = 4_096 => Number(64, 1_048_576),
        /// How many days this node retains control-plane audit records; 30 to 36 500. Default: 400.
        pub keep_days: u64 = 400 => Number(30, 36_500),
        /// How durable an audit record must be before the response is sent: `written` (passed to the OS; a machine
        /// crash can lose the last 50 ms of records) or `synced` (on disk). Default: `written`.
        pub durability: AuditDurabilityMode = AuditDurabilityMode::Written => OneOf(&["written", "synced"]),
        /// External destinations to which audit records are forwarded. Default: none.
        pub sinks: Vec<AuditSinkConfig> = Vec::new() => Sinks,
    }

    /// An external destination for audit records: one element of `audit.sinks`.
    pub struct AuditSinkConfig {
        /// Identifies the sink in alarms and in the node's saved delivery state: 1 to 63 characters of `a-z 0-9 -`.
        pub name: String => ClusterName,
        /// The sink URL: `file:///PATH`, `syslog+unix:///PATH`, `syslog+{tcp,tls}://HOST:PORT` or `https://…`.
        pub to: AuditSinkAddress => SinkAddress,
        /// Which records to send: `all` (default), `changes` (control plane, same on every node) or `uses` (data
        /// plane).
        pub records: AuditSinkFilter = AuditSinkFilter::All => OneOf(&["all", "changes", "uses"]),
        /// A file with the authentication token for an HTTPS sink. Default: none.
        pub token_file: Option<PathBuf> = None => Path,
        /// The header that carries the token. Default: `Authorization`.
        pub token_header: String = "Authorization".to_owned() => HttpToken,
        /// The word before the token, such as `Splunk`. Default: `Bearer` in `Authorization`, none in other headers.
        pub token_scheme: Option<String> = None => HttpToken,
        /// The CA certificates (PEM) with which to verify a TLS or HTTPS sink. Default: the system's.
        pub ca_cert: Option<PathBuf> = None => Path,
        /// The client certificate (PEM) to present to a TLS or HTTPS sink. Default: none.
        pub client_cert: Option<PathBuf> = None => Path,
        /// The private key of `client_cert`. Default: none.
        pub client_key: Option<PathBuf> = None => Path,
    }

    /// The `[notice]` configuration section: webhook and email notifications.
    pub struct NotificationConfig {
        /// The allowlist of networks and hosts for webhooks, and of email domains for subscriptions. Default: empty,
        /// which disables webhooks.
        pub allow: Vec<AllowedDestination> = Vec::new() => Places,
        /// The mail server.
        pub smtp: SmtpConfig,
    }

    /// The `[notice.smtp]` configuration section: the mail server for email notifications.
    pub struct SmtpConfig {
        /// The host name of the mail server. Default: none, which disables email.
        pub host: Option<String> = None => Host,
        /// The mail server's port, 1 to 65 535. Default: 587.
        pub port: u16 = 587 => Number(1, 65_535),
        /// How the connection is encrypted: `starttls`, `tls` (implicit TLS) or `none`. Default: `starttls`.
        pub tls: SmtpTls = SmtpTls::Starttls => OneOf(&["starttls", "tls", "none"]),
        /// The sender address of emails. Required if `host` is set.
        pub from: Option<String> = None => Mail,
        /// The SMTP user name. Default: none, which sends mail without authentication.
        pub user: Option<String> = None => Text,
        /// The file that holds the SMTP password. Default: none.
        pub password_file: Option<PathBuf> = None => Path,
    }

    /// The `[raft]` configuration section: Raft timing.
    pub struct RaftTimingConfig {
        /// How often the leader sends a heartbeat, milliseconds, 10 to 10 000. Default: 250.
        pub heartbeat_ms: u64 = 250 => Number(10, 10_000),
        /// The election timeout, milliseconds, at least three heartbeats, at most 60 000. A leader is replaced after it
        /// has been silent for half of this, or for three heartbeats if that is longer. Default: 1 500.
        pub election_ms: u64 = 1_500 => Number(30, 60_000),
        /// After a whole-cluster outage, how long the nodes' wall clocks must agree before cluster time jumps forward
        /// to match them, in seconds; at most 604 800. Default: 3 600.
        pub settle_s: u64 = 3_600 => Number(0, 604_800),
    }

    /// The `[development]` configuration section: settings that are unsafe for production.
    pub struct DevelopmentConfig {
        /// Allows features that are unsafe in production, such as an initial credential that never expires. Default:
        /// false.
        pub enabled: bool = false => Flag,
        /// Runs cluster time this many times faster than real time. Affects deletions, expiry dates and rotations,
        /// not credentials. The same on all nodes; other than 1 only with `enabled`. Default: 1.
        pub clock_rate: u32 = 1 => Number(1, 1_000_000),
    }
}

impl Config {
    /// Returns the URL of the console without a trailing slash, if there is one.
    pub fn console_url(&self) -> Option<String> {
        let own = self.console.enabled.then(|| format!("https://{}/console", self.api_advertise()));
        self.console.url.as_ref().map(|url| url.trim_end_matches('/').to_owned()).or(own)
    }

    /// Reads the file, applies environment overrides (`CONCLAVE__A__B`), and runs every check that needs no other file.
    ///
    /// # Errors
    /// Returns all problems found, each with the allowed values and a suggested fix.
    pub fn load(file: &Path) -> Result<Config, ConfigErrors> {
        let text = merge_sources::read(file)?;
        let parsed = Config::parse(&text, merge_sources::environment());
        let config = parsed.map_err(|errors| errors.in_file(file))?;
        Ok(Config { file: file.to_owned(), ..config })
    }

    /// Reloads the configuration from the file it was originally read from.
    ///
    /// # Errors
    /// As for [`Config::load`].
    pub fn read_again(&self) -> Result<Config, ConfigErrors> {
        Config::load(&self.file)
    }

    /// The path of the file that this configuration was loaded from.
    pub fn file(&self) -> &Path {
        &self.file
    }

    fn parse(
        text: &InputText,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Config, ConfigErrors> {
        let table = merge_sources::table(text, environment)?;
        let config: Config = table.try_into().map_err(ConfigErrors::not_a_configuration)?;
        cross_field_checks::check(&config)?;
        Ok(config)
    }

    /// Where clients reach this node.
    pub fn api_advertise(&self) -> &str {
        let entry = self.own_entry().map(|member| &member.api);
        self.api.advertise.as_ref().or(entry).unwrap_or(&self.api.listen)
    }

    /// Where the other members reach this node.
    pub fn peer_advertise(&self) -> &str {
        let entry = self.own_entry().map(|member| &member.peer);
        self.peer.advertise.as_ref().or(entry).unwrap_or(&self.peer.listen)
    }

    /// How many threads serve clients.
    pub fn workers(&self) -> usize {
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        self.api.workers.unwrap_or_else(|| cores().min(MAX_DEFAULT_WORKERS))
    }

    fn own_entry(&self) -> Option<&InitialMember> {
        self.cluster.initial_members.iter().find(|member| member.id == self.node.id)
    }
}

#[cfg(test)]
mod tests;
