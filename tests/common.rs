//! Helpers shared by all end-to-end tests, which run the built binary by path and never link it.

use conclave_harness::binary::BINARY_VARIABLE;
use conclave_harness::{BinaryUnderTest, CliOutput, CliRunner, Cluster, Result, ensure};
use serde_json::Value;

/// Returns the binary that cargo built for these tests, unless the environment names another one, such as a release build.
pub fn binary() -> Result<BinaryUnderTest> {
    match std::env::var_os(BINARY_VARIABLE) {
        Some(_) => BinaryUnderTest::from_env(),
        None => BinaryUnderTest::new(env!("CARGO_BIN_EXE_conclave")),
    }
}

/// Whether to check the latency targets. They apply to a release build that has the machine to itself, as in
/// `.ci/run latency`, and not to a debug build that shares it with other tests.
pub fn checks_latency() -> bool {
    std::env::var_os("CONCLAVE_TEST_LATENCY").is_some()
}

/// Checks that a command exited awaiting approval, and returns the approval request.
pub fn waits(out: &CliOutput) -> Result<Value> {
    let mut answer = out.json()?;
    let request = answer["approval_request"].take();
    let is_open = out.code == 4 && request["state"] == "open" && answer["next"].is_string();
    ensure(is_open, || out.describe())?;
    Ok(request)
}

/// An unsealed cluster of one node, with these environment variables.
pub fn single_node(variables: &[(&str, &str)]) -> Result<Cluster> {
    let builder = Cluster::builder(&binary()?).members(1);
    let builder = variables.iter().fold(builder, |it, (name, value)| it.node_env(1, name, value));
    let cluster = builder.start()?;
    cluster.init()?;
    cluster.unseal_all()?;
    Ok(cluster)
}

/// Creates a principal with a role in an instance; its token is in `NAME.token`.
pub fn tenant(cluster: &Cluster, name: &str, role: &str, instance: &str) -> Result<CliRunner> {
    let (admin, scope) = (cluster.cli(), format!("instance:{instance}"));
    admin.ok(&["principal", "create", name])?;
    admin.ok(&["role", "bind", role, "--principal", name, "--scope", &scope])?;
    let token = cluster.dir().join(format!("{name}.token"));
    cluster.create_long_lived_token(name, &token)?;
    Ok(admin.token(&token).var("CONCLAVE_INSTANCE", instance))
}

/// Fails unless `text` contains all of `parts`, and names those that are missing.
pub fn contains_all(what: &str, text: &str, parts: &[&str]) -> Result<()> {
    let missing: Vec<_> = parts.iter().filter(|part| !text.contains(**part)).collect();
    ensure(missing.is_empty(), || format!("{what} lacks {missing:?}:\n{text}"))
}

/// Fails with all failures among independent checks, so that one does not hide the others.
pub fn all_of(checks: impl IntoIterator<Item = Result<()>>) -> Result<()> {
    let failures = checks.into_iter().filter_map(Result::err);
    let failures: Vec<_> = failures.map(|failure| failure.to_string()).collect();
    ensure(failures.is_empty(), || failures.join("\n\n"))
}
