//! The cells of the history's rows, in the order of their sections' columns.

use super::cell::{Bar, Cell};
use super::wording::{Names, action_list, duration, moment, requirement, words};
use crate::history::{
    Action, Ceremony, CeremonyKind, Custodian, Custody, Exception, ExceptionKind, Outcome,
    PolicySpan, PolicyState, Purge, Row, Selection, Time,
};

pub(super) fn of(row: &Row, names: &Names, selection: &Selection) -> Vec<Cell> {
    match row {
        Row::Exception(row) => exception(row, names),
        Row::Custody(row) => custody(row),
        Row::Ceremony(row) => ceremony(row, names),
        Row::Policy(row) => policy(row, names, selection),
        Row::Export(row) => action(row, ("Export key".to_owned(), &["scope", "operation"]), names),
        Row::Deletion(row) | Row::Grant(row) | Row::Override(row) | Row::Approved(row) => {
            action(row, headline(row, names), names)
        }
        Row::Purge(row) => purge(row, names),
    }
}

fn exception(row: &Exception, names: &Names) -> Vec<Cell> {
    let shares: Vec<_> = row.shares.iter().map(u8::to_string).collect();
    let subject = row.subject.as_ref().map(|subject| match row.kind {
        ExceptionKind::Override => format!("Command: {}", action_name(subject)),
        _ => format!("Concerns: {subject}"),
    });

    let finding = Cell::alert(words(&format!("{:?}", row.kind)))
        .texts([row.kind.explanation()])
        .notes(subject)
        .notes((!shares.is_empty()).then(|| format!("Shares: {}", shares.join(", "))))
        .notes(row.count.map(|count| format!("Number: {count}")));
    let when = stretch(row.from, row.until.unwrap_or(row.from)).notes(row.record.map(record));

    vec![finding, Cell::of(names.place(row.instance)), when]
}

fn custody(row: &Custody) -> Vec<Cell> {
    let needed = format!("{} of {}", row.threshold, row.custodians.len());

    vec![
        when(row.from, row.record),
        Cell::strong(needed).notes([share_set(row.epoch)]),
        Cell::default().texts(row.custodians.iter().map(custodian)),
    ]
}

fn ceremony(row: &Ceremony, names: &Names) -> Vec<Cell> {
    let kind = match row.kind {
        CeremonyKind::Init => "Create the root key".to_owned(),
        CeremonyKind::Rekey => "Replace the shares (rekey)".to_owned(),
        CeremonyKind::Acknowledgement => "Put a name to a share".to_owned(),
        kind => words(&format!("{kind:?}")),
    };
    let what = Cell::strong(kind)
        .notes(row.epoch.map(share_set))
        .notes(names.details(&row.details, &["shares_used"]));

    let mut who = Cell::default();
    for (heading, custodians) in [
        ("Took part", &row.custodians),
        ("Objected", &row.objectors),
        ("Received new shares", &row.new_custodians),
    ] {
        who = who
            .notes((!custodians.is_empty()).then_some(heading))
            .texts(custodians.iter().map(custodian));
    }
    if let Some(start) = &row.started_by {
        who = who
            .notes(start.requester.map(|id| format!("Started by {}", names.name(id))))
            .notes(consent(start, names));
    }
    who = who.notes(row.ended_by.map(|id| format!("Ended by {}", names.name(id))));
    if who.lines.is_empty() {
        who = Cell::absent("Nobody is recorded");
    }

    let outcome = format!("{:?}", row.outcome);
    let outcome =
        if row.outcome == Outcome::Completed { Cell::of(outcome) } else { Cell::strong(outcome) };
    vec![stretch(row.started, row.ended).notes([record(row.record)]), what, who, outcome]
}

fn policy(row: &PolicySpan, names: &Names, period: &Selection) -> Vec<Cell> {
    let (class, policy) = match &row.policy {
        PolicyState::Unknown => ("unknown", Cell::alert("Not shown by the records")),
        PolicyState::None if row.instance.is_some() => {
            ("unknown", Cell::absent("No policy of its own"))
        }
        PolicyState::None => ("missing", Cell::alert("No policy")),
        PolicyState::InForce { covers, quorum, role, signed, request_life_s } => {
            let verb = if *signed { "sign" } else { "approve" };
            let terms = format!(
                "Approvers have the role {role} and {verb} within {}.",
                duration(*request_life_s)
            );
            ("in-force", Cell::of(requirement(*quorum, covers)).notes([terms]))
        }
    };

    let elapsed =
        |time: Time| u128::from(time.0.min(period.until.0).saturating_sub(period.since.0));
    let position = |time: Time| elapsed(time) * 1_000 / elapsed(period.until).max(1);
    let before = position(row.from);
    let bar = Some(Bar { class, before, length: position(row.until).saturating_sub(before) });

    let set_by = row.set_by.as_ref().map_or_else(Cell::default, |action| {
        requester(action, names).notes(consent(action, names)).notes([record(action.record)])
    });
    vec![
        Cell::strong(names.place(row.instance)),
        policy,
        Cell { bar, ..stretch(row.from, row.until) },
        set_by,
    ]
}

