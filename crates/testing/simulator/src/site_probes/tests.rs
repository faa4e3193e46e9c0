//! Runs the probes on clusters without a workload, to fail every step of an upload and to catch each mutant.

use std::collections::BTreeSet;

use conclave_checker::violation::Violation;
use conclave_core::mutants::{self, Mutant};
use conclave_service::offsite::bucket::ObjectStore;
use conclave_service::offsite::catalog;
use conclave_testkit::SeededRng;
use conclave_testkit::trace::Trace;

use super::*;
use crate::bucket_history::{BucketChange, StoredBackups};
use crate::cluster::bucket::DELAY;
use crate::evidence::RunEvidence;
use crate::invariants::testing::ScriptedRun;
use crate::invariants::{claims, join_tokens, sites, uploads, witnesses};
use crate::maintenance::renewal::RenewalDriver;
use crate::maintenance::restore::{self, RestoreSource};
use crate::net::RunningFlag;
use crate::plan::{
    BucketFault, OffsitePlan, RenewalKind, RequestFailure, SimulationPlan, SitePlan, UploadStep,
};
use crate::recorder::HistoryRecorder;
use crate::run::seeded_runtime;
use crate::workload::{Workload, custodians};

#[test]
fn two_sites_serve_without_each_other_only_with_a_witness() {
    for (layout, expected) in [("aabbw", vec![true; 3]), ("ab", vec![false; 2])] {
        let evidence = probe(&with_sites(layout));

        assert_eq!(violations(&evidence), [], "{layout}");
        let served = evidence.sites.outages.iter().map(|outage| outage.has_served);
        assert_eq!(Vec::from_iter(served), expected, "{layout}");
    }
}

#[test]
fn a_new_wrapping_key_waits_for_a_lost_site_although_the_witness_gives_a_quorum() {
    const KIND: RenewalKind = RenewalKind::RotateWrappingKey;
    let (lost, patience) = ([3, 4], Duration::from_secs(90));

    seeded_runtime(1).block_on(async {
        let (probes, admin) = start_with_token(&with_sites("aabbw")).await;
        let (cluster, custodians) = (probes.cluster.clone(), probes.custodians.clone());
        let generation = || cluster.newest_seal().unwrap().1.wrapping_generation();
        let mut driver = RenewalDriver::new(&cluster, custodians, &admin, SeededRng::new(4));

        lost.iter().for_each(|node| cluster.kill(*node));
        assert!(driver.start(KIND, &RunningFlag::new()).await);
        assert!(timeout(patience, driver.complete(KIND)).await.is_err());
        assert_eq!(generation(), 1);

        let alarms = probes.status().await.unwrap().alarms;
        let stuck = alarms.iter().find(|alarm| alarm.kind == "renewal_stuck").unwrap();
        assert!(stuck.next.contains("are down, start or remove them"), "{stuck:?}");

        for node in lost {
            cluster.start(node).await;
        }
        timeout(patience, driver.complete(KIND)).await.unwrap();
        assert_eq!(generation(), 2);
        probes.evidence();
    });
}

#[test]
fn each_mutant_of_sites_and_claims_violates_only_its_invariant() {
    let without_preference = |layout| {
        let mut plan = with_sites(layout);
        plan.sites.preferred = None;
        plan
    };
    let one_down = SimulationPlan { stay_down: vec![3], ..without_preference("abc") };

    for (mutant, plan, invariant) in [
        (Mutant::IgnoresPreferredSite, with_sites("ab"), sites::NAME),
        (Mutant::ForecastCountsDownVoters, one_down, sites::NAME),
        (Mutant::WitnessGetsKeys, without_preference("aw"), witnesses::NAME),
        (Mutant::JoinerFoundsCluster, without_preference("abw"), join_tokens::NAME),
        (Mutant::ClearsAnyClaim, with_bucket(1, 600_000), claims::NAME),
    ] {
        assert_caught(mutant, invariant, || probe(&plan));
    }
}

#[test]
fn each_mutant_of_the_uploader_is_caught_after_a_failed_increment() {
    for (mutant, failure) in [
        (Mutant::SkipsFailedIncrement, RequestFailure::Refused),
        (Mutant::RebuildsFailedIncrement, RequestFailure::ResponseLost),
    ] {
        let fail = async || {
            let probes = start(&with_bucket(1, 20_000)).await;
            probes.fail(UploadStep::PutIncrement, failure).await.unwrap();
            probes.evidence()
        };
        assert_caught(mutant, uploads::NAME, || seeded_runtime(1).block_on(fail()));
    }
}

