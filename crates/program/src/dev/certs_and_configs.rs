//! Creates the certificates and configuration files that development nodes need before they start. Existing files are kept.

use std::path::Path;

use conclave_cli::pki::{self, CertificateSubject};
use toml::{Table, Value};

use super::folder::DevClusterFolder;
use super::port_layout::{DevNodePorts, DevPortLayout};
use conclave_config::Config;
use conclave_node::ExitError;
use conclave_node::data_dir::needs_migration;

/// Name of every development cluster.
pub const CLUSTER: &str = "dev";
/// Names in the two client certificates.
pub const OPERATOR: &str = "operator";
const ADMIN: &str = "admin";
/// Certificate lifetime in days: long enough never to interrupt development, and a little shorter than the CA's.
const DAYS: u32 = 3_640;

/// Creates any files missing from the folder, and sets the clock rate if one is given. Returns the nodes' effective
/// clock rate.
pub fn prepare(
    folder: &DevClusterFolder,
    layout: &DevPortLayout,
    clock_rate: Option<u32>,
    sites: &[String],
) -> Result<u32, ExitError> {
    if ![0, layout.nodes.len()].contains(&sites.len()) {
        return Err(ExitError::usage(
            format!("--sites has {} names for {} nodes", sites.len(), layout.nodes.len()),
            "name one site for each of up to 7 nodes, and omit --nodes",
        ));
    }
    refuse_format_1(folder, layout)?;
    certificates(folder, layout)?;
    for directory in [folder.path("shares"), folder.path("demo")] {
        folder.make_directory(&directory)?;
    }
    // Write node 1 last, because its configuration records the layout. If that file is missing, the other nodes' files
    // are leftovers from an interrupted start, possibly with a different layout.
    let is_new = folder.read(&folder.config(1))?.is_none();
    for place in layout.nodes.iter().rev() {
        folder.make_directory(&folder.node(place.id))?;
        let path = folder.config(place.id);
        if is_new || folder.read(&path)?.is_none() {
            folder.write(&path, configuration(folder, layout, place, sites).as_bytes())?;
        }
        if let Some(rate) = clock_rate {
            set_clock_rate(folder, &path, rate)?;
        }
    }
    let config = Config::load(&folder.config(1))?;
    if !sites.is_empty()
        && !config.cluster.initial_members.iter().filter_map(|it| it.site.as_ref()).eq(sites)
    {
        return Err(ExitError::usage(
            "the cluster was created with other sites",
            "omit --sites and run conclave operator members site, or choose another --dir",
        ));
    }
    Ok(config.development.clock_rate)
}

/// Rejects format 1 data. Migration yields one node that the others must join, which `dev` cannot arrange.
fn refuse_format_1(folder: &DevClusterFolder, layout: &DevPortLayout) -> Result<(), ExitError> {
    let old = layout.nodes.iter().find_map(|node| needs_migration(&folder.data(node.id)));
    let Some((problem, next)) = old else { return Ok(()) };
    let next = format!(
        "start a new cluster with another --dir. To keep this one, {next}, and then run the nodes with conclave server"
    );
    Err(ExitError::refused(problem, next))
}

/// Rewrites only the `clock_rate` line of a configuration file, preserving any other edits.
fn set_clock_rate(folder: &DevClusterFolder, path: &Path, rate: u32) -> Result<(), ExitError> {
    let before = folder.read(path)?.unwrap_or_default();
    let before = String::from_utf8_lossy(&before);
    let is_rate = |line: &&str| line.trim_start().starts_with("clock_rate");
    let mut after = String::with_capacity(before.len() + 32);
    for line in before.lines().filter(|line| !is_rate(line)) {
        after.push_str(line);
        after.push('\n');
        if line.trim() == "[development]" {
            after.push_str(&format!("clock_rate = {rate}\n"));
        }
    }
    folder.write(path, after.as_bytes())
}

fn certificates(folder: &DevClusterFolder, layout: &DevPortLayout) -> Result<(), ExitError> {
    let dir = folder.pki();
    folder.make_directory(&dir)?;
    if is_missing(&dir, "ca")? {
        pki::init(&dir, CLUSTER)?;
    }
    let hosts = || vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
    let node = |place: &DevNodePorts| {
        let subject = CertificateSubject::Node { id: place.id.into(), hosts: hosts() };
        (format!("node-{}", place.id), subject)
    };
    let mut subjects: Vec<_> = layout.nodes.iter().map(node).collect();
    subjects.push((OPERATOR.to_owned(), CertificateSubject::Operator(OPERATOR.to_owned())));
    subjects.push((ADMIN.to_owned(), CertificateSubject::Principal(ADMIN.to_owned())));
    for (stem, subject) in subjects {
        if is_missing(&dir, &stem)? {
            pki::issue(&dir, &subject, DAYS)?;
        }
    }
    Ok(())
}

