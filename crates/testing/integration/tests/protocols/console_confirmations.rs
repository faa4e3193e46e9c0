//! Compares what the confirmation of each form says with what then happens, with and without dual control.

use super::browser::{Browser, between};
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::{DAY, TestCaller, fact};
use conclave_console::{Form, KeyForm};
use conclave_core::approvals::signing::SigningKey;
use conclave_proto::v1;

/// A cluster with two approvers besides `admin`, and something for every form to act on.
struct World {
    node: Node,
    mary: TestCaller,
    max: TestCaller,
}

/// One use of a form by `admin`.
struct Case {
    path: String,
    fields: Vec<(&'static str, String)>,
    /// A part of the confirmation.
    says: &'static str,
    /// A part of [`World::facts`] that the change adds, or with a leading `!` removes.
    fact: String,
}

fn case(
    path: &str,
    fields: &[(&'static str, &str)],
    says: &'static str,
    fact: &str,
) -> Option<Case> {
    let fields = fields.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
    Some(Case { path: path.to_owned(), fields, says, fact: fact.to_owned() })
}

impl World {
    async fn new() -> World {
        let node = Node::with_shares().await.0;
        let admin = &node.admin;
        let (mary, max) =
            (admin.colleague("mary", "Manager").await, admin.colleague("max", "Manager").await);
        admin.colleague("rita", "Reader").await;
        admin.key("orders").await;

        let zero = Some(0);
        let policy = v1::PolicyChange {
            preset: "soft-delete".into(),
            purge_floor_s: zero,
            restore_cooldown_s: zero,
            ..Default::default()
        };
        admin.instance("shop", policy).await;
        World { node, mary, max }
    }

    async fn set_policy(&self, scope: &str, preset: &str) {
        let request = v1::SetApprovalPolicyRequest {
            scope: scope.into(),
            preset: preset.into(),
            unsigned: true,
            ..Default::default()
        };
        self.node.admin.set_approval_policy(request).await.unwrap();
    }

    /// Describes the cluster through the API, one fact on each line.
    async fn facts(&self) -> String {
        let admin = &self.node.admin;
        if self.node.cluster.nodes[0].is_sealed() {
            return "sealed".to_owned();
        }

        let mut facts = Vec::new();
        for instance in admin.list_instances(Default::default()).await.unwrap().instances {
            let within = admin.in_instance(&instance.name);
            let rings = within.list_key_rings(Default::default()).await.unwrap().rings;
            facts.extend(rings.iter().map(|ring| format!("ring {}/{}", instance.name, ring.name)));

            let states = vec![1, 2, 3, 4, 5];
            let keys = within
                .list_keys(v1::ListKeysRequest { states, ..Default::default() })
                .await
                .unwrap()
                .keys;
            facts.extend(keys.iter().map(|key| {
                let (aliases, state) = (key.aliases.join("+"), key.state());
                format!(
                    "key {aliases} {state:?} v{} {} {:?}",
                    key.primary_version,
                    key.description,
                    key.rotation.map(|it| it.every_s)
                )
            }));
        }
        for it in admin.list_principals(Default::default()).await.unwrap().principals {
            let flags = [(it.disabled, "disabled"), (it.suspended, "suspended")];
            let kinds = it.credentials.iter().map(|credential| &credential.kind[..]);
            let marks =
                flags.iter().filter(|flag| flag.0).map(|flag| flag.1).chain([&it.email[..]]);
            let groups = it.groups.iter().map(String::as_str);
            facts.extend(
                marks
                    .chain(kinds)
                    .chain(groups)
                    .map(|mark| format!("principal {} {mark}", it.name)),
            );
        }
        let bindings = admin.list_bindings(Default::default()).await.unwrap().bindings;
        facts.extend(bindings.iter().map(|it| format!("{} {} {}", it.subject, it.role, it.source)));
        let policies = admin.list_approval_policies(Default::default()).await.unwrap().policies;
        facts.extend(policies.iter().map(|it| format!("policy {} {}", it.scope, it.preset)));

        let newcomers = v1::ListUnacceptedApproversRequest {
            scope: "instance:shop".into(),
            ..Default::default()
        };
        let newcomers = admin.list_unaccepted_approvers(newcomers).await.unwrap().entitlements;
        facts
            .extend(newcomers.iter().map(|it| format!("unaccepted {} {}", it.principal, it.index)));
        facts.join("\n")
    }

    /// Prepares a use of `form`. Returns `None` for the forms that have another confirmation, and a test of their own.
    async fn case(&self, form: Form) -> Option<Case> {
        use Form::*;
        let admin = &self.node.admin;
        let rita = "/access/principal?principal=rita";
        let allowance = v1::Allowance {
            principal: "rita".into(),
            actions: vec!["Decrypt".into()],
            ..Default::default()
        };
        let group = v1::GroupRequest {
            group: "clerks".into(),
            principal: "rita".into(),
            ..Default::default()
        };
        let key = admin.look("orders").await.unwrap().id;

        match form {
            SignOut | Approve | Reject | Withdraw | EnableKeys | DisableKeys | RotateKeys => None,
            CreateInstance => case(
                "/new-instance",
                &[("name", "hr"), ("preset", "layered")],
                "Create instance hr",
                "ring hr/default",
            ),
            CreateRing => {
                case("/instances/shop", &[("ring", "till")], "key ring till", "ring shop/till")
            }
            CreatePrincipal => case(
                "/access/new-principal",
                &[("name", "abel")],
                "Create the principal abel",
                "principal abel",
            ),
            DisablePrincipal => case(
                "/access/principal?principal=max",
                &[("do", "disable")],
                "sessions of max stop working",
                "principal max disabled",
            ),
            SuspendPrincipal => {
                case(rita, &[("do", "suspend")], "rita can use no key", "principal rita suspended")
            }
            ResumePrincipal => {
                admin
                    .suspend_principal(v1::PrincipalRequest {
                        principal: "rita".into(),
                        ..Default::default()
                    })
                    .await
                    .unwrap();
                case(rita, &[("do", "resume")], "Resume", "!principal rita suspended")
            }
            SetEmail => case(
                rita,
                &[("do", "email"), ("email", "r@example.org")],
                "r@example.org",
                "principal rita r@example.org",
            ),
            AddToGroup => case(
                rita,
                &[("do", "join"), ("group", "clerks")],
                "clerks",
                "principal rita clerks",
            ),
            RemoveFromGroup => {
                admin.add_to_group(group).await.unwrap();
                case(
                    rita,
                    &[("do", "leave"), ("group", "clerks")],
                    "clerks",
                    "!principal rita clerks",
                )
            }
            AddSigningKey => {
                let line = SigningKey::ed25519([7; 32]).to_openssh();
                case(
                    rita,
                    &[("do", "add-key"), ("signing_key", &line)],
                    "ed25519:0707",
                    "principal rita signing-key",
                )
            }
            RevokeToken => {
                let token =
                    self.max.get_caller(Default::default()).await.unwrap().token.unwrap().id;
                case(
                    "/access/tokens",
                    &[("do", "revoke"), ("credential", &token)],
                    "credential of max stops working",
                    "!principal max token",
                )
            }
            RevokeCredential => {
                let uri = "conclave://test/principal/app";
                let request = v1::CreatePrincipalRequest {
                    name: "app".into(),
                    cert_san: uri.into(),
                    ..Default::default()
                };
                admin.create_principal(request).await.unwrap();
                case(
                    "/access/tokens",
                    &[("do", "revoke-credential"), ("credential", uri)],
                    "credential of app stops working",
                    "!principal app cert",
                )
            }
            BindRole => {
                let fields = [
                    ("do", "bind"),
                    ("subject", "rita"),
                    ("role", "Writer"),
                    ("scope", "instance:shop"),
                    ("until", "in 90d"),
                ];
                case(
                    "/access/grant",
                    &fields,
                    "role Writer to the principal rita in instance shop until",
                    "principal:rita Writer",
                )
            }
            AskForRole => {
                let fields = [
                    ("role", "Decrypter"),
                    ("scope", "instance:shop"),
                    ("hours", "2"),
                    ("reason", "INC-7"),
                ];
                case(
                    "/access/ask",
                    &fields,
                    "asks for this role for themselves",
                    "principal:admin Decrypter",
                )
            }
            UnbindRole => {
                let fields = [
                    ("do", "unbind"),
                    ("subject", "principal:max"),
                    ("role", "Manager"),
                    ("scope", "cluster"),
                ];
                case("/access/roles", &fields, "role Manager", "!principal:max Manager")
            }
            RevokeGrant => {
                let request = v1::CreateGrantRequest {
                    key: key.clone(),
                    allowance: Some(allowance),
                    ..Default::default()
                };
                let source = format!("aws-grant:{}", admin.create_grant(request).await.unwrap().id);
                case(
                    "/access/roles",
                    &[
                        ("do", "revoke-grant"),
                        ("scope", &format!("key:{key}")),
                        ("source", &source),
                    ],
                    "grant",
                    &format!("!{source}"),
                )
            }
            RemoveAccessPolicy => {
                let policy =
                    Some(v1::AccessPolicy { text: "{}".into(), allowances: vec![allowance] });
                let request =
                    v1::PutAccessPolicyRequest { key: key.clone(), policy, ..Default::default() };
                let source =
                    format!("aws-policy:{}", admin.put_access_policy(request).await.unwrap().id);
                case(
                    "/access/roles",
                    &[
                        ("do", "remove-policy"),
                        ("scope", &format!("key:{key}")),
                        ("source", &source),
                    ],
                    "policy",
                    &format!("!{source}"),
                )
            }
            AcceptApprovers => {
                self.set_policy("instance:shop", "dual-delete").await;
                let index = admin.bind("Manager", "rita").await.unwrap().log_index.to_string();
                let fields = [("do", "accept"), ("principal", "rita"), ("index", &index)];
                case(
                    "/policies/edit?scope=instance:shop",
                    &fields,
                    "rita",
                    &format!("!unaccepted rita {index}"),
                )
            }
            SetApprovalPolicy => {
                let fields =
                    [("do", "set"), ("preset", "dual-delete"), ("approvers", "2"), ("life", "1")];
                case(
                    "/policies/edit?scope=instance:default",
                    &fields,
                    "does not guard 1 existing key",
                    "policy instance:default dual-delete",
                )
            }
            RemoveApprovalPolicy => {
                self.set_policy("instance:shop", "dual-delete").await;
                case(
                    "/policies/remove?scope=instance:shop",
                    &[],
                    "One person can then act alone",
                    "!policy instance:shop",
                )
            }
            Seal => case("/cluster/seal", &[], "Unsealing takes 3 custodians", "sealed"),
        }
    }

    /// Like [`Self::case`]. Using a key changes nothing, so those forms have no confirmation.
    async fn key_case(&self, form: KeyForm) -> Option<Case> {
        use KeyForm::*;
        let admin = &self.node.admin;
        let destroyed = async |action: &str| {
            let key = admin.in_instance("shop").key("cards").await;
            admin.delete(&key, false).await.unwrap();
            format!("/keys/{key}/{action}")
        };

        match form {
            Verify | Sign | Decrypt | Encrypt => None,
            Create => case(
                "/keys/new",
                &[("instance", "shop"), ("alias", "cards")],
                "cards",
                "key cards Enabled v1",
            ),
            Edit => case(
                "/keys/orders/edit",
                &[("description", "new"), ("rotate_days", "1")],
                "new",
                "key orders Enabled v1 new Some(86400)",
            ),
            AddAlias => case(
                "/keys/orders/aliases",
                &[("action", "add"), ("alias", "sales")],
                "sales",
                "key orders+sales",
            ),
            RemoveAlias => case(
                "/keys/orders/aliases",
                &[("action", "remove"), ("alias", "orders")],
                "alias",
                "!key orders",
            ),
            Enable => {
                admin.disable_key(TestCaller::of_key("orders")).await.unwrap();
                case("/keys/orders/enable", &[], "The key is then enabled.", "key orders Enabled")
            }
            Rotate => case(
                "/keys/orders/rotate",
                &[],
                "Version 2 protects new data.",
                "key orders Enabled v2",
            ),
            CancelDeletion => {
                admin.delete("orders", false).await.unwrap();
                case(
                    "/keys/orders/cancel-deletion",
                    &[],
                    "The key is then disabled.",
                    "key orders Disabled",
                )
            }
            Restore => case(
                &destroyed("restore").await,
                &[],
                "The key is then enabled.",
                "key cards Enabled",
            ),
            Disable => case(
                "/keys/orders/disable",
                &[],
                "The key stops working on every node.",
                "key orders Disabled",
            ),
            Delete => case(
                "/keys/orders/delete",
                &[],
                "The key stops working on every node.",
                "key orders PendingDeletion",
            ),
            DeleteNow => {
                admin.delete("orders", false).await.unwrap();
                case(
                    "/keys/orders/delete-now",
                    &[],
                    "The key is then destroyed.",
                    "key orders Destroyed",
                )
            }
            Purge => {
                let other = admin.colleague("olga", "Administrator").await;
                other.bind("KeyPurge", "admin").await.unwrap();
                case(&destroyed("purge").await, &[], "The key is purged.", "!key cards")
            }
        }
    }

    /// Returns whether the change has waited for approval.
    async fn compare(&self, name: &str, Case { path, fields, says, fact }: Case) -> bool {
        let browser = Browser::signed_in(&self.node, &self.node.admin).await;
        let has_happened = async || {
            let (facts, wanted) = (self.facts().await, fact.trim_start_matches('!'));
            facts.contains(wanted) != fact.starts_with('!')
        };
        let fields: Vec<_> = fields.iter().map(|(name, value)| (*name, value.as_str())).collect();

        let index = self.node.cluster.index();
        let page = browser.preview(&path, &fields).await.is(200).has(says);
        assert_eq!(self.node.cluster.index(), index, "{name}: the preview has written to the log");
        assert!(!has_happened().await, "{name}");

        let waits = page.text().contains("Waits for approval");
        let typed = [("token", self.node.admin.secret())];
        let done = browser.confirm(&page, &typed).await.is(303);
        assert_eq!(has_happened().await, !waits, "{name}: {}", self.facts().await);
        if self.node.cluster.nodes[0].is_sealed() {
            return waits;
        }

        let index = self.node.cluster.index();
        self.node.cluster.clock.advance_ms(2_000);
        let facts = self.facts().await;
        let again = browser.confirm(&page, &typed).await.is(303);
        assert_eq!(
            (again.header("location"), self.facts().await),
            (done.header("location"), facts),
            "{name} after {index}"
        );

        if waits {
            let id = done.header("location").strip_prefix("/console/approvals/").unwrap();
            self.compare_request(name, &page, id).await;
            assert!(has_happened().await, "{name}: {}", self.facts().await);
        }
        waits
    }

    /// The approver's page and the API must have the requester's words. Then the request gets the approvals that it has named.
    async fn compare_request(&self, name: &str, confirmation: &Reply, id: &str) {
        let shown = self
            .mary
            .get_approval(v1::GetApprovalRequest { id: id.into() })
            .await
            .unwrap()
            .approval
            .unwrap();
        let page =
            Browser::signed_in(&self.node, &self.mary).await.get(&format!("/approvals/{id}")).await;

        let description =
            |page: &Reply| between(page.text(), "id=\"description\">", "</p>").unwrap();
        let asked = description(&page);
        let (command, accepted) =
            asked.split_once(" The requester has accepted this: ").unwrap_or((&asked, ""));
        assert_eq!(description(confirmation), command, "{name}");
        assert!(
            between(confirmation.text(), "<main", "</main>").unwrap().contains(accepted),
            "{name}"
        );
        for page in [confirmation, &page] {
            let effects = between(page.text(), "id=\"effects\">", "</ul>").unwrap_or_default();
            assert!(
                effects.starts_with(&shown.effects.concat()),
                "{name}: {effects} is not {:?}",
                shown.effects
            );
        }

        let count = between(confirmation.text(), "the request has ", " more approval").unwrap();
        let mut states = Vec::new();
        for approver in &[&self.mary, &self.max][..count.parse().unwrap()] {
            let approved =
                approver.approve(v1::ApproveRequest { id: id.into(), ..Default::default() });
            states.push(approved.await.unwrap().approval.unwrap().state);
        }
        assert_eq!(states.pop().unwrap(), "executed", "{name}");
        assert!(states.iter().all(|state| state == "open"), "{name}");
    }
}

/// Returns the names of the forms whose changes wait.
async fn compare_all_forms(has_dual_control: bool) -> String {
    let forms =
        Form::ALL.iter().map(|form| Ok(*form)).chain(KeyForm::ALL.iter().map(|form| Err(*form)));
    let mut waiting = Vec::new();

    for form in forms {
        let world = World::new().await;
        let (name, case) = match form {
            Ok(form) => (format!("{form:?}"), world.case(form).await),
            Err(form) => (format!("{form:?}"), world.key_case(form).await),
        };
        let Some(case) = case else { continue };
        if has_dual_control {
            world.set_policy("cluster", "dual-control").await;
        }
        if world.compare(&name, case).await {
            waiting.push(name);
        }
    }
    waiting.join(" ")
}

#[tokio::test]
async fn without_a_policy_each_form_does_what_its_confirmation_says() {
    assert_eq!(compare_all_forms(false).await, "AskForRole AcceptApprovers RemoveApprovalPolicy");
}

#[tokio::test]
async fn under_dual_control_each_form_does_what_its_confirmation_says() {
    let waiting = "DisablePrincipal ResumePrincipal AddToGroup AddSigningKey RevokeToken BindRole AskForRole UnbindRole \
                   AcceptApprovers SetApprovalPolicy RemoveApprovalPolicy RemoveAlias Enable Restore Delete DeleteNow Purge";
    assert_eq!(compare_all_forms(true).await, waiting);
}

#[tokio::test]
async fn the_confirmation_of_several_keys_says_for_each_whether_it_waits() {
    for has_dual_control in [false, true] {
        let world = World::new().await;
        let admin = &world.node.admin;
        let keys = [admin.key("one").await, admin.key("two").await];
        if has_dual_control {
            world.set_policy("cluster", "dual-control").await;
        }

        let browser = Browser::signed_in(&world.node, admin).await;
        for (change, effect, fact, waits) in [
            ("rotate", "Version 2 protects", "key two Enabled v2", false),
            ("disable", "stops working", "key two Disabled", false),
            ("enable", "then enabled", "key two Enabled", has_dual_control),
        ] {
            let page = browser
                .get(&format!("/selected-keys?do={change}&key={}&key={}", keys[0], keys[1]))
                .await;
            page.has(effect).has(if waits { "Waits for 1 more approval" } else { "At once" });

            let form = browser
                .form(&[("do", change), ("keys", &keys.join(",")), ("typed", "2 keys")])
                .await;
            for _ in 0..2 {
                let reply = browser.post("/selected-keys", &form).await;
                assert_eq!(
                    reply.text().contains("Changed: 2 of 2."),
                    !waits,
                    "{change}: {reply:?}"
                );
                assert_eq!(world.facts().await.contains(fact), !waits, "{change}");
            }
        }
    }
}

#[tokio::test]
async fn a_confirmation_needs_the_full_name_and_lapses_when_its_terms_change() {
    let world = World::new().await;
    let browser = Browser::signed_in(&world.node, &world.node.admin).await;
    let page = browser.preview("/keys/orders/disable", &[]).await.has("One person can enable it.");

    let mistyped = browser.confirm(&page, &[("typed", "orders"), ("reason", "leaked")]).await;
    mistyped.is(400).has("Type default/orders to confirm").has("value=\"leaked\"");

    world.node.admin.guard("DisableKey").await;
    let changed =
        browser.confirm(&page, &[]).await.is(409).has("another effect").has("Waits for approval");
    assert_eq!(world.mary.list_approvals(Default::default()).await.unwrap().approvals, []);

    browser.confirm(&changed, &[]).await.is(303);
    browser.get("/keys/orders").await.has("Waiting for approval").has("Disable key orders");
}

#[tokio::test]
async fn a_confirmation_warns_of_what_its_form_does_not_show() {
    let world = World::new().await;
    let admin = &world.node.admin;
    admin.key_of("aes-256-siv").await.unwrap();
    let in_two_hours = world.node.cluster.time().at_ms + 7_200_000;
    let expires_at = Some(conclave_service::time::timestamp(in_two_hours));
    admin
        .key_with(v1::CreateKeyRequest { alias: "old".into(), expires_at, ..Default::default() })
        .await
        .unwrap();
    let key = admin.key_of("ed25519").await.unwrap();
    admin
        .set_publication(v1::SetPublicationRequest {
            key,
            publish_ahead_s: Some(86_400),
            ..Default::default()
        })
        .await
        .unwrap();
    world.node.cluster.clock.advance_ms(DAY / 8);
    world.set_policy("cluster", "dual-control").await;

    let browser = Browser::signed_in(&world.node, admin).await;
    let shorter = [
        ("do", "bind"),
        ("subject", "rita"),
        ("role", "Reader"),
        ("scope", "cluster"),
        ("until", "in 1h"),
    ];
    for (path, fields, text) in [
        ("/keys/aes-256-siv/rotate", &[][..], "miss its stored rows"),
        ("/keys/old/rotate", &[], "The key has expired, so version 2 protects no new data."),
        ("/keys/ed25519/rotate", &[], "does not sign yet. Version 1 signs until"),
        ("/keys/orders/disable", &[], "Enabling it takes 2 people."),
        ("/keys/orders/edit", &[("expires", "2090-03-01")], "can never encrypt or sign again"),
        ("/access/grant", &shorter, "This replaces a binding that lasts longer"),
        (
            "/access/principal?principal=max",
            &[("do", "disable")],
            "principal=max#suspension\">suspend the principal",
        ),
        ("/policies/remove?scope=cluster", &[], "One person can then act alone"),
    ] {
        browser.preview(path, fields).await.is(200).has(text);
    }

    let past = [&shorter[..4], &[("until", "2020-01-01")]].concat();
    browser.preview("/access/grant", &past).await.is(400).has("value=\"2020-01-01\"");
}

#[tokio::test]
async fn a_request_says_that_it_will_fail_and_why_it_has_ended() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let other = admin.key("sales").await;
    world.set_policy("cluster", "dual-control").await;
    let path = |waits: tonic::Status| format!("/approvals/{}", fact(&waits, "approval"));
    let (failing, void) =
        (world.max.delete("orders", false).await, admin.delete(&other, false).await);
    let (failing, void) = (path(failing.unwrap_err()), path(void.unwrap_err()));

    admin
        .suspend_principal(v1::PrincipalRequest { principal: "max".into(), ..Default::default() })
        .await
        .unwrap();
    let mary = Browser::signed_in(&world.node, &world.mary).await;
    mary.get(&failing).await.has("the request would fail: its requester is suspended");
    let failed = mary.complete(&failing, &[("do", "approve"), ("typed", "default/orders")]).await;
    failed
        .has("class=\"refused\" role=\"status\">Approved, but failed with PERMISSION_DENIED")
        .has(&void);

    admin.disable_key(TestCaller::of_key(&other)).await.unwrap();
    mary.get(&format!("{void}?said=waits"))
        .await
        .has("Void. The state of the key")
        .lacks("Nothing has changed");
}
