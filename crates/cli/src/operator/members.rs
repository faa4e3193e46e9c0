//! `conclave operator members …`.

use std::path::PathBuf;

use crate::approvals;
use crate::globals::GlobalArgs;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{self, CliResult, CommandOutput, change_json};
use crate::io::output_file::{OutputFile, OverwritePolicy};
use crate::io::table;
use crate::io::value_formats::{time_json, time_or_empty};
use crate::lost_secret::{PENDING_WITHOUT_SECRET, replace_if_lost};
use crate::status;
use clap::Subcommand;
use conclave_client::{Client, v1};
use serde_json::{Value, json};
use zeroize::Zeroizing;

/// Verbs of `operator members`.
#[derive(Debug, Subcommand)]
pub enum MembersSubcommand {
    /// List the cluster members
    List,
    /// Add a new node, or admit a node again after it lost its data
    ///
    /// A new node joins as a learner, which receives all changes but does not vote. Use `promote` when it has caught up. A
    /// voter that lost its data becomes a voter again by itself.
    Add {
        /// Node ID, as set in the node's configuration
        #[arg(value_name = "NODE")]
        node: u32,
        /// For a new node: write a join token to this file (mode 0600), for `cluster.join_token_file` in its
        /// configuration. Omit this option to admit a node that lost its data and is waiting to rejoin
        #[arg(long, value_name = "FILE")]
        token_out: Option<PathBuf>,
        /// Admit the node only if it has this member ID, which the node prints in its log
        #[arg(long, value_name = "ID", conflicts_with = "token_out")]
        member: Option<String>,
        /// Make the new node a witness, which can vote but never holds keys. This is permanent for its node ID
        #[arg(long, requires = "token_out")]
        witness: bool,
    },
    /// Let a new node (a learner) vote, once it has caught up with the leader
    Promote {
        /// Node ID
        #[arg(value_name = "NODE")]
        node: u32,
        /// Make the change even if the loss of a site would then do more harm
        #[arg(long)]
        force: bool,
    },
    /// Make a voter a learner, which still serves clients
    Demote {
        /// Node ID
        #[arg(value_name = "NODE")]
        node: u32,
        /// Make the change even if the loss of a site would then do more harm
        #[arg(long)]
        force: bool,
    },
    /// Record in which site, such as a data center, a node stands
    Site {
        /// Node ID
        #[arg(value_name = "NODE")]
        node: u32,
        /// Name of the site, or "" for none
        name: String,
    },
    /// Keep the leader in this site while that is healthy
    Prefer {
        /// Name of the site, or "" for none
        name: String,
    },
    /// Permanently remove a node: its certificates will be rejected and its ID cannot be reused
    Remove {
        /// Node ID
        #[arg(value_name = "NODE")]
        node: u32,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
        /// Make the change even if the loss of a site would then do more harm
        #[arg(long)]
        force: bool,
    },
    /// Transfer leadership to another node
    TransferLeader {
        /// ID of the node to become leader [default: any eligible node]
        #[arg(value_name = "NODE")]
        node: Option<u32>,
    },
}

pub(super) async fn run(verb: MembersSubcommand, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    match verb {
        MembersSubcommand::List => {
            let (json, text) = members(&client).await?;
            Ok(CommandOutput::new(json!({"members": json}), text))
        }
        MembersSubcommand::Add { node, token_out: None, member, .. } => {
            add(node, member.unwrap_or_default(), globals, &client).await
        }
        MembersSubcommand::Add { node, token_out: Some(path), witness, .. } => {
            invite(node, path, witness, globals, &client).await
        }
        MembersSubcommand::Demote { node, force } => {
            change(node, v1::MemberChange::Learner, force, globals, &client).await
        }
        MembersSubcommand::Site { node, name } => {
            sites(
                client
                    .set_site(v1::SetSiteRequest {
                        request_id: globals.request_id(),
                        node,
                        site: name,
                    })
                    .await?,
                &client,
            )
            .await
        }
        MembersSubcommand::Prefer { name } => {
            sites(
                client
                    .prefer_site(v1::PreferSiteRequest {
                        request_id: globals.request_id(),
                        site: name,
                    })
                    .await?,
                &client,
            )
            .await
        }
        MembersSubcommand::Promote { node, force } => {
            change(node, v1::MemberChange::Voter, force, globals, &client).await
        }
        MembersSubcommand::Remove { node, yes, force } => {
            let question = ConfirmationPrompt::new(yes, "operator members remove")?;
            question
                .ask(&format!(
                    "Node {node} will be removed permanently. Its certificates will be rejected, and its node ID \
                     cannot be reused."
                ))
                .await?;
            change(node, v1::MemberChange::Removed, force, globals, &client).await
        }
        MembersSubcommand::TransferLeader { node } => {
            change(node.unwrap_or(0), v1::MemberChange::Leader, false, globals, &client).await
        }
    }
}

async fn add(node: u32, member_id: String, globals: &GlobalArgs, client: &Client) -> CliResult {
    let request = v1::AddMemberRequest { request_id: globals.request_id(), node, member_id };
    let answer = client.add_member(request).await?;
    let member = json!({"id": answer.node, "member_id": answer.member_id});
    let json = change_json!(answer, "member": member);
    let text = format!(
        "node {node} will catch up as member {} and, if it was a voter, become a voter again; see `conclave status`",
        answer.member_id
    );
    Ok(CommandOutput::new(json, text))
}

