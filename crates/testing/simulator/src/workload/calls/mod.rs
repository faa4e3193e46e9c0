//! Clients that draw from the table of all public calls while faults are injected.
//!
//! The table assigns each call to a generator: a short sequence of valid requests, on objects that no other client uses.
//! These requests are not part of the history that the linearizability checkers examine.

mod call;
mod client;
pub mod coverage;
mod generators;
mod table;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use conclave_proto::v1;
use conclave_testkit::SeededRng;
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::client::{CallClient, GRANTEE, INSTANCE};
use self::table::Generator;
use super::custodians::Custodians;
use super::setup::expect;
use super::{Workload, uuid};
use crate::net::RunningFlag;

/// The client numbers of the clients that draw calls.
const CLIENTS: std::ops::Range<u32> = 900..903;
/// The pause of a client that repeats one generator.
const REPEAT_PAUSE: Duration = Duration::from_secs(3);
/// XORed into the seed to give these clients their own RNG stream.
const STREAM: u64 = 0x6361_6C6C_7300_0000;

/// The state that the drawing clients of a run share.
#[derive(Clone)]
pub(crate) struct DrawnCalls {
    workload: Workload,
    custodians: Custodians,
    dice: SeededRng,
    /// The generators that are left in this pass through the table.
    remaining: Arc<Mutex<Vec<Generator>>>,
}

impl DrawnCalls {
    /// Creates the instance and the principal that the generators share. The cluster must be healthy.
    pub(crate) async fn prepare(workload: &Workload, custodians: &Custodians) -> DrawnCalls {
        let mut dice = SeededRng::new(workload.cluster.plan().seed ^ STREAM);

        // A deleted key can be purged immediately, and no timer fires during a run.
        let policy =
            v1::PolicyChange { grace_s: Some(0), purge_floor_s: Some(0), ..Default::default() };
        let instance = v1::CreateInstanceRequest {
            request_id: uuid(&mut dice).to_string(),
            name: INSTANCE.to_owned(),
            policy: Some(policy),
            ..Default::default()
        };
        expect(workload.admin.create_instance(1, instance).await);

        let grantee = v1::CreatePrincipalRequest {
            request_id: uuid(&mut dice).to_string(),
            name: GRANTEE.to_owned(),
            ..Default::default()
        };
        expect(workload.admin.create_principal(1, grantee).await);

        DrawnCalls {
            workload: workload.clone(),
            custodians: custodians.clone(),
            dice,
            remaining: Arc::default(),
        }
    }

    /// Starts the clients, which run until `going` ends.
    pub(crate) fn spawn_clients(mut self, tasks: &mut JoinSet<()>, going: &RunningFlag) {
        for number in CLIENTS {
            let client = self.client(number, going);
            tasks.spawn(self.clone().run(client, going.clone()));
        }

        if !self.workload.cluster.plan().sites.is_empty() {
            let generators = table::generators().into_iter().filter(Generator::needs_sites);
            for (number, generator) in (CLIENTS.end..).zip(generators) {
                tasks.spawn(repeat(generator, self.client(number, going), going.clone()));
            }
        }
    }

    fn client(&mut self, number: u32, going: &RunningFlag) -> CallClient {
        let client = self.workload.client(number, SeededRng::new(self.dice.roll()));
        CallClient::new(client, self.custodians.clone(), going.clone())
    }

    async fn run(self, mut client: CallClient, going: RunningFlag) {
        while going.is() {
            let generator = self.draw(client.dice());
            run_once(generator, &mut client).await;
            client.pause().await;
        }
    }

    /// Draws without replacement, so that a run covers as much of the table as it has time for.
    fn draw(&self, dice: &mut SeededRng) -> Generator {
        let mut remaining = self.remaining.lock().unwrap();
        if remaining.is_empty() {
            *remaining = table::generators();
            remaining.retain(|generator| !generator.needs_sites());
        }

        let position = dice.below(remaining.len() as u64) as usize;
        remaining.swap_remove(position)
    }
}

async fn repeat(generator: Generator, mut client: CallClient, going: RunningFlag) {
    while going.is() {
        run_once(generator, &mut client).await;
        let _ = timeout(REPEAT_PAUSE, going.ended()).await;
    }
}

async fn run_once(generator: Generator, client: &mut CallClient) {
    if let Err(interruption) = (generator.run)(client).await {
        client
            .cluster()
            .trace()
            .tell(|| format!("generator {} stops: {interruption}", generator.name));
    }
}

#[cfg(test)]
mod tests;
