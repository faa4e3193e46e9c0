//! How a call reaches a node: connections, credentials, retries and failover.

pub(crate) mod attempt;
pub(crate) mod connection;
pub(crate) mod credentials;
mod encoded_call;
pub(crate) mod instance_header;
pub(crate) mod load;
pub(crate) mod node;
mod rerouting;
pub(crate) mod retry;
mod socket;
mod spreading;
pub(crate) mod tls;
mod token;
