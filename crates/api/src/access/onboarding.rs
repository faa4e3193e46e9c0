//! The RPC that onboards a principal in one command.

use super::{AccessService, parse_credentials, parse_restriction};
use crate::events::parse;
use conclave_core::access::credentials::{Credential, pin_id};
use conclave_core::access::last_use::Validity;
use conclave_core::access::model::PrincipalRecord;
use conclave_core::access::onboarding::{NewHome, NewRole, NewToken, Newcomer};
use conclave_core::access::pins::{CertificateOrigin, DescribedPin, PinDetails};
use conclave_core::access::roles::Action;
use conclave_core::limits::{GROUPS_PER_PRINCIPAL, ROLES_PER_ONBOARDING};
use conclave_core::machine::command::{Command, Grant, OnboardPrincipal, Subject};
use conclave_core::ports::platform::random_uuid;
use conclave_proto::v1::add_credential_request::Credential as GivenCredential;
use conclave_proto::{rpc, v1};
use conclave_service::config::ApiConfig;
use conclave_service::error::ApiError;
use conclave_service::limits::{TOKEN_TTL_DEFAULT_S, TOKEN_TTL_S};
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::PrepareContext;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector::{self, RingSelector, ScopeSelector};
use conclave_service::request::validate;

impl AccessService {
    pub(super) async fn onboard_principal(
        &self,
        call: &CallContext,
        request: &v1::OnboardPrincipalRequest,
    ) -> Result<v1::PrincipalAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::OnboardPrincipal>(request)?;
        let unresolved = self.unresolved(request)?;
        let mut prepare = |preparation: &PrepareContext<'_>| {
            Ok(Command::OnboardPrincipal(resolved(preparation, request, &unresolved)?))
        };

        // The command leaves out what the principal has already, which a stale state would get wrong.
        call.credential()?;
        self.ctx.fresh(call).await?;
        self.change_principal(call, idempotency, Some(unresolved.principal_id()), &mut prepare)
            .await
    }

    /// Validates the parts of an onboarding that need no state.
    pub(super) fn unresolved(
        &self,
        request: &v1::OnboardPrincipalRequest,
    ) -> Result<OnboardPrincipal, ApiError> {
        validate::principal_or_service_name(&request.name)?;
        check_count("groups", request.groups.len(), GROUPS_PER_PRINCIPAL)?;
        check_count("roles", request.roles.len(), ROLES_PER_ONBOARDING)?;

        let mail = parse::optional_mail(&request.email)?;
        let groups = request.groups.iter().map(|group| validate::group(group));
        Ok(OnboardPrincipal {
            seed: random_uuid(&*self.entropy),
            principal: Newcomer::New { name: request.name.clone(), mail },
            credentials: credentials(request, &self.ctx.config)?,
            token: token(self, request)?,
            groups: groups.collect::<Result<_, _>>()?,
            home: None,
            roles: Vec::new(),
            pin: pin(request)?.map(Box::new),
        })
    }
}

/// Completes an onboarding from the state.
pub(super) fn resolved(
    preparation: &PrepareContext<'_>,
    request: &v1::OnboardPrincipalRequest,
    unresolved: &OnboardPrincipal,
) -> Result<OnboardPrincipal, ApiError> {
    let name = preparation.point.name_of_new_principal(preparation.call, &request.name)?;
    let mail = parse::optional_mail(&request.email)?;
    let mut whole = OnboardPrincipal {
        principal: Newcomer::New { name: name.clone(), mail: mail.clone() },
        home: home(preparation, request)?,
        ..unresolved.clone()
    };

    // A service's roles are in its instance, whichever one the call selects.
    let of_service = name.split_once('/').map(|(instance, _)| format!("instance:{instance}"));
    for given in &request.roles {
        let scope = of_service.as_ref().filter(|_| given.scope.is_empty()).unwrap_or(&given.scope);
        let role = role(preparation, given, scope, whole.home.as_ref())?;
        if !whole.roles.contains(&role) {
            whole.roles.push(role);
        }
    }

    let existing = preparation.state.principal_named(&name);
    let rest = existing
        .and_then(|id| preparation.state.principal(id))
        .filter(|found| !found.disabled && (mail.is_none() || found.mail == mail))
        .map(|found| remainder(preparation, whole.clone(), &found))
        .filter(|rest| request.allow_existing || !rest.gives_access());
    Ok(rest.unwrap_or(whole))
}

