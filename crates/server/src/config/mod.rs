//! The configuration of a node: one TOML file, each field overridable by an environment variable.
//!
//! `api.listen` in the file is `CONCLAVE__API__LISTEN` in the environment. Unknown fields are refused
//! with the nearest known name. Relative paths are relative to the working directory of the process.
//!
//! Reading order: [`Config`] (what there is), [`fields`] (names and what is allowed), [`source`] (file
//! and environment become one table), [`check`] (rules between fields).

mod check;
mod error;
mod fields;
mod source;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

pub use error::ConfigErrors;

/// Most worker threads of the API that are started unless `api.workers` says more.
const DEFAULT_WORKERS_AT_MOST: usize = 4;

/// The whole configuration of a node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The cluster.
    pub cluster: Cluster,
    /// The node.
    pub node: Node,
    /// The listener for clients.
    #[serde(default)]
    pub api: Api,
    /// The listener for the other members.
    #[serde(default)]
    pub peer: Peer,
    /// The listener for probes on this machine.
    #[serde(default)]
    pub local: Local,
    /// The node's certificate.
    pub tls: Tls,
    /// Pages for people.
    #[serde(default)]
    pub console: Console,
    /// What is logged, to standard error.
    #[serde(default)]
    pub log: Log,
    /// How a node that has restarted is unsealed.
    #[serde(default)]
    pub seal: Seal,
    /// How many calls the node takes.
    #[serde(default)]
    pub limits: Limits,
    /// The journal of uses.
    #[serde(default)]
    pub audit: Audit,
    /// How people and programs are told of events.
    #[serde(default)]
    pub notice: Notice,
    /// Timing of consensus.
    #[serde(default)]
    pub raft: Raft,
    /// What is only for development.
    #[serde(default)]
    pub development: Development,
    /// Where all this stands.
    #[serde(skip)]
    file: PathBuf,
}

/// `[cluster]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Name of the cluster, as in its certificates: 1 to 63 of `a-z 0-9 -`. Required.
    pub name: String,
    /// The members with which the cluster starts, the same on all nodes. Used at the first start
    /// only: afterwards the membership is in the replicated state. Default: none, which is enough
    /// once the node has been started.
    #[serde(default)]
    pub initial_members: Vec<InitialMember>,
    /// A node of a running cluster, `HOST:PORT` of its API, through which this one joins. Used until it has joined.
    /// Default: none.
    #[serde(default)]
    pub join: Option<String>,
    /// The file with the join token. Used once; it may be deleted then. Default: none.
    #[serde(default)]
    pub join_token_file: Option<PathBuf>,
    /// Names of the operators whose certificates may initialise the cluster. Default: empty, which
    /// means every operator certificate that the cluster's authority has issued.
    #[serde(default)]
    pub operators: Vec<String>,
}

/// One element of `cluster.initial_members`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct InitialMember {
    /// Its `node.id`.
    pub id: u32,
    /// Where the other members reach it, `HOST:PORT`.
    pub peer: String,
    /// Where clients reach it, `HOST:PORT`.
    pub api: String,
}

/// `[node]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// The node's number within the cluster, from 1, as in its certificate. Required.
    pub id: u32,
    /// The directory of everything durable; made at the first start, for its owner only; its parent
    /// must exist. Required.
    pub data_dir: PathBuf,
}

/// `[api]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Api {
    /// Where to listen for clients, `IP:PORT`. Default: `0.0.0.0:7400`.
    pub listen: String,
    /// Where clients reach this node, `HOST:PORT`. Default: this node's entry in
    /// `cluster.initial_members`, else `api.listen`.
    pub advertise: Option<String>,
    /// Threads that serve clients, each with a runtime of its own; 1 to 64. Default: one for each
    /// core, at most 4.
    pub workers: Option<usize>,
    /// The reverse proxies whose header `X-Forwarded-For` gives the client's address. Default: none.
    pub trusted_proxies: Vec<Network>,
}

/// `[peer]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Peer {
    /// Where to listen for the other members, `IP:PORT`. Default: `0.0.0.0:7401`.
    pub listen: String,
    /// Where the other members reach this node, `HOST:PORT`. Default: this node's entry in
    /// `cluster.initial_members`, else `peer.listen`.
    pub advertise: Option<String>,
    /// Numbers of nodes from which this one takes nothing, and to which it says nothing: for a node that was taken over,
    /// until it is removed. Read again with each reload. Default: none.
    pub refuse: BTreeSet<u32>,
}

/// `[local]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Local {
    /// Where `/healthz`, `/readyz` and `/metrics` are served in plain HTTP: a loopback address, `IP:PORT`.
    /// Default: `127.0.0.1:7402`.
    pub listen: String,
}

/// `[tls]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tls {
    /// The node's certificate, PEM, with the chain below the authority. Its SAN names
    /// `conclave://CLUSTER/node/N`. Required.
    pub cert: PathBuf,
    /// The private key of the certificate, PEM, mode 0600. Required.
    pub key: PathBuf,
    /// The certificate of the cluster's authority, PEM. It alone is trusted, for clients and peers.
    /// Required.
    pub ca: PathBuf,
}

