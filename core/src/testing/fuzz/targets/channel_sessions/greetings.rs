//! Hostile senders against a real receiver.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use bytes::{Buf, BufMut};

use super::rig::{PROTOCOL, Rig};
use crate::{
    PeerId,
    channel::{ChannelOptions, Received},
    stream_id::StreamId,
    testing::{
        fuzz::{
            Input,
            scripted_node::{WINDOW, peer_of},
        },
        swarm::peer_id,
    },
};

const GREETING_LEN: u8 = 8;
const RECEIPT_LEN: usize = 24;
/// A message holds its session and its number.
const MESSAGE_LEN: u8 = 16;

/// Input: the limits of the inboxes, then operations. Two peers open streams, greet with any session, and replace
/// streams that still hold messages.
///
/// Asserts that:
///
/// * the messages of a session are taken once, in order and without gaps;
/// * receipts never fall, never count too much, and count all that was taken in the end;
/// * a peer is offered no session twice, and cannot resume that of another.
pub(crate) fn channel_greetings(data: &[u8]) {
    let mut input = Input::new(data);
    let mut options = ChannelOptions { max_received_bytes: 100 << input.below(8), ..ChannelOptions::default() };
    options.config.max_message_len = MESSAGE_LEN.into();
    options.config.max_received_messages = 1 + input.below(8);
    let mut world =
        World { rig: Rig::new(options), links: BTreeMap::new(), offers: Vec::new(), taken: BTreeMap::new() };

    while !input.is_empty() {
        world.step(&mut input);
        world.settle();
    }
    world.wind_up();
}

struct World {
    rig: Rig,
    /// The streams on which a session was offered.
    links: BTreeMap<StreamId, Link>,
    offers: Vec<u64>,
    /// The number of taken messages of each peer and session.
    taken: BTreeMap<(PeerId, u64), u64>,
}

/// A stream and its last receipt.
#[derive(Clone, Copy)]
struct Link {
    stage: Stage,
    session: u64,
    taken: u64,
    received: u64,
}

#[derive(Clone, Copy)]
enum Stage {
    Offered,
    Resuming { wanted: u64 },
    Sending { next: u64 },
}

impl World {
    fn step(&mut self, input: &mut Input<'_>) {
        let peer = input.below(2);
        match input.below(8) {
            0 => self.open(peer),
            1 | 2 => self.rig.disturb(peer, input),
            3 => {
                for _ in 0..=input.below(16) {
                    self.take();
                }
            }
            _ => {
                let streams = self.rig.streams_of(peer);
                match streams.get(input.below(streams.len())) {
                    Some(id) => self.write(*id, input),
                    None => self.open(peer),
                }
            }
        }
    }

    fn open(&mut self, peer: usize) {
        if let Some(connection) = self.rig.node.connection(peer)
            && let Some(id) = self.rig.node.add_stream(connection, Some(PROTOCOL))
        {
            self.rig.carrier.handle_accepted(peer_id(peer), id);
        }
    }

    fn write(&mut self, id: StreamId, input: &mut Input<'_>) {
        // A late greeting can take a session from a newer stream. A peer that then sends reorders its own messages.
        let session = self.links.get(&id).map(|link| link.session);
        if self.links.iter().any(|(other, link)| other.stream > id.stream && Some(link.session) == session) {
            return;
        }

        let Some(link) = self.links.get_mut(&id) else { return };
        let mut bytes = Vec::new();
        match &mut link.stage {
            Stage::Offered => {
                let wanted = self.offers.iter().rev().nth(input.below(8)).copied().unwrap_or_else(|| input.u64());
                link.stage =
                    if wanted == link.session { Stage::Sending { next: 0 } } else { Stage::Resuming { wanted } };
                bytes.put_u8(GREETING_LEN);
                bytes.put_u64(wanted);
            }
            Stage::Resuming { .. } => {}
            Stage::Sending { .. } if input.below(32) == 1 => bytes.put_u8(MESSAGE_LEN + 1),
            Stage::Sending { next } => {
                for _ in 0..=input.below(4) {
                    bytes.put_u8(MESSAGE_LEN);
                    bytes.put_u64(link.session);
                    bytes.put_u64(*next);
                    *next += 1;
                }
            }
        }
        self.rig.feed_in_pieces(id, &bytes, input);
    }

    /// Returns false if no message waits.
    fn take(&mut self) -> bool {
        let Some(Received::Message { peer, mut body, .. }) = self.rig.channel().recv() else { return false };
        let taken = self.taken.get_mut(&(peer, body.get_u64())).expect("the session is the peer's own");
        assert_eq!(body.get_u64(), *taken, "a message was doubled, lost or reordered");
        *taken += 1;
        true
    }

    fn settle(&mut self) {
        self.rig.settle();
        for (id, mut output) in core::mem::take(&mut self.rig.output) {
            while output.len() > RECEIPT_LEN {
                assert_eq!(usize::from(output.get_u8()), RECEIPT_LEN);
                self.check_receipt(id, output.get_u64(), output.get_u64(), output.get_u64());
            }
            if !output.is_empty() {
                self.rig.output.insert(id, output);
            }
        }
    }

    fn check_receipt(&mut self, id: StreamId, session: u64, taken: u64, received: u64) {
        let key = (peer_id(peer_of(id.connection)), session);
        let stage = match self.links.get(&id) {
            None => {
                let earlier = self.taken.insert(key, 0);
                assert_eq!((earlier, received), (None, 0), "an offer is not new");
                self.offers.push(session);
                Stage::Offered
            }
            Some(Link { stage: Stage::Resuming { wanted }, session: offered, .. }) => {
                assert!(session == *wanted || session == *offered, "a third session was resumed");
                Stage::Sending { next: received }
            }
            Some(last) => {
                let sent = if let Stage::Sending { next } = last.stage { next } else { 0 };
                assert!(session == last.session && taken >= last.taken && (last.received..=sent).contains(&received));
                last.stage
            }
        };
        let truly_taken = *self.taken.get(&key).expect("the session is the peer's own");
        assert!(taken <= received.min(truly_taken), "a message was acknowledged before it was taken");
        self.links.insert(id, Link { stage, session, taken, received });
    }

    fn wind_up(&mut self) {
        self.rig.set_window(WINDOW);
        self.settle();
        while self.take() {
            self.settle();
        }
        self.rig.wait(Duration::from_secs(1));
        self.settle();

        for (id, link) in &self.links {
            if let Stage::Sending { next } = link.stage
                && self.rig.node.streams.contains_key(id)
            {
                assert_eq!(link.taken, next, "an open stream has unacknowledged messages");
            }
            let taken = self.taken[&(peer_id(peer_of(id.connection)), link.session)];
            assert!(link.received <= taken, "a message that counted as received was lost");
        }
        self.rig.stop();
    }
}
