//! The sites and witnesses of a plan.

use std::collections::{BTreeMap, BTreeSet};

use conclave_testkit::SeededRng;
use serde::{Deserialize, Serialize};

/// One seed in nine has sites. Nine is coprime to the period of the maintenance, so some seeds have both.
const EVERY_NTH_SEED: u64 = 9;
const FIRST_SEED: u64 = 3;
/// XORed into the seed, so that sites and faults use independent RNG streams.
const STREAM: u64 = 0x7369_7465_735F_3100;

/// The layout of a cluster. The default has no sites.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SitePlan {
    /// The nodes of each site.
    pub nodes: BTreeMap<String, BTreeSet<u32>>,
    /// The site that should have the leader.
    pub preferred: Option<String>,
    /// The nodes that never get keys.
    pub witnesses: BTreeSet<u32>,
}

impl SitePlan {
    /// Returns the RNG for the sites and the bucket of a seed, if it has sites.
    pub(super) fn dice(seed: u64) -> Option<SeededRng> {
        (seed % EVERY_NTH_SEED == FIRST_SEED).then(|| SeededRng::new(seed ^ STREAM))
    }

    /// Deals the nodes to three sites in turn. Node 3 is alone in its site, and is always a witness among five nodes.
    pub(super) fn generate(nodes: u32, dice: &mut SeededRng) -> SitePlan {
        let mut plan = SitePlan::default();
        for (node, site) in (1..=nodes).zip(["a", "b", "c"].into_iter().cycle()) {
            plan.nodes.entry(site.to_owned()).or_default().insert(node);
        }

        plan.preferred = Some(if dice.chance(50) { "a" } else { "b" }.to_owned());
        plan.witnesses.extend((nodes == 5 || dice.chance(50)).then_some(3));
        plan
    }

    /// Whether the cluster has no sites.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns a node's site.
    pub fn site_of(&self, node: u32) -> Option<&str> {
        self.nodes.iter().find(|(_, nodes)| nodes.contains(&node)).map(|(site, _)| site.as_str())
    }

    /// Checks the layout against the number of nodes.
    pub(super) fn validate(&self, nodes: u32) -> Result<(), &'static str> {
        let mut placed: Vec<u32> = self.nodes.values().flatten().copied().collect();
        placed.sort_unstable();
        if !self.is_empty() && !placed.iter().copied().eq(1..=nodes) {
            return Err("sites.nodes must list each node of the plan once");
        }
        if self.witnesses.iter().any(|node| *node == 1 || !placed.contains(node)) {
            return Err(
                "a witness needs a site, and cannot be node 1, which initializes the cluster",
            );
        }

        let holds_keys =
            |site| self.nodes.get(site).is_some_and(|nodes| !nodes.is_subset(&self.witnesses));
        if !self.preferred.as_ref().is_none_or(holds_keys) {
            return Err("sites.preferred must name a site with a node that is not a witness");
        }
        Ok(())
    }
}
