//! Subscribers outside the mesh that have no other source.

use super::*;

const CLIENT: u8 = 12;

/// The mesh is full, and has refused [`CLIENT`].
fn refused() -> Script {
    let mut s = joined(Config::default(), CLIENT + 1);
    for peer in 0..=CLIENT {
        s.send(peer, rpc().graft(NEWS));
    }
    assert_eq!(s.pruned(60), [CLIENT]);
    s
}

fn is_fed(s: &mut Script, seqno: u64) -> bool {
    s.relay(0, &signed(seqno));
    s.copies(CLIENT).contains(&seqno)
}

#[test]
fn a_refused_peer_is_fed_as_long_as_it_grafts_after_each_backoff() {
    let mut s = refused();
    assert!(is_fed(&mut s, 1));
    s.wait(80 * SECOND);
    s.send(CLIENT, rpc().graft(NEWS));
    s.wait(89 * SECOND);
    assert!(is_fed(&mut s, 2));
    s.wait(2 * SECOND);
    assert!(!is_fed(&mut s, 3));
}

#[test]
fn idontwant_and_prune_end_the_feeding() {
    for mut objection in [rpc().idontwant([id(1)]).clone(), rpc().prune(NEWS, 60).clone()] {
        let mut s = refused();
        assert!(is_fed(&mut s, 1));
        s.send(CLIENT, &mut objection);
        assert!(!is_fed(&mut s, 2));
    }
}

#[test]
fn a_request_for_an_old_message_begins_the_feeding_unless_the_peer_has_another_source() {
    for (age, has_other_source, is_expected) in
        [(SECOND, false, true), (SECOND / 2, false, false), (SECOND, true, false)]
    {
        let mut s = joined(Config::default(), CLIENT + 1);
        for seqno in 1..=2 {
            s.relay(0, &signed(seqno));
        }
        if has_other_source {
            s.send(CLIENT, rpc().ihave(NEWS, [id(2)]));
        }
        s.wait(age);
        s.send(CLIENT, rpc().iwant([id(1)]));
        assert_eq!(is_fed(&mut s, 3), is_expected);
    }
}

#[test]
fn a_duplicate_from_outside_a_complete_mesh_is_declined() {
    let mut s = joined(Config::default(), 6);
    for peer in 0..6 {
        s.relay(peer, &signed(1));
    }
    assert_eq!(s.got(Sent::IDontWant(id(1))), [5]);

    s.disconnect(4);
    for peer in [0, 5] {
        s.relay(peer, &signed(2));
    }
    assert_eq!(s.got(Sent::IDontWant(id(2))), NOBODY);
}

#[test]
fn a_peer_that_joins_the_mesh_late_gets_the_messages_since_its_arrival() {
    for is_grafted_by_node in [false, true] {
        let mut s = joined(Config::default(), 5);
        s.relay(0, &signed(1));
        s.wait(TICK);
        s.join(CLIENT);
        for seqno in 2..=3 {
            s.relay(0, &signed(seqno));
        }
        assert_eq!(s.copies(CLIENT), NOTHING);

        if is_grafted_by_node {
            s.disconnect(4);
            s.wait(SECOND);
        } else {
            s.send(CLIENT, rpc().graft(NEWS));
        }
        assert_eq!(s.copies(CLIENT), [2, 3]);
    }
}

#[test]
fn a_client_that_does_not_listen_is_fed_before_it_grafts() {
    let mut s = joined(Config::default(), 5);
    s.connect(CLIENT);
    s.identify(CLIENT, "js-libp2p", &[]);
    s.send(CLIENT, rpc().subscription(NEWS, true));
    assert!(!s.mesh().contains(&CLIENT));
    assert!(is_fed(&mut s, 1));

    s.send(CLIENT, rpc().graft(NEWS));
    assert_eq!(s.copies(CLIENT), NOTHING);
}

#[test]
fn a_silent_peer_that_grafts_late_gets_every_message() {
    let mut s = joined(Config::default(), 5);
    s.join(CLIENT);
    for seqno in 1..=40 {
        s.relay(0, &signed(seqno));
        s.wait(SECOND / 2);
        for offered in s.offers(CLIENT) {
            s.send(CLIENT, rpc().iwant([offered]));
        }
    }
    s.send(CLIENT, rpc().graft(NEWS));

    let mut copies = s.copies(CLIENT);
    copies.sort_unstable();
    assert_eq!(copies, Vec::from_iter(1..=40));
}