/// `[log]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    /// `json` (one object a line) or `text`. Default: `json`.
    pub format: LogFormat,
    /// `error`, `warn`, `info`, `debug` or `trace`. Default: `info`.
    pub level: String,
}

/// `[console]`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Console {
    /// Whether the node serves the web console, at `/console` on `api.listen`. In a development cluster it is at
    /// `local.listen`, too, without TLS. Default: false.
    pub enabled: bool,
}

/// `[seal]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Seal {
    /// Whether this node gets the wrapping keys from an unsealed node after a restart, and gives them to others.
    /// Default: false, which means that custodians unseal it.
    pub readmission: bool,
    /// How often a day one node may get them; 1 to 10 000. Default: 3.
    pub readmissions_per_day: u32,
}

/// `[limits]`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Calls a second from one address (IPv6: from one /64 network); 0 to 1 000 000. Default: 0,
    /// which means no limit.
    pub calls_per_source: u32,
    /// Calls a second of one principal, whatever credentials it shows; 0 to 1 000 000. Default: 0,
    /// which means no limit.
    pub calls_per_principal: u32,
}

/// `[audit]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Audit {
    /// MiB that the journal of uses in `audit/` may take on the disk, 64 to 1 048 576; the oldest
    /// records go first. Default: 4 096, about 34 million records.
    pub keep_mib: u64,
    /// For how many days this node keeps records of changes, 30 to 36 500. Default: 400.
    pub keep_days: u64,
    /// What an answer waits for: `written` (until its record has left the process: a crash of the machine can lose those of
    /// the last 50 ms) or `synced` (until the disk has it). Default: `written`.
    pub durability: Durability,
    /// Where records are sent. Default: nowhere.
    pub sinks: Vec<Sink>,
}

/// One element of `audit.sinks`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sink {
    /// A name for alarms, and for what the node notes of it: 1 to 63 characters of a-z 0-9 -.
    pub name: String,
    /// `file:///PATH`, `syslog+unix:///PATH`, `syslog+tcp://HOST:PORT`, `syslog+tls://HOST:PORT` or `https://…`.
    pub to: SinkAddress,
    /// `all`, `changes` (which each node has) or `uses`. Default: `all`.
    #[serde(default)]
    pub records: SinkRecords,
    /// A file with the token that a web address asks for. Default: none.
    #[serde(default)]
    pub token_file: Option<PathBuf>,
}

/// Which records a sink gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SinkRecords {
    /// All that this node has.
    #[default]
    All,
    /// Changes of the cluster.
    Changes,
    /// What was done with keys on this node.
    Uses,
}

/// Where a sink is.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum SinkAddress {
    /// A file, to which lines are appended.
    File(PathBuf),
    /// The socket of the syslog daemon of this machine.
    Unix(PathBuf),
    /// A syslog server.
    Tcp(String),
    /// A syslog server, over TLS.
    Tls(String),
    /// A web server.
    Web(String),
}

impl TryFrom<String> for SinkAddress {
    type Error = &'static str;

    fn try_from(text: String) -> Result<SinkAddress, &'static str> {
        let path = |path: &str| PathBuf::from(format!("/{path}"));
        let server = |address: &str| match fields::host_port_problem(address) {
            Some(problem) => Err(problem),
            None => Ok(address.to_owned()),
        };
        if let Some(rest) = text.strip_prefix("file:///") {
            return Ok(SinkAddress::File(path(rest)));
        }
        if let Some(rest) = text.strip_prefix("syslog+unix:///") {
            return Ok(SinkAddress::Unix(path(rest)));
        }
        if let Some(rest) = text.strip_prefix("syslog+tcp://") {
            return server(rest).map(SinkAddress::Tcp);
        }
        if let Some(rest) = text.strip_prefix("syslog+tls://") {
            return server(rest).map(SinkAddress::Tls);
        }
        match conclave_api::is_safe_url(&text) {
            true => Ok(SinkAddress::Web(text)),
            false => Err("no place that records can be sent to"),
        }
    }
}

/// What an answer waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Its record has left the process.
    Written,
    /// Its record is on the disk.
    Synced,
}

/// `[notice]`
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Notice {
    /// Networks and hosts to which webhooks may go, and domains to which subscriptions may send mail. Default: none, which
    /// means no webhooks.
    pub allow: Vec<Place>,
    /// The mail server.
    pub smtp: Smtp,
}

/// `[notice.smtp]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Smtp {
    /// The host of the mail server. Default: none, which means no mail.
    pub host: Option<String>,
    /// Its port, 1 to 65 535. Default: 587.
    pub port: u16,
    /// How the connection is encrypted: `starttls`, `tls` from its begin, or `none`. Default: `starttls`.
    pub tls: SmtpTls,
    /// The address that mails come from. Required with a host.
    pub from: Option<String>,
    /// The user name. Default: none, which means that the server takes mail from anybody here.
    pub user: Option<String>,
    /// The file with the password. Default: none.
    pub password_file: Option<PathBuf>,
}

