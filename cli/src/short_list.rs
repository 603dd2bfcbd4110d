//! Lists of any length in a message of one line.

/// Maximum number of items that a message names.
const MAX_NAMED: usize = 10;

/// Lists the first [`MAX_NAMED`] items, and counts the others.
pub(crate) fn named(items: impl ExactSizeIterator<Item = impl ToString>) -> String {
    let more = (items.len() > MAX_NAMED).then(|| format!("and {} more", items.len() - MAX_NAMED));
    Vec::from_iter(items.take(MAX_NAMED).map(|item| item.to_string()).chain(more)).join(", ")
}
