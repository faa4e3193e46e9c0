use crate::testing::{FakeCluster, TestCaller, reason, request_id};
use conclave_core::health::alarms::AlarmKind;
use conclave_core::mutants::Mutant;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::platform::Clock;
use conclave_proto::v1;
use conclave_proto::v1::add_subscription_request::To;
use conclave_service::ports::{
    DeliveryError, MailNotification, NotificationTransport, NotificationTransportHandle,
    WebhookRequest,
};
use futures::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A fake notification transport that records the mails and webhook requests it is given.
#[derive(Default)]
struct Box {
    mails: Mutex<Vec<MailNotification>>,
    posts: Mutex<Vec<WebhookRequest>>,
    /// While set, every webhook request fails.
    is_down: AtomicBool,
}

thread_local! {
    /// The fake transport of the test that runs on this thread.
    static BOX: Arc<Box> = Arc::default();
}

impl NotificationTransport for Box {
    fn mail(&self, mail: MailNotification) -> BoxFuture<'_, Result<(), DeliveryError>> {
        self.mails.lock().push(mail);
        std::boxed::Box::pin(async { Ok(()) })
    }

    fn post(&self, post: WebhookRequest) -> BoxFuture<'_, Result<(), DeliveryError>> {
        let is_down = self.is_down.load(Ordering::SeqCst);
        if !is_down {
            self.posts.lock().push(post);
        }
        std::boxed::Box::pin(async move {
            if is_down { Err("it is down".to_owned().into()) } else { Ok(()) }
        })
    }

    fn permits_mail(&self, address: &str) -> Result<(), String> {
        if address.ends_with("@shop.example") { Ok(()) } else { Err("not allowed".to_owned()) }
    }

    fn permits(&self, url: String) -> BoxFuture<'_, Result<(), String>> {
        let is_good = url.contains("good");
        std::boxed::Box::pin(
            async move { if is_good { Ok(()) } else { Err("not allowed".to_owned()) } },
        )
    }
}

impl Box {
    /// Returns the message id, event type and new key state of each recorded webhook request.
    fn told(&self) -> Vec<(String, String, String)> {
        let posts = self.posts.lock();
        let facts = posts.iter().map(|post| {
            let body: Value = serde_json::from_str(&post.body).unwrap();
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            (post.id.clone(), text(&body["type"]), text(&body["data"]["to"]))
        });
        facts.collect()
    }
}

async fn unsealed() -> (Arc<FakeCluster>, TestCaller, Vec<String>) {
    let cluster = FakeCluster::of(3, |config| {
        config.notices = NotificationTransportHandle(Some(BOX.with(Arc::clone)));
    });
    let (cluster, admin, shares) = cluster.opened().await;
    // Otherwise the first key raises the alarm `backup_missing`, which is an event too.
    let schedule = Some(v1::BackupSchedule { every_s: 60, keep: 1, folder: "/b".to_owned() });
    let request = v1::ScheduleBackupsRequest { request_id: request_id(), schedule };
    admin.colleague("backups", "Operator").await.schedule_backups(request).await.unwrap();
    (cluster, admin, shares)
}

/// Runs the alarm monitor and the notifier on all nodes for `seconds`.
async fn run_for(cluster: &FakeCluster, seconds: u64) {
    let tellers: Vec<_> = cluster.nodes.iter().map(|node| node.shared().notifier()).collect();
    let work = join_all(tellers.iter().map(|notifier| async {
        tokio::join!(notifier.run_notifier(), notifier.watch.run_alarm_monitor());
    }));
    let time = async {
        for _ in 0..seconds {
            tokio::time::sleep(Duration::from_secs(1)).await;
            cluster.clock.advance_ms(1_000);
        }
    };
    tokio::select! {
        _ = work => unreachable!("it is kept for ever"),
        () = time => {}
    }
}

fn hook(url: &str) -> v1::AddSubscriptionRequest {
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw".to_owned();
    let to = Some(To::Webhook(v1::Webhook { url: url.to_owned(), secret, chat: false }));
    let (request_id, name) = (request_id(), "hook".to_owned());
    v1::AddSubscriptionRequest { request_id, name, to, ..Default::default() }
}

