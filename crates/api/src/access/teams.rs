//! The RPC that onboards a team.

use super::AccessService;
use super::onboarding::{check_count, resolved};
use conclave_core::access::roles::Action;
use conclave_core::access::subject_patterns;
use conclave_core::limits::{CERTIFICATE_URI_BYTES, LOGIN_PREFIXES, PEOPLE_PER_ONBOARDING};
use conclave_core::machine::command::{Command, OnboardTeam};
use conclave_core::machine::outcome::{ObjectKind, Refusal};
use conclave_proto::{rpc, v1};
use conclave_service::config::ApiConfig;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::Mutation;
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::{selector, validate};
use std::collections::BTreeSet;

const ADDED: &str = "add_login_prefixes";
const REMOVED: &str = "remove_login_prefixes";

impl AccessService {
    pub(super) async fn onboard_team(
        &self,
        call: &CallContext,
        request: &v1::OnboardTeamRequest,
    ) -> Result<v1::OnboardTeamAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::OnboardTeam>(request)?;
        let selector = selector::instance("instance", &request.instance)?;
        check_count("people", request.people.len(), PEOPLE_PER_ONBOARDING)?;
        let people = request.people.iter().map(|person| self.unresolved(person));
        let people = people.collect::<Result<Vec<_>, _>>()?;
        let add_prefixes = prefixes(ADDED, &request.add_login_prefixes, &self.ctx.config)?;
        let remove_prefixes = prefixes(REMOVED, &request.remove_login_prefixes, &self.ctx.config)?;
        if !add_prefixes.is_disjoint(&remove_prefixes) {
            return Err(ApiError::field(REMOVED, format!("has a prefix of {ADDED}")));
        }

        // The command leaves out what the people have already, which a stale state would get wrong.
        let point = self.ctx.fresh(call).await?;
        let (action, on) = (Action::ManagePrincipals, AccessTarget::Cluster);
        point.judge(call, action)?;

        let mutation = Mutation { call, idempotency, action, on };
        let done = self
            .mutations
            .run(mutation, &mut |preparation| {
                let mut issuers = add_prefixes.iter().filter_map(|prefix| issuer_of(prefix));
                if issuers.any(|name| preparation.state.issuer(name).is_none()) {
                    return Err(Refusal::NotFound { what: ObjectKind::Issuer }.into());
                }
                let people = request.people.iter().zip(&people);
                let people = people.map(|(given, person)| resolved(preparation, given, person));
                Ok(Command::OnboardTeam(OnboardTeam {
                    instance: preparation.instance(&selector)?,
                    people: people.collect::<Result<_, _>>()?,
                    add_prefixes: add_prefixes.clone(),
                    remove_prefixes: remove_prefixes.clone(),
                }))
            })
            .await?;
        Ok(v1::OnboardTeamAnswer { log_index: done.index, replayed: done.replayed })
    }
}

/// Validates login prefixes. Each ends in a separator, or that of `shop` would also cover the logins of `shop2`.
pub(crate) fn prefixes(
    field: &str,
    given: &[String],
    config: &ApiConfig,
) -> Result<BTreeSet<String>, ApiError> {
    check_count(field, given.len(), LOGIN_PREFIXES)?;
    let is_valid = |prefix: &String| match issuer_of(prefix) {
        Some(_) => {
            subject_patterns::check_prefix(prefix).is_ok() && !prefix.contains(char::is_control)
        }
        None => prefix.ends_with(['.', '-', '_']) && validate::cert_san(prefix, config).is_ok(),
    };

    if !given.iter().all(|prefix| prefix.len() <= CERTIFICATE_URI_BYTES && is_valid(prefix)) {
        let cluster = &config.cluster_name;
        let allowed = format!(
            "expected ISSUER:START that ends in : or /, or conclave://{cluster}/principal/START that ends in . - or _"
        );
        return Err(ApiError::field(field, allowed));
    }
    Ok(given.iter().cloned().collect())
}

pub(crate) fn issuer_of(prefix: &str) -> Option<&str> {
    prefix.split_once(':').filter(|(_, start)| !start.starts_with("//")).map(|(issuer, _)| issuer)
}
