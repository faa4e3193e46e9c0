//! Logins that the cluster does not store: Vault's login and child tokens, and temporary AWS credentials.

use super::aws_client::send_in_session;
use super::fixture::{Node, Reply};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use conclave_api::testing::{FakeCluster, TestCaller, reason};
use conclave_core::audit::journal::Operation;
use conclave_core::limits::TOKENS_PER_PRINCIPAL;
use conclave_core::ports::platform::Clock;
use conclave_proto::v1;
use conclave_service::limits::LOGIN_PARENTS;
use data_encoding::BASE64URL_NOPAD;
use http::Request;
use serde_json::{Value, json};

const HOUR_S: u64 = 3_600;
const ISSUER: &str = "https://kubernetes.default.svc";
const CERTIFICATE: &str = "conclave://test/principal/app";
const ROLE: &str = "arn:aws:iam::default:role/team/app";

/// A cluster with the key `orders`, and the Manager `app`, which has a token, a certificate and a JWT subject.
struct World {
    node: Node,
    shares: Vec<String>,
    app: TestCaller,
}

/// Temporary AWS credentials and their session token.
struct Temporary(v1::CreateAccessKeyAnswer, String);

fn issuer_key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

async fn add_issuer(admin: &TestCaller) {
    let x = BASE64URL_NOPAD.encode(issuer_key().public_key().as_ref());
    let jwks = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": x}]}).to_string();
    let issuer =
        v1::AddIssuerRequest { name: "k8s".into(), url: ISSUER.into(), jwks, ..Default::default() };
    admin.add_issuer(issuer).await.unwrap();
}

fn token_of(auth: &Value) -> String {
    auth["client_token"].as_str().unwrap().to_owned()
}

fn element(reply: &Reply, name: &str) -> String {
    reply.text().split(&format!("<{name}>")).nth(1).unwrap().split('<').next().unwrap().to_owned()
}

impl World {
    async fn new() -> World {
        let (cluster, admin, shares) = FakeCluster::unsealed(3).await;
        admin.key("orders").await;
        add_issuer(&admin).await;
        let app = admin.colleague("app", "Manager").await;
        let world = World { node: Node::of(cluster, admin, &[]), shares, app };
        world.add_subject().await;
        world.add(v1::add_credential_request::Credential::CertSan(CERTIFICATE.into())).await;
        world
    }

    async fn add(&self, credential: v1::add_credential_request::Credential) {
        let request = v1::AddCredentialRequest {
            principal: "app".into(),
            credential: Some(credential),
            ..Default::default()
        };
        self.node.admin.add_credential(request).await.unwrap();
    }

    async fn add_subject(&self) {
        self.add(v1::add_credential_request::Credential::JwtSubject("k8s:app".into())).await;
    }

    async fn revoke(&self, id: &str) {
        let request = v1::RevokeCredentialRequest { id: id.into(), ..Default::default() };
        self.node.admin.revoke_credential(request).await.unwrap();
    }

    fn jwt(&self, ttl_s: u64) -> String {
        self.jwt_of("app", ttl_s)
    }

    fn jwt_of(&self, subject: &str, ttl_s: u64) -> String {
        let exp = self.node.cluster.clock.wall_ms() / 1_000 + ttl_s;
        let parts = [
            json!({"alg": "EdDSA"}),
            json!({"iss": ISSUER, "sub": subject, "aud": "conclave", "exp": exp}),
        ];
        let signed = parts.map(|it| BASE64URL_NOPAD.encode(it.to_string().as_bytes())).join(".");
        format!(
            "{signed}.{}",
            BASE64URL_NOPAD.encode(issuer_key().sign(signed.as_bytes()).as_ref())
        )
    }

    fn pass_s(&self, seconds: u64) {
        self.node.cluster.clock.advance_ms(seconds * 1_000);
        self.node.cluster.tick();
    }

    async fn seal_and_unseal(&self) {
        self.node.admin.seal(v1::SealRequest::default()).await.unwrap();
        for share in &self.shares[..3] {
            self.node.cluster.submit(1, share).await.unwrap();
        }
    }

    async fn put_from(&self, client: &TestCaller, token: &str, path: &str, body: Value) -> Reply {
        let request = Request::put(format!("/v1/{path}")).header("x-vault-token", token);
        self.node.send(client, request, &body.to_string()).await
    }