/// What a command did, and the details that need no further line.
type Headline = (String, &'static [&'static str]);

fn headline(row: &Action, names: &Names) -> Headline {
    let detail = |name: &str| row.details.get(name);
    let principal = detail("principal").and_then(|id| Some(names.name(id.parse().ok()?)));
    let group = detail("group").map(|group| format!("group {group}"));

    let sentence = || -> Option<Headline> {
        let text = match row.action.as_str() {
            "BindRole" => format!("Give the role {} to {}", detail("role")?, principal.or(group)?),
            "UnbindRole" => {
                format!("Take the role {} from {}", detail("role")?, principal.or(group)?)
            }
            "SetGroupMember" if detail("member")? == "true" => {
                format!("Add {} to {}", principal?, group?)
            }
            "SetGroupMember" => format!("Remove {} from {}", principal?, group?),
            "CreateToken" => format!("Create a token for {}", principal?),
            "UseKey" => format!("Permit one use: {}", action_list(detail("operation")?)),
            _ => return None,
        };
        Some((text, &["scope", "role", "principal", "group", "member", "operation"]))
    };
    sentence().unwrap_or_else(|| (action_name(&row.action), &["scope"]))
}

fn action(row: &Action, (headline, shown): Headline, names: &Names) -> Vec<Cell> {
    let target = match (row.key, row.details.get("scope")) {
        (Some(key), _) => Some(names.key(key, row.instance)),
        (None, Some(scope)) => Some(names.scope(scope, row.instance)),
        (None, None) => row.instance.map(|instance| names.place(Some(instance))),
    };
    let what = Cell::strong(headline).texts(target).notes(names.details(&row.details, shown));

    let approvers = approvers(row, names);
    let approved = match approvers.is_empty() {
        true => Cell::absent("Nobody"),
        false => Cell::default().texts(approvers).notes(row.signed.then_some("Signed")),
    };
    let reason = row.reason.as_ref().map_or_else(|| Cell::absent("None recorded"), Cell::of);

    vec![when(row.at, row.record), what, requester(row, names), approved, reason]
}

fn purge(row: &Purge, names: &Names) -> Vec<Cell> {
    let dropped = row.drops_history.then_some("Its earlier audit records were removed with it.");
    let given = row.receipts.iter().map(|receipt| {
        format!("Node {}: {}, record {}", receipt.node, moment(receipt.at), receipt.record)
    });
    let missing = row
        .missing_nodes
        .iter()
        .map(|node| format!("Node {node}: no receipt by the end of the period"));

    vec![
        when(row.at, row.record),
        Cell::of(names.key(row.key, row.instance)).notes(dropped),
        Cell::default().texts(given).alerts(missing),
    ]
}

/// Rewords the names that a reader could not guess.
fn action_name(action: &str) -> String {
    let reworded = match action {
        "BindRole" => "Grant a role",
        "UnbindRole" => "Revoke a role",
        "SetGroupMember" => "Change a group's members",
        "DeleteNow" => "Destroy key without waiting",
        "GraceOver" => "Destroy key after its waiting time",
        "RestoreWindowOver" => "Erase the material of a destroyed key",
        "AutoPurge" => "Purge key on schedule",
        "PurgeClosed" => "Purge a closed instance",
        "TrimKey" => "Delete old versions of a key",
        "TrimDue" => "Erase old versions of a key",
        "AcceptTime" => "Accept a jump of the clock",
        _ => return words(action),
    };
    reworded.to_owned()
}

fn requester(action: &Action, names: &Names) -> Cell {
    action.requester.map_or_else(|| Cell::absent("No account"), |id| Cell::of(names.name(id)))
}

fn approvers(action: &Action, names: &Names) -> Vec<String> {
    let custodians = action.by_custodians.then(|| "The custodians".to_owned());
    action.approvers.iter().map(|id| names.name(*id)).chain(custodians).collect()
}

/// The approvers and the reason, for a row without columns for them.
fn consent(action: &Action, names: &Names) -> impl Iterator<Item = String> {
    let approvers = approvers(action, names);
    let approved = (!approvers.is_empty()).then(|| format!("Approved by {}", approvers.join(", ")));

    approved.into_iter().chain(action.reason.as_ref().map(|reason| format!("Reason: {reason}")))
}

fn custodian(Custodian { share, name, self_declared }: &Custodian) -> String {
    match name {
        None => format!("Share {share} (no name recorded)"),
        Some(name) if *self_declared => format!("Share {share} (named by its holder): {name}"),
        Some(name) => format!("Share {share}: {name}"),
    }
}

fn share_set(epoch: u32) -> String {
    format!("Share set {epoch}")
}

fn record(number: u64) -> String {
    format!("Record {number}")
}

fn when(at: Time, number: u64) -> Cell {
    Cell::of(moment(at)).notes([record(number)])
}

fn stretch(from: Time, until: Time) -> Cell {
    let start = Cell::of(moment(from));

    match until.0.saturating_sub(from.0) {
        0 => start,
        1..1_000 => start.notes(["Less than a second"]),
        ms => start.texts([format!("to {}", moment(until))]).notes([duration(ms / 1_000)]),
    }
}