async fn invite(
    node: u32,
    path: PathBuf,
    is_witness: bool,
    globals: &GlobalArgs,
    client: &Client,
) -> CliResult {
    let file = OutputFile::create_to_keep(&path, OverwritePolicy::Keep)?;
    let send = async |request_id| {
        let request = v1::InviteMemberRequest { request_id, node };
        if is_witness {
            client.invite_witness(request).await
        } else {
            client.invite_member(request).await
        }
    };
    // A new request would not replace one that is waiting for approval.
    let answer =
        replace_if_lost(globals, send, |it| it.token.is_empty() && it.approval.is_empty()).await?;
    let token = Zeroizing::new(answer.token);
    if !answer.approval.is_empty() {
        if token.is_empty() {
            output::note(PENDING_WITHOUT_SECRET);
        } else {
            let path = file.finish_with_line(&token, OverwritePolicy::Keep)?;
            output::note(&format!(
                "The join token is in {}; it will work once the request is approved",
                path.display()
            ));
        }
        return approvals::show_waiting(&answer.approval, globals).await;
    }
    if token.is_empty() {
        return Err(super::shown_once("join token").into());
    }
    let path = file.finish_with_line(&token, OverwritePolicy::Keep)?;
    let (file, expiry) = (path.display().to_string(), time_json(answer.expires_at));
    let member = json!({"id": node, "token_file": file, "token_expires_at": expiry});
    let json = change_json!(answer, "member": member);
    let kind = if is_witness { "the witness, node" } else { "node" };
    let text = format!(
        "Wrote a single-use join token for {kind} {node} to {} (expires {}).\nSet cluster.join and \
         cluster.join_token_file in the configuration of node {node}, then start the node.",
        path.display(),
        time_or_empty(answer.expires_at),
    );
    Ok(CommandOutput::new(json, text))
}

async fn change(
    node: u32,
    to: v1::MemberChange,
    force: bool,
    globals: &GlobalArgs,
    client: &Client,
) -> CliResult {
    let request =
        v1::ChangeMemberRequest { request_id: globals.request_id(), node, to: to.into(), force };
    let answer = client.change_member(request).await?;
    let (listed, table) = members(client).await?;
    let json = change_json!(answer, "members": listed, "done": answer.done);
    let text = match answer.done {
        true => match to {
            v1::MemberChange::Removed => format!("Removed node {}.\n\n{table}", answer.node),
            v1::MemberChange::Leader => format!("Node {} is the leader.\n\n{table}", answer.node),
            v1::MemberChange::Learner => format!("Node {} is a learner.\n\n{table}", answer.node),
            _ => format!("Node {} is a voter.\n\n{table}", answer.node),
        },
        false => {
            let node = answer.node;
            let waits = match to {
                v1::MemberChange::Removed => {
                    format!(
                        "Node {node} will be removed once a majority of the other nodes is reachable."
                    )
                }
                v1::MemberChange::Leader => format!("Node {node} is not the leader yet."),
                v1::MemberChange::Learner => format!(
                    "Node {node} will become a learner once a majority of the other voters is reachable."
                ),
                _ => format!("Node {node} will become a voter once it has caught up."),
            };
            format!("{waits}\n\n{table}")
        }
    };
    Ok(CommandOutput::new(json, text))
}

async fn sites(answer: v1::SitesAnswer, client: &Client) -> CliResult {
    let cluster = client.status(None).await?.cluster.unwrap_or_default();
    let sites: Vec<_> = cluster.sites.iter().map(status::sites::json).collect();
    let text = if sites.is_empty() {
        "No member has a site.".to_owned()
    } else {
        status::sites::text(&cluster)
    };
    Ok(CommandOutput::new(change_json!(answer, "sites": sites), text))
}

/// Lists the cluster members, as JSON and as a table.
async fn members(client: &Client) -> Result<(Vec<Value>, String), conclave_client::Error> {
    let status = client.status(None).await?;
    let newest = status.nodes.iter().filter_map(|node| node.last_log_index).max();
    let behind = |node: &v1::NodeStatus| Some(newest?.saturating_sub(node.last_log_index?));
    let role = |node: &v1::NodeStatus| if node.voter { "voter" } else { "learner" };
    let json = |node: &v1::NodeStatus| {
        json!({
            "id": node.id,
            "member_id": node.member_id,
            "role": role(node),
            "site": crate::io::value_formats::text_json(&node.site),
            "witness": node.witness,
            "state": status::state(node),
            "last_log_index": node.last_log_index,
            "behind": behind(node),
            "certificate_expires_at": time_json(node.certificate_expires_at),
        })
    };
    let row = |node: &v1::NodeStatus| {
        [
            node.id.to_string(),
            node.member_id.clone(),
            role(node).to_owned(),
            status::state(node).to_owned(),
            behind(node).map(|entries| entries.to_string()).unwrap_or_default(),
            time_or_empty(node.certificate_expires_at),
        ]
    };
    let header = ["NODE", "MEMBER", "ROLE", "STATE", "BEHIND", "CERTIFICATE EXPIRES"];
    let text = table::table(header, status.nodes.iter().map(row));
    Ok((status.nodes.iter().map(json).collect(), text))
}