#[test]
fn the_bucket_stays_restorable_whichever_step_fails_in_whichever_way() {
    let cases = UploadStep::ALL
        .iter()
        .flat_map(|step| step.failures().iter().map(|failure| (*step, *failure)));
    let cases = BTreeSet::from_iter(cases);
    // Only a cluster of several nodes changes its term without a restart, and only a recovered one has an origin.
    let (of_founded, of_restored): (Vec<_>, Vec<_>) =
        cases.iter().partition(|(step, _)| *step == UploadStep::PutLaterTerm);

    let [founded, mut restored] = seeded_runtime(1).block_on(async {
        let founded = start(&with_bucket(2, 600_000)).await;
        founded.fail_each(&of_founded).await;
        let restored = founded.restored().await;
        let founded = founded.evidence();

        restored.fail_each(&of_restored).await;
        restored.restored().await.cluster.dismantle();
        [founded, restored.evidence()]
    });

    let failed = founded.bucket.failed.iter().chain(&restored.bucket.failed);
    assert_eq!(BTreeSet::from_iter(failed.copied()), cases);
    assert_eq!(violations(&founded), []);
    assert_eq!(violations(&restored), []);
    assert_altered_histories_are_caught(&mut restored);
}

#[test]
fn restarts_while_cluster_time_stands_still_reuse_no_folder() {
    let evidence = seeded_runtime(1).block_on(async {
        let probes = start(&with_bucket(1, 600_000)).await;
        probes.cluster.adjust_clock(1, |clock| clock.jump_ms(-300_000));

        for _ in 0..3 {
            probes.cluster.kill(1);
            probes.cluster.start(1).await;
            probes.unseal().await.unwrap();
            probes.upload_change().await.unwrap();
        }
        probes.evidence()
    });

    assert_eq!(violations(&evidence), []);
    let backups = StoredBackups::after(&evidence.bucket.changes);
    let times = Vec::from_iter(backups.0.keys().map(|id| id.begun_ms));
    assert_eq!(times, [0, 1, 2].map(|later_ms| times[0] + later_ms));
}

/// Covers the rules of the invariant that no mutant breaks.
fn assert_altered_histories_are_caught(evidence: &mut RunEvidence) {
    let mut changes = std::mem::take(&mut evidence.bucket.changes);
    let ledger = changes.iter().position(|change| change.name.ends_with(".ledger.age")).unwrap();
    changes.truncate(ledger + 1);

    let without =
        |text| changes.iter().filter(|change| !change.name.contains(text)).cloned().collect();
    let with_ledger =
        |contents| [&changes[..], &[BucketChange { contents, ..changes[ledger].clone() }]].concat();
    for (altered, expected) in [
        (without("origin"), "precedes the origin"),
        (without(".term"), "precedes the term marker"),
        (without("/00000001-"), "is damaged"),
        (with_ledger(None), "falls back"),
        (with_ledger(Some([0; 100].into())), "is not signed"),
    ] {
        evidence.bucket.changes = altered;
        let found = uploads::check(evidence);
        assert!(
            found.iter().any(|violation| violation.text.contains(expected)),
            "{expected}: {found:?}"
        );
    }
}

fn assert_caught(mutant: Mutant, invariant: &str, run: impl Fn() -> RunEvidence) {
    assert_eq!(violations(&run()), [], "without {}", mutant.name());

    let found = violations(&mutants::with(mutant, run));
    let violated = BTreeSet::from_iter(found.iter().map(|violation| violation.invariant));
    assert_eq!(violated, [invariant].into(), "{}: {found:?}", mutant.name());
}

fn violations(evidence: &RunEvidence) -> Vec<Violation> {
    let checks =
        [sites::check, witnesses::check, join_tokens::check, uploads::check, claims::check];
    checks.iter().flat_map(|check| check(evidence)).collect()
}

fn plain(voters: u32) -> SimulationPlan {
    SimulationPlan {
        voters,
        learners: 0,
        keys: 2,
        readmission: false,
        stay_down: Vec::new(),
        ..SimulationPlan::from_seed(1)
    }
}

/// `layout` has a letter for each node's site. The site `a` is preferred, and `w` has a witness.
fn with_sites(layout: &str) -> SimulationPlan {
    let mut sites = SitePlan { preferred: Some("a".to_owned()), ..SitePlan::default() };
    for (node, site) in (1..).zip(layout.chars()) {
        sites.nodes.entry(site.into()).or_default().insert(node);
        sites.witnesses.extend((site == 'w').then_some(node));
    }
    SimulationPlan { sites, ..plain(layout.len() as u32) }
}

fn with_bucket(voters: u32, every_ms: u64) -> SimulationPlan {
    let offsite = OffsitePlan {
        uploaders: vec![1],
        every_ms,
        part_bytes: 16 << 10,
        replaces: true,
        faults: Vec::new(),
    };
    SimulationPlan { offsite: Some(offsite), ..plain(voters) }
}

