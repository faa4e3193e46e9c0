//! The plan for a cluster that has a quorum: bring back its members, and those of the cluster that it replaces.

use super::script::{Actor, Script, word};
use super::{Plan, Situation};
use crate::assess::facts::{Condition, Facts, Node};
use crate::restore::findings::{self, node_list};
use conclave_core::membership::Member;
use conclave_raft::transport::survey::MemberSurvey;
use conclave_recovery::Verdict;
use std::collections::BTreeSet;
use uuid::Uuid;

/// What each node needs.
#[derive(Default)]
struct Roster {
    running: Vec<u32>,
    sealed: Vec<u32>,
    /// This host's node, if it only has to start.
    stopped: Option<u32>,
    /// Members that do not respond, or have lost their data.
    lost: BTreeSet<u32>,
    /// Nodes of an earlier or another cluster that are no members yet.
    absent: BTreeSet<u32>,
    to_promote: BTreeSet<u32>,
}

pub(super) fn plan(facts: &Facts, cluster: Uuid) -> Plan {
    let view = facts.view(cluster).and_then(|view| Some((view, &view.log.as_ref()?.members)));
    let Some((view, members)) = view else {
        let summary = "The cluster has a quorum, but its nodes run an earlier release, and this host has none of its data. \
                       Follow that release's manual: conclave manual operations/replace-node";
        return Plan::new(Situation::LostNode, summary);
    };
    if view.threshold.is_none() {
        return Plan::new(
            Situation::NotInitialized,
            "There is nothing to recover. See: conclave manual ceremonies/init",
        );
    }

    let roster = Roster::new(facts, cluster, view, members);
    let (given_up, elsewhere) = other_histories(facts, cluster, &roster).unzip();
    let words = |verdict: &Option<Verdict>| {
        verdict
            .iter()
            .flat_map(|verdict| findings::losses(&facts.gathered, verdict))
            .collect::<Vec<_>>()
    };
    let losses = words(&given_up);
    let mut plan = if losses.is_empty() {
        roster.describe(facts, cluster)
    } else {
        Plan::diverged(facts, cluster)
    };
    plan.losses = losses;
    if plan.losses.is_empty()
        && let Some(loss) = elsewhere.as_ref().and_then(|verdict| verdict.losses.first())
    {
        let other = facts.source(loss.source).cluster;
        plan.losses = words(&elsewhere);
        plan.summary += &format!(
            " Another history exists. To return to it instead, assess again with --keep {other}."
        );
    }

    plan.losses.extend(words(&facts.missed_by_quorum(cluster)));

    let silent =
        roster.lost.iter().filter(|id| **id != facts.here.node && facts.on_host(**id).is_none());
    let mut first_choice = Script::new(facts);
    silent.for_each(|id| first_choice.start(*id));
    if !first_choice.steps.is_empty() {
        first_choice.assess_again(facts.here.node, "Get the remaining steps.", None);
    }
    plan.first_choice = first_choice.steps;

    if roster.joining().next().is_some() {
        let hosts = "Each of these hosts needs this release of the package, and its node's configuration and certificate. \
                     To leave out a host that is not back yet, assess again with --without and its node ID";
        plan.notes.push(hosts.to_owned());

        let approvals = "A command that exits with code 4 awaits approval. Have all its requests approved, and go on with the next step";
        plan.notes.push(approvals.to_owned());
    }
    plan.steps = roster.script(facts, cluster, view, given_up.as_ref()).steps;
    plan
}

/// Splits the changes that only other clusters hold: those on the nodes that will join, and those elsewhere.
fn other_histories(facts: &Facts, cluster: Uuid, roster: &Roster) -> Option<(Verdict, Verdict)> {
    let verdict = facts.best(cluster)?;
    let losses = verdict.losses.iter().filter(|loss| facts.source(loss.source).cluster != cluster);
    let (given_up, elsewhere) = losses.copied().partition(|loss| {
        roster
            .joining()
            .filter_map(|id| facts.on_host(id))
            .any(|node| node.is_in(facts.source(loss.source).cluster))
    });
    Some((
        Verdict { losses: given_up, ..verdict.clone() },
        Verdict { losses: elsewhere, ..verdict },
    ))
}

