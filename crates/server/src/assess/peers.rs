//! Asks every node that is known, and every node that those know, for its condition.

use super::facts::{Address, Facts};
use conclave_client::{Error, Reason};
use conclave_config::Config;
use conclave_core::membership::Member;
use conclave_node::NodeTls;
use conclave_node::process::clock_and_entropy::SystemClock;
use conclave_raft::transport::survey::QUORUM_WAIT;
use conclave_raft::transport::{PeerTarget, grpc};
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};

/// Ends the search even if a faulty node keeps naming new addresses.
const MAX_ADDRESSES: usize = 128;

/// Adds the running nodes and all addresses to the facts. A node can have several addresses in `known`, the likeliest first.
pub(super) async fn survey(
    facts: &mut Facts,
    config: &Config,
    mut known: Vec<(u32, Address)>,
) -> Result<(), Error> {
    let tls = NodeTls::load(config, &SystemClock).and_then(|tls| tls.peer()).map_err(|errors| {
        Error::new(
            Reason::LocalFile,
            format!("the other nodes cannot be asked: {}", errors.first_problem()),
            "run the command as root, on a host with a valid node certificate",
        )
    })?;
    known.extend(members_behind_join(config).await);

    let ask = |id: u32, address: &Address| {
        let target = PeerTarget { node_id: id, member: None, address: address.peer.clone() };
        grpc::survey(target, tls.clone(), config.cluster.name.clone(), config.node.id)
    };

    let mut tried = BTreeSet::new();
    let mut responses = BTreeMap::new();
    while !known.is_empty() {
        known.retain(|(id, address)| {
            !responses.contains_key(id)
                && tried.len() < MAX_ADDRESSES
                && tried.insert((*id, address.peer.clone()))
        });
        let results = join_all(known.iter().map(|(id, address)| ask(*id, address))).await;

        for ((id, address), result) in std::mem::take(&mut known).into_iter().zip(results) {
            match result {
                Ok(survey) if !responses.contains_key(&id) => {
                    known.extend(
                        survey.addresses.iter().chain(&survey.former_members).map(address_of),
                    );
                    facts.addresses.insert(id, address);
                    responses.insert(id, survey);
                }
                Ok(_) => {}
                Err(error) => {
                    facts.addresses.entry(id).or_insert(address);
                    facts.silent.entry(id).or_insert(error.to_string());
                }
            }
        }
    }

    // Release 0.2.0 responds without waiting for a quorum, so an election would look like the loss of one.
    let may_be_electing =
        responses.values().all(|survey| survey.member.is_none() && !survey.is_leader);
    if may_be_electing && !responses.is_empty() {
        tokio::time::sleep(QUORUM_WAIT).await;
        for (id, survey) in &mut responses {
            if let Ok(later) = ask(*id, &facts.addresses[id]).await {
                *survey = later;
            }
        }
    }

    // The first of equal logs wins. Only a leader's log can grow before the nodes are retired.
    let mut responses = Vec::from_iter(responses);
    responses.sort_by_key(|(id, survey)| (!survey.is_leader, *id != config.node.id));
    for (id, survey) in responses {
        facts.silent.remove(&id);
        facts.add_running(id, survey);
    }
    Ok(())
}

pub(super) fn address_of(member: &Member) -> (u32, Address) {
    (member.node_id, Address { api: member.api.clone(), peer: member.peer.clone() })
}

/// A node that was added later, and has lost its data, knows only the address in `cluster.join`.
async fn members_behind_join(config: &Config) -> Vec<(u32, Address)> {
    let Some(address) = &config.cluster.join else { return Vec::new() };
    let builder = conclave_client::Client::builder().addr(address).ca_cert(&config.tls.ca);
    let Ok(client) = builder.client_cert(&config.tls.cert).client_key(&config.tls.key).build()
    else {
        return Vec::new();
    };

    let members = client.find_members().await.unwrap_or_default().members;
    members
        .into_iter()
        .map(|member| (member.id, Address { api: member.api, peer: member.peer }))
        .collect()
}
