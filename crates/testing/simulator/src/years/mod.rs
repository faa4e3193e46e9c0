//! Years of ordinary use of a healthy cluster: nothing stops without a warning, the warnings are enough to keep everything
//! running, the state levels off, and the auditor's report tells what happened.
//! `docs/development/testing.md#years` says how the time passes.

mod approvals;
mod auditor;
mod command_line;
mod credentials;
mod growth;
mod kmip_client;
mod logbook;
mod operator;
mod oracle;
mod review;
mod routine;
mod silent_clients;
mod site;

use conclave_testkit::scale;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;

use tokio::runtime::{Builder, RngSeed};

use self::approvals::ClusterPolicy;
use self::growth::GrowthLog;
use self::oracle::Observation;
use self::review::{FORGOTTEN_KEY, REVIEW_DAYS};
use self::routine::Task;
use self::silent_clients::{PRIMARIES, STANDBYS};
use self::site::{ADMINISTRATORS, Lifetimes, Site};
use crate::cluster::panics::PanicCollector;

const SEED: u64 = 1;
/// The first whole week after day 100, on which a daily rotation reaches the default version limit.
const SHORT_RUN_DAYS: u64 = 105;
/// Three years, in whole weeks.
const FULL_RUN_DAYS: u64 = 157 * 7;
/// The day on which the cluster has no approval policy for one minute.
const POLICY_GAP_DAY: u64 = 40;
/// The days of unprompted share drills: before and after the first rekey.
const DRILL_DAYS: [u64; 2] = [20, 55];

/// The first message and the count of each kind of failure. Most failures repeat daily.
#[derive(Default)]
struct Findings(BTreeMap<String, (String, u64)>);

#[test]
fn following_the_warnings_keeps_everything_running() {
    let days = scale::pick(SHORT_RUN_DAYS, FULL_RUN_DAYS);
    assert_no_findings(&follow_the_warnings(ClusterPolicy::SignedDualControl, days));
    if scale::is_full() {
        assert_no_findings(&follow_the_warnings(ClusterPolicy::None, days));

        #[cfg(debug_assertions)]
        assert_that_wrong_advice_stops_the_silent_clients();
    }
}

#[cfg(debug_assertions)]
fn assert_that_wrong_advice_stops_the_silent_clients() {
    use conclave_core::mutants::{self, Mutant};

    for mutant in [Mutant::SuggestOnlyRecent, Mutant::IgnoreUnusedCredentials] {
        let findings =
            mutants::with(mutant, || follow_the_warnings(ClusterPolicy::None, SHORT_RUN_DAYS));
        for name in [PRIMARIES[0], STANDBYS[0], STANDBYS[1]] {
            let has_stopped = findings.contains(&format!(": {name} does not start"));
            assert!(has_stopped, "{name} has started with {mutant:?}:\n{findings}");
        }
    }
}

