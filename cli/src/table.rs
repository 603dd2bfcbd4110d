//! Aligns rows of text in columns.

use serde_json::Value;
use unicode_width::UnicodeWidthStr;

use crate::escape;

/// Maximum width to which cells are padded. Keeps one long cell from widening every row.
const MAX_WIDTH: usize = 64;

/// Returns a line for the header and for each row. Control characters are escaped, and an empty cell shows as `-`.
pub(crate) fn format<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let shown = |cell: String| if cell.is_empty() { "-".to_owned() } else { escape::line(&cell) };
    let rows: Vec<_> = [header.map(str::to_owned)].into_iter().chain(rows).map(|row| row.map(shown)).collect();
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].width()).max().unwrap_or(0).min(MAX_WIDTH));
    let line = |row: &[String; N]| {
        let pad = |(cell, width): (&String, usize)| cell.clone() + &" ".repeat(width.saturating_sub(cell.width()) + 2);
        row.iter().zip(widths).map(pad).collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Iterates over a list in a node's response.
pub(crate) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Returns a value of a node's response as text.
pub(crate) fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        _ => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn columns_align_with_wide_empty_and_hostile_cells() {
        let rows = [["東京", "a"], ["", "b"], ["x\ny", "\u{1b}[2J"]].map(|row| row.map(str::to_owned));
        assert_eq!(super::format(["K", "V"], rows), "K     V\n東京  a\n-     b\nx\\ny  \\u{1b}[2J");
    }
}