impl Roster {
    fn new(facts: &Facts, cluster: Uuid, view: &MemberSurvey, members: &[Member]) -> Self {
        let mut roster = Self::default();
        let is_wanted = |id: &u32| !facts.asked.without.contains(id) && !view.removed.contains(id);
        let ids: BTreeSet<u32> = members.iter().map(|member| member.node_id).collect();
        let voters: BTreeSet<u32> =
            members.iter().filter(|member| member.voter).map(|member| member.node_id).collect();

        for &id in &ids {
            // While a node is being replaced, two members have its ID.
            let is_intact =
                |node: &&Node| members.iter().any(|member| node.is_intact(cluster, member.member));
            match facts.on_host(id).filter(is_intact) {
                Some(node) if node.condition == Condition::Running => {
                    roster.running.push(id);
                    roster
                        .sealed
                        .extend((!node.survey.is_unsealed && !facts.is_witness(id)).then_some(id));
                }
                Some(_) => roster.stopped = Some(id),
                None => roster.lost.extend(Some(id).filter(is_wanted)),
            }
        }
        roster.to_promote.extend(roster.lost.intersection(&voters));

        // Only the configuration names the nodes from before a recovery by release 0.2.0, or from before two recoveries.
        let mut former: Vec<_> =
            view.former_members.iter().map(|member| (member.node_id, member.voter)).collect();
        for &id in &facts.here.founders {
            if former.iter().all(|(known, _)| *known != id) {
                former.push((id, voters.contains(&id) || !ids.contains(&id)));
            }
        }
        former.retain(|(id, _)| !view.removed.contains(id));
        if voters.len() >= former.iter().filter(|(_, was_voter)| *was_voter).count() {
            former.clear();
        }

        let foreign = facts
            .running()
            .filter(|node| node.survey.cluster_id.is_some_and(|other| other != cluster));
        former.extend(foreign.map(|node| {
            (
                node.id,
                node.survey
                    .addresses
                    .iter()
                    .any(|member| member.node_id == node.id && member.voter),
            )
        }));
        for (id, was_voter) in former.into_iter().filter(|(id, _)| is_wanted(id)) {
            roster.absent.extend((!ids.contains(&id)).then_some(id));
            roster.to_promote.extend((was_voter && !voters.contains(&id)).then_some(id));
        }
        roster
    }

    fn joining(&self) -> impl Iterator<Item = u32> {
        self.lost.union(&self.absent).copied()
    }

    fn is_all_sealed(&self, facts: &Facts) -> bool {
        self.running.iter().all(|id| self.sealed.contains(id) || facts.is_witness(*id))
    }

    fn describe(&self, facts: &Facts, cluster: Uuid) -> Plan {
        let sealed = || {
            Plan::new(
                Situation::Sealed,
                format!("The cluster has a quorum. Sealed: {}.", node_list(self.sealed.clone())),
            )
        };
        let returning =
            node_list(self.to_promote.difference(&self.lost).chain(&self.absent).copied());
        let claim = facts.gathered.evidence.claim_on(cluster);

        if claim.is_some()
            || facts.running().any(|node| node.is_in(cluster) && node.survey.claim.is_some())
        {
            let summary = format!(
                "The cluster has a quorum, but its bucket has a claim by {}, which blocks a promotion. \
                 Unsealed nodes notice a claim within a minute, and it can then be cleared.",
                claim.map_or_else(|| "a member".to_owned(), findings::claim)
            );
            Plan::new(Situation::Claimed, summary)
        } else if self.is_all_sealed(facts) {
            sealed()
        } else if !returning.is_empty() {
            Plan::new(
                Situation::Failback,
                format!("The recovered cluster serves, but still lacks {returning}."),
            )
        } else if !self.lost.is_empty() {
            Plan::new(
                Situation::LostNode,
                format!("The cluster serves without {}.", node_list(self.lost.clone())),
            )
        } else if let Some(id) = self.stopped {
            Plan::new(
                Situation::NodesDown,
                format!("The cluster serves. Node {id} has its data, but does not respond."),
            )
        } else if !self.sealed.is_empty() {
            sealed()
        } else {
            Plan::new(
                Situation::Healthy,
                "There is nothing to recover. conclave status shows any alarms.",
            )
        }
    }