async fn toggle(admin: &TestCaller, key: &str, times: usize) {
    for _ in 0..times {
        admin.disable_key(TestCaller::of_key(key)).await.unwrap();
        admin.enable_key(TestCaller::of_key(key)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_webhook_receives_all_events_in_order_from_any_node() {
    check_nothing_is_left_out().await.unwrap();
}

/// Checks that no event is lost when a webhook is down for a while and the delivering node is sealed meanwhile.
async fn check_nothing_is_left_out() -> Result<(), String> {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    admin.add_subscription(hook("https://good.example/secret-path")).await.unwrap();
    admin.key("orders").await;
    run_for(&cluster, 10).await;
    transport.is_down.store(true, Ordering::SeqCst);
    toggle(&admin, "orders", 2).await;
    run_for(&cluster, 20).await;
    cluster.nodes[0].restart();
    transport.is_down.store(false, Ordering::SeqCst);
    let there = admin.at(&cluster.nodes[1]);
    toggle(&there, "orders", 1).await;
    run_for(&cluster, 30).await;
    let told: Vec<_> = transport.told().into_iter().map(|(_, _, to)| to).collect();
    let (on, off) = ("Enabled", "Disabled");
    let expected = [on, off, on, off, on, off, on];
    if told != expected { Err(format!("it was told {told:?}")) } else { Ok(()) }
}

#[cfg(debug_assertions)]
#[test]
fn a_recipient_that_is_noted_too_early_misses_something() {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = { runtime }.enable_all().start_paused(true).build().unwrap();
        runtime.block_on(check_nothing_is_left_out())
    };
    let seen = conclave_core::mutants::with(Mutant::NotedBeforeTold, run);
    println!("{}", seen.unwrap_err());
}

#[tokio::test(start_paused = true)]
async fn several_events_are_combined_in_one_mail() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    let rita = admin.colleague("rita", "Reader").await;
    let request = v1::UpdatePrincipalRequest {
        request_id: request_id(),
        principal: "rita".to_owned(),
        email: "rita@shop.example".to_owned(),
    };
    let updated = admin.update_principal(request).await.unwrap().principal.unwrap();
    assert_eq!(updated.email, "rita@shop.example");
    admin.key("orders").await;
    run_for(&cluster, 10).await;
    toggle(&admin, "orders", 1).await;
    admin.delete("orders", false).await.unwrap();
    run_for(&cluster, 60).await;
    let mails = transport.mails.lock().clone();
    assert!(mails.iter().all(|mail| mail.to == "rita@shop.example"));
    let ids: std::collections::BTreeSet<_> = mails.iter().map(|mail| mail.id.clone()).collect();
    assert_eq!((mails.len(), ids.len()), (2, 2));
    let text: Vec<_> =
        mails.iter().map(|mail| format!("Subject: {}\n\n{}", mail.subject, mail.text)).collect();
    assert!(text.iter().flat_map(|text| text.lines()).skip(1).all(|line| line.len() < 80));
    insta::assert_snapshot!("mails", text.join("\n=====\n"));
    let key = v1::GetKeyRequest { key: "orders".to_owned() };
    rita.get_key(key).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_approval_request_leads_a_mail_about_several_events() {
    let (cluster, admin, _) = unsealed().await;
    admin.colleague("mary", "Manager").await;
    let (principal, email) = ("mary".to_owned(), "mary@shop.example".to_owned());
    let request = v1::UpdatePrincipalRequest { principal, email, ..Default::default() };
    admin.update_principal(request).await.unwrap();
    admin.guard("DeleteKey").await;
    admin.key("orders").await;
    run_for(&cluster, 10).await;
    toggle(&admin, "orders", 1).await;
    admin.delete("orders", false).await.unwrap_err();
    run_for(&cluster, 60).await;
    let mail = BOX.with(|it| it.mails.lock().last().cloned()).unwrap();
    assert!(mail.subject.ends_with("needs your approval, and 2 more"), "{}", mail.subject);
    let places = ["approval approve", "was disabled", "was enabled"].map(|it| mail.text.find(it));
    assert!(places[0].is_some() && places.is_sorted(), "{}", mail.text);
}

#[tokio::test(start_paused = true)]
async fn a_failing_webhook_is_reported_and_delays_no_other_recipient() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    admin.add_subscription(hook("https://good.example/hook")).await.unwrap();
    let keys = v1::AddSubscriptionRequest {
        request_id: request_id(),
        name: "keys".to_owned(),
        instance: String::new(),
        to: Some(To::Email("keys@shop.example".to_owned())),
        events: vec!["key.state_changed".to_owned()],
    };
    admin.add_subscription(keys).await.unwrap();
    transport.is_down.store(true, Ordering::SeqCst);
    admin.key("orders").await;
    run_for(&cluster, 60).await;
    assert_eq!(transport.mails.lock().len(), 1);
    let listed = admin.list_subscriptions(v1::ListSubscriptionsRequest::default()).await.unwrap();
    let shown: Vec<_> =
        listed.subscriptions.iter().map(|it| (&*it.name, &*it.why, it.waiting)).collect();
    assert_eq!(shown, [("hook", "it is down", 1), ("keys", "", 0)]);
    let index = cluster.index();
    run_for(&cluster, 600).await;
    assert_eq!(cluster.index(), index, "attempts leave nothing in the log");
}

#[tokio::test(start_paused = true)]
async fn an_alarm_persists_while_its_node_is_briefly_silent() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    admin.add_subscription(hook("https://good.example/hook")).await.unwrap();
    let (node, since_ms) = (&cluster.nodes[2], cluster.clock.wall_ms());
    node.alarms.raise(AlarmKind::DiskSlow, "the disk is slow", "look", since_ms);
    let told = || transport.told().into_iter().map(|(_, topic, _)| topic).collect::<Vec<_>>();
    run_for(&cluster, 60).await;
    for _ in 0..3 {
        node.set_up(false);
        run_for(&cluster, 5).await;
        node.set_up(true);
        run_for(&cluster, 60).await;
    }
    assert_eq!(told(), ["alarm.raised"]);
    node.alarms.clear(AlarmKind::DiskSlow);
    run_for(&cluster, 120).await;
    assert_eq!(told(), ["alarm.raised", "alarm.over"]);
}

