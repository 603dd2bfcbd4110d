//! A server of values.

use alloc::{sync::Arc, vec};
use core::task::Poll;
use std::sync::mpsc;

use super::*;

fn server(values: Values) -> Scene {
    let mut scene = Scene::knowing(&[]);
    scene.node.values = values;
    scene
}

fn record(key: &str, value: impl AsRef<[u8]>) -> Record {
    Record::new(Key::new(key.as_bytes()).unwrap(), value.as_ref().to_vec(), Instant::NEVER)
}

/// Takes 2 KiB of the store.
fn filler(sender: usize, number: usize) -> Record {
    record(&alloc::format!("{sender:04}{number:04}"), [0; 1016])
}

fn lasting(time: Duration, record: Record) -> Record {
    Record { expires: Instant::EPOCH.saturating_add(time), ..record }
}

fn ordered() -> Validator {
    Validator::new(|_, value| value != b"bad").selector(|_, first, second| first.cmp(second))
}

impl Scene {
    fn send_put(&mut self, from: usize, id: u64, record: &Record) -> Reply {
        let request = wire::encode_put(record.key.as_bytes(), &record.encode(self.now));
        let reply = self.node.answer(self.now, peer_id(from), Inquiry::numbered(id), &request).unwrap();
        assert_eq!(self.node.has_refused, reply == Reply::Never);
        assert!([Reply::Now(request), Reply::Never, Reply::Later].contains(&reply));
        reply
    }

    fn accepts(&mut self, from: usize, record: Record) -> bool {
        self.send_put(from, 0, &record) != Reply::Never
    }

    fn send_get(&mut self, from: usize, key: &str) -> Reply {
        let request = wire::encode_bare(Kind::GetValue, key.as_bytes());
        self.node.answer(self.now, peer_id(from), Inquiry::numbered(0), &request).unwrap()
    }

    fn stored(&mut self, key: &str) -> Option<Record> {
        let Reply::Now(response) = self.send_get(1, key) else { panic!("no response") };
        Record::decode(wire::decode(&response, Scope::Machine).unwrap().record?, self.now, Duration::MAX)
    }
}

#[test]
fn a_record_has_the_bytes_of_rust_libp2p() {
    let full = Record { publisher: Some(peer_id(1)), ..lasting(60 * SECOND, record("k", "v")) };
    assert_eq!(hex::encode(full.encode(Instant::EPOCH)), "0a016b120176d22906000400000001c8303c");
    assert_eq!(hex::encode(record("k", "v").encode(Instant::EPOCH)), "0a016b120176");
    // A ttl of 0 would mean for ever.
    assert_eq!(hex::encode(lasting(MILLI, record("k", "v")).encode(Instant::EPOCH)), "0a016b120176c83001");
}

#[test]
fn the_longest_namespace_decides_and_then_the_fallback() {
    let only = |wanted: &'static str| Validator::new(move |_, value| value == wanted.as_bytes());
    let values = || Values::default().namespace("a", only("1")).namespace("/a/b/", only("2"));
    let s = &mut server(values().fallback(only("3")));
    for (key, valid) in [("/a/x", "1"), ("/a/b/x", "2"), ("/ab/x", "3"), ("a/x", "3")] {
        for value in ["1", "2", "3"] {
            assert_eq!(s.accepts(1, record(key, value)), value == valid, "{key} {value}");
        }
    }
    assert!(!server(values()).accepts(1, record("/ab/x", "1")));
    assert!(!server(Values::default()).accepts(1, record("k", "1")));
}

#[test]
fn a_put_needs_its_own_key_an_allowed_sender_and_at_most_65_kib() {
    let s = &mut server(Values::default().fallback(Validator::any().senders(|_, peer| *peer == peer_id(1))));
    let mismatched = wire::encode_put(b"other", &record("k", "v").encode(s.now));
    assert_eq!(s.node.answer(s.now, peer_id(1), Inquiry::numbered(0), &mismatched), Ok(Reply::Never));
    assert!(!s.accepts(2, record("k", "v")));
    assert!(!s.accepts(1, record("k", vec![0; 65 * 1024 + 1])));
    assert_eq!(s.stored("k"), None);
    assert!(s.accepts(1, record("k", vec![0; 65 * 1024])));
}

