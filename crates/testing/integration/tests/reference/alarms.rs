//! Ties the manual's page of alarms, which is written by hand, to the alarms in the code.

use conclave_core::health::alarms::AlarmKind;

const PAGE: &str = include_str!("../../../../../docs/operations/alarms.md");

#[test]
fn the_manual_has_one_row_for_each_alarm() {
    let rows = PAGE.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` |"));
    let mut listed: Vec<_> = rows.map(|(name, _)| name).collect();
    let mut kinds = AlarmKind::ALL.map(AlarmKind::as_str);
    listed.sort_unstable();
    kinds.sort_unstable();
    assert_eq!(listed, kinds);
}