    async fn put(&self, token: &str, path: &str, body: Value) -> Reply {
        self.put_from(&self.node.nobody, token, path, body).await
    }

    async fn auth(&self, token: &str, path: &str, body: Value) -> Value {
        self.put(token, &format!("auth/{path}"), body).await.is(200).json()["auth"].take()
    }

    async fn log_in(&self) -> Value {
        self.auth("", "approle/login", json!({"role_id": "app", "secret_id": self.app.secret()}))
            .await
    }

    async fn child(&self, parent: &str) -> String {
        token_of(&self.auth(parent, "token/create", Value::Null).await)
    }

    /// Returns whether a token encrypts on every node. Otherwise none may accept it, and a Vault client must be told to
    /// log in again.
    async fn works(&self, token: &str) -> bool {
        let reply = self.put(token, "transit/encrypt/orders", json!({"plaintext": ""})).await;
        let works = reply.0.status() == 200;
        for node in &self.node.cluster.nodes {
            assert_eq!(
                TestCaller::with_token(node, token).encrypt_bytes("orders", b"x").await.is_ok(),
                works
            );
        }
        if !works {
            reply.is(403).has(r#"["permission denied","#).has("invalid token");
        }
        works
    }

    async fn sts(&self, path: &str, fields: &[(&str, &str)]) -> Reply {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("Action", "AssumeRoleWithWebIdentity").extend_pairs(fields);
        let request =
            Request::post(path).header("content-type", "application/x-www-form-urlencoded");
        self.node.send(&self.node.nobody, request, &form.finish()).await
    }

    async fn assume(&self, jwt_ttl_s: u64) -> Temporary {
        let jwt = self.jwt(jwt_ttl_s) + "\n";
        let reply =
            self.sts("/kms/", &[("RoleArn", ROLE), ("WebIdentityToken", &jwt)]).await.is(200);
        let (access_key_id, secret) =
            (element(&reply, "AccessKeyId"), element(&reply, "SecretAccessKey"));
        Temporary(
            v1::CreateAccessKeyAnswer { access_key_id, secret, ..Default::default() },
            element(&reply, "SessionToken"),
        )
    }

    /// Returns "ok" or the type of the error.
    async fn aws(&self, Temporary(key, session): &Temporary) -> String {
        let body = json!({"KeyId": "alias/orders", "Plaintext": "aGVsbG8="});
        let reply = send_in_session(&self.node, key, session, "Encrypt", body).await;
        reply.json()["__type"].as_str().unwrap_or("ok").to_owned()
    }
}

#[tokio::test]
async fn more_logins_than_the_token_limit_are_audited_and_change_no_state() {
    let world = World::new().await;
    let (cluster, first) = (&world.node.cluster, token_of(&world.log_in().await));
    let index = cluster.index();
    for _ in 0..TOKENS_PER_PRINCIPAL {
        world.log_in().await;
    }
    assert_eq!(cluster.index(), index);
    let records = cluster.nodes[0].journal.take();
    assert_eq!(
        records.iter().filter(|it| it.operation == Operation::LogIn).count(),
        TOKENS_PER_PRINCIPAL + 1
    );
    assert!(world.works(&first).await);
    cluster.nodes[0].journal.take();
    world.assume(HOUR_S).await;
    let [assumed] = cluster.nodes[0].journal.take().try_into().unwrap();
    assert_eq!(
        assumed.details.client_operation.as_deref(),
        Some("aws-sts:AssumeRoleWithWebIdentity")
    );
    world.node.admin.token("app", 60).await.unwrap();
}

#[tokio::test]
async fn a_login_has_a_short_lease_that_is_renewed_until_the_login_ends() {
    let world = World::new().await;
    let auth = world.auth("", "kubernetes/login", json!({"jwt": world.jwt(HOUR_S)})).await;
    assert_eq!((&auth["renewable"], &auth["lease_duration"]), (&json!(true), &json!(600)));
    let token = token_of(&auth);
    let renew = async |increment: &str| {
        let auth = world.auth(&token, "token/renew-self", json!({"increment": increment})).await;
        assert_eq!(auth["renewable"], true);
        auth["lease_duration"].as_u64().unwrap()
    };
    world.pass_s(1_000);
    assert_eq!(
        [renew("0").await, renew("20m").await, renew("24h").await],
        [600, 1_200, HOUR_S - 1_000]
    );
    world.pass_s(HOUR_S - 1_001);
    assert!(renew("0").await == 1 && world.works(&token).await);
    world.pass_s(1);
    assert!(!world.works(&token).await);
}

#[tokio::test]
async fn a_login_and_its_child_end_with_whatever_they_depend_on() {
    for event in [
        "nothing",
        "revoke-self",
        "revoked by its accessor",
        "revoked",
        "revoked and added again",
        "issuer removed and added again",
        "disabled",
        "sealed",
        "eight hours",
    ] {
        let world = World::new().await;
        let log_in = async || {
            token_of(&world.auth("", "jwt/login", json!({"jwt": world.jwt(24 * HOUR_S)})).await)
        };
        let (token, other) = (log_in().await, log_in().await);
        let child = world.child(&world.child(&token).await).await;
        assert!(world.works(&token).await && world.works(&child).await);
        match event {
            "revoke-self" => {
                drop(world.put(&token, "auth/token/revoke-self", Value::Null).await.is(204))
            }
            "revoked by its accessor" => {
                let own =
                    world.put(&token, "auth/token/lookup-self", Value::Null).await.is(200).json();
                let token_id = own["data"]["accessor"].as_str().unwrap().to_owned();
                let request = v1::RevokeTokenRequest { token_id, ..Default::default() };
                let answer = world.node.admin.revoke_token(request).await.unwrap();
                assert!(answer.token.unwrap().revoked);
            }
            "revoked" => world.revoke("jwt:k8s:app").await,
            "revoked and added again" => {
                world.revoke("jwt:k8s:app").await;
                world.add_subject().await;
                assert!(world.works(&log_in().await).await);
            }
            "issuer removed and added again" => {
                let request = v1::RemoveIssuerRequest { name: "k8s".into(), ..Default::default() };
                world.node.admin.remove_issuer(request).await.unwrap();
                add_issuer(&world.node.admin).await;
                assert!(world.works(&log_in().await).await);
            }
            "disabled" => {
                let request =
                    v1::PrincipalRequest { principal: "app".into(), ..Default::default() };
                world.node.admin.disable_principal(request).await.unwrap();
            }
            "sealed" => world.seal_and_unseal().await,
            "eight hours" => world.pass_s(8 * HOUR_S),
            _ => {}
        }
        let found =
            [world.works(&token).await, world.works(&child).await, world.works(&other).await];
        let lasts = matches!(event, "nothing" | "sealed");
        assert_eq!(
            found,
            [lasts, lasts, lasts || matches!(event, "revoke-self" | "revoked by its accessor")],
            "{event}"
        );
    }
}

#[tokio::test]
async fn a_certificate_logs_in_and_the_token_then_works_without_it_from_that_address() {
    let world = World::new().await;
    let from = |address| world.node.nobody.clone().from(address);
    let end_ms = world.node.cluster.clock.wall_ms() + 300_000;
    let client = TestCaller::with_certificate(&world.node.cluster.nodes[0], CERTIFICATE)
        .until_ms(end_ms)
        .from("192.0.2.1");
    let auth = world
        .put_from(&client, "an old token", "auth/cert/login", json!({"name": ""}))
        .await
        .is(200)
        .json()["auth"]
        .take();
    assert_eq!(
        (&auth["metadata"]["principal"], &auth["lease_duration"]),
        (&json!("app"), &json!(300))
    );
    let token = token_of(&auth);
    let child = world
        .put_from(&from("192.0.2.1"), &token, "auth/token/create", Value::Null)
        .await
        .is(200)
        .json();
    for token in [&token, &token_of(&child["auth"])] {
        world
            .put_from(&from("192.0.2.1"), token, "auth/token/lookup-self", Value::Null)
            .await
            .is(200);
        world
            .put_from(&from("192.0.2.2"), token, "auth/token/lookup-self", Value::Null)
            .await
            .is(403)
            .has("invalid token");
    }
    world.revoke(CERTIFICATE).await;
    world.put_from(&from("192.0.2.1"), &token, "auth/token/lookup-self", Value::Null).await.is(403);
    world
        .put_from(&client, "", "auth/cert/login", Value::Null)
        .await
        .is(400)
        .has("no principal has");
    // A token in the header is no certificate.
    world
        .put(world.app.secret(), "auth/cert/login", Value::Null)
        .await
        .is(400)
        .has("client certificate");
}

#[tokio::test]
async fn a_child_token_is_never_more_than_its_parent_and_never_less_than_was_asked_for() {
    let world = World::new().await;
    let parent = world.node.admin.token("app", HOUR_S).await.unwrap().secret;
    // What Terraform's provider sends.
    let request = json!({"display_name": "terraform", "ttl": "1200s", "explicit_max_ttl": "1200s", "num_uses": 0, "renewable": false, "type": "", "entity_alias": ""});
    let short = world.auth(&parent, "token/create", request).await;
    let long = world
        .auth(
            &parent,
            "token/create",
            json!({"ttl": "768h", "period": "0s", "policies": ["default"]}),
        )
        .await;
    assert_eq!(
        (&short["lease_duration"], &long["lease_duration"]),
        (&json!(1_200), &json!(HOUR_S))
    );
    for request in [
        json!({"policies": ["default", "encrypt"]}),
        json!({"policies": "encrypt"}),
        json!({"no_default_policy": true}),
        json!({"num_uses": 1}),
        json!({"no_parent": true}),
        json!({"period": "1h"}),
    ] {
        world.put(&parent, "auth/token/create", request).await.is(400).has("is not supported");
    }
    let mut deepest = token_of(&long);
    for _ in 0..LOGIN_PARENTS {
        deepest = world.child(&deepest).await;
    }
    world.put(&deepest, "auth/token/create", Value::Null).await.is(400).has("at most 8");
    world.pass_s(1_200);
    assert_eq!([world.works(&token_of(&short)).await, world.works(&deepest).await], [false, true]);
    world.put(&parent, "auth/token/revoke-self", Value::Null).await.is(204);
    assert!(!world.works(&deepest).await);
}

#[tokio::test]
async fn a_short_lived_credential_gives_no_lasting_one() {
    let World { node: Node { admin, .. }, .. } = World::new().await;
    let log_in = async |who: &TestCaller, child| {
        who.log_in(v1::LogInRequest { child, ..Default::default() }).await
    };
    for child in [false, true] {
        let holder = admin.showing(&log_in(&admin, child).await.unwrap().secret);
        assert_eq!(reason(&holder.token("admin", 60).await.unwrap_err()), "PERMISSION_DENIED");
        assert_eq!(
            reason(&holder.sign_in(Default::default()).await.unwrap_err()),
            "PERMISSION_DENIED"
        );
        assert_eq!(reason(&log_in(&holder, false).await.unwrap_err()), "PERMISSION_DENIED");
    }
    let browser = admin.showing(&admin.sign_in(Default::default()).await.unwrap().secret);
    assert_eq!(reason(&log_in(&browser, true).await.unwrap_err()), "PERMISSION_DENIED");
    // The previous secret of a renewed token still works, but not for this.
    admin.renew_token(Default::default()).await.unwrap();
    assert_eq!(reason(&log_in(&admin, true).await.unwrap_err()), "UNAUTHENTICATED");
}

#[tokio::test]
async fn only_a_login_token_counts_for_an_approval() {
    let world = World::new().await;
    let (admin, login) = (&world.node.admin, token_of(&world.log_in().await));
    let (child, temporary) = (world.child(&login).await, world.assume(HOUR_S).await);
    let mut keys = Vec::new();
    for alias in ["first", "second", "third", "fourth"] {
        keys.push(admin.key(alias).await);
    }
    admin.guard("DisableKey").await;
    let disable = async |who: &TestCaller, key: &str| {
        who.disable_key(TestCaller::of_key(key)).await.unwrap_err()
    };
    let waits = disable(admin, &keys[0]).await;
    assert!(admin.showing(&child).agree(&waits).await.is_err());
    assert_eq!(admin.showing(&login).agree(&waits).await.unwrap(), "executed");
    // As the requester.
    assert_eq!(
        admin.agree(&disable(&admin.showing(&login), &keys[1]).await).await.unwrap(),
        "executed"
    );
    assert_eq!(
        admin.agree(&disable(&admin.showing(&child), &keys[2]).await).await.unwrap(),
        "open"
    );
    let reply = send_in_session(
        &world.node,
        &temporary.0,
        &temporary.1,
        "DisableKey",
        json!({"KeyId": keys[3]}),
    )
    .await;
    let open = admin.list_approvals(Default::default()).await.unwrap().approvals;
    let id = open.into_iter().map(|it| it.id).find(|id| reply.text().contains(id)).unwrap();
    let approved = admin.approve(v1::ApproveRequest { id, ..Default::default() }).await.unwrap();
    assert_eq!(approved.approval.unwrap().state, "open");
}

#[tokio::test]
async fn no_renewal_passes_a_tokens_maximum_lifetime() {
    let world = World::new().await;
    let create = async |ttl_s, max_ttl_s| {
        let request = v1::CreateLimitedTokenRequest {
            principal: "app".into(),
            ttl_s,
            max_ttl_s,
            ..Default::default()
        };
        world.node.admin.create_limited_token(request).await
    };
    for (ttl_s, max_ttl_s) in [(600, 0), (601, 600)] {
        assert_eq!(reason(&create(ttl_s, max_ttl_s).await.unwrap_err()), "INVALID_ARGUMENT");
    }
    let token = create(600, HOUR_S).await.unwrap().secret;
    let auth = world.auth(&token, "token/renew-self", json!({"increment": "8760h"})).await;
    assert_eq!(auth["lease_duration"], HOUR_S);
    assert_eq!(
        world.put(&token, "auth/token/lookup-self", Value::Null).await.json()["data"]["explicit_max_ttl"],
        HOUR_S
    );
    let renewed = world.app.showing(&token).renew_token(Default::default()).await.unwrap().secret;
    world.pass_s(HOUR_S - 1);
    assert!(world.works(&renewed).await);
    world.pass_s(1);
    assert!(!world.works(&renewed).await);
}

#[tokio::test(start_paused = true)]
async fn temporary_credentials_outlast_ceremonies_but_not_their_jwt_or_its_subject() {
    let world = World::new().await;
    let (short, hourly) = (world.assume(600).await, world.assume(24 * HOUR_S).await);
    world.seal_and_unseal().await;
    let login = token_of(&world.log_in().await);
    // A seal wipes the nodes' memory, so the login key of a retired wrapping key must come from the state.
    for _ in 0..2 {
        world.node.cluster.rotate_wrapping_key(&world.node.admin, &world.shares).await;
        assert!(world.works(&login).await);
        world.seal_and_unseal().await;
        assert!(world.works(&login).await);
    }
    assert_eq!([world.aws(&short).await, world.aws(&hourly).await], ["ok", "ok"]);
    world.pass_s(600);
    assert_eq!(
        [world.aws(&short).await, world.aws(&hourly).await],
        ["ExpiredTokenException", "ok"]
    );
    world.pass_s(HOUR_S - 600);
    assert_eq!(world.aws(&hourly).await, "ExpiredTokenException");
    let new = world.assume(HOUR_S).await;
    assert_eq!(world.aws(&new).await, "ok");
    world.revoke("jwt:k8s:app").await;
    assert_eq!(world.aws(&new).await, "UnrecognizedClientException");
}

#[tokio::test]
async fn temporary_credentials_work_only_together_and_only_in_their_instance() {
    let world = World::new().await;
    let (one, other) = (world.assume(HOUR_S).await, world.assume(HOUR_S).await);
    assert_eq!([world.aws(&one).await, world.aws(&other).await], ["ok", "ok"]);
    let wrong_secret =
        v1::CreateAccessKeyAnswer { secret: other.0.secret.clone(), ..one.0.clone() };
    let mut wrong_account = one.0.clone();
    wrong_account.access_key_id.replace_range(4..16, "123456789012");
    for mixed in [
        Temporary(one.0.clone(), other.1.clone()),
        Temporary(one.0.clone(), String::new()),
        Temporary(one.0.clone(), token_of(&world.log_in().await)),
        Temporary(wrong_secret, one.1.clone()),
        Temporary(wrong_account, one.1.clone()),
    ] {
        assert_eq!(world.aws(&mixed).await, "UnrecognizedClientException");
    }
    assert!(!world.works(&one.1).await, "a session token is no bearer token");
    world.node.admin.instance("shop", Default::default()).await;
    let elsewhere = world.node.admin.in_instance("shop").key("cards").await;
    send_in_session(&world.node, &one.0, &one.1, "DescribeKey", json!({"KeyId": elsewhere}))
        .await
        .has("NotFoundException");
}

#[tokio::test]
async fn a_refused_web_identity_gets_an_error_of_sts() {
    let world = World::new().await;
    let (jwt, expired) = (world.jwt(HOUR_S), world.jwt(1));
    world.pass_s(2);
    let forged = jwt.replace(jwt.rsplit('.').next().unwrap(), expired.rsplit('.').next().unwrap());
    for (field, value, status, code) in [
        ("WebIdentityToken", "", 400, "ValidationError"),
        ("WebIdentityToken", world.app.secret(), 400, "InvalidIdentityToken"),
        ("WebIdentityToken", &forged, 400, "InvalidIdentityToken"),
        ("WebIdentityToken", &expired, 400, "ExpiredTokenException"),
        ("RoleArn", "arn:aws:iam::default:role/admin", 403, "AccessDenied"),
        ("RoleArn", "arn:aws:iam::123456789012:role/app", 403, "AccessDenied"),
        ("RoleArn", "app", 400, "ValidationError"),
        ("DurationSeconds", "43201", 400, "ValidationError"),
        ("Policy", "{}", 400, "ValidationError"),
        (
            "PolicyArns.member.1.arn",
            "arn:aws:iam::aws:policy/ReadOnlyAccess",
            400,
            "ValidationError",
        ),
    ] {
        let mut fields = vec![("RoleArn", ROLE), ("WebIdentityToken", &jwt)];
        fields.retain(|it| it.0 != field);
        fields.push((field, value));
        let reply = world.sts("/", &fields).await.is(status).lacks(&jwt).lacks(world.app.secret());
        assert_eq!(element(&reply, "Code"), code, "{field}: {}", reply.text());
    }
}

#[tokio::test]
async fn a_child_token_of_less_than_a_second_is_short_and_cannot_be_renewed() {
    let world = World::new().await;
    let parent = token_of(&world.log_in().await);
    let short = world.auth(&parent, "token/create", json!({"ttl": "500ms"})).await;
    assert_eq!(short["lease_duration"], 1);
    let child = world.child(&parent).await;
    world.put(&child, "auth/token/renew-self", Value::Null).await.is(400).has("not renewable");
}

#[tokio::test]
async fn a_session_policy_in_the_query_is_refused_like_one_in_the_form() {
    let world = World::new().await;
    let jwt = world.jwt(HOUR_S);
    let fields = [("RoleArn", ROLE), ("RoleSessionName", "pod"), ("WebIdentityToken", &jwt)];
    world.sts("/", &fields).await.is(200);
    world.sts("/?Policy=x", &fields).await.is(400).has("session policies");
}

#[tokio::test]
async fn no_login_is_made_during_an_unconfirmed_clock_jump() {
    let world = World::new().await;
    let jump = |ms| {
        world.node.cluster.ahead_ms.store(ms, std::sync::atomic::Ordering::SeqCst);
        world.node.cluster.tick();
    };
    jump(2_000 * HOUR_S);
    let refused = world.app.log_in(v1::LogInRequest::default()).await.unwrap_err();
    assert_eq!(reason(&refused), "TOO_EARLY");
    jump(0);
    world.app.log_in(v1::LogInRequest::default()).await.unwrap();
}

#[tokio::test]
async fn a_service_logs_in_under_its_full_or_its_short_name() {
    let world = World::new().await;
    let admin = &world.node.admin;
    let prefixes = vec!["k8s:shop:".to_owned()];
    let team = v1::OnboardTeamRequest {
        instance: "default".into(),
        add_login_prefixes: prefixes,
        ..Default::default()
    };
    admin.onboard_team(team).await.unwrap();
    let (name, jwt_subject) = ("default/web".to_owned(), "k8s:shop:web".to_owned());
    admin
        .onboard_principal(v1::OnboardPrincipalRequest { name, jwt_subject, ..Default::default() })
        .await
        .unwrap();
    admin.bind_in("instance:default", "Reader", "default/web").await.unwrap();

    let jwt = world.jwt_of("shop:web", HOUR_S);
    for (role, status) in [("default+web", 200), ("default/web", 200), ("other+web", 403)] {
        let arn = format!("arn:aws:iam::default:role/{role}");
        let reply = world.sts("/kms/", &[("RoleArn", &arn), ("WebIdentityToken", &jwt)]).await;
        reply.is(status).has("/default+web");
    }

    let secret = admin.token("default/web", HOUR_S).await.unwrap().secret;
    for role in ["default/web", "web"] {
        world.auth("", "approle/login", json!({"role_id": role, "secret_id": secret})).await;
    }
}
