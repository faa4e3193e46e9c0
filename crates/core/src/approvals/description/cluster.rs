//! Descriptions of the commands for the seal, membership, time and backups.

use super::CommandDescriber;
use super::format_values::{self, quoted};
use crate::codec::hex;
use crate::machine::command::*;
use crate::membership::RevokedCertificate;
use crate::ports::replica::Member;

impl CommandDescriber<'_> {
    pub(super) fn start_renewal(&self, StartRenewal { shares }: &StartRenewal) -> String {
        match shares {
            Some(shares) => format_values::rekey(shares),
            None => "start a wrapping key rotation".to_owned(),
        }
    }

    pub(super) fn end_renewal(&self, EndRenewal { renewal, accept_epoch }: &EndRenewal) -> String {
        match accept_epoch {
            Some(epoch) => format!(
                "complete the ceremony {renewal} and switch to the shares of epoch {epoch}, although not all have been verified"
            ),
            None => format!("cancel the ceremony {renewal}"),
        }
    }

    pub(super) fn add_member(&self, AddMember { member, replaces }: &AddMember) -> String {
        let replaced = replaces.iter().flatten().map(|id| format!(", replacing member {id:016x}"));
        format!("add {} to the cluster{}", node(member), replaced.collect::<String>())
    }

    pub(super) fn invite_member(&self, InviteMember { node_id, hash: _ }: &InviteMember) -> String {
        format!("let a new node {node_id} join the cluster with a join token")
    }

    pub(super) fn change_member(&self, ChangeMember { member, to }: &ChangeMember) -> String {
        match to {
            MemberChange::Voter => format!("promote {} to a voter", node(member)),
            MemberChange::Removed => format!("permanently remove {}", node(member)),
            MemberChange::Leader => format!("transfer leadership to {}", node(member)),
            MemberChange::Learner => format!("demote {} to a learner", node(member)),
        }
    }

    pub(super) fn revoke_certificate(&self, command: &RevokeCertificate) -> String {
        let RevokeCertificate { certificate: RevokedCertificate { sha256, over_ms } } = command;
        let (sha256, until) = (hex(sha256), self.0.time(*over_ms));
        format!("refuse certificates whose public key has SHA-256 {sha256} until {until}")
    }

    pub(super) fn accept_time(&self, AcceptTime { ahead_ms }: &AcceptTime) -> String {
        format!(
            "move cluster time forward by {} h: timers that are due by then will run immediately and may destroy keys",
            ahead_ms / crate::limits::HOUR_MS
        )
    }

    pub(super) fn change_sites(&self, command: &ChangeSites) -> String {
        match command {
            ChangeSites::Site(node, Some(site)) => {
                format!("record that node {node} stands in the site {site:?}")
            }
            ChangeSites::Site(node, None) => format!("remove the site of node {node}"),
            ChangeSites::Prefer(Some(site)) => format!("prefer a leader in the site {site:?}"),
            ChangeSites::Prefer(None) => "prefer no site for the leader".to_owned(),
            ChangeSites::InviteWitness(it) => {
                format!("create a join token for node {} as a witness", it.node_id)
            }
            ChangeSites::Drilled(..) => "record that a site drill has passed".to_owned(),
        }
    }

    pub(super) fn schedule_backups(&self, command: &ScheduleBackups) -> String {
        let ScheduleBackups { schedule } = command;
        match schedule {
            Some(schedule) => format_values::backups(schedule),
            None => "turn scheduled backups off".to_owned(),
        }
    }
}

fn node(member: &Member) -> String {
    let Member { member, node_id, api, peer, node_key, voter: _ } = member;
    let (api, peer, key) = (quoted(api), quoted(peer), hex(node_key));
    format!("node {node_id} (member {member:016x}, API {api}, peer {peer}, node key {key})")
}
