//! What the console offers and states, given the viewer's roles. `tests/console` crawls all pages in a browser.

use super::browser::Browser;
use crate::protocols::fixture::Node;
use conclave_api::testing::{DAY, TestCaller, fact};
use conclave_proto::v1;

async fn node() -> Node {
    Node::with_shares().await.0
}

async fn colleague<'a>(node: &'a Node, scope: &str, role: &str) -> Browser<'a> {
    let who = node.admin.colleague_in(scope, &role.to_lowercase(), role).await;
    Browser::signed_in(node, &who).await
}

#[tokio::test]
async fn an_auditor_is_not_told_that_nothing_is_scheduled() {
    let node = node().await;
    let rotating = v1::CreateKeyRequest {
        alias: "orders".into(),
        rotate_every_s: 90 * 86_400,
        ..Default::default()
    };
    let key = node.admin.key_with(rotating).await.unwrap();
    node.admin.delete(&key, false).await.unwrap();
    node.cluster.clock.advance_ms(5_000);
    let auditor = colleague(&node, "cluster", "Auditor").await;
    let admin = Browser::signed_in(&node, &node.admin).await;
    node.refusals.take();
    let overview = auditor.get("").await.is(200).has("Your roles do not show when keys");
    overview.lacks("is scheduled").lacks("href=\"/console/keys");
    let page = format!("/keys/{key}");
    auditor.get(&page).await.is(200).has("Deletion requested").lacks("Primary version");
    admin.get(&page).await.has("in 3 days").has("will be destroyed").lacks("will be rotated");
    assert_eq!(node.refusals.take().len(), 0);
}

#[tokio::test]
async fn a_page_that_the_console_does_not_offer_is_refused_and_audited() {
    let node = node().await;
    let key = node.admin.key("orders").await;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    let manager = colleague(&node, "instance:shop", "Manager").await;
    for (page, status) in [
        (&format!("/keys/{key}")[..], 404),
        ("/keys?instance=default", 404),
        ("/policies/edit?scope=instance:default", 404),
        (&format!("/policies/edit?scope=key:{key}"), 404),
        ("/access/principal?principal=admin", 403),
        ("/audit?key=orders", 403),
        ("/audit/records.csv", 403),
        ("/audit/report.html", 403),
        (&format!("/erasures/{key}/receipts.json"), 404),
    ] {
        node.refusals.take();
        manager.get(page).await.is(status);
        assert_eq!(node.refusals.take().len(), 1, "{page}");
    }
}

#[tokio::test]
async fn a_writer_is_offered_a_deletion_only_if_others_approve_it() {
    let node = node().await;
    node.admin.key("orders").await;
    node.admin.colleague("mary", "Manager").await;
    let writer = colleague(&node, "cluster", "Writer").await;
    writer.get("/keys/orders").await.is(200).lacks("Request deletion");
    node.admin.guard("DeleteKey").await;
    writer.get("/keys/orders").await.has("Request deletion");
}

#[tokio::test]
async fn a_writer_of_one_key_ring_creates_keys_in_it() {
    let node = node().await;
    node.admin.ring("team").await;
    let writer = colleague(&node, "ring:team", "Writer").await;
    writer.get("/keys").await.has("New key").has("only some of the keys in default");
    writer.get("/keys/new").await.has("<option>team</option>").lacks("<option selected>default");
}

#[tokio::test]
async fn an_instance_that_refuses_the_address_gets_no_links_and_no_calls() {
    let node = node().await;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    node.admin.in_instance("shop").key("orders").await;
    let networks = Some(v1::Networks { allowed: vec!["192.0.2.77".into()] });
    let rules = Some(v1::InstanceRules { networks, ..Default::default() });
    let request =
        v1::SetInstancePolicyRequest { instance: "shop".into(), rules, ..Default::default() };
    node.admin.set_instance_policy(request).await.unwrap();
    let reader = colleague(&node, "cluster", "Reader").await;
    node.refusals.take();
    for page in ["", "/keys", "/instances", "/policies"] {
        reader.get(page).await.is(200).lacks("=shop").lacks("/shop").lacks("%3Ashop");
    }
    assert_eq!(node.refusals.take().len(), 0);
}

#[tokio::test]
async fn the_audit_filter_takes_a_key_as_lists_print_it() {
    let node = node().await;
    node.admin.instance("finance", v1::PolicyChange::default()).await;
    let payroll = node.admin.in_instance("finance").key("payroll").await;
    let auditor = colleague(&node, "cluster", "Auditor").await;
    node.refusals.take();
    for key in ["payroll", "finance/payroll", "key:finance/payroll", &payroll] {
        auditor.get(&format!("/audit?key={key}")).await.has(">finance/payroll<").lacks("BindRole");
        auditor.get(&format!("/audit/records.csv?key={key}")).await.is(200).has(&payroll);
    }
    let other = node.admin.key("payroll").await;
    auditor.get("/audit?key=default/payroll").await.has(&other).lacks(&payroll);
    for (filter, problem) in [
        ("key=payroll", "Several instances"),
        ("key=none", "No instance"),
        ("who=nobody-7", "alert"),
    ] {
        auditor.get(&format!("/audit?{filter}")).await.has(problem).lacks("No records match");
    }
    assert_eq!(node.refusals.take().len(), 0);
}

