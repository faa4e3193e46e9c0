//! RPCs for API tokens and sessions. A token's secret is returned once; the cluster stores only its hash.

use super::AccessService;
use super::principals::listed_principal;
use crate::pagination::PageRequest;
use conclave_core::access::AccessLookup;
use conclave_core::access::login::{Login, LoginKind};
use conclave_core::access::model::TokenRecord;
use conclave_core::access::roles::Action;
use conclave_core::approvals::may_request;
use conclave_core::ids::TokenId;
use conclave_core::machine::command::{
    Command, CreateToken, RenewToken, RevokeToken, SignIn, SignOut,
};
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::Effect;
use conclave_core::state::State;
use conclave_crypto::identity::token;
use conclave_formats::Reason;
use conclave_formats::advice;
use conclave_formats::token::Token;
use conclave_proto::{rpc, v1};
use conclave_service::access::credential::{PresentedCredential, network};
use conclave_service::access::render;
use conclave_service::error::ApiError;
use conclave_service::limits::{
    AWS_LOGIN_TTL_DEFAULT_S, AWS_LOGIN_TTL_S, SESSION_MS, TOKEN_TTL_DEFAULT_S, TOKEN_TTL_S,
};
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{AppliedMutation, Mutation, unexpected_effect};
use conclave_service::request::principals::Reach;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector::RingSelector;
use conclave_service::request::validate;
use conclave_service::time::timestamp;

impl AccessService {
    pub(super) async fn create_token(
        &self,
        call: &CallContext,
        request: &v1::CreateTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreateToken>(request)?;
        self.create_token_with_limit(call, idempotency, request, None).await
    }

    pub(super) async fn create_limited_token(
        &self,
        call: &CallContext,
        request: &v1::CreateLimitedTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreateLimitedToken>(request)?;
        let v1::CreateLimitedTokenRequest {
            request_id,
            principal,
            ttl_s,
            bind_certificate_sha256,
            max_ttl_s,
            not_after,
        } = request.clone();
        if !TOKEN_TTL_S.contains(&max_ttl_s) {
            let (low, high) = (TOKEN_TTL_S.start(), TOKEN_TTL_S.end());
            return Err(ApiError::field(
                "max_ttl_s",
                format!("must be {low} to {high}; got {max_ttl_s}"),
            ));
        }
        let request = v1::CreateTokenRequest {
            request_id,
            principal,
            ttl_s,
            bind_certificate_sha256,
            not_after,
        };
        self.create_token_with_limit(call, idempotency, &request, Some(max_ttl_s)).await
    }

    /// Returns the lifetime that a request asks for: `ttl_s`, or else the time until its date.
    pub(super) fn asked_ttl_s(&self, ttl_s: u64, until_ms: Option<u64>) -> u64 {
        match until_ms {
            Some(until_ms) if ttl_s == 0 => {
                until_ms.saturating_sub(self.ctx.local().now.rights_ms()).div_ceil(1_000).max(1)
            }
            _ => ttl_s,
        }
    }

    async fn create_token_with_limit(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        request: &v1::CreateTokenRequest,
        max_ttl_s: Option<u64>,
    ) -> Result<v1::CreateTokenAnswer, ApiError> {
        let selector = validate::principal(&request.principal)?;
        let longest_s = max_ttl_s.unwrap_or(*TOKEN_TTL_S.end());
        let (default_s, allowed_s) =
            (TOKEN_TTL_DEFAULT_S.min(longest_s), *TOKEN_TTL_S.start()..=longest_s);
        let until_ms = validate::time("not_after", request.not_after)?;
        let ttl_s = validate::number(
            "ttl_s",
            self.asked_ttl_s(request.ttl_s, until_ms),
            default_s,
            &allowed_s,
        )?;
        let bound_certificate =
            validate::sha256("bind_certificate_sha256", &request.bind_certificate_sha256)?;
        let issued = token::issue(&*self.entropy);
        let id = TokenId(issued.token_id());
        let hash = token::hash(&issued);
        let mutation = Mutation {
            call,
            idempotency,
            action: Action::ManagePrincipals,
            on: AccessTarget::Cluster,
        };
        let done = self
            .mutations
            .run_or_wait(mutation, &mut |preparation| {
                Ok(Command::CreateToken(CreateToken {
                    token: id,
                    principal: preparation.principal(&selector)?,
                    hash,
                    ttl_ms: ttl_s * 1_000,
                    bound_certificate,
                    access_key: None,
                    max_ttl_ms: max_ttl_s.map(|it| it * 1_000),
                    until_ms,
                }))
            })
            .await?;
        self.issued(call, done, &issued).await
    }

