//! `conclave principal …`.

use super::{
    bindings, create_principal, held_roles, home_ring, public_credentials, signing_key_file,
};
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::value_formats::{text_json, time_json, time_text};
use crate::io::{pagination, table};
use conclave_client::v1::add_credential_request::Credential;
use conclave_client::{Client, Error, v1};
use conclave_formats::access_key::AccessKeyId;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

/// Page size for listing principals.
const PAGE: u32 = 1000;

/// Verbs of `principal`. A principal is given by name or id.
#[derive(Debug, Subcommand)]
pub enum PrincipalSubcommand {
    /// Create a principal, optionally with its credentials, groups and roles
    ///
    /// All parts take effect together, and need only one approval request.
    Create(Box<create_principal::CreateArgs>),
    /// Make your own token before you have a principal, so that nobody else ever holds it
    ///
    /// This command needs no cluster. The token works once an Administrator has passed your public credentials to
    /// `conclave principal create`, or custodians have passed them to `conclave operator recover start`.
    Prepare(public_credentials::PrepareArgs),
    /// Change a principal's groups, its email address, or the home ring into which its new keys go
    ///
    /// Vault and AWS clients cannot name a key ring when they create a key. If such a client has a role on only one
    /// ring, make that ring its home ring. A principal has at most one home ring in each instance. Setting a home ring
    /// grants no role.
    #[command(group = clap::ArgGroup::new("change").required(true).args(["add_group", "remove_group", "email", "home_ring", "no_home_ring"]))]
    #[command(override_usage = "conclave principal update [OPTIONS] <NAME>")]
    Update {
        /// Name or ID
        name: String,
        /// Add the principal to this group
        #[arg(long, value_name = "GROUP")]
        add_group: Option<String>,
        /// Remove the principal from this group
        #[arg(long, value_name = "GROUP")]
        remove_group: Option<String>,
        /// Email address; an empty string stops email notifications
        #[arg(long, value_name = "ADDRESS")]
        email: Option<String>,
        /// Make this key ring of the selected instance the home ring
        #[arg(long, value_name = "RING", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        home_ring: Option<String>,
        /// Remove the home ring, so that new keys go into the key ring `default`
        #[arg(long)]
        no_home_ring: bool,
    },
    /// List principals
    List {
        /// Show only the members of this group
        #[arg(long, value_name = "NAME")]
        group: Option<String>,
    },
    /// Show a principal with its groups, its roles, and its credentials with their last use
    Show(PrincipalNameArg),
    /// Disable a principal, so that all of its credentials are rejected
    ///
    /// `principal resume` undoes this, except for an approver, who stays disabled.
    Disable {
        /// Name or ID
        name: String,
    },
    /// Suspend another principal, so that its roles count only for approvals
    ///
    /// A suspended principal can use no key and change nothing, but it can still log in, approve and reject. Under the
    /// preset dual-control, any cluster-wide approver can suspend another approver or an Administrator at once.
    Suspend(PrincipalNameArg),
    /// End the suspension of a principal, or enable a disabled one with the credentials that it had
    ///
    /// Under the preset dual-control, this needs approval. Any cluster-wide approver can request it, even a suspended one.
    #[command(visible_alias = "enable")]
    Resume(PrincipalNameArg),
    /// Add and revoke the credentials with which a principal authenticates or signs
    #[command(subcommand)]
    Credential(CredentialSubcommand),
}

/// The principal that a command acts on.
#[derive(Debug, Args)]
pub struct PrincipalNameArg {
    /// Name or ID
    name: String,
}

/// Verbs of `principal credential`.
#[derive(Debug, Subcommand)]
pub enum CredentialSubcommand {
    /// Add a client certificate, a JWT subject or an approval signing key
    ///
    /// To give the principal a token, use `conclave token create`.
    Add(AddCredentialArgs),
    /// Revoke a credential immediately
    Revoke {
        /// ID of the credential, from `principal show`
        credential_id: String,
    },
}

/// Arguments of `principal credential add`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("credential").required(true).args(["cert_san", "jwt_sub", "signing_key"]))]
pub struct AddCredentialArgs {
    /// Name or ID of the principal
    name: String,
    /// Let client certificates with this subject alternative name (SAN) authenticate as the principal. The URI has
    /// the form `conclave://CLUSTER/principal/NAME`
    #[arg(long, value_name = "URI")]
    cert_san: Option<String>,
    /// Let JWTs authenticate as the principal. Give the issuer's name and the JWTs' `sub` claim, such as corp:mary. The
    /// claim may be a pattern that ends in `:*` or `/*`
    #[arg(long, value_name = "ISSUER:SUB")]
    jwt_sub: Option<String>,
    /// File with the public key that verifies the principal's signed approvals: Ed25519 or P-256, also on a security
    /// key, as OpenSSH (.pub), PEM, DER or JWK
    #[arg(long, value_name = "FILE")]
    signing_key: Option<PathBuf>,
}

