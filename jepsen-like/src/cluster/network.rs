//! The network of a test cluster: loopback addresses or network namespaces.

use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use uuid::Uuid;

use crate::failure::{Failure, Result};
use crate::faults::netns::NamespaceNetwork;

/// API port. All nodes use the same ports on different IP addresses.
pub const API_PORT: u16 = 7400;
/// Port for peer traffic.
pub const PEER_PORT: u16 = 7401;
/// Port for health checks and metrics, always bound to a loopback address.
pub const LOCAL_PORT: u16 = 7402;
/// Port of the KMIP listener, if the node has one.
pub const KMIP_PORT: u16 = 5696;

const ATTEMPTS: u32 = 20;

/// The network of one test cluster.
///
/// On loopback, each cluster gets its own random subnet 127.X.Y.0/24 and uses the default ports. An ephemeral port
/// could be taken by an outgoing connection while its node is down; no connection originates from these addresses.
#[derive(Clone)]
pub enum Network {
    /// Addresses `127.X.Y.(10 + id)`.
    Loopback {
        /// The second and third octets of the addresses.
        prefix: [u8; 2],
    },
    /// One network namespace per node, joined by a bridge.
    Namespaces(Arc<NamespaceNetwork>),
}

/// Listeners that reserve a node's ports until the node starts.
pub struct PortReservation(Vec<TcpListener>);

impl Drop for PortReservation {
    /// Closing is not enough to free the ports: a child forked by another test holds copies of all open sockets until it
    /// calls `exec`. A shutdown stops the copies from listening too.
    fn drop(&mut self) {
        for listener in self.0.drain(..) {
            let _ = TcpStream::from(OwnedFd::from(listener)).shutdown(Shutdown::Both);
        }
    }
}

impl Network {
    /// Picks a loopback subnet with free addresses for `nodes` nodes, and returns it with their reservations.
    pub fn loopback(nodes: u32) -> Result<(Network, Vec<PortReservation>)> {
        let mut last = String::new();
        for _ in 0..ATTEMPTS {
            let [x, y, ..] = *Uuid::new_v4().as_bytes();
            // Keep the second octet in 64 to 127, because other programs use the low end of 127/8.
            let prefix = [64 | (x & 63), y];
            let network = Network::Loopback { prefix };
            match (1..=nodes).map(|id| network.reserve(id)).collect() {
                Ok(reserved) => return Ok((network, reserved)),
                Err(failure) => last = format!("{failure:?}"),
            }
        }
        Err(Failure::harness(format!("no free loopback network in {ATTEMPTS} attempts: {last}")))
    }

    /// Address of a node.
    pub fn ip(&self, id: u32) -> Ipv4Addr {
        match self {
            Network::Loopback { prefix: [x, y] } => Ipv4Addr::new(127, *x, *y, 10 + id as u8),
            Network::Namespaces(lab) => lab.ip(id),
        }
    }

    /// Where a node listens for health checks.
    pub fn local_ip(&self, id: u32) -> Ipv4Addr {
        match self {
            Network::Loopback { .. } => self.ip(id),
            Network::Namespaces(_) => Ipv4Addr::LOCALHOST,
        }
    }

    /// Returns the command prefix that runs a process in a node's network namespace; empty on loopback.
    pub fn prefix(&self, id: u32) -> Vec<String> {
        match self {
            Network::Loopback { .. } => Vec::new(),
            Network::Namespaces(lab) => lab.exec_prefix(id),
        }
    }

    fn reserve(&self, id: u32) -> Result<PortReservation> {
        let listeners = [API_PORT, PEER_PORT, LOCAL_PORT]
            .into_iter()
            .map(|port| TcpListener::bind((self.ip(id), port)))
            .collect::<std::io::Result<_>>()?;
        Ok(PortReservation(listeners))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_addresses_are_held_and_then_free() {
        let (network, reserved) = Network::loopback(3).unwrap();
        for id in 1..=3 {
            assert!(TcpListener::bind((network.ip(id), API_PORT)).is_err());
        }
        let copies = reserved.iter().flat_map(|it| &it.0).map(|it| it.try_clone().unwrap());
        let _copies_in_a_child: Vec<_> = copies.collect();
        drop(reserved);
        for id in 1..=3 {
            TcpListener::bind((network.ip(id), PEER_PORT)).unwrap();
        }
    }
}
