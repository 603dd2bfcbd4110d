//! What a channel accepts arrives once and in order, or its sender is told.

use alloc::{vec, vec::Vec};
use core::{assert_matches, iter::from_fn, ops::Range, task::Poll, time::Duration};

use crate::{
    channel::{self, Channel, ChannelOptions, Received},
    connection,
    host::{Event, Running},
    node::{self, Intent, Undelivered, UndeliveredCause as Cause},
    testing::hosts::{Net, Trouble, addr, peer},
};

pub(super) const SECOND: Duration = Duration::from_secs(1);

/// Host 0 has dialed host 1 once, and would not do so again by itself.
pub(super) fn dialed(seed: u8, config: &connection::Config) -> Net {
    let mut net = super::net(2, seed, &node::Config::default(), config);
    net.hosts[0].node_mut().add_peer(net.now, peer(1), &[addr(1)], Intent::Dormant).unwrap();
    net.hosts[0].node_mut().connect(net.now, peer(1)).unwrap();
    net.wait(SECOND);
    net
}

pub(super) fn open(net: &mut Net, at: usize, options: ChannelOptions) -> Running<Channel> {
    net.hosts[at].run(net.now, Channel::named(peer(at), "data", options).unwrap()).unwrap()
}

/// Takes the reports of host 0: their count of messages, their cause, and whether the messages are still queued.
pub(super) fn reports(net: &mut Net) -> Vec<(u64, Cause, bool)> {
    let report = |event| match event {
        Event::Node(node::Event::Undelivered(report)) => Some((report.messages, report.cause, report.is_queued)),
        _ => None,
    };
    net.events[0].drain(..).filter_map(report).collect()
}

pub(super) fn cut(net: &mut Net) {
    net.cut((0, net.hosts[0].connection_to(&peer(1)).unwrap()));
}

struct Pair {
    net: Net,
    sender: Running<Channel>,
    receiver: Running<Channel>,
}

impl Pair {
    fn new() -> Self {
        Self::with(1, ChannelOptions::default())
    }

    fn with(seed: u8, receiver: ChannelOptions) -> Self {
        let mut net = dialed(seed, &connection::Config::default());
        let sender = open(&mut net, 0, ChannelOptions::default());
        let receiver = open(&mut net, 1, receiver);
        Self { net, sender, receiver }
    }

    fn sender(&mut self) -> &mut Channel {
        &mut self.net.hosts[0][self.sender]
    }

    fn send(&mut self, numbers: Range<u32>, len: usize) {
        for number in numbers {
            self.sender().try_send(peer(1), numbered(number, len)).unwrap();
        }
    }

    fn take(&mut self, max: usize) -> Vec<u32> {
        take(&mut self.net.hosts[1][self.receiver], max)
    }

    /// Takes up to `batch` messages ten times a second.
    fn take_for(&mut self, seconds: u32, batch: usize) -> Vec<u32> {
        let mut taken = Vec::new();
        for _ in 0..10 * seconds {
            self.net.wait(SECOND / 10);
            taken.extend(self.take(batch));
        }
        taken
    }

    fn returned(&mut self) -> Vec<(u32, bool)> {
        from_fn(|| self.sender().take_returned())
            .map(|message| (number_of(&message.body), message.is_in_doubt))
            .collect()
    }

    fn flush(&mut self) -> Poll<Result<(), (u64, Cause)>> {
        let flush = self.sender().flush(peer(1));
        self.net.wait(SECOND / 2);
        self.sender().poll_flush(flush).map_err(|Undelivered { messages, cause, .. }| (messages, cause))
    }

    /// Replaces the receiver's channel, without a word to the sender.
    fn restart_receiver(&mut self) {
        cut(&mut self.net);
        self.net.wait(Duration::ZERO);
        self.net.hosts[1].stop(self.net.now, self.receiver);
        self.receiver = open(&mut self.net, 1, ChannelOptions::default());
    }

    fn has_shut_down(&self) -> bool {
        self.net.events[0].contains(&Event::ShutDown)
    }
}

fn numbered(number: u32, len: usize) -> Vec<u8> {
    let mut message = vec![7; len];
    message[..4].copy_from_slice(&number.to_be_bytes());
    message
}

fn number_of(message: &[u8]) -> u32 {
    assert!(message[4..].iter().all(|byte| *byte == 7), "the message is damaged");
    u32::from_be_bytes(*message.first_chunk().unwrap())
}

