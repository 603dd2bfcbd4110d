//! Serde types on a host.

use alloc::{string::String, vec::Vec};
use core::{iter::from_fn, task::Poll, time::Duration};

use proptest::{collection, prelude::*};

use super::{
    delivery::{cut, dialed, open, reports},
    sockets::connected,
};
use crate::{
    Format,
    channel::ChannelOptions,
    connection, host,
    node::{self, UndeliveredCause},
    requests::{Event, Requests},
    testing::hosts::peer,
};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_server_skips_an_undecodable_request_and_answers_the_next() {
    let net = &mut connected(&connection::Config::default());
    let client = net.hosts[0].run(net.now, Requests::typed(peer(0), "/add/1").unwrap()).unwrap();
    let server = net.hosts[1].run(net.now, Requests::typed(peer(1), "/add/1").unwrap()).unwrap();
    let bad = net.hosts[0][client].request(net.now, peer(1), "[2]", 10 * SECOND).unwrap();
    net.hosts[0][client].request_as(net.now, Format::Json, peer(1), &(2, 3), 10 * SECOND).unwrap();
    net.wait(SECOND);

    let ((a, b), request) = net.hosts[1][server].next_request_as::<(u8, u8)>(Format::Json).unwrap();
    net.hosts[1][server].respond_as(Format::Json, request.id, &(a + b)).unwrap();
    net.wait(SECOND);

    for _ in 0..2 {
        let Some(Event::Response { id, result }) = net.hosts[0].next_event(client) else { panic!("no response") };
        let expected = if id == bad { Err("undecodable") } else { Ok("5".into()) };
        assert_eq!(result.map_err(|error| error.code()), expected);
    }
}

#[test]
fn a_lent_message_is_acknowledged_once_its_loan_has_ended() {
    let net = &mut dialed(1, &connection::Config::default());
    let [sender, receiver] = [0, 1].map(|host| open(net, host, ChannelOptions::default()));
    net.hosts[0][sender].try_send_as(Format::Cbor, peer(1), &7).unwrap();
    let flush = net.hosts[0][sender].flush(peer(1));
    net.wait(SECOND);

    let mut loan = net.hosts[1][receiver].lend(Format::Cbor).unwrap();
    net.wait(SECOND);
    assert!(net.hosts[0][sender].poll_flush(flush).is_pending());

    assert_eq!(loan.decode(None, Format::decode), Some((peer(0), 7)));
    net.hosts[1][receiver].end_loan(loan);
    net.wait(SECOND);
    assert_eq!(net.hosts[0][sender].poll_flush(flush), Poll::Ready(Ok(())));
}

#[test]
fn a_closed_channel_is_not_at_its_end_while_a_loan_holds_messages_back() {
    let net = &mut dialed(1, &connection::Config::default());
    let [sender, receiver] = [0, 1].map(|host| open(net, host, ChannelOptions::default()));
    for number in [1, 2] {
        net.hosts[0][sender].try_send_as(Format::Cbor, peer(1), &number).unwrap();
    }
    net.wait(SECOND);

    let channel = &mut net.hosts[1][receiver];
    let mut loan = channel.lend(Format::Cbor).unwrap();
    channel.close();
    assert!(channel.lend(Format::Cbor).is_none() && !channel.is_at_end());

    assert_eq!(loan.decode(None, Format::decode), Some((peer(0), 1)));
    channel.end_loan(loan);
    assert_eq!(channel.recv_as(Format::Cbor), Some((peer(0), 2)));
    assert!(channel.is_at_end());
}

#[test]
fn the_cbor_of_other_code_still_has_a_peer_id_as_text() {
    let bytes = cbor4ii::serde::to_vec(Vec::new(), &peer(0)).unwrap();
    let text: &str = cbor4ii::serde::from_slice(&bytes).unwrap();
    assert_eq!(text.parse(), Ok(peer(0)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn exactly_the_undecodable_messages_are_handed_back_across_breaks(
        steps in collection::vec((any::<bool>(), 0..20_000_usize, 0..8_u8), 1..40),
    ) {
        let net = &mut dialed(1, &connection::Config::default());
        let [sender, receiver] = [0, 1].map(|host| open(net, host, ChannelOptions::default()));
        let mut good = Vec::new();
        let mut bad = Vec::new();
        let mut taken = Vec::new();

        for (number, (is_good, len, action)) in (1..).zip(steps) {
            let number: i64 = if is_good { number } else { -number };
            let message = (number, "x".repeat(len >> (len % 12)));
            net.hosts[0][sender].try_send_as(Format::Cbor, peer(1), &message).unwrap();
            if is_good { good.push(number) } else { bad.push(message) }

            if action < 3 {
                net.wait(SECOND);
                taken.extend(net.hosts[1][receiver].recv_as::<(u32, String)>(Format::Cbor));
            }
            let loan = if action > 5 { net.hosts[1][receiver].lend(Format::Cbor) } else { None };
            if matches!(action, 0 | 7) && net.hosts[0].connection_to(&peer(1)).is_some() {
                cut(net);
            }
            if let Some(mut loan) = loan {
                net.wait(SECOND);
                prop_assert!(net.hosts[1][receiver].recv().is_none());
                taken.extend(loan.decode(None, Format::decode));
                net.hosts[1][receiver].end_loan(loan);
            }
        }
        for _ in 0..10 {
            net.wait(20 * SECOND);
            taken.extend(from_fn(|| net.hosts[1][receiver].recv_as(Format::Cbor)));
        }

        prop_assert_eq!(Vec::from_iter(taken.iter().map(|(_, (number, _))| i64::from(*number))), good);
        let returned = Vec::from_iter(from_fn(|| net.hosts[0][sender].take_returned()));
        prop_assert!(returned.iter().all(|message| !message.is_in_doubt));
        let bodies: Vec<(i64, String)> = returned.iter().map(|it| Format::Cbor.decode(&it.body).unwrap()).collect();
        prop_assert!(bodies == bad);
        prop_assert_eq!(net.hosts[0][sender].totals().0.acknowledged, taken.len() as u64);
    }
}

#[test]
fn rejections_beyond_the_memory_of_a_broken_session_leave_its_messages_in_doubt() {
    for (count, expected) in
        [(64, (1, UndeliveredCause::Rejected, false)), (65, (130, UndeliveredCause::Broken, false))]
    {
        let net = &mut dialed(1, &connection::Config::default());
        let [sender, receiver] = [0, 1].map(|host| open(net, host, ChannelOptions::default()));
        for number in [-1, 1].repeat(count) {
            net.hosts[0][sender].try_send_as(Format::Json, peer(1), &number).unwrap();
        }
        net.wait(SECOND);

        cut(net);
        assert_eq!(from_fn(|| net.hosts[1][receiver].recv_as::<u8>(Format::Json)).count(), count);
        net.wait(10 * SECOND);
        assert_eq!(reports(net).last(), Some(&expected));

        let is_report = |event: &&host::Event| matches!(event, host::Event::Node(node::Event::Undecodable { .. }));
        assert_eq!(net.events[1].iter().filter(is_report).count(), 64);
    }
}
