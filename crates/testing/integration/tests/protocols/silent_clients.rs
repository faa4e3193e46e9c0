//! Suggestions and warnings about clients that call only when they start, for each way of enrolling one.

use super::fixture::Node;
use super::kmip_client::{self, AES, SYMMETRIC_KEY, template};
use conclave_api::testing::{TestCaller, reason};
use conclave_core::access::credentials::pin_id;
use conclave_core::limits::DAY_MS;
use conclave_formats::names::CertName;
use conclave_proto::{rpc, v1};
use conclave_service::access::client_identity::{CertificateIdentity, PeerIdentity};
use conclave_service::testing::START_MS;
use conclave_service::time::timestamp;
use serde_json::json;

/// Enrolls `db` with a certificate that lasts `days`. That number is also the certificate's fingerprint.
fn enrollment(days: u8, origin: &str, rsa: bool) -> v1::OnboardPrincipalRequest {
    let details = v1::PinDetails {
        not_before: Some(timestamp(START_MS - DAY_MS)),
        not_after: Some(timestamp(START_MS + u64::from(days) * DAY_MS)),
        origin: origin.into(),
        rsa,
        port: 0,
    };
    let role = v1::OnboardingRole {
        role: "Manager".into(),
        scope: "ring:shared".into(),
        restriction: None,
    };

    v1::OnboardPrincipalRequest {
        name: "db".into(),
        cert_sha256: vec![days; 32],
        cert_details: Some(details),
        home_ring: "shared".into(),
        create_home_ring: true,
        roles: vec![role],
        allow_existing: true,
        ..Default::default()
    }
}

async fn enroll(node: &Node, days: u8) -> v1::Principal {
    let enrolled = node.admin.onboard_principal(enrollment(days, "self-signed", false)).await;
    enrolled.unwrap().principal.unwrap()
}

/// Enrolls `db` as release 0.2.0 does, or as an operator who has only the fingerprint.
async fn enroll_without_date(node: &Node, days: u8) {
    let request = v1::OnboardPrincipalRequest { cert_details: None, ..enrollment(days, "", false) };
    node.admin.onboard_principal(request).await.unwrap();
}

/// Makes one call with the certificate that lasts `days`. It counts by its pin, unless it has a name.
async fn connect(node: &Node, days: u8, name: Option<&str>) {
    let certificate = CertificateIdentity {
        name: name.map(|uri| CertName::parse(uri).unwrap()),
        sha256: [days; 32],
        key_sha256: [days; 32],
        since_ms: START_MS - DAY_MS,
        over_ms: START_MS + u64::from(days) * DAY_MS + 1_000,
    };
    let peer = PeerIdentity { certificate: Some(certificate), ..Default::default() };
    peer.standing.pin.get_or_init(|| pin_id(&[days; 32]));
    let mut connection = http::Extensions::new();
    connection.insert(peer);

    let called = node.router.client(connection).call::<rpc::GetCaller>(Default::default()).await;
    assert!(called.is_ok());
    assert!(node.cluster.nodes[0].shared().reporter.report_all().await);
}

fn pass_days(node: &Node, days: u64) {
    node.cluster.clock.advance_ms(days * DAY_MS);
    node.cluster.tick();
}

async fn items(node: &Node) -> Vec<v1::Deadline> {
    let calendar = node.admin.list_deadlines(Default::default()).await.unwrap();
    calendar.items.into_iter().filter(|item| item.principal == "db").collect()
}

/// Returns the only item about `db`.
async fn item(node: &Node) -> v1::Deadline {
    let [item] = <[_; 1]>::try_from(items(node).await).unwrap();
    item
}

async fn has_alarm(node: &Node) -> bool {
    node.admin.alarms().await.iter().any(|kind| kind == "credential_expires")
}

async fn revoke(admin: &TestCaller, id: String) {
    admin
        .revoke_credential(v1::RevokeCredentialRequest { id, ..Default::default() })
        .await
        .unwrap();
}

