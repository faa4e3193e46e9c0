//! The web console. JSON is disabled throughout, because the console must not depend on it.

use crate::protocols::browser::{Browser, confirmation};
use crate::protocols::fixture::Node;
use conclave_api::testing::{DAY, SlowEraser, TestCaller, request_id};
use conclave_console::{Console, ConsoleTlsMode};
use conclave_core::machine::command::CustodianIntent;
use conclave_proto::v1::{self, KeyState};
use http::Request;
use std::sync::atomic::Ordering;

async fn node() -> Node {
    Node::without(&["json.enabled"]).await
}

async fn state(node: &Node, key: &str) -> KeyState {
    node.admin.look(key).await.unwrap().state()
}

/// Returns the fields that confirm a form without any of its own.
async fn confirmed(browser: &Browser<'_>, path: &str) -> String {
    confirmation(&browser.preview(path, &[]).await, &[]).unwrap().1
}

#[tokio::test]
async fn sign_in_sets_a_protected_cookie_and_stays_within_the_console() {
    let node = node().await;
    let browser = Browser::new(&node);
    let redirect = browser.get("/keys?state=enabled").await.is(303);
    assert_eq!(
        redirect.header("location"),
        "/console/sign-in?to=%2Fconsole%2Fkeys%3Fstate%3Denabled"
    );
    for (to, expected) in [("/console/keys", "/console/keys"), ("https://example.org", "/console")]
    {
        let reply = browser.submit("/sign-in", &[("token", node.admin.secret()), ("to", to)]).await;
        assert_eq!(reply.header("location"), expected);
        let (cookie, attributes) = reply.header("set-cookie").split_once("; ").unwrap();
        assert!(cookie.starts_with("__Host-conclave=") && !cookie.contains(node.admin.secret()));
        assert_eq!(attributes, "Path=/; HttpOnly; SameSite=Strict; Secure");
    }
}

#[tokio::test]
async fn on_loopback_the_cookie_needs_no_tls() {
    let mut node = node().await;
    let console = Console::new(ConsoleTlsMode::Loopback, node.cluster.clock.clone());
    node.router = node.cluster.nodes[0].router(vec![Box::new(console)]);
    let browser = Browser::signed_in(&node, &node.admin).await;
    assert!(browser.cookie.starts_with("conclave="));
    let removal = browser.submit("/sign-out", &[]).await;
    assert_eq!(
        removal.header("set-cookie"),
        "conclave=; Path=/; HttpOnly; SameSite=Strict; Max-Age=0"
    );
}

#[tokio::test]
async fn a_wrong_token_shows_the_form_again() {
    let node = node().await;
    let reply = Browser::new(&node).submit("/sign-in", &[("token", "wrong")]).await;
    assert_eq!(
        reply.is(401).has("<h1>Sign in</h1>").has("role=\"alert\"").header("set-cookie"),
        ""
    );
}

#[tokio::test]
async fn an_operator_certificate_opens_no_page() {
    let mut node = node().await;
    node.nobody = TestCaller::operator(&node.cluster.nodes[0]);
    let browser = Browser::new(&node);
    browser.get("/sign-in").await.lacks("Continue as");
    assert_eq!(browser.submit("/sign-in", &[]).await.header("set-cookie"), "");
    browser.get("/cluster").await.is(303);
}

#[tokio::test]
async fn a_session_ends_with_sign_out_and_with_time() {
    let node = node().await;
    let first = Browser::signed_in(&node, &node.admin).await;
    let second = Browser::signed_in(&node, &node.admin).await;
    first.submit("/sign-out", &[]).await.is(303);
    let over = "Your session has ended.";
    first.get("").await.is(401).has(over).has("<h1>Sign in</h1>");
    second.get("").await.is(200);
    node.cluster.clock.advance_ms(DAY);
    let reply = second.get("/audit/records.csv").await.is(401).has(over);
    assert_eq!(reply.header("content-disposition"), "");
    assert!(reply.header("set-cookie").ends_with("Max-Age=0"));
}