fn follow_the_warnings(policy: ClusterPolicy, days: u64) -> String {
    // Even the short run has a longer uptime than the usage counts cover, and two renewals.
    let is_long = days == FULL_RUN_DAYS;
    let uptime_days = if is_long { 365 } else { 100 };
    let silent = if is_long { 365 } else { 40 };

    simulate(
        Lifetimes { staff: 90, approver: 70, long: 80, silent },
        policy,
        async |site, findings| {
            let (mut growth, mut followed, mut kinds) =
                (GrowthLog::default(), Vec::new(), BTreeSet::new());
            let mut mails = 0;
            let mut narrowed = Vec::new();
            let mut deleted = Vec::new();
            loop {
                let seen = observe(site, findings).await?;
                // The cluster needs a day to see that a replaced credential is no longer used.
                for item in followed.extract_if(.., |_| site.day % 7 == 5) {
                    let lasts = seen.warnings.iter().any(|it| operator::is_same(it, &item));
                    findings.require(
                        site,
                        !lasts,
                        &format!("the warning for {} outlasts `{}`", item.subject, item.next),
                    );
                }
                for task in site.tasks_of_today() {
                    let done = site.perform(task).await;
                    findings.note(site, done.map_err(|why| format!("{task:?} fails: {why}")));
                }
                let starts = [
                    (PRIMARIES, site.day.is_multiple_of(uptime_days)),
                    (STANDBYS, site.day == days),
                ];
                for (machines, _) in starts.into_iter().filter(|(_, is_due)| *is_due) {
                    for result in site.start(machines).await {
                        findings.note(site, result);
                    }
                }
                if site.day % REVIEW_DAYS == 3 {
                    narrowed.extend(site.follow_role_suggestions().await?);
                    deleted.extend(site.delete_unused_keys().await?);
                }
                if DRILL_DAYS.contains(&site.day) {
                    site.drill(4).await?;
                }
                if site.day == POLICY_GAP_DAY && policy == ClusterPolicy::SignedDualControl {
                    site.interrupt_dual_control().await?;
                }
                if site.day % 7 == 3 {
                    followed = site.follow_urgent_warnings().await?;
                    kinds.extend(followed.iter().map(|item| item.kind.clone()));
                    findings.note(site, site.check_nothing_waits().await);
                }
                site.report_uses().await;
                if site.day.is_multiple_of(7) {
                    growth.measure(site).await;
                }
                if site.day % 35 == 34 {
                    let before =
                        std::mem::replace(&mut mails, site.inbox.0.load(Ordering::Relaxed));
                    findings.require(
                        site,
                        mails > before,
                        "no notification has come for five weeks",
                    );
                }
                if site.day == days {
                    break;
                }
                site.begin_next_day().await?;
            }
            growth.findings().into_iter().for_each(|finding| findings.note(site, Err(finding)));

            let is_expected = deleted == [FORGOTTEN_KEY];
            findings.require(site, is_expected, &format!("the deleted keys are: {deleted:?}"));
            for name in ["app", PRIMARIES[1]] {
                let is_narrowed = narrowed.iter().any(|changed| changed == name);
                findings.require(
                    site,
                    is_narrowed,
                    &format!("the role of {name} was never narrowed"),
                );
            }

            let needed = [
                "credential",
                "client_certificate",
                "role_binding",
                "node_certificate",
                "key_expiry",
                "version_limit",
                "usage_limit",
            ];
            for kind in needed.into_iter().chain(is_long.then_some("share")) {
                findings.require(
                    site,
                    kinds.contains(kind),
                    &format!("no {kind} warning was followed"),
                );
            }

            if policy == ClusterPolicy::SignedDualControl {
                for command in
                    ["BindRole", "CreateAccessKey", "DeleteKey", "SetKeyExpiry", "TrimKey"]
                {
                    let has_waited = site.approved.iter().any(|change| change.command == command);
                    findings.require(
                        site,
                        has_waited,
                        &format!("no {command} has needed approval"),
                    );
                }
                site.audit(POLICY_GAP_DAY).await?;
            }
            Ok(())
        },
    )
}

