//! The output of `conclave dev` for users and scripts: `dev.json`, `env`, `README.txt` and the final summary.

use conclave_core::membership::quorum::majority_of;
use std::fmt::Write;
use std::path::Path;

use conclave_conventions::version::Build;
use serde_json::json;

use super::folder::DevClusterFolder;
use super::init_and_unseal::{SHARES, THRESHOLD};
use super::nodes::{DevNodeExit, DevNodeProcesses};
use super::port_layout::{DevNodePorts, DevPortLayout};
use super::principals::{self, AUDITOR, DevPrincipal, MANAGER, OPERATOR};
use super::smoke_test::ALIAS;
use conclave_node::ExitError;

/// Facts about the started cluster that are written to `dev.json`.
pub struct DevClusterInfo<'a> {
    pub cluster_id: &'a str,
    /// The id of the key `demo`.
    pub key_id: &'a str,
    pub clock_rate: u32,
    /// The build that the nodes run.
    pub build: Build,
}

/// Writes `env`, `README.txt` and, last, `dev.json`.
pub fn write(
    folder: &DevClusterFolder,
    layout: &DevPortLayout,
    nodes: &DevNodeProcesses,
    made: &DevClusterInfo<'_>,
) -> Result<(), ExitError> {
    folder.write(&folder.path("env"), env(folder, layout).as_bytes())?;
    folder.write(&folder.path("env.vault"), vault_env(folder, layout).as_bytes())?;
    folder.write(&folder.path("env.aws"), aws_env(folder, layout).as_bytes())?;
    folder.write(&folder.path("README.txt"), readme(folder).as_bytes())?;
    let json = dev_json(folder, layout, nodes, made);
    folder.write(&folder.path("dev.json"), format!("{json:#}\n").as_bytes())
}

fn dev_json(
    folder: &DevClusterFolder,
    layout: &DevPortLayout,
    nodes: &DevNodeProcesses,
    made: &DevClusterInfo<'_>,
) -> serde_json::Value {
    let node = |(place, pid): (&DevNodePorts, &u32)| {
        json!({
            "id": place.id,
            "api": place.api(),
            "peer": place.peer(),
            "local": place.local(),
            "kmip": place.kmip(),
            "pid": pid,
            "data_dir": folder.data(place.id),
            "config": folder.config(place.id),
            "log": folder.log(place.id),
        })
    };
    let shares: Vec<_> = (1..=SHARES).map(|index| folder.share(index)).collect();
    json!({
        "cluster_id": made.cluster_id,
        "nodes": layout.nodes.iter().zip(nodes.pids()).map(node).collect::<Vec<_>>(),
        "shares": shares,
        "threshold": THRESHOLD,
        "token_file": folder.token(),
        "operator_token_file": OPERATOR.token(folder),
        "manager_token_file": MANAGER.token(folder),
        "auditor_token_file": AUDITOR.token(folder),
        "ca_cert": folder.pki().join("ca.pem"),
        "key_id": made.key_id,
        "alias": ALIAS,
        "clock_rate": made.clock_rate,
        "debug_build": made.build.is_debug,
    })
}

/// Vault's clients take one address, and their token from a variable or a file of their own.
fn vault_env(folder: &DevClusterFolder, layout: &DevPortLayout) -> String {
    let address = layout.nodes.first().map(DevNodePorts::api).unwrap_or_default();
    let ca = quoted(&folder.pki().join("ca.pem"));
    // OpenBao's clients prefer their own variables.
    ["VAULT", "BAO"]
        .map(|prefix| {
            format!("export {prefix}_ADDR=https://{address}\nexport {prefix}_CACERT={ca}\n")
        })
        .concat()
}

