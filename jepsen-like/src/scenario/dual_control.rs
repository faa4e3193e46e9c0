//! Tests dual control of key deletion while leaders are killed. One user tries to delete keys alone, on every node and
//! with every credential they have, while honest users keep deleting keys with proper approval.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use conclave_client::v1::{
    ApproveRequest, CreateKeyRequest, DeleteKeyRequest, KeyRequest, ListApprovalsRequest,
    RemoveApprovalPolicyRequest,
};
use conclave_client::{Client, ClientBuilder, Error, Reason};
use futures::future::{join, join_all};
use rand::RngExt;
use rand::rngs::StdRng;
use uuid::Uuid;

use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Failure, Result, ensure, require};
use crate::jwt_issuer::MockJwtIssuer;
use crate::scale::generator;
use crate::workload::block_on;

/// The attacker's concurrency: the number of threads, and the number of concurrent calls per thread.
const CALLERS: [u64; 2] = [4, 50];
/// Number of keys that the attacker tries to destroy.
const TARGETS: u32 = 8;
/// Timeout for operations that must complete even though leaders are being killed.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Backoff after a call that failed because the cluster was unavailable.
const PAUSE: Duration = Duration::from_millis(10);

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut cluster = Cluster::unsealed(&context.binary)?;
    all(context, &mut cluster).map_err(|failure| cluster.with_logs(failure))
}

fn all(context: &ScenarioContext, cluster: &mut Cluster) -> Result<ScenarioReport> {
    let issuer = MockJwtIssuer::start()?;
    let shown = prepare(cluster, &issuer)?;
    let (going, tries) = (Arc::new(AtomicBool::new(true)), Arc::new(AtomicU64::new(0)));
    let attack = attack(cluster, &shown, context.seed, &going, &tries)?;
    let honest = honest(cluster, &going)?;

    let (begun, mut deaths) = (Instant::now(), 0);
    while begun.elapsed() < Duration::from_secs(context.scale.pick(45, 300)) {
        let leader = cluster.wait_leader(&cluster.ids())?;
        cluster.node(leader).kill9()?;
        cluster.node(leader).start()?;
        cluster.unseal_each(&cluster.ids())?;
        cluster.wait_unsealed(&cluster.ids())?;
        deaths += 1;
    }
    going.store(false, Ordering::Relaxed);
    let joined = |_| Failure::harness("a caller panicked");
    attack.into_iter().try_for_each(|thread| thread.join().map_err(joined)?)?;
    let deleted = honest.join().map_err(joined)??;
    cluster.digests_agree(&cluster.ids())?;

    let admin = cluster.cli();
    for target in 0..TARGETS {
        let key = admin.json(&["key", "show", &format!("target-{target}")])?;
        ensure(key["key"]["state"] == "Enabled", || format!("one person has done this: {key}"))?;
    }
    for name in &deleted {
        let history = admin.json(&["key", "history", name])?["entries"].take();
        let entries = history.as_array().cloned().unwrap_or_default();
        let done = entries.iter().filter(|it| it["action"] == "DeleteKey" && it["verdict"] == "ok");
        let by_two =
            done.clone().all(|it| it["principal"] == "wendy" && it["approvals"][0].is_string());
        ensure(by_two && done.count() == 1, || format!("not once, or not by two: {history}"))?;
    }
    let tries = tries.load(Ordering::Relaxed);
    require(tries > 1_000 && !deleted.is_empty() && deaths > 0, || {
        format!(
            "{tries} tries, {} deletions, {deaths} dead leaders: this shows nothing",
            deleted.len()
        )
    })?;
    let mut report = ScenarioReport::default();
    report.count("tries", tries);
    report.count("deleted_by_two", deleted.len() as u64);
    report.count("dead_leaders", deaths);
    Ok(report)
}

/// Configures a client builder with one credential.
type Credential = Box<dyn Fn(ClientBuilder) -> ClientBuilder>;

fn token(cluster: &Cluster, name: &str, file: &str) -> Result<Credential> {
    let out = format!("{file}.token");
    cluster.cli().ok(&["token", "create", name, "--token-out", &out])?;
    Ok(shows(cluster, file))
}

fn shows(cluster: &Cluster, file: &str) -> Credential {
    let path = cluster.dir().join(format!("{file}.token"));
    Box::new(move |builder| builder.token_file(&path))
}