#[tokio::test]
async fn a_form_from_another_origin_or_session_changes_nothing() {
    let node = node().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let form = confirmed(&browser, "/keys/orders/disable").await;
    let post = || Request::post("/console/keys/orders/disable").header("host", "node1");
    for request in [
        post(),
        post().header("origin", "https://example.org"),
        post().header("origin", "https://node1").header("sec-fetch-site", "same-site"),
    ] {
        browser.send(request, &form).await.is(403).has("was submitted from another site");
    }
    let other = Browser::signed_in(&node, &node.admin).await;
    other.post("/keys/orders/disable", &form).await.is(403).has("belongs to another session");
    assert_eq!(state(&node, "orders").await, KeyState::Enabled);
    browser.send(post().header("origin", "https://node1"), &form).await.is(303);
    assert_eq!(state(&node, "orders").await, KeyState::Disabled);
}

#[tokio::test]
async fn every_page_renders_with_the_security_headers() {
    let node = node().await;
    let id = node.admin.key("orders").await;
    let alias = v1::AliasRequest {
        request_id: request_id(),
        key: id.clone(),
        alias: "sales".into(),
        ..Default::default()
    };
    node.admin.add_alias(alias).await.unwrap();
    let browser = Browser::signed_in(&node, &node.admin).await;
    for (path, text) in [
        ("", "<h1>Overview</h1>"),
        ("/keys", &format!("{id}\">orders</a> <span class=\"by\">also sales</span>")),
        ("/keys?search=none", "No keys match"),
        ("/keys/new", "New key in instance default"),
        ("/keys/orders", "<button>Rotate…</button>"),
        ("/approvals", "No requests need your approval"),
        ("/instances", "state=any\">1 key</a>"),
        ("/instances/default", "Grace period"),
        ("/access/grant", "value=\"instance:default\""),
        ("/audit?who=admin", "value=\"admin\""),
        ("/cluster", "node1:7400"),
        ("/passkeys", "must set <code>console.url</code>"),
    ] {
        let page = browser.get(path).await.is(200).has(text);
        assert!(page.header("content-security-policy").starts_with("default-src 'none'"));
        assert_eq!(page.header("cache-control"), "no-store");
    }
    browser.get("/nothing").await.is(404).has("This page does not exist");
    let asset = Browser::new(&node).get("/assets/console.css").await.is(200);
    assert_eq!(asset.header("content-type"), "text/css; charset=utf-8");
}

#[tokio::test]
async fn the_overview_lists_what_runs_out_with_the_command_that_prevents_it() {
    let node = node().await;
    let request = v1::CreateKeyRequest {
        alias: "daily".into(),
        rotate_every_s: 86_400,
        ..Default::default()
    };
    let key = node.admin.key_with(request).await.unwrap();
    let limit = v1::SetVersionLimitRequest { request_id: request_id(), key, max_versions: 5 };
    node.admin.set_version_limit(limit.clone()).await.unwrap();
    let page = Browser::signed_in(&node, &node.admin).await.get("").await.is(200);
    page.has("version limit at the present rate: the key daily")
        .has(&format!("<code>conclave key update default/{} --max-versions 91</code>", limit.key));
}

#[tokio::test]
async fn a_key_page_shows_the_message_format_and_warns_before_rotating_a_deterministic_key() {
    let node = node().await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let key = node.admin.key_of("aes-256-siv").await.unwrap();
    let request = v1::SetMessageFormatRequest { request_id: request_id(), key, message_format: 2 };
    node.admin.set_message_format(request).await.unwrap();
    node.admin.key("plain").await;

    let warning = "The key is deterministic";
    browser.get("/keys/aes-256-siv").await.has(warning).has("<dt>Message format</dt><dd>2</dd>");
    browser.get("/keys/aes-256-siv/edit").await.has(warning);
    browser.get("/keys/plain").await.is(200).lacks(warning).lacks("Message format");
}

