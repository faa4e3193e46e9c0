//! Derives each node's configuration from the cluster file, and has the node's own code check it.

use super::{ClusterFile, Host, settings};
use crate::toml_file::findings::Findings;
use crate::toml_file::lines::{ancestors, child};
use conclave_core::seal::auto_unseal::UnsealDevice;
use toml::{Table, Value};

impl ClusterFile {
    /// Returns the whole `conclave.toml` of a host, with all hosts as the initial members.
    pub(crate) fn node_config(&self, host: &Host) -> Table {
        let operators: Vec<&str> =
            self.ca_key_holders.iter().map(|holder| holder.name.as_str()).collect();
        let members: Vec<Value> = self.hosts.iter().map(initial_member).collect();

        let mut config = Table::new();
        let mut set = |section: &str, key: &str, value: Value| {
            merge(&mut config, &table([(section, table([(key, value)]).into())]));
        };
        set("cluster", "name", self.name.as_str().into());
        set("cluster", "operators", operators.into());
        set("cluster", "initial_members", members.into());
        set("node", "id", host.id.into());
        set("node", "data_dir", "/var/lib/conclave/data".into());
        set("tls", "cert", "/etc/conclave/node.pem".into());
        set("tls", "key", "/etc/conclave/node.key".into());
        set("tls", "ca", "/etc/conclave/ca.pem".into());

        set("api", "listen", host.listeners.api.to_string().into());
        set("api", "advertise", host.api_address().into());
        set("peer", "listen", host.listeners.peer.to_string().into());
        set("peer", "advertise", host.peer_address().into());
        set("local", "listen", host.listeners.local.to_string().into());
        if self.metrics {
            set("metrics", "listen", host.listeners.metrics.to_string().into());
        }
        if let Some(address) = self.plan.auto_unseal.as_ref().and_then(UnsealDevice::address) {
            set("auto_unseal", "endpoint", address.into());
        }

        merge(&mut config, &self.settings);
        // A witness never unseals, so it must not need the device's credentials.
        if host.witness {
            config.remove("auto_unseal");
        }
        merge(&mut config, &host.settings);
        config
    }
}

/// Adds the problems that each node would find in its configuration.
pub(super) fn check(file: &ClusterFile, findings: &Findings) {
    let mut found = Vec::new();

    for host in &file.hosts {
        let text = file.node_config(host).to_string();

        for problem in &conclave_config::Config::problems(&text) {
            if repeats_mistake(problem, findings) {
                continue;
            }
            match place_of(problem, host, findings) {
                Some(place) if findings.has_mistake_in(&place) => {}
                place => found.push((place.unwrap_or(host.place.clone()), problem.to_owned())),
            }
        }
    }

    for (place, problem) in found {
        findings.mistake(&place, &problem);
    }
}

/// Whether `problem` is about a setting that was derived from a field whose mistake has been reported.
fn repeats_mistake(problem: &str, findings: &Findings) -> bool {
    match words(problem).find(|word| word.contains('.')) {
        Some("auto_unseal.endpoint") => findings.has_mistake_in("auto_unseal"),
        Some(name) => findings.has_mistakes() && settings::is_derived(name),
        None => false,
    }
}

fn words(problem: &str) -> impl Iterator<Item = &str> {
    problem.split([' ', '"', ',', ';', ':'])
}

/// Finds the first setting that `problem` names and that the file has, or else the section of that setting.
fn place_of(problem: &str, host: &Host, findings: &Findings) -> Option<String> {
    let own = child(&host.place, "settings");
    words(problem).flat_map(ancestors).find_map(|name| {
        // The device in [auto_unseal] implies settings of the same name.
        let implied = (name == "auto_unseal").then(|| name.to_owned());
        let places = [child(&own, name), child("settings", name)];
        places.into_iter().chain(implied).find(|place| findings.is_written(place))
    })
}

pub(crate) fn initial_member(host: &Host) -> Value {
    let mut member = table([
        ("id", host.id.into()),
        ("peer", host.peer_address().into()),
        ("api", host.api_address().into()),
    ]);
    if let Some(site) = &host.site {
        member.insert("site".to_owned(), site.as_str().into());
    }
    if host.witness {
        member.insert("witness".to_owned(), true.into());
    }
    member.into()
}

fn table<const N: usize>(fields: [(&str, Value); N]) -> Table {
    fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Adds `more` to `config`, section by section. Its values replace those with the same name.
fn merge(config: &mut Table, more: &Table) {
    for (key, value) in more {
        match (config.get_mut(key), value) {
            (Some(Value::Table(section)), Value::Table(fields)) => merge(section, fields),
            _ => drop(config.insert(key.clone(), value.clone())),
        }
    }
}
