//! Peers that name messages in different ways.

use super::*;

#[test]
fn each_peer_is_spoken_to_in_the_form_of_its_first_id() {
    for form in IdForm::ALL {
        let mut s = joined(Config::default(), 1);
        s.relay(0, &signed(1));
        s.join(1);
        s.take(1);
        s.send(1, rpc().ihave(NEWS, [id_in(form, 1), id_in(form, 9)]).idontwant([id_in(form, 2), id(8)]));
        s.relay(0, &signed_by(AUTHOR, 2, 2000));
        s.wait(SECOND);
        let second = id_in(form, 2);
        assert_eq!(
            s.take(1),
            [Sent::IWant(id_in(form, 9)), Sent::IDontWant(second.clone()), Sent::IHave(second.clone())]
        );
        s.send(1, rpc().iwant([second]));
        assert_eq!((s.copies(1), s.node.id_form(&peer_id(1))), (vec![2], Some(form)));
    }
}

#[test]
fn a_peer_of_unknown_form_is_offered_one_id_once() {
    let mut s = joined(meshless(Config::default()), 1);
    s.join(1);
    let mut offers = Vec::new();
    for seqno in 1..40 {
        s.relay(0, &signed(seqno));
        s.wait(SECOND / 4);
        offers.extend(s.offers(1));
        // An IWANT only echoes the node's own form.
        s.send(1, rpc().iwant(&offers));
    }
    assert_eq!((offers.len(), s.node.id_form(&peer_id(1))), (1, None));
    assert_eq!(IdForm::parse(&offers[0]).unwrap().0, IdForm::Rust, "only rust penalises a wrong form by default");
    s.send(1, rpc().ihave(NEWS, [id_in(IdForm::Js, 1)]));
    s.wait(SECOND);
    assert!(s.offers(1).contains(&id_in(IdForm::Js, 39)));
}

#[test]
fn the_id_function_of_the_application_names_messages_for_all_peers() {
    let message_id = Some(IdFunction::new(|message| [message.topic.as_bytes(), message.data].concat()));
    let (mut s, id) =
        (joined(meshless(Config { message_id, ..Config::default() }), 2), [NEWS, &payload(1, 8)].concat());
    s.send(0, rpc().message(&signed_by(7, 1, 8)).message(&signed_by(8, 1, 8)));
    s.wait(SECOND);
    s.send(1, rpc().iwant([&id]));
    assert_eq!((s.delivered(), s.offers(1), s.copies(1)), (vec![1], vec![id], vec![1]));
}

#[test]
fn foreign_ids_are_requested_once_reported_and_not_punished() {
    for (config, foreign) in [(Config::default(), vec![7; 20]), (unsigned(), id_in(IdForm::Rust, 1))] {
        let mut s = joined(config, 0);
        s.join(0);
        for _ in 0..3 {
            s.send(0, rpc().ihave(NEWS, [&foreign]));
            s.wait(SECOND);
        }
        s.wait(5 * SECOND);
        assert_eq!((s.got(Sent::IWant(foreign)), s.node.stats().penalties), (vec![0], 0));
        assert_eq!(s.node.diagnose(TOPIC), [Reason::IdsDiffer { peer: peer_id(0) }]);
    }
}

#[test]
fn foreign_ids_are_bounded_in_length_and_number() {
    let mut s = joined(Config::default(), 20);
    s.send(0, rpc().ihave(NEWS, [vec![1; 1201], vec![1; 1200]]));
    assert_eq!(s.take(0), [Sent::IWant(vec![1; 1200])]);
    let sizes = (0..20_000).map(|n: u32| {
        s.send((n % 20) as u8, rpc().ihave(NEWS, [n.to_be_bytes()]));
        s.node.memory().foreign_ids
    });
    assert_eq!(sizes.max(), Some(8192));
}
