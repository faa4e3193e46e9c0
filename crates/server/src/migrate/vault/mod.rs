//! `conclave migrate vault`: copies the keys of a transit engine. It keeps no state of its own, so it can be repeated.

pub(crate) mod copy_key;
pub(crate) mod source;
mod verify;

use conclave_cli::offline::{OfflineResult, VaultSource};
use conclave_client::{Client, Error, Reason};
use conclave_core::feature_levels;
use conclave_core::limits::{MAX_VERSIONS_PER_KEY, VERSIONS_PER_KEY};
use conclave_proto::v1;
use conclave_transit::portable::DISABLE_UPSERT;
use copy_key::{CopiedKey, CopyError, CopyOutcome, KeyCopier};
use futures::stream::{self, StreamExt};
use http::StatusCode;
use indicatif::{ProgressBar, ProgressStyle};
use serde::Deserialize;
use serde_json::{Value, json};
use source::{Source, SourceError};
use std::fmt::Write;
use std::io::IsTerminal;

const CONCURRENT_KEYS: usize = 16;
/// OpenBao lists this many names at once. Vault ignores the limit, and lists all.
const PAGE_SIZE: usize = 1_000;
/// Without a terminal, progress is reported after each so many keys.
const PROGRESS_KEYS: u64 = 1_000;

#[derive(Default, Deserialize)]
struct KeyList {
    #[serde(default)]
    keys: Vec<String>,
}

#[derive(Default)]
struct Report {
    copied: u64,
    updated: u64,
    unchanged: u64,
    /// How many of all those keys are locked against export. The others are exportable.
    locked: u64,
    /// Names with a reason.
    failed: Vec<(String, String)>,
    notes: Vec<(String, String)>,
}

/// Copies the keys of `from` into the instance of `client`, or only reports what that would do.
pub async fn run(
    from: &VaultSource,
    client: &Client,
    instance: &str,
    lock_export: bool,
    dry_run: bool,
) -> OfflineResult {
    let source = Source::new(from)?;
    let mut names = list(&source, "").await?;
    client.get_instance(instance).await.map_err(|mut error| {
        if error.reason == Reason::NotFound {
            error.next = format!("create it, and give yourself the role Manager in it: conclave instance create {instance}").into();
        }
        error
    })?;
    let copier = KeyCopier {
        source: &source,
        client,
        lock_export,
        dry_run,
        new_version_limit: new_version_limit(client).await?,
    };
    let mut report = Report::default();
    let style = ProgressStyle::with_template("{spinner} {pos} keys, {per_sec}")
        .unwrap_or_else(|_| ProgressStyle::default_spinner());
    let progress = ProgressBar::new_spinner().with_style(style);
    while let Some(last) = names.last().cloned() {
        // OpenBao also lists the folder of its wrapping key.
        let keys = stream::iter(names).filter(|name| std::future::ready(!name.ends_with('/')));
        let mut copies = keys
            .map(|name| async { (copier.copy(&name).await, name) })
            .buffer_unordered(CONCURRENT_KEYS);
        while let Some((outcome, name)) = copies.next().await {
            report.add(&name, outcome).inspect_err(|_| progress.finish_and_clear())?;
            progress.inc(1);
            if progress.position().is_multiple_of(PROGRESS_KEYS) && !std::io::stderr().is_terminal()
            {
                let _ = std::io::Write::write_all(
                    &mut std::io::stderr(),
                    format!("{} keys done\n", progress.position()).as_bytes(),
                );
            }
        }
        names = list(&source, &last).await?;
    }
    progress.finish_and_clear();
    if let Err(problem) = copy_upsert_setting(&source, client, instance, dry_run).await {
        report
            .notes
            .push(("config/keys".to_owned(), format!("disable_upsert was not copied: {problem}")));
    }
    Ok(report.render(instance, dry_run))
}

/// Returns the version limit that the cluster gives a new transit key.
async fn new_version_limit(client: &Client) -> Result<u32, Error> {
    let level = client.get_caller().await?.feature_level;
    Ok(if level >= feature_levels::VERSION_LIMITS {
        MAX_VERSIONS_PER_KEY
    } else {
        VERSIONS_PER_KEY
    })
}

