//! Generates `docs/reference/limits.md` from the table of limits.

use super::table::SECTIONS;
use super::{Limit, Section};
use conclave_testkit::generated_pages::check_page;

const INTRODUCTION: &str = "# Limits

This page lists the limits that are built into Conclave and cannot be configured. A request that exceeds one changes nothing.
It fails with [`INVALID_ARGUMENT`](../errors/README.md#invalid_argument) or [`TOO_LARGE`](../errors/README.md#too_large), unless its
section or row names another result.

You can configure [quotas](../guide/instances.md#quotas) and [request rates](settings.md#limits). Time limits, such as the
lifetime of a token, are described with their features.
";

#[test]
fn the_page_is_current() {
    let section = |Section { title, text, limits }: &Section| {
        let rows: String = limits
            .iter()
            .map(|limit| format!("| {} | {} |\n", limit.what, limit.shown()))
            .collect();
        let text = if text.is_empty() { String::new() } else { format!("{text}\n\n") };
        format!("\n## {title}\n\n{text}| Limit | Maximum |\n|---|---:|\n{rows}")
    };
    let page = INTRODUCTION.to_owned() + &SECTIONS.iter().map(section).collect::<String>();
    check_page("docs/reference/limits.md", &page);
}

impl Limit {
    pub(super) fn shown(&self) -> String {
        match (self.is_bytes, self.value) {
            (true, value) if value % (1 << 20) == 0 => format!("{} MiB", value >> 20),
            (true, value) if value % (1 << 10) == 0 => format!("{} KiB", value >> 10),
            (true, value) => format!("{} bytes", with_commas(value)),
            (false, value) => with_commas(value),
        }
    }
}

fn with_commas(value: usize) -> String {
    if value < 1_000 {
        value.to_string()
    } else {
        format!("{},{:03}", with_commas(value / 1_000), value % 1_000)
    }
}
