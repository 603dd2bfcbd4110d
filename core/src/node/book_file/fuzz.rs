//! The body of the fuzz target for address books. It is not part of the API.

#![allow(clippy::expect_used, clippy::panic, reason = "a panic is how a fuzz target reports")]

use alloc::{
    format,
    string::{String, ToString},
    vec,
    vec::Vec,
};

use super::{
    damage::Error,
    entry::{Entry, write_snapshot},
    headroom::Headroom,
    reader::read,
    replay::Replay,
    salvage::salvage,
};

/// Reads `data` as a book, and returns what is wrong with it.
///
/// # Panics
/// If the reported lines are out of order, or if the entries that were read do not survive a round trip, also in a
/// file that begins with a mistake.
pub fn address_book(data: &[u8]) -> Vec<String> {
    let book = match read(data) {
        Ok(book) => book,
        Err(Error::Damaged(why)) => return vec![why],
        Err(error) => panic!("a short book needs little memory: {error}"),
    };
    assert!(book.unread.iter().flat_map(|lines| [lines.first, lines.last]).is_sorted(), "{:?}", book.unread);
    assert!(book.unread.is_empty() || book.base.is_none(), "changes would be appended to a damaged file");

    // Version 1 has its entries in any order, and can have one twice.
    let mut expected = Replay::default();
    let entries = book.snapshot.peers.iter().cloned().map(Entry::Peer);
    for entry in entries.chain(book.snapshot.bans.iter().cloned().map(Entry::Ban)) {
        expected.add(entry);
    }
    let expected = expected.finish().0;

    let written = write_snapshot(&book.snapshot, u64::MAX).expect("a book that was read can be written");
    let again = read(&written).expect("a written book can be read");
    assert_eq!((&again.snapshot, again.unread), (&expected, Vec::new()));
    let damaged = format!("{{\"typo\n{}", String::from_utf8_lossy(&written));
    let salvaged = salvage(&damaged, &mut Headroom::of_process()).expect("it is short");
    assert_eq!((salvaged.replay.finish().0, salvaged.unread.len()), (expected, 1));

    book.unread.iter().map(ToString::to_string).collect()
}