async fn copy_upsert_setting(
    source: &Source,
    client: &Client,
    instance: &str,
    dry_run: bool,
) -> Result<(), String> {
    match source.get::<Value>("config/keys").await {
        Ok(config) if config["disable_upsert"] == true && !dry_run => {
            let extras = v1::PolicyExtras {
                annotations: [(DISABLE_UPSERT.to_owned(), "true".to_owned())].into(),
                dual_auth: None,
            };
            let change = v1::SetInstancePolicyRequest {
                instance: instance.to_owned(),
                extras: Some(extras),
                ..Default::default()
            };
            client.set_instance_policy(change).await.map(drop).map_err(|error| error.message)
        }
        // Vault before 1.13 has no such setting.
        Ok(_) | Err(SourceError::Refused(StatusCode::NOT_FOUND, _)) => Ok(()),
        Err(SourceError::Refused(_, problem) | SourceError::Unavailable(problem)) => Err(problem),
    }
}

/// Returns the next names in ascending order; none at the end.
async fn list(source: &Source, after: &str) -> Result<Vec<String>, Error> {
    let query: String = form_urlencoded::byte_serialize(after.as_bytes()).collect();
    let mut names = match source
        .get::<KeyList>(&format!("keys?list=true&limit={PAGE_SIZE}&after={query}"))
        .await
    {
        Ok(list) => list.keys,
        Err(SourceError::Refused(StatusCode::NOT_FOUND, message)) if message.is_empty() => {
            Vec::new()
        }
        Err(SourceError::Refused(status, message)) => {
            let reason = if status == StatusCode::FORBIDDEN {
                Reason::PermissionDenied
            } else {
                Reason::InvalidArgument
            };
            let message = format!("cannot list the keys of {}: {status}: {message}", source.base);
            return Err(Error::new(
                reason,
                message,
                "check --mount, the scheme of --from, and that the token is valid and may list keys",
            ));
        }
        Err(SourceError::Unavailable(problem)) => return Err(unavailable(source, &problem)),
    };
    names.retain(|name| name.as_str() > after);
    names.sort_unstable();
    Ok(names)
}

fn unavailable(source: &Source, problem: &str) -> Error {
    let next = "check the scheme and address in --from, and --vault-ca-cert, then run the same command again; it will continue";
    Error::new(Reason::Unreachable, format!("cannot use {}: {problem}", source.base), next)
}

impl Report {
    fn add(&mut self, name: &str, outcome: Result<CopiedKey, CopyError>) -> Result<(), Error> {
        let name = name.escape_debug().to_string();
        match outcome {
            Ok(CopiedKey { outcome, is_locked, notes }) => {
                self.locked += u64::from(is_locked);
                *match outcome {
                    CopyOutcome::Copied => &mut self.copied,
                    CopyOutcome::Updated => &mut self.updated,
                    CopyOutcome::Unchanged => &mut self.unchanged,
                } += 1;
                self.notes.extend(notes.into_iter().map(|note| (name.clone(), note)));
            }
            Err(CopyError::Key(reason)) => self.failed.push((name, reason)),
            Err(CopyError::Fatal(error)) => return Err(*error),
        }
        Ok(())
    }

    fn render(mut self, instance: &str, dry_run: bool) -> (Value, String) {
        self.failed.sort_unstable();
        self.notes.sort_unstable();
        let Self { copied, updated, unchanged, locked, failed, notes } = &self;
        let mut text = String::new();
        for (heading, lines) in
            [("Notes", notes), (if dry_run { "Cannot be copied" } else { "Failed" }, failed)]
        {
            if !lines.is_empty() {
                let _ = writeln!(text, "{heading}:");
                text.extend(lines.iter().map(|(name, line)| format!("  {name}: {line}\n")));
            }
        }
        let exportable = copied + updated + unchanged - locked;
        if exportable > 0 {
            let _ = writeln!(
                text,
                "Copies that stay exportable: {exportable}. ReaderPlus, Writer and Manager can read their material. To lock them permanently, run this command with --lock-export."
            );
        }
        if *locked > 0 {
            let _ = writeln!(
                text,
                "Copies that {} locked against export: {locked}.",
                if dry_run { "will be" } else { "are" }
            );
        }
        let failures = failed.len();
        let _ = match dry_run {
            true => writeln!(
                text,
                "Dry run for instance {instance}: {copied} to copy, {updated} to update, {unchanged} present, {failures} cannot be copied."
            ),
            false => writeln!(
                text,
                "Keys in instance {instance}: {copied} copied, {updated} updated, {unchanged} unchanged, all verified; {failures} failed."
            ),
        };
        let list = |lines: &[(String, String)]| {
            lines
                .iter()
                .map(|(key, reason)| json!({ "key": key, "reason": reason }))
                .collect::<Value>()
        };
        let json = json!({
            "instance": instance, "dry_run": dry_run, "copied": copied, "updated": updated, "unchanged": unchanged,
            "exportable": exportable, "export_locked": locked, "failed": list(failed), "notes": list(notes),
        });
        (json, text)
    }
}
