//! The node's own keys.

use super::*;

impl Scene {
    fn announcements(&mut self, time: Duration) -> usize {
        self.run(time, nothing);
        self.asked.iter().filter(|(_, kind)| *kind == Kind::AddProvider).count()
    }
}

#[test]
fn fifteen_of_the_20_closest_are_a_success_however_they_end_the_stream() {
    let peers = by_distance(25);
    for sent in [14, 15, 20] {
        let s = &mut Scene::knowing(&peers);
        s.node.set_addrs(s.now, &contact(0).addrs);
        s.node.provide(s.now, key()).unwrap();
        s.run(SECOND, |peer, kind| match kind {
            Kind::AddProvider if peers[sent..20].contains(&peer) => Some(Err(Failure::Disconnected)),
            Kind::AddProvider => {
                [None, Some(Err(Failure::Closed)), Some(Err(Failure::Reset)), naming(&[], &[])][peer % 4].clone()
            }
            _ => naming(&[], &[0]),
        });
        s.found.sort_by_key(|peer| key().distance(&peer_id(*peer)));
        assert_eq!((&*s.found, s.finished), (&peers[..sent], Some((SECOND, sent >= 15))));
    }
}

#[test]
fn a_server_that_may_have_dropped_the_record_counts_only_if_it_names_the_node() {
    let (private, public, crowd) = (contact(0), at(0, [203, 0, 113, 9]), Vec::from_iter((2..22).map(contact)));
    let bare = Contact { id: peer_id(0), addrs: Vec::new() };
    for (own, end, providers, failure) in [
        (&private, Failure::Closed, Vec::new(), Some(NotStored::NoAddress)),
        (&private, Failure::Closed, [bare].into(), Some(NotStored::NoAddress)),
        (&private, Failure::Reset, crowd.clone(), Some(NotStored::NoAddress)),
        (&private, Failure::Closed, [public.clone()].into(), None),
        (&public, Failure::Reset, crowd[1..].into(), Some(NotStored::Refused)),
        (&public, Failure::Reset, crowd.clone(), None),
        (&public, Failure::Closed, Vec::new(), None),
    ] {
        let s = &mut Scene::knowing(&[]);
        s.node.set_addrs(s.now, &own.addrs);
        s.connect(at(1, [198, 51, 100, 1]));
        s.node.provide(s.now, key()).unwrap();
        s.run(SECOND, |_, kind| Some(if kind == Kind::AddProvider { Err(end) } else { Ok(message(&[], &providers)) }));
        let outcome = (s.node.not_stored(&key()), s.found.len(), s.finished);
        let is_stored = failure.is_none();
        assert_eq!(outcome, (failure, is_stored.into(), Some((Duration::ZERO, is_stored))), "{own:?}, {end}");
    }
}

#[test]
fn a_key_is_renewed_after_22_hours_and_for_a_new_address_until_it_is_withdrawn() {
    let s = &mut Scene::knowing(&by_distance(25));
    s.node.announce(s.now, &key()).unwrap();
    assert_eq!([22 * HOUR - MILLI, MILLI].map(|time| s.announcements(time)), [20, 20]);
    for expected in [20, 0] {
        s.node.set_addrs(s.now, &contact(0).addrs);
        assert_eq!(s.announcements(HOUR), expected);
    }
    assert_eq!(s.ask(1, Kind::GetProviders, key().as_bytes()).1, [contact(0)]);
    assert_eq!(s.finished, None);
    s.node.provide(s.now, key()).unwrap();
    s.node.withdraw(&key());
    assert_eq!((s.announcements(100 * HOUR), s.finished), (0, Some((24 * HOUR, false))));
    assert_eq!(s.ask(1, Kind::GetProviders, key().as_bytes()).1, []);
}

#[test]
fn a_key_follows_a_network_that_grows() {
    let s = &mut Scene::knowing(&[]);
    let query = s.node.provide(s.now, key()).unwrap();
    s.node.cancel(query);
    assert_eq!(s.announcements(HOUR), 0);
    s.connect(contact(1));
    assert_eq!([1, 10, 10, 10].map(|seconds| s.announcements(seconds * SECOND)), [1, 1, 0, 1]);
    (2..=25).for_each(|peer| s.connect(contact(peer)));
    assert_eq!(s.announcements(21 * HOUR), 20);
}

#[test]
fn a_thousand_keys_are_renewed_one_at_a_time_after_the_clock_has_jumped() {
    let s = &mut Scene::knowing(&[1]);
    let mut announce = |number: u16| s.node.announce(s.now, &Key::sha256(&number.to_be_bytes()));
    (0..1000).try_for_each(&mut announce).unwrap();
    assert_eq!([999, 1000].map(announce), [Ok(()), Err(Error::TooManyKeys)]);
    assert_eq!(s.node.provide(s.now, key()), Err(Error::TooManyKeys));
    assert_eq!(s.announcements(SECOND), 1000);
    s.now = s.now.saturating_add(8760 * HOUR);
    assert_eq!(s.run(SECOND, |_, _| None), 1);
}