    /// Issues a new secret for the caller's own token. Needs no approval, because it grants no new rights.
    pub(super) async fn renew_token(
        &self,
        call: &CallContext,
        request: &v1::RenewTokenRequest,
    ) -> Result<v1::CreateTokenAnswer, ApiError> {
        // A retry may reach a node of release 0.3.0, which compares requests without this field.
        let compared = v1::RenewTokenRequest { new_secret_sha256: Vec::new(), ..request.clone() };
        let idempotency = call.idempotency_key::<rpc::RenewToken>(&compared)?;
        let chosen = validate::sha256("new_secret_sha256", &request.new_secret_sha256)?;
        if chosen.is_some() && request.keep_secret {
            return Err(ApiError::field("keep_secret", "cannot be set with new_secret_sha256"));
        }
        if request.propose_secret && (chosen.is_some() || request.keep_secret) {
            let problem = "cannot be set with keep_secret or new_secret_sha256";
            return Err(ApiError::field("propose_secret", problem));
        }

        let mut ttl_s =
            validate::number("ttl_s", request.ttl_s, TOKEN_TTL_DEFAULT_S, &TOKEN_TTL_S)?;
        let PresentedCredential::Token(shown) = call.credential()? else {
            let message =
                "only tokens can be renewed, but the request was not authenticated with a token";
            let next = advice!["authenticate with the token to renew (", TokenFile, ")"];
            return Err(ApiError::new(Reason::Unauthenticated, message, next));
        };

        let issued = token::renew(shown.token_id, &*self.entropy);
        if request.propose_secret {
            self.ctx.fresh(call).await?.authenticate(call)?;
            let secret = issued.encode().to_string();
            return Ok(v1::CreateTokenAnswer { secret, ..Default::default() });
        }

        if request.ttl_s == 0 {
            self.ctx.fresh(call).await?;
            let record = State(&*self.ctx.replica().state()).token(TokenId(shown.token_id));
            ttl_s = record.and_then(|it| first_lifetime_ms(&it)).map_or(ttl_s, |ms| ms / 1_000);
        }

        let keeps_secret = request.keep_secret.then_some(true);
        let (id, shown, ttl_ms) = (TokenId(shown.token_id), shown.hash, ttl_s * 1_000);
        let hash = chosen.unwrap_or_else(|| token::hash(&issued));
        let signed =
            self.key_use.sign_renewal(id, if request.keep_secret { shown } else { hash }, ttl_ms);
        let command = Command::RenewToken(RenewToken { shown, hash, ttl_ms, keeps_secret, signed });
        let done = self.mutations.decide(call, idempotency, command).await?;
        self.issued(call, done, &issued).await
    }

