//! The requesting side: lines requests up for each peer, opens their streams, and keeps their deadlines.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
};
use core::{mem, time::Duration};

use bytes::Bytes;

use super::{
    error::RequestError,
    event::{Event, OutboundId},
    outbound::{Exchange, Multiplexed, Next},
    setup::Setup,
};
use crate::{
    Instant, PeerId,
    channel::{
        Payload,
        message::TooLong,
        rpc::{self, ClientStats, RequestId, answering::Mode, exchange::Requester},
    },
    connection::codes::stream::NO_ERROR,
    machine::{Deadlines, Io, Status, UniqueQueue},
    stream_id::StreamId,
};

/// Bounded by `max_peers`, and for each peer by `max_waiting` and `max_pending`.
#[derive(Default)]
pub(super) struct Client {
    peers: BTreeMap<PeerId, Peer>,
    streams: BTreeMap<StreamId, (PeerId, Outbound)>,
    calls: Calls,
    due_peers: UniqueQueue<PeerId>,
    due_streams: UniqueQueue<StreamId>,
    is_closed: bool,
}

/// The requests to one peer. Exists while one waits or a stream is open.
#[derive(Default)]
struct Peer {
    /// Requests that have no stream yet, in order of arrival.
    waiting: BTreeMap<OutboundId, Bytes>,
    /// The multiplexed stream that takes new requests. Others, whose connections are being replaced, await responses.
    current: Option<StreamId>,
    streams: usize,
    /// The connection for new streams may have changed since the last turn.
    is_changed: bool,
}

enum Outbound {
    Multiplexed(Box<Multiplexed>),
    Exchange(Box<Exchange>),
}

/// The requests that have not ended, and the results of those that have.
#[derive(Default)]
struct Calls {
    open: BTreeMap<OutboundId, Call>,
    last_id: u64,
    deadlines: Deadlines<OutboundId>,
    responses: VecDeque<Event>,
}

#[derive(Clone, Copy)]
struct Call {
    peer: PeerId,
    deadline: Instant,
    /// Once it is sent: its stream, and its number there if that is multiplexed.
    sent: Option<(StreamId, Option<RequestId>)>,
}

impl Calls {
    fn remove(&mut self, id: OutboundId) -> Option<Call> {
        self.deadlines.stop(id);
        self.open.remove(&id)
    }

    fn finish(&mut self, id: OutboundId, result: Result<Bytes, RequestError>) {
        if self.remove(id).is_some() {
            self.responses.push_back(Event::Response { id, result });
        }
    }
}

impl Client {
    pub(super) fn request(
        &mut self,
        setup: &Setup,
        peer: PeerId,
        body: Payload<'_>,
        deadline: Instant,
    ) -> Result<OutboundId, RequestError> {
        self.check(setup, peer, body.as_bytes().len())?;
        let body = match body {
            Payload::Shared(bytes) => bytes.clone(),
            Payload::Copied(bytes) => Bytes::copy_from_slice(bytes),
        };
        self.calls.last_id = self.calls.last_id.saturating_add(1);
        let id = OutboundId(self.calls.last_id);
        self.calls.open.insert(id, Call { peer, deadline, sent: None });
        self.calls.deadlines.update(id, Some(deadline).filter(|deadline| *deadline != Instant::NEVER));
        self.peers.entry(peer).or_default().waiting.insert(id, body);
        self.due_peers.push(peer);
        Ok(id)
    }

    fn check(&self, setup: &Setup, peer: PeerId, len: usize) -> Result<(), RequestError> {
        let (options, max) = (&setup.options, setup.options.config.max_message_len);
        match self.peers.get(&peer) {
            _ if len > max => Err(RequestError::TooLong { peer, error: TooLong { len, max } }),
            _ if self.is_closed => Err(RequestError::Closed { protocol: setup.protocol.clone() }),
            _ if peer == setup.local => Err(RequestError::ToSelf { protocol: setup.protocol.clone() }),
            None if self.peers.len() >= options.max_peers => Err(RequestError::TooManyPeers { max: options.max_peers }),
            Some(to) if to.waiting.len().saturating_sub(self.room(setup, to)) >= options.config.max_waiting => {
                Err(RequestError::TooManyWaiting { peer })
            }
            _ => Ok(()),
        }
    }