async fn assert_role_stays(node: &Node) {
    for recent_only in [false, true] {
        let request = v1::SuggestRolesRequest { principal: "db".into(), recent_only };
        let answer = node.admin.suggest_roles(request).await.unwrap();

        assert_eq!(answer.changes, []);
        assert_eq!(answer.unused, []);
        assert_eq!(answer.kept[0].cause, "kmip_client");
    }
}

#[tokio::test]
async fn a_standby_is_announced_with_its_kind_of_certificate_until_it_is_retired() {
    for (origin, rsa, options) in [
        ("self-signed", false, "--expires 3d --dir db-"),
        ("self-signed", true, "--rsa --expires 3d --dir db-"),
        ("ca", false, "--pki pki --expires 3d --dir db-"),
        ("ca", true, "--rsa --pki pki --expires 3d --dir db-"),
        ("csr", true, "--csr FILE --pki pki --expires 3d --dir db-"),
        ("client", true, "--cert FILE  #"),
    ] {
        let node = Node::new().await;
        node.admin.onboard_principal(enrollment(3, origin, rsa)).await.unwrap();
        assert!(!item(&node).await.warning);

        for days in [2, 10, 200] {
            pass_days(&node, days);
            let v1::Deadline { next, expired, .. } = item(&node).await;
            assert_eq!(expired, days > 2);
            assert!(
                next.starts_with(&format!("conclave kmip enroll db --instance default {options}")),
                "{next}"
            );
            assert!(has_alarm(&node).await);
            assert_role_stays(&node).await;
        }

        let request = v1::PrincipalRequest { principal: "db".into(), ..Default::default() };
        node.admin.disable_principal(request).await.unwrap();
        assert!(!has_alarm(&node).await);
    }
}

#[tokio::test]
async fn a_renewal_ends_the_warning_once_it_is_used_or_the_old_pin_is_revoked() {
    for connects in [false, true] {
        let node = Node::new().await;
        enroll(&node, 3).await;
        connect(&node, 3, None).await;
        pass_days(&node, 12);
        let first = item(&node).await.next;

        enroll(&node, 200).await;
        let [old, new] = [3, 200].map(|days| pin_id(&[days; 32]));
        let steps = format!("{new}, then: conclave principal credential revoke {old}");
        assert!(item(&node).await.next.ends_with(&steps));
        assert!(has_alarm(&node).await);

        match connects {
            true => connect(&node, 200, None).await,
            false => revoke(&node.admin, old).await,
        }
        assert!(!has_alarm(&node).await);

        pass_days(&node, 180);
        let second = item(&node).await.next;
        let [first, second] = [&first, &second].map(|next| next.split_once("--dir").unwrap().1);
        assert_ne!(first, second, "an existing directory would renew nothing");
    }
}

#[tokio::test]
async fn a_pin_without_a_date_is_listed_until_a_connection_or_an_enrollment_gives_it() {
    for connects in [false, true] {
        let node = Node::new().await;
        enroll_without_date(&node, 3).await;
        assert!(item(&node).await.subject.ends_with("whose expiry is unknown"));
        assert!(!item(&node).await.expired);
        assert!(!has_alarm(&node).await);
        assert_role_stays(&node).await;

        if connects {
            connect(&node, 3, None).await;
        } else {
            enroll(&node, 3).await;
        }
        pass_days(&node, 100);
        assert!(has_alarm(&node).await);
        assert_eq!(item(&node).await.next.contains("--cert FILE"), connects, "no kind is guessed");

        let later = v1::OnboardPrincipalRequest {
            cert_sha256: vec![3; 32],
            ..enrollment(250, "ca", false)
        };
        let shown = node.admin.onboard_principal(later).await.unwrap().principal.unwrap();
        assert_eq!(shown.credentials[0].expires_at, Some(timestamp(START_MS + 3 * DAY_MS)));
    }
}