#[tokio::test(start_paused = true)]
async fn a_recipient_learns_that_it_missed_something_whenever_it_is_back() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    admin.add_subscription(hook("https://good.example/hook")).await.unwrap();
    admin.key("orders").await;
    // Simulate eight days without deliveries, as if the cluster had been sealed.
    cluster.clock.advance_ms(8 * 24 * 3_600_000);
    toggle(&admin, "orders", 1).await;
    transport.is_down.store(true, Ordering::SeqCst);
    run_for(&cluster, 10).await;
    transport.is_down.store(false, Ordering::SeqCst);
    run_for(&cluster, 60).await;
    toggle(&admin, "orders", 1).await;
    run_for(&cluster, 60).await;
    let posts = transport.posts.lock().clone();
    let body = |post: &WebhookRequest| serde_json::from_str::<Value>(&post.body).unwrap();
    let said: Vec<_> = posts.iter().map(|post| body(post)["data"]["missed_some"] == true).collect();
    assert_eq!(said, [true, true, false, false]);
}

#[tokio::test(start_paused = true)]
async fn nobody_is_missed_who_has_no_rights_any_more() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    let wendy = admin.colleague("wendy", "Writer").await;
    wendy.add_subscription(hook("https://good.example/hook")).await.unwrap();
    transport.is_down.store(true, Ordering::SeqCst);
    admin.key("orders").await;
    run_for(&cluster, 60).await;
    let why = async || {
        let listed =
            admin.list_subscriptions(v1::ListSubscriptionsRequest::default()).await.unwrap();
        listed.subscriptions[0].why.clone()
    };
    assert_eq!(why().await, "it is down");
    let principal = "wendy".to_owned();
    let disable = v1::PrincipalRequest { request_id: request_id(), principal };
    admin.disable_principal(disable).await.unwrap();
    run_for(&cluster, 600).await;
    assert_eq!(why().await, "");
}

