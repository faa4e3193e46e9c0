//! The options with which `conclave instance update` hands an instance to a team.

use crate::access::public_credentials;
use crate::error::CliError;
use clap::Args;
use conclave_client::v1;
use conclave_core::access::roles::Role;
use std::path::PathBuf;

pub(super) const FLAGS: [&str; 4] =
    ["lead", "lead_principal", "login_prefix", "remove_login_prefix"];

/// With these roles, two leads run their instance and approve for each other. Neither role uses a key.
const ROLES_OF_LEAD: [Role; 2] = [Role::Administrator, Role::KeyAdmin];

#[derive(Debug, Args)]
pub(super) struct TeamArgs {
    /// Create a lead of the team from the file that they have made with `conclave principal prepare`. A lead has the roles
    /// Administrator and KeyAdmin in the instance. Can be repeated
    #[arg(long, value_name = "FILE")]
    lead: Vec<PathBuf>,
    /// Make an existing principal a lead. Can be repeated
    #[arg(long, value_name = "NAME")]
    lead_principal: Vec<String>,
    /// Let the team link the logins that start with this to its services, such as k8s:system:serviceaccount:shop: or
    /// conclave://CLUSTER/principal/shop-. Can be repeated
    #[arg(long, value_name = "PREFIX")]
    login_prefix: Vec<String>,
    /// Take a login prefix away, with the logins that the team has linked under it. Can be repeated
    #[arg(long, value_name = "PREFIX")]
    remove_login_prefix: Vec<String>,
}

impl TeamArgs {
    pub(super) fn is_given(&self) -> bool {
        let lists = [&self.lead_principal, &self.login_prefix, &self.remove_login_prefix];
        !self.lead.is_empty() || lists.iter().any(|list| !list.is_empty())
    }

    pub(super) fn request(
        self,
        request_id: String,
        instance: &str,
    ) -> Result<v1::OnboardTeamRequest, CliError> {
        let in_instance = |role: Role| v1::OnboardingRole {
            role: role.to_string(),
            scope: format!("instance:{instance}"),
            restriction: None,
        };
        let lead = |name| v1::OnboardPrincipalRequest {
            name,
            roles: ROLES_OF_LEAD.map(in_instance).into(),
            ..Default::default()
        };

        let mut people = Vec::new();
        for path in &self.lead {
            let newcomer = public_credentials::read(path)?;
            people.push(v1::OnboardPrincipalRequest {
                signing_key: newcomer.signing_key.map(|key| key.to_bytes()).unwrap_or_default(),
                token_sha256: newcomer.token_hash.to_vec(),
                ..lead(newcomer.name)
            });
        }
        let existing = |name| v1::OnboardPrincipalRequest { allow_existing: true, ..lead(name) };
        people.extend(self.lead_principal.into_iter().map(existing));

        Ok(v1::OnboardTeamRequest {
            request_id,
            instance: instance.to_owned(),
            people,
            add_login_prefixes: self.login_prefix,
            remove_login_prefixes: self.remove_login_prefix,
        })
    }
}
