//! What the HTTP front ends of a node share. A [`FrontEnd`] translates another protocol into `conclave.v1` calls, which
//! it makes through an [`InProcessClient`]; the [`Router`] decides which front end serves a request.
//!
//! A front end sees only the public API, so authentication, roles, limits, approvals and auditing exist once.

mod client;
mod connect;
mod error;
pub mod messages;
mod router;

pub use client::InProcessClient;
pub use connect::Connect;
pub use error::{CallError, parse_reason};
pub use router::{Disabled, FrontEnd, ResponseFuture, Router, is_grpc_request};
