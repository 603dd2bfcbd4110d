//! Decides which streams are read, by the bytes of the requests that wait or arrive.

use core::mem;

use crate::{
    PeerId,
    collections::{OrdMap, OrdSet},
    machine::UniqueQueue,
    requests::{RequestOptions, rpc::answering::Load},
    room::GiveBack,
    shares::{Share, Shares},
    stream_id::StreamId,
};

/// An exchange is read this far without a promise of room, so that short requests pass the uploads of their peer. A
/// multiplexed stream can always hold as much.
const SHORT_LEN: usize = 16 * 1024;

/// Has an entry for each peer that holds bytes or waits for room.
pub(super) struct Intake {
    account: Shares<PeerId>,
    /// The limit for the exchanges of one peer.
    max_of_peer: usize,
    peers: OrdMap<PeerId, Peer>,
}

#[derive(Default)]
struct Peer {
    share: Share,
    /// The lengths that its long exchanges can reach while they arrive.
    promised: usize,
    /// The streams that wait for the peer's turn.
    in_line: OrdSet<StreamId>,
    /// The exchanges that wait at the peer's own limit.
    at_limit: OrdSet<StreamId>,
}

/// What one stream is charged with.
#[derive(Default)]
pub(super) struct Charge {
    waiting: usize,
    arriving: usize,
    promised: usize,
    /// The stream may be among the waiting ones of its peer.
    has_waited: bool,
}

impl Intake {
    pub(super) fn new(options: &RequestOptions) -> Self {
        let max_of_peer = options.max_received_bytes;
        let max_unfinished = max_of_peer.saturating_add(options.config.max_message_len);
        let account = Shares::of_bytes(options.max_received_bytes_in_all, max_unfinished);
        Self { account, max_of_peer, peers: OrdMap::new() }
    }

    /// Whether a stream can be read now. If not, it is added to `due` later.
    ///
    /// `announced` is the length that the request of an exchange can reach, and `None` for a multiplexed stream.
    #[inline]
    pub(super) fn try_read(
        &mut self,
        (id, stream): (PeerId, StreamId),
        charge: &mut Charge,
        announced: Option<usize>,
        due: &mut UniqueQueue<StreamId>,
    ) -> bool {
        let is_peer_free = announced.is_none() || (self.account.used() < self.max_of_peer && !charge.needs_promise());
        if is_peer_free && self.account.is_ample() && self.account.waiting() == 0 {
            return true;
        }

        // Cancellations must be heard, however much others have waiting.
        if announced.is_none() && charge.waiting.saturating_add(charge.arriving) < SHORT_LEN {
            return true;
        }

        let peer = self.peers.entry(id).or_default();
        if announced.is_some_and(|len| !peer.admit_exchange(charge, len, self.max_of_peer)) {
            peer.at_limit.insert(stream);
        } else if self.account.ask(id, &mut peer.share) {
            // The peer has left the line, in which it may have been for other streams.
            wake(&mut peer.in_line, due);
            self.forget_if_idle(id);
            return true;
        } else {
            peer.in_line.insert(stream);
        }
        charge.has_waited = true;
        false
    }

    /// Whether an exchange that can be read can also take all that has arrived, instead of one block.
    pub(super) fn has_room_for_all(&self) -> bool {
        self.account.used() < self.max_of_peer && self.account.is_ample()
    }

    /// Charges a stream with what it holds now.
    #[inline]
    pub(super) fn update(&mut self, id: PeerId, charge: &mut Charge, load: Load, due: &mut UniqueQueue<StreamId>) {
        if (load.waiting, load.arriving) == (charge.waiting, charge.arriving) {
            return;
        }

        let peer = self.peers.entry(id).or_default();
        let arriving = peer.share.unfinished().saturating_sub(charge.arriving).saturating_add(load.arriving);
        let waiting = peer.waiting().saturating_sub(charge.waiting).saturating_add(load.waiting);
        self.account.set(&mut peer.share, waiting.saturating_add(arriving), arriving);

        let has_ended_promise = load.arriving == 0 && charge.promised > 0;
        if has_ended_promise {
            peer.promised = peer.promised.saturating_sub(mem::take(&mut charge.promised));
        }
        if (has_ended_promise || load.waiting < charge.waiting) && waiting < self.max_of_peer {
            wake(&mut peer.at_limit, due);
        }

        charge.waiting = load.waiting;
        charge.arriving = load.arriving;
        if peer.is_idle() {
            self.peers.remove(&id);
        }
    }

    /// Forgets a stream that has ended.
    #[inline]
    pub(super) fn remove(
        &mut self,
        (id, stream): (PeerId, StreamId),
        mut charge: Charge,
        due: &mut UniqueQueue<StreamId>,
    ) {
        self.update(id, &mut charge, Load::default(), due);
        if charge.has_waited
            && let Some(peer) = self.peers.get_mut(&id)
        {
            peer.at_limit.remove(&stream);
            peer.in_line.remove(&stream);
            if peer.in_line.is_empty() {
                self.account.leave(&mut peer.share);
            }
            self.forget_if_idle(id);
        }
    }

    /// Whether [`resume`](Self::resume) has something to do.
    #[inline]
    pub(super) fn is_due(&self) -> bool {
        self.account.next_turn().is_some()
    }

    /// Wakes the streams of the peer whose turn it is. They must have their turns before the next call.
    #[inline]
    pub(super) fn resume(&mut self, due: &mut UniqueQueue<StreamId>) {
        while let Some(id) = self.account.next_turn() {
            let Some(peer) = self.peers.get_mut(&id) else { return };
            if !peer.in_line.is_empty() {
                return wake(&mut peer.in_line, due);
            }
            // Its streams were woken, and none has asked again.
            self.account.leave(&mut peer.share);
            self.forget_if_idle(id);
        }
    }

    fn forget_if_idle(&mut self, id: PeerId) {
        if self.peers.get(&id).is_some_and(Peer::is_idle) {
            self.peers.remove(&id);
        }
    }
}

impl Peer {
    /// Returns the bytes of its whole requests.
    fn waiting(&self) -> usize {
        self.share.held().saturating_sub(self.share.unfinished())
    }

    /// Applies the peer's own limit. A long request that has passed it is read to its end.
    fn admit_exchange(&mut self, charge: &mut Charge, announced: usize, max: usize) -> bool {
        if !charge.needs_promise() {
            return charge.promised > 0 || self.waiting() < max;
        }
        if self.waiting().saturating_add(self.promised) >= max {
            return false;
        }
        charge.promised = announced;
        self.promised = self.promised.saturating_add(announced);
        true
    }

    fn is_idle(&self) -> bool {
        self.share.held() == 0 && !self.share.is_waiting() && self.in_line.is_empty() && self.at_limit.is_empty()
    }
}

impl Charge {
    fn needs_promise(&self) -> bool {
        self.arriving > SHORT_LEN && self.promised == 0
    }
}

fn wake(streams: &mut OrdSet<StreamId>, due: &mut UniqueQueue<StreamId>) {
    if streams.is_empty() {
        return;
    }
    while let Some(stream) = streams.pop_first() {
        due.push(stream);
    }
    streams.give_back_if_empty();
}
