//! Formats human-readable tables and field lists.

use comfy_table::{Table, presets};

use super::output::escape_hidden_chars;

/// Formats a borderless table with a header row.
pub(crate) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header);
    for row in rows {
        // Escape control characters, newlines included, before widths are measured, so values stay in their column.
        table.add_row(row.map(|cell| escape_hidden_chars(&cell)));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Formats one field per line with the values aligned. Fields with an empty value are omitted.
pub(crate) fn fields(fields: &[(&str, String)]) -> String {
    let shown = || fields.iter().filter(|(_, value)| !value.is_empty());
    let width = shown().map(|(name, _)| name.len()).max().unwrap_or(0);
    shown()
        .map(|(name, value)| format!("{name:width$}  {}\n", escape_hidden_chars(value)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_stand_below_their_header() {
        let text = table(["NAME", "N"], [["orders".to_owned(), "1".to_owned()]]);
        assert_eq!(text, "NAME    N\norders  1\n");
    }

    #[test]
    fn a_value_stays_in_its_place() {
        let forged = || "x\nstate  Enabled".to_owned();
        let shown = "x\\u{a}state  Enabled";
        assert_eq!(fields(&[("id", forged())]), format!("id  {shown}\n"));
        assert_eq!(
            table(["A", "B"], [[forged(), "1".to_owned()]]),
            format!("{:width$}  B\n{shown}  1\n", "A", width = shown.len())
        );
    }

    #[test]
    fn absent_fields_are_left_out() {
        let text =
            fields(&[("id", "7".into()), ("description", String::new()), ("state", "on".into())]);
        assert_eq!(text, "id     7\nstate  on\n");
    }
}
