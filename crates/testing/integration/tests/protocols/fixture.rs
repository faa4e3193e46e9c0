//! A fake node with its front ends.

use conclave_api::testing::{FakeCluster, FakeJournal, TestCaller};
use conclave_console::{Console, ConsoleTlsMode};
use conclave_front::{Connect, Disabled, FrontEnd, Router};
use conclave_key_protect::KeyProtect;
use conclave_service::config::ApiConfig;
use conclave_service::ports::{
    DeliveryError, MailNotification, NotificationTransport, WebhookRequest,
};
use conclave_transit::{NodeHealth, Transit};
use futures::future::BoxFuture;
use http::{Response, request};
use serde_json::Value;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use tonic::codegen::Bytes;

/// The rate limits of [`Node::rate_limited`].
pub const CALLS_PER_SECOND: u32 = 16;

thread_local! {
    /// A node's settings cannot capture a value, and each test has its own thread.
    static REFUSALS: Arc<FakeJournal> = Arc::default();
}

/// The only node of an unsealed cluster.
#[derive(Clone)]
pub struct Node {
    pub cluster: Arc<FakeCluster>,
    pub admin: TestCaller,
    /// A client without a credential.
    pub nobody: TestCaller,
    pub router: Router,
    /// The audit log of rejected calls. Only [`Node::with_shares`] connects it.
    pub refusals: Arc<FakeJournal>,
}

/// Accepts every subscription, and delivers nothing.
struct NoDelivery;

impl NotificationTransport for NoDelivery {
    fn mail(&self, _: MailNotification) -> BoxFuture<'_, Result<(), DeliveryError>> {
        Box::pin(async { Ok(()) })
    }

    fn post(&self, _: WebhookRequest) -> BoxFuture<'_, Result<(), DeliveryError>> {
        Box::pin(async { Ok(()) })
    }

    fn permits_mail(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn permits(&self, _: String) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }
}

fn connect_refusals_and_notices(config: &mut ApiConfig) {
    config.audit.refusals = Some(REFUSALS.with(Arc::clone));
    config.notices.0 = Some(Arc::new(NoDelivery));
}

impl Node {
    pub async fn new() -> Node {
        Node::without(&[]).await
    }

    /// Creates a node that also records rejected calls and accepts subscriptions, and returns it with its shares.
    pub async fn with_shares() -> (Node, Vec<String>) {
        Node::configured(connect_refusals_and_notices).await
    }

    /// Like [`Node::with_shares`], with a limit of [`CALLS_PER_SECOND`] for each address and each principal.
    pub async fn rate_limited() -> Node {
        let settings = |config: &mut ApiConfig| {
            connect_refusals_and_notices(config);
            config.calls_per_source = NonZeroU32::new(CALLS_PER_SECOND);
            config.calls_per_principal = config.calls_per_source;
        };
        Node::configured(settings).await.0
    }

    async fn configured(settings: fn(&mut ApiConfig)) -> (Node, Vec<String>) {
        let cluster = FakeCluster::of(1, settings);
        let (cluster, admin, shares) = cluster.opened().await;
        (Node::of(cluster, admin, &[]), shares)
    }

    /// Creates a node on which the settings in `off` are false.
    pub async fn without(off: &[&str]) -> Node {
        let (cluster, admin, _) = FakeCluster::unsealed(1).await;
        Node::of(cluster, admin, off)
    }

    pub fn of(cluster: Arc<FakeCluster>, admin: TestCaller, off: &[&str]) -> Node {
        let clock = || cluster.clock.clone();
        let all: [(_, Box<dyn FrontEnd>); 5] = [
            ("console.enabled", Box::new(Console::new(ConsoleTlsMode::Tls, clock()))),
            ("key_protect.enabled", Box::new(KeyProtect::new(clock()))),
            (
                "transit.enabled",
                Box::new(Transit::new(clock(), Box::new(|| Box::pin(async { NodeHealth::Ready })))),
            ),
            ("aws_kms.enabled", Box::new(conclave_aws_kms::AwsKms::new(clock()))),
            ("json.enabled", Box::new(Connect::default())),
        ];
        let switched = all.map(|(setting, front_end)| match off.contains(&setting) {
            true => Box::new(Disabled { front_end, setting }),
            false => front_end,
        });
        let node = &cluster.nodes[0];
        let (nobody, router) = (TestCaller::nobody(node), node.router(switched.into()));
        Node { cluster, admin, nobody, router, refusals: REFUSALS.with(Arc::clone) }
    }

    /// Runs `future`, and advances the node's clock with tokio's, which the test should have paused.
    pub async fn with_running_clock<T>(&self, future: impl Future<Output = T>) -> T {
        let (mut future, mut last) = (Box::pin(future), Instant::now());
        let poll = std::future::poll_fn(|context| {
            let passed = std::mem::replace(&mut last, Instant::now()).elapsed();
            self.cluster.clock.advance_ms(passed.as_millis() as u64);
            future.as_mut().poll(context)
        });
        poll.await
    }

    /// Takes the quorum away for three seconds of tokio's time, which the test should have paused.
    pub fn start_election(&self) {
        let cluster = self.cluster.clone();
        cluster.quorum.store(false, Ordering::SeqCst);
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(3)).await;
            cluster.quorum.store(true, Ordering::SeqCst);
        });
    }

    /// Makes the next command take effect without its proposer learning the outcome.
    pub fn lose_next_response(&self) {
        self.cluster.lose_answer.store(true, Ordering::SeqCst);
    }

    pub async fn send(&self, who: &TestCaller, request: request::Builder, body: &str) -> Reply {
        Reply(who.send(&self.router, request, body.to_owned()).await)
    }
}

/// A complete HTTP response.
#[derive(Debug)]
pub struct Reply(pub Response<Bytes>);

impl Reply {
    /// Asserts the status code.
    #[track_caller]
    pub fn is(self, status: u16) -> Reply {
        assert_eq!(self.0.status(), status, "{self:?}");
        self
    }

    /// Asserts that the body contains `text`.
    #[track_caller]
    pub fn has(self, text: &str) -> Reply {
        assert!(self.text().contains(text), "no {text:?} in {}", self.text());
        self
    }

    /// Asserts that the body does not contain `text`.
    #[track_caller]
    pub fn lacks(self, text: &str) -> Reply {
        assert!(!self.text().contains(text), "{text:?} in {}", self.text());
        self
    }

    /// Returns a header, or an empty string if it is absent.
    pub fn header(&self, name: &str) -> &str {
        self.0.headers().get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn text(&self) -> &str {
        str::from_utf8(self.0.body()).unwrap()
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(self.text()).unwrap()
    }
}