#[tokio::test]
async fn text_from_users_is_escaped() {
    let node = node().await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let (text, query) = ("\"><b>bold", "%22%3E%3Cb%3Ebold");
    let key = |alias| [("instance", "default"), ("alias", alias), ("description", text)];
    for page in [
        browser.complete("/keys/new", &key("orders")).await,
        browser.preview("/keys/new", &key("sales")).await,
        browser.submit("/keys/new", &key(text)).await.is(400),
        browser
            .submit("/access/grant", &[("do", "bind"), ("subject", text), ("scope", text)])
            .await,
        browser.get(&format!("/access/grant?then={query}")).await,
        browser.get(&format!("/access?search={query}")).await,
        browser.submit("/access/new-principal", &[("name", text)]).await,
        browser.get("/keys").await,
        browser.get(&format!("/keys?search={query}")).await,
        browser.get(&format!("/audit?who={query}")).await,
    ] {
        page.has("&#34;&#62;&#60;b&#62;bold").lacks("<b>");
    }
}

#[tokio::test(start_paused = true)]
async fn a_form_is_held_through_an_election_and_takes_effect_once() {
    let node = node().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let form = confirmed(&browser, "/keys/orders/rotate").await;
    node.start_election();
    node.lose_next_response();
    browser.post("/keys/orders/rotate", &form).await.is(303);
    assert_eq!(node.admin.look("orders").await.unwrap().primary_version, 2);
}