    /// The number of a peer's requests that need not wait for others to end.
    fn room(&self, setup: &Setup, peer: &Peer) -> usize {
        let config = &setup.options.config;
        match setup.mode {
            Mode::Multiplexed => {
                let current = self.current(peer).filter(|current| current.client.is_ready());
                current.map_or(0, |current| config.max_pending.saturating_sub(current.calls.len()))
            }
            Mode::Exchange => {
                // A peer with the same options would refuse further ones.
                let accepted = config.max_answering.saturating_add(setup.options.max_waiting_streams);
                config.max_pending.min(accepted).saturating_sub(peer.streams)
            }
        }
    }

    fn current(&self, peer: &Peer) -> Option<&Multiplexed> {
        match self.streams.get(&peer.current?)? {
            (_, Outbound::Multiplexed(current)) => Some(current),
            (_, Outbound::Exchange(_)) => None,
        }
    }

    /// Ends a request without a result, and tells the peer if it was sent.
    pub(super) fn cancel(&mut self, id: OutboundId) {
        let Some(Call { peer, sent, .. }) = self.calls.remove(id) else { return };
        let Some((stream, number)) = sent else {
            self.peers.get_mut(&peer).and_then(|peer| peer.waiting.remove(&id));
            return self.forget_if_idle(peer);
        };
        if let (Some((_, Outbound::Multiplexed(shared))), Some(number)) = (self.streams.get_mut(&stream), number) {
            shared.calls.remove(&number);
            shared.client.cancel(number);
        }
        self.due_streams.push(stream);
    }

    pub(super) fn stats(&self, setup: &Setup, peer: &PeerId) -> Option<ClientStats> {
        let peer = self.peers.get(peer)?;
        let mut stats = self.current(peer).map(|current| current.client.stats()).unwrap_or_default();
        let admitted = self.room(setup, peer).min(peer.waiting.len());
        let exchanges = if setup.mode == Mode::Exchange { peer.streams } else { 0 };
        stats.pending = stats.pending.saturating_add(exchanges).saturating_add(admitted);
        stats.waiting = peer.waiting.len().saturating_sub(admitted);
        Some(stats)
    }

    pub(super) fn poll_event(&mut self) -> Option<Event> {
        self.calls.responses.pop_front()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let is_due = self.due_peers.len() > 0 || self.due_streams.len() > 0;
        if is_due { Some(Instant::EPOCH) } else { self.calls.deadlines.next() }
    }

