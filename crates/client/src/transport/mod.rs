//! How a call reaches a node: connections, credentials, retries and failover.

pub(crate) mod attempt;
mod connection;
mod encoded_call;
pub(crate) mod instance_header;
pub(crate) mod node;
pub(crate) mod retry;
pub(crate) mod tls;
pub(crate) mod token;
