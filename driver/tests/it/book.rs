//! Address books that releases have stored, with every kind of line. `src/storage/tests` has version 1.

use std::{fs, time::Duration};

use septa_core::{
    PeerId,
    node::{BanPhase, BanReason, BanRecord, Intent, Prefix, Provenance, WallTime},
};
use septa_driver::storage::{FileStorage, Storage};

#[test]
fn a_book_of_version_2_is_read_whole() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("book");
    fs::write(&path, include_bytes!("../data/book-2.jsonl")).unwrap();
    let found = FileStorage::open(&path).unwrap().recover().unwrap();
    assert_eq!(found.damage, None);
    let (peers, bans) = (found.snapshot.peers, found.snapshot.bans);
    let at = |seconds: i64| WallTime::from_secs(1_700_000_000 + seconds);
    let peer = |n| PeerId::from_bytes(&[0, 1, n]).unwrap();

    // The second peer was replaced, and a fourth was removed.
    assert_eq!(
        Vec::from_iter(peers.iter().map(|known| (known.peer, known.intent, known.protected, known.last_seen))),
        [
            (peer(1), Intent::Persistent, true, at(0)),
            (peer(2), Intent::Dormant, false, at(60)),
            (peer(3), Intent::Transient, false, at(0)),
        ]
    );
    assert_eq!(peers[0].metadata, [("note".to_owned(), vec![0xff, 0])].into());
    let addrs = peers[0].addrs.iter().map(|it| (it.addr.to_string(), it.provenance, it.last_success, it.failures));
    use Provenance::{Exchange, Identify, Inbound, Local, Manual, PeerRecord};
    let expected = [Manual, PeerRecord, Identify, Local, Exchange, Inbound].into_iter().zip(0..);
    let expected = expected.map(|(from, n)| (format!("/ip4/192.0.2.{n}/tcp/4001"), from, (n == 0).then(|| at(-5)), n));
    assert_eq!(Vec::from_iter(addrs), Vec::from_iter(expected));

    // A minute of the running ban has passed, and the ban of 192.0.2.0/24 was lifted.
    let network = |text: &str| text.parse::<Prefix>().unwrap().into();
    let ban = |subject, reason, offences, phase| BanRecord { subject, reason, offences, saved: at(60), phase };
    assert_eq!(
        bans,
        [
            ban(peer(200).into(), BanReason::Manual, 0, BanPhase::ForEver),
            ban(network("198.51.100.0/24"), BanReason::Score, 2, BanPhase::Running { rest: Duration::from_secs(540) }),
            ban(network("2001:db8::/64"), BanReason::Score, 1, BanPhase::Over { remembered: Duration::from_secs(300) }),
        ]
    );
}

/// The first four bans are in the snapshot, and the others in the changes of a minute later.
#[test]
fn a_book_with_the_causes_of_bans_is_read_whole() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("book");
    fs::write(&path, include_bytes!("../data/book-2-6db5465c.jsonl")).unwrap();
    let found = FileStorage::open(&path).unwrap().recover().unwrap();
    assert_eq!(found.damage, None);

    let reasons = [
        BanReason::ProtocolViolation,
        BanReason::BadSignature,
        BanReason::Flood,
        BanReason::HandshakeRejected,
        BanReason::HandshakeTimeout,
        BanReason::InvalidMessage,
        BanReason::ForgedData,
        BanReason::TooManyRequests,
    ];
    let expected = (1..).zip(reasons).map(|(n, reason)| BanRecord {
        subject: PeerId::from_bytes(&[0, 1, n]).unwrap().into(),
        reason,
        offences: n.into(),
        saved: WallTime::from_secs(1_700_000_060),
        phase: BanPhase::Running { rest: Duration::from_secs(540) },
    });
    assert_eq!(found.snapshot.bans, Vec::from_iter(expected));
}
