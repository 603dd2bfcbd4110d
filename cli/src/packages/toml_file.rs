//! Parses the TOML files that people edit.

use std::path::Path;

use serde::de::DeserializeOwned;

use crate::failure::Failure;

/// Parses the text of `path`. A failure names the line.
pub(super) fn parse<T: DeserializeOwned>(path: &Path, text: &str, hint: &'static str) -> Result<T, Failure> {
    toml::from_str(text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let index = before.filter(|byte| *byte == b'\n').count();
        let hint = match text.lines().nth(index).unwrap_or_default() {
            _ if text.lines().any(|line| line.starts_with("<<<<<<<")) => "resolve the merge conflict",
            line if line.contains('\u{a0}') => "replace its no-break spaces",
            line if line.contains(['“', '‘']) => "use straight quotes",
            _ => hint,
        };
        Failure::new(format_args!("{}:{}: {}", path.display(), index + 1, error.message()), hint)
    })
}
