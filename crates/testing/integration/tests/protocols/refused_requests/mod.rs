//! Random requests in every protocol, against random states. A refused request must have changed nothing, and must have
//! left an audit record under the name of its operation.
//!
//! The generators match on each front end's own table, so a new operation without a generator does not compile. A run
//! fails unless each operation has both succeeded and been refused.

mod aws_kms;
mod console;
mod key_protect;
mod kmip;
mod manifests;
mod native;
mod oracle;
mod protocol;
mod teams;
mod transit;
mod world;

use conclave_testkit::scale;
use futures::future::LocalBoxFuture;
use protocol::{Outcome, Protocol, Request};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;
use world::World;

/// The requests to one cluster. The oracle copies the state for each one, so it must stay small.
const REQUESTS_PER_CLUSTER: u32 = 30;
/// How many clusters a run may add to the planned ones to cover every operation.
const MAX_OVERRUN: u64 = 100;

#[tokio::test(start_paused = true)]
async fn native_refusals_change_nothing() {
    run(Protocol::Native, native::operations(), 6).await;
}

#[tokio::test(start_paused = true)]
async fn transit_refusals_change_nothing() {
    run(Protocol::Transit, transit::operations(), 18).await;
}

#[tokio::test(start_paused = true)]
async fn aws_kms_refusals_change_nothing() {
    run(Protocol::AwsKms, aws_kms::operations(), 4).await;
}

#[tokio::test(start_paused = true)]
async fn key_protect_refusals_change_nothing() {
    run(Protocol::KeyProtect, key_protect::operations(), 6).await;
}

#[tokio::test(start_paused = true)]
async fn console_refusals_change_nothing() {
    run(Protocol::Console, console::operations(), 3).await;
}

#[tokio::test(start_paused = true)]
async fn kmip_refusals_change_nothing() {
    run(Protocol::Kmip, kmip::operations(), 3).await;
}

type Generator = Box<dyn Fn(Rc<World>) -> LocalBoxFuture<'static, Option<Request>>>;

/// A row of a front end's table, and what the run has seen of it.
struct Operation {
    name: String,
    audit_name: &'static str,
    /// Returns `None` if the operation only reads.
    generate: Generator,
    successes: u32,
    refusals: u32,
    is_read_only: bool,
    can_succeed: bool,
    is_slow: bool,
    /// Whether a request has taken more than one command.
    has_steps: bool,
}

impl Operation {
    fn table<T: Copy + Debug + 'static, F: Future<Output = Option<Request>> + 'static>(
        all: &[T],
        audit_name: fn(T) -> &'static str,
        generate: fn(T, Rc<World>) -> F,
    ) -> Vec<Operation> {
        let operation = |&row: &T| Operation {
            name: format!("{row:?}"),
            audit_name: audit_name(row),
            generate: Box::new(move |world| Box::pin(generate(row, world))),
            successes: 0,
            refusals: 0,
            is_read_only: false,
            can_succeed: true,
            is_slow: false,
            has_steps: false,
        };
        all.iter().map(operation).collect()
    }

    fn is_covered(&self) -> bool {
        self.is_read_only || (self.refusals > 0 && (self.successes > 0 || !self.can_succeed))
    }

    /// Only a request with several steps can be refused half done, so those are drawn more often.
    fn weight(&self) -> u64 {
        match self {
            Operation { is_read_only: true, .. } => 0,
            _ if !self.is_covered() => 12,
            Operation { has_steps: true, .. } => 12,
            _ => 1,
        }
    }
}

/// The first example of each kind of violation, and how often that kind was seen.
#[derive(Default)]
struct Findings(BTreeMap<String, (u32, String)>);

impl Findings {
    fn add(&mut self, kind: String, example: String) {
        self.0.entry(kind).or_insert((0, example)).0 += 1;
    }
}

