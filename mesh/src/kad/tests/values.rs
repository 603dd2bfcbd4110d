//! Puts and gets among servers that lie, refuse or stay silent.

use alloc::vec;

use super::*;

const RESET: Response = Some(Err(Failure::Reset));

/// Returns a client that ranks values by their bytes, and its servers by their distance.
fn client(servers: usize) -> (Scene, Vec<usize>) {
    let peers = by_distance(servers);
    let mut scene = Scene::knowing(&peers);
    let validator = Validator::new(|_, value| value != b"bad").selector(|_, first, second| first.cmp(second));
    scene.node.values = Values::default().fallback(validator);
    scene.node.config.mode = Mode::Client;
    (scene, peers)
}

fn holding_at(key: Key, value: impl Into<Bytes>) -> Response {
    let record = Record::new(key, value, Instant::NEVER).encode(Instant::EPOCH);
    Some(Ok(wire::encode_value(&record, &[], Scope::Machine)))
}

fn holding(value: &'static str) -> Response {
    if value.is_empty() { naming(&[], &[]) } else { holding_at(key(), value) }
}

impl Scene {
    fn put(&mut self, quorum: usize, peers: impl FnMut(usize, Kind) -> Response) -> Result<usize, QueryError> {
        let query = self.node.put(self.now, key(), "2", quorum)?;
        self.run(SECOND, peers);
        self.node.take_put(query).unwrap()
    }

