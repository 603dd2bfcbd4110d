//! Closes a machine to peers that have not proved a group's key.

use alloc::{collections::VecDeque, format, vec::Vec};
use core::{mem, time::Duration};

use bytes::Bytes;

use super::{Group, PROOF_LEN, Refusal};
use crate::{
    Instant, InvalidProtocolId, PeerId, ProtocolId,
    collections::{OrdMap, OrdSet},
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation},
    protocol::identify::RemoteInfo,
    time::earlier,
};

/// Precedes the protocol names of a closed machine, so that peers which expect no proof never get one.
pub const PROTOCOL_PREFIX: &str = "/septa/group/1.0.0";
/// Time after which a silent peer is reported as refused. A later proof still admits it.
pub const PROOF_TIMEOUT: Duration = Duration::from_secs(10);
/// Length of a channel binding and a proof.
pub(super) const GREETING_LEN: usize = 32 + PROOF_LEN;

/// A [`Machine`] that exchanges messages only with the members of a [`Group`].
///
/// To the inner machine, a stranger is a connected peer that does not speak its protocol. The stranger gets nothing but
/// a proof, and its messages are dropped. It is not disconnected, because it may use other protocols.
///
/// Each stream begins with one message that holds the channel binding and the proof. The binding tells it from the
/// inner machine's messages, which pass unchanged. The latest proof counts, so a peer can restart its machine with
/// another key on the same connection.
#[derive(Debug)]
pub struct Gate<M> {
    inner: M,
    group: Option<Group>,
    protocols: Vec<ProtocolId>,
    served: Vec<ProtocolId>,
    /// Empty without a group. Like the following tables, it holds only peers of the carrier.
    peers: OrdMap<Peer, Candidate>,
    by_id: OrdMap<PeerId, Peer>,
    deadlines: OrdSet<(Instant, Peer)>,
    /// New members, for which the inner machine has yet to be polled.
    admitted: OrdSet<Peer>,
    /// Unreported verdicts. Each needs a message or an arrival, and the carrier stops both while events wait.
    verdicts: VecDeque<(PeerId, Result<(), Refusal>)>,
}

/// The output of a [`Gate`] or an [`ExchangeGate`](super::ExchangeGate).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event<E> {
    /// An event of the inner machine.
    Inner(E),
    /// A peer is kept out. Further bad proofs are not reported; [`Gate::refused`] has the latest reason.
    Refused {
        /// The peer.
        peer: PeerId,
        /// The reason.
        reason: Refusal,
    },
    /// A refused peer has now proved the key, on the same connection.
    Admitted {
        /// The peer.
        peer: PeerId,
    },
}

#[derive(Debug)]
struct Candidate {
    connection_info: Arrival,
    /// The inner machine's name for the agreed protocol.
    protocol: ProtocolId,
    deadline: Instant,
    /// `None` until the first message or the deadline. The inner machine knows the peer while this is `Ok`.
    verdict: Option<Result<(), Refusal>>,
    /// Whether the current outbound stream has our proof.
    is_greeted: bool,
}

/// Returns the names under which a gate runs the protocols of its inner machine.
pub(super) fn rename(names: &[ProtocolId], group: Option<&Group>) -> Result<Vec<ProtocolId>, InvalidProtocolId> {
    let prefix = if group.is_some() { PROTOCOL_PREFIX } else { "" };
    names.iter().map(|name| ProtocolId::new(&format!("{prefix}{name}"))).collect()
}

impl<M: Machine> Gate<M> {
    /// Closes `inner` to peers outside `group`. Without a group the gate changes nothing, not even protocol names.
    ///
    /// # Errors
    /// A protocol name is too long with the [`PROTOCOL_PREFIX`].
    pub fn new(inner: M, group: Option<Group>) -> Result<Self, InvalidProtocolId> {
        let protocols = rename(inner.protocols(), group.as_ref())?;
        let served = rename(inner.served(), group.as_ref())?;
        Ok(Self {
            inner,
            group,
            protocols,
            served,
            peers: OrdMap::new(),
            by_id: OrdMap::new(),
            deadlines: OrdSet::new(),
            admitted: OrdSet::new(),
            verdicts: VecDeque::new(),
        })
    }