#[tokio::test(start_paused = true)]
async fn a_sign_in_whose_secret_was_lost_shows_an_error() {
    let node = node().await;
    node.lose_next_response();
    let reply = Browser::new(&node).submit("/sign-in", &[("token", node.admin.secret())]).await;
    assert_eq!(reply.is(503).has("role=\"alert\"").header("set-cookie"), "");
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_a_form_and_its_error_page_wait_only_once() {
    let node = node().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let (form, start) =
        (confirmed(&browser, "/keys/orders/rotate").await, tokio::time::Instant::now());
    node.cluster.quorum.store(false, Ordering::SeqCst);
    browser.post("/keys/orders/rotate", &form).await.is(503);
    assert_eq!(start.elapsed().as_secs(), 15);
}

#[tokio::test]
async fn a_guarded_action_waits_for_a_second_person() {
    let node = node().await;
    node.admin.key("orders").await;
    let ann = Browser::signed_in(&node, &node.admin.colleague("ann", "Manager").await).await;
    let bob = Browser::signed_in(&node, &node.admin.colleague("bob", "Manager").await).await;
    node.admin.guard("DisableKey").await;
    ann.preview("/keys/orders/disable", &[]).await.has("1 more approval");
    let asked = ann.submit("/keys/orders/disable", &[("reason", "leaked")]).await;
    let path = asked.header("location").strip_prefix("/console").unwrap();
    assert_eq!(state(&node, "orders").await, KeyState::Enabled);
    bob.get("/approvals").await.has(path).has("requested by ann").has("1 of 2 approvals");
    bob.complete(path, &[("do", "approve")]).await.has("leaked").has("<li>bob ");
    assert_eq!(state(&node, "orders").await, KeyState::Disabled);
}

#[tokio::test]
async fn an_approver_sees_each_key_of_a_bulk_request() {
    let node = node().await;
    let keys = [node.admin.key("orders").await, node.admin.key("sales").await];
    let bob = Browser::signed_in(&node, &node.admin.colleague("bob", "Manager").await).await;
    node.admin.guard("DisableKey").await;

    let request = v1::RequestKeyChangesRequest {
        change: "disable".into(),
        keys: keys.join(","),
        ..Default::default()
    };
    let opened = node.admin.request_key_changes(request).await.unwrap();
    let path = format!("/approvals/{}", opened.requests[0].approval_id);

    bob.get(&path).await.has("Disable 2 keys").has(&keys[0]).has(&keys[1]).has("sales");
    bob.complete(&path, &[("do", "approve")]).await.has("The cluster is changing the keys");
}

#[tokio::test]
async fn an_approver_sees_what_cannot_be_undone_and_types_the_name() {
    let node = node().await;
    let scheduled = v1::PolicyChange { preset: "scheduled".to_owned(), ..Default::default() };
    node.admin.instance("shop", scheduled).await;
    let ann = node.admin.colleague("ann", "Manager").await;
    let bob = Browser::signed_in(&node, &node.admin.colleague("bob", "Manager").await).await;
    let key = ann.in_instance("shop").key("orders").await;
    node.admin.guard("DeleteKey").await;
    let path = |waits: tonic::Status| {
        format!("/approvals/{}", conclave_api::testing::fact(&waits, "approval"))
    };
    let delete = path(ann.delete(&key, false).await.unwrap_err());
    let page = bob.get(&delete).await.is(200).has("What cannot be undone");
    let page = page
        .has("the key cannot be restored: data encrypted with it can never be decrypted again.");
    page.has("Type <code>shop/orders</code> to confirm").has("The key stops working");
    for name in ["", "orders"] {
        bob.submit(&delete, &[("do", "approve"), ("typed", name)])
            .await
            .is(400)
            .has("Type shop/orders");
    }
    assert_eq!(state(&node, &key).await, KeyState::Enabled);
    let confirmed = [("do", "approve"), ("typed", "shop/orders")];
    bob.complete(&delete, &confirmed).await.has("Approved and executed").lacks("cannot be undone");
    assert_eq!(state(&node, &key).await, KeyState::PendingDeletion);

    // Rejecting needs no confirmation.
    let delete_now = path(ann.delete_now(TestCaller::of_key(&key)).await.unwrap_err());
    bob.get(&delete_now)
        .await
        .has("destroyed immediately. Once destroyed, the key cannot be restored");
    bob.submit(&delete_now, &[("do", "reject")]).await.is(400).has("why you reject");
    let rejected = bob.complete(&delete_now, &[("do", "reject"), ("reason", "too early")]).await;
    rejected.has("Rejected by bob: <q><bdi>too early</bdi></q>");
}

#[tokio::test]
async fn the_erasure_of_trimmed_versions_has_a_page() {
    let node = node().await;
    let zero = Some(0);
    let at_once = v1::PolicyChange { grace_s: zero, restore_window_s: zero, ..Default::default() };
    node.admin.instance("shop", at_once).await;
    let key = node.admin.in_instance("shop").key("orders").await;
    node.admin.rotate_key(TestCaller::of_key(&key)).await.unwrap();
    let auditor = Browser::signed_in(&node, &node.admin.colleague("audrey", "Auditor").await).await;
    let path = format!("/erasures/{key}");
    auditor.get(&path).await.has("still has its material");
    let transit = Some(v1::TransitChange {
        min_encryption_version: Some(2),
        min_decryption_version: Some(2),
        ..Default::default()
    });
    let minimum = v1::SetKeyPolicyRequest { key: key.clone(), transit, ..Default::default() };
    node.admin.set_key_policy(minimum).await.unwrap();
    let trim =
        v1::TrimKeyRequest { request_id: request_id(), key: key.clone(), min_available_version: 2 };
    node.admin.trim_key(trim).await.unwrap();
    node.cluster.clock.advance_ms(1_000);
    node.cluster.tick();
    auditor.get("/erasures").await.has(&path);
    auditor.get(&path).await.is(200).has(&format!("The versions below 2 of key {key}"));
    auditor.get(&path).await.has("<dd>shop</dd>").has("<dd>orders</dd>");
    assert!(auditor.get("/erasures?key=shop/orders").await.header("location").ends_with(&path));
    let purger = Browser::signed_in(&node, &node.admin.colleague("paul", "KeyPurge").await).await;
    purger.get(&path).await.has("<dd>shop</dd>").lacks("orders");
    auditor.get("/erasures").await.has("orders");
    let networks = Some(v1::Networks { allowed: vec!["192.0.2.77".into()] });
    let rules = Some(v1::InstanceRules { networks, ..Default::default() });
    let request =
        v1::SetInstancePolicyRequest { instance: "shop".into(), rules, ..Default::default() };
    node.admin.set_instance_policy(request).await.unwrap();
    auditor.get("/erasures").await.has("shop").lacks("orders");
}

#[tokio::test(start_paused = true)]
async fn the_erasure_pages_show_the_progress_of_an_open_node() {
    let node = node().await;
    let zero = Some(0);
    let at_once = v1::PolicyChange { grace_s: zero, restore_window_s: zero, ..Default::default() };
    node.admin.instance("shop", at_once).await;
    let auditor = Browser::signed_in(&node, &node.admin.colleague("audrey", "Auditor").await).await;
    node.cluster.nodes[0].spawn_erasure_job(SlowEraser::taking(4));
    let mut pages = Vec::new();
    for alias in ["first", "second"] {
        let key = node.admin.in_instance("shop").key(alias).await;
        node.admin.delete(&key, false).await.unwrap();
        node.cluster.clock.advance_ms(1_000);
        node.cluster.tick();
        tokio::time::sleep(std::time::Duration::from_secs(70)).await;
        pages.push(format!("/erasures/{key}"));
    }
    auditor.get("/erasures").await.has("Node 1 is copying the state file, 50%.");
    auditor.get(&pages[0]).await.has("Open: copying the state file, 50%");
    auditor.get(&pages[1]).await.has("Open: an earlier pass must finish first");
}

#[tokio::test]
async fn a_reader_is_offered_and_permitted_no_change() {
    let node = node().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin.colleague("rita", "Reader").await).await;
    browser.get("").await.is(200).lacks("href=\"/console/access\"");
    browser.get("/keys/orders").await.is(200).lacks("/disable");
    browser.get("/access").await.is(403).has("Request failed");
    browser.get("/audit/records.jsonl").await.is(403);
    browser.submit("/keys/orders/disable", &[]).await.is(403);
    assert_eq!(state(&node, "orders").await, KeyState::Enabled);
}

