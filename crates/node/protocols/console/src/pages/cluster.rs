//! The cluster page: nodes, alarms, backups and seal status.

use super::custodians::CustodianSection;
use crate::display::{HtmlTime, sentence, span, time};
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use askama::Template;
use conclave_proto::v1::NodeState;
use conclave_proto::{rpc, v1};
use futures::try_join;

#[derive(Template)]
#[template(path = "cluster.html")]
struct ClusterPage {
    frame: PageLayout,
    name: String,
    health: HealthSummary,
    alarms: Vec<AlarmRow>,
    nodes: Vec<NodeRow>,
    sites: Vec<v1::SiteStatus>,
    preferred_site: String,
    site_drill: Option<HtmlTime>,
    seal: v1::SealStatus,
    custodians: CustodianSection,
    /// The backup interval and the time that the newest backup covers; `None` if the user may not see them.
    backups: Option<(Option<String>, Option<HtmlTime>)>,
    time: Option<HtmlTime>,
}

pub(super) struct NodeRow {
    pub(super) id: u32,
    pub(super) address: String,
    pub(super) state: &'static str,
    is_silent: bool,
    seal: &'static str,
    /// Number of committed log entries that this node has not applied yet.
    behind: Option<u64>,
    version: String,
    certificate: Option<HtmlTime>,
}

/// A one-sentence summary of the cluster's health.
pub(super) struct HealthSummary {
    pub(super) is_good: bool,
    pub(super) sentence: String,
}

/// A cluster alarm prepared for display: the problem and the recommended next step.
pub(super) struct AlarmRow {
    pub(super) text: String,
    pub(super) next: String,
    pub(super) since: Option<HtmlTime>,
}

impl HealthSummary {
    pub(super) fn of(status: &v1::StatusAnswer) -> HealthSummary {
        let cluster = status.cluster.clone().unwrap_or_default();
        let voters = status.nodes.iter().filter(|node| node.voter);
        let silent = voters.clone().filter(|node| node.state() == NodeState::Unreachable).count();
        let sentence = match (cluster.quorum, cluster.failures_survivable) {
            (false, _) => "No quorum: too few nodes are reachable to accept changes.".to_owned(),
            (true, 0) => "The cluster is available but cannot tolerate a node failure.".to_owned(),
            (true, 1) => "The cluster is available and can tolerate 1 node failure.".to_owned(),
            (true, n) => {
                format!("The cluster is available and can tolerate {n} node failures.")
            }
        };
        let sentence = match (cluster.quorum, silent) {
            (true, 1..) => format!(
                "{silent} of {} nodes {} unreachable. {sentence}",
                voters.count(),
                if silent == 1 { "is" } else { "are" }
            ),
            _ => sentence,
        };
        let is_recovering = status.seal.iter().any(|seal| !seal.recoveries.is_empty());
        let sentence = match is_recovering {
            true => format!(
                "Custodians have started a recovery, which the page Cluster shows. {sentence}"
            ),
            false => sentence,
        };
        let is_good = cluster.quorum && silent == 0 && cluster.alarms.is_empty() && !is_recovering;
        HealthSummary { is_good, sentence }
    }
}

impl AlarmRow {
    pub(super) fn all(status: &v1::StatusAnswer) -> Vec<AlarmRow> {
        let alarms = status.cluster.iter().flat_map(|cluster| &cluster.alarms);
        let alarm = |alarm: &v1::Alarm| {
            let whose =
                if alarm.node == 0 { String::new() } else { format!("Node {}: ", alarm.node) };
            AlarmRow {
                text: format!("{whose}{}", sentence(&alarm.text)),
                next: sentence(&alarm.next),
                since: time(alarm.since.as_ref()),
            }
        };
        alarms.map(alarm).collect()
    }
}

impl NodeRow {
    pub(super) fn all(status: &v1::StatusAnswer) -> Vec<NodeRow> {
        let newest = status.nodes.iter().filter_map(|node| node.commit_index).max();
        status.nodes.iter().map(|it| node(it, newest)).collect()
    }
}

fn node(node: &v1::NodeStatus, newest: Option<u64>) -> NodeRow {
    let state = node.state();
    NodeRow {
        id: node.id,
        address: node.api.clone(),
        state: match state {
            NodeState::Unreachable => "unreachable",
            NodeState::Leader => "leader",
            NodeState::Follower => "follower",
            NodeState::Candidate => "candidate",
            NodeState::Learner => "learner",
        },
        is_silent: state == NodeState::Unreachable,
        seal: match node.sealed {
            _ if node.witness => "witness",
            None => "",
            Some(true) => "sealed",
            Some(false) => "unsealed",
        },
        behind: newest.zip(node.applied_index).map(|(newest, own)| newest.saturating_sub(own)),
        version: node.version.clone().unwrap_or_default(),
        certificate: time(node.certificate_expires_at.as_ref()),
    }
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let (frame, status) = try_join!(
        PageLayout::of(visit, "/cluster"),
        visit.call::<rpc::Status>(v1::StatusRequest::default()),
    )?;
    // Check the permission first: a denied call would add an audit record on every page load.
    let backups = match frame.may.has("ManageMembers") {
        true => Some(visit.call::<rpc::GetBackupSchedule>(v1::GetBackupScheduleRequest {}).await?),
        false => None,
    };
    let cluster = status.cluster.clone().unwrap_or_default();
    let seal = status.seal.clone().unwrap_or_default();
    let backups = backups.map(|backups| {
        let every = backups.schedule.map(|schedule| span(schedule.every_s));
        (every, backups.newest.and_then(|newest| time(newest.until.as_ref())))
    });
    Ok(ConsoleResponse::page(&ClusterPage {
        frame,
        name: cluster.name,
        sites: cluster.sites,
        preferred_site: cluster.preferred_site,
        site_drill: time(cluster.site_drill_at.as_ref()),
        health: HealthSummary::of(&status),
        alarms: AlarmRow::all(&status),
        nodes: NodeRow::all(&status),
        custodians: CustodianSection::of(&seal),
        seal,
        backups,
        time: time(cluster.cluster_time.as_ref()),
    }))
}

pub(super) async fn seal(visit: &ConsoleRequest) -> PageResult {
    visit.change::<rpc::Seal>(v1::SealRequest::default()).await?;
    Ok(ConsoleResponse::go(&format!("{ROOT}/cluster")))
}
