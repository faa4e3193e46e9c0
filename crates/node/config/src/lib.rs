//! Node configuration: one TOML file, in which each field can be overridden by an environment variable.
//!
//! `api.listen` in the file is `CONCLAVE__API__LISTEN` in the environment. Unknown fields are rejected, with the
//! closest known name as a hint. Relative paths are resolved against the process's working directory.
//!
//! Reading order: [`Config`] (the settings), [`declare`] (the macro that declares them), [`schema`] (allowed values),
//! [`values`] (their types), [`merge_sources`] (merges file and environment into one table), [`spelling`] (other spellings of values),
//! [`cross_field_checks`] (cross-field rules), [`changes`] (what a reload applies).
//!
//! The client program links this crate for `setup check`, so it must not depend on the node's libraries or on Linux.
//!
//! Tests: `.ci/test config`.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod bucket_location;
mod changes;
mod cross_field_checks;
mod declare;
mod error;
mod merge_sources;
mod remote_services;
mod remote_unseal;
mod schema;
mod spelling;
mod values;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use conclave_formats::text::{InputText, redact};

pub use bucket_location::{BucketLocation, BucketLocationError};
use changes::AppliedBy;
pub use changes::SettingChanges;
use conclave_core::node_settings::{
    CACHE_ENTRIES_DEFAULT, DEFAULT_ERASURE_INTERVAL_S, STATE_CACHE_BYTES, WATCHES_PER_NODE_DEFAULT,
    WATCHES_PER_PRINCIPAL_DEFAULT,
};
use declare::settings;
pub use error::ConfigErrors;
pub use remote_unseal::CredentialSource;
use schema::{ConfigField, ValueKind};
use serde::{Deserialize, Serialize};
pub use values::{
    AllowedDestination, AuditDurabilityMode, AuditSinkAddress, AuditSinkFilter, ErasedBackups,
    IpNetwork, LogFormat, SmtpTls, UrlStyle,
};

/// The cap on the default number of API worker threads. `api.workers` may exceed it.
const MAX_DEFAULT_WORKERS: usize = 4;

