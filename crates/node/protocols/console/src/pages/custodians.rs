//! The part of the cluster page that shows who holds each share, and how far each ceremony has come.

use crate::display::{HtmlTime, sentence, time};
use conclave_core::seal::repeated_holders::RepeatedHolders;
use conclave_formats::names::custodian_label;
use conclave_proto::v1;

pub(super) struct CustodianSection {
    pub(super) shares: Vec<ShareRow>,
    pub(super) warnings: Vec<String>,
    pub(super) ceremonies: Vec<CeremonyProgress>,
}

pub(super) struct ShareRow {
    pub(super) index: u32,
    pub(super) holder: Option<v1::ShareHolder>,
    pub(super) verified: Option<HtmlTime>,
}

#[derive(Default)]
pub(super) struct CeremonyProgress {
    pub(super) title: String,
    /// The ID that custodians compare with the one from the custodian who has started it; empty if there is none.
    pub(super) id: String,
    /// What the custodians run who have not acted yet.
    pub(super) command: &'static str,
    pub(super) acted: Vec<String>,
    /// How many of `waiting` must still act.
    pub(super) missing: usize,
    pub(super) waiting: Vec<String>,
    pub(super) objected: Vec<String>,
    /// The custodians of a rekey's new shares, until these are dealt.
    pub(super) planned: Vec<String>,
    /// The ID of the approval request that a recovery overrides, or empty.
    pub(super) approval: String,
    pub(super) expires: Option<HtmlTime>,
    pub(super) due: Option<HtmlTime>,
}

/// The index and the label of each share that can take part.
type Roster = Vec<(u32, String)>;

impl CustodianSection {
    pub(super) fn of(seal: &v1::SealStatus) -> Self {
        let row = |share: &v1::Custodian| ShareRow {
            index: share.index,
            holder: holder(seal, share.index).cloned(),
            verified: time(share.last_proven_at.as_ref()),
        };

        let mut warnings = seal.holder_warnings.clone();
        let mut ceremonies = Vec::from_iter(unseal(seal));
        if let Some(pending) = seal.renewal.as_ref().filter(|renewal| renewal.expires_at.is_some())
        {
            let repeated = RepeatedHolders::of_plan(&pending.recipients, &pending.custodians);
            warnings
                .extend(repeated.plan_warnings(pending.threshold.try_into().unwrap_or(u8::MAX)));
            ceremonies.push(renewal(seal, pending));
        }
        ceremonies.extend(seal.recoveries.iter().map(|running| recovery(seal, running)));
        ceremonies.extend(auto_unseal_votes(seal));

        Self {
            shares: seal.custodians.iter().map(row).collect(),
            warnings: warnings.iter().map(|warning| sentence(warning)).collect(),
            ceremonies,
        }
    }
}

impl CeremonyProgress {
    fn new(
        title: &str,
        command: &'static str,
        roster: &Roster,
        acted: &[u32],
        needed: u32,
    ) -> Self {
        Self {
            title: title.to_owned(),
            command,
            acted: labels(roster, |index| acted.contains(index)),
            missing: (needed as usize).saturating_sub(acted.len()),
            waiting: labels(roster, |index| !acted.contains(index)),
            ..Self::default()
        }
    }
}

fn unseal(seal: &v1::SealStatus) -> Option<CeremonyProgress> {
    let ceremony = seal.ceremony.as_ref().filter(|ceremony| ceremony.kind == "unseal")?;
    let progress = CeremonyProgress::new(
        "Unseal",
        "conclave operator unseal",
        &roster(seal),
        collected(seal, "unseal"),
        ceremony.needed,
    );
    Some(CeremonyProgress { expires: time(ceremony.expires_at.as_ref()), ..progress })
}