/// How the connection to a mail server is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SmtpTls {
    /// After the greeting.
    Starttls,
    /// From its begin.
    Tls,
    /// Not at all.
    None,
}

/// A network in CIDR notation, or a single address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Network(pub IpNet);

impl TryFrom<String> for Network {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Network, &'static str> {
        let address = || text.parse::<IpAddr>().ok().map(IpNet::from);
        text.parse().ok().or_else(address).map(Network).ok_or("neither a network nor an address")
    }
}

/// Somewhere a webhook may be.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Place {
    /// An address in this network.
    Network(IpNet),
    /// The host with this name.
    Host(String),
}

impl TryFrom<String> for Place {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Place, &'static str> {
        if let Ok(Network(network)) = Network::try_from(text.clone()) {
            return Ok(Place::Network(network));
        }
        match fields::host_port_problem(&format!("{text}:1")) {
            Some(_) => Err("neither a network nor a host"),
            None => Ok(Place::Host(text.to_ascii_lowercase())),
        }
    }
}

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// One JSON object a line.
    Json,
    /// For people.
    Text,
}

/// `[raft]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Raft {
    /// How often the leader sends a heartbeat, milliseconds, 10 to 10 000. Default: 250.
    pub heartbeat_ms: u64,
    /// How long a node waits without a leader before it starts an election, milliseconds, at least three
    /// heartbeats, at most 60 000. Default: 1 500.
    pub election_ms: u64,
    /// After all machines were off: how long their wall clocks must agree before cluster time follows them, seconds, at
    /// most 604 800. Default: 3 600.
    pub settle_s: u64,
}

/// `[development]`
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Development {
    /// Permits what a real cluster must not have, such as a first credential that never expires.
    /// Default: false.
    pub enabled: bool,
    /// Runs cluster time this many times faster than real time. Affects deletions, expiry dates and rotations,
    /// not credentials. The same on all nodes; other than 1 only with `enabled`. Default: 1.
    pub clock_rate: u32,
}

impl Default for Api {
    fn default() -> Api {
        Api {
            listen: "0.0.0.0:7400".to_owned(),
            advertise: None,
            workers: None,
            trusted_proxies: Vec::new(),
        }
    }
}

impl Default for Peer {
    fn default() -> Peer {
        Peer { listen: "0.0.0.0:7401".to_owned(), advertise: None, refuse: BTreeSet::new() }
    }
}

impl Default for Local {
    fn default() -> Local {
        Local { listen: "127.0.0.1:7402".to_owned() }
    }
}

impl Default for Log {
    fn default() -> Log {
        Log { format: LogFormat::Json, level: "info".to_owned() }
    }
}

impl Default for Seal {
    fn default() -> Seal {
        Seal { readmission: false, readmissions_per_day: 3 }
    }
}

impl Default for Audit {
    fn default() -> Audit {
        Audit {
            keep_mib: 4_096,
            keep_days: 400,
            durability: Durability::Written,
            sinks: Vec::new(),
        }
    }
}

impl Default for Smtp {
    fn default() -> Smtp {
        let (port, tls) = (587, SmtpTls::Starttls);
        Smtp { host: None, port, tls, from: None, user: None, password_file: None }
    }
}

impl Default for Raft {
    fn default() -> Raft {
        Raft { heartbeat_ms: 250, election_ms: 1_500, settle_s: 3_600 }
    }
}

impl Default for Development {
    fn default() -> Development {
        Development { enabled: false, clock_rate: 1 }
    }
}

impl Config {
    /// Reads the file, applies the overrides (`CONCLAVE__A__B`) of the environment, and checks
    /// everything that can be checked without touching another file.
    ///
    /// # Errors
    /// All that is wrong, each with what is allowed and what to do.
    pub fn load(file: &Path) -> Result<Config, ConfigErrors> {
        let text = source::read(file)?;
        let parsed = Config::parse(&text, source::environment());
        let config = parsed.map_err(|errors| errors.in_file(file))?;
        Ok(Config { file: file.to_owned(), ..config })
    }

    /// Reads the same file again.
    ///
    /// # Errors
    /// As for [`Config::load`].
    pub fn read_again(&self) -> Result<Config, ConfigErrors> {
        Config::load(&self.file)
    }

    fn parse(
        text: &str,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Config, ConfigErrors> {
        let table = source::table(text, environment)?;
        let config: Config = table.try_into().map_err(ConfigErrors::not_a_configuration)?;
        check::check(&config)?;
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
        self.api.workers.unwrap_or_else(|| cores().min(DEFAULT_WORKERS_AT_MOST))
    }

    fn own_entry(&self) -> Option<&InitialMember> {
        self.cluster.initial_members.iter().find(|member| member.id == self.node.id)
    }
}

#[cfg(test)]
mod tests;