#[test]
fn a_worse_value_replaces_only_one_that_has_become_invalid() {
    let s = &mut server(Values::default().fallback(ordered()));
    assert_eq!(
        ["2", "1", "bad", "2", "3"].map(|value| s.accepts(1, record("k", value))),
        [true, false, false, true, true]
    );
    assert_eq!(s.stored("k").unwrap().value, "3");

    s.node.values = Values::default().fallback(Validator { is_valid: Arc::new(|_, value| value != b"3"), ..ordered() });
    assert!(s.accepts(1, record("k", "1")));
}

#[test]
fn a_copy_from_a_third_peer_neither_undoes_a_put_nor_shortens_a_life() {
    let by =
        |publisher, time, value| Record { publisher: Some(peer_id(publisher)), ..lasting(time, record("k", value)) };
    let s = &mut server(Values::any());
    assert!(s.accepts(1, by(1, 2 * HOUR, "new")));
    assert!(!s.accepts(3, by(2, HOUR, "old")));
    assert!(s.accepts(3, by(3, SECOND, "new")));
    assert_eq!(s.stored("k"), Some(by(1, 2 * HOUR, "new")));
    assert!(s.accepts(3, by(2, 3 * HOUR, "newer")));
    assert!(s.accepts(2, by(2, HOUR, "newest")));
}

#[test]
fn a_value_expires_with_the_shorter_lifetime() {
    for (sent, lifetime) in [(HOUR, HOUR), (49 * HOUR, 48 * HOUR), (Duration::MAX, 48 * HOUR)] {
        let s = &mut server(Values::any());
        assert!(s.accepts(1, lasting(sent, record("k", ""))));
        s.run(lifetime - MILLI, nothing);
        assert!(s.stored("k").is_some());
        s.run(MILLI, nothing);
        assert_eq!((s.node.storing.memory.bytes, s.stored("k")), (0, None));
    }
}

#[test]
fn in_a_full_store_the_largest_sender_gives_way_down_to_its_share() {
    let s = &mut server(Values::any().max_bytes(400 * 1024));
    assert_eq!((0..201).filter(|number| s.accepts(1, filler(1, *number))).count(), 200);
    assert!(s.accepts(1, filler(1, 0)), "a renewal needs no room");
    assert!(!s.accepts(1, record("00010000", [1; 1017])));
    assert_eq!(s.stored("00010000").unwrap().value, filler(1, 0).value);

    assert_eq!((0..200).filter(|number| s.accepts(2, filler(2, *number))).count(), 100);
    // The first two senders keep two values each.
    assert_eq!((3..300).filter(|sender| s.accepts(*sender, filler(*sender, 0))).count(), 196);
    assert_eq!(s.node.storing.memory.bytes, 400 * 1024);
}

#[test]
fn a_value_counts_against_its_first_sender() {
    let s = &mut server(Values::any().max_bytes_per_peer(4096));
    assert!(s.accepts(1, filler(1, 0)) && s.accepts(1, filler(1, 1)) && s.accepts(2, filler(1, 0)));
    assert!(!s.accepts(1, filler(1, 2)));
}

#[test]
fn the_size_of_the_store_bounds_its_heap() {
    const SIZE: usize = 1 << 20;
    let s = &mut server(Values::any().max_bytes(SIZE));
    let heap = allocation_counter::measure(|| {
        for sender in 1..1500 {
            s.accepts(sender, Record { value: "v".into(), ..filler(sender, 0) });
        }
    });
    assert!((SIZE / 2..=SIZE).contains(&(heap.bytes_current as usize)), "{heap:?}");
}

#[test]
fn peers_make_room_for_a_record_that_rust_libp2p_can_read() {
    let s = &mut Scene::knowing(&by_distance(25));
    s.node.values = Values::any();
    for (len, peers) in [(1, 20), (15_000, 5), (16_360, 0), (17_000, 20)] {
        assert!(s.accepts(1, record("k", vec![0; len])));
        let Reply::Now(response) = s.send_get(1, "k") else { panic!("no response") };
        assert_eq!(wire::decode(&response, Scope::Machine).unwrap().closer.len(), peers);
        assert_eq!(response.len() <= 16 * 1024, len < 17_000);
    }
}