#[test]
fn whatever_stops_was_announced_in_time() {
    let last_day = SHORT_RUN_DAYS - 1;
    let lifetimes = Lifetimes { staff: last_day, approver: 70, long: 60, silent: 40 };
    let findings = simulate(lifetimes, ClusterPolicy::None, async |site, findings| {
        let (mut earlier, mut stopped) = (Vec::new(), BTreeMap::new());
        let scheduled = Task::UseKey("invoices");
        while site.day < last_day {
            let seen = observe(site, findings).await?;
            for task in site.tasks_of_today() {
                if !stopped.contains_key(&task) && has_stopped(site, task, &earlier, findings).await
                {
                    stopped.insert(task, site.day);
                }
            }
            // The warning about a stopped schedule stays, and following it resumes the schedule.
            if site.day == last_day - 2 {
                assert_eq!(stopped.remove(&scheduled), Some(100));
                let key =
                    &site.keys.iter().find(|key| scheduled == Task::UseKey(key.alias)).unwrap().id;
                match seen.warnings.iter().find(|item| item.subject_id == *key) {
                    Some(item) => site.follow(item).await?,
                    None => findings.require(site, false, "the stopped schedule has no warning"),
                }
            }
            earlier.push(seen);
            site.report_uses().await;
            site.begin_next_day().await?;
        }
        let locked_out =
            has_stopped(site, Task::ReadStatus(ADMINISTRATORS[1]), &earlier, findings).await;
        findings.require(site, locked_out, "the last Administrator's token has not expired");
        let expected = BTreeSet::from([
            Task::UseKey("campaign"),
            Task::UseKey("payments"),
            Task::UseKey("tickets"),
            Task::Encrypt("archiver"),
            Task::Encrypt("contractor"),
            Task::Encrypt("plugin"),
            Task::LogIn,
            Task::ReadStatus("max"),
            Task::DeleteKey,
        ]);
        let are_expected = stopped.keys().eq(&expected);
        findings.require(
            site,
            are_expected,
            &format!("other tasks than expected have stopped: {stopped:?}"),
        );
        Ok(())
    });
    assert_no_findings(&findings);
}

#[track_caller]
fn assert_no_findings(findings: &str) {
    assert!(findings.is_empty(), "{findings}");
}

/// Runs `story` on a new site, and returns a line for each finding, panic or reason to give up.
fn simulate(
    lifetimes: Lifetimes,
    policy: ClusterPolicy,
    story: impl AsyncFnOnce(&mut Site, &mut Findings) -> Result<(), String>,
) -> String {
    let seed = RngSeed::from_bytes(&SEED.to_le_bytes());
    let runtime =
        Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build();
    let (mut findings, panics) = (Findings::default(), PanicCollector::begin());
    let run = async {
        let mut site = Site::open(SEED, lifetimes, policy).await;
        let ended = story(&mut site, &mut findings).await;
        findings.note(&site, ended);
        site.cluster.dismantle();
    };
    // The collector has the message of a panic, whether it was in the story or in a node.
    let _ = catch_unwind(AssertUnwindSafe(|| runtime.unwrap().block_on(run)));
    let lines = findings.0.values().map(|(first, count)| format!("{first} ({count} times)"));
    let lines = lines.chain(panics.seen()).map(|line| format!("cluster policy {policy:?}, {line}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Reads the warnings, and checks them against the dates that the site knows.
async fn observe(site: &Site, findings: &mut Findings) -> Result<Observation, String> {
    let seen = site.observe().await.map_err(|why| format!("the warnings cannot be read: {why}"))?;
    findings.note(site, seen.check_alarms(site));
    for ending in oracle::dated_endings(site) {
        findings.note(site, ending.check_announced(&seen));
    }
    Ok(seen)
}

/// Performs a task that may stop, but only for a reason that was announced.
async fn has_stopped(
    site: &mut Site,
    task: Task,
    earlier: &[Observation],
    findings: &mut Findings,
) -> bool {
    let Err(why) = site.perform(task).await else { return false };
    println!("day {}: {task:?} has stopped: {why}", site.day);
    let announced = oracle::check_stop(site, task, earlier);
    findings.note(
        site,
        announced.map_err(|fault| format!("{task:?} has stopped with {why}, and {fault}")),
    );
    true
}

impl Findings {
    /// Notes a failure. Failures are of one kind if they are equal up to the first colon.
    fn note(&mut self, site: &Site, result: Result<(), String>) {
        let Err(text) = result else { return };
        let kind = text.split(':').next().unwrap_or_default().to_owned();
        self.0.entry(kind).or_insert_with(|| (format!("day {}: {text}", site.day), 0)).1 += 1;
    }

    fn require(&mut self, site: &Site, holds: bool, otherwise: &str) {
        self.note(site, if holds { Ok(()) } else { Err(otherwise.to_owned()) });
    }
}
