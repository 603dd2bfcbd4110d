//! Explicit peers, and peers that speak floodsub.

use septa_core::machine::Wish;

use super::*;
use crate::exchange::fixtures::addr;

#[test]
fn an_explicit_peer_leaves_the_mesh_and_gets_every_message_whatever_its_score() {
    let config = Config { flood_publish: false, ..Config::default() };
    let mut s = joined_with(config, 2, |node| node.with_scoring(Scoring::default()).unwrap());
    s.run(|node, now| _ = node.add_explicit_peer(now, peer_id(0)).unwrap());
    assert_eq!(s.pruned(60), [0]);
    s.disconnect(0);
    s.join(0);
    s.wait(70 * SECOND);
    s.send(0, rpc().graft(NEWS));
    assert_eq!((s.pruned(60), s.mesh()), (vec![0], vec![1]));

    s.set_score(0, -1000.0);
    s.relay(1, &signed(1));
    s.publish(2, 8).unwrap();
    s.relay(0, &signed(3));
    assert_eq!((s.copies(0), s.delivered()), (vec![1, 2], vec![1, 3]));

    assert!(s.node.remove_explicit_peer(&peer_id(0)));
    s.relay(1, &signed(4));
    assert_eq!(s.copies(0), NOTHING);
}

#[test]
fn an_explicit_peer_is_kept_and_its_address_stays_in_the_book() {
    let mut s = joined(Config::default(), 0);
    let peer = peer_id(1);
    let bare = addr([192, 0, 2, 1]);
    assert!(s.node.add_explicit_peer(s.now, &bare).is_err());
    for id in [peer, peer, peer_id(OWN)] {
        assert_eq!(s.node.add_explicit_peer(s.now, bare.with_peer(id).unwrap()).unwrap(), id);
    }
    s.wait(TICK);
    s.wait(10 * SECOND);
    s.node.remove_explicit_peer(&peer);
    s.wait(20 * SECOND);

    let learn = Wish::Learn { peer, addr: bare.with_peer(peer).unwrap(), source: None };
    assert_eq!(s.commands, [learn.clone(), Wish::Keep(peer), learn, Wish::Release(peer)]);
}

#[test]
fn a_floodsub_peer_gets_every_message_and_no_control() {
    for config in [Config::default(), meshless(Config::default())] {
        let mut s = joined(Config { flood_publish: false, idontwant_len: 0, ..config }, 1);
        s.connect_as(1, peer_id(1), Role::Dialer, &FLOODSUB);
        s.relay(0, &signed(1));
        s.wait(5 * SECOND);
        s.relay(0, &signed(2));
        s.send(1, rpc().subscription(NEWS, true).graft(NEWS).ihave(NEWS, [id(9)]));
        s.relay(0, &signed(3));
        s.publish(4, 8).unwrap();
        s.relay(1, &signed(5));
        s.wait(5 * SECOND);
        assert_eq!((s.copies(1), s.delivered()), (vec![3, 4], vec![1, 2, 3, 5]));
        assert_eq!(s.take(1), [Sent::Subscription(TOPIC.into(), true)]);

        s.disconnect(0);
        assert_eq!((s.node.diagnose(TOPIC), s.node.version(&peer_id(1))), (vec![], None));
    }
}
