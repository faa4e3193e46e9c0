//! Renders a node's metrics for a Prometheus scrape: the counters, and gauges that are read at that moment.

use super::ClusterHealth;
use super::member_reports::{MemberReports, failures_survivable, majority_clock, skew};
use super::readiness::NotReady;
use super::status::is_quorum;
use crate::erasure::render::erasure_pass;
use crate::limits::READY_TIMEOUT;
use crate::metrics::{PAGE, PREFIX};
use conclave_core::health::deadlines::DeadlineKind;
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::ports::replica::{NodeReport, NodeRole};
use conclave_core::state::State;
use prometheus_client::encoding::text::{encode_eof, encode_registry};
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Metric, Registry};
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// A registry of the gauges that are computed for a single scrape.
struct ScrapeGauges(Registry);

impl ScrapeGauges {
    fn show(&mut self, name: &str, help: &str, value: impl Into<f64>) {
        let gauge = Gauge::<f64, AtomicU64>::default();
        gauge.set(value.into());
        self.add(name, help, gauge);
    }

    /// Registers a gauge with one value per label set.
    fn labelled(&mut self, name: &str, help: &str, values: Vec<(Labels, u8)>) {
        let family = Family::<Labels, Gauge>::default();
        for (labels, value) in values {
            family.get_or_create_owned(&labels).set(value.into());
        }
        self.add(name, help, family);
    }

    fn add(&mut self, name: &str, help: &str, metric: impl Metric) {
        self.0.register(name, help, metric);
    }

    fn node(&mut self, me: &NodeReport, ready: Result<(), NotReady>) {
        // A node reports `RELEASE+COMMIT`, or only the release if its build did not know the commit.
        let (release, commit) = me.version.split_once('+').unwrap_or((&me.version, ""));
        let build = vec![("version", release.to_owned()), ("commit", commit.to_owned())];
        self.add("build", "The release and the commit that this node runs. The commit is empty if the build did not know it", Info::new(build));
        let why = ready.err().map(|why| ("why", why.to_string()));
        let help =
            "1 if this node can serve requests. Otherwise 0, with the reason in the label why";
        let is_ready = why.is_none();
        self.labelled("ready", help, vec![(why.into_iter().collect(), is_ready.into())]);
        self.show("sealed", "1 if this node is sealed, and otherwise 0", me.sealed);
        self.show(
            "witness",
            "1 if this node is a witness, which is always sealed, and otherwise 0",
            me.is_witness.is_some(),
        );
        self.show(
            "leader",
            "1 if this node is the Raft leader, and otherwise 0",
            me.role == NodeRole::Leader,
        );
        self.show("term", "The latest Raft term known to this node", me.term as f64);
        self.show(
            "log_index",
            "Index of the last entry in this node's Raft log",
            me.last_log_index as f64,
        );
        let help = "Index of the last entry that this node knows to be committed. Compare nodes to see replication lag";
        self.show("commit_index", help, me.commit_index as f64);
        self.show(
            "applied_index",
            "Index of the last entry applied to this node's state",
            me.applied_index as f64,
        );
        if let Some(over_ms) = me.certificate_over_ms {
            let help = "Earliest expiry time in this node's certificate chain, in seconds since the Unix epoch";
            self.show("certificate_expires_timestamp_seconds", help, seconds(over_ms));
        }
    }
}

