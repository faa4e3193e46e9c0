//! `conclave key usage`, and the formatting of recent key uses for other commands.

use crate::io::output::{CliResult, CommandOutput};
use crate::io::table;
use crate::io::value_formats::{counted, text_json, time_json, time_or_empty, time_text};
use conclave_client::{Client, v1};
use serde_json::{Value, json};

/// Maximum number of recent uses shown before a confirmation prompt; a longer list would bury the prompt.
const MAX_LISTED_USES: usize = 10;

pub(super) async fn run(key: &str, client: &Client) -> CliResult {
    let usage = client.get_usage(key).await?;
    let days: Vec<Value> = usage.days.iter().map(day_json).collect();
    let json = json!({
        "last_used_at": time_json(usage.last_used_at),
        "days": days,
        "data_keys": usage.data_keys,
        "log_index": usage.log_index,
    });
    Ok(CommandOutput::new(json, text(&usage)))
}

fn day_json(day: &v1::DayUsage) -> Value {
    json!({
        "date": day.date,
        "operation": day.operation,
        "version": day.version,
        "principal": text_json(&day.principal),
        "count": day.count,
    })
}

fn text(usage: &v1::UsageAnswer) -> String {
    let Some(last) = time_text(usage.last_used_at) else {
        return "never used".to_owned();
    };
    let mut text = table::fields(&[
        ("last used", last),
        ("data keys", format!("{} in the last 24 hours", usage.data_keys)),
    ]);
    text.push('\n');
    let rows = usage.days.iter().map(|day| {
        let (date, operation) = (day.date.clone(), day.operation.clone());
        [date, who(&day.principal), operation, day.version.to_string(), day.count.to_string()]
    });
    text.push_str(&table::table(["DATE", "PRINCIPAL", "OPERATION", "VERSION", "COUNT"], rows));
    text
}

fn who(principal: &str) -> String {
    if principal.is_empty() { "(others)" } else { principal }.to_owned()
}

pub(super) fn recent_json(recent: &[v1::RecentUse]) -> Vec<Value> {
    let shown = recent.iter().map(|used| {
        json!({
            "principal": text_json(&used.principal),
            "operation": used.operation,
            "last_at": time_json(used.last_at),
            "count": used.count,
        })
    });
    shown.collect()
}

/// Formats the recent uses of a key, shown before the key is disabled or deleted.
pub(super) fn recent_text(impact: &v1::ImpactAnswer) -> String {
    if impact.recent.is_empty() {
        return "The key has not been used in the last 30 days.\n".to_owned();
    }
    let rows = impact.recent.iter().take(MAX_LISTED_USES).map(|used| {
        let last = time_or_empty(used.last_at);
        [who(&used.principal), used.operation.clone(), used.count.to_string(), last]
    });
    let mut text = table::table(["USED BY", "OPERATION", "IN 30 DAYS", "LAST"], rows);
    let more = impact.recent.len().saturating_sub(MAX_LISTED_USES);
    if more > 0 {
        text.push_str(&format!("and {more} more: conclave key impact {}\n", impact.key_id));
    }
    if impact.data_keys > 0 {
        let issued = counted(impact.data_keys, "data key");
        text.push_str(&format!("The key issued {issued} in the last 24 hours.\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage() -> v1::UsageAnswer {
        let day = |date: &str, principal: &str, count| v1::DayUsage {
            date: date.to_owned(),
            operation: "Encrypt".to_owned(),
            version: 2,
            principal: principal.to_owned(),
            count,
        };
        v1::UsageAnswer {
            last_used_at: Some(prost_types::Timestamp { seconds: 1_795_255_200, nanos: 0 }),
            days: vec![day("2026-11-20", "app", 9), day("2026-11-21", "", 1)],
            data_keys: 3,
            log_index: 7,
        }
    }

    #[test]
    fn a_day_has_the_promised_fields() {
        let expected = json!({"date": "2026-11-21", "operation": "Encrypt", "version": 2,
            "principal": null, "count": 1});
        assert_eq!(day_json(&usage().days[1]), expected);
    }

    #[test]
    fn usage_for_people() {
        assert_eq!(
            text(&usage()),
            "last used  2026-11-21T10:00:00Z\n\
             data keys  3 in the last 24 hours\n\
             \n\
             DATE        PRINCIPAL  OPERATION  VERSION  COUNT\n\
             2026-11-20  app        Encrypt    2        9\n\
             2026-11-21  (others)   Encrypt    2        1\n"
        );
        assert_eq!(text(&v1::UsageAnswer::default()), "never used");
    }

    #[test]
    fn many_recent_uses_do_not_hide_the_question() {
        let used =
            v1::RecentUse { operation: "Decrypt".to_owned(), count: 2, ..Default::default() };
        let impact = v1::ImpactAnswer { recent: vec![used; 12], ..Default::default() };
        let text = recent_text(&impact);
        assert_eq!(text.matches("Decrypt").count(), 10);
        assert!(text.contains("and 2 more"), "{text}");
    }
}
