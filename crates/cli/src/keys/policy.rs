//! `conclave key policy`.

use super::change_output;
use super::change_summary::KeyChange;
use super::deletion_policy::{DeletionWindowArgs, WINDOW_FLAGS};
use super::publication::{PUBLICATION_FLAGS, PublicationArgs};
use crate::approvals::policy;
use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::CliResult;
use crate::io::value_formats::{parse_duration, parse_seconds, parse_time};
use clap::Args;
use conclave_client::{Client, v1};
use conclave_core::keys::client_cache::MessageFormat;
use conclave_core::limits::{MAX_CACHE_AGE_S, MAX_VERSIONS_PER_KEY};

/// Arguments of `key policy`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true)
    .args(["rotate_every", "max_uses", "dual_auth", "expires", "lock_export", "max_versions", "max_cache_age", "message_format"]).args(WINDOW_FLAGS).args(PUBLICATION_FLAGS))]
#[command(override_usage = "conclave key policy [OPTIONS] <KEY>")]
pub struct PolicyArgs {
    /// Key ID (UUID) or alias
    key: String,
    /// Rotate the key automatically at this interval (1d to 2560d), such as 30d or "90 days"; `off` removes the schedule
    #[arg(long, value_name = "DURATION|off", value_parser = parse_period)]
    rotate_every: Option<u64>,
    /// Maximum number of encryptions, signatures or MACs per key version, or `off` for no limit. Uses from before the key had a
    /// limit do not count
    #[arg(long, value_name = "N|off", value_parser = parse_uses)]
    max_uses: Option<u64>,
    /// What happens when a version reaches --max-uses: the key rotates, or it refuses further uses [default: rotate; a
    /// key pair or an imported key always refuses]
    #[arg(long, value_parser = choice::one_of(["rotate", "refuse"]), requires = "max_uses")]
    at_limit: Option<String>,
    #[command(flatten)]
    windows: DeletionWindowArgs,
    /// Require two principals to delete this key. Cannot be undone, or combined with other changes
    #[arg(long, conflicts_with = "rotate_every", conflicts_with = "max_uses", conflicts_with_all = WINDOW_FLAGS)]
    dual_auth: bool,
    /// Change when the key expires, such as 2027-03-01 or "in 90d"; `never` removes the date. Cannot be combined with
    /// other changes
    #[arg(long, value_name = "TIME|never", value_parser = parse_expiry,
        conflicts_with_all = ["rotate_every", "max_uses", "dual_auth"], conflicts_with_all = WINDOW_FLAGS)]
    expires: Option<NewExpiry>,
    /// Forbid exports and plaintext backups of this key in every protocol. Cannot be undone, or combined with other changes
    #[arg(long, conflicts_with_all = ["rotate_every", "max_uses", "dual_auth", "expires"], conflicts_with_all = WINDOW_FLAGS)]
    lock_export: bool,
    /// How many versions the key may have: at least as many as it has now, and at most 10000. If scheduled rotation has
    /// stopped at the old limit, it resumes. Cannot be combined with other changes
    #[arg(long, value_name = "N", value_parser = parse_version_limit,
        conflicts_with_all = ["rotate_every", "max_uses", "dual_auth", "expires", "lock_export"], conflicts_with_all = WINDOW_FLAGS)]
    max_versions: Option<u32>,
    /// Allow local encryption in the SDKs, and set for how long (1s to 24h) a client without contact to the cluster may
    /// use a cached key; `off` forbids it. Cannot be combined with other changes
    #[arg(long, value_name = "DURATION|off", value_parser = parse_cache_age,
        conflicts_with_all = ["rotate_every", "max_uses", "dual_auth", "expires", "lock_export", "max_versions"], conflicts_with_all = WINDOW_FLAGS)]
    max_cache_age: Option<u32>,
    /// The format in which the SDKs write local messages. Format 2 supports lookups and needs fewer branch keys, but the SDKs
    /// of release 0.2.0 cannot read it. Cannot be combined with other changes
    #[arg(long, value_name = "1|2", value_parser = parse_message_format,
        conflicts_with_all = ["rotate_every", "max_uses", "dual_auth", "expires", "lock_export", "max_versions", "max_cache_age"],
        conflicts_with_all = WINDOW_FLAGS)]
    message_format: Option<MessageFormat>,
    #[command(flatten)]
    publication: PublicationArgs,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

/// The value of `--expires`; `None` for never.
#[derive(Clone, Copy, Debug)]
struct NewExpiry(Option<prost_types::Timestamp>);