    /// Fails every request. The next round resets the streams.
    pub(super) fn close(&mut self, setup: &Setup) {
        self.is_closed = true;
        while let Some(id) = self.calls.open.keys().next().copied() {
            self.calls.finish(id, Err(RequestError::Closed { protocol: setup.protocol.clone() }));
        }
        self.peers.clear();
        self.streams.keys().for_each(|stream| self.due_streams.push(*stream));
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    pub(super) fn handle_ready(&mut self, stream: StreamId) -> bool {
        self.streams.get(&stream).inspect(|_| self.due_streams.push(stream)).is_some()
    }

    pub(super) fn handle_change(&mut self, id: Option<PeerId>) {
        let peers = match id {
            Some(id) => self.peers.range_mut(id..=id),
            None => self.peers.range_mut(..),
        };
        for (id, peer) in peers {
            peer.is_changed = true;
            self.due_peers.push(*id);
        }
    }

    /// Gives each peer and stream that is due one turn, and then handles deadlines.
    pub(super) fn drive(&mut self, io: &mut Io<'_>, setup: &Setup) {
        while let Some(peer) = self.due_peers.pop() {
            match setup.mode {
                Mode::Multiplexed => self.send_multiplexed(io, setup, peer),
                Mode::Exchange => self.send_exchanges(io, setup, peer),
            };
        }
        for _ in 0..self.due_streams.len() {
            if let Some(stream) = self.due_streams.pop() {
                self.drive_stream(io, stream);
            }
        }
        while let Some(id) = self.calls.deadlines.pop_due(io.now) {
            self.expire(io, id);
        }
    }

    /// Moves waiting requests to the peer's stream, after opening one if it has none that will last.
    fn send_multiplexed(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId) -> Option<()> {
        let peer = self.peers.get_mut(&id)?;
        if let Some(replaced) = peer.current.take_if(|current| !io.transport.takes_streams(current.connection)) {
            self.due_streams.push(replaced);
        }
        if mem::take(&mut peer.is_changed) && peer.current.is_some() {
            // Only for the further changes that this asks for.
            io.connection_to(id);
        }
        if peer.current.is_none() && !peer.waiting.is_empty() {
            let connection = io.connection_to(id)?;
            let stream = io.open((id, connection), &setup.protocol, setup.options.priority)?;
            let shared = Multiplexed { client: rpc::Client::new(&setup.options.config), calls: BTreeMap::new() };
            self.streams.insert(stream, (id, Outbound::Multiplexed(Box::new(shared))));
            (peer.current, peer.streams) = (Some(stream), peer.streams.saturating_add(1));
        }
        let stream = peer.current?;
        let (_, Outbound::Multiplexed(shared)) = self.streams.get_mut(&stream)? else { return None };
        while shared.client.is_ready() {
            let (id, body) = peer.waiting.pop_first()?;
            let call = self.calls.open.get_mut(&id)?;
            let number = shared.client.request(io.now, &body, call.deadline.saturating_duration_since(io.now)).ok()?;
            shared.calls.insert(number, id);
            call.sent = Some((stream, Some(number)));
            self.due_streams.push(stream);
        }
        None
    }

    /// Opens a stream for each waiting request that there is room for.
    fn send_exchanges(&mut self, io: &mut Io<'_>, setup: &Setup, id: PeerId) -> Option<()> {
        let room = self.room(setup, self.peers.get(&id)?);
        let peer = self.peers.get_mut(&id)?;
        for _ in 0..room {
            let waiting = peer.waiting.first_entry()?;
            let (call, connection) = (self.calls.open.get_mut(waiting.key())?, io.connection_to(id)?);
            let stream = io.open((id, connection), &setup.protocol, setup.options.priority)?;
            let (call_id, body) = waiting.remove_entry();
            // Its length was checked, and its deadline is kept here.
            let requester = Requester::new(&setup.options.config, io.now, &body, Duration::MAX).ok()?;
            let requester = if setup.has_length_prefix { requester } else { requester.without_length_prefix() };
            self.streams.insert(stream, (id, Outbound::Exchange(Box::new(Exchange::new(call_id, requester)))));
            (call.sent, peer.streams) = (Some((stream, None)), peer.streams.saturating_add(1));
            self.due_streams.push(stream);
        }
        None
    }

    fn drive_stream(&mut self, io: &mut Io<'_>, stream: StreamId) {
        let Some((id, outbound)) = self.streams.get_mut(&stream) else { return };
        let (id, peer, calls) = (*id, self.peers.get_mut(id), &mut self.calls);
        let next = match outbound {
            _ if self.is_closed => Next::Release(Some(NO_ERROR)),
            Outbound::Multiplexed(shared) => {
                let is_current = peer.as_ref().is_some_and(|peer| peer.current == Some(stream));
                shared.drive(io, (id, stream), is_current, &mut |id, result| calls.finish(id, result))
            }
            // Merely giving up a finished stream would leave it waiting, and the peer would go on working.
            Outbound::Exchange(exchange) if !calls.open.contains_key(&exchange.id) => Next::Release(Some(NO_ERROR)),
            Outbound::Exchange(exchange) => {
                exchange.drive(io, (id, stream), &mut |id, result| calls.finish(id, result))
            }
        };
        let has_room = matches!(outbound, Outbound::Multiplexed(shared) if shared.client.is_ready());
        match next {
            Next::Wait => {}
            Next::Turn => self.due_streams.push(stream),
            Next::Release(reset) => {
                self.streams.remove(&stream);
                io.transport.release(stream, reset);
            }
        }
        let Some(peer) = peer else { return };
        let has_ended = matches!(next, Next::Release(_));
        if !peer.waiting.is_empty() && (has_ended || (has_room && peer.current == Some(stream))) {
            self.due_peers.push(id);
        }
        if has_ended {
            peer.current.take_if(|current| *current == stream);
            peer.streams = peer.streams.saturating_sub(1);
            self.forget_if_idle(id);
        }
    }

    fn expire(&mut self, io: &mut Io<'_>, id: OutboundId) {
        // The response may have arrived without its stream having had a turn.
        if let Some((stream, _)) = self.calls.open.get(&id).and_then(|call| call.sent) {
            self.drive_stream(io, stream);
        }
        let Some(Call { peer, sent, .. }) = self.calls.open.get(&id).copied() else { return };
        let error = match io.transport.status(&peer) {
            Status::Absent | Status::Connecting if sent.is_none() => RequestError::NotConnected { peer },
            _ => RequestError::TimedOut { peer },
        };
        self.cancel(id);
        self.calls.responses.push_back(Event::Response { id, result: Err(error) });
    }

    fn forget_if_idle(&mut self, id: PeerId) {
        if self.peers.get(&id).is_some_and(|peer| peer.waiting.is_empty() && peer.streams == 0) {
            self.peers.remove(&id);
        }
    }
}
