//! `conclave principal create`.

use std::path::PathBuf;

use clap::Args;
use conclave_client::{Client, Error, Reason, v1};

use super::{binding_scope, prepared_token, public_credentials, signing_key_file};
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::expiry::{Lifetime, read_lifetime};
use crate::io::{output, output_file};
use crate::options::contradiction;

/// Arguments of `principal create`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("new_token").args(["credentials", "token_out"]))]
pub struct CreateArgs {
    /// Name of the principal: 1 to 64 characters from a-z 0-9 . _ @ -. INSTANCE/NAME is a service of that instance, which
    /// is all that the Administrator of an instance can create
    name: String,
    /// Let client certificates with this subject alternative name (SAN) authenticate as the principal. The URI has
    /// the form `conclave://CLUSTER/principal/NAME`
    #[arg(long, value_name = "URI", default_value = "", hide_default_value = true)]
    cert_san: String,
    /// Email address for notifications: state changes of keys on which the principal has a role, and approval
    /// requests
    #[arg(long, value_name = "ADDRESS", default_value = "", hide_default_value = true)]
    email: String,
    /// Grant a role in the scope after the @, as in Reader@ring:billing. Without a scope, the role applies in the instance
    /// of --instance, or else on the cluster. Can be repeated
    #[arg(long = "role", value_name = "ROLE[@SCOPE]", value_parser = parse_role)]
    roles: Vec<v1::OnboardingRole>,
    /// Add the principal to a group. Can be repeated
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,
    /// Key ring into which the principal's new keys go
    #[arg(long, value_name = "RING", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    home_ring: Option<String>,
    /// File with the public credentials that the newcomer has made with `conclave principal prepare`
    #[arg(long, value_name = "FILE", conflicts_with = "signing_key")]
    credentials: Option<PathBuf>,
    /// Let JWTs authenticate as the principal. Give the issuer's name and the JWTs' `sub` claim, such as corp:mary
    #[arg(long, value_name = "ISSUER:SUB", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    jwt_sub: Option<String>,
    /// File with the public key that verifies the principal's signed approvals: Ed25519 or P-256, also on a security
    /// key, as OpenSSH (.pub), PEM, DER or JWK
    #[arg(long, value_name = "FILE")]
    signing_key: Option<PathBuf>,
    /// Create a token, and write it to this file (mode 0600). A repeated command keeps the token in that file
    #[arg(long, value_name = "FILE")]
    token_out: Option<PathBuf>,
    /// When the token expires: a duration such as 90d, or a time such as 2027-03-01 [default: 30d]
    #[arg(long = "expires", value_name = "WHEN", value_parser = read_lifetime, requires = "new_token")]
    ttl: Option<Lifetime>,
}

pub(super) async fn run(
    mut args: CreateArgs,
    globals: &GlobalArgs,
    client: &Client,
) -> Result<v1::PrincipalAnswer, CliError> {
    let request_id = globals.request_id();

    // One change needs no `OnboardPrincipal`, which would add an audit record of its own.
    if args.is_bare() {
        let CreateArgs { name, cert_san, email, .. } = args;
        let request = v1::CreatePrincipalRequest { request_id, name, cert_san, email };
        return Ok(client.create_principal(request).await?);
    }

    for granted in &mut args.roles {
        if granted.scope.is_empty() {
            granted.scope = binding_scope::for_grant(&granted.role, None, globals)?;
        } else {
            contradiction::check_scope(&granted.scope, globals).await?;
        }
    }

    let mut request = args.request(request_id)?;
    let Some(path) = &args.token_out else { return Ok(client.onboard_principal(request).await?) };

    // The file comes first, so that no failure can lose the secret of a valid token.
    let token = prepared_token::save_or_reuse(path)?;
    request.token_sha256 = token.hash.to_vec();
    let answer = client.onboard_principal(request).await;

    match &answer {
        Err(error) if error.reason == Reason::ApprovalRequired => output::note(&format!(
            "The token is in {}; it will work once the request is approved",
            path.display()
        )),
        Err(error) if token.is_new_file && was_refused(error) => {
            std::fs::remove_file(output_file::follow_links(path)).ok();
        }
        _ => {}
    }
    Ok(answer?)
}

impl CreateArgs {
    /// Whether the principal gets roles, directly or through a group.
    pub(super) fn grants_roles(&self) -> bool {
        !self.roles.is_empty() || !self.groups.is_empty()
    }

    fn is_bare(&self) -> bool {
        let files = [&self.credentials, &self.signing_key, &self.token_out];
        !self.grants_roles()
            && self.home_ring.is_none()
            && self.jwt_sub.is_none()
            && files.iter().all(|file| file.is_none())
    }

    fn request(&self, request_id: String) -> Result<v1::OnboardPrincipalRequest, CliError> {
        let prepared = self.credentials.as_deref().map(public_credentials::read).transpose()?;
        if let Some(other) = prepared.as_ref().filter(|newcomer| newcomer.name != self.name) {
            let problem =
                format!("these credentials were prepared for {}, not {}", other.name, self.name);
            return Err(CliError::usage(problem, "correct the name or --credentials"));
        }

        let signing_key = match &self.signing_key {
            Some(path) => Some(signing_key_file::public_key(path)?),
            None => prepared.as_ref().and_then(|newcomer| newcomer.signing_key.clone()),
        };

        Ok(v1::OnboardPrincipalRequest {
            request_id,
            name: self.name.clone(),
            email: self.email.clone(),
            cert_san: self.cert_san.clone(),
            jwt_subject: self.jwt_sub.clone().unwrap_or_default(),
            signing_key: signing_key.map(|key| key.to_bytes()).unwrap_or_default(),
            token_sha256: prepared.map(|newcomer| newcomer.token_hash.to_vec()).unwrap_or_default(),
            token_ttl_s: self.ttl.map_or(0, Lifetime::ttl_s),
            token_not_after: self.ttl.and_then(|ttl| ttl.until),
            groups: self.groups.clone(),
            home_ring: self.home_ring.clone().unwrap_or_default(),
            roles: self.roles.clone(),
            ..Default::default()
        })
    }
}

/// Whether the call has certainly had no effect.
fn was_refused(error: &Error) -> bool {
    matches!(
        error.reason,
        Reason::InvalidArgument
            | Reason::Unauthenticated
            | Reason::PermissionDenied
            | Reason::NotFound
            | Reason::AlreadyExists
            | Reason::FeatureLevel
    )
}

/// Leaves the scope empty if the text has none.
fn parse_role(text: &str) -> Result<v1::OnboardingRole, &'static str> {
    let (role, scope) = text.split_once('@').unwrap_or((text, ""));
    // An empty scope means the cluster, which an unset shell variable must not grant.
    if role.is_empty() || text.ends_with('@') {
        return Err("expected ROLE or ROLE@SCOPE, such as Reader@instance:shop");
    }
    Ok(v1::OnboardingRole { role: role.to_owned(), scope: scope.to_owned(), restriction: None })
}
