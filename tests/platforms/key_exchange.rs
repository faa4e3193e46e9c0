//! Tests that nodes and the command line prefer the post-quantum key exchange.

use std::net::TcpListener;

use conclave_harness::cluster::network::{API_PORT, PEER_PORT};
use conclave_harness::workload::block_on;
use conclave_harness::{Cluster, Result};
use rustls::NamedGroup;
use rustls::pki_types::ServerName;
use rustls::server::Acceptor;

use crate::common::binary;
use crate::https::connector;

/// Returns the group that the next client of `listener` lists first.
fn preferred_by_client(listener: &TcpListener) -> Result<NamedGroup> {
    let (mut stream, mut acceptor) = (listener.accept()?.0, Acceptor::default());
    loop {
        assert_ne!(acceptor.read_tls(&mut stream)?, 0, "the client left");
        if let Some(accepted) = acceptor.accept().map_err(|(error, _)| error).unwrap() {
            return Ok(accepted.client_hello().named_groups().unwrap()[0]);
        }
    }
}

#[test]
fn x25519mlkem768_is_offered_first_and_accepted() -> Result<()> {
    let mut cluster = Cluster::builder(&binary()?).prepare()?;
    let peer = TcpListener::bind((cluster.network().ip(2), PEER_PORT))?;
    cluster.node(1).spawn()?;
    assert_eq!(preferred_by_client(&peer)?, NamedGroup::X25519MLKEM768, "a node");

    let api = TcpListener::bind(cluster.address(2))?;
    cluster.cli_operator(2).timeout("1s").run(&["status"])?;
    assert_eq!(preferred_by_client(&api)?, NamedGroup::X25519MLKEM768, "the command line");

    cluster.node(1).wait_ready()?;
    let (ip, tls) = (cluster.network().ip(1), connector(&cluster)?);
    let negotiated = block_on(async {
        let socket = tokio::net::TcpStream::connect((ip, API_PORT)).await?;
        let stream = tls.connect(ServerName::IpAddress(ip.into()), socket).await?;
        Ok(stream.get_ref().1.negotiated_key_exchange_group().unwrap().name())
    })?;
    assert_eq!(negotiated, NamedGroup::X25519MLKEM768);
    Ok(())
}
