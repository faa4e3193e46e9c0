//! `conclave manifest`: keys and access as a file.

mod entries;
mod files;
mod form;
mod values;

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::confirm::ConfirmationPrompt;
use crate::io::output::{self, CliResult, CommandOutput, change_json};
use crate::io::value_formats::text_json;
use crate::options::narrowing;
use clap::{Args, ValueEnum};
use conclave_client::{Client, Error, Reason, v1};
use conclave_conventions::exit;
use conclave_core::machine::command::ApplyManifest;
use conclave_formats::values::counted;
pub(crate) use files::ManifestFiles;
use serde_json::{Value, json};
use std::path::PathBuf;

/// The heading of each kind of change.
const HEADINGS: [(&str, &str); 5] = [
    ("undoes-stop", "Undoes a revocation"),
    ("irreversible", "Cannot be undone"),
    ("new-access", "New access"),
    ("policy", "Approval policies"),
    ("removed-access", "Removed access"),
];

/// Arguments of `manifest`.
#[derive(Debug, Args)]
pub struct ManifestArgs {
    /// What to do
    #[arg(value_parser = choice::variant::<Verb>())]
    verb: Verb,
    /// For diff and apply: a TOML file, or a folder of them
    path: Option<PathBuf>,
    /// If one request cannot hold all changes, apply those that fit. Repeat the command for the others
    #[arg(long)]
    first_step: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Verb {
    /// Print the manifest of the cluster, or of the instance that --instance names
    Export,
    /// Show what applying a manifest would change; exit with 5 if there is anything
    Diff,
    /// Make the changes of a manifest, all or none, with one approval request
    Apply,
}

pub(crate) async fn run(args: ManifestArgs, globals: &GlobalArgs) -> CliResult {
    match (args.verb, args.path) {
        (Verb::Export, None) => export(globals).await,
        (Verb::Diff, Some(path)) => diff(&ManifestFiles::read(&path, globals)?, globals).await,
        (Verb::Apply, Some(path)) => {
            apply(&ManifestFiles::read(&path, globals)?, args.first_step, globals).await
        }
        (Verb::Export, Some(_)) => Err(CliError::usage(
            "export takes no path",
            "redirect its output: conclave manifest export > FILE",
        )),
        (Verb::Diff | Verb::Apply, None) => {
            Err(CliError::usage("no manifest was given", "name a TOML file, or a folder of them"))
        }
    }
}

async fn export(globals: &GlobalArgs) -> CliResult {
    let instance = narrowing::typed_or_warn(globals, "it describes the whole cluster");
    let answer = globals.client()?.export_manifest(instance.unwrap_or_default()).await?;
    let text = entries::write(answer.manifest.unwrap_or_default());
    Ok(CommandOutput::new(json!({"manifest": text, "log_index": answer.log_index}), text))
}

async fn diff(files: &ManifestFiles, globals: &GlobalArgs) -> CliResult {
    let (difference, log_index) = compare(&globals.client()?, files).await?;
    let mut json = difference_json(&difference);
    json["log_index"] = log_index.into();

    let code = if difference.changes.is_empty() { exit::DONE } else { exit::DRIFT };
    Ok(CommandOutput::new(json, difference_text(&difference)).with_code(code))
}

async fn compare(
    client: &Client,
    files: &ManifestFiles,
) -> Result<(v1::ManifestDifference, u64), CliError> {
    let answer =
        client.diff_manifest(files.manifest.clone()).await.map_err(|error| files.locate(error))?;
    Ok((answer.difference.unwrap_or_default(), answer.log_index))
}

async fn apply(files: &ManifestFiles, first_step: bool, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    let (difference, _) = compare(&client, files).await?;
    if difference.has_more && !first_step {
        let next =
            "apply it in steps: add --first-step, and repeat the command until no change remains";
        return Err(Error::new(Reason::InvalidArgument, ApplyManifest::excess(), next).into());
    }

    output::note_raw(&difference_text(&difference));
    if !difference.changes.is_empty() {
        let question = ConfirmationPrompt {
            yes: globals.yes || !output::can_prompt(),
            command: "manifest apply",
        };
        question
            .ask("You are about to make these changes, or to request approval for them.")
            .await?;
    }

    let (request_id, manifest) = (globals.request_id(), Some(files.manifest.clone()));
    let request = v1::ApplyManifestRequest { request_id, manifest, first_step };
    let answer = client.apply_manifest(request).await.map_err(|error| files.locate(error))?;
    let applied = answer.difference.clone().unwrap_or_default();

    let more = if applied.has_more { "; repeat the command for the others" } else { "" };
    let text = format!("made {}{more}\n", counted(applied.changes.len() as u64, "change"));
    Ok(CommandOutput::new(change_json!(answer, "difference": difference_json(&applied)), text))
}

fn difference_json(difference: &v1::ManifestDifference) -> Value {
    json!({"changes": changes_json(&difference.changes), "has_more": difference.has_more, "notes": difference.notes})
}

pub(crate) fn changes_json(changes: &[v1::ManifestChange]) -> Value {
    let change = |it: &v1::ManifestChange| json!({"kind": it.kind, "description": it.description, "warning": text_json(&it.warning)});
    changes.iter().map(change).collect()
}

fn difference_text(difference: &v1::ManifestDifference) -> String {
    let notes = difference.notes.iter().map(|note| line(note));
    let notes = if difference.notes.is_empty() {
        String::new()
    } else {
        format!("Unchanged:\n{}\n", notes.collect::<String>())
    };
    let total = match (difference.changes.len(), difference.has_more) {
        (0, _) => "The cluster matches the manifest.".to_owned(),
        (count, false) => format!("The manifest has {}.", counted(count as u64, "change")),
        (count, true) => format!("These are the first {count} changes. The manifest has more."),
    };
    format!("{}{notes}{total}\n", changes_text(&difference.changes))
}

/// Lists changes under a heading for each kind.
pub(crate) fn changes_text(changes: &[v1::ManifestChange]) -> String {
    let mut text = String::new();
    for kind in changes.chunk_by(|a, b| a.kind == b.kind) {
        let heading = HEADINGS
            .iter()
            .find(|(name, _)| *name == kind[0].kind)
            .map_or("Other changes", |it| it.1);
        text += &format!("{heading}:\n");
        for v1::ManifestChange { description, warning, .. } in kind {
            text += &line(&if warning.is_empty() {
                description.clone()
            } else {
                format!("{description}. {warning}")
            });
        }
        text += "\n";
    }
    text
}

fn line(text: &str) -> String {
    format!("  {}\n", output::escape_hidden_chars(text))
}