#[tokio::test]
async fn a_subscription_is_validated_testable_and_hidden_from_others() {
    let (_, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    let good = hook("https://good.example/T0/secret");
    for (wrong, field) in [
        (hook("https://bad.example"), "webhook.url"),
        (hook("http://good.example"), "webhook.url"),
        (v1::AddSubscriptionRequest { name: "a b".to_owned(), ..good.clone() }, "name"),
        (v1::AddSubscriptionRequest { events: vec!["key".to_owned()], ..good.clone() }, "events"),
        (v1::AddSubscriptionRequest { to: None, ..good.clone() }, "to"),
        (
            v1::AddSubscriptionRequest {
                to: Some(To::Email("somebody@elsewhere.example".to_owned())),
                ..good.clone()
            },
            "email",
        ),
        (
            v1::AddSubscriptionRequest {
                to: Some(To::Email("a\r\nb@c".to_owned())),
                ..good.clone()
            },
            "email",
        ),
    ] {
        let error = admin.add_subscription(wrong).await.unwrap_err();
        assert_eq!(crate::testing::fact(&error, "field"), field, "{error:?}");
    }
    let made = admin.add_subscription(good.clone()).await.unwrap().subscription.unwrap();
    assert_eq!((&*made.webhook, &*made.owner), ("good.example", "admin"));
    assert!(!format!("{made:?}").contains("secret"), "its path is a secret");
    assert!(admin.add_subscription(good).await.unwrap().replayed);

    let test = || v1::TestSubscriptionRequest { name: "hook".to_owned() };
    let tested = admin.test_subscription(test()).await.unwrap();
    assert_eq!((&*tested.why_not, &*transport.told()[0].1), ("", "test"));
    assert_eq!(transport.posts.lock()[0].url, "https://good.example/T0/secret");
    transport.is_down.store(true, Ordering::SeqCst);
    assert_eq!(admin.test_subscription(test()).await.unwrap().why_not, "it is down");

    let wendy = admin.colleague("wendy", "Writer").await;
    let listed = wendy.list_subscriptions(v1::ListSubscriptionsRequest::default()).await.unwrap();
    assert_eq!(listed.subscriptions, []);
    assert_eq!(reason(&wendy.test_subscription(test()).await.unwrap_err()), "NOT_FOUND");
    let remove =
        || v1::RemoveSubscriptionRequest { request_id: request_id(), name: "hook".to_owned() };
    assert_eq!(reason(&wendy.remove_subscription(remove()).await.unwrap_err()), "NOT_FOUND");
    let removed = admin.remove_subscription(remove()).await.unwrap();
    assert_eq!(removed.subscription, None);
}

#[tokio::test(start_paused = true)]
async fn a_webhook_outlives_its_wrapping_key_and_hears_of_a_recovery_unasked() {
    let (cluster, admin, shares) = unsealed().await;
    let reader = admin.colleague_in("instance:default", "rita", "Reader").await;
    let events = vec!["key.version_disabled".to_owned()];
    reader
        .add_subscription(v1::AddSubscriptionRequest { events, ..hook("https://good.example/") })
        .await
        .unwrap();
    cluster.rotate_wrapping_key(&admin, &shares).await;
    let token = conclave_core::ids::TokenId(uuid::Uuid::max());
    cluster
        .recover(
            &shares,
            conclave_core::seal::recovery_model::RecoveryGoal::Admin { token, hash: [1; 32] },
        )
        .await;
    run_for(&cluster, 10).await;
    let told: Vec<_> = BOX.with(|it| it.told()).into_iter().map(|(_, topic, _)| topic).collect();
    assert_eq!(told, ["cluster.recovery"]);
}

#[tokio::test(start_paused = true)]
async fn a_retried_removal_of_a_subscription_gets_the_first_response() {
    let (_cluster, admin, _) = unsealed().await;

    // The second time, the name also belongs to two other principals.
    for others in [&[][..], &["rita", "wendy"]] {
        for name in others {
            let other = admin.colleague(name, "Reader").await;
            other.add_subscription(hook("https://good.example/")).await.unwrap();
        }
        admin.add_subscription(hook("https://good.example/")).await.unwrap();

        let request =
            v1::RemoveSubscriptionRequest { request_id: request_id(), name: "hook".to_owned() };
        let first = admin.remove_subscription(request.clone()).await.unwrap();
        let retried = admin.remove_subscription(request).await.unwrap();

        assert_eq!(retried, v1::SubscriptionAnswer { replayed: true, ..first });
    }
}

#[tokio::test(start_paused = true)]
async fn principals_may_give_their_subscriptions_the_same_name() {
    let (_cluster, admin, _) = unsealed().await;
    let (rita, wendy) =
        (admin.colleague("rita", "Reader").await, admin.colleague("wendy", "Writer").await);
    for owner in [&rita, &wendy, &admin] {
        owner.add_subscription(hook("https://good.example/")).await.unwrap();
    }
    let remove = async |who: &TestCaller, name: &str| {
        let request = v1::RemoveSubscriptionRequest { request_id: request_id(), name: name.into() };
        who.remove_subscription(request).await.map(drop).map_err(|status| reason(&status))
    };
    assert_eq!(remove(&rita, "wendy/hook").await, Err("NOT_FOUND".to_owned()));
    assert_eq!(remove(&admin, "hook").await, Ok(()), "its own");
    assert_eq!(remove(&admin, "hook").await, Err("INVALID_ARGUMENT".to_owned()));
    let page = |cursor| admin.list_subscriptions(v1::ListSubscriptionsRequest { limit: 1, cursor });
    let first = page(None).await.unwrap();
    let second = page(first.next_cursor).await.unwrap();
    let mut owners = [&first, &second].map(|page| page.subscriptions[0].owner.as_str());
    owners.sort_unstable();
    assert_eq!((owners, second.next_cursor), (["rita", "wendy"], None));
    assert_eq!(remove(&admin, "wendy/hook").await, Ok(()));
    assert_eq!(page(None).await.unwrap().subscriptions[0].owner, "rita");
}

#[tokio::test(start_paused = true)]
async fn an_approver_is_told_what_a_request_is_about() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    let mary = admin.colleague("mary", "Manager").await;
    let key = admin.key("orders").await;
    admin.register("orders", "s3:archive", false).await.unwrap();
    admin.encrypt_bytes("orders", b"plain").await.unwrap();
    cluster.nodes[0].shared().reporter.report_all().await;
    let events = vec!["approval.waits".to_owned()];
    let webhook = v1::AddSubscriptionRequest { events, ..hook("https://good.example/") };
    let (name, to) = ("mail".to_owned(), Some(To::Email("mary@shop.example".to_owned())));
    let mail = v1::AddSubscriptionRequest { request_id: request_id(), name, to, ..webhook.clone() };
    mary.add_subscription(webhook).await.unwrap();
    mary.add_subscription(mail).await.unwrap();
    let policy = v1::SetApprovalPolicyRequest {
        request_id: request_id(),
        scope: "key:orders".to_owned(),
        preset: "dual-delete".to_owned(),
        ..Default::default()
    };
    admin.set_approval_policy(policy).await.unwrap();
    let why = format!("{} Registered resources: none.", "moved ".repeat(12).trim());
    let requester = admin.clone().with_metadata("x-conclave-reason", &why);
    requester.delete("orders", true).await.unwrap_err();
    run_for(&cluster, 5).await;

    let mail = transport.mails.lock().pop().unwrap();
    for line in [
        "\nCommand:  delete key orders (1 version, protects 1 resource) of instance\n",
        "\nInstance: default\n",
        &format!("\nKey:      {key}\n"),
        "\nAliases:  orders\n",
        "\nWhat cannot be undone:\nThe key will be destroyed after 3d, unless",
        "\nThe requester's reason:\n> moved moved ",
        "\n> Registered resources: none.\n",
        "\nUses in the last 30 days:\n- admin: 1 x Encrypt, last on ",
        "\nRegistered resources:\n- s3:archive\n",
    ] {
        assert!(mail.text.contains(line), "{line:?} is missing:\n{}", mail.text);
    }
    assert!(!mail.subject.contains("moved"), "{}", mail.subject);
    let message: Value = serde_json::from_str(&transport.posts.lock().pop().unwrap().body).unwrap();
    let (data, impact) = (&message["data"], &message["data"]["impact"]);
    assert_eq!([&data["reason"], &data["instance"], &data["key_id"]], [&why, "default", &key]);
    let irreversible = data["irreversible"].as_str().unwrap();
    assert!(irreversible.ends_with("can never be decrypted again."), "{irreversible}");
    assert!(mail.text.replace('\n', " ").contains(irreversible), "{}", mail.text);
    assert_eq!(impact["recent"][0]["principal"], "admin");
    assert_eq!(impact["registrations"][0]["resource"], "s3:archive");

    admin.bind_in("key:orders", "Writer", "mary").await.unwrap_err();
    run_for(&cluster, 15).await;
    let context = "Credentials of mary: 1 token.";
    assert!(transport.mails.lock().pop().unwrap().text.contains(context));
    assert!(transport.posts.lock().pop().unwrap().body.contains(context));
}

