//! The cells of the history's rows, in the order of their sections' columns.

use super::cell::{Bar, Cell};
use super::wording::{Names, action_list, duration, moment, requirement, words};
use crate::history::{
    Action, Ceremony, CeremonyKind, Custodian, Custody, Exception, ExceptionKind, Outcome,
    PolicySpan, PolicyState, Purge, Row, Selection, Time,
};

pub(super) fn of(
    row: &Row,
    names: &Names,
    selection: &Selection,
    notes_unsigned: bool,
) -> Vec<Cell> {
    match row {
        Row::Exception(row) => exception(row, names, selection),
        Row::Custody(row) => custody(row),
        Row::Ceremony(row) => ceremony(row, names),
        Row::Policy(row) => policy(row, names, selection, notes_unsigned),
        Row::Export(row) => action(row, ("Export key".to_owned(), &["scope", "operation"]), names),
        Row::Deletion(row)
        | Row::Grant(row)
        | Row::KeyChange(row)
        | Row::Revocation(row)
        | Row::NodeChange(row)
        | Row::Override(row)
        | Row::Approved(row) => action(row, headline(row, names), names),
        Row::Purge(row) => purge(row, names),
    }
}

fn exception(row: &Exception, names: &Names, period: &Selection) -> Vec<Cell> {
    use ExceptionKind::*;

    let shares: Vec<_> = row.shares.iter().map(u8::to_string).collect();
    let subject = row.subject.as_ref().map(|subject| match row.kind {
        Override => format!("Command: {}", action_name(subject)),
        Restore => format!("Method: {}", words(&subject.replace("restore", "restore of a backup"))),
        SeveralShares => format!("Holder: {subject}"),
        CleartextImport => format!(
            "Key: {}",
            subject.parse().map_or_else(|_| subject.clone(), |id| names.name(id))
        ),
        AutoUnseal => format!("Device: {subject}"),
        _ => format!("Concerns: {subject}"),
    });

    let finding = Cell::alert(words(&format!("{:?}", row.kind)))
        .texts([row.kind.explanation()])
        .notes(subject)
        .notes((!shares.is_empty()).then(|| format!("Shares: {}", shares.join(", "))))
        .notes(row.count.map(|count| format!("Number: {count}")));

    // A placeholder names no instance.
    let place = match (row.kind, period.instance) {
        (DroppedRecords, Some(_)) => {
            Cell::absent("Unknown; they may all belong to other instances")
        }
        (DroppedRecords, None) => Cell::absent("Unknown; see the purges"),
        _ => Cell::of(names.place(row.instance)),
    };

    let until = row.until.unwrap_or(row.from);
    let when = match row.kind {
        NoPolicy | SeveralShares | SoleControl | UnnamedShares | AutoUnseal | EarlierRelease
        | NoOpeningState => lasting(row.from, until, period),
        MissingReceipts => lasting(row.from, period.until, period),
        _ => stretch(row.from, until),
    };
    vec![finding, place, when.notes(row.record.map(record))]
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
        CeremonyKind::Acknowledgement => "Share drill, naming the holder".to_owned(),
        kind => words(&format!("{kind:?}")),
    };
    let what = Cell::strong(kind)
        .notes(row.epoch.map(share_set))
        .notes(names.details(&row.details, &["shares_used"]))
        .notes(row.reason.as_deref().map(reason))
        .notes(row.end_reason.as_ref().map(|text| format!("Reason to end it: {text}")));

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