pub(crate) async fn run(verb: PrincipalSubcommand, globals: &GlobalArgs) -> CliResult {
    // `prepare` works without a cluster.
    let connect = || globals.client();
    let request_id = globals.request_id();
    let shows_roles = matches!(&verb, PrincipalSubcommand::Create(args) if args.grants_roles());
    let answer = match verb {
        PrincipalSubcommand::List { group } => return list(group.as_deref(), &connect()?).await,
        PrincipalSubcommand::Prepare(args) => return public_credentials::prepare(&args),
        PrincipalSubcommand::Create(args) => {
            create_principal::run(*args, globals, &connect()?).await?
        }
        PrincipalSubcommand::Update { name, add_group: Some(group), .. } => {
            let request = v1::GroupRequest { request_id, group, principal: name };
            connect()?.add_to_group(request).await?
        }
        PrincipalSubcommand::Update { name, remove_group: Some(group), .. } => {
            let request = v1::GroupRequest { request_id, group, principal: name };
            connect()?.remove_from_group(request).await?
        }
        PrincipalSubcommand::Update { name, email: None, home_ring: ring, .. } => {
            return home_ring::set(name, ring, request_id, &connect()?).await;
        }
        PrincipalSubcommand::Update { name, email: Some(email), .. } => {
            let request = v1::UpdatePrincipalRequest { request_id, principal: name, email };
            connect()?.update_principal(request).await?
        }
        PrincipalSubcommand::Show(args) => return show(&args.name, &connect()?).await,
        PrincipalSubcommand::Disable { name } => {
            let request = v1::PrincipalRequest { request_id, principal: name };
            connect()?.disable_principal(request).await?
        }
        PrincipalSubcommand::Suspend(PrincipalNameArg { name }) => {
            connect()?
                .suspend_principal(v1::PrincipalRequest { request_id, principal: name })
                .await?
        }
        PrincipalSubcommand::Resume(PrincipalNameArg { name }) => {
            connect()?
                .resume_principal(v1::PrincipalRequest { request_id, principal: name })
                .await?
        }
        PrincipalSubcommand::Credential(CredentialSubcommand::Add(args)) => {
            let request = credential_request(request_id, args)?;
            connect()?.add_credential(request).await?
        }
        PrincipalSubcommand::Credential(CredentialSubcommand::Revoke { credential_id }) => {
            // An access key is stored as a token.
            let token = AccessKeyId::parse(&credential_id).map(|id| id.token.to_string());
            let id = token.unwrap_or(credential_id);
            let request = v1::RevokeCredentialRequest { request_id, id };
            revoke(&connect()?, request).await?
        }
    };
    let principal = answer.principal.unwrap_or_default();
    let json = change_json!(answer, "principal": principal_json(&principal));

    let mut text = principal_text(&principal);
    if shows_roles && !globals.json() {
        text += &held_roles::text(&principal, &connect()?).await;
    }
    Ok(CommandOutput::new(json, text))
}

fn credential_request(
    request_id: String,
    args: AddCredentialArgs,
) -> Result<v1::AddCredentialRequest, CliError> {
    let credential = match (args.cert_san, args.jwt_sub, args.signing_key) {
        (Some(uri), ..) => Some(Credential::CertSan(uri)),
        (_, Some(pattern), _) if pattern.contains('*') => {
            Some(Credential::JwtSubjectPattern(pattern))
        }
        (_, Some(subject), _) => Some(Credential::JwtSubject(subject)),
        (.., Some(path)) => {
            Some(Credential::SigningKey(signing_key_file::public_key(&path)?.to_bytes()))
        }
        _ => None,
    };
    Ok(v1::AddCredentialRequest { request_id, principal: args.name, credential })
}

/// Revokes a credential of any kind. An id that is a UUID identifies a token.
async fn revoke(
    client: &Client,
    request: v1::RevokeCredentialRequest,
) -> Result<v1::PrincipalAnswer, Error> {
    if uuid::Uuid::try_parse(&request.id).is_err() {
        return client.revoke_credential(request).await;
    }

    let request = v1::RevokeTokenRequest { request_id: request.request_id, token_id: request.id };
    let v1::TokenAnswer { token, log_index, replayed } = client.revoke_token(request).await?;

    // A caller that has revoked its own token may be unable to read its principal. The revocation has still succeeded.
    let name = token.unwrap_or_default().principal;
    let principal = match client.get_principal(&name).await {
        Ok(found) => found.principal,
        Err(_) => Some(v1::Principal { name, ..Default::default() }),
    };
    Ok(v1::PrincipalAnswer { principal, log_index, replayed })
}

pub(crate) async fn all(client: &Client) -> Result<Vec<v1::Principal>, conclave_client::Error> {
    let page = async |cursor| {
        let page =
            client.list_principals(v1::ListPrincipalsRequest { limit: PAGE, cursor }).await?;
        Ok((page.principals, page.next_cursor))
    };
    pagination::all(page).await
}

async fn show(name: &str, client: &Client) -> CliResult {
    let answer = client.get_principal(name).await?;
    let principal = answer.principal.unwrap_or_default();
    let mut held = client.list_bindings().await?;
    held.retain(|binding| bindings::is_held_by(binding, &principal));

    let roles: Value = held.iter().map(bindings::binding_json).collect();
    let json = change_json!(answer, "principal": principal_json(&principal), "bindings": roles);
    Ok(CommandOutput::new(json, principal_text(&principal) + &bindings::roles_text(&held)))
}

