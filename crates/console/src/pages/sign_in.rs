//! The page shown instead of sign-in while the cluster is uninitialized, sealed or without a quorum.

use crate::display::{HtmlTime, time};
use crate::error::ConsoleError;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "waiting.html")]
struct ClusterNotReadyPage {
    is_initialized: bool,
    has_quorum: bool,
    threshold: u32,
    /// The number of shares accepted so far, and the time at which the ceremony expires.
    progress: Option<(usize, Option<HtmlTime>)>,
}

/// Whether the cluster is ready for users to sign in.
pub(crate) enum SignInAvailability {
    /// Sign-in is unavailable; the page explains why.
    Closed(ConsoleResponse),
    /// Sign-in is available. `has_certificate` says whether the browser's client certificate was accepted.
    Open { has_certificate: bool },
}

pub(crate) async fn door(visit: &ConsoleRequest) -> Result<SignInAvailability, ConsoleError> {
    let status = visit.without_session.call::<rpc::Status>(v1::StatusRequest::default()).await?;
    let cluster = status.cluster.unwrap_or_default();
    let seal = status.seal.unwrap_or_default();
    if cluster.initialized && !cluster.sealed && cluster.quorum {
        return Ok(SignInAvailability::Open { has_certificate: !status.short_form });
    }
    let progress = |it: v1::Ceremony| (it.accepted.len(), time(it.expires_at.as_ref()));
    Ok(SignInAvailability::Closed(ConsoleResponse::page(&ClusterNotReadyPage {
        is_initialized: cluster.initialized,
        has_quorum: cluster.quorum,
        threshold: seal.threshold,
        progress: seal.ceremony.map(progress),
    })))
}
