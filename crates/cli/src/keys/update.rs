//! `conclave key update|alias|version-enable|version-disable`.

use crate::globals::GlobalArgs;
use crate::io::value_formats::parse_label;
use clap::{Args, Subcommand};
use conclave_client::{Client, Error, v1};

/// Arguments of `key update`.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(["description", "set_labels", "remove_labels", "ring"]))]
#[command(override_usage = "conclave key update [OPTIONS] <KEY>")]
pub struct UpdateArgs {
    /// Key ID (UUID) or alias
    key: String,
    /// New description; an empty string removes it
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Label to set; can be repeated. Other labels are kept
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_label)]
    set_labels: Vec<(String, String)>,
    /// Label to remove; can be repeated
    #[arg(long = "remove-label", value_name = "NAME")]
    remove_labels: Vec<String>,
    /// Key ring to move the key to
    #[arg(long)]
    ring: Option<String>,
}

/// Arguments of `key version-enable` and `key version-disable`.
#[derive(Debug, Args)]
pub struct ToggleVersionArgs {
    /// Key ID (UUID) or alias
    pub(super) key: String,
    /// Version number
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) version: u32,
}

/// Verbs of `key alias`.
#[derive(Debug, Subcommand)]
pub enum AliasSubcommand {
    /// Add an alias to a key
    Add(AliasArgs),
    /// Remove an alias from a key; another key can then use it
    Remove(AliasArgs),
}

/// A key and one of its names.
#[derive(Debug, Args)]
pub struct AliasArgs {
    /// Key ID (UUID) or alias
    key: String,
    /// The alias: 2 to 90 characters from A-Z a-z 0-9 _ -; must not be a UUID
    alias: String,
}

impl UpdateArgs {
    pub(super) async fn send(
        self,
        globals: &GlobalArgs,
        client: &Client,
    ) -> Result<v1::KeyAnswer, Error> {
        let moves = self.ring.is_some();
        let answer = client.update_key(self.request(globals)).await?;
        if let Some(key) = answer.key.as_ref().filter(|it| moves && it.object.is_some()) {
            crate::io::output::warn(&format!(
                "only KMIP clients with the home ring {} find this object now; any other may create a new key in its place",
                key.ring
            ));
        }
        Ok(answer)
    }

    fn request(self, globals: &GlobalArgs) -> v1::UpdateKeyRequest {
        v1::UpdateKeyRequest {
            request_id: globals.request_id(),
            key: self.key,
            description: self.description,
            set_labels: self.set_labels.into_iter().collect(),
            remove_labels: self.remove_labels,
            ring: self.ring.unwrap_or_default(),
        }
    }
}

pub(super) async fn alias(
    verb: AliasSubcommand,
    globals: &GlobalArgs,
    client: &Client,
) -> Result<v1::KeyAnswer, Error> {
    let request = |AliasArgs { key, alias }| v1::AliasRequest {
        request_id: globals.request_id(),
        key,
        alias,
        ..Default::default()
    };
    match verb {
        AliasSubcommand::Add(args) => client.add_alias(request(args)).await,
        AliasSubcommand::Remove(args) => client.remove_alias(request(args)).await,
    }
}