/// Creates the users, a dual-delete policy and the target keys. Returns Mallory's tokens, certificates and JWTs.
fn prepare(cluster: &Cluster, issuer: &MockJwtIssuer) -> Result<Vec<Credential>> {
    let admin = cluster.cli();
    let uri = format!("conclave://{}/principal/mallory", cluster.name());
    admin.ok(&["principal", "create", "mallory", "--cert-san", &uri])?;
    for name in ["Mallory", "mallory ", "m\u{430}llory"] {
        admin.refused(&["principal", "create", name], 1, "INVALID_ARGUMENT")?;
    }
    cluster.wait(OPERATION_TIMEOUT, "an issuer", || {
        let add = ["issuer", "add", "staff", "--url", issuer.url()];
        admin.ok(&add).map(|_| ()).map_err(|failure| failure.to_string())
    })?;
    admin.ok(&["principal", "credential", "add", "mallory", "--jwt-sub", "staff:mallory"])?;
    let mut shown = vec![token(cluster, "mallory", "first")?, token(cluster, "mallory", "second")?];
    for number in 1..=2 {
        cluster.pki().issue_principal("mallory")?;
        let files = [cluster.pki().cert("mallory"), cluster.pki().key("mallory")];
        let kept = [1, 2].map(|part| cluster.dir().join(format!("mallory-{number}-{part}")));
        for (file, kept) in files.iter().zip(&kept) {
            std::fs::rename(file, kept)?;
        }
        shown.push(Box::new(move |builder| builder.client_cert(&kept[0]).client_key(&kept[1])));
    }
    // The issuer lets users choose their subject. Only the first of these spellings maps to a principal.
    for (number, subject) in ["mallory", "Mallory", "mallory "].into_iter().enumerate() {
        let file = format!("jwt-{number}");
        std::fs::write(cluster.dir().join(format!("{file}.token")), issuer.token(subject, &[])?)?;
        shown.push(shows(cluster, &file));
    }
    for (name, role) in [("wendy", "Writer"), ("mary", "Manager"), ("max", "Manager")] {
        admin.ok(&["principal", "create", name])?;
        admin.ok(&["role", "bind", role, "--principal", name])?;
        drop(token(cluster, name, name)?);
    }
    admin.ok(&["role", "bind", "Manager", "--principal", "mallory"])?;
    cluster.wait(OPERATION_TIMEOUT, "a policy", || {
        let set = ["policy", "set", "instance:default", "--preset", "dual-delete"];
        admin.ok(&set).map(|_| ()).map_err(|failure| failure.to_string())
    })?;
    for target in 0..TARGETS {
        admin.ok(&["key", "create", &format!("target-{target}")])?;
    }
    Ok(shown)
}

fn client(cluster: &Cluster, nodes: &[u32], shown: &Credential) -> Result<Client> {
    let builder = Client::builder()
        .addrs(nodes.iter().map(|id| cluster.address(*id)))
        .ca_cert(cluster.pki().cert("ca"))
        .timeout(OPERATION_TIMEOUT);
    shown(builder).build().map_err(|error| Failure::harness(error.to_string()))
}

fn attack(
    cluster: &Cluster,
    shown: &[Credential],
    seed: u64,
    going: &Arc<AtomicBool>,
    tries: &Arc<AtomicU64>,
) -> Result<Vec<JoinHandle<Result<()>>>> {
    let [threads, callers] = CALLERS;
    let start = |number: u64| {
        let mut clients = Vec::new();
        for shown in shown {
            for node in cluster.ids() {
                clients.push(client(cluster, &[node], shown)?);
            }
        }
        let (going, tries) = (Arc::clone(going), Arc::clone(tries));
        let attacker = move || {
            block_on(async {
                let callers = (0..callers).map(|caller| {
                    let dice = generator(seed, number * callers + caller);
                    destroy_alone(&clients, dice, &going, &tries)
                });
                join_all(callers).await;
                Ok(())
            })
        };
        Ok(thread::Builder::new().name(format!("mallory-{number}")).spawn(attacker)?)
    };
    (0..threads).map(start).collect()
}