#[tokio::test(start_paused = true)]
async fn an_approver_is_told_when_usage_counts_are_incomplete() {
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    let mary = admin.colleague("mary", "Manager").await;
    admin.key("orders").await;
    let shared = cluster.nodes[0].shared();
    shared.ctx.tally.set_capacity(0);
    admin.encrypt_bytes("orders", b"plain").await.unwrap();
    assert!(shared.reporter.report_all().await);
    let events = vec!["approval.waits".to_owned()];
    let webhook = v1::AddSubscriptionRequest { events, ..hook("https://good.example/") };
    let (name, to) = ("mail".to_owned(), Some(To::Email("mary@shop.example".to_owned())));
    let mail = v1::AddSubscriptionRequest { request_id: request_id(), name, to, ..webhook.clone() };
    mary.add_subscription(webhook).await.unwrap();
    mary.add_subscription(mail).await.unwrap();
    let policy = v1::SetApprovalPolicyRequest {
        request_id: request_id(),
        scope: "key:orders".to_owned(),
        preset: "dual-delete".to_owned(),
        ..Default::default()
    };
    admin.set_approval_policy(policy).await.unwrap();
    admin.delete("orders", false).await.unwrap_err();
    run_for(&cluster, 5).await;

    let text = transport.mails.lock().pop().unwrap().text;
    let warning = "\nUses in the last 30 days: unknown.\n! Usage counts may be incomplete from ";
    assert!(text.contains(warning), "{text}");
    let message: Value = serde_json::from_str(&transport.posts.lock().pop().unwrap().body).unwrap();
    assert_eq!(message["data"]["impact"]["usage_gaps"][0]["cause"], "overflow");
}