    fn script<'a>(
        &self,
        facts: &'a Facts,
        cluster: Uuid,
        view: &MemberSurvey,
        given_up: Option<&Verdict>,
    ) -> Script<'a> {
        let mut script = Script::new(facts);
        self.stopped.into_iter().for_each(|id| script.start(id));

        // Only an unsealed node accepts a change of membership.
        let mut sealed: Vec<_> = self.sealed.iter().copied().chain(self.stopped).collect();
        if self.is_all_sealed(facts) {
            script.unseal(&std::mem::take(&mut sealed), view.threshold);
        }

        if self.joining().next().is_some() {
            if view.is_time_held {
                let purpose = "Check the clocks, because timers that become due can destroy keys. Then request their time, and have a Manager approve. No node can join before that.";
                script.call(
                    Actor::Administrator,
                    purpose,
                    &self.running,
                    "operator accept-time --yes",
                );
            }
            let add = format!("operator members add {} --token-dir .", words(self.joining()));
            script.call(Actor::Operator, "Create a join token for each node.", &self.running, &add);
        }
        for id in self.joining() {
            rejoin(&mut script, facts, cluster, id, given_up);
        }
        if !self.to_promote.is_empty() {
            let promote = format!(
                "operator members promote {} --wait 5m",
                words(self.to_promote.iter().copied())
            );
            script.call(
                Actor::Operator,
                "Wait until the nodes have caught up and vote.",
                &self.running,
                &promote,
            );
        }

        sealed.extend(self.joining());
        if sealed.iter().any(|id| !facts.is_witness(*id)) {
            script.unseal(&sealed, view.threshold);
        }
        if let Some(claim) =
            facts.running().filter(|node| node.is_in(cluster)).find_map(|node| node.survey.claim)
        {
            let purpose = "Make sure that the copy which made the claim is stopped and that no application has used it. Then clear the claim.";
            script.call(
                Actor::Operator,
                purpose,
                &self.running,
                &format!("operator members clear-claim {claim}"),
            );
        }
        script
    }
}

/// An option overrides a check of `rejoin` only if the node was seen, so `rejoin` still protects data that nobody has assessed.
fn rejoin(
    script: &mut Script<'_>,
    facts: &Facts,
    cluster: Uuid,
    id: u32,
    given_up: Option<&Verdict>,
) {
    let mut losses = given_up.iter().flat_map(|verdict| &verdict.losses);
    let option = match facts.on_host(id) {
        Some(node) if node.is_in(cluster) => " --replace",
        Some(node) if losses.any(|loss| node.is_in(facts.source(loss.source).cluster)) => {
            " --accept-data-loss"
        }
        None if id == facts.here.node && facts.here.aside.is_some() => " --replace",
        _ => "",
    };

    let name = format!("join-{id}.token");
    let token = facts.asked.config.with_file_name(&name);
    script.push(
        Actor::Operator,
        "Copy the token.",
        format!("scp {name} {}", script.remote(id, &token)),
    );
    script.push(
        Actor::Root(id),
        "Stop the node, and set its old data aside.",
        format!(
            "conclave operator rejoin --config {} --join-token-file {} --stop --yes{option}",
            word(&facts.asked.config),
            word(&token)
        ),
    );
    script.start(id);
}

fn words(ids: impl Iterator<Item = u32>) -> String {
    ids.map(|id| id.to_string()).collect::<Vec<_>>().join(" ")
}
