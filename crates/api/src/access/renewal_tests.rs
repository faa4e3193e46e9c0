//! Tests of the parts of a token renewal that the SDKs rely on.

use conclave_crypto::identity::token;
use conclave_formats::token::Token;
use conclave_proto::v1;

use crate::testing::{FakeCluster, TestCaller, reason, request_id};

const DAY_S: u64 = 86_400;
const DAY_MS: u64 = DAY_S * 1_000;

async fn days_until_due(holder: &TestCaller) -> Option<u64> {
    let caller = holder.get_caller(v1::GetCallerRequest {}).await.unwrap();
    caller.renew_after_ms.map(|after_ms| after_ms.div_ceil(DAY_MS))
}

#[tokio::test]
async fn a_renewal_takes_the_holders_secret_and_is_due_after_half_the_lifetime() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let created = admin.token("admin", 10 * DAY_S).await.unwrap();
    let first = admin.showing(&created.secret);
    assert_eq!(days_until_due(&first).await, Some(5));
    cluster.clock.advance_ms(6 * DAY_MS);
    assert_eq!(days_until_due(&first).await, Some(0));

    let id = Token::parse(&created.secret).unwrap().token_id();
    let chosen = Token::new(id, Box::new([7; 32].into()));
    let request = || v1::RenewTokenRequest {
        request_id: request_id(),
        new_secret_sha256: token::hash(&chosen).to_vec(),
        ..Default::default()
    };
    for invalid in [
        v1::RenewTokenRequest { keep_secret: true, ..request() },
        v1::RenewTokenRequest { propose_secret: true, ..request() },
        v1::RenewTokenRequest { new_secret_sha256: vec![1; 31], ..request() },
    ] {
        assert_eq!(reason(&first.renew_token(invalid).await.unwrap_err()), "INVALID_ARGUMENT");
    }

    // A request that arrives twice under different IDs leaves the same two secrets valid.
    let second = admin.showing(&chosen.encode());
    for _ in 0..2 {
        assert_eq!(first.renew_token(request()).await.unwrap().secret, "");
        assert_eq!(days_until_due(&first).await, Some(5));
        assert_eq!(days_until_due(&second).await, Some(5));
    }

    let longest =
        v1::RenewTokenRequest { ttl_s: 365 * DAY_S, keep_secret: true, ..Default::default() };
    second.renew_token(longest).await.unwrap();
    assert_eq!(days_until_due(&second).await, None);
}

#[tokio::test]
async fn a_proposed_secret_works_only_after_a_renewal_with_its_hash() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let holder = admin.showing(&admin.token("admin", 10 * DAY_S).await.unwrap().secret);
    cluster.clock.advance_ms(6 * DAY_MS);

    let propose = || v1::RenewTokenRequest { propose_secret: true, ..Default::default() };
    let proposed = holder.renew_token(propose()).await.unwrap().secret;
    let successor = admin.showing(&proposed);
    assert_ne!(holder.renew_token(propose()).await.unwrap().secret, proposed);
    assert_eq!(reason(&successor.renew_token(propose()).await.unwrap_err()), "UNAUTHENTICATED");
    assert_eq!(days_until_due(&holder).await, Some(0));

    let new_secret_sha256 = token::hash(&Token::parse(&proposed).unwrap()).to_vec();
    let renewal = v1::RenewTokenRequest { new_secret_sha256, ..Default::default() };
    holder.renew_token(renewal).await.unwrap();
    assert_eq!(days_until_due(&successor).await, Some(5));
}
