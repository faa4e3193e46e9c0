//! An approval policy as a fact of an audit record.

use super::policy::{ApprovalPolicy, ApprovalQuorum, CoveredActions, SignGrant};
use super::signing::SigningRule;
use crate::audit::fact_value::join_list;

/// The name of the fact.
pub const POLICY: &str = "approval_policy";

const NONE: &str = "none";

/// Returns `none`, or a text such as `preset=dual-control quorum=2 role=Manager life_ms=3600000 signed=false`.
/// It leaves out `set_at`, which is no setting.
pub fn format(policy: Option<&ApprovalPolicy>) -> String {
    let Some(policy) = policy else { return NONE.to_owned() };
    let ApprovalPolicy { covered, quorum, role, life_ms, signing, set_at: _, groups, sign_grant } =
        policy;

    let covered = match covered {
        CoveredActions::Preset(preset) => format!("preset={preset}"),
        CoveredActions::Actions(actions) => format!("actions={}", join_list(actions)),
    };
    let quorum = quorum.get();
    let signed = signing.is_required();
    let keys = if signing.needs_security_key() { " security_keys=true" } else { "" };
    let passkeys = if signing.allows_passkeys() { " passkeys=true" } else { "" };
    let groups =
        groups.as_ref().map_or_else(String::new, |it| format!(" groups={}", join_list(it)));
    let grant = sign_grant
        .map_or_else(String::new, |it| format!(" grant_uses={} grant_ms={}", it.uses, it.life_ms));
    format!(
        "{covered} quorum={quorum} role={role} life_ms={life_ms} signed={signed}{keys}{passkeys}{groups}{grant}"
    )
}

/// Reads the result of [`format()`]. Returns `None` for any other text.
pub fn parse(text: &str) -> Option<Option<ApprovalPolicy>> {
    if text == NONE {
        return Some(None);
    }
    let setting =
        |name: &str| text.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));

    let covered = match setting("preset") {
        Some(preset) => CoveredActions::Preset(preset.parse().ok()?),
        None => {
            let names = setting("actions")?.split_terminator(',');
            CoveredActions::Actions(names.map(|name| name.parse().ok()).collect::<Option<_>>()?)
        }
    };
    let security_keys = setting("security_keys").unwrap_or("false").parse().ok()?;
    let passkeys = setting("passkeys").unwrap_or("false").parse().ok()?;
    let sign_grant = match setting("grant_uses").zip(setting("grant_ms")) {
        Some((uses, ms)) => Some(SignGrant { uses: uses.parse().ok()?, life_ms: ms.parse().ok()? }),
        None => None,
    };
    Some(Some(ApprovalPolicy {
        sign_grant,
        covered,
        quorum: ApprovalQuorum::new(setting("quorum")?.parse().ok()?)?,
        role: setting("role")?.parse().ok()?,
        life_ms: setting("life_ms")?.parse().ok()?,
        signing: SigningRule::from_flags(setting("signed")?.parse().ok()?, security_keys)
            .with_passkeys(passkeys),
        set_at: None,
        groups: setting("groups").map(|names| names.split(',').map(str::to_owned).collect()),
    }))
}
