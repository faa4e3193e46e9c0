//! `conclave operator reload` and `revoke-certificate`.

use std::path::PathBuf;

use super::auto_unseal::describe_node;
use crate::access::certificate;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::value_formats::{time_json, time_or_empty};
use clap::Args;
use conclave_client::{Client, v1};
use serde_json::{Value, json};

/// Arguments of `operator revoke-certificate`.
#[derive(Debug, Args)]
pub struct RevokeArgs {
    /// Certificate to revoke (PEM file)
    file: PathBuf,
}

/// Reloads the certificates one node at a time and stops at the first failure, so later nodes keep theirs.
pub(super) async fn reload(globals: &GlobalArgs) -> CliResult {
    let (mut nodes, mut text) = (Vec::new(), String::new());
    for client in globals.client_per_node()? {
        let answer = client.reload().await?;
        let expires = time_or_empty(answer.certificate_expires_at);
        text.push_str(&format!(
            "node {}: reloaded; the certificate expires {expires}\n",
            answer.node
        ));
        let device = device_check(&client, &answer).await;
        if let Some((device, _)) = &device {
            text.push_str(&format!("node {}: auto-unseal: {device}\n", answer.node));
        }
        nodes.push(json!({
            "id": answer.node,
            "certificate_expires_at": time_json(answer.certificate_expires_at),
            "auto_unseal": device.map(|(_, json)| json),
        }));
    }
    Ok(CommandOutput::new(json!({"nodes": nodes}), text))
}

/// Describes the result of the device check that a reload includes. Returns `None` if auto-unseal is disabled.
async fn device_check(client: &Client, answer: &v1::ReloadAnswer) -> Option<(String, Value)> {
    if answer.device_checked?
        && let Ok(status) = client.status(None).await
        && let Some(node) = status.nodes.iter().find(|node| node.id == answer.node)
    {
        return Some(describe_node(&status, node));
    }
    let text = "checking; see the result with: conclave operator status auto-unseal";
    Some((text.to_owned(), json!({"id": answer.node, "state": "checking"})))
}

pub(super) async fn revoke(args: &RevokeArgs, globals: &GlobalArgs) -> CliResult {
    let question = ConfirmationPrompt::new(globals.yes, "operator revoke-certificate")?;
    let certificate = certificate::read(&args.file)?;
    let whose = certificate.names.join(", ");
    let impact = format!(
        "The certificate of {whose} will be revoked permanently, including on open connections."
    );
    let client = globals.client()?;
    question.ask_with_lockouts(&impact, &client).await?;

    let request = v1::RevokeCertificateRequest {
        request_id: globals.request_id(),
        sha256: certificate.key_sha256,
        expires_at: Some(prost_types::Timestamp { seconds: certificate.ends_s, nanos: 0 }),
    };
    let answer = client.revoke_certificate(request).await?;
    let json = change_json!(answer);
    Ok(CommandOutput::new(json, format!("revoked the certificate of {whose}")))
}
