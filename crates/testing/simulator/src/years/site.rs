//! The site: a cluster of three nodes, its users and their keys. This file sets the site up and lets days pass.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_core::approvals::signing::SigningRule;
use conclave_core::health::deadlines::{DeadlineKind, NodeDeadline};
use conclave_core::limits::DAY_MS;
use conclave_core::machine::entry::EntryTime;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::replica::Replica;
use conclave_core::state::State;
use conclave_proto::{rpc, v1};
use conclave_report::history::{CeremonyKind, PolicyState};
use conclave_service::backup::scheduled::BackupPosition;
use conclave_service::ports::{
    DeliveryError, MailNotification, NotificationTransport, NotificationTransportHandle,
    WebhookRequest,
};
use conclave_service::time::timestamp;
use conclave_testkit::SeededRng;
use conclave_testkit::trace::Trace;
use tokio::time::{sleep, timeout};

use super::approvals::{ApprovedChange, ClusterPolicy, Person};
use super::credentials::{Credential, Term, anonymous, certificate_uri, unix_ms};
use super::logbook::{Logbook, preset};
use super::review::FORGOTTEN_KEY;
use super::silent_clients::SilentClients;
use crate::cluster::{HEARTBEAT, PROGRESS_TIMEOUT, Reply, SimCluster};
use crate::maintenance::backup::BackupFile;
use crate::maintenance::renewal::RenewalDriver;
use crate::plan::{MaintenancePlan, PlannedBackups, SimulationPlan};
use crate::recorder::HistoryRecorder;
use crate::workload::api_client::SimApiClient;
use crate::workload::custodians::{self, Custodians};

pub(super) const DAY_S: u64 = DAY_MS / 1_000;
pub(super) const ADMINISTRATORS: [&str; 2] = ["carol", "chris"];
/// The only approvers of the policy of [`GUARDED_INSTANCE`].
pub(super) const MANAGERS: [&str; 2] = ["mia", "max"];
/// The instance in which a deletion needs two Managers.
pub(super) const GUARDED_INSTANCE: &str = "shop";

/// The lifetimes with which a site starts, in days.
#[derive(Clone, Copy)]
pub(super) struct Lifetimes {
    /// The tokens of the Administrators and of the first Manager, who read the calendar.
    pub(super) staff: u64,
    /// The token of the second Manager.
    pub(super) approver: u64,
    /// Certificates, the access key, and the key that expires.
    pub(super) long: u64,
    /// The credentials of the clients that call only when they start.
    pub(super) silent: u64,
}

pub(super) struct Site {
    pub(super) cluster: SimCluster,
    pub(super) opened_ms: u64,
    pub(super) day: u64,
    pub(super) logbook: Logbook,
    pub(super) policy: ClusterPolicy,
    pub(super) approved: Vec<ApprovedChange>,
    /// The credential that each principal uses.
    pub(super) credentials: BTreeMap<String, Credential>,
    /// The credential that each principal used before, until it is revoked.
    pub(super) replaced: BTreeMap<String, Credential>,
    pub(super) keys: Vec<SiteKey>,
    pub(super) silent: SilentClients,
    /// The contractor's role binding, unless it has been made permanent.
    pub(super) contract: Option<Term>,
    pub(super) node_certificates: BTreeMap<u32, Term>,
    pub(super) backup: BackupFile,
    pub(super) backup_end: Option<BackupPosition>,
    pub(super) inbox: Arc<Inbox>,
    custodians: Custodians,
    dice: SeededRng,
}

/// A key that the application uses every day.
pub(super) struct SiteKey {
    pub(super) alias: &'static str,
    pub(super) id: String,
    pub(super) created_ms: u64,
    pub(super) expires_ms: Option<u64>,
    pub(super) rotates_daily: bool,
    pub(super) encryptions_per_day: usize,
    /// How many of the newest versions the weekly trim keeps.
    pub(super) kept_versions: u32,
    /// The data that must still decrypt, oldest first.
    pub(super) archive: VecDeque<(Vec<u8>, v1::EncryptAnswer)>,
}

