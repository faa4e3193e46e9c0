//! Gives a development cluster an approval policy, with enough approvers to satisfy it.

use conclave_core::approvals::policy::ApprovalPreset;
use std::path::Path;

use conclave_client::{Client, v1};
use conclave_node::ExitError;

use super::folder::DevClusterFolder;
use super::principals::{APPROVERS, MANAGER, OPERATOR};

const SCOPE: &str = "cluster";

/// A principal's signing key lies beside its token file, and has this extension.
const SIGNING_KEY_EXTENSION: &str = "sign-key";

/// Sets the cluster's policy, unless the cluster has it already. The policy comes last, so that nothing waits for approval
/// and the next start completes an interrupted attempt.
///
/// # Errors
/// Fails if the cluster has another policy, a request is rejected, or a file cannot be written.
pub async fn set(
    admin: &Client,
    folder: &DevClusterFolder,
    preset: &str,
    signed: Option<bool>,
) -> Result<(), ExitError> {
    if let Some(present) = admin.get_approval_policy(SCOPE).await?.policy {
        let is_wanted =
            present.preset == preset && signed.is_none_or(|signed| signed == present.signed);
        return if is_wanted { Ok(()) } else { Err(has_another_policy(folder)) };
    }

    for approver in &APPROVERS {
        approver.create(admin, folder, &approver.token(folder)).await?;
    }

    let signed = signed.unwrap_or(preset == ApprovalPreset::DualControl.to_string());
    if signed {
        add_signing_key(admin, folder, "admin", &folder.token()).await?;
        // The Operator approves nothing, but signs its own requests.
        for principal in APPROVERS.into_iter().chain([MANAGER, OPERATOR]) {
            add_signing_key(admin, folder, principal.name, &principal.token(folder)).await?;
        }
    }

    let request = v1::SetApprovalPolicyRequest {
        scope: SCOPE.to_owned(),
        preset: preset.to_owned(),
        signed,
        unsigned: !signed,
        passkeys: Some(signed),
        ..Default::default()
    };
    admin.set_approval_policy(request).await?;
    Ok(())
}

/// Says how to approve a request, if the folder has approvers.
pub fn instructions(folder: &DevClusterFolder) -> String {
    let token = APPROVERS[0].token(folder);
    if !token.exists() {
        return String::new();
    }

    let key = token.with_extension(SIGNING_KEY_EXTENSION);
    let command = format!(
        "\nTo approve a request:\n  {} --token-file {} approval approve ID",
        super::report::program(),
        super::report::quoted(&token)
    );
    match key.exists() {
        true => format!(
            "{command} --sign-key {}\nTo sign your own requests as admin:\n  export CONCLAVE_SIGN_KEY={}\n",
            super::report::quoted(&key),
            super::report::quoted(&folder.token().with_extension(SIGNING_KEY_EXTENSION))
        ),
        false => format!("{command}\n"),
    }
}

async fn add_signing_key(
    admin: &Client,
    folder: &DevClusterFolder,
    principal: &str,
    token_file: &Path,
) -> Result<(), ExitError> {
    // Without a token file, the name belongs to a principal of the user.
    let file = token_file.with_extension(SIGNING_KEY_EXTENSION);
    if file.exists() || !token_file.exists() {
        return Ok(());
    }

    let (private, public) = conclave_cli::generate_signing_key().ok_or_else(|| {
        ExitError::refused("the system's random generator has failed", "run `conclave dev` again")
    })?;
    let request = v1::AddCredentialRequest {
        principal: principal.to_owned(),
        credential: Some(v1::add_credential_request::Credential::SigningKey(public.to_vec())),
        ..Default::default()
    };
    admin.add_credential(request).await?;

    folder.write(&file, private.as_bytes())
}

fn has_another_policy(folder: &DevClusterFolder) -> ExitError {
    ExitError::refused(
        format!("the cluster in {} already has another approval policy", folder.root().display()),
        "start it without --policy and run `conclave policy set cluster`, or choose a new directory with --dir",
    )
}
