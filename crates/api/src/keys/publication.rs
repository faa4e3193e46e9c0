//! RPCs that bring the public keys of a signing key to its verifiers.

use super::KeysService;
use super::read::AuthorizedKeyRead;
use super::state_and_metadata::KeyChangeRequest;
use conclave_core::access::roles::Action;
use conclave_core::limits::{DAY_MS, MAX_PUBLISH_AHEAD_MS};
use conclave_core::machine::command::{Algorithm, Command, SetPublication};
use conclave_formats::signature::jws_algorithms;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::keyring::wrong_kind;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate;

impl KeysService {
    pub(super) async fn set_publication(
        &self,
        call: &CallContext,
        request: v1::SetPublicationRequest,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let asked = call.asked::<rpc::SetPublication>(&request)?;
        let selector = validate::key(&request.key)?;
        let ahead_ms = request.publish_ahead_s.map(|seconds| seconds.saturating_mul(1_000));
        if ahead_ms > Some(MAX_PUBLISH_AHEAD_MS) {
            let days = MAX_PUBLISH_AHEAD_MS / DAY_MS;
            return Err(ApiError::field("publish_ahead_s", format!("must be at most {days} days")));
        }
        let change = KeyChangeRequest { asked, key: &selector, action: Action::SetKeyPolicy };
        self.change_key(call, change, &|basis, key| {
            let jwt_algorithm =
                jwt_algorithm(&request.jwt_algorithm, basis.key(&selector)?.algorithm)?;
            let public_jwks = request.public_jwks;
            Ok(Command::SetPublication(SetPublication {
                key,
                ahead_ms,
                public_jwks,
                jwt_algorithm,
            }))
        })
        .await
    }

    pub(super) async fn get_jwks(
        &self,
        call: &CallContext,
        request: v1::GetKeyRequest,
    ) -> Result<v1::JwksAnswer, ApiError> {
        let AuthorizedKeyRead { point, key, .. } =
            self.see_public_keys(call, &validate::key(&request.key)?).await?;
        Ok(v1::JwksAnswer {
            jwks: self.key_use.jwks(&point, &key).await?,
            key_id: key.id.to_string(),
        })
    }
}

fn jwt_algorithm(name: &str, algorithm: Algorithm) -> Result<Option<String>, ApiError> {
    let possible = jws_algorithms(algorithm);
    match possible.iter().find(|it| it.eq_ignore_ascii_case(name)) {
        Some(name) => Ok(Some((*name).to_owned())),
        None if name.is_empty() => Ok(None),
        None if possible.is_empty() => Err(wrong_kind()),
        None => Err(ApiError::field(
            "jwt_algorithm",
            format!("{algorithm} keys sign only with {}", possible.join(", ")),
        )),
    }
}
