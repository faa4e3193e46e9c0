//! Shows and changes a principal's home ring.

use crate::io::output::{CliResult, CommandOutput, change_json, warn};
use clap::Args;
use conclave_client::{Client, v1};
use serde_json::{Value, json};

/// A principal, and the change to its home ring if there is one.
#[derive(Debug, Args)]
pub struct HomeRingArgs {
    /// Name or ID of the principal
    pub(super) name: String,
    /// Make this key ring of the selected instance the home ring
    #[arg(long, value_name = "RING", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(super) ring: Option<String>,
    /// Remove the home ring, so that new keys go into the key ring `default`
    #[arg(long, conflicts_with = "ring")]
    pub(super) clear: bool,
}

/// `principal_json` renders the principal's name: `principal home` prints a string, and `principal update` an object.
pub(super) async fn run(
    args: HomeRingArgs,
    principal_json: fn(&str) -> Value,
    request_id: String,
    client: &Client,
) -> CliResult {
    let principal = args.name;
    let answer = match args.ring.or(args.clear.then(String::new)) {
        Some(ring) => {
            client.set_home_ring(v1::SetHomeRingRequest { request_id, principal, ring }).await?
        }
        None => client.get_home_ring(v1::GetPrincipalRequest { principal }).await?,
    };
    if !answer.warning.is_empty() {
        warn(&answer.warning);
    }

    let (name, home) = (&answer.principal, answer.home_ring.as_ref());
    let text = match home {
        None => format!(
            "{name} has no home ring in this instance. Its new keys go into the key ring default.\n"
        ),
        Some(it) if it.deleted => format!(
            "The home ring of {name} in instance {} was deleted. Set another one with `conclave principal update {name} --home-ring RING`, or pass --no-home-ring.\n",
            it.instance
        ),
        Some(it) => {
            format!("The home ring of {name} in instance {} is {}.\n", it.instance, it.ring)
        }
    };
    Ok(CommandOutput::new(
        change_json!(answer, "principal": principal_json(name), "home_ring": home.map(to_json)),
        text,
    ))
}

pub(super) fn to_json(home: &v1::HomeRing) -> Value {
    json!({ "instance": home.instance, "ring": home.ring, "deleted": home.deleted })
}

pub(super) fn to_text(home: &v1::HomeRing) -> String {
    format!("{}/{}{}", home.instance, home.ring, if home.deleted { " (deleted)" } else { "" })
}