#[tokio::test]
async fn the_cluster_page_shows_who_holds_the_shares_and_who_is_still_needed() {
    let (node, shares) = Node::with_shares().await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    node.cluster.sign(&shares[..1], CustodianIntent::Acknowledge("Olga".into())).await.unwrap();
    let custodians = ["Ann", "<i>Bob", "ann"].map(str::to_owned).into();
    let plan = v1::RekeyRequest {
        shares: 3,
        threshold: 2,
        custodians,
        excluded: vec![5],
        ..Default::default()
    };
    assert_eq!(
        node.admin.accepting("repeated-holder").rekey(plan).await.unwrap().holder_warnings.len(),
        1
    );
    let id = node.cluster.seal().renewal.unwrap().id;

    node.admin.give(id, &shares[..1]).await.unwrap();
    let page = browser.get("/cluster").await.lacks("<i>");
    page.has("Have acted: Olga (share 1, self-declared)</li>")
        .has("Still needed: any 2 of share 2, share 3, share 4</li>")
        .has("One person would hold the new shares 1, 3");

    let new = node.admin.give(id, &shares[1..3]).await.unwrap();
    node.cluster.sign(&new[1..], CustodianIntent::NewShare(id)).await.unwrap();
    browser.get("/cluster").await.lacks("<i>").has("Still needed: Ann (share 1)</li>");

    node.cluster.sign(&new[..1], CustodianIntent::NewShare(id)).await.unwrap();
    let page = browser.get("/cluster").await.lacks("<i>").lacks("Still needed");
    page.has("Share 1: <bdi>Ann</bdi>").has("One person holds shares 1, 3");
}

#[tokio::test]
async fn sealing_ends_the_session_and_replaces_the_sign_in_page() {
    let node = node().await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    browser.submit("/cluster/seal", &[]).await.is(303);

    for page in [browser.get("/keys").await.is(503), Browser::new(&node).get("/sign-in").await] {
        page.has("<h1>The cluster is sealed</h1>")
            .has("requires 3 custodians")
            .lacks("name=\"token\"");
    }
}

#[tokio::test]
async fn a_signature_is_valid_whichever_copy_of_the_key_it_names() {
    let node = node().await;
    let key = node.admin.key_of("ed25519").await.unwrap();
    let request =
        v1::SignRequest { key: key.clone(), message: b"hello".into(), ..Default::default() };
    let signature =
        data_encoding::BASE64URL_NOPAD.encode(&node.admin.sign(request).await.unwrap().signature);
    node.admin.rotate_key(TestCaller::of_key(&key)).await.unwrap();
    let (browser, path) =
        (Browser::signed_in(&node, &node.admin).await, format!("/keys/{key}/sign"));
    for named in [key, request_id()] {
        let line = format!("conclave:sig:v1:{named}:1:::{signature}");
        for (message, result) in
            [("hello", "signature is valid"), ("Hello", "signature is not valid")]
        {
            let form = [("action", "verify"), ("message", message), ("signature", &line)];
            browser.submit(&path, &form).await.is(200).has(result);
        }
    }
}