/// A label set whose values are computed at scrape time.
type Labels = Vec<(&'static str, String)>;

impl ClusterHealth {
    /// Returns all metrics of this node in the OpenMetrics text format.
    pub(crate) async fn metrics(&self) -> String {
        // Allow members no extra time to report, because Prometheus scrapes time out quickly.
        let (ready, barrier, reports) = tokio::join!(
            self.readiness(),
            self.ctx.barrier(READY_TIMEOUT),
            self.reports(Duration::ZERO)
        );
        let mut now = ScrapeGauges(Registry::with_prefix(PREFIX));
        now.node(&self.ctx.replica().report(None, Duration::ZERO).await, ready);
        self.add_cluster(&mut now, &reports, is_quorum(&barrier));
        self.add_deadlines(&mut now);
        self.add_state(&mut now);
        self.add_instances(&mut now);
        if let Some(files) = &self.ctx.config.audit.files {
            let help = "Time from which this node has all its records of key uses, in seconds since the Unix epoch";
            now.show("oldest_use_record_timestamp_seconds", help, seconds(files.uses_since_ms()));
        }
        let help =
            "Log lines that were dropped because the reader of standard error was gone or too slow";
        now.add(
            "log_lines_dropped",
            help,
            ConstCounter::new((self.ctx.config.dropped_log_lines)()),
        );
        let mut text = String::new();
        let written = encode_registry(&mut text, &now.0)
            .and_then(|()| encode_registry(&mut text, &self.ctx.metrics.counted))
            .and_then(|()| encode_eof(&mut text));
        written.expect("a text takes all that is written to it");
        text
    }

    fn add_cluster(&self, now: &mut ScrapeGauges, reports: &MemberReports, quorum: bool) {
        let survivable = if quorum { failures_survivable(reports) } else { 0 };
        let help = "Number of additional nodes that can fail without loss of quorum";
        now.show("failures_survivable", help, survivable);
        let me = self.ctx.replica().member_id().0;
        let mine = reports.iter().find(|(member, _)| member.member == me);
        if let (Some((_, Ok(mine))), Some(most_ms)) = (mine, majority_clock(reports)) {
            let help = "Difference between this node's clock and the majority's";
            let difference_ms = skew(mine.wall_ms, most_ms).unsigned_abs();
            now.show("clock_difference_seconds", help, seconds(difference_ms));
        }
        let alarms = self.look(reports).into_iter().map(|(node, alarm)| {
            let kind = alarm.kind.as_str().to_owned();
            (vec![("kind", kind), ("node", node.to_string())], 1)
        });
        let help = "1 for each active alarm anywhere in the cluster. Node 0 means that the alarm concerns the whole cluster";
        now.labelled("alarm", help, alarms.collect());
    }

    /// Adds the gauges for the calendar, which the evaluation of the alarms has just brought up to date.
    fn add_deadlines(&self, now: &mut ScrapeGauges) {
        let (calendar, time) = (self.calendar.lock().latest.clone(), self.ctx.local().now);
        let [soonest, warnings] = [(); 2].map(|()| Family::<Labels, Gauge>::default());
        for kind in DeadlineKind::ALL {
            let labels = vec![("kind", kind.as_str().to_owned())];
            let of_kind = || calendar.entries().filter(|it| it.deadline.kind == kind);
            let count = of_kind().filter(|it| it.is_warning(time)).count();
            warnings.get_or_create_owned(&labels).set(count.try_into().unwrap_or(i64::MAX));
            let announced = of_kind().filter(|it| it.warns_at_ms.is_some());
            if let Some(at_ms) = announced.map(|it| it.deadline.at_ms).min() {
                let at_s = i64::try_from(at_ms / 1_000).unwrap_or(i64::MAX);
                soonest.get_or_create_owned(&labels).set(at_s);
            }
        }
        let help = "Soonest deadline of each kind, such as the expiry of a credential that is in use, in seconds since the Unix epoch";
        now.add("deadline_timestamp_seconds", help, soonest);
        now.add(
            "deadline_warnings",
            "Number of deadlines of each kind that are in their warning period",
            warnings,
        );
    }

    fn add_instances(&self, now: &mut ScrapeGauges) {
        let (view, family) = (self.ctx.view.load(), Family::<Labels, Counter>::default());
        self.ctx.quota.requests.lock().retain(|id, count| {
            let found = view
                .instance(*id)
                .filter(|it| it.rules.as_ref().is_some_and(|it| it.metrics == Some(true)));
            let Some(instance) = found else { return false };
            family
                .get_or_create_owned(&vec![("kms_instance", instance.name.clone())])
                .inc_by(*count);
            true
        });
        now.add(
            "instance_requests",
            "Permitted requests in each instance whose rules turn metrics on. A request to a compatible API counts once, even if it is a batch",
            family,
        );
    }

    fn add_state(&self, now: &mut ScrapeGauges) {
        let (time, metrics) = (self.ctx.local().now, &self.ctx.metrics);
        let state = self.ctx.replica().state();
        let state = State(&*state);
        let oldest = state.due_rotations(time.at_ms, 1);
        let late_ms = oldest.first().map_or(0, |(due_ms, _)| time.at_ms.saturating_sub(*due_ms));
        let help = "How long the oldest scheduled rotation has been overdue";
        now.show("rotation_overdue_seconds", help, seconds(late_ms));
        let pending = self.erasures.pending_for(&self.ctx, self.ctx.replica().member_id().0);
        let help = "Age of the oldest erasure for which this node has not signed a receipt. It also grows during a healthy erasure pass";
        now.show("erasure_pending_seconds", help, pending.as_secs_f64());
        let pass = erasure_pass(self.ctx.config.node_id, &self.ctx.erasure_pass.report());
        let help = "Time since this node's erasure pass last advanced; 0 if none is running";
        now.show("erasure_idle_seconds", help, pass.idle_s as f64);
        let done = Family::<Labels, Gauge<f64, AtomicU64>>::default();
        done.get_or_create_owned(&vec![("step", pass.step)])
            .set(f64::from(pass.percent.unwrap_or(0)) / 100.0);
        now.add(
            "erasure_progress_ratio",
            "How much of its current step this node's erasure pass has done, from 0 to 1",
            done,
        );
        let near_limit = metrics.near_limit.lock().scan_next_page(|after| {
            let keys = state.keys(after, PAGE).into_iter();
            let is_near =
                |key: &KeyRecord| key.is_near_version_limit() && key.state != KeyState::Destroyed;
            keys.map(|key| (key.id, is_near(&key))).collect()
        });
        let help = "Number of keys that have reached 90% of their version limit";
        now.show("keys_near_version_limit", help, near_limit);
        let open = metrics.approvals.lock().scan_next_page(|after| {
            let view = self.ctx.view.load();
            let ids = conclave_core::approvals::listing::unclosed(&view, after);
            let requests = ids.filter_map(|id| state.approval(id)).take(PAGE);
            let now_ms = time.approvals_ms();
            requests.map(|it| (it.id, !it.state_at(&state, now_ms).is_over())).collect()
        });
        now.show("approvals_open", "Number of open approval requests", open);
    }
}

fn seconds(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64()
}