fn take(channel: &mut Channel, max: usize) -> Vec<u32> {
    let number = |received| match received {
        Received::Message { body, .. } => number_of(&body),
        other => panic!("{other:?}"),
    };
    from_fn(|| channel.recv()).take(max).map(number).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn resets_at_random_times_neither_lose_nor_double_a_message() {
    let mut requeued = 0;
    for seed in 0..8 {
        let mut options = ChannelOptions::default();
        options.config.max_received_messages = 5;
        let mut pair = Pair::with(seed, options);
        pair.net.trouble = Trouble { full: 4, reset: 30 };
        let mut taken = Vec::new();
        for round in 0..20 {
            pair.send(10 * round..10 * round + 10, [4, 200, 5000, 20_000][round as usize % 4]);
            taken.extend(pair.take_for(1, 2));
        }
        pair.net.trouble = Trouble::default();
        taken.extend(pair.take_for(60, 5));

        assert_eq!(taken, Vec::from_iter(0..200), "seed {seed}");
        assert_eq!(pair.flush(), Poll::Ready(Ok(())));
        let (stats, _) = pair.sender().totals();
        assert_eq!((stats.sent_messages, stats.acknowledged, stats.unacknowledged_bytes), (200, 200, 0));
        requeued += stats.requeued_messages;
    }
    assert!(requeued > 0);
}

#[test]
fn a_flush_waits_for_the_application_but_not_for_later_messages() {
    let mut pair = Pair::new();
    pair.send(0..2, 4);
    let flush = pair.sender().flush(peer(1));
    pair.send(2..9, 4);
    pair.net.wait(SECOND);
    pair.take(1);
    pair.net.wait(SECOND);
    assert_eq!(pair.sender().poll_flush(flush), Poll::Pending);

    pair.take(1);
    pair.net.wait(SECOND);
    assert_eq!(pair.net.hosts[0].next_event(pair.sender), Some(channel::Event::Flushed(peer(1))));
    assert_eq!(pair.sender().poll_flush(flush), Poll::Ready(Ok(())));
}

#[test]
fn a_restart_hands_back_the_messages_in_doubt_or_repeats_them() {
    for is_at_least_once in [false, true] {
        let mut pair = Pair::new();
        pair.sender().set_at_least_once(is_at_least_once);
        pair.send(0..4, 4);
        pair.net.wait(SECOND);
        pair.take(2);
        pair.net.wait(SECOND);
        pair.restart_receiver();
        pair.send(4..6, 4);

        if is_at_least_once {
            assert_eq!(pair.take_for(2, 9), [2, 3, 4, 5]);
        } else {
            assert_eq!(pair.take_for(2, 9), [4, 5]);
            assert_eq!(pair.returned(), [(2, true), (3, true)]);
            assert_eq!(reports(&mut pair.net), [(2, Cause::Forgotten, false)]);
            assert_eq!(pair.flush(), Poll::Ready(Err((2, Cause::Forgotten))));
        }
        assert_eq!(pair.flush(), Poll::Ready(Ok(())));
    }
}

#[test]
fn a_message_that_waits_to_be_repeated_is_still_in_doubt() {
    let mut pair = Pair::new();
    pair.sender().set_at_least_once(true);
    pair.send(0..2, 4);
    pair.net.wait(SECOND);
    pair.net.hosts[1][pair.receiver].close();
    pair.net.wait(SECOND);
    pair.send(2..3, 4);
    pair.sender().close();
    pair.net.wait(SECOND);

    assert_eq!(pair.take(9), [0, 1]);
    assert_eq!(pair.returned(), [(0, true), (1, true), (2, false)]);
}

#[test]
fn a_closing_receiver_keeps_what_has_arrived_and_its_successor_gets_the_rest() {
    let mut options = ChannelOptions::default();
    options.config.max_received_messages = 2;
    let mut pair = Pair::with(1, options);
    pair.send(0..100, 10_000);
    pair.net.wait(SECOND);
    let mut closed = pair.net.hosts[1].stop(pair.net.now, pair.receiver);
    pair.receiver = open(&mut pair.net, 1, ChannelOptions::default());

    let first = take(closed.machine_mut(), 100);
    let second = pair.take_for(5, 100);
    assert!(first.len() > 20, "a window holds more than {}", first.len());
    assert_eq!(pair.returned(), Vec::from_iter(first.iter().map(|number| (*number, true))));
    assert_eq!([first, second].concat(), Vec::from_iter(0..100));
}

#[test]
fn a_backlog_redials_a_lost_peer() {
    let mut pair = Pair::new();
    cut(&mut pair.net);
    pair.net.wait(60 * SECOND);
    assert_eq!(pair.net.hosts[0].connection_to(&peer(1)), None);
    pair.send(0..1, 4);
    assert_eq!(pair.take_for(1, 1), [0]);
}

#[test]
fn a_disconnect_delivers_the_backlog_and_later_messages_do_not_redial() {
    let mut pair = Pair::new();
    pair.send(0..300, 10_000);
    pair.net.hosts[0].node_mut().disconnect(pair.net.now, peer(1));
    assert_eq!(pair.take_for(40, 1), Vec::from_iter(0..300));
    assert!(pair.net.sockets.is_empty());

    pair.send(300..301, 4);
    pair.net.wait(ChannelOptions::default().keep + SECOND);
    assert_eq!(pair.returned(), [(300, false)]);
    assert_eq!(reports(&mut pair.net), [(1, Cause::NotConnected, false)]);
}

#[test]
fn a_disconnect_reports_what_the_peer_does_not_take() {
    let mut pair = Pair::new();
    pair.send(0..3, 4);
    pair.net.hosts[0].node_mut().disconnect(pair.net.now, peer(1));
    pair.net.wait(5 * SECOND);
    assert_eq!(reports(&mut pair.net), [(3, Cause::NotConnected, true)]);
    assert_eq!(pair.flush(), Poll::Ready(Err((3, Cause::NotConnected))));
    assert_eq!(pair.take(9), [0, 1, 2]);
}

#[test]
fn messages_that_were_never_sent_are_not_blamed_on_the_reader() {
    let mut pair = Pair::new();
    pair.send(0..1, 4);
    pair.net.hosts[0].node_mut().disconnect(pair.net.now, peer(1));
    pair.net.wait(SECOND);
    pair.send(1..2, 4);
    pair.sender().close();
    pair.net.wait(5 * SECOND);
    assert_eq!(reports(&mut pair.net), [(2, Cause::NotConnected, false)]);
}

#[test]
fn a_shutdown_delivers_to_a_slow_reader_through_a_break() {
    let mut pair = Pair::new();
    pair.send(0..300, 10_000);
    pair.net.hosts[0].shutdown_gracefully(pair.net.now, 600 * SECOND);
    let before = pair.take_for(5, 1);
    cut(&mut pair.net);
    assert_eq!([before, pair.take_for(30, 1)].concat(), Vec::from_iter(0..300));
    assert!(pair.has_shut_down());
    assert_eq!(reports(&mut pair.net), []);
}

#[test]
fn a_shutdown_reports_a_peer_that_has_the_messages_and_takes_none() {
    let mut pair = Pair::new();
    pair.send(0..3, 4);
    pair.net.hosts[0].shutdown_gracefully(pair.net.now, 60 * SECOND);
    pair.net.wait(59 * SECOND);
    assert!(!pair.has_shut_down());
    pair.net.wait(2 * SECOND);
    assert!(pair.has_shut_down());
    assert_eq!(reports(&mut pair.net), [(3, Cause::Stopped, false)]);
    assert_eq!(pair.take(9), [0, 1, 2]);
}

#[test]
fn a_shutdown_does_not_wait_for_a_peer_that_has_shut_down() {
    let mut pair = Pair::new();
    pair.net.hosts[1].shutdown_gracefully(pair.net.now, 600 * SECOND);
    pair.net.wait(SECOND);
    pair.send(0..1, 4);
    pair.net.hosts[0].shutdown_gracefully(pair.net.now, 600 * SECOND);
    pair.net.wait(SECOND);
    assert!(pair.has_shut_down());
    assert_eq!(reports(&mut pair.net), [(1, Cause::NotConnected, false)]);
}

#[test]
fn the_deadline_of_a_shutdown_hands_back_the_rest() {
    let mut pair = Pair::new();
    pair.send(0..300, 10_000);
    pair.net.hosts[0].shutdown_gracefully(pair.net.now, 20 * SECOND);
    let taken = pair.take_for(19, 1).len() as u32;
    assert!(!pair.has_shut_down());

    pair.net.wait(2 * SECOND);
    assert!(pair.has_shut_down());
    assert_eq!(reports(&mut pair.net)[0], (u64::from(300 - taken), Cause::Stopped, false));
    let returned = pair.returned();
    assert!(returned.iter().map(|(number, _)| *number).eq(taken..300));
    assert!(pair.take_for(1, 300).into_iter().all(|number| returned.contains(&(number, true))));
}

#[test]
fn a_refusal_is_reported_once_and_the_messages_wait() {
    let mut pair = Pair::new();
    pair.net.hosts[1].stop(pair.net.now, pair.receiver);
    pair.send(0..2, 4);
    pair.net.wait(SECOND / 2);
    assert_eq!(reports(&mut pair.net), [(2, Cause::Refused, true)]);
    pair.net.wait(100 * SECOND);
    assert_eq!(pair.flush(), Poll::Ready(Err((2, Cause::Refused))));
    assert_eq!(reports(&mut pair.net), []);

    pair.receiver = open(&mut pair.net, 1, ChannelOptions::default());
    assert_eq!(pair.flush(), Poll::Pending);
    assert_eq!(pair.take(9), [0, 1]);
}

#[test]
fn a_message_that_is_too_long_for_the_peer_is_handed_back_and_not_repeated() {
    // The longer one is still being written when the peer rejects it.
    for len in [101, 1_000_000] {
        let mut options = ChannelOptions::default();
        options.config.max_message_len = 100;
        let mut pair = Pair::with(1, options);
        pair.sender().set_at_least_once(true);
        pair.send(0..1, len);
        pair.net.wait(5 * SECOND);
        pair.send(1..2, 100);
        assert_eq!(pair.take_for(2, 9), [1]);
        assert_eq!(reports(&mut pair.net), [(1, Cause::Rejected, false)]);
        assert_matches!(pair.returned()[..], [(0, _)]);
    }
}

#[test]
fn a_stopped_channel_keeps_its_losses_when_its_name_is_opened_again() {
    let mut pair = Pair::new();
    pair.send(0..2, 4);
    pair.net.wait(SECOND);
    let mut stopped = pair.net.hosts[0].stop(pair.net.now, pair.sender);
    pair.sender = open(&mut pair.net, 0, ChannelOptions::default());
    pair.net.wait(SECOND);
    assert_eq!(reports(&mut pair.net), [(2, Cause::Stopped, false)]);

    let old = stopped.machine_mut();
    let flush = old.flush(peer(1));
    assert_eq!(old.poll_flush(flush).map_err(|loss| loss.messages), Poll::Ready(Err(2)));
    assert_eq!(from_fn(|| old.take_returned()).count(), 2);
}

#[test]
fn a_busy_receiver_keeps_the_messages_of_many_short_lived_senders() {
    let mut pair = Pair::new();
    for number in 0..30 {
        pair.send(number..number + 1, 4);
        pair.net.wait(SECOND);
        pair.net.hosts[0].stop(pair.net.now, pair.sender);
        pair.net.wait(SECOND);
        pair.sender = open(&mut pair.net, 0, ChannelOptions::default());
    }
    assert_eq!(pair.take(99), Vec::from_iter(0..30));
}

#[test]
fn a_rejected_message_is_in_doubt_if_an_earlier_receiver_may_have_taken_it() {
    let mut pair = Pair::new();
    pair.sender().set_at_least_once(true);
    pair.send(0..2, 8);
    pair.net.wait(SECOND);
    pair.restart_receiver();
    pair.send(2..3, 8);
    pair.net.wait(10 * SECOND);

    assert_eq!(pair.net.hosts[1][pair.receiver].recv_as::<()>(crate::Format::Json), None);
    assert_eq!(pair.flush(), Poll::Ready(Err((3, Cause::Rejected))));
    assert_eq!(pair.returned(), [(0, true), (1, true), (2, false)]);
}

#[test]
fn the_queue_of_an_absent_peer_gives_way_unless_that_peer_is_kept() {
    let mut net = dialed(1, &connection::Config::default());
    let sender = open(&mut net, 0, ChannelOptions { max_peers: 2, ..ChannelOptions::default() });
    let receiver = open(&mut net, 1, ChannelOptions::default());
    let [kept, absent, stranger] = [7, 8, 9].map(peer);
    net.hosts[0].node_mut().add_peer(net.now, kept, &[], Intent::Persistent).unwrap();
    for to in [kept, absent] {
        net.hosts[0][sender].try_send(to, "reply").unwrap();
        net.wait(SECOND);
    }
    assert!(net.hosts[0][sender].try_send(peer(1), numbered(1, 4)).is_err(), "a first dial may still be running");

    net.wait(10 * SECOND);
    net.hosts[0][sender].try_send(peer(1), numbered(1, 4)).unwrap();
    net.wait(60 * SECOND);
    assert_eq!(reports(&mut net), [(1, Cause::NotConnected, false)]);
    assert_eq!(net.hosts[0][sender].take_returned().unwrap().peer, absent);

    assert!(net.hosts[0][sender].try_send(stranger, "reply").is_err());
    assert_eq!(take(&mut net.hosts[1][receiver], 9), [1]);
}
