//! The names of people in a chat.

const MAX_CHARS: usize = 20;

/// Parses a nick. It has no spaces or brackets, so it cannot imitate the rest of a line.
pub(crate) fn nick(text: &str) -> Result<String, String> {
    let is_valid = (1..=MAX_CHARS).contains(&text.chars().count())
        && text.chars().all(|character| character.is_alphanumeric() || "-_.".contains(character));
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| format!("a nick has 1 to {MAX_CHARS} letters, digits, '-', '_' or '.'"))
}
