//! Escapes text for terminals. Peers choose much of it, and terminals execute control characters.

use std::fmt::Display;

use serde_json::Value;

/// Whether a terminal executes a character instead of showing it, or reorders its neighbours.
pub(crate) fn is_control(character: char) -> bool {
    let is_bidi =
        matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    character.is_control() || is_bidi
}

/// Returns the text on one line, with control characters escaped as in Rust.
pub(crate) fn line(text: &str) -> String {
    escaped(text, |character| character.escape_default().to_string())
}

/// Works like [`line()`], but keeps line breaks. For text of this program in which peers' text is already escaped.
pub(crate) fn lines(text: &str) -> String {
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Returns the value on one line. JSON itself only escapes characters below the space.
pub(crate) fn json(value: &Value) -> String {
    // Outside of strings, JSON contains no such characters.
    escaped(&value.to_string(), |character| format!("\\u{:04x}", u32::from(character)))
}

/// Leaves out the middle of a message that is long or has several lines. For errors that quote their input.
pub(crate) fn excerpt(message: impl Display) -> String {
    /// Characters that are kept at each end: the cause is at the start, and what was expected at the end.
    const KEPT: usize = 200;
    let text = message.to_string();
    let head = text.char_indices().enumerate().find(|(count, (_, character))| *count == KEPT || *character == '\n');
    let tail = text.char_indices().rev().take(KEPT).take_while(|(_, character)| *character != '\n').last();
    match (head, tail.map_or(text.len(), |(start, _)| start)) {
        (Some((_, (end, _))), start) if end < start => format!("{}...{}", &text[..end], &text[start..]),
        _ => text,
    }
}

fn escaped(text: &str, escape: fn(char) -> String) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut out, character| {
        if is_control(character) {
            out.push_str(&escape(character));
        } else {
            out.push(character);
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVIL: &str = "a\u{1b}[2J\r\n\u{9b}1m\u{7f}\u{202e}b\u{2028}";

    #[test]
    fn no_control_character_is_left() {
        assert_eq!(line(EVIL), r"a\u{1b}[2J\r\n\u{9b}1m\u{7f}\u{202e}b\u{2028}");
        assert_eq!(lines("one\ntwo\r"), "one\ntwo\\r");
    }

    #[test]
    fn an_excerpt_has_at_most_400_characters_and_one_line() {
        let half = "ü".repeat(200);
        assert_eq!(excerpt(half.repeat(2)), half.repeat(2));
        assert_eq!(excerpt(format!("{half}x{half}")), format!("{half}...{half}"));
        assert_eq!(excerpt("cannot use 'a\nb\nc': no"), "cannot use 'a...c': no");
    }

    #[test]
    fn json_stays_the_same_value() {
        let value = serde_json::json!({ "agent": EVIL, "\u{9b}": 1 });
        let text = json(&value);
        assert!(!text.contains(is_control), "{text}");
        assert_eq!(text.parse::<Value>().unwrap(), value);
    }

    #[test]
    fn other_text_stays_as_it_is() {
        for text in ["it's \"fine\" \\ really", "Grüße, पीयर, 👩‍💻, e\u{301}"] {
            assert_eq!(line(text), text);
        }
    }
}
