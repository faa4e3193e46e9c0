//! Shows the clients that cache branch keys of a key.

use crate::io::table;
use crate::io::value_formats::{time_json, time_or_empty};
use conclave_client::v1;
use serde_json::{Value, json};

/// A longer list would bury a confirmation prompt.
const MAX_LISTED: usize = 20;

pub(super) fn json(impact: &v1::ImpactAnswer) -> Value {
    let holder = |it: &v1::CacheHolder| {
        json!({
            "principal": it.principal,
            "address": it.address,
            "confirmed_at": time_json(it.confirmed_at),
            "expires_at": time_json(it.expires_at),
        })
    };
    impact.cache_holders.iter().map(holder).collect()
}

pub(super) fn text(impact: &v1::ImpactAnswer) -> String {
    let (holders, mut text) = (&impact.cache_holders, String::new());
    if !holders.is_empty() {
        let row = |it: &v1::CacheHolder| {
            [
                it.principal.clone(),
                it.address.clone(),
                time_or_empty(it.confirmed_at),
                time_or_empty(it.expires_at),
            ]
        };
        text += "\n";
        text += &table::table(
            ["CACHED BY", "ADDRESS", "LAST CONFIRMED", "AT MOST UNTIL"],
            holders.iter().take(MAX_LISTED).map(row),
        );
    }
    if holders.len() > MAX_LISTED {
        text += &format!(
            "and {} more: conclave key impact {} -o json\n",
            holders.len() - MAX_LISTED,
            impact.key_id
        );
    }
    for node in &impact.cache_holders_incomplete {
        text += &format!(
            "Further clients may have cached the key through node {node}, which is down, has started recently, or has too many to list.\n"
        );
    }
    text
}
