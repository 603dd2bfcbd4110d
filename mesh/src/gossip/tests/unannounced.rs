//! Peers whose subscriptions were sent on another connection.

use super::*;

#[test]
fn only_a_silent_peer_that_may_be_rust_libp2p_is_pruned_and_can_graft_again() {
    let mut s = joined(Config::default(), 0);
    for peer in 0..5 {
        s.connect(peer);
    }
    s.identify(1, "rust-libp2p/0.48.0", &[]);
    s.identify(2, "go-libp2p", &[]);
    s.identify(3, "septa/0.1.0", &[]);
    s.send(4, rpc().subscription(b"other", true));

    s.wait(2 * SECOND);
    assert_eq!(s.pruned(1), NOBODY);
    s.wait(300 * SECOND);
    assert_eq!(s.pruned(1), [0, 1]);

    s.send(1, rpc().graft(NEWS));
    assert_eq!(s.publish(1, 8), Ok(1));
}

#[test]
fn a_silent_peer_is_offered_messages_until_its_request_subscribes_it() {
    let mut s = joined(Config::default(), 1);
    s.connect(1);
    s.wait(10 * SECOND);
    for seqno in 1..=2 {
        s.relay(0, &signed(seqno));
        s.wait(SECOND);
        assert_eq!(s.offers(1), [id_in(IdForm::Rust, seqno)]);
    }
    assert_eq!(s.mesh(), [0]);

    s.send(1, rpc().iwant([id_in(IdForm::Rust, 2)]));
    s.relay(0, &signed(3));
    assert_eq!(s.copies(1), [2, 3]);
}

#[test]
fn six_silent_peers_get_an_offer_in_one_heartbeat() {
    let mut s = joined(Config::default(), 1);
    for peer in 1..=7 {
        s.connect(peer);
    }
    s.wait(10 * SECOND);
    s.relay(0, &signed(1));
    s.wait(SECOND);
    assert_eq!(s.got(Sent::IHave(id_in(IdForm::Rust, 1))).len(), 6);
}