    /// Returns the inner machine.
    pub fn inner(&self) -> &M {
        &self.inner
    }

    /// Returns the inner machine, for its commands.
    pub fn inner_mut(&mut self) -> &mut M {
        &mut self.inner
    }

    /// Returns the group, if the machine is closed.
    pub fn group(&self) -> Option<&Group> {
        self.group.as_ref()
    }

    /// Returns the connected peers that are kept out, each with the reason.
    pub fn refused(&self) -> impl Iterator<Item = (PeerId, Refusal)> {
        self.peers.values().filter_map(|candidate| Some((candidate.connection_info.id, candidate.verdict?.err()?)))
    }

    /// Returns the next [`Event::Refused`] or [`Event::Admitted`], and leaves the inner machine its events.
    pub fn poll_verdict(&mut self) -> Option<Event<M::Event>> {
        self.verdicts.pop_front().map(|(peer, verdict)| match verdict {
            Ok(()) => Event::Admitted { peer },
            Err(reason) => Event::Refused { peer, reason },
        })
    }

    fn admits(&self, peer: Peer) -> bool {
        self.group.is_none() || self.peers.get(&peer).is_some_and(|candidate| candidate.verdict == Some(Ok(())))
    }

    fn judge(&mut self, now: Instant, peer: Peer, verdict: Result<(), Refusal>) {
        let Some(candidate) = self.peers.get_mut(&peer) else { return };
        self.deadlines.remove(&(candidate.deadline, peer));
        let previous = candidate.verdict.replace(verdict);
        match (previous, verdict) {
            (None | Some(Err(_)), Ok(())) => {
                self.inner.handle_peer(now, peer, &candidate.protocol, &candidate.connection_info);
                self.admitted.insert(peer);
            }
            (Some(Ok(())), Err(_)) => self.inner.handle_gone(now, peer),
            _ => {}
        }
        if matches!(previous, Some(Err(_))) != verdict.is_err() {
            self.verdicts.push_back((candidate.connection_info.id, verdict));
        }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the inner machine's method")]
impl<M: Machine> Machine for Gate<M> {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        if self.group.is_none() {
            return self.inner.handle_peer(now, peer, protocol, connection_info);
        }
        let mut names = self.protocols.iter().zip(self.inner.protocols());
        let Some(protocol) = names.find_map(|(outer, inner)| (outer == protocol).then(|| inner.clone())) else {
            return;
        };
        let deadline = now.saturating_add(PROOF_TIMEOUT);
        self.peers.insert(
            peer,
            Candidate {
                connection_info: connection_info.clone(),
                protocol,
                deadline,
                verdict: None,
                is_greeted: false,
            },
        );
        self.by_id.insert(connection_info.id, peer);
        self.deadlines.insert((deadline, peer));
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.peers.entry(peer).and_modify(|candidate| candidate.is_greeted = false);
        if self.admits(peer) {
            self.inner.handle_reopened(now, peer);
        }
    }

    fn handle_foreign_stream(&mut self, now: Instant, peer: Peer) {
        if self.admits(peer) {
            self.inner.handle_foreign_stream(now, peer);
        }
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        if self.admits(peer) {
            self.inner.handle_gone(now, peer);
        }
        if let Some(candidate) = self.peers.remove(&peer) {
            self.by_id.remove(&candidate.connection_info.id);
            self.deadlines.remove(&(candidate.deadline, peer));
            self.admitted.remove(&peer);
        }
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        let Some(group) = &self.group else { return self.inner.handle_message(now, peer, message) };
        let Some(Candidate { connection_info, verdict, .. }) = self.peers.get(&peer) else { return Ok(()) };
        let proof = message.strip_prefix(&connection_info.channel_binding).filter(|proof| proof.len() == PROOF_LEN);
        let verdict = match (proof, verdict) {
            (Some(proof), _) => group.verify(&connection_info.channel_binding, connection_info.role, proof),
            (None, None) => Err(Refusal::NoProof),
            // No violation: an honest peer still sends while our proof of a new key is in transit.
            (None, Some(Err(_))) => return Ok(()),
            // The carrier's limit can be higher, to let proofs pass.
            (None, Some(Ok(()))) if message.len() > self.inner.limits().max_message_len => return Err(Violation),
            (None, Some(Ok(()))) => return self.inner.handle_message(now, peer, message),
        };
        self.judge(now, peer, verdict);
        Ok(())
    }

    fn handle_part(
        &mut self,
        now: Instant,
        peer: Peer,
        offset: usize,
        len: usize,
        part: Bytes,
    ) -> Result<(), Violation> {
        if self.admits(peer) { self.inner.handle_part(now, peer, offset, len, part) } else { Err(Violation) }
    }

    fn backlog(&self, peer: Option<Peer>) -> usize {
        if peer.is_none_or(|peer| self.admits(peer)) { self.inner.backlog(peer) } else { 0 }
    }

    fn is_relied_on(&self, peer: Peer) -> bool {
        self.admits(peer) && self.inner.is_relied_on(peer)
    }

    fn has_room(&self, peer: Peer) -> bool {
        !self.admits(peer) || self.inner.has_room(peer)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.admitted.pop_first().or_else(|| self.inner.poll_peer())
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        if let (Some(group), Some(Candidate { connection_info, is_greeted, .. })) =
            (&self.group, self.peers.get_mut(&peer))
            && !mem::replace(is_greeted, true)
        {
            let proof = group.prove(&connection_info.channel_binding, connection_info.role);
            out.write(&[connection_info.channel_binding.as_slice(), &proof].concat());
        } else if self.admits(peer) {
            self.inner.poll_message(now, peer, out);
        }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the inner machine's method")]
impl<M: Machine> Protocol for Gate<M> {
    type Event = Event<M::Event>;

    crate::forward_protocol! {
        inner: handle_connected handle_disconnected handle_moving handle_shutdown collect_metrics drop_banned
    }

    fn protocols(&self) -> &[ProtocolId] {
        &self.protocols
    }

    fn served(&self) -> &[ProtocolId] {
        &self.served
    }

    fn limits(&self) -> Limits {
        let limits = self.inner.limits();
        let needed = if self.group.is_some() { GREETING_LEN } else { 0 };
        Limits { max_message_len: limits.max_message_len.max(needed), ..limits }
    }

    fn handle_identified(&mut self, now: Instant, peer: &PeerId, info: &RemoteInfo) {
        if let Some(candidate) = self.by_id.get(peer).and_then(|peer| self.peers.get_mut(peer)) {
            candidate.connection_info.info = Some(info.clone());
        }
        self.inner.handle_identified(now, peer, info);
    }

    fn poll_event(&mut self) -> Option<Self::Event> {
        self.poll_verdict().or_else(|| self.inner.poll_event().map(Event::Inner))
    }

    fn bounds_events(&self) -> bool {
        // Any stranger causes a verdict.
        self.group.is_none() && self.inner.bounds_events()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.deadlines.first().map(|(deadline, _)| *deadline), self.inner.poll_timeout())
    }

    fn handle_timeout(&mut self, now: Instant) {
        while let Some((_, peer)) = self.deadlines.first().copied().filter(|(deadline, _)| *deadline <= now) {
            self.deadlines.pop_first();
            self.judge(now, peer, Err(Refusal::NoProof));
        }
        if self.inner.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.inner.handle_timeout(now);
        }
    }
}
