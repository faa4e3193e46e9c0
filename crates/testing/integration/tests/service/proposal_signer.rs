use conclave_api::testing::{FakeCluster, reason, request_id};
use conclave_core::ids::RequestId;
use conclave_core::machine::command::{Command, Seal};
use conclave_core::machine::entry::{Caller, CredentialRef, Proposal};
use conclave_core::machine::outcome::{Outcome, Refusal};
use conclave_core::state::State;
use conclave_proto::v1;

#[tokio::test]
async fn a_sealed_node_refuses_to_propose_commands() {
    let (cluster, admin, shares) = FakeCluster::unsealed(2).await;
    admin.key("orders").await;
    cluster.nodes[1].restart();
    let create = || v1::CreatePrincipalRequest {
        request_id: request_id(),
        name: "ann".to_owned(),
        ..Default::default()
    };
    let refused = admin.at(&cluster.nodes[1]).create_principal(create()).await.unwrap_err();
    assert_eq!(reason(&refused), "SEALED");
    for share in &shares[..3] {
        cluster.submit(2, share).await.unwrap();
    }
    admin.at(&cluster.nodes[1]).create_principal(create()).await.unwrap();
}

#[tokio::test]
async fn an_unsigned_command_is_refused_from_any_proposer() {
    let (cluster, _, _) = FakeCluster::unsealed(1).await;
    let seal = cluster.nodes[0].shared().ctx.view.load().seal().unwrap().clone();
    let (principal, token) = seal.first_admin.unwrap();
    let caller = Caller::Principal { principal, credential: CredentialRef::Token(token) };
    let forged = Proposal {
        caller,
        request: RequestId(uuid::Uuid::from_u128(7)),
        request_digest: [0; 32],
        seen_index: None,
        command: Command::Seal(Seal),
        proof: None,
        source: None,
        reason: None,
        client_request: None,
        accepted: None,
    };
    assert_eq!(cluster.commit(forged).outcome, Outcome::Refused(Refusal::NotProven));
}

/// Concurrent proposals share one signature.
#[tokio::test]
async fn concurrent_commands_are_all_signed() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    // The window of changes is narrow for a second after the caller has changed.
    admin.key("first").await;
    cluster.clock.advance_ms(1_000);

    let aliases: Vec<_> = (0..40).map(|number| format!("key-{number}")).collect();
    futures::future::join_all(aliases.iter().map(|alias| admin.key(alias))).await;
    let proofs = cluster.entries_after(0).into_iter().filter_map(|(_, entry)| entry.proposal.proof);
    let most = proofs.map(|proof| proof.of).max();
    assert_eq!(most, Some(40));
}

/// A cluster that was initialized by an older release gets its command key at the next unseal.
#[tokio::test]
async fn an_upgraded_cluster_signs_commands_after_the_next_unseal() {
    let (cluster, admin, shares) = FakeCluster::unsealed(2).await;
    cluster.lower_level_to(1);
    let has_key =
        || State(&*cluster.nodes[0].shared().ctx.replica().state()).machine().command_key.is_some();
    cluster.upgrade().await;
    admin.key("orders").await;
    assert!(!has_key());
    // The shares are accepted although no node is sealed.
    for share in &shares[..3] {
        cluster.submit(1, share).await.unwrap();
    }
    assert!(has_key());
    assert!(!cluster.submit(1, &shares[0]).await.unwrap().accepted, "it is not needed any more");
    admin.key("bills").await;
    admin.at(&cluster.nodes[1]).key("parcels").await;
}