pub(super) fn check_count(field: &str, count: usize, limit: usize) -> Result<(), ApiError> {
    if count > limit {
        return Err(ApiError::field(field, format!("at most {limit} are allowed; got {count}")));
    }
    Ok(())
}

fn credentials(
    request: &v1::OnboardPrincipalRequest,
    config: &ApiConfig,
) -> Result<Vec<Credential>, ApiError> {
    let v1::OnboardPrincipalRequest { cert_san, jwt_subject, signing_key, cert_sha256, .. } =
        request.clone();
    let given = [
        (!cert_san.is_empty()).then_some(GivenCredential::CertSan(cert_san)),
        (!jwt_subject.is_empty()).then_some(GivenCredential::JwtSubject(jwt_subject)),
        (!signing_key.is_empty()).then_some(GivenCredential::SigningKey(signing_key)),
        (!cert_sha256.is_empty()).then_some(GivenCredential::CertSha256(cert_sha256)),
    ];

    given.iter().flatten().map(|one| parse_credentials::credential(Some(one), config)).collect()
}

fn pin(request: &v1::OnboardPrincipalRequest) -> Result<Option<DescribedPin>, ApiError> {
    let Some(given) = &request.cert_details else { return Ok(None) };
    let invalid = |problem: &str| ApiError::field("cert_details", problem);

    let sha256 = validate::sha256("cert_sha256", &request.cert_sha256)?;
    let sha256 = sha256.ok_or_else(|| invalid("requires cert_sha256"))?;

    let first_ms = validate::time("cert_details.not_before", given.not_before)?;
    let last_ms = validate::time("cert_details.not_after", given.not_after)?;
    let period = first_ms.zip(last_ms).filter(|(first_ms, last_ms)| first_ms <= last_ms);
    let (since_ms, last_ms) =
        period.ok_or_else(|| invalid("requires not_before, and a not_after that is no earlier"))?;

    let origin = CertificateOrigin::ALL.into_iter().find(|known| known.as_str() == given.origin);
    let origin = origin.ok_or_else(|| invalid("origin must be client, csr, self-signed or ca"))?;

    let port = u16::try_from(given.port).map_err(|_| invalid("port must be at most 65535"))?;
    let port = (port != 0).then_some(port);

    // A certificate is valid throughout its last second.
    let validity = Validity { since_ms, until_ms: last_ms.saturating_add(1_000) };
    Ok(Some(DescribedPin {
        sha256,
        details: PinDetails { validity, origin, is_rsa: given.rsa, port },
    }))
}

fn token(
    service: &AccessService,
    request: &v1::OnboardPrincipalRequest,
) -> Result<Option<NewToken>, ApiError> {
    let hash = validate::sha256("token_sha256", &request.token_sha256)?;
    if hash.is_none() && request.token_ttl_s != 0 {
        return Err(ApiError::field("token_ttl_s", "requires token_sha256"));
    }

    let until_ms = validate::time("token_not_after", request.token_not_after)?;
    let ttl_s = service.asked_ttl_s(request.token_ttl_s, until_ms);
    let ttl_s = validate::number("token_ttl_s", ttl_s, TOKEN_TTL_DEFAULT_S, &TOKEN_TTL_S)?;
    Ok(hash.map(|hash| NewToken { hash, ttl_ms: ttl_s * 1_000, until_ms }))
}