#[tokio::test]
async fn incomplete_usage_counts_never_read_as_no_use() {
    let node = node().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let warning = "may be incomplete from";
    let pages = [
        ("/keys/orders", "No uses recorded", "Whether this key was used is unknown."),
        ("/keys/orders/disable", "No use of the key", "was used in the last 30 days is unknown."),
    ];
    let open = async |page: &str| match page.ends_with("disable") {
        true => browser.preview(page, &[]).await,
        false => browser.get(page).await,
    };
    for (page, unused, _) in pages {
        open(page).await.is(200).has(unused).lacks(warning);
    }
    let shared = node.cluster.nodes[0].shared();
    shared.ctx.tally.set_capacity(0);
    node.admin.encrypt_bytes("orders", b"plain").await.unwrap();
    assert!(shared.reporter.report_all().await);
    for (page, unused, unknown) in pages {
        open(page).await.is(200).lacks(unused).has(warning).has(unknown);
    }
    browser.get("/keys/orders").await.has("<dt>Last used</dt><dd>unknown</dd>");
    browser.get("/keys").await.has(">not recorded<");
}

#[tokio::test]
async fn the_pages_show_a_home_ring_and_a_lock_against_export() {
    let node = node().await;
    node.admin.ring("team").await;
    let home = v1::SetHomeRingRequest {
        principal: "admin".into(),
        ring: "team".into(),
        ..Default::default()
    };
    node.admin.set_home_ring(home).await.unwrap();
    let key = node.admin.key("orders").await;
    node.admin.lock_key_export(TestCaller::of_key(&key)).await.unwrap();
    let browser = Browser::signed_in(&node, &node.admin).await;
    browser.get("/access").await.has("Home ring: default/team");
    browser.get(&format!("/keys/{key}")).await.has("<dt>Export</dt><dd>locked permanently</dd>");
}

#[tokio::test]
async fn a_key_page_has_the_version_limit_and_the_newest_versions() {
    let node = node().await;
    let options = Some(v1::KeyOptions { max_versions: 101, ..Default::default() });
    let create = v1::CreateKeyRequest { options, rotate_every_s: 86_400, ..Default::default() };
    let key = node.admin.key_with(create).await.unwrap();
    for _ in 0..100 {
        node.admin.rotate_key(TestCaller::of_key(&key)).await.unwrap();
    }
    node.cluster.clock.advance_ms(86_400_000);
    let scheduler = node.cluster.nodes[0].shared().rotations();
    let id = conclave_core::ids::KeyId(key.parse().unwrap());
    scheduler.rotate_by_schedule(&scheduler.ctx.local(), id).await.unwrap();
    let page = Browser::signed_in(&node, &node.admin).await.get(&format!("/keys/{key}")).await;
    page.has("101 of at most 101")
        .has("stopped: the key has reached its version limit")
        .has("the newest 100 versions")
        .has("<tr><td>2</td>")
        .lacks("<tr><td>1</td>");
}

#[tokio::test]
async fn the_console_shows_last_uses_and_finds_records_by_credential_and_request() {
    let node = node().await;
    let wendy = node.admin.colleague("wendy", "Writer").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let unused = async || {
        browser.get("/access/tokens").await.is(200).text().matches("none recorded").count()
    };
    let report = async || assert!(node.cluster.nodes[0].shared().reporter.report_round().await);
    assert_eq!(unused().await, 3, "two tokens and the session");
    report().await;
    assert_eq!(unused().await, 1);
    let request = v1::CreateKeyRequest { request_id: request_id(), ..Default::default() };
    let key = wendy.create_key(request.clone()).await.unwrap().key_id;
    let other = node.admin.key("orders").await;
    report().await;
    assert_eq!(unused().await, 0);
    let token = wendy.get_caller(Default::default()).await.unwrap().token.unwrap().id;
    for filter in [format!("credential={token}"), format!("request={}", request.request_id)] {
        let page = browser.get(&format!("/audit?{filter}")).await.is(200).has(&key).lacks(&other);
        page.has(&format!("with {token}")).has(&format!("request {}", request.request_id));
        browser.get(&format!("/audit/records.jsonl?{filter}")).await.has(&token).lacks(&other);
    }
}

