//! Checks that the table and the diagram on the concepts page show the time windows of the deletion presets.

use std::fs;

use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_core::limits::{DAY_MS, HOUR_MS};

fn read(path: &str) -> String {
    fs::read_to_string(crate::tidy::root().join(path)).unwrap()
}

/// Writes a window as the page does.
fn window(ms: u64) -> String {
    match ms {
        0 => "none".to_owned(),
        _ if ms.is_multiple_of(DAY_MS) => format!("{} days", ms / DAY_MS),
        _ => format!("{} hours", ms as f64 / HOUR_MS as f64),
    }
}

#[test]
fn the_table_has_the_windows_of_every_preset() {
    let page = read("docs/concepts.md");
    for preset in DeletionPreset::ALL {
        let policy = preset.policy();
        let windows = [policy.grace_ms, policy.restore_window_ms, policy.purge_floor_ms];
        let purge = match policy.auto_purge_ms {
            0 => "at once".to_owned(),
            ms => window(ms),
        };
        let row = format!("| `{preset}` | {} | {purge} |", windows.map(window).join(" | "));
        assert!(page.lines().any(|line| line == row), "docs/concepts.md lacks the row {row}");
    }
}

#[test]
fn the_timeline_marks_the_deadlines_of_every_preset() {
    let picture = read("docs/pictures/deletion-timeline.svg");
    for preset in DeletionPreset::ALL {
        let policy = preset.policy();
        let after_destruction = [0, policy.restore_window_ms, policy.auto_purge_ms];
        let mut deadlines = vec![0];
        deadlines.extend(after_destruction.map(|ms| policy.grace_ms + ms));
        deadlines.dedup();
        let days: Vec<f64> = deadlines.iter().map(|ms| *ms as f64 / DAY_MS as f64).collect();

        let (_, rest) = picture.split_once(&format!("<g id=\"{preset}\"")).unwrap();
        let (group, _) = rest.split_once("</g>").unwrap();
        let labels = group.split(">day ").skip(1).map(|label| label.split('<').next().unwrap());
        let marked: Vec<f64> = labels.map(|day| day.parse().unwrap()).collect();
        assert_eq!(marked, days, "{preset} in docs/pictures/deletion-timeline.svg");
    }
}
