//! Generators for the custodians' votes and ceremonies. None reaches the threshold of shares, so the invariants of the
//! seal are unaffected.

use conclave_core::ids::{KeyspaceId, TokenId};
use conclave_core::machine::command::CustodianIntent;
use conclave_core::seal::auto_unseal::UnsealDevice;
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_core::seal::review_proof::ReviewSubject;
use conclave_formats::share_text::ShareText;
use data_encoding::BASE64;
use serde_json::{Value, json};

use super::{bytes, send_with_approval};
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{Admin, Anonymous, Manager};
use crate::workload::calls::client::{CallClient, Interruption, Step};
use crate::workload::custodians::{sign_challenge, sign_review};
use crate::workload::uuid;

/// The index of the only share that signs.
const SHARE: u8 = 1;

pub async fn auto_unseal(client: &mut CallClient) -> Step {
    let address = "https://unseal.example.org";
    let arn = "arn:aws:kms:eu-west-1:111122223333:key/1234";
    let (device, in_request) = match client.dice().below(3) {
        0 => (UnsealDevice::Tpm { pcrs: [7].into() }, json!({"tpmPcrs": [7]})),
        1 => (
            UnsealDevice::transit(address, None, "conclave"),
            json!({"transit": {"address": address, "mount": "transit", "key": "conclave"}}),
        ),
        _ => (
            UnsealDevice::aws_kms(arn, Some(address)),
            json!({"awsKms": {"address": address, "keyArn": arn}}),
        ),
    };

    let proof = prove(client, Some(CustodianIntent::EnableAutoUnseal(device))).await?;
    let vote = json!({"proof": proof, "device": in_request});
    client.send_to_same_node(Anonymous, VoteAutoUnseal, vote).await?;

    client.send(Admin, DisableAutoUnseal, json!({})).await?;
    Ok(())
}

pub async fn recovery(client: &mut CallClient) -> Step {
    let proof = prove(client, None).await?;
    client.send_to_same_node(Anonymous, Drill, proof).await?;

    let token = TokenId(uuid(client.dice()));
    let hash = [9; 32];
    let goal = RecoveryGoal::Admin { token, hash };
    let proof = prove(client, Some(CustodianIntent::StartRecovery(goal))).await?;
    let id = token.0.to_string();
    let request =
        json!({"proof": proof, "recoverAdmin": {"id": id, "sha256": BASE64.encode(&hash)}});
    client.send_to_same_node(Anonymous, SubmitProof, request).await?;

    let subject = ReviewSubject::Ceremony(goal.id());
    let proof = prove_with(client, |share, keyspace, challenge| {
        sign_review(share, keyspace, challenge, subject)
    })
    .await?;
    let request = json!({"proof": proof, "ceremony": goal.id().to_string()});
    client.send_to_same_node(Anonymous, ReviewCeremony, request).await?;

    client.send(Manager, StopRecovery, json!({"id": goal.id().to_string()})).await?;
    Ok(())
}

pub async fn cancelled_rotation(client: &mut CallClient) -> Step {
    if !client.cluster().plan().maintenance.renewals.is_empty() {
        return Err(Interruption::Skipped("a rotation would block the renewals of the plan"));
    }

    let started = client.send(Admin, RotateWrappingKey, json!({})).await?;
    send_with_approval(client, EndRenewal, json!({"id": started["id"]})).await
}

async fn prove(client: &mut CallClient, intent: Option<CustodianIntent>) -> Step<Value> {
    prove_with(client, |share, keyspace, challenge| {
        sign_challenge(share, keyspace, challenge, intent)
    })
    .await
}

/// Fetches a challenge and signs it with a current share.
async fn prove_with(
    client: &mut CallClient,
    sign: impl FnOnce(&ShareText, KeyspaceId, &[u8]) -> Vec<u8>,
) -> Step<Value> {
    let newest = client.cluster().newest_seal();
    let (_, seal) = newest.ok_or(Interruption::Skipped("no node is running"))?;
    let share = client.custodians.share(seal.epoch, SHARE);
    let share = share.ok_or(Interruption::Skipped("the custodians lack the current shares"))?;
    let share = ShareText::parse(&share).expect("the cluster has dealt it");

    let request = json!({"header": share.header().line()});
    let challenge = client.send(Anonymous, GetChallenge, request).await?["challenge"].take();
    let signature = sign(&share, seal.keyspace, &bytes(&challenge));

    let signature = BASE64.encode(&signature);
    Ok(json!({"epoch": seal.epoch, "index": SHARE, "challenge": challenge, "signature": signature}))
}
