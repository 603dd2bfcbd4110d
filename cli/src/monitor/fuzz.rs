//! The fuzz target for the header `Accept`.

use super::accept::prefers_text;

/// The choice depends neither on the order of the ranges, nor on their case, nor on ranges of other types.
pub(crate) fn accept_header(data: &[u8]) {
    let header = String::from_utf8_lossy(data);
    let choice = prefers_text(&header);

    let reversed = Vec::from_iter(header.rsplit(',')).join(",");
    assert_eq!(prefers_text(&reversed), choice);
    assert_eq!(prefers_text(&header.to_ascii_uppercase()), choice);
    assert_eq!(prefers_text(&format!("image/png,{header}")), choice);
}