settings! {
    /// The whole configuration of a node.
    pub struct Config {
        /// The cluster's name, and how this node forms or joins it.
        pub cluster: ClusterConfigSection,
        /// This node's ID and data directory.
        pub node: NodeConfigSection,
        /// The listener for clients.
        pub api: ApiListenerConfig,
        /// The listener for the other nodes.
        pub peer: PeerListenerConfig,
        /// The loopback listener for health probes and metrics.
        pub local: HealthListenerConfig,
        /// The listener for Prometheus on another host.
        pub metrics: MetricsListenerConfig,
        /// The listener for KMIP clients.
        pub kmip: KmipListenerConfig,
        /// The node's TLS certificate, private key and trusted CA.
        pub tls: TlsFilesConfig,
        /// The web console.
        pub console: ConsoleConfig,
        /// The API that is compatible with IBM Key Protect.
        pub key_protect: KeyProtectConfig,
        /// The API that is compatible with Vault's transit engine.
        pub transit: TransitConfig,
        /// The API that is compatible with AWS KMS.
        pub aws_kms: AwsKmsConfig,
        /// Conclave's own API as JSON over HTTPS.
        pub json: JsonConfig,
        /// The format and level of log output, which goes to standard error.
        pub log: LoggingConfig,
        /// How a node that has restarted is unsealed.
        pub seal: UnsealConfig,
        /// How this host reaches its TPM, PKCS #11 token or key service. These settings have no effect until custodians enable
        /// auto-unseal.
        pub auto_unseal: AutoUnsealConfig,
        /// Request rate limits.
        pub limits: RateLimitConfig,
        /// The sizes of the caches.
        pub cache: CacheConfig,
        /// How long the audit log is kept, how durable it is, and where it is forwarded.
        pub audit: AuditLogConfig,
        /// How purged keys are erased from the node's files.
        pub erasure: ErasureConfig,
        /// The bucket for off-site backups.
        pub offsite: OffsiteConfig,
        /// Where the node may send webhooks and email.
        pub notice: NotificationConfig,
        /// The timing of heartbeats, elections and cluster time.
        pub raft: RaftTimingConfig,
        /// Settings that are unsafe in production.
        pub development: DevelopmentConfig,
    } with {
        /// The path of the file that this configuration was loaded from.
        file: PathBuf,
    }

    /// The `[cluster]` configuration section: the cluster's name and how this node bootstraps or joins it.
    pub struct ClusterConfigSection {
        /// The name of the cluster, as in its certificates.
        pub name: String => ClusterName by Restart,
        /// The nodes that form the cluster at its first start, including this one. Use the same list on all of them.
        /// After the first start, the membership is part of the replicated state, and the list only tells the node
        /// where to look for members that have moved. A node that has been started before does not need it.
        pub initial_members: Vec<InitialMember> = Vec::new() => Members by NextStart,
        /// The API address of any node of a running cluster, through which this node joins. Set it instead of
        /// `cluster.initial_members`. After joining, the node asks there for the members' addresses whenever it reaches
        /// no quorum.
        pub join: Option<String> = None => HostPort(7400) by NextStart,
        /// The file that holds the join token from `conclave operator members add`. A node with a token joins only the
        /// token's cluster, and never forms one. The token is used once, and the file can then be deleted.
        pub join_token_file: Option<PathBuf> = None => Path by NextStart,
        /// The names of the operators whose certificates may initialize the cluster. An empty list allows every
        /// operator certificate that the cluster's CA has issued.
        pub operators: Vec<String> = Vec::new() => OperatorNames by Reload,
    }

    /// One element of `cluster.initial_members`.
    #[derive(Serialize)]
    pub struct InitialMember {
        /// The member's `node.id`.
        pub id: u32 => NODE_ID by NextStart,
        /// The address at which the other nodes reach this member.
        pub peer: String => HostPort(7401) by NextStart,
        /// The address at which clients reach this member.
        pub api: String => HostPort(7400) by NextStart,
        /// The member's site, which initializing the cluster records. Change it later with `conclave operator members site`.
        pub site: Option<String> = None => ClusterName by NextStart,
        /// Whether initializing the cluster makes the member a witness, which never holds keys.
        pub witness: bool = false => Flag by NextStart,
    }

    /// The `[node]` configuration section: this node's id and data directory.
    pub struct NodeConfigSection {
        /// The node's ID within the cluster. It must match the node's certificate.
        pub id: u32 => NODE_ID by Restart,
        /// The directory for all durable data. The node creates it at the first start, with permissions for its owner
        /// only. The parent directory must exist.
        pub data_dir: PathBuf => Path by Restart,
        /// The directory for which `conclave operator init` schedules backups if it has no plan, or `off`. Default:
        /// `backups` beside `data_dir`.
        pub initial_backup_dir: Option<String> = None => Text by Restart,
    }

    /// The `[api]` configuration section: the listener for clients.
    pub struct ApiListenerConfig {
        /// Where the node listens for clients.
        pub listen: String = "0.0.0.0:7400".to_owned() => Listen(7400) by Restart,
        /// The address at which clients reach this node. If unset, the node uses its entry in
        /// `cluster.initial_members`, or else `api.listen`.
        pub advertise: Option<String> = None => HostPort(7400) by Restart,
        /// The number of threads that serve clients. If unset, the node starts one for each core, but at most 4.
        pub workers: Option<usize> = None => Number(1, 64) by Restart,
        /// The proxies that are trusted to report a client's address, in `X-Forwarded-For` or with the PROXY protocol.
        /// Audit records and rate limits then use the reported address.
        pub trusted_proxies: Vec<IpNetwork> = Vec::new() => Networks by Reload,
    }

    /// The `[peer]` configuration section: the listener for other cluster members.
    pub struct PeerListenerConfig {
        /// Where the node listens for the other nodes.
        pub listen: String = "0.0.0.0:7401".to_owned() => Listen(7401) by Restart,
        /// The address at which the other nodes reach this node. If unset, the node uses its entry in
        /// `cluster.initial_members`, or else `peer.listen`.
        pub advertise: Option<String> = None => HostPort(7401) by Restart,
        /// The IDs of nodes with which this node exchanges no messages. Use it to isolate a compromised node until you
        /// have removed that node.
        pub refuse: BTreeSet<u32> = BTreeSet::new() => NodeIds by Reload,
    }

    /// The `[local]` configuration section: the loopback listener for health probes and metrics.
    pub struct HealthListenerConfig {
        /// Where the node serves `/healthz`, `/readyz` and `/metrics` in plain HTTP.
        pub listen: String = "127.0.0.1:7402".to_owned() => Loopback by Restart,
    }

    /// The `[metrics]` configuration section: the listener for Prometheus on another host.
    pub struct MetricsListenerConfig {
        /// Where the node serves `/metrics` over TLS, also while it is sealed. If unset, metrics are available only at
        /// `local.listen`.
        pub listen: Option<String> = None => Listen(7403) by Reload,
        /// Whether a client of `metrics.listen` must present a principal's or an operator's certificate. Metrics show
        /// the names of instances, the alarms and which nodes are sealed.
        pub require_client_cert: bool = true => Flag by Reload,
    }

    /// The `[kmip]` configuration section: the listener for KMIP clients.
    pub struct KmipListenerConfig {
        /// Where the node serves KMIP, by convention on port 5696. If unset, it does not.
        pub listen: Option<String> = None => Listen(5696) by Reload,
        /// The file with the certificate chain that this listener presents, from any CA. If unset, that is `tls.cert`.
        pub cert: Option<PathBuf> = None => Path by Reload,
        /// The file with the private key of `kmip.cert`. Other users must not be able to read it.
        pub key: Option<PathBuf> = None => Path by Reload,
        /// How many KMIP connections may stay open. Any further one is closed after its first response.
        pub max_connections: usize = 1_024 => Number(1, 4_096) by Reload,
        /// How long a connection may stay open without a request.
        pub idle_s: u64 = 3_600 => Number(1, 604_800) by Reload,
    }

    /// The `[tls]` configuration section: the node's certificate, private key and trusted CA.
    pub struct TlsFilesConfig {
        /// The file with the node's certificate in PEM, followed by any intermediate certificates. Its subject
        /// alternative names must include `conclave://CLUSTER/node/N`.
        pub cert: PathBuf => Path by Reload,
        /// The file with the certificate's private key in PEM. Other users must not be able to read it.
        pub key: PathBuf => Path by Reload,
        /// The file with the cluster's CA certificate in PEM. It is the only trust root, both for clients and for other
        /// nodes.
        pub ca: PathBuf => Path by Reload,
        /// Whether the node reloads these three files by itself, within seconds after one of them has changed.
        pub reload_on_change: bool = false => Flag by Reload,
    }

    /// The `[console]` configuration section: the web console.
    pub struct ConsoleConfig {
        /// Whether the node serves the web console at `/console` on `api.listen`. A development cluster also serves it
        /// on `local.listen`, without TLS.
        pub enabled: bool = false => Flag by Reload,
        /// The console's URL, for links in email and for passkeys, which need the same one on all nodes. If unset, email
        /// links to `/console` at `api.advertise`.
        pub url: Option<String> = None => Url("https://kms.example.org/console") by Reload,
        /// The name of the issuer (see `conclave issuer add`) through which users can sign in to the console. The
        /// issuer's audience is the console's client ID.
        pub sso_issuer: Option<String> = None => Text by Reload,
        /// The file that holds the console's client secret, if the identity provider requires one.
        pub sso_client_secret_file: Option<PathBuf> = None => Path by Reload,
        /// The OAuth scopes that the console requests besides `openid`, separated by spaces.
        pub sso_scopes: Option<String> = None => Text by Reload,
    }

    /// The `[key_protect]` configuration section: the IBM Key Protect front end.
    pub struct KeyProtectConfig {
        /// Whether the node serves the IBM Key Protect API on `api.listen`.
        pub enabled: bool = true => Flag by Reload,
    }

    /// The `[transit]` configuration section: the Vault transit front end.
    pub struct TransitConfig {
        /// Whether the node serves the API of Vault's transit engine under `/v1/` on `api.listen`.
        pub enabled: bool = true => Flag by Reload,
    }

    /// The `[aws_kms]` configuration section: the AWS KMS front end.
    pub struct AwsKmsConfig {
        /// Whether the node serves the API of AWS KMS on `api.listen`.
        pub enabled: bool = true => Flag by Reload,
    }

    /// The `[json]` configuration section: the Connect/JSON front end.
    pub struct JsonConfig {
        /// Whether the node accepts Connect calls with JSON bodies on `api.listen`. It always serves gRPC.
        pub enabled: bool = true => Flag by Reload,
    }

    /// The `[log]` configuration section: the format and level of log output.
    pub struct LoggingConfig {
        /// The format of the log. `json` writes one object per line.
        pub format: LogFormat = LogFormat::Json => OneOf(&["json", "text"]) by Restart,
        /// The least severe level of message that the node logs.
        pub level: String = "info".to_owned() => OneOf(&["error", "warn", "info", "debug", "trace"]) by Reload,
    }

    /// The `[seal]` configuration section: how a restarted node is unsealed.
    pub struct UnsealConfig {
        /// Whether nodes unseal each other. After a restart, this node then fetches the wrapping keys from an unsealed
        /// node, and it serves them to other nodes that restart. The risk is that one node's stolen certificate and
        /// private key expose every key until that node is removed.
        pub readmission: bool = false => Flag by Restart,
        /// How many times a day each node may be unsealed by the other nodes.
        pub readmissions_per_day: u32 = 3 => Number(1, 10_000) by Restart,
    }

    /// The `[auto_unseal]` configuration section. It has no effect until custodians enable auto-unseal.
    pub struct AutoUnsealConfig {
        /// The socket of the helper process that uses the device. If the socket does not exist, the node runs the
        /// helper as a child process.
        pub helper_socket: PathBuf = "/run/conclave/unseal.sock".into() => Path by Reload,
        /// How long one use of the device may take, in seconds.
        pub timeout_s: u64 = 20 => Number(1, 120) by Reload,
        /// The TPM, in the form that `systemd-creds --tpm2-device` accepts.
        pub tpm_device: String = "auto".to_owned() => Text by Reload,
        /// The shared library of the PKCS #11 module.
        pub pkcs11_module: Option<PathBuf> = None => Path by Reload,
        /// The file that holds the token's user PIN.
        pub pkcs11_pin_file: Option<PathBuf> = None => Path by Reload,
        /// The URL of the transit engine or of AWS KMS. The node sends its credentials only if the custodians have voted
        /// for this address. With it, set `credentials_file`, `identity_token_file` or `client_cert`.
        pub endpoint: Option<String> = None => Url("https://bao.example.org:8200") by Reload,
        /// The CA certificates of `endpoint` and `sts_endpoint`. Without it, the system's CAs are trusted.
        pub ca: Option<PathBuf> = None => Path by Reload,
        /// The file with a token for transit, which the node renews, or with `aws_access_key_id` and
        /// `aws_secret_access_key`.
        pub credentials_file: Option<PathBuf> = None => Path by Reload,
        /// The TLS client certificate. Without another credential, the node logs in to a transit engine with it.
        pub client_cert: Option<PathBuf> = None => Path by Reload,
        /// The private key of `client_cert`.
        pub client_key: Option<PathBuf> = None => Path by Reload,
        /// The file with the JWT with which the node logs in, such as a Kubernetes service account token.
        pub identity_token_file: Option<PathBuf> = None => Path by Reload,
        /// The role of a transit login, or the ARN of an AWS role. Required with `identity_token_file`.
        pub role: Option<String> = None => Text by Reload,
        /// The path of transit's login method, such as `kubernetes` or `NAMESPACE/auth/kubernetes`. Without it, the node
        /// uses `jwt` for an identity token and `cert` for a client certificate.
        pub login_mount: Option<String> = None => Text by Reload,
        /// The URL of AWS STS. Required to use AWS KMS with `identity_token_file`.
        pub sts_endpoint: Option<String> = None => Url("https://sts.eu-central-1.amazonaws.com") by Reload,
    }

    /// The `[erasure]` configuration section: how purged keys are erased from the node's files.
    pub struct ErasureConfig {
        /// The minimum time between two erasure passes, in seconds. A pass runs only if there is something to erase,
        /// such as a purged key.
        pub every_s: u64 = DEFAULT_ERASURE_INTERVAL_S => Number(1, 86_400) by Restart,
        /// What an erasure pass does with the node's scheduled backups. `list` keeps them and names them in the
        /// receipt. `replace` writes a new backup and erases all older ones, so a purge that was made by mistake is
        /// permanent.
        pub backups: ErasedBackups = ErasedBackups::List => OneOf(&["list", "replace"]) by Reload,
    }

    /// The `[offsite]` configuration section: backups to S3-compatible storage.
    pub struct OffsiteConfig {
        /// Where the node uploads its backups, as `s3://BUCKET` or `s3://BUCKET/PREFIX`. With it, you must also set
        /// `endpoint`, `credentials_file` and `recipient`.
        pub bucket: Option<String> = None => Text by Reload,
        /// The URL of the storage service, without the bucket's name.
        pub endpoint: Option<String> = None => Url("https://s3.example.org") by Reload,
        /// The bucket's region. Without it, requests are signed for `us-east-1`.
        pub region: Option<String> = None => Text by Reload,
        /// How requests name the bucket: `path` as in `https://HOST/BUCKET/`, or `virtual-hosted` as in
        /// `https://BUCKET.HOST/`. Some services accept only one of them.
        pub url_style: UrlStyle = UrlStyle::Path => OneOf(&["path", "virtual-hosted"]) by Reload,
        /// The file with `aws_access_key_id` and `aws_secret_access_key`. The node reads it at each use.
        pub credentials_file: Option<PathBuf> = None => Path by Reload,
        /// The CA certificate of the storage service. Without it, the system's CAs are trusted.
        pub ca: Option<PathBuf> = None => Path by Reload,
        /// The age public key to which the backups are encrypted. Keep its identity away from the nodes.
        pub recipient: Option<String> = None => Text by Reload,
        /// The time between two full backups, in seconds. Changes in between are uploaded within seconds.
        pub every_s: u64 = 86_400 => Number(1, 31_536_000) by Reload,
        /// For how many seconds a backup is kept after its period has ended.
        pub keep_s: u64 = 604_800 => Number(0, 315_360_000) by Reload,
    }

    /// The `[limits]` configuration section: request rate limits.
    pub struct RateLimitConfig {
        /// The maximum number of requests per second from one IPv4 address or one IPv6 /64 network. Further requests
        /// fail with `RATE_LIMITED`. 0 means no limit.
        pub calls_per_source: u32 = 0 => CALLS by Restart,
        /// The maximum number of requests per second from one principal, across all of its credentials. Further
        /// requests fail with `RATE_LIMITED`. 0 means no limit.
        pub calls_per_principal: u32 = 0 => CALLS by Restart,
        /// The maximum number of streams with which the clients of one principal watch their cached keys at this node.
        pub watches_per_principal: u32 = WATCHES_PER_PRINCIPAL_DEFAULT => Number(1, 1_000_000) by Restart,
        /// The maximum number of such streams of all principals together.
        pub watches_per_node: u32 = WATCHES_PER_NODE_DEFAULT => Number(1, 1_000_000) by Restart,
    }

    /// The `[cache]` configuration section: the sizes of the node's caches. A full cache evicts single entries.
    pub struct CacheConfig {
        /// How many key versions the node keeps unwrapped. A symmetric one takes about 200 bytes.
        pub keys: usize = CACHE_ENTRIES_DEFAULT => Number(1_024, 100_000_000) by Restart,
        /// How many keys, versions, aliases and public keys the node keeps the records of, each. The records of a key and of
        /// one version take about 400 bytes together.
        pub records: usize = CACHE_ENTRIES_DEFAULT => Number(1_024, 100_000_000) by Restart,
        /// The size of the state file's page cache, in MiB. A larger one saves reads when changes go to many keys.
        pub state_mib: usize = STATE_CACHE_BYTES >> 20 => Number(1, 65_536) by Restart,
    }

    /// The `[audit]` configuration section: audit log retention, durability and sinks.
    pub struct AuditLogConfig {
        /// How much disk space the records of key uses may take in `audit/`, in MiB. The node deletes the oldest
        /// records first. The default holds about 30 million records.
        pub keep_mib: u64 = 4_096 => Number(64, 1_048_576) by Restart,
        /// How many days the node keeps the records of changes, and the cluster the daily counts of key uses.
        pub keep_days: u64 = 400 => Number(30, 36_500) by Restart,
        /// How durable an audit record must be before the node responds. With `written`, the node has passed it to the
        /// operating system, so a crash of the machine can lose the last 50 ms of repeated uses. With `synced`, every
        /// record is on disk.
        pub durability: AuditDurabilityMode = AuditDurabilityMode::Written => OneOf(&["written", "synced"]) by Restart,
        /// The external destinations to which the node forwards its audit records.
        pub sinks: Vec<AuditSinkConfig> = Vec::new() => Sinks by Restart,
    }

    /// An external destination for audit records: one element of `audit.sinks`.
    pub struct AuditSinkConfig {
        /// The name of the sink, by which alarms and the node's saved delivery position refer to it.
        pub name: String => ClusterName by Restart,
        /// The URL of the sink.
        pub to: AuditSinkAddress => SinkAddress by Restart,
        /// Which records the node sends. `changes` are the records of changes, which are the same on every node. `uses`
        /// are the records of key uses on this node.
        pub records: AuditSinkFilter = AuditSinkFilter::All => OneOf(&["all", "changes", "uses"]) by Restart,
        /// The file with the authentication token for an HTTPS sink.
        pub token_file: Option<PathBuf> = None => Path by Restart,
        /// The HTTP header that carries the token.
        pub token_header: String = "Authorization".to_owned() => HttpToken("X-Api-Key") by Restart,
        /// The word before the token. If unset, it is `Bearer` in the header `Authorization`, and other headers carry
        /// only the token.
        pub token_scheme: Option<String> = None => HttpToken("Splunk") by Restart,
        /// The file with the CA certificates in PEM that verify a TLS or HTTPS sink. If unset, the node uses the
        /// system's CAs.
        pub ca_cert: Option<PathBuf> = None => Path by Restart,
        /// The file with the client certificate in PEM that the node presents to a TLS or HTTPS sink.
        pub client_cert: Option<PathBuf> = None => Path by Restart,
        /// The file with the private key of `client_cert`.
        pub client_key: Option<PathBuf> = None => Path by Restart,
    }

    /// The `[notice]` configuration section: webhook and email notifications.
    pub struct NotificationConfig {
        /// The networks and hosts to which the node may send webhooks, and the domains to which subscriptions may send
        /// email. An empty list disables webhooks. A host name does not allow this machine's own addresses or
        /// link-local ones; list their network for that.
        pub allow: Vec<AllowedDestination> = Vec::new() => Places by Reload,
        /// The mail server. Set the same one on all nodes, because any node may be the one that sends email.
        pub smtp: SmtpConfig,
    }

    /// The `[notice.smtp]` configuration section: the mail server for email notifications.
    pub struct SmtpConfig {
        /// The mail server. If unset, the node sends no email.
        pub host: Option<String> = None => Host by Reload,
        /// The mail server's port.
        pub port: u16 = 587 => Number(1, 65_535) by Reload,
        /// How the connection to the mail server is encrypted. `tls` means implicit TLS.
        pub tls: SmtpTls = SmtpTls::Starttls => OneOf(&["starttls", "tls", "none"]) by Reload,
        /// The sender address of email. Required if `host` is set.
        pub from: Option<String> = None => Mail by Reload,
        /// The SMTP user name. If unset, the node sends email without authentication.
        pub user: Option<String> = None => Text by Reload,
        /// The file that holds the SMTP password.
        pub password_file: Option<PathBuf> = None => Path by Reload,
    }

    /// The `[raft]` configuration section: Raft timing.
    pub struct RaftTimingConfig {
        /// How often the leader sends a heartbeat, in milliseconds.
        pub heartbeat_ms: u64 = 250 => Number(10, 10_000) by Restart,
        /// The election timeout in milliseconds, which must be at least three heartbeats. A leader is replaced after it
        /// has been silent for half of this time, or for three heartbeats if that is longer.
        pub election_ms: u64 = 1_500 => Number(30, 60_000) by Restart,
        /// After an outage of the whole cluster, how long the nodes' clocks must agree before cluster time jumps
        /// forward to match them, in seconds.
        pub settle_s: u64 = 3_600 => Number(0, 604_800) by Restart,
    }

    /// The `[development]` configuration section: settings that are unsafe for production.
    pub struct DevelopmentConfig {
        /// Allows features that are unsafe in production, such as an initial credential that never expires.
        pub enabled: bool = false => Flag by Restart,
        /// Runs cluster time this many times faster than real time. That speeds up deletions, the expiry of keys and
        /// rotations, but not the expiry of credentials. Use the same value on all nodes. A value other than 1 requires
        /// `development.enabled`.
        pub clock_rate: u32 = 1 => Number(1, 1_000_000) by Restart,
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

    /// Checks a configuration for another host, whose files and environment are not available. Describes each problem in a
    /// sentence that names its setting or section first.
    pub fn problems(text: &str) -> Vec<String> {
        let redacted = |problem: &str| redact(problem).into_owned();
        let config = match Config::parse(&text.into(), []) {
            Ok(config) => config,
            Err(errors) => return errors.messages().into_iter().map(redacted).collect(),
        };

        let checks = [config.auto_unseal.check_values(), config.offsite.check_values()];
        checks.into_iter().filter_map(Result::err).map(|problem| redacted(&problem)).collect()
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

impl NodeConfigSection {
    /// Returns the absolute path for the backups that an initialization schedules, unless they are off.
    pub fn first_backup_dir(&self) -> Option<String> {
        let path = match self.initial_backup_dir.as_deref() {
            Some("off") => return None,
            Some(path) => PathBuf::from(path),
            None => self.data_dir.with_file_name("backups"),
        };
        Some(std::path::absolute(&path).unwrap_or(path).display().to_string())
    }
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