async fn run(protocol: Protocol, mut operations: Vec<Operation>, clusters: u64) {
    let clusters = scale::pick(clusters, 30 * clusters);
    let (mut changes, mut findings) = (native::state_changes(), Findings::default());
    for seed in 0..clusters + MAX_OVERRUN {
        if seed >= clusters && operations.iter().all(Operation::is_covered) {
            break;
        }
        let world = Rc::new(World::new(seed, protocol.instances()).await);
        if protocol == Protocol::Kmip {
            kmip::enroll(&world).await;
        }
        for _ in 0..REQUESTS_PER_CLUSTER {
            if world.chance(25) {
                let change = world.below(changes.len());
                world.act_as_administrator();
                step(Protocol::Native, &mut changes[change], &world, &mut findings).await;
            }
            let operation = draw(&mut operations, &world);
            world.act_as_anybody(operation.is_slow && operation.successes > 0);
            step(protocol, operation, &world, &mut findings).await;
            if world.node.cluster.nodes[0].is_sealed() {
                break;
            }
        }
        world.node.cluster.nodes[0].drop_services();
    }
    let uncovered = operations.iter().filter(|it| !it.is_covered()).map(|it| {
        format!(
            "{} succeeded {} times, and was refused {} times",
            it.name, it.successes, it.refusals
        )
    });
    let found =
        findings.0.iter().map(|(kind, (count, example))| format!("{count} × {kind}\n{example}"));
    let problems: Vec<_> = uncovered.chain(found).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}

fn draw<'a>(operations: &'a mut [Operation], world: &World) -> &'a mut Operation {
    let total: u64 = operations.iter().map(Operation::weight).sum();
    let (point, mut passed) = (world.below(total as usize) as u64, 0);
    let drawn = operations.iter_mut().find(|it| {
        passed += it.weight();
        point < passed
    });
    drawn.unwrap()
}

/// Sends one request. If it waits for approval, it may get that and be sent again.
async fn step(
    protocol: Protocol,
    operation: &mut Operation,
    world: &Rc<World>,
    findings: &mut Findings,
) {
    let Some(mut request) = (operation.generate)(world.clone()).await else {
        operation.is_read_only = true;
        return;
    };
    (operation.can_succeed, operation.is_slow) = (request.can_succeed, request.is_slow);
    world.sometimes_damage(&mut request.body);
    let credential = protocol.credential(world).await;
    for is_repeat in [false, true] {
        world.settle();
        let before = oracle::Snapshot::take(world);
        let sending = protocol.send(world, &credential, &request);
        let reply = world.node.with_running_clock(sending).await;
        let outcome = protocol.outcome(&request, &reply);
        operation.has_steps |= before.steps(world) > 1;
        if outcome == Outcome::Done {
            operation.successes += 1;
            return;
        }
        operation.refusals += 1;
        let (name, status) = (format!("{protocol:?} {}", operation.name), reply.0.status());
        let context =
            || format!("  {}: {request}\n  {status} {:.500}", world.describe(), reply.text());
        let waits = outcome == Outcome::Waits;
        let changed = before.changes(world, waits, waits && request.stages_key);
        if !changed.is_empty() {
            let tables: Vec<_> = changed.iter().map(|table| format!("{table:?}")).collect();
            let example = format!("{}\n  log: {}", context(), before.commands(world).join(", "));
            findings.add(format!("{name} changed {} with {status}", tables.join(", ")), example);
        }
        let recorded = before.audited_actions(world);
        let is_named =
            |action: &String| action == operation.audit_name || !oracle::is_lookup(action);
        let is_lookup = is_repeat && waits && request.repeat_is_lookup;
        if protocol.is_audited(&credential, &reply) && !is_lookup && !recorded.iter().any(is_named)
        {
            findings.add(format!("{name} was audited as {recorded:?}"), context());
        }
        if !waits || is_repeat || world.chance(25) {
            return;
        }
        operation.successes += u32::from(world.approve_newest().await);
    }
}
