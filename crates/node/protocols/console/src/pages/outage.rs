//! The page that stands in for any other while the cluster is uninitialized, sealed or without a quorum.

use super::cluster::NodeRow;
use super::custodians::collected;
use crate::display::{HtmlTime, counted, time};
use crate::error::PageError;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_proto::{rpc, v1};
use http::StatusCode;

#[derive(Template)]
#[template(path = "outage.html")]
pub(super) struct OutagePage<'a> {
    visit: &'a ConsoleRequest,
    title: &'static str,
    /// What to do, which ends with `command`.
    advice: String,
    command: &'static str,
    unseal: Option<UnsealProgress>,
    /// Empty unless the node can tell that the user may see them.
    nodes: Vec<NodeRow>,
}

struct UnsealProgress {
    submitted: usize,
    threshold: u32,
    expires: Option<HtmlTime>,
    /// Whether shares were lost with the node that collected them.
    is_lost: bool,
}

/// Responds to a request that has failed with `error`.
pub(super) async fn show(visit: &ConsoleRequest, error: PageError) -> ConsoleResponse {
    let status = match visit.caller.call::<rpc::Status>(Default::default()).await {
        Err(_) => visit.without_session.call::<rpc::Status>(Default::default()).await,
        status => status,
    };

    let page = status.ok().and_then(|status| OutagePage::of(visit, &status));
    let page = page.unwrap_or_else(|| {
        let advice = format!("{} Use another node, or see what this one needs:", error.message);
        OutagePage::new(visit, "This node is not ready", advice, "conclave status")
    });
    ConsoleResponse::page(&page).with_status(StatusCode::SERVICE_UNAVAILABLE)
}

impl<'a> OutagePage<'a> {
    /// Returns `None` if the cluster is ready.
    pub(super) fn of(visit: &'a ConsoleRequest, status: &v1::StatusAnswer) -> Option<Self> {
        let cluster = status.cluster.clone().unwrap_or_default();
        let seal = status.seal.clone().unwrap_or_default();

        // A node that waits to join cannot reach its cluster, which needs no initialization.
        if !cluster.initialized && cluster.joining.is_none() {
            let advice = "An operator must initialize the cluster and give each custodian a share:";
            let title = "The cluster is not initialized";
            return Some(Self::new(visit, title, advice.to_owned(), "conclave operator init"));
        }

        if !cluster.quorum || cluster.joining.is_some() {
            let advice = "No key can be used or changed until an operator has brought back a majority of the nodes. \
                          To see which are unreachable, run:";
            let page =
                Self::new(visit, "The cluster has no quorum", advice.to_owned(), "conclave status");
            return Some(Self { nodes: NodeRow::all(status), ..page });
        }

        let custodians = counted(seal.threshold.into(), "custodian");
        let advice = format!(
            "No keys can be used until the cluster is unsealed, which requires {custodians}. Each custodian runs:"
        );
        let unseal = Some(UnsealProgress {
            submitted: collected(&seal, "unseal").len(),
            threshold: seal.threshold,
            expires: seal.ceremony.as_ref().and_then(|it| time(it.expires_at.as_ref())),
            is_lost: seal.ceremony.as_ref().is_some_and(|it| it.collector_lost),
        });
        let page = Self::new(visit, "The cluster is sealed", advice, "conclave operator unseal");
        cluster.sealed.then_some(Self { unseal, ..page })
    }

    fn new(
        visit: &'a ConsoleRequest,
        title: &'static str,
        advice: String,
        command: &'static str,
    ) -> Self {
        Self { visit, title, advice, command, unseal: None, nodes: Vec::new() }
    }
}
