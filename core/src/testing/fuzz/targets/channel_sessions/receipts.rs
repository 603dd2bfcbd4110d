//! A hostile receiver and an honest one against a real sender.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use bytes::Buf;

use super::rig::{PROTOCOL, Rig};
use crate::{
    channel::ChannelOptions,
    machine::Failure,
    stream_id::StreamId,
    testing::{
        fuzz::{
            Input,
            scripted_node::{WINDOW, peer_of},
        },
        swarm::peer_id,
    },
    varint,
};

const HONEST: usize = 0;
const HOSTILE: usize = 1;
const GREETING_LEN: usize = 8;
const RECEIPT_LEN: u8 = 24;

/// Input: whether messages are sent at least once, then operations. The application sends, and the hostile peer writes
/// receipts that are plausible, slightly wrong or arbitrary.
///
/// Asserts that:
///
/// * each stream carries a greeting, and then whole messages in order;
/// * each message is acknowledged or handed back, once, and none is acknowledged before it was written;
/// * the honest peer gets all its messages.
pub(crate) fn channel_receipts(data: &[u8]) {
    let mut input = Input::new(data);
    let options = ChannelOptions { keep: Duration::from_secs(20), ..ChannelOptions::default() };
    let mut world = World {
        rig: Rig::new(options),
        links: BTreeMap::new(),
        accepted: [0; 2],
        written: [0; 2],
        returned: Vec::new(),
        last: [0; 3],
    };
    world.rig.channel().set_at_least_once(input.bool());

    while !input.is_empty() {
        world.step(&mut input);
        world.settle();
    }
    world.wind_up();
}

struct World {
    rig: Rig,
    /// The streams whose greeting was read, with the number of their last message.
    links: BTreeMap<StreamId, Option<u64>>,
    /// The number of accepted messages for each peer.
    accepted: [u64; 2],
    /// For each peer, one more than the highest number that it has read.
    written: [u64; 2],
    returned: Vec<u64>,
    /// The fields of the hostile peer's last plausible receipt.
    last: [u64; 3],
}

impl World {
    fn step(&mut self, input: &mut Input<'_>) {
        match input.below(16) {
            0 => self.send(HONEST),
            1..6 => self.send(HOSTILE),
            6..9 => self.rig.disturb(HOSTILE, input),
            9 => {
                let flush = self.rig.channel().flush(peer_id(HOSTILE));
                let _ = self.rig.channel().poll_flush(flush);
            }
            _ => {
                if let Some(id) = self.rig.streams_of(HOSTILE).pop() {
                    self.respond(id, input);
                }
            }
        }
    }

    fn send(&mut self, peer: usize) {
        let sent = self.rig.channel().try_send(peer_id(peer), message(self.accepted[peer]));
        self.accepted[peer] += u64::from(sent.is_ok());
    }

    fn respond(&mut self, id: StreamId, input: &mut Input<'_>) {
        let choice = input.below(32);
        let is_new = self.rig.node.stream(id).protocol.is_none();
        if is_new && choice == 0 {
            return self.rig.end(id, Failure::Unsupported);
        }
        self.rig.node.stream(id).protocol = Some(PROTOCOL);

        let offer = [id.stream.get().into(), 0, 0];
        let [session, taken, received] = self.last;
        let bytes = match choice {
            1 => {
                let len = input.below(32);
                input.bytes(len).to_vec()
            }
            _ if is_new => encode(offer),
            2 => {
                let mut lie = self.last;
                let field = &mut lie[input.below(3)];
                *field =
                    [field.wrapping_sub(1), field.wrapping_add(1), field.wrapping_add(9), u64::MAX][input.below(4)];
                encode(lie)
            }
            // More than the sender reads in one turn.
            3 => encode(self.last).repeat(70),
            4..7 => {
                self.last = offer;
                encode(offer)
            }
            _ => {
                let kept = self.rig.channel().stats(&peer_id(HOSTILE)).map_or(0, |stats| stats.unacknowledged);
                let received = received.max(taken + kept.min(input.below(8) as u64));
                self.last = [session, received.min(taken + input.below(4) as u64), received];
                encode(self.last)
            }
        };
        let (head, rest) = bytes.split_at(bytes.len().min(32));
        self.rig.feed_in_pieces(id, head, input);
        self.rig.feed(id, rest);
    }

    fn settle(&mut self) {
        self.rig.settle();
        self.read_output();
        for id in self.rig.streams_of(HONEST) {
            self.rig.node.stream(id).protocol = Some(PROTOCOL);
            self.rig.feed(id, &encode([0, self.written[HONEST], self.written[HONEST]]));
        }
        self.check_counts();
    }

    fn read_output(&mut self) {
        for (id, output) in &mut self.rig.output {
            let peer = peer_of(id.connection);
            if !self.links.contains_key(id) && output.len() > GREETING_LEN {
                assert_eq!(usize::from(output.get_u8()), GREETING_LEN);
                let session = output.get_u64();
                if peer == HOSTILE && session != self.last[0] {
                    self.last = [session, 0, 0];
                }
                self.links.insert(*id, None);
            }
            while let Some(last) = self.links.get_mut(id)
                && let Some((len, prefix)) = varint::decode(output, u32::MAX.into()).unwrap()
                && let end = prefix + usize::try_from(len).unwrap()
                && output.len() >= end
            {
                let number = number_of(&output.split_to(end)[prefix..]);
                assert!(last.is_none_or(|last| number == last + 1), "a stream has a gap or a repetition");
                *last = Some(number);
                self.written[peer] = self.written[peer].max(number + 1);
            }
        }
        self.rig.output.retain(|id, _| self.rig.node.streams.contains_key(id));
    }

    fn check_counts(&mut self) {
        while let Some(returned) = self.rig.channel().take_returned() {
            let number = number_of(&returned.body);
            assert_eq!(returned.peer, peer_id(HOSTILE), "the honest peer has lost a message");
            assert!(self.returned.last() < Some(&number), "a message was handed back twice or out of order");
            self.returned.push(number);
        }
        let (stats, _) = self.rig.channel().totals();
        let held = stats.messages as u64 + stats.unacknowledged;
        assert_eq!(stats.acknowledged + held + self.returned.len() as u64, self.accepted.iter().sum::<u64>());
        assert!(stats.acknowledged <= self.written.iter().sum(), "an unsent message was acknowledged");
    }

    fn wind_up(&mut self) {
        self.rig.set_window(WINDOW);
        // Each round carries a message or more. Two open the stream, and one brings the last receipt.
        for _ in self.written[HONEST]..self.accepted[HONEST] + 4 {
            self.settle();
        }
        assert_eq!(self.written[HONEST], self.accepted[HONEST], "the honest peer is held up");

        self.rig.stop();
        self.check_counts();
        let (stats, _) = self.rig.channel().totals();
        assert_eq!((stats.messages, stats.unacknowledged, stats.unacknowledged_bytes), (0, 0, 0));
    }
}

fn encode(receipt: [u64; 3]) -> Vec<u8> {
    [&[RECEIPT_LEN], receipt.map(u64::to_be_bytes).as_flattened()].concat()
}

fn message(number: u64) -> Vec<u8> {
    number.to_be_bytes().repeat(if number.is_multiple_of(3) { 90 } else { 1 })
}

fn number_of(body: &[u8]) -> u64 {
    let number = u64::from_be_bytes(*body.first_chunk().unwrap());
    assert_eq!(body, message(number), "a message is damaged");
    number
}
