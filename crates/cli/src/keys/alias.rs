//! `conclave key alias`.

use crate::globals::GlobalArgs;
use clap::{Args, Subcommand};
use conclave_client::{Client, Error, v1};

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
