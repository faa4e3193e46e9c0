//! Reads the `[[host]]` sections, and checks that the hosts can form a cluster.

use super::{ClusterFile, settings, values};
use crate::toml_file::findings::Findings;
use crate::toml_file::lines::child;
use crate::toml_file::section::Section;
use conclave_crypto::seal::backup_encryption::encrypt_to_all;
use conclave_formats::limits::MAX_INITIAL_MEMBERS;
use conclave_formats::values::address::Address;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use toml::Table;

const API_PORT: u16 = 7400;
const PEER_PORT: u16 = 7401;
const LOCAL_PORT: u16 = 7402;
const METRICS_PORT: u16 = 7403;
/// The fewest voters that survive the loss of one.
const FAULT_TOLERANT_HOSTS: usize = 3;
/// The directory in which the systemd unit lets a node store data.
const WRITABLE_DIR: &str = "/var/lib/conclave";
/// The directory on the backup volume of the Helm chart.
const CHART_BACKUP_DIR: &str = "/var/backups/conclave/scheduled";

/// A host with its node.
pub(crate) struct Host {
    /// The node's ID.
    pub id: u32,
    /// A DNS name in lower case, or an IP address.
    pub name: String,
    /// A name for the host's files: `NAME`, or `NAME-ID` if several nodes share the host.
    pub label: String,
    pub site: Option<String>,
    pub witness: bool,
    pub(super) listeners: Listeners,
    /// The node settings of this host only.
    pub(super) settings: Table,
    /// Where the host is in the file.
    pub(super) place: String,
}

/// The addresses on which a node listens.
pub(super) struct Listeners {
    pub api: SocketAddr,
    pub peer: SocketAddr,
    pub local: SocketAddr,
    pub metrics: SocketAddr,
}

impl Host {
    pub(crate) fn api_address(&self) -> String {
        self.api_address_at(&self.name)
    }

    pub(crate) fn peer_address(&self) -> String {
        address(&self.name, self.listeners.peer)
    }

    pub(crate) fn metrics_address(&self) -> String {
        address(&self.name, self.listeners.metrics)
    }

    /// The address of the API under another name of the host.
    pub(super) fn api_address_at(&self, name: &str) -> String {
        address(name, self.listeners.api)
    }
}

pub(super) fn read(root: &mut Section<'_>, findings: &Findings) -> Vec<Host> {
    let sections = root.sections("host");
    if let Some(extra) = sections.get(MAX_INITIAL_MEMBERS) {
        let text =
            format!("the file has more than {MAX_INITIAL_MEMBERS} hosts; name three or five");
        findings.mistake(&extra.place, &text);
    }
    let sections = sections.into_iter().take(MAX_INITIAL_MEMBERS);
    let mut hosts: Vec<Host> = sections.filter_map(|section| host(section, findings)).collect();

    let names: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
    for host in &mut hosts {
        if names.iter().filter(|name| **name == host.name).count() > 1 {
            host.label = format!("{}-{}", host.name, host.id);
        }
    }

    check_roles_and_sites(&hosts, findings);
    hosts
}

/// Checks that nothing belongs to two nodes, and the other sections that depend on the hosts.
pub(super) fn check_against_rest(file: &ClusterFile, findings: &Findings) {
    if file.hosts.is_empty() {
        if !findings.has_mistake_in("host") {
            check_without_hosts(file, findings);
        }
        return;
    }

    check_unique(file, findings);
    check_kmip_ports(file, findings);
    check_key_holders(file, findings);

    // With a shared name, a witness could pose as a node that takes shares.
    if file.hosts.iter().any(|host| host.witness && file.shared_names.contains(&host.name)) {
        findings.mistake("cluster.shared_names", "a shared name is that of a witness; remove it");
    }

    if !Path::new(&file.plan.backups.folder).starts_with(WRITABLE_DIR) {
        let text = format!(
            "the systemd unit cannot write backups outside {WRITABLE_DIR}; add the directory to its ReadWritePaths"
        );
        findings.warning("backups.to", &text);
    }
}

fn host(mut section: Section<'_>, findings: &Findings) -> Option<Host> {
    let id = section.required("id", values::number(1..=u32::MAX));
    let name = section.required("name", values::host_name);
    let site = section.optional("site", values::site);
    let witness = section.optional("witness", values::flag).unwrap_or(false);
    let listeners = listeners(&mut section, name.as_deref().unwrap_or_default());
    let settings = settings::read(&mut section, findings);
    let place = section.place.clone();
    section.finish();

    let name = name?;
    Some(Host { id: id?, label: name.clone(), name, site, witness, listeners, settings, place })
}

fn listeners(section: &mut Section<'_>, name: &str) -> Listeners {
    let default = match name.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        _ => Ipv6Addr::UNSPECIFIED.into(),
    };
    let ip = section.optional("listen", values::ip_address).unwrap_or(default);
    let loopback = if ip.is_loopback() { ip } else { Ipv4Addr::LOCALHOST.into() };

    let mut port =
        |key, default| section.optional(key, values::number(1..=u16::MAX)).unwrap_or(default);
    Listeners {
        api: SocketAddr::new(ip, port("api_port", API_PORT)),
        peer: SocketAddr::new(ip, port("peer_port", PEER_PORT)),
        local: SocketAddr::new(loopback, port("local_port", LOCAL_PORT)),
        metrics: SocketAddr::new(ip, port("metrics_port", METRICS_PORT)),
    }
}