#[tokio::test]
async fn a_principal_is_created_only_with_the_users_own_lasting_credential() {
    let node = node().await;
    let other = node.admin.colleague("anna", "Administrator").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let session = node.admin.sign_in(Default::default()).await.unwrap().secret;
    let form = |token| [("name", "friend"), ("token", token)];
    for (token, status) in [("", 401), ("wrong", 401), (other.secret(), 403), (&session[..], 403)] {
        let page = browser.submit("/access/new-principal", &form(token)).await.is(status);
        page.has("Your token").lacks(other.secret()).lacks(&session);
    }
    browser.get("/access").await.lacks("friend");
    browser.complete("/access/new-principal", &form(node.admin.secret())).await.has("<h1>friend");
}

#[tokio::test]
async fn the_last_administrator_is_warned_and_nobody_is_offered_their_own_roles() {
    let node = node().await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let (page, warning) = ("/access/principal?principal=admin", "leaves no Administrator");
    browser.preview(page, &[("do", "disable")]).await.has(warning).has("Type <code>admin</code>");
    browser.get(page).await.is(200).lacks("value=\"unbind\"").lacks("Add to group");

    node.admin.colleague("anna", "Administrator").await;
    browser
        .preview(page, &[("do", "disable")])
        .await
        .lacks(warning)
        .has("credential that you are using");
    browser
        .get("/access/principal?principal=anna")
        .await
        .has("value=\"unbind\"")
        .has("Add to group");
}

#[tokio::test]
async fn an_administrator_with_only_an_access_key_does_not_count_as_another() {
    let node = node().await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let principal = v1::CreatePrincipalRequest { name: "robot".into(), ..Default::default() };
    node.admin.create_principal(principal).await.unwrap();
    let form =
        [("do", "bind"), ("subject", "robot"), ("role", "Administrator"), ("scope", "cluster")];
    browser.complete("/access/grant", &form).await;
    let key = v1::CreateAccessKeyRequest { principal: "robot".into(), ..Default::default() };
    node.admin.create_access_key(key).await.unwrap();
    browser
        .preview("/access/principal?principal=admin", &[("do", "disable")])
        .await
        .has("leaves no Administrator");
}

#[tokio::test]
async fn a_mistyped_scope_grants_nothing() {
    let node = node().await;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    node.admin.colleague("anna", "Auditor").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let form = |scope| [("do", "bind"), ("subject", "anna"), ("role", "Reader"), ("scope", scope)];
    for scope in [" ", "instance:default/shop"] {
        browser.submit("/access/grant", &form(scope)).await.is(400);
    }
    browser.get("/access/principal?principal=anna").await.lacks("Reader");
    browser.complete("/access/grant", &form("instance:shop")).await;
    browser.get("/access/principal?principal=anna").await.has("Reader");
}

#[tokio::test]
async fn a_search_for_the_erasure_of_a_foreign_key_is_audited() {
    let node = node().await;
    node.admin.key("orders").await;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    for (scope, role, records) in [("instance:shop", "KeyPurge", 1), ("cluster", "Auditor", 0)] {
        let browser = colleague(&node, scope, role).await;
        node.refusals.take();
        browser.get("/erasures?key=default/orders").await.has("show no erasure of this key");
        assert_eq!(node.refusals.take().len(), records, "{role}");
    }
}

#[tokio::test]
async fn a_credential_that_is_newer_than_a_request_is_offered_no_decision() {
    let node = node().await;
    let key = node.admin.key("orders").await;
    let mary = node.admin.colleague("mary", "Manager").await;
    node.admin.guard("DisableKey").await;
    let waits = node.admin.disable_key(TestCaller::of_key(&key)).await.unwrap_err();
    let made = node.admin.token("mary", DAY / 1_000).await.unwrap();
    let approve = v1::ApproveRequest { id: made.approval, ..Default::default() };
    mary.approve(approve).await.unwrap();
    let page = format!("/approvals/{}", fact(&waits, "approval"));
    let newer = Browser::signed_in(&node, &mary.showing(&made.secret)).await;
    newer.get(&page).await.has("must be older than the request").lacks("name=\"do\"");
    let older = Browser::signed_in(&node, &mary).await;
    older.get(&page).await.has("Disable key orders").has("value=\"approve\"");

    for list in ["", "/approvals"] {
        newer.get(list).await.has("none that you can decide on").has("need another credential");
        older.get(list).await.has(&page).lacks("need another credential");
    }
}