    pub(super) async fn sign_in(
        &self,
        call: &CallContext,
        request: &v1::SignInRequest,
    ) -> Result<v1::CreateTokenAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::SignIn>(request)?;
        let longest_s = SESSION_MS / 1_000;
        let ttl_s = validate::number("ttl_s", request.ttl_s, longest_s, &(1..=longest_s))?;
        let shown = match call.credential()? {
            PresentedCredential::Token(shown) => Some(shown.hash),
            _ => None,
        };
        let certificate = call.peer.certificate.as_ref();
        let issued = token::issue(&*self.entropy);
        let command = Command::SignIn(SignIn {
            token: TokenId(issued.token_id()),
            hash: token::hash(&issued),
            ttl_ms: ttl_s * 1_000,
            bound_certificate: certificate.map(|certificate| certificate.sha256),
            network: network(&call.peer).filter(|_| certificate.is_none()),
            shown,
        });
        let done = self.mutations.decide(call, idempotency, command).await?;
        self.issued(call, done, &issued).await
    }

    pub(super) async fn log_in(
        &self,
        call: &CallContext,
        request: &v1::LogInRequest,
    ) -> Result<v1::LogInAnswer, ApiError> {
        let session_s = SESSION_MS / 1_000;
        let (kind, default_s, allowed_s) = match (request.child, request.aws_account.is_empty()) {
            (false, true) => (LoginKind::Session, session_s, 1..=session_s),
            (true, true) => (LoginKind::Child, session_s, 1..=session_s),
            (false, false) => (LoginKind::Aws, AWS_LOGIN_TTL_DEFAULT_S, AWS_LOGIN_TTL_S),
            (true, false) => {
                return Err(ApiError::field("child", "cannot be set together with aws_account"));
            }
        };
        let ttl_s = validate::number("ttl_s", request.ttl_s, default_s, &allowed_s)?;
        self.logins.issue(call, kind, &request.aws_account, ttl_s * 1_000).await
    }

    pub(super) async fn sign_out(
        &self,
        call: &CallContext,
        request: &v1::SignOutRequest,
    ) -> Result<v1::TokenAnswer, ApiError> {
        // Signing out works from any network, so a client that has changed networks can still end its session.
        call.leaves();
        let idempotency = call.idempotency_key::<rpc::SignOut>(request)?;
        let token = validate::token_id(&request.token_id)?;
        let command =
            SignOut { token, revokes_own_token: request.revoke_own_token.then_some(true) };
        let done = self.mutations.decide(call, idempotency, Command::SignOut(command)).await?;
        Ok(v1::TokenAnswer { token: None, log_index: done.index, replayed: done.replayed })
    }

    pub(super) async fn get_caller(
        &self,
        call: &CallContext,
        _: &v1::GetCallerRequest,
    ) -> Result<v1::CallerAnswer, ApiError> {
        let point = self.ctx.fresh(call).await?;
        let who = point.authenticate(call)?;
        let Caller::Principal { principal, credential } = who.caller() else {
            let message = "the certificate identifies an operator, not a principal";
            return Err(ApiError::new(
                Reason::Unauthenticated,
                message,
                advice!["authenticate with a token (", TokenFile, ")"],
            ));
        };
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let token_of = |credential: &CredentialRef| {
            if let CredentialRef::Token(id) | CredentialRef::AccessKey(id) = credential {
                state.token(*id)
            } else {
                None
            }
        };
        let expiry = |credential: &CredentialRef| match credential {
            CredentialRef::Subject { expires_at_ms, .. } => Some(*expires_at_ms),
            CredentialRef::Login(login) => Some(login.expires_at_ms),
            _ => token_of(credential)?.expires_at_ms,
        };
        let token = token_of(credential);
        let origin = token.as_ref().and_then(|it| expiry(&it.session.as_ref()?.begun_with));
        let home_ring = point.place(call, &state, AccessTarget::Ring(&RingSelector::Home));
        let may_create_keys = home_ring.is_some_and(|ring| {
            may_request(&*point.view, &who, Action::CreateKey, ring, point.now.rights_ms()).is_ok()
        });

        Ok(v1::CallerAnswer {
            may_create_keys: Some(may_create_keys),
            renew_after_ms: token
                .as_ref()
                .and_then(renewal_due_ms)
                .map(|due_ms| due_ms.saturating_sub(point.now.rights_ms())),
            principal: conclave_service::keys::render::name_of(&point.view, *principal),
            principal_id: principal.to_string(),
            home_instance_id: state
                .principal(*principal)
                .and_then(|it| it.home_instance)
                .map(|id| id.to_string())
                .unwrap_or_default(),
            token: match who.login() {
                Some(login) => Some(render::login(&point.view, *principal, login)),
                None => token.map(|it| render::token(&state, &it)),
            },
            feature_level: point.view.feature_level(),
            expires_at: expiry(credential).into_iter().chain(origin).min().map(timestamp),
        })
    }

    /// Builds the response for a newly issued token. The secret is not stored, so only this call can return it.
    async fn issued(
        &self,
        call: &CallContext,
        done: AppliedMutation,
        issued: &Token,
    ) -> Result<v1::CreateTokenAnswer, ApiError> {
        if let Effect::Waits { approval } = done.effect {
            // The secret is returned now, but becomes valid only once the request is approved.
            let secret = if done.replayed { String::new() } else { issued.encode().to_string() };
            return Ok(v1::CreateTokenAnswer {
                secret,
                token: None,
                log_index: done.index,
                replayed: done.replayed,
                approval: approval.to_string(),
            });
        }
        let hash = token::hash(issued);
        let (answer, record) = self.token_answer(call, done).await?;
        // Return the secret only if this call created the token. On a retry, the stored hash is of an earlier secret.
        let is_this_one = record.is_some_and(|it| it.hash == hash);
        Ok(v1::CreateTokenAnswer {
            secret: if is_this_one { issued.encode().to_string() } else { String::new() },
            token: answer.token,
            log_index: answer.log_index,
            replayed: answer.replayed && !is_this_one,
            approval: String::new(),
        })
    }

    pub(super) async fn revoke_token(
        &self,
        call: &CallContext,
        request: &v1::RevokeTokenRequest,
    ) -> Result<v1::TokenAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RevokeToken>(request)?;
        let token = validate::token_id(&request.token_id)?;
        let mutation = Mutation {
            call,
            idempotency,
            action: Action::ManagePrincipals,
            on: AccessTarget::Cluster,
        };
        let done = self
            .mutations
            .run(mutation, &mut |_| Ok(Command::RevokeToken(RevokeToken { token })))
            .await?;
        if Login::is_id(token) {
            // Nothing else is stored about a login.
            let token = Some(ended(token));
            return Ok(v1::TokenAnswer { token, log_index: done.index, replayed: done.replayed });
        }
        Ok(self.token_answer(call, done).await?.0)
    }

    pub(super) async fn list_tokens(
        &self,
        call: &CallContext,
        request: &v1::ListTokensRequest,
    ) -> Result<v1::ListTokensAnswer, ApiError> {
        let of = match request.principal.as_str() {
            "" => None,
            name => Some(validate::principal(name)?),
        };
        let page = PageRequest::new(request.limit, request.cursor)?;
        let point = self.ctx.fresh(call).await?;
        let reach = point.instances_with(call, Action::ListAccess)?;
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        let of = of.map(|named| listed_principal(call, &point, &state, &named)).transpose()?;
        let wanted: Vec<_> = match (of, &reach) {
            (Some(of), _) => point.view.tokens_of(of).collect(),
            (None, Reach::Cluster) => point.view.tokens().collect(),
            (None, teams) => {
                let services = teams.principals(&state, &point.view);
                services.flat_map(|it| point.view.tokens_of(it.id)).collect()
            }
        };
        let wanted = wanted.into_iter().filter(|token| {
            reach.includes(point.view.principal(token.principal).and_then(|it| it.instance))
        });
        let (tokens, next_cursor) = page.select(wanted, |token| token.id.0);
        let tokens = tokens.into_iter().map(|token| render::token(&state, token)).collect();
        Ok(v1::ListTokensAnswer { tokens, next_cursor })
    }

    /// Builds the response to a change of a token, and returns its record unless that has been deleted since.
    pub(super) async fn token_answer(
        &self,
        call: &CallContext,
        done: AppliedMutation,
    ) -> Result<(v1::TokenAnswer, Option<TokenRecord>), ApiError> {
        let Effect::Token { token, .. } = done.effect else { return Err(unexpected_effect()) };
        let snapshot = self.ctx.state_at(done.index, &call.deadline).await?;
        let state = State(&*snapshot);

        // A session is deleted as soon as it ends. A retry must still learn that its change took effect.
        let record = state.token(token);
        let shown = record.as_ref().map_or_else(|| ended(token), |it| render::token(&state, it));
        let answer =
            v1::TokenAnswer { token: Some(shown), log_index: done.index, replayed: done.replayed };
        Ok((answer, record))
    }
}

/// Describes a token that no longer works and has no record.
fn ended(token: TokenId) -> v1::Token {
    v1::Token { id: token.to_string(), revoked: true, ..Default::default() }
}

/// Returns when half of a token's lifetime remains, or `None` if no renewal can extend the token.
fn renewal_due_ms(token: &TokenRecord) -> Option<u64> {
    let expiry_ms = token.expires_at_ms?;
    let is_renewable = token.is_api_token() && expiry_ms < token.latest_expiry_ms();
    is_renewable.then_some(expiry_ms - first_lifetime_ms(token)? / 2)
}

/// Returns how long a token's secret was valid when it was issued.
fn first_lifetime_ms(token: &TokenRecord) -> Option<u64> {
    let issued_ms = token.former.map_or(token.created_at_ms, |former| former.replaced_ms);
    token.extended_from_ms.or(token.expires_at_ms)?.checked_sub(issued_ms)
}
