//! The clients of narrowed bindings, grants, logins, objects, derived keys and `WatchKeys`. Each repeats a script of changes with random
//! parameters, and probes the effect of every change on all nodes.

mod derived_keys;
mod driver;
mod grants;
mod key_calls;
mod logins;
mod narrowed_bindings;
mod objects;
mod observer;
mod watch_keys;
mod watch_stream;

use conclave_testkit::SeededRng;
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::derived_keys::DerivedKeyClient;
use self::driver::{Driver, FeatureClient};
use self::grants::GrantClient;
use self::logins::LoginClient;
use self::narrowed_bindings::BindingClient;
use self::objects::ObjectClient;
use self::observer::Observer;
use self::watch_keys::WatchingClient;
use super::Workload;
use super::setup::WorkloadSetup;
use crate::cluster::PROGRESS_TIMEOUT;
use crate::evidence::LivenessProbeResult;
use crate::feature_history::FeatureHistories;
use crate::net::RunningFlag;

/// The client number, which is also that of the source address.
const CLIENT: u32 = 800;
/// XORed into the seed to give these clients their own RNG stream.
const STREAM: u64 = 0x6665_6174_7572_6573;

/// The running clients of all features.
pub(crate) struct FeatureClients {
    tasks: ClientTasks,
    bindings: Observer<BindingClient>,
    grants: Observer<GrantClient>,
    logins: Observer<LoginClient>,
    objects: Observer<ObjectClient>,
    watches: Observer<WatchingClient>,
    derived_keys: Observer<DerivedKeyClient>,
}

impl FeatureClients {
    /// Sets up the clients on a healthy cluster, and starts them. They make changes until `going` ends.
    pub(crate) async fn start(workload: &Workload, going: &RunningFlag) -> FeatureClients {
        let mut dice = SeededRng::new(workload.cluster.plan().seed ^ STREAM);
        let mut setup = WorkloadSetup { admin: &workload.admin, dice: &mut dice };
        let bindings = BindingClient::prepare(&mut setup).await;
        let grants = GrantClient::prepare(&mut setup).await;
        let logins = LoginClient::prepare(&mut setup).await;
        let objects = ObjectClient::new(&workload.worker, &workload.admin);
        let watches = WatchingClient::prepare(&mut setup).await;
        let derived_keys = DerivedKeyClient::prepare(&mut setup).await;

        let mut tasks = ClientTasks {
            workload: workload.clone(),
            dice,
            going: going.clone(),
            before_final_probes: RunningFlag::new(),
            running: JoinSet::new(),
        };
        FeatureClients {
            bindings: tasks.spawn(bindings),
            grants: tasks.spawn(grants),
            logins: tasks.spawn(logins),
            objects: tasks.spawn(objects),
            watches: tasks.spawn(watches),
            derived_keys: tasks.spawn(derived_keys),
            tasks,
        }
    }

    /// Repeats every probe on every running node of the healed cluster. Returns the histories, and whether all changes and
    /// all of those probes were decided in time.
    pub(crate) async fn finish(mut self) -> (FeatureHistories, LivenessProbeResult) {
        self.tasks.before_final_probes.end();
        let running = &mut self.tasks.running;
        let all_ended = async { while running.join_next().await.is_some() {} };
        let ended = timeout(PROGRESS_TIMEOUT, all_ended).await;

        let progress = LivenessProbeResult {
            what: "every node serves bindings, grants, logins, objects and watches".to_owned(),
            failure: ended.err().map(|_| format!("{} clients are still waiting", running.len())),
        };
        let histories = FeatureHistories {
            bindings: self.bindings.take(),
            grants: self.grants.take(),
            logins: self.logins.take(),
            objects: self.objects.take(),
            watches: self.watches.take(),
            derived_keys: self.derived_keys.take(),
        };
        (histories, progress)
    }
}

struct ClientTasks {
    workload: Workload,
    dice: SeededRng,
    going: RunningFlag,
    before_final_probes: RunningFlag,
    running: JoinSet<()>,
}

impl ClientTasks {
    fn spawn<F: FeatureClient>(&mut self, feature: F) -> Observer<F> {
        let observer = Observer::new(&self.workload.cluster, &self.going);
        let client = self.workload.client(CLIENT, SeededRng::new(self.dice.roll()));
        let driver = Driver::new(client, observer.clone());
        self.running.spawn(driver.run(feature, self.before_final_probes.clone()));
        observer
    }
}
