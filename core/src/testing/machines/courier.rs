//! A machine that dials, times out, recovers from reset streams and refuses messages when it is full.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;

use bytes::Bytes;

use crate::{
    Instant, Multiaddr, PeerId, ProtocolId,
    machine::{Arrival, Machine, Out, Peer, Protocol, Violation, Wish},
    node::FailedAttempt,
};

/// The protocol of a [`Courier`]. A message is its kind, a number of 8 bytes, and the body.
pub const COURIER: ProtocolId = ProtocolId::from_static("/test/courier/1");
const DATA: u8 = 0;
const ACK: u8 = 1;

/// Delivers messages to the inboxes of peers at least once, and reports the outcome of each.
#[derive(Default, Debug)]
pub struct Courier {
    /// Unacknowledged messages by number, and so by deadline.
    outbox: BTreeMap<u64, Parcel>,
    last_number: u64,
    inbox: VecDeque<Bytes>,
    /// Each peer, with the numbers to acknowledge to it.
    peers: BTreeMap<Peer, (PeerId, Vec<u64>)>,
    ready: BTreeSet<Peer>,
    commands: VecDeque<Wish>,
    receipts: VecDeque<Receipt>,
}

#[derive(Debug)]
struct Parcel {
    to: PeerId,
    body: Bytes,
    deadline: Instant,
    is_sent: bool,
}

/// The outcome of the message with this number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Receipt {
    /// It is in the peer's inbox.
    Delivered(u64),
    /// The dial has failed.
    Unreachable(u64),
    /// The peer has not acknowledged it within [`Courier::TIMEOUT`].
    TimedOut(u64),
}

impl Courier {
    /// Maximum number of messages in the inbox, and in the outbox.
    pub const CAPACITY: usize = 4;
    /// Time allowed for a delivery.
    pub const TIMEOUT: Duration = Duration::from_secs(10);

    /// Queues a message and dials the peer if necessary. Returns its number, or `None` if the outbox is full.
    pub fn send(&mut self, now: Instant, to: PeerId, addr: Multiaddr, body: Bytes) -> Option<u64> {
        if self.outbox.len() + self.receipts.len() >= Self::CAPACITY {
            return None;
        }
        self.last_number += 1;
        let deadline = now.saturating_add(Self::TIMEOUT);
        self.outbox.insert(self.last_number, Parcel { to, body, deadline, is_sent: false });
        self.commands.extend([Wish::Learn { peer: to, addr, source: None }, Wish::Connect(to)]);
        self.ready.extend(self.peers.keys());
        Some(self.last_number)
    }

    /// Empties the inbox.
    pub fn take(&mut self) -> Vec<Bytes> {
        self.ready.extend(self.peers.keys());
        self.inbox.drain(..).collect()
    }

    fn conclude(&mut self, receipt: fn(u64) -> Receipt, applies: impl Fn(u64, &Parcel) -> bool) {
        self.outbox.retain(|number, parcel| {
            let ends = applies(*number, parcel);
            self.receipts.extend(ends.then(|| receipt(*number)));
            !ends
        });
    }
}

impl Protocol for Courier {
    type Event = Receipt;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[COURIER] }
    }

    fn handle_disconnected(&mut self, _: Instant, peer: &PeerId) {
        if self.outbox.values().any(|parcel| parcel.to == *peer) {
            self.commands.push_back(Wish::Connect(*peer));
        }
    }

    fn handle_dial_failed(&mut self, _: Instant, peer: &PeerId, _: &[FailedAttempt]) {
        self.conclude(Receipt::Unreachable, |_, parcel| parcel.to == *peer);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.commands.pop_front()
    }

    fn poll_event(&mut self) -> Option<Receipt> {
        self.receipts.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.outbox.values().next().map(|parcel| parcel.deadline)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.conclude(Receipt::TimedOut, |_, parcel| parcel.deadline <= now);
    }
}

impl Machine for Courier {
    fn handle_peer(&mut self, now: Instant, peer: Peer, _: &ProtocolId, connection_info: &Arrival) {
        self.peers.insert(peer, (connection_info.id, Vec::new()));
        self.handle_reopened(now, peer);
    }

    fn handle_reopened(&mut self, _: Instant, peer: Peer) {
        let (id, _) = self.peers.get(&peer).expect("the peer has arrived");
        self.outbox.values_mut().filter(|parcel| parcel.to == *id).for_each(|parcel| parcel.is_sent = false);
    }

    fn handle_gone(&mut self, _: Instant, peer: Peer) {
        self.peers.remove(&peer);
    }

    fn handle_message(&mut self, _: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        let (&[kind, ref number @ ..], body) = message.split_first_chunk::<9>().ok_or(Violation)?;
        let number = u64::from_be_bytes(*number);
        let &mut (id, ref mut acks) = self.peers.get_mut(&peer).expect("the peer has arrived");
        match kind {
            DATA => {
                self.inbox.push_back(Bytes::copy_from_slice(body));
                acks.push(number);
                self.ready.insert(peer);
            }
            ACK => self.conclude(Receipt::Delivered, |sent, parcel| sent == number && parcel.to == id),
            _ => return Err(Violation),
        }
        Ok(())
    }

    fn has_room(&self, peer: Peer) -> bool {
        self.inbox.len() < Self::CAPACITY && self.peers.get(&peer).is_some_and(|(_, acks)| acks.len() < Self::CAPACITY)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.pop_first()
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        let (id, acks) = self.peers.get_mut(&peer).expect("the peer has arrived");
        for number in acks.drain(..) {
            out.write(&[&[ACK][..], &number.to_be_bytes()].concat());
            // There is room for another acknowledgement.
            self.ready.insert(peer);
        }
        if let Some((number, parcel)) = self.outbox.iter_mut().find(|(_, parcel)| parcel.to == *id && !parcel.is_sent) {
            parcel.is_sent = true;
            out.write(&[&[DATA][..], &number.to_be_bytes(), &parcel.body].concat());
        }
    }
}