#[tokio::test]
async fn an_auditor_downloads_the_report_and_a_failure_is_no_download() {
    let node = node().await;
    node.admin.instance("finance", v1::PolicyChange::default()).await;
    let payroll = node.admin.in_instance("finance").key("payroll").await;
    let auditor = colleague(&node, "cluster", "Auditor").await;

    node.refusals.take();
    auditor.get("/audit").await.has("Download report").has("<option>finance</option>");
    let page =
        auditor.get("/audit/report.html").await.is(200).has(">payroll<").has("End of the report");
    assert_eq!(page.header("content-disposition"), "attachment; filename=\"audit-report.html\"");
    let data = auditor.get("/audit/report.json?instance=finance").await.is(200).json();
    assert_eq!(data["statement"]["keys"][0]["id"], payroll);
    auditor
        .get("/audit/report.html?instance=default")
        .await
        .is(200)
        .lacks(&payroll)
        .lacks("finance");
    assert_eq!(node.refusals.take().len(), 0);

    for (query, status, problem) in [
        ("from=soon", 400, "First day"),
        ("from=2020-02-01&until=2020-01-31", 400, "The period is empty"),
        ("instance=nowhere", 404, "nowhere"),
    ] {
        let refused =
            auditor.get(&format!("/audit/report.html?{query}")).await.is(status).has(problem);
        assert!(!refused.0.headers().contains_key("content-disposition"));
    }
}

#[tokio::test]
async fn the_policy_form_keeps_a_grant_of_several_signatures() {
    let node = node().await;
    node.admin.colleague("mary", "Manager").await;
    let key = node.admin.key_of("ed25519").await.unwrap();
    let scope = format!("key:{key}");
    let policy = v1::SetApprovalPolicyRequest {
        scope: scope.clone(),
        actions: vec!["Sign".into()],
        grant_uses: 3,
        grant_for_s: 60,
        ..Default::default()
    };
    node.admin.set_approval_policy(policy).await.unwrap();

    let admin = Browser::signed_in(&node, &node.admin).await;
    admin.get(&format!("/policies/edit?scope={scope}")).await.has("up to 3 signatures");
    let fields = [
        ("do", "set"),
        ("scope", &scope),
        ("action-Sign", "yes"),
        ("approvers", "2"),
        ("life", "1d"),
    ];
    admin.submit("/policies/edit", &fields).await.is(303);

    let requests = node.admin.list_approvals(v1::ListApprovalsRequest::default()).await.unwrap();
    let description = &requests.approvals[0].description;
    assert!(description.contains("up to 3 signatures"), "{description}");
}

#[tokio::test]
async fn an_auditor_gets_no_form() {
    let node = node().await;
    let auditor = colleague(&node, "cluster", "Auditor").await;

    for page in ["/keys/new", "/new-instance", "/access/new-principal", "/access/grant"] {
        auditor.get(page).await.is(403).has("Your roles do not permit").lacks("<label");
    }
    for page in
        ["/cluster/seal", "/policies/remove?scope=cluster", "/access/principal?principal=admin"]
    {
        assert_eq!(
            auditor.get(page).await.text().matches("<button").count(),
            1,
            "only Sign out: {page}"
        );
    }
}

#[tokio::test]
async fn a_confirmation_names_no_key_to_a_role_that_sees_no_names() {
    let node = node().await;
    let zero = Some(0);
    let policy = v1::PolicyChange { grace_s: zero, purge_floor_s: zero, ..Default::default() };
    node.admin.instance("shop", policy).await;
    let key = node.admin.in_instance("shop").key("orders").await;
    node.admin.delete(&key, false).await.unwrap();

    let page = colleague(&node, "cluster", "KeyPurge")
        .await
        .preview(&format!("/keys/{key}/purge"), &[])
        .await;
    page.has(&format!("Type <code>{key}</code>")).lacks("orders");
}

#[tokio::test]
async fn a_lead_runs_the_services_of_the_team_and_reads_its_audit_log() {
    let node = node().await;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    node.admin.in_instance("shop").key("cards").await;
    node.admin.key("payroll").await;
    let tina = node.admin.colleague_in("instance:shop", "tina", "Administrator").await;
    let lead = Browser::signed_in(&node, &tina).await;

    let new = [("name", "shop/checkout"), ("token", tina.secret())];
    lead.complete("/access/new-principal", &new).await.has("<h1>shop/checkout").lacks("Groups");
    let token = tina.token("shop/checkout", 3_600).await.unwrap().token.unwrap().id;
    node.cluster.clock.advance_ms(1_000);

    node.refusals.take();
    lead.get("/instances/shop").await.has(">Services<").has("/console/audit?instance=shop");
    lead.get(&format!("/access?search={token}")).await.has("<h1>Services").has("shop/checkout");
    lead.get("/access/tokens?search=checkout").await.has(&token).has("value=\"revoke\"");
    lead.get("/access/tokens?search=other").await.lacks(&token);
    for path in ["/audit", "/audit/records.csv"] {
        lead.get(path).await.is(200).has("shop/cards").lacks("payroll");
    }
    assert_eq!(node.refusals.take().len(), 0);

    let revocation = [("do", "revoke"), ("credential", &token), ("back", "/console/access/tokens")];
    lead.complete("/access/tokens", &revocation).await.lacks(&token);
}