/// Returns whether a certificate and key must be created. Removes half a pair left by an interrupted run.
fn is_missing(dir: &Path, stem: &str) -> Result<bool, ExitError> {
    let pair = ["pem", "key"].map(|ending| dir.join(format!("{stem}.{ending}")));
    if pair.iter().all(|path| path.exists()) {
        return Ok(false);
    }
    for path in pair.iter().filter(|path| path.exists()) {
        std::fs::remove_file(path).map_err(|error| {
            ExitError::refused(
                format!("{}: cannot be removed: {error}", path.display()),
                "remove the file, or choose another directory with --dir",
            )
        })?;
    }
    Ok(true)
}

fn configuration(
    folder: &DevClusterFolder,
    layout: &DevPortLayout,
    place: &DevNodePorts,
    sites: &[String],
) -> String {
    let site = |id: u32| {
        sites.get(id as usize - 1).map(|it| format!(", site = \"{it}\"")).unwrap_or_default()
    };
    let members: Vec<String> = layout
        .members()
        .iter()
        .map(|m| {
            format!(
                "  {{ id = {}, peer = \"{}\", api = \"{}\"{} }},\n",
                m.id,
                m.peer,
                m.api,
                site(m.id)
            )
        })
        .collect();
    let path = |path: &Path| Value::String(path.display().to_string());
    let pki = folder.pki();
    let file = |name: String| path(&pki.join(name));
    let section = |name: &str, fields: Vec<(&str, Value)>| {
        let table: Table = fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        format!("\n[{name}]\n{table}")
    };
    let id = place.id;
    [
        "# Written by `conclave dev`. `conclave manual reference/settings` describes all settings.\n"
            .to_owned(),
        format!("[cluster]\nname = \"{CLUSTER}\"\ninitial_members = [\n{}]\n", members.concat()),
        section("node", vec![("id", i64::from(id).into()), ("data_dir", path(&folder.data(id))), ("initial_backup_dir", "off".into())]),
        section("api", vec![("listen", place.api().into()), ("advertise", place.api().into())]),
        section("peer", vec![("listen", place.peer().into()), ("advertise", place.peer().into())]),
        section("local", vec![("listen", place.local().into())]),
        section("kmip", vec![("listen", place.kmip().into())]),
        section(
            "tls",
            vec![
                ("cert", file(format!("node-{id}.pem"))),
                ("key", file(format!("node-{id}.key"))),
                ("ca", file("ca.pem".to_owned())),
            ],
        ),
        section(
            "seal",
            vec![("readmission", true.into()), ("readmissions_per_day", 10_000.into())],
        ),
        // A vote must not reach the helper, and so the device, of a node that is installed on this machine.
        section("auto_unseal", vec![("helper_socket", path(&folder.data(id).join("absent.sock")))]),
        section("erasure", vec![("every_s", 5.into())]),
        section("console", vec![("enabled", true.into()), ("url", layout.console_url().into())]),
        // All nodes share one wall clock, so there is no need to wait for their clocks to agree.
        section("raft", vec![("settle_s", 0.into())]),
        section("log", vec![("format", "json".into()), ("level", "info".into())]),
        section("development", vec![("enabled", true.into())]),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_node::NodeTls;
    use conclave_node::process::clock_and_entropy::SystemClock;

    #[tokio::test]
    async fn every_node_gets_a_configuration_and_certificates_that_are_accepted() {
        let parent = tempfile::tempdir().unwrap();
        // A path that must be quoted.
        let folder = DevClusterFolder::open(&parent.path().join("it's a \"folder\"")).unwrap();
        let layout = DevPortLayout::settle(&folder, Some(3), Some(0)).await.unwrap();
        assert_eq!(prepare(&folder, &layout, None, &[]).unwrap(), 1);
        assert_eq!(prepare(&folder, &layout, Some(60), &[]).unwrap(), 60);
        assert_eq!(prepare(&folder, &layout, None, &[]).unwrap(), 60, "it stays");
        for place in &layout.nodes {
            let config = Config::load(&folder.config(place.id)).unwrap();
            NodeTls::load(&config, &SystemClock).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(config.node.data_dir, folder.data(place.id));
            assert_eq!(config.cluster.initial_members, layout.members());
            assert_eq!((config.api.listen, config.local.listen), (place.api(), place.local()));
            assert!(config.auto_unseal.helper_socket.starts_with(folder.data(place.id)));
            assert!(config.development.enabled);
            assert_eq!(config.development.clock_rate, 60);
        }
    }

    #[tokio::test]
    async fn existing_files_are_kept_and_an_incomplete_pair_is_regenerated() {
        let parent = tempfile::tempdir().unwrap();
        let folder = DevClusterFolder::open(&parent.path().join("dev")).unwrap();
        let layout = DevPortLayout::settle(&folder, Some(1), Some(0)).await.unwrap();
        prepare(&folder, &layout, None, &[]).unwrap();
        let read = |name: &str| std::fs::read(folder.pki().join(name)).unwrap();
        let (ca, node) = (read("ca.pem"), read("node-1.pem"));
        std::fs::remove_file(folder.pki().join("node-1.key")).unwrap();
        prepare(&folder, &layout, None, &[]).unwrap();
        assert_eq!(read("ca.pem"), ca);
        assert_ne!(read("node-1.pem"), node);
        let config = Config::load(&folder.config(1)).unwrap();
        NodeTls::load(&config, &SystemClock).unwrap_or_else(|errors| panic!("{errors}"));
    }
}
