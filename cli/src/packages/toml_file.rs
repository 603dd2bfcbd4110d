//! Parses the TOML files that people edit.

use std::path::Path;

use serde::de::DeserializeOwned;

use crate::{escape, failure::Failure, toml_limits};

/// Parses the text of `path`, a file that can have `max_len` bytes. A failure names the line.
pub(super) fn parse<T: DeserializeOwned>(
    path: &Path,
    text: &str,
    max_len: usize,
    hint: &'static str,
) -> Result<T, Failure> {
    from_str(text, max_len).map_err(|(offset, why)| {
        let index = text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
        let hint = match text.lines().nth(index).unwrap_or_default() {
            _ if text.lines().any(|line| line.starts_with("<<<<<<<")) => "resolve the merge conflict",
            line if line.contains('\u{a0}') => "replace its no-break spaces",
            line if line.contains(['“', '‘']) => "use straight quotes",
            _ => hint,
        };
        Failure::new(format_args!("{}:{}: {why}", path.display(), index + 1), hint)
    })
}

/// Works like [`parse`]. An error has the offset of the mistake.
pub(super) fn from_str<T: DeserializeOwned>(text: &str, max_len: usize) -> Result<T, (usize, String)> {
    toml_limits::check(text, max_len)?;
    toml::from_str(text).map_err(|error| (error.span().map_or(0, |span| span.start), escape::excerpt(error.message())))
}
