//! The limits of reading and writing. `septa-driver` tests files of both versions, whole and damaged.

use alloc::{format, string::String, vec::Vec};
use core::assert_matches;

use super::{
    headroom::{Headroom, PER_BYTE, STEP},
    reader::read_within,
    *,
};
use crate::{
    Instant, PeerId, Seed,
    node::{BanReason, BanRecord, Book, BookLimits, Config, Misbehaviour, Node, Provenance, WallTime},
};

fn peer(n: u8) -> PeerId {
    PeerId::from_bytes(&[0, 1, n]).unwrap()
}

fn snapshot() -> Snapshot {
    let mut book = Book::new(BookLimits::default());
    for n in 0..3 {
        let addr = format!("/ip4/192.0.2.{n}/tcp/4001").parse().unwrap();
        book.add_addr(peer(n), &addr, Provenance::Manual, Instant::EPOCH).unwrap();
    }
    Snapshot { peers: book.snapshot(Instant::EPOCH, WallTime::from_secs(1_700_000_000)), bans: Vec::new() }
}

fn second() -> String {
    String::from_utf8(snapshot().to_json().unwrap()).unwrap()
}

#[test]
fn a_snapshot_is_read_whole_or_refused() {
    assert_eq!(Snapshot::from_json(second().as_bytes()), Ok(snapshot()));
    let damaged = second().replace("192.0.2.1", "192.0.2.1.5");
    assert_matches!(Snapshot::from_json(damaged.as_bytes()), Err(Error::Damaged(why)) if why.starts_with("line 3"));
    assert_eq!(read(damaged.as_bytes()).unwrap().snapshot.peers.len(), 2);
}

/// In quadratic time, each of these would take minutes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn nested_objects_are_passed_over_in_linear_time() {
    let entry = format!("{{\"removed_peer\":\"{}\"}}", peer(9));
    for part in ["{\"a\":", "{\"saved\":[", "{\\\"", &format!("{{\"a\":[{entry},")] {
        let text = second() + &part.repeat(20_000) + "\ntypo\n";
        let book = read(text.as_bytes()).unwrap();
        assert_eq!((book.snapshot, book.unread.is_empty()), (snapshot(), false), "{part}");
    }
}

#[test]
fn an_entry_of_a_damaged_book_can_have_eight_levels() {
    for (levels, peers) in [(8, 3), (9, 0)] {
        let unknown = format!("{}1{},\"last_seen\"", "\"a\":{".repeat(levels - 1) + "\"a\":", "}".repeat(levels - 1));
        let text = second().replace("\"last_seen\"", &unknown) + "typo\n";
        assert_eq!(read(text.as_bytes()).map_or(0, |book| book.snapshot.peers.len()), peers);
    }
}

#[test]
fn a_book_is_refused_only_if_its_entries_exceed_the_memory() {
    let read = |text: &str, can_allocate| match read_within(text.as_bytes(), &mut Headroom::new(can_allocate)) {
        Ok(book) => Some((book.snapshot.peers.len(), book.unread.len())),
        Err(Error::OutOfMemory) => None,
        Err(error) => panic!("{error}"),
    };
    let two_steps: fn(usize) -> bool = |len| len < 2 * STEP * PER_BYTE;
    let padding = " ".repeat(STEP / 2);
    let entries = (1..=5).map(|number| format!("{{\"peer\":\"{}\",{padding}\"last_seen\":0}}", peer(number)));
    let entries = Vec::from_iter(entries);
    let lines = format!("{{\"version\":2}}\n{}\n{}\n", entries.join("\n"), second().lines().last().unwrap());
    let first = format!("{{\"version\":1,\"peers\":[\n{}]}}", entries.join(",\n"));
    for (text, unread) in [(&lines, 0), (&first, 0), (&lines.replacen('\n', "\ntypo\n", 1), 1)] {
        assert_eq!(read(text, two_steps), Some((5, unread)));
        assert_eq!(read(text, |_| false), None);
    }
    assert_eq!(read(&second(), |_| false), Some((3, 0)));
    assert_eq!(read(&format!("{{\"version\":\"{}\"}}", padding.repeat(4)), two_steps), None);
}

#[test]
fn two_entries_on_one_line_are_both_read() {
    let text = second();
    let (header, entries) = text.split_once('\n').unwrap();
    let joined = format!("{header}\n{}", entries.replacen('\n', "", 1));
    assert_eq!(Snapshot::from_json(joined.as_bytes()), Ok(snapshot()));
}

fn restart(file: &str) -> Node {
    let snapshot = Snapshot::from_json(file.as_bytes()).unwrap();
    let seed = Seed::from_bytes([1; 32]);
    Node::restored(Config::default(), peer(0), Instant::EPOCH, seed, snapshot, WallTime::default()).unwrap().0
}

/// Returns a node that has banned peer 7 for `cause`, and its file.
fn banned_for(cause: Misbehaviour) -> (Node, String) {
    let mut node = restart(&second());
    while node.bans().count() == 0 {
        node.report(Instant::EPOCH, peer(7), cause);
    }
    let file = node.snapshot(Instant::EPOCH, WallTime::default()).to_json().unwrap();
    (node, String::from_utf8(file).unwrap())
}

#[test]
fn a_ban_keeps_its_cause_in_a_line_that_earlier_releases_read() {
    use Misbehaviour::*;
    for cause in [
        ProtocolViolation,
        BadSignature,
        Flood,
        HandshakeRejected,
        HandshakeTimeout,
        InvalidMessage,
        ForgedData,
        TooManyRequests,
    ] {
        let (node, file) = banned_for(cause);
        for node in [node, restart(&file)] {
            let info = node.debug_snapshot().bans[0];
            assert_eq!((info.reason, info.cause), (BanReason::Score, Some(cause)));
        }
        // Earlier releases read a line as a record, and know no other automatic reason.
        let line = file.lines().find(|line| line.contains("offences")).unwrap();
        assert_eq!(serde_json::from_str::<BanRecord>(line).unwrap().reason, BanReason::Score);
    }
}

#[test]
fn a_ban_with_an_unknown_cause_stays_and_a_manual_one_has_none() {
    let (mut node, file) = banned_for(Misbehaviour::Flood);
    let later = restart(&file.replace("flood", "whim"));
    assert_eq!((later.bans().count(), later.ban_cause(peer(7).into())), (1, None));

    node.report(Instant::EPOCH, peer(7), Misbehaviour::ForgedData);
    assert_eq!(node.ban_cause(peer(7).into()), Some(Misbehaviour::Flood));
    node.ban(Instant::EPOCH, peer(7).into(), None).unwrap();
    assert_eq!(node.ban_cause(peer(7).into()), None);
}