/// Counts the notifications that the cluster has sent.
#[derive(Default)]
pub(super) struct Inbox(pub(super) AtomicU64);

impl Site {
    pub(super) async fn open(seed: u64, lifetimes: Lifetimes, policy: ClusterPolicy) -> Site {
        let trace = Trace::new(false);
        // Hashing every disk write would take much of the run's time.
        trace.end();
        let (cluster, inbox) =
            (SimCluster::new(&plan(seed), trace.clone()), Arc::<Inbox>::default());
        for node in cluster.nodes() {
            cluster
                .use_notification_transport(node, NotificationTransportHandle(Some(inbox.clone())));
        }
        cluster.form().await;

        let mut logbook = Logbook::default();
        let secrets =
            custodians::initialize_with_names(&cluster, 1, logbook.next_custodians()).await;
        logbook.note_ceremony(0, CeremonyKind::Init, &[]);
        for place in ["cluster", "default"] {
            logbook.note_policy(0, place, PolicyState::None, None);
        }

        let (recorder, dice) = (HistoryRecorder::new(trace), SeededRng::new(!seed));
        let mut custodians = Custodians::new(&cluster, &recorder, secrets.shares, dice.clone());
        custodians.unseal_all().await;
        let admin = Person { name: "admin", client: anonymous(&cluster).showing(&secrets.admin) };
        let mut site = Site {
            opened_ms: cluster.reached_ms(),
            cluster,
            day: 0,
            logbook,
            policy,
            approved: Vec::new(),
            credentials: BTreeMap::new(),
            replaced: BTreeMap::new(),
            keys: Vec::new(),
            silent: SilentClients::default(),
            contract: None,
            node_certificates: BTreeMap::new(),
            backup: BackupFile::default(),
            backup_end: None,
            inbox,
            custodians,
            dice,
        };
        site.note_submitted_shares(CeremonyKind::Unseal, 1);
        site.add_principals(&admin, lifetimes).await.unwrap();
        site.add_keys(lifetimes).await.unwrap();
        site.add_silent_clients(&admin, lifetimes.silent).await.unwrap();
        site.add_signing_keys(&admin.client).await.unwrap();
        site.add_policies(&admin.client).await.unwrap();
        if policy == ClusterPolicy::SignedDualControl {
            site.set_dual_control(SigningRule::KeyOrPasskey).await.unwrap();
        }

        for node in site.cluster.nodes() {
            site.install_node_certificate(node, lifetimes.long + u64::from(node));
        }
        site
    }

    /// Skips 24 hours on all clocks, and then runs the cluster until it has done the work that has become due.
    pub(super) async fn begin_next_day(&mut self) -> Result<(), String> {
        self.day += 1;
        self.skip(DAY_MS).await
    }

    pub(super) async fn skip(&self, ms: u64) -> Result<(), String> {
        for node in self.cluster.nodes() {
            self.cluster.adjust_clock(node, |clock| clock.skip_ms(ms));
        }
        self.finish_background_work().await
    }

    /// Waits for due timers, rotations and erasure passes, which take seconds and so never span a night.
    pub(super) async fn finish_background_work(&self) -> Result<(), String> {
        let now = EntryTime::at(self.now_ms());
        let is_done = |node| {
            let records = self.cluster.life(node)?.raft.state();
            let state = State(&*records);
            let log = state.erasure_log()?;
            let mut members = self.cluster.up().into_iter().map(|life| life.raft.member_id().0);
            let is_erased = members.all(|member| log.covered_by(member) >= log.latest);
            Some(is_erased && !state.has_due(now) && state.due_rotations(now.at_ms, 1).is_empty())
        };
        let done = async {
            while !self.cluster.nodes().into_iter().all(|node| is_done(node) == Some(true)) {
                sleep(HEARTBEAT).await;
            }
        };
        let stuck =
            |_| format!("timers, rotations or erasures are stuck; {:?}", self.cluster.lives());
        timeout(PROGRESS_TIMEOUT, done).await.map_err(stuck)
    }