fn probe(plan: &SimulationPlan) -> RunEvidence {
    seeded_runtime(1).block_on(async {
        let probes = start(plan).await;
        plan.stay_down.iter().for_each(|node| probes.cluster.kill(*node));

        let mut sites = SiteProbeResults::default();
        probes.run(&mut sites).await.unwrap();
        RunEvidence { sites, ..probes.evidence() }
    })
}

async fn start(plan: &SimulationPlan) -> SiteProbes {
    start_with_token(plan).await.0
}

/// Also returns the Administrator's token.
async fn start_with_token(plan: &SimulationPlan) -> (SiteProbes, String) {
    let cluster = SimCluster::new(plan, Trace::new(false));
    let recorder = HistoryRecorder::new(cluster.trace().clone());
    cluster.form().await;

    let secrets = custodians::initialize(&cluster, 1).await;
    let mut custodians = Custodians::new(&cluster, &recorder, secrets.shares, SeededRng::new(1));
    custodians.unseal_all().await;

    let workload = Workload::prepare(&cluster, &recorder, &secrets.admin, SeededRng::new(2)).await;
    workload.client(0, SeededRng::new(3)).prefer_site().await;
    (SiteProbes::new(workload.operator(), custodians), secrets.admin)
}

impl SiteProbes {
    /// Ends the cluster.
    fn evidence(self) -> RunEvidence {
        let bucket = self.cluster.bucket().history.clone();
        let unsealed_witnesses = self.cluster.unsealed_witnesses();
        self.cluster.up().iter().for_each(|life| self.cluster.kill(life.node));
        self.cluster.dismantle();

        RunEvidence { bucket, unsealed_witnesses, ..ScriptedRun::unsealed().evidence() }
    }

    /// Restores the bucket into a new cluster, which uploads to a bucket of its own.
    async fn restored(&self) -> SiteProbes {
        let source = RestoreSource::of_bucket(&self.cluster).unwrap();
        let offsite = with_bucket(1, 6_000).offsite;
        let mut dice = SeededRng::new(self.cluster.trace().now());
        let (cluster, _) =
            restore::start(&self.cluster, &source, offsite, &mut dice).await.unwrap();

        let probes = Self::new(
            self.operator.clone().calling(&cluster),
            self.custodians.clone().calling(&cluster),
        );
        probes.unseal().await.unwrap();
        probes
    }

    async fn fail_each(&self, cases: &[(UploadStep, RequestFailure)]) {
        for &(step, failure) in cases {
            assert_eq!(self.fail(step, failure).await, Ok(()), "{step:?}, {failure:?}");
        }
    }

    /// Fails one request, and waits until the uploads have recovered.
    async fn fail(&self, step: UploadStep, failure: RequestFailure) -> Probe {
        self.cluster.bucket().set_faults(&[BucketFault { from_ms: 0, step, failure }]);
        let has_failed =
            async || self.cluster.bucket().history.failed.contains(&(step, failure)).then_some(());
        tokio::select! {
            biased;
            failed = wait_for(PROGRESS_TIMEOUT, "the step", has_failed) => failed?,
            ended = self.keep_causing(step) => ended?,
        }

        let late_effect =
            sleep(if failure == RequestFailure::Delayed { DELAY } else { Duration::ZERO });
        wait_for(PROGRESS_TIMEOUT, "the restart", async || self.cluster.life(1)).await?;
        self.unseal().await?;
        self.upload_change().await?;
        late_effect.await;

        if step == UploadStep::PutClearance {
            self.wait_until_unclaimed().await?;
        }
        Ok(())
    }

    async fn keep_causing(&self, step: UploadStep) -> Probe {
        use UploadStep::*;

        let cluster = &self.cluster;
        loop {
            match step {
                PutOrigin => {
                    let name = catalog::origin_name(cluster.cluster_id(1).unwrap());
                    cluster.bucket_client().delete(&name).await.unwrap();
                }
                PutLaterTerm => {
                    self.make_leader(if cluster.leader().await == Some(1) { 2 } else { 1 }).await?
                }
                PutIncrement | PutLaterLedger => _ = self.commit(&[1], PROGRESS_TIMEOUT).await?,
                GetClaim => _ = cluster.claim().await,
                PutClearance => self.request_clearance(cluster.claim().await).await?,
                ListAllClusters | ListVersions | PutProbe | DeleteProbe => {
                    let uploader = cluster.life(1).unwrap().uploader.clone().unwrap();
                    tokio::spawn(async move { uploader.erase(true).await });
                }
                _ => {}
            }
            sleep(Duration::from_secs(2)).await;
        }
    }
}
