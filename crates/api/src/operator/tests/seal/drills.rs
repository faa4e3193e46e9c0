use super::*;
use conclave_core::limits::{CHALLENGE_MS, PROVEN_WITHIN_MS};
use conclave_service::limits::BAD_SHARES_BURST;

#[tokio::test]
async fn a_share_is_proven_without_being_sent() {
    let (cluster, admin, shares) = FakeCluster::unsealed(3).await;
    let nobody = TestCaller::nobody(&cluster.nodes[1]);
    // Share drills also work on a sealed cluster.
    admin.seal(seal_request()).await.unwrap();
    let request = nobody.signed(&shares[3], None).await.unwrap();
    let elsewhere = TestCaller::nobody(&cluster.nodes[0]).drill(request.clone()).await.unwrap_err();
    assert_eq!(reason(&elsewhere), "CEREMONY_EXPIRED", "a node knows only its own challenges");
    let answer = nobody.drill(request.clone()).await.unwrap();
    assert_eq!((answer.index, answer.epoch), (4, 1));
    assert!(answer.proven_at.is_some());
    assert_eq!(reason(&nobody.drill(request).await.unwrap_err()), "CEREMONY_EXPIRED", "again");
    let late = nobody.signed(&shares[4], None).await.unwrap();
    cluster.clock.advance_ms(CHALLENGE_MS + 1);
    assert_eq!(reason(&nobody.drill(late).await.unwrap_err()), "CEREMONY_EXPIRED", "late");
}

#[tokio::test]
async fn an_invalid_share_proof_never_reaches_the_log() {
    let (cluster, _, shares) = FakeCluster::unsealed(1).await;
    let nobody = TestCaller::nobody(&cluster.nodes[0]);
    let good = nobody.signed(&shares[3], None).await.unwrap();
    let index = cluster.index();
    for (what, request, expected) in [
        ("for another share", v1::DrillRequest { index: 5, ..good.clone() }, "SHARE_WRONG"),
        ("for no share", v1::DrillRequest { index: 256 + 4, ..good.clone() }, "SHARE_WRONG"),
        ("another epoch", v1::DrillRequest { epoch: 0, ..good.clone() }, "SHARE_OLD_EPOCH"),
        ("no signature", v1::DrillRequest { signature: Vec::new(), ..good.clone() }, "SHARE_WRONG"),
        (
            "no challenge",
            v1::DrillRequest { challenge: Vec::new(), ..good.clone() },
            "CEREMONY_EXPIRED",
        ),
        (
            "its own challenge",
            v1::DrillRequest { challenge: vec![7; 40], ..good.clone() },
            "CEREMONY_EXPIRED",
        ),
    ] {
        assert_eq!(reason(&nobody.drill(request).await.unwrap_err()), expected, "{what}");
    }
    for (header, expected) in [
        ("", "SHARE_DAMAGED"),
        ("conclave-share-v1 00000000 epoch 1 index 1 of 5 need 3", "SHARE_OTHER_KEYSPACE"),
    ] {
        let request = v1::GetChallengeRequest { header: header.to_owned() };
        assert_eq!(reason(&nobody.get_challenge(request).await.unwrap_err()), expected, "{header}");
    }
    assert_eq!(cluster.index(), index);
    nobody.drill(good).await.unwrap();
}

#[tokio::test]
async fn invalid_proofs_are_rate_limited_but_valid_ones_are_not() {
    let (cluster, _, shares) = FakeCluster::unsealed(1).await;
    let nobody = TestCaller::nobody(&cluster.nodes[0]);
    let good = nobody.signed(&shares[3], None).await.unwrap();
    let bad = v1::DrillRequest { index: 5, ..good.clone() };
    let mut told = reason(&nobody.drill(bad.clone()).await.unwrap_err());
    for _ in 0..BAD_SHARES_BURST {
        told = reason(&nobody.drill(bad.clone()).await.unwrap_err());
    }
    assert_eq!(told, "RATE_LIMITED");
    nobody.drill(good).await.unwrap();
}

#[tokio::test]
async fn a_share_without_a_drill_for_half_a_year_raises_an_alarm() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let alarm = async || {
        let status = admin.status(v1::StatusRequest::default()).await.unwrap();
        let alarms = status.cluster.unwrap().alarms.into_iter();
        let found: Vec<_> = alarms.filter(|alarm| alarm.kind == "share_unproven").collect();
        found.first().map(|alarm| alarm.text.clone())
    };
    cluster.clock.advance_ms(PROVEN_WITHIN_MS - 60_000);
    assert_eq!(alarm().await, None);
    let nobody = TestCaller::nobody(&cluster.nodes[0]);
    for share in &shares[..4] {
        let request = nobody.signed(share, None).await.unwrap();
        nobody.drill(request).await.unwrap();
    }
    cluster.clock.advance_ms(120_000);
    let text = alarm().await.unwrap();
    assert_eq!(text, "share 5 has not been verified for 180 days and may be lost");
}
