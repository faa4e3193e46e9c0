//! Surveys a member from a process that has a node's certificate, but is not that node.

use super::client::{client, with_header};
use super::connect::{PeerRevocationCheck, failure, lost, open};
use super::server::KnownPeerAddresses;
use super::tls::PeerTls;
use super::{frame, unframe};
use crate::transport::messages::{PROTOCOL, PeerHeader, PeerRequest, PeerResponse};
use crate::transport::survey::MemberSurvey;
use crate::transport::{PeerTarget, TransportError};
use conclave_core::ports::replica::NodeRole;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tonic::Code;

/// Time for connecting, for the member's read barrier, and for reading the end of its log.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the node at `to` for its condition. The certificate in `tls` must name `own_node`.
///
/// # Errors
/// The node is unreachable, or has rejected the request.
pub async fn survey(
    to: PeerTarget,
    tls: PeerTls,
    cluster_name: String,
    own_node: u32,
) -> Result<MemberSurvey, TransportError> {
    let revocation = Arc::new(PeerRevocationCheck::new(Weak::new()));
    let channel = open(to, cluster_name.clone(), tls, &KnownPeerAddresses::default(), revocation)?;
    let mut peer = client(channel);

    // The header names no cluster and no member, so the callee can mistake it neither for a restart nor for another history.
    let header = PeerHeader {
        source: None,
        protocol: PROTOCOL,
        cluster_name,
        cluster_id: None,
        node_id: own_node,
        member: 0,
        incarnation: 0,
        start: 0,
        to: None,
    };
    let call = async {
        match peer.call(with_header(frame(&PeerRequest::Survey), &header)).await {
            // Release 0.2.0 cannot decode the request.
            Err(status) if status.code() == Code::DataLoss => {
                peer.call(with_header(frame(&PeerRequest::Report(None, 0)), &header)).await
            }
            response => response,
        }
    };
    let response = tokio::time::timeout(TIMEOUT, call).await.map_err(|_| lost("timed out"))?;

    match unframe(&response.map_err(failure)?.get_ref().body).map_err(failure)? {
        PeerResponse::Survey(survey) => Ok(*survey),
        PeerResponse::Report(report) => Ok(MemberSurvey {
            cluster_id: report.cluster_id,
            is_leader: report.role == NodeRole::Leader,
            is_unsealed: !report.sealed,
            ..MemberSurvey::default()
        }),
        _ => Err(lost("the response does not match the request")),
    }
}