    /// The closest server has the first of `copies`, and so on.
    fn get(&mut self, quorum: Option<usize>, copies: &[&'static str]) -> Result<Option<Bytes>, QueryError> {
        let peers = by_distance(copies.len());
        let query = self.node.get(self.now, key(), quorum)?;
        self.run(SECOND, |peer, _| holding(copies[peers.iter().position(|other| *other == peer).unwrap()]));
        Ok(self.node.take_get(query).unwrap()?.map(|record| record.value))
    }

    /// The servers that were sent a value in the last run, the closest first.
    fn sent_to(&self) -> Vec<usize> {
        let mut peers =
            Vec::from_iter(self.asked.iter().filter(|asked| asked.1 == Kind::PutValue).map(|asked| asked.0));
        peers.sort_by_key(|peer| key().distance(&peer_id(*peer)));
        peers
    }
}

#[test]
fn a_put_counts_only_servers_that_return_the_value() {
    for (echo, read, expected) in [
        (holding("2"), holding("2"), Ok(3)),
        (holding("2"), holding(""), Err(QueryError::ValueRefused)),
        (holding("2"), holding("3"), Err(QueryError::Superseded)),
        (holding("1"), holding("2"), Err(QueryError::ValueRefused)),
        (RESET, holding("3"), Err(QueryError::Superseded)),
        (RESET, holding("bad"), Err(QueryError::ValueRefused)),
        (Some(Err(Failure::Disconnected)), holding("2"), Err(QueryError::Incomplete)),
    ] {
        let (mut s, _) = client(3);
        assert_eq!(s.put(1, |_, kind| if kind == Kind::PutValue { echo.clone() } else { read.clone() }), expected);
        assert_eq!(s.finished, Some((Duration::ZERO, expected.is_ok())));
        assert_eq!(s.run(HOUR, nothing) > 0, expected.is_ok(), "only a stored value is republished");
    }

    let (mut s, _) = client(3);
    s.node.values = Values::any().read_back(false);
    assert_eq!(s.put(1, |_, kind| holding(if kind == Kind::PutValue { "2" } else { "" })), Ok(3));
}

#[test]
fn a_put_goes_to_the_closest_and_awaits_silent_ones_only_for_its_quorum() {
    for (quorum, time, expected) in
        [(4, 250 * MILLI, Ok(4)), (5, 10 * SECOND, Err(QueryError::NoQuorum { reached: 4, needed: 5 }))]
    {
        let (mut s, peers) = client(10);
        s.node.values = Values::any().copies(5);
        let query = s.node.put(s.now, key(), "2", quorum).unwrap();
        s.run(time, |peer, kind| holding("2").filter(|_| (peer, kind) != (peers[0], Kind::PutValue)));
        assert_eq!(s.sent_to(), peers[..5]);
        assert_eq!((s.node.take_put(query), s.finished), (Some(expected), Some((time, expected.is_ok()))));
    }
}

#[test]
fn a_put_to_chosen_peers_is_sent_once_and_waits_for_an_earlier_one() {
    let (mut s, _) = client(5);
    assert_eq!(s.node.put_to(s.now, key(), "1", &[peer_id(0)], 1), Err(QueryError::NoServers));
    let first = s.node.put_to(s.now, key(), "1", &[peer_id(1)], 1).unwrap();
    let second = s.node.put_to(s.now, key(), "2", &[2, 2, 0].map(peer_id), 1).unwrap();
    s.run(SECOND, |_, _| None);
    assert_eq!(s.asked, [(1, Kind::PutValue)]);

    s.node.cancel(first);
    s.run(48 * HOUR, |_, _| holding("2"));
    assert_eq!((s.sent_to(), s.node.take_put(second)), (vec![2], Some(Ok(1))));
}

#[test]
fn mistakes_and_limits_fail_before_anything_is_sent() {
    let (mut s, _) = client(3);
    s.node.config.max_own_keys = 1;
    s.node.config.max_queries = 2;
    let other = Key::sha256(b"other");
    assert_eq!(s.node.put(s.now, key(), "bad", 1), Err(QueryError::InvalidValue));
    assert_eq!(s.node.put(s.now, key(), vec![0; 66_561], 1), Err(QueryError::TooLong { max: 66_560 }));

    let query = s.node.put(s.now, key(), "2", 1).unwrap();
    assert_eq!(s.node.put(s.now, other.clone(), "2", 1), Err(Error::TooManyValues.into()));
    assert_eq!(s.put(1, |_, _| holding("2")), Ok(3));
    assert_eq!(s.node.put(s.now, other.clone(), "2", 1), Err(Error::TooManyValues.into()));
    s.node.unpublish(&key());
    s.node.put(s.now, other, "2", 1).unwrap();
    assert_eq!(s.node.get(s.now, key(), None), Err(Error::TooManyQueries.into()));
    s.node.cancel(query);

    s.node.values = Values::default().namespace("a", Validator::any());
    assert_eq!(s.node.get(s.now, key(), None), Err(QueryError::NoValidator));
    assert_eq!(s.node.put(s.now, key(), "2", 1), Err(QueryError::NoValidator));
}

#[test]
fn a_get_selects_the_best_valid_value_and_repairs_the_closest() {
    let (mut s, peers) = client(5);
    let copies = ["1", "bad", "2", "", "3"];
    assert_eq!(s.get(None, &copies), Ok(Some("3".into())));
    assert_eq!(s.sent_to(), peers[..4]);
    assert_eq!(s.get(Some(2), &copies), Ok(Some("2".into())));
    assert_eq!(s.sent_to(), peers[..2]);
    assert_eq!(s.get(Some(4), &copies), Err(QueryError::NoQuorum { reached: 3, needed: 4 }));
    assert!(s.sent_to().is_empty());
    assert_eq!(s.get(None, &["bad"; 5]), Ok(None));

    s.node.values = Values::any().copies(2);
    assert_eq!(s.get(None, &["", "", "", "", "1"]), Ok(Some("1".into())));
    assert_eq!(s.sent_to(), peers[..2]);
}

#[test]
fn without_a_selector_the_five_closest_copies_vote_and_none_is_overwritten() {
    let (mut s, peers) = client(8);
    s.node.values = Values::default();
    assert_eq!(s.get(None, &["old", "old", "new", "", "new", "new", "old", "old"]), Ok(Some("new".into())));
    assert_eq!(s.sent_to(), [peers[3]]);
}

#[test]
fn a_later_put_wins_on_a_minority_if_all_servers_tell_the_expiry() {
    let copy = |value: &'static str, life, publisher| {
        let record = Record { publisher, ..Record::new(key(), value, Instant::EPOCH.saturating_add(life)) };
        Some(Ok(wire::encode_value(&record.encode(Instant::EPOCH), &[], Scope::Machine)))
    };
    let named = Some(peer_id(9));
    for (lead, publisher, expected) in [(3 * SECOND, named, "one"), (2 * SECOND, named, "two"), (HOUR, None, "two")] {
        let (mut s, _) = client(3);
        s.node.values = Values::default();
        let query = s.node.get(s.now, key(), None).unwrap();
        s.run(SECOND, |peer, _| if peer == 1 { copy("one", HOUR + lead, publisher) } else { copy("two", HOUR, named) });
        assert_eq!(s.node.take_get(query).unwrap().unwrap().unwrap().value, expected);
    }
}

#[test]
fn the_frozen_ttl_of_a_go_server_does_not_make_its_copy_the_latest() {
    let (mut s, _) = client(3);
    s.node.values = Values::default();
    let query = s.node.get(s.now, key(), None).unwrap();
    s.run(SECOND, |peer, _| {
        let (value, life, received) =
            if peer == 1 { ("old", 2 * HOUR, "2026-01-01T00:00:00Z") } else { ("new", HOUR, "") };
        let mut record = Record::new(key(), value, Instant::EPOCH.saturating_add(life));
        record.publisher = Some(peer_id(9));
        let mut encoded = record.encode(Instant::EPOCH);
        septa_core::protobuf::Writer::new(&mut encoded).bytes(5, received.as_bytes());
        Some(Ok(wire::encode_value(&encoded, &[], Scope::Machine)))
    });

    let record = s.node.take_get(query).unwrap().unwrap().unwrap();
    assert_eq!((record.value, record.publisher), ("new".into(), Some(peer_id(9))));
}