fn aws_env(folder: &DevClusterFolder, layout: &DevPortLayout) -> String {
    let address = layout.nodes.first().map(DevNodePorts::api).unwrap_or_default();
    let endpoints =
        ["KMS", "STS"].map(|it| format!("export AWS_ENDPOINT_URL_{it}=https://{address}\n"));
    let ca = quoted(&folder.pki().join("ca.pem"));
    // Node's SDK does not read AWS_CA_BUNDLE.
    let trust = ["AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"].map(|it| format!("export {it}={ca}\n"));
    // Every client needs a region, and any will do. Some read only one of these variables.
    let region = "export AWS_REGION=\"${AWS_REGION:-${AWS_DEFAULT_REGION:-us-east-1}}\"\n\
                  export AWS_DEFAULT_REGION=\"${AWS_DEFAULT_REGION:-$AWS_REGION}\"\n";
    endpoints.concat() + &trust.concat() + region
}

fn env(folder: &DevClusterFolder, layout: &DevPortLayout) -> String {
    let addresses: Vec<String> = layout.nodes.iter().map(DevNodePorts::api).collect();
    format!(
        "export CONCLAVE_ADDR={}\nexport CONCLAVE_CA_CERT={}\nexport CONCLAVE_TOKEN_FILE={}\n\
         export CONCLAVE_KMIP_CONFIG={}\n",
        addresses.join(","),
        quoted(&folder.pki().join("ca.pem")),
        quoted(&folder.token()),
        quoted(&super::kmip_client::config(folder)),
    )
}

