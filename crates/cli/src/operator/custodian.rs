//! Helpers for custodian commands: reading the seal status, and signing with a share that stays on this machine.

use std::rc::Rc;
use std::time::Duration;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output;
use crate::offline::{OfflineRunner, OfflineTask};
use crate::status::auto_unseal::wire_device;
use conclave_client::v1::submit_proof_request::Intent as Wire;
use conclave_client::{Client, Error, Reason, v1};
use conclave_core::ids::{CeremonyId, KeyspaceId};
use conclave_core::machine::command::{CustodianIntent, ProveShare, ShareProofChallenge};
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_formats::share_text::ShareText;
use data_encoding::BASE64;

/// Maximum attempts to sign a challenge: one address may front several nodes, and each knows only its own.
const ATTEMPTS: u32 = 5;
/// Interval between status polls while waiting for a ceremony to progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The client of a custodian (a share holder), who needs no credentials and signs locally with the share.
pub(super) struct CustodianClient {
    pub(super) client: Client,
    offline: OfflineRunner,
}

impl CustodianClient {
    pub(super) fn new(globals: &GlobalArgs, offline: OfflineRunner) -> Result<Self, CliError> {
        Ok(Self { client: globals.client_without_login()?, offline })
    }

    pub(super) async fn seal(&self) -> Result<v1::SealStatus, CliError> {
        Ok(seal(&self.client).await?)
    }

    /// Signs a node's challenge with `share` and submits the proof for `intent`. Without an intent, this is a drill.
    pub(super) async fn sign(
        &self,
        share: ShareText,
        intent: Option<CustodianIntent>,
    ) -> Result<v1::DrillAnswer, CliError> {
        let submit = async |proof| {
            Ok(match intent.clone().map(wire) {
                None => self.client.drill(proof).await?,
                intent => {
                    let request = v1::SubmitProofRequest { proof: Some(proof), intent };
                    self.client.submit_proof(request).await?
                }
            })
        };
        self.sign_and(share, intent.clone(), submit).await
    }

    /// Like [`Self::sign`], for a proof that `submit` sends.
    pub(super) async fn sign_and<T>(
        &self,
        share: ShareText,
        intent: Option<CustodianIntent>,
        submit: impl AsyncFn(v1::DrillRequest) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let share = Rc::new(share);
        let attempt = async || submit(self.prove(&share, intent.clone()).await?).await;
        for _ in 1..ATTEMPTS {
            match attempt().await {
                Err(failure) if failure.error().reason == Reason::CeremonyExpired => {}
                answer => return answer,
            }
        }
        attempt().await
    }

    async fn prove(
        &self,
        share: &Rc<ShareText>,
        intent: Option<CustodianIntent>,
    ) -> Result<v1::DrillRequest, CliError> {
        let header = share.header();
        let asked = self.client.get_challenge(header.line()).await?;
        let keyspace = asked.keyspace_id.parse().map_err(|_| not_understood())?;
        let challenge =
            ShareProofChallenge::from_bytes(&asked.challenge).ok_or_else(not_understood)?;
        let (epoch, index) = (header.epoch, header.index);
        let unsigned = ProveShare { epoch, index, challenge, intent, signature: [0; 64] };
        let message = unsigned.message(KeyspaceId(keyspace));
        let (signature, _) =
            (self.offline)(OfflineTask::Sign { share: share.clone(), keyspace, message }).await?;
        let signature = signature.as_str().and_then(|text| BASE64.decode(text.as_bytes()).ok());
        Ok(v1::DrillRequest {
            epoch,
            index: index.into(),
            challenge: asked.challenge,
            signature: signature.unwrap_or_default(),
        })
    }
}

/// Returns the current seal status. Fails without a quorum, because the node's view could then be stale.
pub(super) async fn seal(client: &Client) -> Result<v1::SealStatus, Error> {
    let status = client.status(None).await?;
    let seal = status.seal.filter(|_| status.cluster.is_some_and(|cluster| cluster.quorum));
    seal.ok_or_else(|| {
        Error::new(
            Reason::NoQuorum,
            "the cluster has no quorum",
            "see which nodes are down: `Status`",
        )
    })
}

/// Polls the seal status, printing `progress` until it is `None`; returns that status. Tolerates node outages.
pub(super) async fn follow(
    client: &Client,
    progress: impl Fn(&v1::SealStatus) -> Option<String>,
) -> Result<v1::SealStatus, CliError> {
    let mut shown = String::new();
    loop {
        let line = match seal(client).await {
            Ok(seal) => match progress(&seal) {
                Some(line) => line,
                None => return Ok(seal),
            },
            Err(error) if error.reason.is_unavailable() => {
                "waiting for the cluster to become available".to_owned()
            }
            Err(error) => return Err(error.into()),
        };
        if line != shown && !line.is_empty() {
            output::note(&line);
            shown = line;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Parses a ceremony id returned by a node.
pub(super) fn id(text: &str) -> Result<CeremonyId, CliError> {
    text.parse().map(CeremonyId).map_err(|_| not_understood())
}

fn not_understood() -> CliError {
    let text = "this version of conclave cannot parse the node's response";
    Error::new(Reason::FeatureLevel, text, "use the same version as the node").into()
}

fn wire(intent: CustodianIntent) -> Wire {
    match intent {
        CustodianIntent::Cancel(id) => Wire::Cancel(id.to_string()),
        CustodianIntent::NewShare(id) => Wire::NewShare(id.to_string()),
        CustodianIntent::Appoint(new) => Wire::Appoint(super::appointment::to_message(*new)),
        CustodianIntent::Recover(id)
        | CustodianIntent::StartRecovery(RecoveryGoal::Appointment(id)) => {
            Wire::SignRecovery(id.to_string())
        }
        CustodianIntent::StopRecovery(id) => Wire::StopRecovery(id.to_string()),
        CustodianIntent::EnableAutoUnseal(device) => Wire::EnableAutoUnseal(wire_device(device)),
        CustodianIntent::StartRecovery(RecoveryGoal::Approval(id)) => {
            Wire::RecoverApproval(id.to_string())
        }
        CustodianIntent::StartRecovery(RecoveryGoal::Admin { token, hash }) => {
            Wire::RecoverAdmin(v1::RecoveryToken { id: token.to_string(), sha256: hash.to_vec() })
        }
    }
}
