//! Escapes untrusted text.

use std::fmt::Write as _;

/// Returns `text` as one line, truncated after `limit` characters. Control, invisible and bidirectional formatting
/// characters become escapes such as `\u{0}`.
pub(crate) fn line(text: &str, limit: usize) -> String {
    cleaned(text, limit, false)
}

/// Like [`line()`], but keeps newlines.
pub(crate) fn block(text: &str, limit: usize) -> String {
    cleaned(text, limit, true)
}

fn cleaned(text: &str, limit: usize, keeps_lines: bool) -> String {
    let mut out = String::with_capacity(text.len().min(limit));
    for char in text.chars().take(limit) {
        match char {
            '\n' if keeps_lines => out.push(char),
            _ if char.is_control() || is_invisible(char) => out.extend(char.escape_default()),
            _ => out.push(char),
        }
    }
    let rest = text.chars().skip(limit).count();
    if rest > 0 {
        let _ = write!(out, "... ({rest} more characters)");
    }
    out
}

/// Whether `char` is a Unicode line separator, direction control, zero-width character or noncharacter.
fn is_invisible(char: char) -> bool {
    matches!(
        char,
        '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{fdd0}'..='\u{fdef}'
            | '\u{feff}' | '\u{fff0}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}'
    ) || u32::from(char) & 0xfffe == 0xfffe
}

/// Escapes text for HTML content and attribute values.
pub(crate) fn html(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for char in text.chars() {
        match char {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            _ => out.push(char),
        }
    }
    out
}
