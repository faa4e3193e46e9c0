//! What audit records say about the values inside commands on members.

use super::{Member, MemberChange};
use crate::audit::fact_value::FactValue;
use crate::ids::MemberId;
use crate::machine::declaration::{Declaration, decide};

impl Member {
    pub(crate) fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                member: record.fact("member", &MemberId(*member)),
                node_id: record.since(1, "node", node_id),
                api: record.fact("api_address", api),
                peer: record.fact("peer_address", peer),
                node_key: record.fact("node_key", node_key),
                voter: record.flag("voter", *voter)
            } = self
        );
    }
}

impl FactValue for MemberChange {
    fn to_fact(&self) -> Option<String> {
        let name = match self {
            Self::Voter => "voter",
            Self::Removed => "removed",
            Self::Leader => "leader",
            Self::Learner => "learner",
        };
        name.to_fact()
    }
}
