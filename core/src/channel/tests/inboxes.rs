//! The receiving half of a whole channel, at its limits.

use alloc::{collections::BTreeSet, vec::Vec};
use core::{iter, mem};

use super::peer;
use crate::{
    ConnectionId, Role,
    channel::{
        Config, Epoch, MAX_STREAMS_PER_PEER, MESSAGE_OVERHEAD, TotalLimits,
        inboxes::{AddError, Delivery, InboxKey, Inboxes, MAX_LOST, Opener, Readers, Stopped},
        message,
    },
};

/// An event loop that knows streams by their index.
#[derive(Default)]
pub(super) struct Io {
    pub(super) finished: BTreeSet<usize>,
    pub(super) woken: Vec<usize>,
    pub(super) is_receiver_woken: bool,
}

impl Readers<usize> for Io {
    fn is_receiving(&self, stream: &usize) -> bool {
        !self.finished.contains(stream)
    }

    fn wake_reader(&mut self, stream: &mut usize) {
        self.woken.push(*stream);
    }

    fn wake_receivers(&mut self) {
        self.is_receiver_woken = true;
    }
}

/// A channel of up to three peers, whose messages have one byte each.
pub(super) struct Channel {
    pub(super) inboxes: Inboxes<usize>,
    pub(super) io: Io,
    keys: Vec<InboxKey>,
}

impl Channel {
    pub(super) fn new(max_messages: usize) -> Self {
        let limits = TotalLimits { max_peers: 3, max_received_bytes: max_messages * (MESSAGE_OVERHEAD + 1) };
        let config = Config { max_received_messages: 4, ..Config::default() };
        Self { inboxes: Inboxes::new(&config, limits), io: Io::default(), keys: Vec::new() }
    }

    fn add(&mut self, from: u8, opener: Opener) -> Result<usize, AddError> {
        self.keys.push(self.inboxes.add(peer(from), ConnectionId(0), opener, self.keys.len(), &self.io)?);
        Ok(self.keys.len() - 1)
    }

    pub(super) fn open(&mut self, from: u8) -> Result<usize, AddError> {
        self.add(from, Opener::Remote)
    }

    fn open_finished(&mut self, from: u8) -> usize {
        let stream = self.open(from).unwrap();
        self.io.finished.insert(stream);
        stream
    }

    pub(super) fn poll(&mut self, stream: usize) -> Result<bool, Stopped> {
        self.inboxes.poll_read(&self.keys[stream], &mut self.io).map(|step| step.wants_input)
    }

    pub(super) fn deliver(&mut self, stream: usize, messages: &[u8]) {
        let mut chunk = messages.iter().flat_map(|byte| [1, *byte]).collect();
        self.inboxes.handle_chunk(&self.keys[stream], &mut chunk, &mut self.io).unwrap();
        assert!(chunk.is_empty());
    }

    pub(super) fn end(&mut self, stream: usize) {
        self.inboxes.end(&self.keys[stream], &mut self.io);
    }

    pub(super) fn recv(&mut self) -> Option<u8> {
        let Delivery::Message { message, .. } = self.inboxes.recv(&mut self.io)? else { panic!("nothing was lost") };
        Some(message.body[0])
    }

    fn drain(&mut self) -> Vec<u8> {
        iter::from_fn(|| self.recv()).collect()
    }

    /// Returns an empty, finished stream that blocks `messages` on the peer's next one.
    fn block(&mut self, from: u8, messages: &[u8]) -> usize {
        let (blocking, later) = (self.open_finished(from), self.open(from).unwrap());
        self.deliver(later, messages);
        blocking
    }
}