    /// Has the nodes report their usage counts now, instead of waiting five seconds for that.
    pub(super) async fn report_uses(&self) {
        for life in self.cluster.up() {
            assert!(life.services.0.reporter.report_round().await, "day {}", self.day);
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.cluster.reached_ms()
    }

    /// The node that the clients call today.
    pub(super) fn node(&self) -> u32 {
        1 + (self.day % 3) as u32
    }

    pub(super) fn client(&self, principal: &str) -> SimApiClient {
        self.credentials[principal].client.clone()
    }

    /// Returns a time-ordered request ID, as the SDKs do.
    pub(super) fn request_id(&mut self) -> String {
        let random = self.dice.bytes(10).try_into().unwrap();
        uuid::Builder::from_unix_timestamp_millis(self.now_ms(), &random).into_uuid().to_string()
    }

    /// Returns the first Administrator together with the custodians.
    pub(super) fn ceremonies(&mut self) -> RenewalDriver {
        let (custodians, dice) = (self.custodians.clone(), SeededRng::new(self.dice.roll()));
        RenewalDriver::new(
            &self.cluster,
            custodians,
            self.credentials[ADMINISTRATORS[0]].secret(),
            dice,
        )
    }

    /// Notes a ceremony in the logbook, with the shares of `epoch` that were submitted since the last one.
    pub(super) fn note_submitted_shares(&mut self, kind: CeremonyKind, epoch: u32) {
        self.custodians.note(epoch, |set| {
            self.logbook.note_ceremony(self.day, kind, &std::mem::take(&mut set.shares_accepted));
        });
    }

    /// Makes `principal` use a new credential.
    pub(super) fn install(&mut self, principal: &str, credential: Credential) {
        let id = credential.id.clone();
        let old = self.credentials.insert(principal.to_owned(), credential);
        self.replaced.extend(old.filter(|old| old.id != id).map(|old| (principal.to_owned(), old)));
    }

    /// Publishes the expiry of a new certificate, as a real node does after a reload.
    pub(super) fn install_node_certificate(&mut self, node: u32, days: u64) {
        let since_ms = self.now_ms();
        let term = Term { since_ms, until_ms: since_ms + days * DAY_MS };
        let kind = DeadlineKind::NodeCertificate;
        let name = format!("kms-{node}");
        let deadline = NodeDeadline { name, ..NodeDeadline::new(kind, None, term.until_ms) };
        self.cluster.life(node).unwrap().alarms.set_deadlines(&[kind], vec![deadline]);
        self.node_certificates.insert(node, term);
    }

    pub(super) async fn issue_token(
        &mut self,
        by: &Person,
        principal: &str,
        ttl_s: u64,
    ) -> Result<(), String> {
        let (request_id, name) = (self.request_id(), principal.to_owned());
        let request =
            v1::CreateTokenRequest { request_id, principal: name, ttl_s, ..Default::default() };
        let mut token = answer(self.requester(by).create_token(self.node(), request).await)?;
        if !token.approval.is_empty() {
            token.token = Some(self.approved_credential(by, &token.approval, principal).await?);
        }

        self.install(principal, Credential::token(&self.cluster, token));
        Ok(())
    }

    pub(super) async fn issue_access_key(
        &mut self,
        by: &Person,
        principal: &str,
        ttl_s: u64,
    ) -> Result<(), String> {
        let (request_id, name) = (self.request_id(), principal.to_owned());
        let request =
            v1::CreateAccessKeyRequest { request_id, principal: name, ttl_s, not_after: None };
        let mut key = answer(self.requester(by).create_access_key(self.node(), request).await)?;
        if !key.approval.is_empty() {
            key.token = Some(self.approved_credential(by, &key.approval, principal).await?);
        }

        self.install(principal, Credential::access_key(&self.cluster, key));
        Ok(())
    }

    /// Binds a role, and returns the binding's term if it expires.
    pub(super) async fn bind(
        &mut self,
        by: &Person,
        (role, scope): (&str, &str),
        subject: v1::bind_role_request::Subject,
        until_ms: Option<u64>,
    ) -> Result<Option<Term>, String> {
        let request = v1::BindRoleRequest {
            request_id: self.request_id(),
            role: role.to_owned(),
            subject: Some(subject),
            scope: scope.to_owned(),
            until: until_ms.map(timestamp),
            never_expires: false,
            replace: false,
        };
        self.change::<rpc::BindRole>(by, request).await?;
        Ok(until_ms.map(|until_ms| Term { since_ms: self.now_ms(), until_ms }))
    }

    async fn add_principals(&mut self, admin: &Person, days: Lifetimes) -> Result<(), String> {
        let (cluster, default) = ("cluster", "instance:default");
        for (name, role, scope, token_days) in [
            (ADMINISTRATORS[0], "Administrator", cluster, Some(days.staff)),
            (ADMINISTRATORS[1], "Administrator", cluster, Some(days.staff)),
            (MANAGERS[0], "Manager", cluster, Some(days.staff)),
            (MANAGERS[1], "Manager", cluster, Some(days.approver)),
            ("app", "Reader", default, Some(days.staff)),
            ("pipeline", "Reader", default, Some(30)),
            ("contractor", "Reader", default, Some(days.staff)),
            ("archiver", "Reader", default, None),
            ("plugin", "Reader", default, None),
        ] {
            let request = v1::CreatePrincipalRequest {
                request_id: self.request_id(),
                name: name.to_owned(),
                cert_san: if name == "plugin" { certificate_uri(name) } else { String::new() },
                email: if role == "Reader" { String::new() } else { format!("{name}@example.org") },
            };
            answer(admin.client.create_principal(1, request).await)?;
            let until_ms = (name == "contractor").then(|| self.now_ms() + 45 * DAY_MS);
            let term = self.bind(admin, (role, scope), principal(name), until_ms).await?;
            self.contract = self.contract.or(term);
            if let Some(token_days) = token_days {
                self.issue_token(admin, name, token_days * DAY_S).await?;
            }
        }
        self.bind(admin, ("Operator", cluster), principal(ADMINISTRATORS[0]), None).await?;
        self.install("plugin", Credential::certificate(&self.cluster, "plugin", days.long));
        self.issue_access_key(admin, "archiver", days.long * DAY_S).await
    }

    async fn add_keys(&mut self, days: Lifetimes) -> Result<(), String> {
        let daily = v1::CreateKeyRequest { rotate_every_s: DAY_S, ..Default::default() };
        let transit = v1::KeyOptions { transit: Some(Default::default()), ..Default::default() };
        let transit = v1::CreateKeyRequest { options: Some(transit), ..daily.clone() };
        let expires_at = Some(timestamp(self.now_ms() + days.long * DAY_MS));
        let expiring = v1::CreateKeyRequest { expires_at, ..Default::default() };
        let limit = |uses, refuses| Some(v1::UsageLimit { uses, refuses, rotates: false });
        let manager = self.client(MANAGERS[0]);
        for (alias, request, usage_limit, encryptions_per_day, kept_versions) in [
            // Its trims keep this key below the default limit, although each takes 33 days to erase.
            ("orders", daily.clone(), None, 1, 21),
            // These two need more versions than the default limit, which only a transit key does not have.
            ("invoices", daily, None, 1, 150),
            ("sessions", transit, None, 1, 150),
            ("campaign", expiring, None, 1, 2),
            ("payments", Default::default(), limit(240, true), 3, 2),
            // This key rotates at its usage limit, once a day.
            ("tickets", Default::default(), limit(1, false), 1, 150),
        ] {
            let (request_id, rotates_daily) = (self.request_id(), request.rotate_every_s > 0);
            let request = v1::CreateKeyRequest { request_id, alias: alias.to_owned(), ..request };
            let key = answer(manager.create_key(1, request).await)?.key.unwrap();
            if usage_limit.is_some() {
                let (request_id, key) = (self.request_id(), key.id.clone());
                let request =
                    v1::SetKeyPolicyRequest { request_id, key, usage_limit, ..Default::default() };
                answer(manager.set_key_policy(1, request).await)?;
            }
            self.keys.push(SiteKey {
                alias,
                id: key.id,
                created_ms: unix_ms(key.created_at),
                expires_ms: key.expires_at.map(|at| unix_ms(Some(at))),
                rotates_daily,
                encryptions_per_day,
                kept_versions,
                archive: VecDeque::new(),
            });
        }

        let request =
            v1::CreateKeyRequest { alias: FORGOTTEN_KEY.to_owned(), ..Default::default() };
        self.change::<rpc::CreateKey>(&self.person(MANAGERS[0]), request).await.map(drop)
    }

    /// Sets the approval policy, the backup schedule and a subscription, and retires the first Administrator.
    async fn add_policies(&mut self, admin: &SimApiClient) -> Result<(), String> {
        let (request_id, name) = (self.request_id(), GUARDED_INSTANCE.to_owned());
        let instance = v1::CreateInstanceRequest { request_id, name, ..Default::default() };
        answer(admin.create_instance(1, instance).await)?;
        let policy = v1::SetApprovalPolicyRequest {
            request_id: self.request_id(),
            scope: format!("instance:{GUARDED_INSTANCE}"),
            preset: "dual-delete".to_owned(),
            ..Default::default()
        };
        answer(admin.set_approval_policy(1, policy).await)?;
        for policy in [PolicyState::None, preset("dual-delete", SigningRule::Optional)] {
            self.logbook.note_policy(self.day, GUARDED_INSTANCE, policy, Some("admin"));
        }

        let carol = self.client(ADMINISTRATORS[0]);
        let schedule =
            Some(v1::BackupSchedule { every_s: 7 * DAY_S, keep: 1, folder: "/backups".to_owned() });
        let request = v1::ScheduleBackupsRequest { request_id: self.request_id(), schedule };
        answer(carol.schedule_backups(1, request).await)?;
        let subscription = v1::AddSubscriptionRequest {
            request_id: self.request_id(),
            name: "team".to_owned(),
            to: Some(v1::add_subscription_request::To::Email("team@example.org".to_owned())),
            events: Vec::new(),
            instance: Default::default(),
        };
        answer(self.client(MANAGERS[0]).add_subscription(1, subscription).await)?;
        let request =
            v1::PrincipalRequest { request_id: self.request_id(), principal: "admin".to_owned() };
        answer(carol.disable_principal(1, request).await).map(drop)
    }
}

impl NotificationTransport for Inbox {
    fn mail(&self, _: MailNotification) -> BoxFuture<'_, Result<(), DeliveryError>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(async { Ok(()) })
    }

