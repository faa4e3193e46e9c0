//! The cluster file: hosts, people and settings in TOML, without any secret. `../cluster.toml` explains its fields.
//!
//! The rules of the plan are in `conclave-core`,
//! and those of node settings in `conclave-config`; this module finds the lines to which their problems belong.

mod device;
mod hosts;
pub(super) mod node_config;
mod plan;
mod settings;
pub(crate) mod values;

use crate::error::CliError;
use crate::io::{output, text_file};
use crate::toml_file::{self, findings::Findings, section::Section};
use conclave_core::seal::plan::SetupPlan;
use conclave_formats::values::shell::last_argument;
pub(crate) use hosts::Host;
use std::path::{Path, PathBuf};
use toml::Table;

/// A cluster file without mistakes.
pub(crate) struct ClusterFile {
    pub path: PathBuf,
    /// The name of the cluster.
    pub name: String,
    pub plan: SetupPlan,
    /// Ordered by ID. Empty if something else, such as the Helm chart, runs the nodes.
    pub hosts: Vec<Host>,
    /// Further names for the certificates of all nodes but witnesses.
    pub shared_names: Vec<String>,
    pub ca_key_holders: Vec<KeyHolder>,
    /// Whether the nodes open their metrics port.
    pub metrics: bool,
    pub warnings: Vec<String>,
    /// The node settings of all hosts.
    settings: Table,
}

/// A person to whom the CA key is encrypted.
pub(crate) struct KeyHolder {
    pub name: String,
    /// The age public key, in lower case.
    pub recipient: String,
}

impl ClusterFile {
    /// Reads the file, and checks everything but the values of node settings.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let (mut file, findings) = Self::parse(path)?;
        file.warnings = conclude(&findings, path)?;
        Ok(file)
    }

    /// Like [`Self::read`], but also checks each host's configuration as its node would, and prints the warnings.
    pub(crate) fn read_checked(path: &Path) -> Result<Self, CliError> {
        let (mut file, findings) = Self::parse(path)?;
        node_config::check(&file, &findings);

        file.warnings = conclude(&findings, path)?;
        for warning in &file.warnings {
            output::warn(warning);
        }
        Ok(file)
    }

    /// The directory that contains the file.
    pub(crate) fn dir(&self) -> &Path {
        self.path.parent().unwrap_or(Path::new(""))
    }

    /// The addresses of the nodes that serve clients.
    pub(crate) fn api_addresses(&self) -> Vec<String> {
        self.hosts.iter().filter(|host| !host.witness).map(Host::api_address).collect()
    }

    /// Where the findings have a mistake, the file has a default in place of the wrong value.
    fn parse(path: &Path) -> Result<(Self, Findings), CliError> {
        let next = "compare the file with: conclave setup example";
        let (table, findings) = toml_file::parse(path, &text_file::read(path)?, next)?;

        let mut root = Section::root(table, &findings);
        let mut cluster = root.section("cluster");
        let plan = plan::read(&mut root, &mut cluster, &findings);
        let hosts = hosts::read(&mut root, &findings);
        let mut file = Self {
            path: path.to_owned(),
            name: plan.cluster_name.clone(),
            shared_names: cluster.list("shared_names", values::certificate_name),
            ca_key_holders: key_holders(&mut cluster, &plan),
            metrics: cluster.optional("metrics", values::flag).unwrap_or(true),
            settings: settings::read(&mut root, &findings),
            warnings: Vec::new(),
            plan,
            hosts,
        };
        cluster.finish();
        root.finish();

        hosts::check_against_rest(&file, &findings);
        device::check_against_hosts(&file, &findings);
        file.hosts.sort_by_key(|host| host.id);
        Ok((file, findings))
    }
}

fn conclude(findings: &Findings, path: &Path) -> Result<Vec<String>, CliError> {
    let name = last_argument(&path.display().to_string());
    findings.conclude(path, format!("correct the file, and run: conclave setup check {name}"))
}

fn key_holders(cluster: &mut Section<'_>, plan: &SetupPlan) -> Vec<KeyHolder> {
    let names = cluster.list("ca_key_holders", |value| {
        let name = values::word(value)?;
        match plan.people.iter().any(|person| person.name == name) {
            true => Ok(name),
            false => Err(format!("no [[person]] has the name {name:?}; add one, or correct it")),
        }
    });

    let holders = plan.people.iter().filter(|person| names.contains(&person.name));
    holders
        .map(|person| KeyHolder { name: person.name.clone(), recipient: person.recipient.clone() })
        .collect()
}
