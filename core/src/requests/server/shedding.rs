//! Gives up the work that is too much: late requests, unread responses, and the requests of banned peers.

use alloc::vec::Vec;

use super::{Server, overload::Affected};
use crate::{
    Instant, PeerId,
    connection::codes::stream::{DISCARDED, SHED},
    machine::{Excess, Io},
    node::{Node, UndeliveredCause},
    requests::sharing::reason_of,
    stream_id::StreamId,
};

impl Server {
    /// Learns from a request that the caller on this stream has given up, if there is one.
    #[inline]
    pub(super) fn learn_timeout(&mut self, stream: StreamId) -> Option<()> {
        let requests = &mut self.streams.get_mut(&stream)?.requests;
        let age = requests.abandoned.take()?;
        let key = requests.key();
        // Earlier requests have outlived it, so its timeout is not theirs.
        if self.scheduler.is_behind(&key) {
            return None;
        }

        let last_turn = self.scheduler.last_turn(&key.peer());
        let had_turn = last_turn.is_some_and(|at| self.now.saturating_duration_since(at) < age);
        let affected = match self.overload.handle_abandoned(self.now, key.peer(), age, had_turn) {
            Affected::None => Vec::new(),
            Affected::Peer => self.scheduler.streams_of(&key.peer()),
            Affected::All => self.streams.keys().copied().collect(),
        };
        for stream in affected {
            self.due.push(stream);
        }
        Some(())
    }

    /// Refuses the requests of a stream that have waited too long. Returns when the next one will have.
    #[inline]
    pub(super) fn refuse_late(&mut self, io: &mut Io<'_>, stream: StreamId) -> Option<Instant> {
        while !self.overload.is_empty() {
            let inbound = self.streams.get_mut(&stream)?;
            let peer = inbound.requests.key().peer();
            let arrived = inbound.requests.oldest_arrival()?;
            let limit = self.overload.limit(self.now, &peer, arrived, self.scheduler.last_turn(&peer))?;
            if self.now < limit {
                return Some(limit);
            }

            let code = Excess::Load.code();
            let reason = if inbound.shared.is_some() { reason_of(code) } else { Excess::Load.reason().into() };
            if inbound.requests.announced().is_some() {
                inbound.refusal_code = if io.transport.usability(stream.connection).is_septa { SHED } else { code };
            }
            self.settle(stream, |requests, wake| requests.refuse_oldest(&reason, wake));
            self.overload.handle_refusal(self.now, &peer);
            self.refused_early = self.refused_early.saturating_add(1);
        }
        None
    }

    /// Drops the responses of the peers with the most, until the node is within its cap. Returns those peers.
    #[inline]
    pub(super) fn shed_responses(&mut self) -> Vec<PeerId> {
        let mut peers = Vec::new();
        while let Some(peer) = self.responses.as_ref().and_then(|responses| responses.peer_to_shed()) {
            // The second time, a shared stream loses its short responses too.
            let keeps_short = !peers.contains(&peer);
            let mut count = 0_usize;
            for stream in self.scheduler.streams_of(&peer) {
                count = count.saturating_add(self.drop_responses(stream, keeps_short).unwrap_or(0));
            }
            if count == 0 {
                break;
            }
            self.losses.push((peer, count, UndeliveredCause::NotTaken));
            peers.push(peer);
        }
        peers
    }

    /// Returns the number of responses that a stream has lost.
    fn drop_responses(&mut self, stream: StreamId, keeps_short: bool) -> Option<usize> {
        let inbound = self.streams.get_mut(&stream).filter(|inbound| !inbound.unsent.is_empty())?;
        if keeps_short && inbound.requests.has_parts() {
            self.due.push(stream);
            return self.settle(stream, |requests, _| requests.drop_parts(0, &reason_of(DISCARDED)));
        }

        let count = inbound.requests.stats().queued_messages.max(1);
        inbound.refusal_code = DISCARDED;
        self.settle(stream, |requests, wake| requests.discard_output(wake));
        Some(count)
    }

    /// Refuses the requests of banned peers that the application has not taken. Taken ones can still be answered.
    pub(in crate::requests) fn drop_banned(&mut self, node: &Node) {
        self.turn_away(|peer| node.is_banned(peer));
    }

    /// Refuses the requests of the chosen peers that the application has not taken, as not handled.
    pub(super) fn turn_away(&mut self, is_chosen: impl Fn(&PeerId) -> bool) {
        let streams = self.streams.iter().map(|(stream, inbound)| (*stream, inbound.requests.key().peer()));
        for (stream, peer) in Vec::from_iter(streams.filter(|(_, peer)| is_chosen(peer))) {
            for parked in self.scheduler.take_parked(&peer) {
                self.due.push(parked);
            }
            self.settle(stream, |requests, wake| requests.go_away(wake));
        }
    }
}