#[tokio::test]
async fn a_narrow_role_is_offered_only_its_own_uses_and_browses_without_refusals() {
    let node = Node::with_shares().await.0;
    let (cipher, pair) =
        (node.admin.key("orders").await, node.admin.key_of("ed25519").await.unwrap());
    let pages = [
        format!("/keys/{cipher}"),
        format!("/keys/{cipher}/encrypt"),
        format!("/keys/{pair}"),
        format!("/keys/{pair}/sign"),
    ];
    let offers = [
        "Encrypt or decrypt…",
        ">Encrypt<",
        ">Decrypt<",
        "Sign or verify…",
        ">Sign<",
        ">Verify<",
        ">public key<",
        ">Rotate…<",
    ];
    for (role, expected) in [
        ("Viewer", &[][..]),
        ("Encrypter", &["Encrypt or decrypt…", ">Encrypt<"]),
        ("Decrypter", &["Encrypt or decrypt…", ">Decrypt<"]),
        ("Rewrapper", &[]),
        ("Signer", &["Sign or verify…", ">Sign<"]),
        ("Verifier", &["Sign or verify…", ">Verify<", ">public key<"]),
        ("Rotator", &[">Rotate…<"]),
    ] {
        let user = node.admin.colleague_in("instance:default", &role.to_lowercase(), role).await;
        let browser = Browser::signed_in(&node, &user).await;
        node.refusals.take();
        browser.get("").await.is(200);
        browser.get("/keys").await.is(200).has("orders");
        let mut text = String::new();
        for page in &pages {
            text += browser.get(page).await.text();
        }
        let offered: Vec<_> = offers.into_iter().filter(|it| text.contains(it)).collect();
        assert_eq!((&offered[..], node.refusals.take().len()), (expected, 0), "{role}");
        let reply = browser.submit(&pages[3], &[("action", "sign"), ("message", "hello")]).await;
        match role {
            "Signer" => reply.is(200).has("conclave:sig:v1:"),
            _ => reply.is(403).has("requires the action Sign"),
        };
    }
}