#[test]
fn streams_and_peers_count_until_their_messages_are_taken() {
    let mut channel = Channel::new(100);
    for _ in 0..MAX_STREAMS_PER_PEER {
        let stream = channel.open(0).unwrap();
        assert_eq!(channel.open(0), Err(AddError::Duplicate));
        channel.deliver(stream, b"full");
        channel.end(stream);
    }
    assert_eq!(channel.open(0), Err(AddError::Full));
    for from in [1, 2, 2] {
        channel.open_finished(from);
    }
    assert_eq!(channel.open(3), Err(AddError::Full));
    channel.drain();
    channel.open(3).unwrap();
    assert_eq!((channel.inboxes.stats(&peer(0)), channel.inboxes.totals().received_messages), (None, 16));
}

#[test]
fn an_ended_stream_counts_by_how_full_it_is() {
    let mut channel = Channel::new(100);
    while let Ok(stream) = channel.open(0) {
        channel.deliver(stream, b"a");
        channel.end(stream);
    }
    // Each is a quarter full, and the next needs room for a whole one.
    assert_eq!(channel.inboxes.totals().messages, 4 * (MAX_STREAMS_PER_PEER - 1) + 1);
}

#[test]
fn at_the_limit_the_peer_with_the_fewest_bytes_is_read_next() {
    let mut channel = Channel::new(5);
    let [busy, other, quiet] = [0, 1, 2].map(|from| channel.open(from).unwrap());
    channel.deliver(busy, b"abc");
    channel.deliver(other, b"12");
    assert_eq!([busy, other, quiet].map(|stream| channel.poll(stream)), [Ok(false); 3]);

    channel.recv();
    assert!(channel.io.woken.contains(&quiet));
    assert_eq!([busy, other, quiet].map(|stream| channel.poll(stream)), [Ok(false), Ok(false), Ok(true)]);
}

#[test]
fn quiet_streams_of_two_waiting_peers_are_each_read_once_and_then_rest() {
    let mut channel = Channel::new(4);
    let full = channel.open(0).unwrap();
    channel.deliver(full, b"full");
    let streams = [(1, Opener::Remote), (1, Opener::Local), (2, Opener::Remote), (2, Opener::Local)];
    let quiet = streams.map(|(from, opener)| channel.add(from, opener).unwrap());
    assert_eq!(quiet.map(|stream| channel.poll(stream)), [Ok(false); 4]);

    channel.recv();
    let mut read = Vec::new();
    for _ in 0..20 {
        for stream in mem::take(&mut channel.io.woken) {
            read.extend(channel.poll(stream).unwrap().then_some(stream));
        }
    }
    read.sort_unstable();
    assert_eq!((read, channel.io.woken), (quiet.to_vec(), Vec::new()));
}

#[test]
fn a_quiet_peer_has_a_reserve_and_half_received_messages_count() {
    let limits = TotalLimits { max_received_bytes: 100_000, ..TotalLimits::default() };
    let mut channel = Channel { inboxes: Inboxes::new(&Config::default(), limits), ..Channel::new(1) };
    let [first, second, quiet] = [0, 1, 2].map(|from| channel.open(from).unwrap());
    let long = message::encode(&[&[7; 100_000]], usize::MAX).unwrap();
    for stream in [first, second] {
        let mut start = long[..60_000].to_vec().into();
        channel.inboxes.handle_chunk(&channel.keys[stream], &mut start, &mut channel.io).unwrap();
    }
    assert_eq!([first, second, quiet].map(|stream| channel.poll(stream)), [Ok(true), Ok(false), Ok(true)]);

    let mut rest = long[60_000..].to_vec().into();
    channel.inboxes.handle_chunk(&channel.keys[first], &mut rest, &mut channel.io).unwrap();
    assert_eq!(channel.recv(), Some(7));
    assert_eq!(channel.poll(second), Ok(true));
}

#[test]
fn peers_take_turns_and_one_that_returns_gets_no_extra_turn() {
    let mut channel = Channel::new(100);
    let old = channel.open(0).unwrap();
    channel.deliver(old, b"x");
    channel.inboxes.reject(&channel.keys[old], false, &mut channel.io);
    channel.end(old);
    for (from, messages) in [(0, b"abc"), (1, b"123")] {
        let stream = channel.open(from).unwrap();
        channel.deliver(stream, messages);
    }
    assert_eq!(channel.drain(), b"a1b2c3");
}