fn policy(row: &PolicySpan, names: &Names, period: &Selection, notes_unsigned: bool) -> Vec<Cell> {
    let (class, policy) = match &row.policy {
        PolicyState::Unknown => ("unknown", Cell::alert("Not shown by the records")),
        PolicyState::None if row.instance.is_some() => {
            ("unknown", Cell::absent("No policy of its own"))
        }
        PolicyState::None => ("missing", Cell::alert("No policy")),
        PolicyState::InForce {
            covers,
            quorum,
            role,
            signed,
            security_keys,
            passkeys,
            groups,
            request_life_s,
        } => {
            let verb = match (signed, security_keys) {
                (_, true) => "sign with security keys",
                (true, false) if *passkeys => "sign with keys or passkeys",
                (true, false) => "sign",
                (false, false) => "approve",
            };
            let terms = format!(
                "Approvers have the role {role} and {verb} within {}.",
                duration(*request_life_s)
            );
            let groups = (!groups.is_empty())
                .then(|| format!("One comes from each of: {}.", groups.join(", ")));
            let unsigned = (notes_unsigned && !signed && covers == "dual-control")
                .then(|| "Unsigned: a copy of an approver's token can approve.".to_owned());
            let notes = [terms].into_iter().chain(groups).chain(unsigned);
            ("in-force", Cell::of(requirement(*quorum, covers)).notes(notes))
        }
    };

    let elapsed =
        |time: Time| u128::from(time.0.min(period.until.0).saturating_sub(period.since.0));
    let position = |time: Time| elapsed(time) * 1_000 / elapsed(period.until).max(1);
    let before = position(row.from);
    let bar = Some(Bar { class, before, length: position(row.until).saturating_sub(before) });

    let set_by = row.set_by.as_ref().map_or_else(
        || Cell::absent("No command in this period"),
        |action| {
            requester(action, names)
                .notes(consent(action, names))
                .notes(action.reason.as_deref().map(reason))
                .notes([record(action.record)])
        },
    );
    vec![
        Cell::strong(names.place(row.instance)),
        policy,
        Cell { bar, ..lasting(row.from, row.until, period) },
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
            "BindRole" | "CompleteRecovery" => {
                format!("Give the role {} to {}", detail("role")?, principal.or(group)?)
            }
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
    let what = Cell::strong(headline)
        .texts(target)
        .notes(names.details(&row.details, shown))
        .notes(request(row));

    let mut cells = vec![when(row.at, row.record), what];
    cells.extend(attribution_to_restore(row).unwrap_or_else(|| attribution(row, names)));
    cells
}

/// The requester, the approvers and the reason.
fn attribution(row: &Action, names: &Names) -> [Cell; 3] {
    let approvers = approvers(row, names);
    let approved = match approvers.is_empty() {
        true => Cell::absent("Nobody"),
        false => Cell::default().texts(approvers).notes(row.signed.then_some("Signed")),
    };
    let reason = row.reason.as_ref().map_or_else(|| Cell::absent("None recorded"), Cell::of);

    [requester(row, names), approved, reason]
}

/// Replaces [`attribution`] for a part of a restore, which would otherwise look like a command that nobody approved.
fn attribution_to_restore(row: &Action) -> Option<[Cell; 3]> {
    if !matches!(row.details.get("part_of")?.as_str(), "RestoreBackup" | "RecoverQuorum") {
        return None;
    }

    let texts = match row.action.as_str() {
        "CancelDeletion" | "CancelTrim" => {
            ["The restore", "Not required", "A restore cancels every pending deletion."]
        }
        _ => [
            "Unknown",
            "Unknown",
            "The restore repeated this change, whose original record is lost.",
        ],
    };
    Some(texts.map(Cell::absent))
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

    let destroyed = row.destroyed_nodes.iter().map(|node| {
        format!("Node {node}: no receipt for a former disk, which two people state was destroyed")
    });

    let mut receipts = Cell::default().texts(given.chain(destroyed)).alerts(missing);
    if receipts.lines.is_empty() {
        receipts = Cell::alert("No receipt by the end of the period");
    }

    vec![
        when(row.at, row.record),
        Cell::of(names.key(row.key, row.instance)).notes(dropped),
        receipts,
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
    let signer = action.requester.filter(|_| action.requester_signed);
    let name = |id| match action.passkey_signers.contains(&id) {
        true => format!("{} with a passkey", names.name(id)),
        false => names.name(id),
    };
    let requester = signer.map(|id| format!("{} (requester)", name(id)));
    let others = action.approvers.iter().map(|id| name(*id));

    requester.into_iter().chain(others).chain(custodians).collect()
}

/// The approvers and their request, for a row without columns for them.
fn consent(action: &Action, names: &Names) -> impl Iterator<Item = String> {
    let approvers = approvers(action, names);
    let verb = if action.signed { "Signed" } else { "Approved" };
    let approved = (!approvers.is_empty()).then(|| format!("{verb} by {}", approvers.join(", ")));

    approved.into_iter().chain(request(action))
}

fn request(action: &Action) -> Option<String> {
    action.approval.map(|id| format!("Request: {id}"))
}

fn reason(text: &str) -> String {
    format!("Reason: {text}")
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

/// The time of a condition, which the end of the period does not end.
fn lasting(from: Time, until: Time, period: &Selection) -> Cell {
    if until < period.until {
        return stretch(from, until);
    }
    Cell::of(moment(from)).texts(["Still applies at the end of the period"])
}

fn stretch(from: Time, until: Time) -> Cell {
    let start = Cell::of(moment(from));

    match until.0.saturating_sub(from.0) {
        0 => start,
        1..1_000 => start.notes(["Less than a second"]),
        ms => start.texts([format!("to {}", moment(until))]).notes([duration(ms / 1_000)]),
    }
}