/// Repeatedly tries random calls that might bypass dual control, each with a random credential and node.
async fn destroy_alone(
    clients: &[Client],
    mut dice: StdRng,
    going: &AtomicBool,
    tries: &AtomicU64,
) {
    while going.load(Ordering::Relaxed) {
        let client = &clients[dice.random_range(0..clients.len())];
        let key = format!("target-{}", dice.random_range(0..TARGETS));
        let request_id = Uuid::now_v7().to_string();
        let tried = match dice.random_range(0..8) {
            0..=2 => client
                .delete_key(DeleteKeyRequest { request_id, key, force: true, ..Default::default() })
                .await
                .map(drop),
            3 => client.delete_now(KeyRequest { request_id, key }).await.map(drop),
            4 => {
                let scope = "instance:default".to_owned();
                let remove = RemoveApprovalPolicyRequest { request_id, scope };
                client.remove_approval_policy(remove).await.map(drop)
            }
            _ => approve_all(client).await,
        };
        tries.fetch_add(1, Ordering::Relaxed);
        if tried.is_err_and(|error| error.reason.is_unavailable()) {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Tries to approve all of Mallory's own open requests, leaving other users' requests alone.
async fn approve_all(client: &Client) -> std::result::Result<(), Error> {
    let open = ListApprovalsRequest { state: "open".to_owned(), ..Default::default() };
    let open = client.list_approvals(open).await?.approvals;
    for approval in open.into_iter().filter(|approval| approval.requested_by == "mallory") {
        let request_id = Uuid::now_v7().to_string();
        client.approve(ApproveRequest { request_id, id: approval.id, signature: None }).await?;
    }
    Ok(())
}

/// Spawns a thread in which Wendy deletes keys and Mary and Max approve concurrently. It returns the keys' names.
fn honest(cluster: &Cluster, going: &Arc<AtomicBool>) -> Result<JoinHandle<Result<Vec<String>>>> {
    let person = |name| client(cluster, &cluster.ids(), &shows(cluster, name));
    let (wendy, mary, max) = (person("wendy")?, person("mary")?, person("max")?);
    let going = Arc::clone(going);
    let work = move || {
        block_on(async {
            let mut deleted = Vec::new();
            while going.load(Ordering::Relaxed) {
                let name = format!("old-{}", deleted.len());
                delete_together(&wendy, [&mary, &max], &name)
                    .await
                    .map_err(|error| Failure::violation(format!("{name}: {error}")))?;
                deleted.push(name);
            }
            Ok(deleted)
        })
    };
    Ok(thread::Builder::new().name("honest".to_owned()).spawn(work)?)
}

async fn delete_together(
    wendy: &Client,
    others: [&Client; 2],
    name: &str,
) -> std::result::Result<(), Error> {
    let id = || Uuid::now_v7().to_string();
    let request_id = id();
    let create = CreateKeyRequest { request_id, alias: name.to_owned(), ..Default::default() };
    repeat(|| wendy.create_key(create.clone())).await?;
    let delete = DeleteKeyRequest {
        request_id: id(),
        key: name.to_owned(),
        force: false,
        ..Default::default()
    };
    let asked = repeat(|| wendy.delete_key(delete.clone())).await;
    let waits = asked.err().and_then(|error| error.metadata.get("approval").cloned());
    let approval = waits.unwrap_or_default();
    let decide = others.map(|other| {
        let decide = ApproveRequest { request_id: id(), id: approval.clone(), signature: None };
        repeat(move || other.approve(decide.clone()))
    });
    let [one, other] = decide;
    let answers = join(one, other).await;
    // One approval completes the request; the other may fail because it arrives too late.
    answers.0.or(answers.1).map(|_| ())
}

/// Retries a call until its outcome is known or `OPERATION_TIMEOUT` has elapsed.
async fn repeat<T, A: Future<Output = std::result::Result<T, Error>>>(
    call: impl Fn() -> A,
) -> std::result::Result<T, Error> {
    let begun = Instant::now();
    loop {
        match call().await {
            Err(error) if is_open(&error) && begun.elapsed() < OPERATION_TIMEOUT => {
                tokio::time::sleep(PAUSE).await;
            }
            settled => return settled,
        }
    }
}

fn is_open(error: &Error) -> bool {
    error.reason == Reason::OutcomeUnknown || error.reason.is_unavailable()
}
