//! Kills a single-node cluster at each durable step of init, rekey and wrapping-key rotation, so that no peer can mask
//! a loss. Afterwards exactly one set of shares must work, all data must decrypt, and the ceremony must finish.

use std::fs;
use std::time::Duration;

use rand::seq::SliceRandom;

use super::{ScenarioContext, ScenarioReport};
use crate::cluster::Cluster;
use crate::failure::{Result, ensure, require};
use crate::faults::strace::{StraceInjector, SyscallFault};
use crate::scale::generator;

/// The threads and system calls that persist a ceremony, in the log and in `node.json`. A kill before a write loses the
/// entry; a kill before the sync keeps the entry but loses the response.
const DURABLE: [(&str, [&str; 2]); 2] =
    [("log-writer", ["pwrite64", "fdatasync"]), ("state", ["fdatasync", "fsync"])];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ceremony {
    Init,
    Rekey,
    Rotation,
}

/// A crash point: the thread name, the system call, and which invocation of it.
type CeremonyCrashPoint = (&'static str, &'static str, usize);

/// Runs the scenario.
pub fn run(context: &ScenarioContext) -> Result<ScenarioReport> {
    let mut report = ScenarioReport::default();
    for (ceremony, name) in [
        (Ceremony::Init, "steps_of_init"),
        (Ceremony::Rekey, "steps_of_rekey"),
        (Ceremony::Rotation, "steps_of_rotation"),
    ] {
        let mut steps = dry_run(context, ceremony)?;
        report.count(name, steps.len() as u64);
        steps.shuffle(&mut generator(context.seed, ceremony as u64));
        let mut kills = 0;
        for step in steps {
            let mut cluster = prepare(context, ceremony)?;
            let killed = crash(&mut cluster, ceremony, step);
            kills += u64::from(killed.map_err(|it| {
                cluster.with_logs(it.context(format!("{ceremony:?} at {step:?}")))
            })?);
            if kills == context.scale.pick(2, u64::MAX) {
                break;
            }
        }
        require(kills > 0, || format!("{ceremony:?}: the node was never killed"))?;
        report.count("kills", kills);
    }
    Ok(report)
}

fn prepare(context: &ScenarioContext, ceremony: Ceremony) -> Result<Cluster> {
    let cluster = Cluster::builder(&context.binary).members(1).start()?;
    if ceremony != Ceremony::Init {
        cluster.init()?;
        cluster.unseal(1)?;
        encrypt(&cluster)?;
    }
    Ok(cluster)
}

fn encrypt(cluster: &Cluster) -> Result<()> {
    let cli = cluster.cli().stdin(b"data");
    cli.ok(&["key", "create", "orders"])?;
    cli.ok(&["encrypt", "orders", "--out", "first.enc"])?;
    cli.ok(&["key", "rotate", "orders"])?;
    cli.ok(&["encrypt", "orders", "--out", "second.enc"]).map(drop)
}

fn hold(cluster: &Cluster, ceremony: Ceremony) -> Result<()> {
    match ceremony {
        Ceremony::Init => {
            cluster.cli_operator(1).ok(&cluster
                .init_args()
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>())?;
            cluster.with_shares("unseal", "shares", 1..=3)?.done()?;
        }
        Ceremony::Rekey => cluster.rekey("shares", "new")?,
        Ceremony::Rotation => cluster.rotate_wrapping_key("shares")?,
    }
    cluster.wait_renewed().map(drop)
}

fn dry_run(context: &ScenarioContext, ceremony: Ceremony) -> Result<Vec<CeremonyCrashPoint>> {
    let mut cluster = prepare(context, ceremony)?;
    let mut tracers = Vec::new();
    for (thread, calls) in DURABLE {
        let dir = cluster.dir().join(thread);
        fs::create_dir(&dir)?;
        tracers.push(StraceInjector::attach_thread(
            cluster.node(1).pid()?,
            thread,
            &SyscallFault::delay(&calls.join(","), 1),
            &dir,
        )?);
    }
    hold(&cluster, ceremony)?;
    let mut steps = Vec::new();
    for ((thread, calls), tracer) in DURABLE.into_iter().zip(tracers) {
        for call in calls {
            steps.extend((1..=tracer.count(call)?).map(|when| (thread, call, when)));
        }
    }
    Ok(steps)
}

/// Kills the node at one step and verifies recovery. Returns `false` if the ceremony finished before that step.
fn crash(
    cluster: &mut Cluster,
    ceremony: Ceremony,
    (thread, call, when): CeremonyCrashPoint,
) -> Result<bool> {
    let tracer = StraceInjector::attach_thread(
        cluster.node(1).pid()?,
        thread,
        &SyscallFault::kill(call, when),
        cluster.dir(),
    )?;
    cluster.set_timeout(Some("3s"));
    let Err(failure) = hold(cluster, ceremony) else { return Ok(false) };
    cluster.node(1).gone(Duration::from_secs(5)).map_err(|_| failure)?;
    drop(tracer);
    cluster.set_timeout(None);
    cluster.node(1).start()?;
    if ceremony == Ceremony::Init && !cluster.share_file(1).exists() {
        cluster.init()?;
    }
    let mut valid = Vec::new();
    for folder in ["new", "shares"]
        .into_iter()
        .filter(|it| cluster.dir().join(it).join("share-1.txt").exists())
    {
        let out = cluster.with_shares("unseal", folder, 3..=5)?;
        match out.code {
            0 => valid.push(folder),
            _ => drop(
                out.refused(1, if folder == "new" { "SHARE_WRONG" } else { "SHARE_OLD_EPOCH" })?,
            ),
        }
    }
    ensure(valid.len() == 1, || format!("these sets of shares work: {valid:?}"))?;
    match ceremony {
        Ceremony::Init => encrypt(cluster)?,
        _ => decrypt(cluster).and_then(|()| finish(cluster, ceremony))?,
    }
    decrypt(cluster).map(|()| true)
}

/// Completes an interrupted ceremony, starting it over unless the nodes can finish it on their own.
fn finish(cluster: &Cluster, ceremony: Ceremony) -> Result<()> {
    if cluster.cli().json(&["status"])?["seal"]["renewal"]["expires_at"].is_string() {
        let verb = if ceremony == Ceremony::Rekey { "rekey" } else { "rotate-wrapping-key" };
        cluster.with_shares(&format!("{verb} cancel"), "shares", [1])?.done()?;
    }
    if cluster.wait_renewed()?["wrapping_generation"] == 1 {
        // The directory does not exist if the crash came before any share was submitted.
        fs::remove_dir_all(cluster.dir().join("new")).ok();
        hold(cluster, ceremony)?;
    }
    let seal = cluster.wait_renewed()?;
    ensure(seal["wrapping_generation"] == 2, || seal.to_string())
}

fn decrypt(cluster: &Cluster) -> Result<()> {
    ["first.enc", "second.enc"].into_iter().try_for_each(|file| {
        let plain = cluster.cli().ok(&["decrypt", file])?.text();
        ensure(plain == "data", || format!("{file} holds {plain:?}"))
    })
}