/// Passes each call on, with the record of a write.
struct Slow(mpsc::Sender<(StoreId, Option<Record>)>);

impl Store for Slow {
    fn read(&mut self, _: Instant, id: StoreId, _: &Key) -> Poll<Option<Record>> {
        self.0.send((id, None)).unwrap();
        Poll::Pending
    }

    fn write(&mut self, _: Instant, id: StoreId, _: PeerId, record: Record) -> Poll<bool> {
        self.0.send((id, Some(record))).unwrap();
        Poll::Pending
    }
}

#[test]
fn a_slow_store_gets_the_puts_of_a_key_in_turn() {
    let (sender, calls) = mpsc::channel();
    let s = &mut server(Values::default().fallback(ordered()).store(Slow(sender)));
    for (id, value) in [(1, "2"), (2, "1"), (3, "3")] {
        assert_eq!(s.send_put(1, id, &record("k", value)), Reply::Later);
    }

    let mut stored = None;
    while let Ok(call) = calls.try_recv() {
        match call {
            (id, None) => s.node.finish_read(s.now, id, stored.clone()),
            (id, Some(record)) if record.value == "3" => s.node.finish_write(s.now, id, false),
            (id, record) => {
                stored = record;
                s.node.finish_write(s.now, id, true);
            }
        }
    }
    for (id, is_refused) in [(1, false), (2, true), (3, true)] {
        assert_eq!((s.node.poll_reply().unwrap().0, s.node.has_refused), (Inquiry::numbered(id), is_refused));
    }

    for (record, expected) in
        [(stored.clone(), Ok(stored)), (Some(lasting(Duration::ZERO, record("k", "4"))), Err(QueryError::NoServers))]
    {
        let query = s.node.get(s.now, Key::new(b"k").unwrap(), None).unwrap();
        s.node.finish_read(s.now, calls.try_recv().unwrap().0, record);
        s.run(5 * SECOND, nothing);
        assert_eq!(s.node.take_get(query), Some(expected));
    }
}

#[test]
fn a_stuck_store_holds_32_requests_of_a_peer_and_beyond_256_only_one_for_10_seconds() {
    let (sender, _calls) = mpsc::channel();
    let s = &mut server(Values::any().store(Slow(sender)));
    for peer in 1..=265 {
        let waiting = (0..33).filter(|_| s.send_get(peer, "k") == Reply::Later).count();
        let expected = match peer {
            ..9 => 32,
            9..265 => 1,
            _ => 0,
        };
        assert_eq!(waiting, expected);
    }
    s.run(10 * SECOND, nothing);
    assert_eq!(iter::from_fn(|| s.node.poll_reply()).filter(|(_, reply)| *reply == Reply::Never).count(), 512);
    assert_eq!(s.send_get(9, "k"), Reply::Later);
}

/// Panics in the method that the key names.
struct Panicking;

impl Store for Panicking {
    fn read(&mut self, _: Instant, _: StoreId, key: &Key) -> Poll<Option<Record>> {
        assert_ne!(key.as_bytes(), b"read");
        Poll::Ready(None)
    }

    fn write(&mut self, _: Instant, _: StoreId, _: PeerId, record: Record) -> Poll<bool> {
        assert_ne!(record.key.as_bytes(), b"write");
        Poll::Ready(true)
    }
}

#[test]
fn a_panic_of_the_store_refuses_only_its_request() {
    let values = Values::any().store(Panicking);
    let s = &mut server(values.guarded_by(|call| _ = std::panic::catch_unwind(core::panic::AssertUnwindSafe(call))));
    assert!(!s.accepts(1, record("read", "v")));
    assert!(!s.accepts(1, record("write", "v")));
    assert_eq!(s.send_get(1, "read"), Reply::Never);
    assert!(s.accepts(1, record("other", "v")));

    s.node.get(s.now, Key::new(b"read").unwrap(), None).unwrap();
    assert_eq!(s.node.storing.next_deadline(), None);
}
