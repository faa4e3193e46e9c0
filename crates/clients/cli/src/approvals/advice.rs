//! Tells a requester who must approve, whether they must sign, and what to do afterwards.

use crate::io::typed_options::suggest;
use conclave_client::v1;
use conclave_core::machine::command_name::CommandName;

/// Returns the next step for a request.
pub(crate) fn next(approval: &v1::Approval) -> String {
    next_step(approval, approval.command == CommandName::UseKey.as_str())
}

/// Returns the next step for a request that covers only the start of the command's work.
pub(super) fn next_to_continue(approval: &v1::Approval) -> String {
    next_step(approval, true)
}

/// Returns the warning for an open request that would take a KMIP object in service from its clients.
pub(super) fn client_warning(approval: &v1::Approval) -> Option<String> {
    let details = approval.key_details.as_ref()?;
    let object = details.key.as_ref()?.object.as_ref()?;
    let holders = details.impact.as_ref()?.holders.as_ref()?;

    let stops_key = [CommandName::DeleteKey, CommandName::DisableKey]
        .iter()
        .any(|name| approval.command == name.as_str());
    let is_in_service = !object.hidden && object.revocation.is_none();

    (stops_key && is_in_service).then(|| {
        format!("once this request is approved, a client may be unable to read its data. {} To withdraw the request, run: \
             {}", holders.notes.join(" "), suggest!("conclave approval withdraw {}", approval.id))
    })
}

fn next_step(approval: &v1::Approval, must_repeat: bool) -> String {
    let option = if approval.signed { " --sign-key FILE" } else { "" };
    let afterwards = match must_repeat {
        true => "then you run this command again",
        false => "the cluster then makes the change, so you need not repeat this command",
    };

    // A retry with the same request ID names the same approval request, even after it has ended.
    match approval.state.as_str() {
        "open" => {
            let who = who_approves(approval);
            let key =
                if approval.security_keys { "each must sign with a security key; " } else { "" };
            format!(
                "{who}: {}; {key}{afterwards}",
                suggest!("conclave approval approve {}{option}", approval.id)
            )
        }
        "granted" if approval.bulk.is_some() => {
            format!(
                "the cluster is changing the keys; see: {}",
                suggest!("conclave approval show {}", approval.id)
            )
        }
        "executed" if !must_repeat => "nothing; the change was approved and made".to_owned(),
        _ => "to go on, run this command again, without --request-id".to_owned(),
    }
}

fn who_approves(approval: &v1::Approval) -> String {
    let role = if approval.role.is_empty() { "approver" } else { &approval.role };
    let others = |count: u32| match count {
        1 => format!("another {role}"),
        _ => format!("{count} other {role}s"),
    };

    let missing = approval.missing.unwrap_or_default().max(1);
    let has_signed = approval.agreements.iter().any(|vote| vote.principal == approval.requested_by);
    let may_sign = approval.signed
        && !approval.by_access_key
        && !has_signed
        && approval.vote_problem.is_empty();

    match (may_sign, missing) {
        (true, 1) => format!("you or {} runs", others(1)),
        (true, _) => format!("you and {}, or {}, each run", others(missing - 1), others(missing)),
        (false, 1) => format!("{} runs", others(1)),
        (false, _) => format!("{} each run", others(missing)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(signed: bool, missing: u32) -> v1::Approval {
        v1::Approval {
            id: "a1".to_owned(),
            state: "open".to_owned(),
            role: "Manager".to_owned(),
            requested_by: "wendy".to_owned(),
            missing: Some(missing),
            signed,
            ..Default::default()
        }
    }

    #[test]
    fn the_advice_counts_the_missing_approvers_and_asks_for_signatures() {
        let own_vote = v1::Agreement { principal: "wendy".to_owned(), ..Default::default() };

        for (approval, who) in [
            (request(false, 1), "another Manager runs:"),
            (request(false, 2), "2 other Managers each run:"),
            (request(true, 2), "you and another Manager, or 2 other Managers, each run:"),
            (request(true, 1), "you or another Manager runs:"),
            (v1::Approval { agreements: vec![own_vote], ..request(true, 1) }, "another Manager"),
            (v1::Approval { by_access_key: true, ..request(true, 2) }, "2 other Managers"),
        ] {
            let advice = next(&approval);
            assert!(advice.starts_with(who), "{advice}");
            assert_eq!(advice.contains("a1 --sign-key FILE"), approval.signed, "{advice}");
        }
    }

    #[test]
    fn the_advice_says_whether_to_repeat_the_command() {
        let change = request(false, 1);
        let key_use = v1::Approval { command: "UseKey".to_owned(), ..change.clone() };
        let executed = v1::Approval { state: "executed".to_owned(), ..change.clone() };

        assert!(next(&change).ends_with("you need not repeat this command"));
        assert!(next(&key_use).ends_with("run this command again"));
        assert!(next(&executed).starts_with("nothing"));
    }
}
