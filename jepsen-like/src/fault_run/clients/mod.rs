//! The workloads. Most clients stay with one node, so that they keep asking it while it is cut off or stale.

mod access;
mod credentials;
mod deletions;
mod front_ends;
mod grpc;
mod shared_keys;

pub(super) use access::ClusterAccess;
pub(super) use deletions::LABEL_PREFIX;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_checker::history::{Action, KeyNo, ObservedResponse, Outcome};
use conclave_client::{Client, Error, Reason};
use futures::future::try_join_all;
use tokio::time::sleep;

use super::history::{Call, Protocol, Record, Recorder, is_answered};
use super::testbed::RECOVERS_WITHIN;
use crate::failure::Result;
use crate::workload::block_on;
use shared_keys::{PinnedClient, SharedKey};

/// The clients that stay with one node each. A multiple of 3 and 5, so that all nodes have as many.
const PINNED_CLIENTS: u32 = 15;
const RETRY_PAUSE: Duration = Duration::from_millis(30);

/// The keys whose creation was acknowledged.
#[derive(Default)]
pub(super) struct CreatedKeys {
    shared: Vec<SharedKey>,
    /// For the other keys: the action that reads one, and its ID.
    others: Vec<(Action, String)>,
    pub(super) last_purged: Option<String>,
}

/// What the clients of a phase share. They all run on one thread.
struct Workload<'a> {
    access: &'a ClusterAccess,
    recorder: &'a Recorder,
    is_over: &'a AtomicBool,
    next_key: Cell<KeyNo>,
    /// The shared keys in use, oldest first.
    live: RefCell<Vec<Rc<RefCell<SharedKey>>>>,
    credential: RefCell<Option<credentials::Credential>>,
    created: RefCell<CreatedKeys>,
}

/// Who sends a call where.
#[derive(Clone, Copy)]
struct Sender {
    client: u32,
    node: u32,
    protocol: Protocol,
    unapproved: bool,
}

/// A response, with what the client needs of it beyond the history.
type Reply<T> = std::result::Result<(ObservedResponse, T), Outcome>;

/// Runs all workloads until `is_over`.
pub(super) fn run(
    access: &ClusterAccess,
    recorder: &Recorder,
    seed: u64,
    is_over: &AtomicBool,
) -> Result<CreatedKeys> {
    let workload = Workload::new(access, recorder, is_over);
    block_on(async {
        let pinned = try_join_all(
            (0..PINNED_CLIENTS).map(|number| PinnedClient::new(&workload, number, seed).run()),
        );
        let (keys, credentials) = (
            shared_keys::keep_fresh(&workload, PINNED_CLIENTS),
            credentials::run(&workload, PINNED_CLIENTS + 1),
        );
        let (approvals, purges) = (
            deletions::approve(&workload, PINNED_CLIENTS + 2),
            deletions::purge(&workload, PINNED_CLIENTS + 3),
        );
        futures::try_join!(pinned, keys, credentials, approvals, purges)
    })?;
    let mut created = workload.created.take();
    created.shared.extend(workload.live.take().iter().map(|key| key.borrow().clone()));
    Ok(created)
}

/// Reads every key, and decrypts or verifies something with each shared one.
pub(super) fn read_all(
    access: &ClusterAccess,
    recorder: &Recorder,
    keys: &CreatedKeys,
) -> Result<()> {
    let is_over = AtomicBool::new(false);
    let workload = Workload::new(access, recorder, &is_over);
    block_on(async {
        let mut client = PinnedClient::new(&workload, 0, 0);
        for key in &keys.shared {
            client.check_finally(key).await?;
        }
        let sdk = |instance| {
            access.sdk("admin", instance, None).map(|it| it.with_timeout(RECOVERS_WITHIN))
        };
        let (guarded, brief) = (sdk("guarded")?, sdk("brief")?);
        for (action, id) in &keys.others {
            let sdk = if matches!(action, Action::Short(..)) { &brief } else { &guarded };
            let _ = workload.record(Sender::any(0), *action, grpc::get(sdk, id)).await;
        }
        Ok(())
    })
}

impl Sender {
    /// A client of the SDK that fails over between all nodes.
    fn any(client: u32) -> Self {
        Self { client, node: 0, protocol: Protocol::Grpc, unapproved: false }
    }
}

impl<'a> Workload<'a> {
    fn new(access: &'a ClusterAccess, recorder: &'a Recorder, is_over: &'a AtomicBool) -> Self {
        let (next_key, live, credential, created) = Default::default();
        Self { access, recorder, is_over, next_key, live, credential, created }
    }

    fn goes_on(&self) -> bool {
        !self.is_over.load(Ordering::Relaxed)
    }

    fn new_key_number(&self) -> KeyNo {
        self.next_key.replace(self.next_key.get() + 1)
    }

    /// Makes a call and adds it to the history.
    async fn record<T>(
        &self,
        sender: Sender,
        action: Action,
        call: impl Future<Output = Reply<T>>,
    ) -> Reply<T> {
        let (Sender { client, node, protocol, unapproved }, invoked) =
            (sender, self.recorder.now());
        let reply = call.await;
        let returned = self.recorder.now();
        let outcome =
            reply.as_ref().map_or_else(Outcome::clone, |(response, _)| Outcome::Done(*response));
        self.recorder.add(&Record::Call(Call {
            client,
            node,
            protocol,
            invoked,
            returned,
            action,
            unapproved,
            outcome,
        }));
        reply
    }

    /// Repeats a call, which must keep its request ID, until it is answered or the phase is over.
    async fn until_answered<T>(
        &self,
        sdk: &Client,
        call: impl AsyncFn(&Client) -> Reply<T>,
    ) -> Reply<T> {
        loop {
            match call(sdk).await {
                Err(outcome) if !is_answered(&outcome) && self.goes_on() => {
                    sleep(RETRY_PAUSE).await
                }
                Err(outcome) if !is_answered(&outcome) => return Err(Outcome::Unknown),
                reply => return reply,
            }
        }
    }
}

/// Returns what an error of the SDK says about a call's effect.
fn outcome_of(error: Error) -> Outcome {
    match error.reason {
        Reason::OutcomeUnknown => Outcome::Unknown,
        reason => Outcome::Refused(reason.to_string()),
    }
}
