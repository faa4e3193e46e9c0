//! Recognizes the retry of an import.
//!
//! The request digest omits plaintext material, which could otherwise be guessed from the log. The material of a retry is
//! therefore compared with the material that the first attempt stored.

use super::KeysService;
use super::import::ImportedMaterial;
use super::new_material::GivenMaterial;
use conclave_core::approvals::ApprovalState;
use conclave_core::ids::KeyId;
use conclave_core::machine::command::{Command, WrappedMaterial};
use conclave_core::machine::outcome::{Effect, Refusal};
use conclave_core::seal::rewrap::{self, WrappedSecretOwner};
use conclave_core::state::State;
use conclave_crypto::KeyMaterial;
use conclave_formats::Reason;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::{AppliedMutation, Mutation};

impl KeysService {
    /// Returns the first result if this is the retry of an import, whose parameters may have expired and whose `version`
    /// may be taken by now.
    pub(super) async fn replayed_import(
        &self,
        mutation: &Mutation<'_>,
        given: Option<&ImportedMaterial>,
        version: Option<u32>,
    ) -> Result<Option<AppliedMutation>, ApiError> {
        let Some(given) = given else { return Ok(None) };
        let Some(done) = self.mutations.replay(mutation).await? else { return Ok(None) };
        self.accept_result(mutation.call, done, given.plain(), version).await.map(Some)
    }

    /// Returns `done`, unless it waits for approval or is replayed from a request with other material than `given`.
    /// `version` is the number that the request names.
    pub(super) async fn accept_result(
        &self,
        call: &CallContext,
        done: AppliedMutation,
        given: Option<&GivenMaterial>,
        version: Option<u32>,
    ) -> Result<AppliedMutation, ApiError> {
        let Some(given) = given.filter(|_| done.replayed) else { return done.executed() };
        let first = {
            let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
            first_material(&State(&*snapshot), &done.effect, version)
        };
        let Some((WrappedSecretOwner::Version(key, version, algorithm), first)) = first else {
            return done.executed();
        };
        let record = State(&*self.ctx.replica().state()).key(key);
        let instance =
            record.map_or_else(|| self.ctx.local().within(call), |it| Ok(it.instance))?;
        let is_same = match self.material_from(instance, given, algorithm).await {
            Ok(material) => {
                let (point, generation) = (self.ctx.local(), Some(first.generation));
                let is_stored = |material: &KeyMaterial| -> Result<bool, ApiError> {
                    Ok(self.key_use.wrap_under(&point, generation, key, version, material)?
                        == first)
                };
                // A private key that has completed a public one is stored with that version's key for HMACs.
                is_stored(&material)?
                    || (given.mac_key.is_none()
                        && self
                            .key_use
                            .complete(&point, key, version, &first, &material)?
                            .is_some())
            }
            Err(error) if error.reason() == Some(Reason::InvalidArgument) => false,
            Err(error) => return Err(error),
        };
        if !is_same {
            // The state machine does not record a replay, so this node records the refusal.
            call.set_in_chain(false);
            return Err(Refusal::RequestIdReused.into());
        }
        done.executed()
    }
}

/// Returns the material of the import that had this effect, unless it has been erased or its request was turned down.
fn first_material(
    state: &State<'_>,
    effect: &Effect,
    version: Option<u32>,
) -> Option<(WrappedSecretOwner, WrappedMaterial)> {
    let stored = |key: KeyId, version: u32| {
        let owner = WrappedSecretOwner::Version(key, version, state.key(key)?.algorithm);
        Some((owner, state.version(key, version)?.material?))
    };
    match effect {
        Effect::Key { key, primary_version, .. } => {
            stored(*key, version.unwrap_or(*primary_version))
        }
        Effect::Waits { approval } => {
            let request = state.approval(*approval)?;
            match (&request.state, request.command()) {
                (ApprovalState::Executed { .. }, Command::CreateKey(it)) => {
                    stored(it.key, it.first_version())
                }
                (ApprovalState::Executed { .. }, Command::RotateKey(it)) => {
                    stored(it.key, it.version)
                }
                _ => rewrap::in_request(state, &request),
            }
        }
        _ => None,
    }
}
