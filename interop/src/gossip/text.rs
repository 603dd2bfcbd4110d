//! Messages and lists as the commands write them.

use std::fmt::Display;

use crate::commands::Failure;

/// Returns the data that `TEXT:LENGTH` stands for.
pub(super) fn expand(message: &str) -> Result<Vec<u8>, Failure> {
    let (text, length) = message.split_once(':').ok_or("a message is TEXT:LENGTH")?;
    let mut data = text.as_bytes().to_vec();
    data.resize(length.parse()?, b'.');
    Ok(data)
}

/// Returns `TEXT:LENGTH@AUTHOR`.
pub(super) fn describe(data: &[u8], author: Option<impl Display>) -> String {
    format!("{}:{}@{}", String::from_utf8_lossy(data).trim_end_matches('.'), data.len(), list(author))
}

/// Joins the items with spaces.
pub(super) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(" ")
}