#[test]
fn at_the_limit_one_blocking_stream_is_read_and_then_the_next() {
    let mut channel = Channel::new(2);
    let (first, second) = (channel.block(0, b"b"), channel.block(1, b"12"));
    assert_eq!((channel.recv(), channel.poll(first), channel.poll(second)), (None, Ok(true), Ok(false)));
    channel.deliver(first, b"a");
    channel.end(first);
    assert_eq!(channel.drain(), b"ab");
    assert_eq!(channel.io.woken, [second]);
    assert_eq!(channel.poll(second), Ok(true));
}

#[test]
fn a_blocking_stream_resumes_as_soon_as_there_is_any_room() {
    let mut channel = Channel::new(6);
    let (first, second) = (channel.block(0, b"ab"), channel.block(1, b"1234"));
    assert_eq!((channel.poll(first), channel.poll(second)), (Ok(true), Ok(false)));
    channel.end(first);
    channel.recv();
    assert_eq!(channel.io.woken, [second]);
}

#[test]
fn a_rejected_message_stops_its_stream_and_frees_its_memory() {
    let mut channel = Channel::new(2);
    let [bad, other] = [0, 1].map(|from| channel.open(from).unwrap());
    channel.deliver(bad, b"abcdef");
    assert_eq!((channel.poll(other), channel.poll(bad)), (Ok(false), Ok(false)));
    channel.inboxes.reject(&channel.keys[bad], true, &mut channel.io);
    assert_eq!(channel.io.woken, [bad, other]);
    assert_eq!((channel.recv(), channel.poll(bad), channel.poll(other)), (None, Err(Stopped::Violation), Ok(true)));
    assert!(channel.inboxes.end(&channel.keys[bad], &mut channel.io).was_too_long);
}

#[test]
fn losses_are_bounded_and_survive_closing() {
    let mut channel = Channel::new(2);
    let stream = channel.open(0).unwrap();
    channel.poll(stream).unwrap();
    (0..=MAX_LOST).for_each(|_| channel.inboxes.report_lost(peer(0), Epoch::FIRST, &mut channel.io));
    assert!(mem::take(&mut channel.io.is_receiver_woken));
    channel.inboxes.close(&mut channel.io);
    assert!(channel.io.is_receiver_woken && channel.io.woken == [stream]);
    assert_eq!((channel.poll(stream), channel.open(1)), (Err(Stopped::Closed), Err(AddError::Closed)));
    assert_eq!(iter::from_fn(|| channel.inboxes.recv(&mut channel.io)).count(), MAX_LOST);
}

#[test]
fn both_ends_send_on_the_stream_of_the_dialer_until_it_is_retired() {
    let mut channel = Channel::new(2);
    let [local, remote] = [Opener::Local, Opener::Remote].map(|opener| channel.add(0, opener).unwrap());
    let preferred = |channel: &Channel, role| *channel.inboxes.preferred(&peer(0), ConnectionId(0), role).unwrap().1;
    assert_eq!([Role::Dialer, Role::Listener].map(|role| preferred(&channel, role)), [local, remote]);
    channel.inboxes.mark_sent(&channel.keys[local]);
    channel.inboxes.retire(&channel.keys[local]);
    assert_eq!(preferred(&channel, Role::Dialer), remote);
    assert!(channel.inboxes.end(&channel.keys[local], &mut channel.io).was_unanswered);
}

#[test]
fn input_that_was_read_before_a_rejection_is_not_delivered() {
    let mut channel = Channel::new(2);
    let stream = channel.open(0).unwrap();
    assert_eq!(channel.poll(stream), Ok(true));
    channel.inboxes.reject(&channel.keys[stream], false, &mut channel.io);

    let result = channel.inboxes.handle_chunk(&channel.keys[stream], &mut "\x01x".into(), &mut channel.io);
    assert_eq!(result, Err(Stopped::Violation));
    assert_eq!(channel.recv(), None);
}
