//! Random schedules against one plain queue for each peer. Tasks run only when woken, so a lost wake-up fails the test.

use alloc::{collections::VecDeque, vec::Vec};

use proptest::prelude::*;

use super::inboxes::Channel;

const PEERS: usize = 3;

struct Stream {
    unread: VecDeque<u8>,
    state: Reader,
}

#[derive(PartialEq)]
enum Reader {
    Runnable,
    WaitsForData,
    WaitsForRoom,
    Ended,
}

struct Model {
    channel: Channel,
    streams: Vec<Stream>,
    /// The unfinished stream of each peer.
    open: [Option<usize>; 3],
    /// The undelivered messages of each peer. A message is a counter times three, plus the peer's number.
    expected: [VecDeque<u8>; 3],
    sent: u8,
}

impl Model {
    fn send(&mut self, peer: usize) {
        if self.open[peer].is_none()
            && let Ok(index) = self.channel.open(peer as u8)
        {
            self.streams.push(Stream { unread: VecDeque::new(), state: Reader::Runnable });
            self.open[peer] = Some(index);
        }
        let Some(index) = self.open[peer] else { return };
        self.sent = (self.sent + 1) % 80;
        let message = self.sent * 3 + peer as u8;
        self.streams[index].unread.push_back(message);
        self.expected[peer].push_back(message);
    }

    fn finish(&mut self, peer: usize) {
        self.channel.io.finished.extend(self.open[peer].take());
    }

    /// Lets a reader take one step. False if it sleeps.
    fn read(&mut self, index: usize) -> bool {
        let Some(stream) = self.streams.get_mut(index) else { return false };
        let is_woken = self.channel.io.woken.extract_if(.., |woken| *woken == index).count() > 0;
        let is_finished = self.channel.io.finished.contains(&index);
        match stream.state {
            Reader::Ended => return false,
            Reader::WaitsForRoom if !is_woken => return false,
            Reader::WaitsForData if !is_woken && !is_finished && stream.unread.is_empty() => return false,
            _ => {}
        }
        stream.state = if !self.channel.poll(index).unwrap() {
            Reader::WaitsForRoom
        } else if let Some(message) = stream.unread.pop_front() {
            self.channel.deliver(index, &[message]);
            Reader::Runnable
        } else if is_finished {
            self.channel.end(index);
            Reader::Ended
        } else {
            Reader::WaitsForData
        };
        true
    }

    /// Lets the receiver take one step. False if it sleeps.
    fn recv(&mut self) -> bool {
        if !self.channel.io.is_receiver_woken {
            return false;
        }
        match self.channel.recv() {
            Some(message) => assert_eq!(self.expected[usize::from(message % 3)].pop_front(), Some(message)),
            None => self.channel.io.is_receiver_woken = false,
        }
        true
    }
}

proptest! {
    #[test]
    fn every_message_arrives_in_order_within_the_memory_limit(
        max in 1..8_usize,
        steps in prop::collection::vec((0..12, 0..6_usize), 0..200),
    ) {
        let (streams, open, expected, sent) = Default::default();
        let mut model = Model { channel: Channel::new(max), streams, open, expected, sent };
        for (kind, which) in steps {
            match kind {
                0..3 => model.send(which % 3),
                3 => model.finish(which % 3),
                4 | 5 => _ = model.recv(),
                _ => _ = model.read(model.streams.len().wrapping_sub(which + 1)),
            }
            prop_assert!(model.channel.inboxes.totals().messages <= 2 * max + PEERS);
        }
        while (0..model.streams.len()).rev().any(|index| model.read(index)) || model.recv() {
            prop_assert!(model.channel.inboxes.totals().messages <= 2 * max + PEERS);
        }
        prop_assert!(model.expected.iter().all(VecDeque::is_empty), "undelivered: {:?}", model.expected);
    }
}
