//! Runs one phase: starts a cluster and its clients, injects faults in rounds, and makes the final checks.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use rand::RngExt;

use super::custodians::Renewals;
use super::history::{Record, Recorder};
use super::plan::Phase;
use super::testbed::{RECOVERS_WITHIN, Testbed};
use super::{clients, final_checks, nemesis};
use crate::cluster::directory;
use crate::failure::{Failure, Result};
use crate::faults::netns::NamespaceNetwork;
use crate::scale::generator;
use crate::wait::{sleep_for, wait_until};

/// The calls that must be answered before each round of faults, so that there is something to lose.
const CALLS_BETWEEN_ROUNDS: u64 = 150;

/// Runs a phase and writes its history to `file`. What goes wrong in the phase is part of the history.
pub(super) fn run(phase: &Phase, file: &Path) -> Result<()> {
    let recorder = Recorder::create(file)?;
    recorder.add(&Record::Start {
        seed: phase.seed,
        control: phase.kind.control,
        is_upgrade: phase.old_binary.is_some(),
    });
    let result = NamespaceNetwork::new(phase.nodes).map(Arc::new).and_then(|network| {
        network.as_client(|| {
            let scratch = directory()?;
            let testbed = Testbed::start(phase, network.clone(), scratch.path());
            let mut testbed = testbed
                .map_err(|failure| Failure::harness(format!("the setup has failed: {failure}")))?;
            let result = exercise(&mut testbed, &recorder);
            for id in testbed.cluster.ids() {
                fs::copy(
                    testbed.cluster.node(id).log_file(),
                    file.with_extension(format!("node-{id}.log")),
                )?;
            }
            result
        })
    });
    result.unwrap_or_else(|failure| recorder.add_failure(failure));
    recorder.finish()
}

fn exercise(testbed: &mut Testbed<'_>, recorder: &Recorder) -> Result<()> {
    let (access, shares, seed, is_over) = (
        testbed.access.clone(),
        testbed.shares.clone(),
        testbed.phase.seed,
        AtomicBool::new(false),
    );
    let keys = thread::scope(|scope| {
        let clients = scope.spawn(|| clients::run(&access, recorder, seed, &is_over));
        let renewals = scope.spawn(|| Renewals::run(&access, &shares, recorder, &is_over));
        let injected = inject_rounds(testbed, recorder);
        is_over.store(true, Ordering::Relaxed);
        let (keys, renewed) = (join(clients), join(renewals));
        injected.and(renewed).and(keys)
    })?;
    recorder.add(&Record::Healed(recorder.now()));
    final_checks::run(testbed, recorder, &keys)
}

fn join<T>(thread: ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().unwrap_or_else(|_| Err(Failure::harness("a thread of the harness panicked")))
}

fn inject_rounds(testbed: &mut Testbed<'_>, recorder: &Recorder) -> Result<()> {
    let (phase, begun) = (testbed.phase, Instant::now());
    let name_hash = phase
        .name()
        .bytes()
        .fold(0, |hash: u64, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    let mut dice = generator(phase.seed, name_hash);
    let has_reached = |part: u32, of: u32| {
        begun.elapsed() * of >= phase.duration * part
            && recorder.answered() * u64::from(of) >= phase.operations * u64::from(part)
    };
    for round in 0.. {
        serve(recorder)?;
        if round >= phase.rounds.max(1) && has_reached(1, 1) && testbed.not_upgraded.is_empty() {
            break;
        }
        // Each step of an upgrade gets an equal part of the phase, so that most calls meet a mixed cluster.
        let upgraded = phase.nodes - testbed.not_upgraded.len() as u32;
        while phase.kind.nemeses.len() == 1
            && upgraded < phase.nodes
            && !has_reached(upgraded, phase.nodes)
        {
            serve(recorder)?;
        }
        sleep_for(Duration::from_millis(dice.random_range(0..300)));
        nemesis::round(testbed, recorder, &mut dice)?;
    }
    Ok(())
}

/// Waits until the cluster has answered some more calls.
fn serve(recorder: &Recorder) -> Result<()> {
    let before = recorder.answered();
    wait_until(RECOVERS_WITHIN, "answers from a cluster without faults", || {
        match recorder.answered() - before {
            few @ ..CALLS_BETWEEN_ROUNDS => Err(format!("{few} answers")),
            _ => Ok(()),
        }
    })
}
