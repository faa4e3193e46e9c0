//! Joining a running cluster: one of its nodes supplies the member addresses, and a join token authorises this node.

use conclave_formats::text::{FileError, InputText};
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use conclave_client::{Client, Reason};
use conclave_core::ports::replica::{Replica, Unavailable};
use conclave_formats::token::Token;
use conclave_raft::RaftNode;
use conclave_raft::transport::messages::JoinSecret;

use crate::exit_error::ExitError;
use conclave_config::{Config, InitialMember};

/// The delay before retrying a request to the node in `cluster.join`.
const PAUSE: Duration = Duration::from_secs(1);
/// How often a node that joined checks that it still reaches a quorum.
const QUORUM_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Requests the member addresses from the node in `cluster.join`, retrying until it responds.
///
/// # Errors
/// Fails if that node rejects this node as unauthenticated or unauthorised.
pub async fn find_members(config: &Config, address: &str) -> Result<Vec<InitialMember>, ExitError> {
    let client = client(config, address)?;
    let mut has_logged = false;
    loop {
        match client.find_members().await {
            Ok(found) => {
                let member = |it: conclave_client::v1::MemberAddress| InitialMember {
                    id: it.id,
                    peer: it.peer,
                    api: it.api,
                    site: None,
                    witness: false,
                };
                return Ok(found.members.into_iter().map(member).collect());
            }
            Err(error)
                if matches!(error.reason, Reason::PermissionDenied | Reason::Unauthenticated) =>
            {
                return Err(error.into());
            }
            Err(error) => {
                if !std::mem::replace(&mut has_logged, true) {
                    tracing::warn!(address, %error, "the node in cluster.join is not responding; retrying");
                }
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// While this node has no quorum, asks the node in `cluster.join` where the members are, since they may all have moved.
/// Never returns.
pub async fn keep_finding_members(config: &Config, member: &RaftNode) -> Infallible {
    let client = config.cluster.join.as_deref().and_then(|address| client(config, address).ok());
    let Some(client) = client else { return std::future::pending().await };
    loop {
        let is_alone = matches!(member.read_barrier(PAUSE).await, Err(Unavailable::NoQuorum));
        if is_alone && let Ok(found) = client.find_members().await {
            found.members.iter().for_each(|it| member.suggest_address(it.id, &it.peer));
        }
        tokio::time::sleep(if is_alone { PAUSE } else { QUORUM_CHECK_INTERVAL }).await;
    }
}

fn client(config: &Config, address: &str) -> Result<Client, conclave_client::Error> {
    let builder = Client::builder().addr(address).ca_cert(&config.tls.ca);
    builder.client_cert(&config.tls.cert).client_key(&config.tls.key).build()
}

/// Reads the secret from the join token file. A missing file gives `None`, as the token is single-use.
///
/// # Errors
/// Fails if the file cannot be read or does not hold a valid token.
pub fn secret(file: Option<&Path>, node: u32) -> Result<Option<JoinSecret>, ExitError> {
    let Some(path) = file else { return Ok(None) };
    let refused = |why: &dyn std::fmt::Display| {
        ExitError::refused(
            format!("cluster.join_token_file = \"{}\": {why}", path.display()),
            format!(
                "create a new token: conclave operator members add {node} --token-out join.token"
            ),
        )
    };
    let text = match InputText::read(path) {
        Ok(text) => text,
        Err(FileError::Io(error)) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            let problem = format!("cluster.join_token_file = \"{}\": {error}", path.display());
            return Err(ExitError::refused(problem, "make the file readable by the node's user"));
        }
    };
    let token = Token::find(&text).map_err(|error| refused(&error))?;
    Ok(Some(JoinSecret(*token.secret())))
}