fn renewal(seal: &v1::SealStatus, renewal: &v1::Renewal) -> CeremonyProgress {
    let names = renewal.custodians.iter().map(String::as_str).chain(std::iter::repeat(""));
    let new: Roster = (1..=renewal.shares)
        .zip(names)
        .map(|(index, name)| (index, custodian_label(index, name, false)))
        .collect();

    let progress = if renewal.stage == "proving" {
        CeremonyProgress::new(
            "Rekey: verifying the new shares",
            "conclave operator rekey prove",
            &new,
            &renewal.proven,
            renewal.shares,
        )
    } else {
        let (title, command) = match renewal.kind.as_str() {
            "rekey" => ("Rekey", "conclave operator rekey share --id ID"),
            _ => ("Wrapping key rotation", "conclave operator rotate-wrapping-key share --id ID"),
        };
        let mut old = roster(seal);
        old.retain(|(index, _)| !renewal.excluded.contains(index));

        let progress = CeremonyProgress::new(
            title,
            command,
            &old,
            collected(seal, &renewal.kind),
            seal.threshold,
        );
        CeremonyProgress { planned: labels(&new, |_| !renewal.custodians.is_empty()), ..progress }
    };
    CeremonyProgress {
        id: renewal.id.clone(),
        expires: time(renewal.expires_at.as_ref()),
        ..progress
    }
}

fn recovery(seal: &v1::SealStatus, recovery: &v1::Recovery) -> CeremonyProgress {
    let title = match &recovery.appointment {
        Some(_) => "Recovery: appointing approvers",
        None if recovery.approval.is_empty() => "Recovery: a new Administrator",
        None => "Recovery: overriding an approval",
    };
    let roster = roster(seal);

    CeremonyProgress {
        objected: labels(&roster, |index| recovery.against.contains(index)),
        approval: recovery.approval.clone(),
        expires: time(recovery.expires_at.as_ref()),
        due: time(recovery.due_at.as_ref()),
        id: recovery.id.clone(),
        ..CeremonyProgress::new(
            title,
            "conclave operator recover prove --id ID",
            &roster,
            &recovery.signed,
            seal.threshold,
        )
    }
}

/// Votes count separately for each device.
fn auto_unseal_votes(seal: &v1::SealStatus) -> Vec<CeremonyProgress> {
    let mut by_device: Vec<(&Option<v1::UnsealDevice>, Vec<u32>)> = Vec::new();
    for vote in &seal.auto_unseal_votes {
        match by_device.iter_mut().find(|(device, _)| **device == vote.device) {
            Some((_, voters)) => voters.push(vote.index),
            None => by_device.push((&vote.device, vec![vote.index])),
        }
    }

    let roster = roster(seal);
    let voters = by_device.iter().map(|(_, voters)| voters);
    voters
        .map(|voters| {
            CeremonyProgress::new(
                "Vote for auto-unseal",
                "conclave operator auto-unseal enable",
                &roster,
                voters,
                seal.threshold,
            )
        })
        .collect()
}

/// The shares that a node still holds for a ceremony of this kind.
pub(super) fn collected<'a>(seal: &'a v1::SealStatus, kind: &str) -> &'a [u32] {
    let ceremony =
        seal.ceremony.as_ref().filter(|ceremony| ceremony.kind == kind && !ceremony.collector_lost);
    ceremony.map_or(&[], |ceremony| &ceremony.accepted)
}

fn holder(seal: &v1::SealStatus, index: u32) -> Option<&v1::ShareHolder> {
    seal.holders.iter().find(|holder| holder.index == index && !holder.name.is_empty())
}

fn roster(seal: &v1::SealStatus) -> Roster {
    let entry = |index| {
        let holder = holder(seal, index).cloned().unwrap_or_default();
        (index, custodian_label(index, &holder.name, holder.self_declared))
    };
    (1..=seal.shares).map(entry).collect()
}

fn labels(roster: &Roster, is_wanted: impl Fn(&u32) -> bool) -> Vec<String> {
    roster.iter().filter(|(index, _)| is_wanted(index)).map(|(_, label)| label.clone()).collect()
}