pub(super) async fn run(args: PolicyArgs, globals: &GlobalArgs, client: &Client) -> CliResult {
    if args.dual_auth {
        return dual_auth(args, globals, client).await;
    }
    if args.lock_export {
        let question = ConfirmationPrompt::new(args.yes, "key policy --lock-export")?;
        question.ask("Nobody will be able to export this key, not even to move it to another system. This cannot be undone.").await?;
        let request = v1::KeyRequest { request_id: globals.request_id(), key: args.key };
        return Ok(change_output(
            &KeyChange::ExportLocked,
            &client.lock_key_export(request).await?,
        ));
    }
    if let Some(NewExpiry(expires_at)) = args.expires {
        let request =
            v1::SetKeyExpiryRequest { request_id: globals.request_id(), key: args.key, expires_at };
        return Ok(change_output(
            &KeyChange::ExpiryChanged,
            &client.set_key_expiry(request).await?,
        ));
    }
    if let Some(max_versions) = args.max_versions {
        let request = v1::SetVersionLimitRequest {
            request_id: globals.request_id(),
            key: args.key,
            max_versions,
        };
        let answer = client.set_version_limit(request).await?;
        return Ok(change_output(&KeyChange::VersionLimitChanged, &answer));
    }
    if let Some(max_cache_age_s) = args.max_cache_age {
        let request = v1::SetCacheAgeRequest {
            request_id: globals.request_id(),
            key: args.key,
            max_cache_age_s,
        };
        return Ok(change_output(
            &KeyChange::CacheAgeChanged,
            &client.set_cache_age(request).await?,
        ));
    }
    if let Some(format) = args.message_format {
        let request = v1::SetMessageFormatRequest {
            request_id: globals.request_id(),
            key: args.key,
            message_format: format.number(),
        };
        let answer = client.set_message_format(request).await?;
        return Ok(change_output(&KeyChange::MessageFormatChanged(format), &answer));
    }
    if let Some(request) = args.publication.request() {
        let request = v1::SetPublicationRequest {
            request_id: globals.request_id(),
            key: args.key,
            ..request
        };
        return Ok(change_output(
            &KeyChange::PublicationChanged,
            &client.set_publication(request).await?,
        ));
    }
    let refuses = args.at_limit.as_deref() == Some("refuse");
    let request = v1::SetKeyPolicyRequest {
        request_id: globals.request_id(),
        key: args.key,
        rotate_every_s: args.rotate_every,
        windows: args.windows.change(),
        usage_limit: args.max_uses.map(|uses| v1::UsageLimit { uses, refuses }),
        ..Default::default()
    };
    Ok(change_output(&KeyChange::PolicyChanged, &client.set_key_policy(request).await?))
}

async fn dual_auth(args: PolicyArgs, globals: &GlobalArgs, client: &Client) -> CliResult {
    let question = ConfirmationPrompt::new(args.yes, "key policy --dual-auth")?;
    let impact = "Deleting this key will require two principals. This cannot be undone.";
    question.ask(impact).await?;
    let request = v1::SetApprovalPolicyRequest {
        request_id: globals.request_id(),
        scope: format!("key:{}", args.key),
        preset: "dual-delete".to_owned(),
        ..Default::default()
    };
    let scope = request.scope.clone();
    let done = client.set_approval_policy(request).await?;
    Ok(match client.get_key(&args.key).await {
        Ok(shown) => {
            let v1::ApprovalPolicyAnswer { log_index, replayed, .. } = done;
            let answer = v1::KeyAnswer { log_index, replayed, ..shown };
            change_output(&KeyChange::DualAuthRequired, &answer)
        }
        // The policy was set even if the key cannot be read: an Administrator may set it without seeing the key.
        Err(_) => policy::shown(&scope, &done),
    })
}

fn parse_expiry(text: &str) -> Result<NewExpiry, String> {
    let date = (!text.trim().eq_ignore_ascii_case("never")).then(|| parse_time(text));
    date.transpose().map(NewExpiry)
}

pub(super) fn parse_version_limit(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(limit @ 1..=MAX_VERSIONS_PER_KEY) => Ok(limit),
        _ => Err(format!("expected an integer from 1 to {MAX_VERSIONS_PER_KEY}")),
    }
}

fn parse_cache_age(text: &str) -> Result<u32, String> {
    let age_s = if text.eq_ignore_ascii_case("off") { 0 } else { parse_seconds(text)? };
    u32::try_from(age_s)
        .ok()
        .filter(|it| *it <= MAX_CACHE_AGE_S)
        .ok_or_else(|| "expected at most 24h, or `off`".to_owned())
}

fn parse_message_format(text: &str) -> Result<MessageFormat, &'static str> {
    text.trim().parse().ok().and_then(MessageFormat::from_number).ok_or("expected 1 or 2")
}

/// Parses a positive number of uses, or `off` as 0.
fn parse_uses(text: &str) -> Result<u64, &'static str> {
    match text.parse() {
        Ok(uses @ 1..) => Ok(uses),
        _ if text.eq_ignore_ascii_case("off") => Ok(0),
        _ => Err("expected a positive integer or `off`"),
    }
}

/// Parses a duration into seconds, or `off` as 0.
fn parse_period(text: &str) -> Result<u64, String> {
    if text.eq_ignore_ascii_case("off") {
        return Ok(0);
    }
    let period = parse_duration(text)
        .map_err(|wrong| format!("{wrong}; use `off` to remove the schedule"))?;
    Ok(period.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rotation_period_parses_as_a_duration_or_off() {
        assert_eq!(parse_period("90d"), Ok(7_776_000));
        assert_eq!(parse_period("Off"), Ok(0));
        for text in ["", "0s", "never"] {
            let wrong = parse_period(text).unwrap_err();
            assert!(wrong.ends_with("use `off` to remove the schedule"), "{wrong}");
        }
    }
}
