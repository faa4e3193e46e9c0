//! The RPC that creates access keys. The secret is returned once, and stored under the wrapping key.

use super::AccessService;
use conclave_core::access::model::AccessKey;
use conclave_core::access::roles::Action;
use conclave_core::ids::TokenId;
use conclave_core::machine::command::{Command, CreateToken};
use conclave_core::machine::outcome::Effect;
use conclave_core::ports::platform::random_uuid;
use conclave_crypto::hierarchy::wrap::WrapContext;
use conclave_crypto::identity::access_key::{self, AccessKeyWrapContext};
use conclave_formats::access_key::{AccessKeyId, Account};
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::limits::TOKEN_TTL_S;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::Mutation;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::validate;

impl AccessService {
    pub(super) async fn create_access_key(
        &self,
        call: &CallContext,
        request: &v1::CreateAccessKeyRequest,
    ) -> Result<v1::CreateAccessKeyAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreateAccessKey>(request)?;
        let selector = validate::principal(&request.principal)?;
        let until_ms = validate::time("not_after", request.not_after)?;
        // Software for AWS cannot renew its credential.
        let ttl_s = validate::number(
            "ttl_s",
            self.asked_ttl_s(request.ttl_s, until_ms),
            *TOKEN_TTL_S.end(),
            &TOKEN_TTL_S,
        )?;
        let (token, secret) = (random_uuid(&*self.entropy), access_key::generate(&*self.entropy));
        let mut account = Account(0);
        let mutation = Mutation {
            call,
            idempotency,
            action: Action::ManagePrincipals,
            on: AccessTarget::Cluster,
        };
        let done = self
            .mutations
            .run_or_wait(mutation, &mut |preparation| {
                let instance = preparation.state.instance(preparation.point.within(call)?);
                let instance = instance.ok_or_else(|| AccessTarget::Here.missing(call))?;
                account = Account::of_instance(&instance.name, instance.id.0);
                let secret =
                    self.key_use.with_wrapping(preparation.point, None, |keyspace, wrapping| {
                        AccessKeyWrapContext { keyspace_id: keyspace.0, token }
                            .seal(wrapping, &secret)
                    })?;
                Ok(Command::CreateToken(CreateToken {
                    token: TokenId(token),
                    principal: preparation.principal(&selector)?,
                    hash: [0; 32],
                    ttl_ms: ttl_s * 1_000,
                    bound_certificate: None,
                    access_key: Some(Box::new(AccessKey {
                        instance: instance.id,
                        account: account.0,
                        secret,
                    })),
                    max_ttl_ms: None,
                    until_ms,
                }))
            })
            .await?;
        let mut answer = v1::CreateAccessKeyAnswer {
            log_index: done.index,
            replayed: done.replayed,
            ..Default::default()
        };
        if let Effect::Waits { approval } = done.effect {
            answer.approval = approval.to_string();
        } else {
            let (made, record) = self.token_answer(call, done).await?;
            // The proposal of this very call may have been sent twice.
            answer.replayed = record.is_none_or(|it| it.id.0 != token);
            answer.token = made.token;
        }
        if !answer.replayed {
            answer.access_key_id = AccessKeyId { account, token }.to_string();
            answer.secret = String::from_utf8_lossy(secret.expose()).into_owned();
        }
        Ok(answer)
    }
}