/// Returns the listeners that a `[[host]]` describes, each with its field.
fn open_ports(file: &ClusterFile, host: &Host) -> Vec<(&'static str, SocketAddr)> {
    let Listeners { api, peer, local, metrics } = host.listeners;
    let mut ports = vec![("api_port", api), ("peer_port", peer), ("local_port", local)];
    ports.extend(file.metrics.then_some(("metrics_port", metrics)));
    ports
}

fn check_unique(file: &ClusterFile, findings: &Findings) {
    let mut users = BTreeMap::new();
    for host in &file.hosts {
        let ports = open_ports(file, host).into_iter();
        let addresses = ports.map(|(key, port)| (key, address(&host.name, port)));

        for (key, used) in addresses.chain([("id", format!("the ID {}", host.id))]) {
            // A default port has no line of its own.
            let own = child(&host.place, key);
            let place = if findings.is_written(&own) { own } else { child(&host.place, "name") };
            if let Some(line) = users.insert(used.clone(), findings.line(&place)) {
                let text = format!("{used} is also used in line {line}; change one of the two");
                findings.mistake_if_first(&place, &text);
            }
        }
    }
}

/// Unlike the other listeners, that for KMIP has an IP address of its own, and one line can set it for all hosts.
fn check_kmip_ports(file: &ClusterFile, findings: &Findings) {
    for host in &file.hosts {
        let Some(kmip) = kmip_listener(file, host) else { continue };
        let shared = "settings.kmip.listen";
        let own = child(&host.place, shared);
        let place = if findings.is_written(&own) { own.as_str() } else { shared };

        for other in file.hosts.iter().filter(|other| is_same_machine(host, other)) {
            let mut ports = open_ports(file, other);
            if other.id < host.id {
                ports.extend(kmip_listener(file, other).map(|used| ("kmip.listen", used)));
            }

            if let Some((key, _)) = ports.iter().find(|(_, used)| overlap(kmip, *used)) {
                let text = format!(
                    "kmip.listen of node {}: port {} is also used by {key} of node {}; choose another, in [host.settings.kmip] if nodes share a host",
                    host.id,
                    kmip.port(),
                    other.id
                );
                findings.mistake_if_first(place, &text);
            }
        }
    }
}

/// Returns `None` for an invalid address too, which the node's own check reports.
fn kmip_listener(file: &ClusterFile, host: &Host) -> Option<SocketAddr> {
    let mut sources = [&host.settings, &file.settings].into_iter();
    let value = sources.find_map(|settings| settings.get("kmip")?.get("listen"))?;
    Address::parse(value.as_str()?).ok()?.to_string().parse().ok()
}

fn is_same_machine(one: &Host, other: &Host) -> bool {
    let is_local = |host: &Host| host.name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    one.name == other.name || (is_local(one) && is_local(other))
}

/// Whether a machine cannot listen on both addresses. The IPv6 wildcard also covers IPv4.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let covers = |wide: IpAddr, ip: IpAddr| {
        wide == ip || (wide.is_unspecified() && (wide.is_ipv6() || ip.is_ipv4()))
    };
    one.port() == other.port() && (covers(one.ip(), other.ip()) || covers(other.ip(), one.ip()))
}

fn check_key_holders(file: &ClusterFile, findings: &Findings) {
    let recipients: Vec<&str> =
        file.ca_key_holders.iter().map(|holder| holder.recipient.as_str()).collect();

    let text = if recipients.is_empty() {
        "nobody holds the CA key; name one or more people in ca_key_holders"
    } else if !findings.has_mistake_in("person") && encrypt_to_all(&recipients, &[]).is_err() {
        "age cannot encrypt the CA key to these people together; choose people whose keys are all post-quantum, or all classic"
    } else {
        return;
    };
    findings.mistake_if_first("cluster.ca_key_holders", text);
}

fn check_roles_and_sites(hosts: &[Host], findings: &Findings) {
    let Some(first) = hosts.first() else { return };
    if hosts.iter().all(|host| host.witness) {
        let text = "every host is a witness, so none would hold keys; remove this line";
        findings.mistake(&child(&first.place, "witness"), text);
    }
    if hosts.len() < FAULT_TOLERANT_HOSTS {
        let text = "the cluster will stop if one host fails; name three or five hosts";
        findings.warning(&first.place, text);
    }

    if hosts.iter().any(|host| host.site.is_some()) {
        for host in hosts.iter().filter(|host| host.site.is_none()) {
            let text = format!("{} has no site; name one for every host, or for none", host.name);
            findings.mistake_if_first(&child(&host.place, "site"), &text);
        }
    }

    let sites: Vec<String> = hosts.iter().filter_map(|host| host.site.clone()).collect();
    if let Some(text) = crate::pki::majority_site_warning(&sites) {
        findings.warning(&child(&first.place, "site"), &text);
    }
}

fn check_without_hosts(file: &ClusterFile, findings: &Findings) {
    if !file.settings.is_empty() {
        let text = "node settings have no effect without a [[host]]; for the Helm chart, move them to its value extraConfig";
        findings.mistake("settings", text);
    }

    if Path::new(&file.plan.backups.folder).starts_with(WRITABLE_DIR) {
        let text = format!(
            "with the Helm chart, backups would be on the data volume; write to = \"{CHART_BACKUP_DIR}\" in [backups]"
        );
        findings.warning("backups.to", &text);
    }
}

fn address(name: &str, listener: SocketAddr) -> String {
    Address { host: name.to_owned(), port: listener.port() }.to_string()
}