#[tokio::test]
async fn the_access_page_narrows_a_role_by_action_and_context() {
    let node = node().await;
    let (key, app) = (node.admin.key("orders").await, node.admin.colleague("app", "").await);
    let browser = Browser::signed_in(&node, &node.admin).await;
    let form = |only, context| {
        [
            ("do", "bind"),
            ("then", "/console/access/roles"),
            ("subject", "app"),
            ("role", "Reader"),
            ("scope", "instance:default"),
            ("only", only),
            ("context", context),
        ]
    };
    for (only, context, problem) in
        [("RotateKey", "", "does not permit the action RotateKey"), ("", "tenant", "name")]
    {
        browser
            .submit("/access/grant", &form(only, context))
            .await
            .is(400)
            .has("role=\"alert\"")
            .has(problem);
        assert!(app.encrypt_bytes(&key, b"hello").await.is_err());
    }
    let page = browser
        .complete("/access/grant", &form("Encrypt, GetKey", "tenant = a\r\nregion=e=u"))
        .await;
    page.has("only Encrypt, GetKey").has("<code>region=e=u</code> <code>tenant=a</code>");

    let (user, page) = (Browser::signed_in(&node, &app).await, format!("/keys/{key}/encrypt"));
    let encrypt =
        |context| [("action", "encrypt"), ("plaintext", "hello"), ("associated_data", context)];
    user.submit(&page, &encrypt(r#"{"tenant":"a","region":"e=u"}"#))
        .await
        .is(200)
        .has("Encrypted with version 1.")
        .lacks(">Decrypt<");
    user.submit(&page, &encrypt(r#"{"tenant":"b","region":"e=u"}"#))
        .await
        .is(403)
        .has("only with an encryption context");
}

#[tokio::test]
async fn a_binding_from_a_grant_or_a_key_policy_is_removed_by_its_source() {
    let node = node().await;
    let key = node.admin.key("orders").await;
    node.admin.colleague_in(&format!("key:{key}"), "app", "Reader").await;
    let allowance = v1::Allowance {
        principal: "app".into(),
        actions: vec!["Decrypt".into()],
        ..Default::default()
    };
    let grant = v1::CreateGrantRequest {
        key: key.clone(),
        allowance: Some(allowance.clone()),
        ..Default::default()
    };
    let policy = Some(v1::AccessPolicy { text: "{}".into(), allowances: vec![allowance] });
    let policy = v1::PutAccessPolicyRequest { key: key.clone(), policy, ..Default::default() };
    let grant = format!("aws-grant:{}", node.admin.create_grant(grant).await.unwrap().id);
    let policy = format!("aws-policy:{}", node.admin.put_access_policy(policy).await.unwrap().id);
    let browser = Browser::signed_in(&node, &node.admin).await;
    browser.get(&format!("/keys/{key}")).await.has(&grant).has(&policy);
    for (source, button, left) in
        [(&grant, "revoke-grant", vec!["", &policy]), (&policy, "remove-policy", vec![""])]
    {
        let page = browser.get("/access/roles").await;
        let form = page
            .text()
            .split("<form")
            .find(|it| it.contains(&format!("name=\"source\" value=\"{source}\"")))
            .unwrap();
        let form = form.split("</form>").next().unwrap();
        assert!(
            form.contains(&format!("value=\"{button}\"")) && !form.contains("unbind"),
            "{form}"
        );
        browser
            .complete(
                "/access/roles",
                &[("do", button), ("scope", &format!("key:{key}")), ("source", source)],
            )
            .await;
        let all = node.admin.list_bindings(Default::default()).await.unwrap().bindings;
        let sources: Vec<_> = all
            .iter()
            .filter(|it| it.subject == "principal:app")
            .map(|it| it.source.as_str())
            .collect();
        assert_eq!(sources, left);
    }
}

#[tokio::test]
async fn a_description_from_the_aws_api_is_shown_safely_and_survives_an_edit_of_the_labels() {
    let node = node().await;
    let request = v1::CreateAccessKeyRequest { principal: "admin".into(), ..Default::default() };
    let credentials = node.admin.create_access_key(request).await.unwrap();
    let text = format!("first\r\nsec\u{202e}ond {} ", "𠮷".repeat(8_000));
    let body = serde_json::json!({"Description": text});
    let made = super::aws_client::send(&node, &credentials, "CreateKey", body).await.json();
    let key = made["KeyMetadata"]["KeyId"].as_str().unwrap();
    let browser = Browser::signed_in(&node, &node.admin).await;
    browser.get("/keys").await.has("first…").lacks("𠮷");
    browser.get(&format!("/keys/{key}")).await.has("first\nsec\\u{202e}ond 𠮷").lacks("\u{202e}");

    let path = format!("/keys/{key}/edit");
    let page = browser.get(&path).await;
    let value = |name: &str| {
        let (_, rest) = page.text().split_once(&format!("name=\"{name}\" value=\"")).unwrap();
        rest.split_once('"').unwrap().0
    };
    // A browser removes the line breaks from a text field, but not from a hidden one.
    let shown = value("description").replace(['\r', '\n'], "");
    let before = value("description_before");
    let fields =
        [("description", shown.as_str()), ("description_before", before), ("labels", "a=b")];
    browser.submit(&path, &fields).await.is(303);
    let changed = node.admin.look(key).await.unwrap();
    assert_eq!((changed.description, changed.labels.len()), (text, 1));
}

#[tokio::test]
async fn a_suspension_reaches_a_running_session() {
    let node = node().await;
    node.admin.key("orders").await;
    let admin = Browser::signed_in(&node, &node.admin).await;
    let ann = Browser::signed_in(&node, &node.admin.colleague("ann", "Manager").await).await;
    let page = "/access/principal?principal=ann";

    admin.complete(page, &[("do", "suspend")]).await.has(">Suspended<").has("Resume…");
    ann.get("").await.is(200).has("Your principal is suspended");
    ann.get("/approvals").await.is(200);
    ann.submit("/keys/orders/disable", &[]).await.is(403);

    admin.complete(page, &[("do", "resume")]).await.lacks(">Suspended<");
    ann.get("/keys/orders").await.is(200).lacks("Your principal is suspended");
}