    fn post(&self, _: WebhookRequest) -> BoxFuture<'_, Result<(), DeliveryError>> {
        Box::pin(async { Err("the site has no webhook".to_owned().into()) })
    }

    fn permits_mail(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn permits(&self, _: String) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Err("the site has no webhook".to_owned()) })
    }
}

/// Returns the response, or the reason why there is none.
pub(super) fn answer<T>(reply: Reply<T>) -> Result<T, String> {
    match reply {
        Reply::Answer(answer) => Ok(answer),
        Reply::Refused(reason) => Err(reason),
        Reply::NotReached => Err("the node is down".to_owned()),
        Reply::Unknown => Err("the outcome is unknown".to_owned()),
    }
}

pub(super) fn principal(name: &str) -> v1::bind_role_request::Subject {
    v1::bind_role_request::Subject::Principal(name.to_owned())
}

/// Three voters without faults. The planned backups make the nodes keep their ledgers.
fn plan(seed: u64) -> SimulationPlan {
    let backups = Some(PlannedBackups { from_ms: 0, until_ms: 0 });
    let maintenance = MaintenancePlan { backups, erasure: Some(Vec::new()), ..Default::default() };
    SimulationPlan {
        seed,
        voters: 3,
        learners: 0,
        clients: 0,
        keys: 0,
        log_kept: 1_000,
        safety_ms: 0,
        liveness_ms: 0,
        readmission: false,
        maintenance,
        sites: Default::default(),
        offsite: None,
        late_approvals: None,
        stay_down: Vec::new(),
        faults: Vec::new(),
    }
}
