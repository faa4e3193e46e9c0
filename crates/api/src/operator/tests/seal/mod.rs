use crate::testing::{FakeCluster, TestCaller, fact, reason, request_id};
use conclave_formats::Reason;
use conclave_proto::v1;
use conclave_service::peer::messages::{SealPeerReply, SealPeerRequest};
use std::sync::atomic::Ordering;

fn sealed_nodes(cluster: &FakeCluster) -> Vec<bool> {
    cluster.nodes.iter().map(|node| node.is_sealed()).collect()
}

fn seals(members: &[v1::MemberSeal]) -> Vec<Option<bool>> {
    members.iter().map(|member| member.sealed).collect()
}

fn texts(init: v1::InitAnswer) -> Vec<String> {
    init.shares.into_iter().map(|share| share.text).collect()
}

fn refused<T: std::fmt::Debug>(answer: Result<T, tonic::Status>) -> String {
    reason(&answer.unwrap_err())
}

fn seal_request() -> v1::SealRequest {
    v1::SealRequest { request_id: request_id() }
}

mod auto_unseal;
mod ceremony;
mod drills;
mod endorsements;
mod handing_over;
mod initializing;
mod readmission;
mod recovering;
mod renewing;
mod submitting;