/// Quotes a path as a single shell word.
pub fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-+,@%:".contains(c);
    if text.chars().all(plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

fn readme(folder: &DevClusterFolder) -> String {
    let root = folder.root().display();
    let tokens = principals::ALL.map(|DevPrincipal { name, role, file }| {
        format!(
            "{file:<14} token of principal \"{name}\", with the role {role}; expires after a year\n"
        )
    });
    let tokens = tokens.concat();
    format!(
        "A Conclave development cluster, created by `conclave dev --dir {root}`.\n\
         Not for real keys: this directory holds the root key shares and an administrator's token.\n\
         \n\
         env            shell variables:  . {root}/env\n\
         env.vault      the same for Vault's clients, without the token\n\
         env.aws        the same for AWS's clients, without an access key\n\
         dev.json       addresses, process IDs and paths, for scripts\n\
         pki/           the CA, and certificates for the nodes, operator and admin\n\
         kmip/          the certificate of the KMIP client \"dev-kmip\", and its file for PyKMIP\n\
         shares/        the {SHARES} shares of the root key; any {THRESHOLD} unseal the cluster\n\
         admin.token    token of principal \"admin\"; does not expire\n\
         {tokens}\
         approver-N.*   with --policy: two approvers; the files *.sign-key sign approvals\n\
         backups/       scheduled backups of all nodes\n\
         node-N/        configuration, log, process ID and data directory of each node\n\
         demo/          a file, its ciphertext under key \"{ALIAS}\", and the decrypted file\n\
         \n\
         Restart the cluster:  conclave dev --dir {root}\n\
         Restart one node:     conclave server --config {root}/node-1/conclave.toml\n\
         Remove the cluster:   stop it, then delete this directory\n"
    )
}

/// Formats the final summary: the nodes with their addresses, and commands to try next.
pub fn screen(
    folder: &DevClusterFolder,
    layout: &DevPortLayout,
    nodes: &DevNodeProcesses,
    equal: Option<bool>,
    build: Build,
) -> String {
    let root = folder.root().display();
    let conclave = program();
    let survives = match layout.nodes.len() - majority_of(layout.nodes.len()) {
        1 => "1 failure".to_owned(),
        failures => format!("{failures} failures"),
    };
    let mut text = format!(
        "\nA {}-node cluster is running in {root}: unsealed, survives {survives}.\n\n  \
         node  API              pid      log\n",
        layout.nodes.len()
    );
    for (place, pid) in layout.nodes.iter().zip(nodes.pids()) {
        // Writing into a String cannot fail.
        let _ = writeln!(
            text,
            "  {:<4}  {:<15}  {pid:<7}  {}",
            place.id,
            place.api(),
            folder.log(place.id).display()
        );
    }
    let _ = write!(
        text,
        "\nConsole: {}\n  sign in with the token in {}\n",
        layout.console_url(),
        folder.token().display(),
    );
    text.push_str(&principal_table(folder));
    text.push_str(&super::approval_policy::instructions(folder));
    let verdict = match equal {
        Some(true) => "passed",
        Some(false) => "FAILED (the result differs); please report this",
        None => "refused; see the warning above",
    };
    let _ = write!(
        text,
        "\nSmoke test (encrypt and decrypt {root}/demo/plain.txt with key \"{ALIAS}\"): {verdict}.\n\n\
         Try, in another terminal:\n  \
         . {env}\n  \
         {conclave} status\n  \
         {conclave} key create orders\n  \
         {conclave} encrypt orders FILE --out FILE.enc\n  \
         {conclave} decrypt FILE.enc --out FILE.dec\n  \
         kill -9 {pid}; {conclave} status\n\n\
         To learn step by step: {conclave} manual tutorial\n\n\
         Ctrl-C stops the cluster. Its data is kept for the next start.\n",
        env = quoted(&folder.path("env")),
        pid = nodes.pids().first().copied().unwrap_or_default(),
    );
    if build.is_debug {
        text.push_str(
            "\nThis is a debug build: it compiles sooner, but runs several times slower.\n\
             For benchmarks or large files, use: cargo run --release -- dev\n",
        );
    }
    text
}

/// Lists the principals whose token files are in the folder, with the roles that `dev` gives them.
fn principal_table(folder: &DevClusterFolder) -> String {
    let row = |name: &str, roles: &str, file: &str| format!("  {name:<12}  {roles:<22}  {file}\n");
    let mut text =
        format!("\nPrincipals, with their token files in {}:\n", folder.root().display());
    text.push_str(&row("admin", "Administrator, Manager", "admin.token"));
    let all = principals::ALL.into_iter().chain(principals::APPROVERS);
    for principal in all.filter(|principal| principal.token(folder).exists()) {
        text.push_str(&row(principal.name, &principal.role.to_string(), principal.file));
    }
    text
}

/// Creates the error for a node that exited before setup and the smoke test finished.
pub fn exited_during_startup(folder: &DevClusterFolder, ended: &DevNodeExit) -> ExitError {
    let DevNodeExit { id, pid, how, said } = ended;
    ExitError::refused(
        format!("node {id} (pid {pid}) {how}{said}"),
        format!("see {}", folder.log(*id).display()),
    )
}

/// Formats the message for a node that exited unexpectedly, with instructions for restarting it.
pub fn node_ended(folder: &DevClusterFolder, ended: &DevNodeExit) -> String {
    let DevNodeExit { id, pid, how, .. } = ended;
    let conclave = program();
    format!(
        "node {id} (pid {pid}) {how} and will not be restarted. Log: {}\n\
         next: {conclave} server --config {}; if it stays sealed: {conclave} operator unseal \
         --share-file {} (and {} more)",
        folder.log(*id).display(),
        quoted(&folder.config(*id)),
        quoted(&folder.share(1)),
        THRESHOLD - 1,
    )
}

/// Returns the shell-quoted path by which this program was invoked, for suggested commands.
pub fn program() -> String {
    let called = std::env::args_os().next().unwrap_or_else(|| "conclave".into());
    quoted(Path::new(&called))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_one_word_of_the_shell() {
        assert_eq!(quoted(Path::new("/tmp/a-b_c.d/env")), "/tmp/a-b_c.d/env");
        assert_eq!(quoted(Path::new("/tmp/it's here")), "'/tmp/it'\\''s here'");
        assert_eq!(quoted(Path::new("/tmp/$HOME")), "'/tmp/$HOME'");
    }
}
