//! `conclave key-ring …`: manages the key rings of the instance selected by `--instance`.

use super::deleted_answer;
use crate::globals::GlobalArgs;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::table;
use crate::io::value_formats::{seconds_text, text_json, time_json, time_or_empty};
use clap::Subcommand;
use conclave_client::v1;
use serde_json::{Value, json};

/// Verbs of `key-ring`.
#[derive(Debug, Subcommand)]
pub enum KeyRingSubcommand {
    /// Create a key ring
    Create {
        /// NAME or INSTANCE/NAME. A name has 2 to 100 characters from A-Z a-z 0-9 _ -, and must not be a UUID
        name: String,
    },
    /// List the key rings with their defaults, which `conclave instance update --ring` sets
    List,
    /// Delete an empty key ring
    Delete {
        /// Name, INSTANCE/NAME or ID
        name: String,
        /// Move Destroyed keys to the key ring `default` first
        #[arg(long)]
        force: bool,
    },
}

pub(crate) async fn run(verb: KeyRingSubcommand, globals: &GlobalArgs) -> CliResult {
    let client = globals.client()?;
    let request_id = globals.request_id();
    match verb {
        KeyRingSubcommand::Create { name } => {
            let request = v1::KeyRingRequest { request_id, name };
            Ok(ring_answer(&client.create_key_ring(request).await?))
        }
        KeyRingSubcommand::List => {
            let answer = client.list_key_rings().await?;
            let rings: Vec<Value> = answer.rings.iter().map(ring_json).collect();
            let json = json!({"rings": rings, "log_index": answer.log_index});
            Ok(CommandOutput::new(json, list_text(&answer.rings)))
        }
        KeyRingSubcommand::Delete { name, force } => {
            let request = v1::DeleteKeyRingRequest { request_id, ring: name, force };
            Ok(deleted_answer("key ring", &client.delete_key_ring(request).await?))
        }
    }
}

pub(super) fn ring_answer(answer: &v1::KeyRingAnswer) -> CommandOutput {
    let ring = answer.ring.clone().unwrap_or_default();
    let json = change_json!(answer, "ring": ring_json(&ring));
    CommandOutput::new(json, ring_text(&ring))
}

fn ring_json(ring: &v1::KeyRing) -> Value {
    json!({
        "id": ring.id,
        "name": ring.name,
        "instance": text_json(&ring.instance),
        "keys": ring.keys,
        "defaults": ring.defaults.as_ref().map(|defaults| json!({
            "algorithm": defaults.algorithm,
            "rotate_every_s": defaults.rotate_every_s,
            "max_cache_age_s": defaults.max_cache_age_s,
            "message_format": defaults.message_format,
        })),
        "created_at": time_json(ring.created_at),
        "created_by": text_json(&ring.created_by),
    })
}

fn ring_text(ring: &v1::KeyRing) -> String {
    table::fields(&[
        ("name", ring.name.clone()),
        ("id", ring.id.clone()),
        ("instance", ring.instance.clone()),
        ("keys", ring.keys.to_string()),
        ("defaults", defaults_text(ring)),
        ("created", time_or_empty(ring.created_at)),
        ("created by", ring.created_by.clone()),
    ])
}

fn defaults_text(ring: &v1::KeyRing) -> String {
    let defaults = ring.defaults.clone().unwrap_or_default();
    let parts = [
        defaults.algorithm,
        defaults.rotate_every_s.map(|s| format!("rotates every {}", seconds_text(s))),
        defaults.max_cache_age_s.map(|s| format!("cached for {}", seconds_text(s.into()))),
        defaults.message_format.map(|number| format!("message format {number}")),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn list_text(rings: &[v1::KeyRing]) -> String {
    let rows = rings.iter().map(|ring| {
        let created = time_or_empty(ring.created_at);
        vec![
            ring.name.clone(),
            ring.id.clone(),
            ring.keys.to_string(),
            created,
            defaults_text(ring),
        ]
    });
    table::with_details(&["NAME", "ID", "KEYS", "CREATED"], &["DEFAULTS"], rows.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> v1::KeyRing {
        v1::KeyRing {
            id: "7c".to_owned(),
            name: "billing".to_owned(),
            instance: "prod".to_owned(),
            keys: 3,
            defaults: None,
            created_at: Some(prost_types::Timestamp { seconds: 1_795_255_200, nanos: 0 }),
            created_by: "admin".to_owned(),
        }
    }

    #[test]
    fn a_ring_has_its_stable_json_fields() {
        assert_eq!(
            ring_json(&example()),
            json!({"id": "7c", "name": "billing", "instance": "prod", "keys": 3, "defaults": null,
                "created_at": "2026-11-21T10:00:00Z", "created_by": "admin"})
        );
    }

    #[test]
    fn rings_render_as_text() {
        assert_eq!(
            ring_text(&example()),
            "name        billing\n\
             id          7c\n\
             instance    prod\n\
             keys        3\n\
             created     2026-11-21T10:00:00Z\n\
             created by  admin\n"
        );
        assert_eq!(
            list_text(&[example()]),
            "NAME     ID  KEYS  CREATED\n\
             billing  7c  3     2026-11-21T10:00:00Z\n"
        );
    }
}
