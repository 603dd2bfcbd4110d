//! Records for servers that join or return.

use alloc::vec;

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn record(value: impl Into<Bytes>, life: Duration) -> Record {
    Record { publisher: Some(peer_id(999)), ..Record::new(key(), value, Instant::EPOCH.saturating_add(life)) }
}

fn holding(record: &Record) -> Response {
    Some(Ok(wire::encode_value(&record.encode(Instant::EPOCH), &[], Scope::Machine)))
}

/// A server that knows `peers`, and has one value.
fn server(peers: &[usize], values: Values) -> Scene {
    let mut scene = Scene::knowing(peers);
    scene.node.values = values;
    scene.node.write_own_copy(scene.now, record("2", 10 * HOUR));
    scene
}

impl Scene {
    fn reconnect(&mut self, peer: usize) {
        self.node.handle_disconnected(self.now, &peer_id(peer));
        self.connect(contact(peer));
    }

    fn receivers(&self, kind: Kind) -> Vec<usize> {
        self.asked.iter().filter(|asked| asked.1 == kind).map(|asked| asked.0).collect()
    }

    fn store_values(&mut self, count: u8, len: usize) {
        for number in 0..count {
            self.node.write_own_copy(self.now, Record { key: Key::sha256(&[number]), ..record(vec![0; len], HOUR) });
        }
    }
}

#[test]
fn a_server_that_joins_or_returns_gets_all_values_with_their_publisher_and_expiry() {
    for known in [&[][..], &[1]] {
        let s = &mut server(known, Values::any());
        s.store_values(20, 1);
        let mut other = Kademlia::new(s.node.config.clone(), peer_id(1), Seed::from_bytes([2; 32]));
        other.values = Values::any();

        s.reconnect(1);
        for _ in 0..100 {
            s.run(100 * MILLI, |_, _| None);
            while let Some((_, request)) = s.unanswered.pop() {
                let reply = other.answer(s.now, peer_id(0), Inquiry::numbered(0), &request.body);
                let Ok(Reply::Now(response)) = reply else { panic!("{reply:?}") };
                s.deliver(&request, Ok(response));
            }
        }

        assert_eq!(other.storing.memory.len(), 21);
        let copy = other.storing.memory.get(&key()).unwrap();
        assert_eq!(copy.publisher, Some(peer_id(999)));
        assert!(copy.expires <= Instant::EPOCH.saturating_add(10 * HOUR + SECOND));
        assert_eq!(s.run(HOUR, nothing), 0);
    }
}

#[test]
fn only_a_worse_or_an_older_value_is_replaced() {
    for (theirs, is_replaced) in [
        (record("", 11 * HOUR), true),
        (record("better", HOUR), false),
        (record("1", HOUR), true),
        (record("3", 11 * HOUR), false),
        (record("2", HOUR), false),
        (Record { publisher: None, ..record("3", HOUR) }, false),
    ] {
        let longest = Validator::any().selector(|_, first, second| first.len().cmp(&second.len()));
        let s = &mut server(&[1], Values::default().fallback(longest));
        s.reconnect(1);
        s.run(MINUTE, |_, _| holding(&theirs));
        assert_eq!(s.receivers(Kind::PutValue) == [1], is_replaced, "{theirs:?}");
    }
}

#[test]
fn only_the_closest_servers_get_a_value_or_a_provider_record() {
    let peers = by_distance(25);
    let s = &mut server(&peers, Values::any().copies(3));
    s.node.announce(s.now, &key()).unwrap();
    s.run(MINUTE, nothing);
    for (rank, expected) in [(0, [1, 1]), (5, [0, 1]), (24, [0, 0])] {
        s.reconnect(peers[rank]);
        s.run(MINUTE, nothing);
        assert_eq!([Kind::PutValue, Kind::AddProvider].map(|kind| s.receivers(kind).len()), expected, "{rank}");
    }
}

#[test]
fn a_client_republishes_early_for_a_server_that_has_lost_its_value_but_not_twice() {
    let s = &mut Scene::knowing(&[1]);
    s.node.values = Values::default().copies(1).read_back(false);
    let forgetful = |peer, kind| if kind == Kind::PutValue { holding(&record("2", HOUR)) } else { nothing(peer, kind) };
    s.node.put(s.now, key(), "2", 1).unwrap();
    s.run(MINUTE, forgetful);
    for (peer, expected) in [(2, 0), (1, 1), (1, 0), (2, 0)] {
        s.reconnect(peer);
        s.run(MINUTE, forgetful);
        assert_eq!(s.receivers(Kind::PutValue).len(), expected);
    }
}

#[test]
fn a_busy_server_is_asked_again_and_one_that_refuses_everything_is_given_up() {
    let s = &mut server(&[1], Values::any());
    s.reconnect(1);
    assert_eq!(s.run(10 * SECOND, |_, _| Some(Err(Failure::Reset))), 3);
    s.run(10 * SECOND, nothing);
    assert_eq!(s.receivers(Kind::PutValue), [1]);

    s.store_values(20, 1);
    s.reconnect(1);
    s.run(HOUR, nothing);
    assert_eq!(s.receivers(Kind::PutValue).len(), 8);
}

#[test]
fn a_server_that_keeps_reconnecting_is_served_about_once_a_minute() {
    let s = &mut server(&[1], Values::any());
    let mut sent = 0;
    for _ in 0..360 {
        s.reconnect(1);
        s.run(10 * SECOND, nothing);
        sent += s.receivers(Kind::PutValue).len();
    }
    assert!((55..70).contains(&sent), "{sent}");
}

#[test]
fn earlier_restarts_do_not_delay_the_values_of_a_server() {
    let s = &mut server(&[1], Values::any());
    for _ in 0..20 {
        s.run(100 * SECOND, nothing);
        s.reconnect(1);
        s.run(3 * SECOND, nothing);
        assert_eq!(s.receivers(Kind::PutValue), [1]);
    }
}

#[test]
fn strangers_share_one_rate_and_do_not_displace_a_server_that_returns() {
    let s = &mut server(&[1], Values::any());
    s.store_values(20, 64 * 1024);
    s.reconnect(1);
    for stranger in 2..20 {
        s.connect(contact(stranger));
    }
    s.run(12 * SECOND, nothing);
    let receivers = s.receivers(Kind::PutValue);
    assert!(receivers.contains(&1) && receivers.len() <= 41, "{receivers:?}");
    assert_eq!(s.run(9 * SECOND, |_, _| None), 8);
}