#[tokio::test(start_paused = true)]
async fn a_deadline_is_announced_to_its_owner_once_a_week_by_whichever_node_delivers() {
    const DAY_S: u64 = 86_400;
    let (cluster, admin, _) = unsealed().await;
    let transport = BOX.with(Arc::clone);
    let mut callers = vec![admin.colleague("carol", "Administrator").await];
    for name in ["app", "neighbour"] {
        callers.push(admin.colleague(name, "Reader").await);
    }
    for (caller, name) in callers.iter().zip(["carol", "app", "neighbour"]) {
        let request = hook(&format!("https://good.example/{name}"));
        let events = vec!["deadline.near".to_owned()];
        caller.add_subscription(v1::AddSubscriptionRequest { events, ..request }).await.unwrap();
    }
    let token = admin.token("app", 90 * DAY_S).await.unwrap();
    admin.showing(&token.secret).alarms().await;
    let services = cluster.nodes[0].services();
    tokio::time::timeout(Duration::from_secs(12), services.keep_reporting_uses())
        .await
        .unwrap_err();
    let recipients_after = async |days: u64| {
        cluster.clock.advance_ms(days * DAY_S * 1_000);
        run_for(&cluster, 25).await;
        let mut names = Vec::new();
        for post in transport.posts.lock().drain(..) {
            let data = &serde_json::from_str::<Value>(&post.body).unwrap()["data"];
            assert_eq!(data["subject_id"], token.token.as_ref().unwrap().id);
            assert!(
                data["next"].as_str().unwrap().starts_with("conclave token renew --expires 90d")
            );
            names.push(post.url.rsplit('/').next().unwrap().to_owned());
        }
        names.sort();
        names
    };
    assert_eq!(recipients_after(59).await, [""; 0]);
    assert_eq!(recipients_after(1).await, ["app", "carol"]);
    cluster.nodes[0].restart();
    assert_eq!(recipients_after(6).await, [""; 0]);
    assert_eq!(recipients_after(1).await, ["app", "carol"]);
}