fn home(
    preparation: &PrepareContext<'_>,
    request: &v1::OnboardPrincipalRequest,
) -> Result<Option<NewHome>, ApiError> {
    if request.home_ring.is_empty() {
        if request.create_home_ring {
            return Err(ApiError::field("create_home_ring", "requires home_ring"));
        }
        return Ok(None);
    }

    let selector = selector::ring(&request.home_ring)?;
    if let (named, RingSelector::Name(name)) = selector.split()
        && request.create_home_ring
        && preparation.ring(&selector).is_err()
    {
        authorize(preparation, Action::ManageRings, AccessTarget::instance_or_here(named))?;
        return Ok(Some(NewHome::New(
            preparation.point.within_named(preparation.call, named)?,
            name.clone(),
        )));
    }

    authorize(preparation, Action::BindRole, AccessTarget::Ring(&selector))?;
    let (instance, ring) = preparation.ring(&selector)?;
    Ok(Some(NewHome::Existing(instance, ring)))
}

fn role(
    preparation: &PrepareContext<'_>,
    given: &v1::OnboardingRole,
    scope: &str,
    home: Option<&NewHome>,
) -> Result<NewRole, ApiError> {
    let role = validate::role(&given.role)?;
    let restriction = given.restriction.as_ref();
    let restriction = restriction.map(|limits| parse_restriction::restriction(Some(limits), role));
    let restriction = restriction.transpose()?.map(Box::new);

    let selector = preparation.point.scope_of_grant(preparation.call, role, scope)?;
    if is_new_home(preparation, &selector, home) {
        return Ok(NewRole { role, scope: None, restriction });
    }

    authorize(preparation, Action::BindRole, AccessTarget::Scope(&selector))?;
    Ok(NewRole { role, scope: Some(preparation.scope(&selector)?), restriction })
}

fn is_new_home(
    preparation: &PrepareContext<'_>,
    scope: &ScopeSelector,
    home: Option<&NewHome>,
) -> bool {
    let Some(NewHome::New(instance, name)) = home else { return false };
    let ScopeSelector::Ring(ring) = scope else { return false };
    let (named, RingSelector::Name(ring)) = ring.split() else { return false };

    ring == name && preparation.point.instance_of_name(preparation.call, named) == Some(*instance)
}

/// Makes the checks of a part's own call. The state machine repeats the permission, but cannot check an instance's networks.
fn authorize(
    preparation: &PrepareContext<'_>,
    action: Action,
    on: AccessTarget<'_>,
) -> Result<(), ApiError> {
    preparation.point.authorize_on(preparation.call, action, &preparation.state, on).map(drop)
}

/// Returns the parts of an onboarding that an existing principal lacks.
fn remainder(
    preparation: &PrepareContext<'_>,
    mut onboarding: OnboardPrincipal,
    principal: &PrincipalRecord,
) -> OnboardPrincipal {
    let state = &preparation.state;
    let has_token = |new: &mut NewToken| {
        let found = state.token(new.id());
        found.is_some_and(|token| token.principal == principal.id && token.over_ms.is_none())
    };
    let has_home = |new: &mut NewHome| match *new {
        NewHome::Existing(instance, ring) => {
            principal.home_ring(instance) == Some(ring) && principal.home_instance.is_some()
        }
        NewHome::New(..) => false,
    };
    let has_role = |new: &NewRole| {
        let subject = Subject::Principal(principal.id);
        let grant = new.scope.map(|scope| Grant { role: new.role, subject, scope, source: None });
        let found = grant.and_then(|grant| state.binding(&grant));
        found.is_some_and(|bound| bound.until_ms.is_none() && bound.restriction == new.restriction)
    };

    onboarding.principal = Newcomer::Existing(principal.id);
    onboarding.credentials.retain(|new| principal.credentials().all(|held| held != *new));
    onboarding
        .pin
        .take_if(|pin| !pin.details.replaces(principal.pin_details(&pin_id(&pin.sha256))));
    onboarding.token.take_if(has_token);
    onboarding.groups.retain(|group| !principal.groups.contains(group));
    onboarding.home.take_if(has_home);
    onboarding.roles.retain(|new| !has_role(new));
    onboarding
}