async fn list(group: Option<&str>, client: &Client) -> CliResult {
    let mut principals = all(client).await?;
    if let Some(group) = group {
        let bare = group.strip_prefix("group:").unwrap_or(group);
        principals
            .retain(|principal| principal.groups.iter().any(|name| name == group || name == bare));
    }

    let rows = principals.iter().map(|principal| {
        let state = state_text(principal);
        let credentials = principal.credentials.len().to_string();
        [
            principal.name.clone(),
            principal.id.clone(),
            state.to_owned(),
            principal.groups.join(","),
            credentials,
        ]
    });
    let text = table::table(["NAME", "ID", "STATE", "GROUPS", "CREDENTIALS"], rows);
    let json = json!({
        "principals": principals.iter().map(principal_json).collect::<Vec<_>>(),
    });
    Ok(CommandOutput::new(json, text))
}

fn principal_json(principal: &v1::Principal) -> Value {
    json!({
        "id": principal.id,
        "name": principal.name,
        "instance": text_json(&principal.instance),
        "disabled": principal.disabled,
        "suspended": principal.suspended,
        "groups": principal.groups,
        "credentials": principal.credentials.iter().map(credential_json).collect::<Vec<_>>(),
        "email": text_json(&principal.email),
        "home_rings": principal.home_rings.iter().map(home_ring::to_json).collect::<Vec<_>>(),
    })
}

fn principal_text(principal: &v1::Principal) -> String {
    let mut text = table::fields(&[
        ("name", principal.name.clone()),
        ("id", principal.id.clone()),
        ("state", state_text(principal).to_owned()),
        ("groups", principal.groups.join(", ")),
        ("email", principal.email.clone()),
        (
            "home rings",
            principal.home_rings.iter().map(home_ring::to_text).collect::<Vec<_>>().join(", "),
        ),
    ]);
    text.extend(principal.credentials.iter().map(credential_text));
    if !principal.disabled && principal.credentials.iter().any(|held| held.kind == "cert-pin") {
        text += "A KMIP client may connect only when it starts, so silence does not mean disuse.\n";
    }
    text
}

fn state_text(principal: &v1::Principal) -> &'static str {
    match (principal.disabled, principal.suspended) {
        // Only the name is known.
        _ if principal.id.is_empty() => "",
        (true, _) => "disabled",
        (false, true) => "suspended",
        (false, false) => "active",
    }
}

fn credential_json(credential: &v1::Credential) -> Value {
    json!({
        "kind": credential.kind,
        "id": credential.id,
        "expires_at": time_json(credential.expires_at),
        "last_used_at": time_json(credential.last_used_at),
    })
}

fn credential_text(credential: &v1::Credential) -> String {
    credential_text_at(credential, jiff::Timestamp::now().as_second())
}

fn credential_text_at(credential: &v1::Credential, now_s: i64) -> String {
    let has_expired = credential.expires_at.is_some_and(|end| end.seconds < now_s);
    let verb = if has_expired { "expired" } else { "expires" };

    let expiry = time_text(credential.expires_at);
    let expiry = expiry.map(|time| format!(", {verb} {time}")).unwrap_or_default();
    let used = time_text(credential.last_used_at);
    let used = used.map(|time| format!(", last used {time}")).unwrap_or_default();
    format!("{}  {}{expiry}{used}\n", credential.kind, credential.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_has_its_stable_json_fields() {
        let principal = v1::Principal {
            id: "7b".to_owned(),
            name: "app".to_owned(),
            disabled: false,
            suspended: false,
            groups: vec!["services".to_owned()],
            credentials: vec![v1::Credential {
                kind: "token".to_owned(),
                id: "t1".to_owned(),
                expires_at: Some(prost_types::Timestamp { seconds: 1_795_255_200, nanos: 0 }),
                last_used_at: Some(prost_types::Timestamp { seconds: 1_795_251_600, nanos: 0 }),
            }],
            email: String::new(),
            home_instance: String::new(),
            instance: String::new(),
            home_rings: vec![v1::HomeRing {
                instance: "shop".into(),
                ring: "till".into(),
                deleted: false,
            }],
        };
        assert_eq!(
            principal_json(&principal),
            json!({"id": "7b", "name": "app", "instance": null, "disabled": false, "suspended": false, "groups": ["services"],
            "credentials": [
                {"kind": "token", "id": "t1", "expires_at": "2026-11-21T10:00:00Z",
                    "last_used_at": "2026-11-21T09:00:00Z"}
            ], "email": null,
            "home_rings": [{"instance": "shop", "ring": "till", "deleted": false}]})
        );
        assert!(principal_text(&principal).contains("token  t1, expire"));

        for (now_s, verb) in [(1_795_255_199, "expires"), (1_795_255_201, "expired")] {
            assert_eq!(
                credential_text_at(&principal.credentials[0], now_s),
                format!("token  t1, {verb} 2026-11-21T10:00:00Z, last used 2026-11-21T09:00:00Z\n")
            );
        }
    }
}