#[tokio::test]
async fn a_client_with_a_named_certificate_or_none_is_recognized_by_its_ring() {
    let node = Node::new().await;
    let cluster = node.cluster.nodes[0].shared().ctx.config.cluster_name.clone();
    let uri = format!("conclave://{cluster}/principal/host");
    let named = v1::OnboardPrincipalRequest {
        cert_san: uri.clone(),
        cert_sha256: Vec::new(),
        cert_details: None,
        ..enrollment(3, "", false)
    };
    let primary =
        v1::OnboardPrincipalRequest { name: "primary".into(), ..enrollment(250, "ca", false) };
    for request in [named, primary] {
        node.admin.onboard_principal(request).await.unwrap();
    }

    let token = node.admin.token("primary", 60).await.unwrap().secret;
    let creation = json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": template(AES, 256)});
    kmip_client::send(&node, &token, "Create", creation).await.is(200);
    assert!(item(&node).await.next.starts_with("let the client connect"));

    connect(&node, 3, Some(&uri)).await;
    pass_days(&node, 120);
    let expired = item(&node).await;
    assert!(expired.warning && expired.next.contains("pki issue --dir pki --principal host"));
    assert_role_stays(&node).await;

    revoke(&node.admin, uri).await;
    assert!(item(&node).await.subject.contains("has no credential"));
    assert_role_stays(&node).await;
}

#[tokio::test]
async fn the_last_token_of_a_principal_that_can_decrypt_is_announced_although_it_is_unused() {
    let node = Node::new().await;
    let request = v1::CreatePrincipalRequest { name: "db".into(), ..Default::default() };
    node.admin.create_principal(request).await.unwrap();
    node.admin.bind("Encrypter", "db").await.unwrap();
    node.admin.token("db", 30 * 86_400).await.unwrap();
    pass_days(&node, 25);
    assert_eq!(items(&node).await, []);

    node.admin.bind("Decrypter", "db").await.unwrap();
    assert!(has_alarm(&node).await);

    // The token expires, and then its record is deleted.
    pass_days(&node, 6);
    pass_days(&node, 100);
    assert!(item(&node).await.subject.contains("has no credential"));
}

#[tokio::test]
async fn an_enrollment_with_invalid_details_is_refused() {
    let node = Node::new().await;
    let valid = enrollment(3, "ca", false);
    let with_end = |not_after| {
        let details = v1::PinDetails { not_after, ..valid.cert_details.clone().unwrap() };
        v1::OnboardPrincipalRequest { cert_details: Some(details), ..valid.clone() }
    };

    for request in [
        enrollment(3, "appliance", false),
        with_end(None),
        with_end(Some(timestamp(START_MS - 2 * DAY_MS))),
        v1::OnboardPrincipalRequest { cert_sha256: Vec::new(), ..valid.clone() },
    ] {
        let refused = node.admin.onboard_principal(request).await.unwrap_err();
        assert_eq!(reason(&refused), "INVALID_ARGUMENT");
    }
}

#[tokio::test]
async fn a_false_expiry_can_be_corrected_but_no_warning_can_be_postponed() {
    let node = Node::new().await;
    enroll_without_date(&node, 30).await;
    let too_late =
        v1::OnboardPrincipalRequest { cert_sha256: vec![30; 32], ..enrollment(250, "ca", false) };
    node.admin.onboard_principal(too_late.clone()).await.unwrap();
    enroll(&node, 30).await;

    // An earlier expiry with a short lifetime would start its warning later.
    let mut too_short =
        v1::OnboardPrincipalRequest { cert_sha256: vec![30; 32], ..enrollment(29, "ca", false) };
    too_short.cert_details.as_mut().unwrap().not_before = Some(timestamp(START_MS + 28 * DAY_MS));

    for request in [too_late, too_short] {
        let shown = node.admin.onboard_principal(request).await.unwrap().principal.unwrap();
        assert_eq!(shown.credentials[0].expires_at, Some(timestamp(START_MS + 30 * DAY_MS)));
    }
}

#[tokio::test]
async fn a_suggested_renewal_repeats_a_valid_port() {
    let node = Node::new().await;
    let enroll_with = async |port| {
        let mut request = enrollment(3, "ca", false);
        request.cert_details.as_mut().unwrap().port = port;
        node.admin.onboard_principal(request).await
    };

    assert_eq!(reason(&enroll_with(65_536).await.unwrap_err()), "INVALID_ARGUMENT");

    enroll_with(15_696).await.unwrap();
    assert!(item(&node).await.next.contains(" --port 15696 "));
}