#[test]
fn a_get_does_not_deny_a_value_if_half_the_servers_are_silent() {
    let stopped = Some(Err(Failure::Unreachable));
    for (servers, first, expected) in
        [(2, None, Err(QueryError::Incomplete)), (3, None, Ok(None)), (2, stopped, Ok(None))]
    {
        let (mut s, _) = client(servers);
        let query = s.node.get(s.now, key(), None).unwrap();
        s.run(11 * SECOND, |peer, _| if peer == 1 { first.clone() } else { holding("") });
        assert_eq!(s.node.take_get(query), Some(expected));
    }
}

#[test]
fn a_get_ignores_the_record_of_another_key_and_reports_a_long_one() {
    let too_long = Err(QueryError::TooLong { max: 66_560 });
    let cut = holding_at(key(), vec![0; 1 << 20]).unwrap().unwrap().slice(..256 * 1024);
    for (response, expected) in [
        (holding_at(Key::sha256(b"other"), "1"), Ok(None)),
        (holding_at(key(), vec![0; 66_561]), too_long.clone()),
        (Some(Ok(cut)), too_long),
    ] {
        let (mut s, _) = client(1);
        let query = s.node.get(s.now, key(), None).unwrap();
        s.run(SECOND, |_, _| response.clone());
        assert_eq!(s.node.take_get(query), Some(expected));
    }
}

#[test]
fn a_get_does_not_repair_over_a_put_that_has_overtaken_it() {
    let (mut s, _) = client(3);
    s.node.get(s.now, key(), None).unwrap();
    s.run(MILLI, |peer, _| [holding("1"), holding(""), None][peer - 1].clone());
    s.node.put_to(s.now, key(), "2", &[peer_id(2)], 1).unwrap();
    s.run(SECOND, |_, _| holding("2"));
    assert_eq!(s.sent_to(), [2]);
}

#[test]
fn at_most_16_repairs_run() {
    let (mut s, _) = client(2);
    for key in (0..17).map(|number| Key::sha256(&[number])) {
        s.node.get(s.now, key.clone(), None).unwrap();
        s.run(Duration::ZERO, |peer, kind| match (peer, kind) {
            (_, Kind::PutValue) => None,
            (1, _) => holding_at(key.clone(), "1"),
            _ => holding(""),
        });
    }
    assert_eq!(s.unanswered.len(), 16);
}

#[test]
fn a_value_is_republished_on_time() {
    for (values, interval) in [
        (Values::any(), 22 * HOUR),
        (Values::any().lifetime(48 * SECOND), 22 * SECOND),
        (Values::any().republish(Some(HOUR)), HOUR),
    ] {
        let (mut s, peers) = client(15);
        s.node.values = values;
        assert_eq!(s.put(1, |_, _| holding("2")), Ok(15));
        assert_eq!(s.run(interval - 2 * SECOND, nothing), 0);
        s.run(SECOND, |_, _| holding("2"));
        assert_eq!(s.sent_to(), peers);
    }
}

#[test]
fn republishing_ends_for_a_better_value_but_not_for_that_of_one_liar() {
    for (has_selector, other, sent) in [(true, "3", 0), (true, "1", 3), (true, "bad", 3), (false, "3", 3)] {
        let (mut s, _) = client(3);
        if !has_selector {
            s.node.values = Values::any();
        }
        assert_eq!(s.put(1, |_, _| holding("2")), Ok(3));
        s.run(10 * SECOND, |peer, _| holding(if peer == 1 { other } else { "2" }));
        assert_eq!(s.sent_to().len(), sent, "{other}");
    }
}

#[test]
fn republishing_ends_for_a_later_put_on_a_server_that_never_had_the_value() {
    let named = Some(peer_id(9));
    for (age, publisher, is_republished) in [(SECOND, named, false), (HOUR, named, true), (SECOND, None, true)] {
        let (mut s, _) = client(1);
        s.node.values = Values::any();
        assert_eq!(s.put(1, |_, _| holding("2")), Ok(1));

        let other = Record { publisher, ..Record::new(key(), "3", Instant::EPOCH.saturating_add(48 * HOUR - age)) };
        let response = wire::encode_value(&other.encode(Instant::EPOCH), &[], Scope::Machine);
        s.connect(contact(2));
        s.run(10 * SECOND, |peer, _| Some(if peer == 1 { Err(Failure::Unreachable) } else { Ok(response.clone()) }));
        assert_eq!(s.sent_to().contains(&2), is_republished, "{age:?} {publisher:?}");
    }
}

#[test]
fn a_small_quorum_asks_fewer_servers_at_once() {
    for (quorum, requests) in [(Some(0), 4), (Some(3), 8), (Some(9), 10), (None, 10)] {
        let (mut s, _) = client(20);
        s.node.get(s.now, key(), quorum).unwrap();
        assert_eq!(s.run(MILLI, |_, _| None), requests);
    }
}
