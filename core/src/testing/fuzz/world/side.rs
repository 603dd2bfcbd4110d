//! One real machine on a scripted node.

use alloc::{format, vec::Vec};
use core::mem;

use super::{cause::Cause, log::Log, subject::Subject};
use crate::{
    ConnectionId, Instant, ProtocolId,
    machine::{Failure, Status},
    stream_id::StreamId,
    testing::fuzz::scripted_node::{ScriptedNode, ScriptedStream, peer_of},
    varint,
};

/// Rounds without input after which a machine counts as spinning.
const MAX_ROUNDS: usize = 10_000;
/// Further rounds for a periodic timer that catches up after a jump of the clock.
const MAX_CATCH_UP: usize = 1_000_000;
/// What a message, an event or a new stream counts towards the limit on output, at least.
pub(super) const MIN_COST: usize = 256;

pub(crate) struct Side<'a> {
    pub(crate) subject: &'a mut dyn Subject,
    pub(crate) node: ScriptedNode,
    /// For the report of a broken rule.
    name: &'static str,
}

/// What a peer has read from one stream.
pub(super) struct Output {
    pub(super) stream: StreamId,
    pub(super) messages: Vec<Vec<u8>>,
    pub(super) end: Option<Failure>,
    pub(super) cost: usize,
}

impl<'a> Side<'a> {
    pub(super) fn new(subject: &'a mut dyn Subject, name: &'static str) -> Self {
        Self { subject, node: ScriptedNode::new(), name }
    }

    /// Drives the carrier until it rests.
    pub(super) fn settle(&mut self, now: Instant, log: &Log) {
        let (mut rounds, mut catch_up, mut deadline) = (0, 0, self.subject.deadline());
        while self.subject.drive(now, &mut self.node) {
            let earlier = mem::replace(&mut deadline, self.subject.deadline());
            *(if earlier.is_some() && deadline > earlier { &mut catch_up } else { &mut rounds }) += 1;
            let reason = match self.subject.endless_poll() {
                Some(method) => format!("{method} never returns None"),
                None if rounds < MAX_ROUNDS && catch_up < MAX_CATCH_UP => continue,
                None if deadline.is_some_and(|deadline| deadline <= now) => "its deadline stays in the past".into(),
                None => "it retries without waiting, or takes steps that change nothing".into(),
            };
            log.add_work(MAX_ROUNDS);
            Cause::broken(&format!("{} never rests", self.name), reason);
        }
        log.add_work(1 + rounds + catch_up);
        assert!(self.subject.poll_timeout().is_none_or(|deadline| deadline > now), "a deadline was missed");
    }

    /// Ends the streams of a peer, without telling the carrier about the peer itself.
    pub(super) fn cut(&mut self, peer: usize) {
        for (id, stream) in self.node.streams.iter_mut().filter(|(id, _)| peer_of(id.connection) == peer) {
            stream.end.get_or_insert(Failure::Disconnected);
            self.subject.handle_ready(*id);
        }
    }

    /// Replaces the connection of a peer.
    pub(super) fn connect(&mut self, peer: usize, connection: Option<ConnectionId>) {
        self.cut(peer);
        self.node.status[peer] =
            connection.map_or(Status::Absent, |connection| Status::Established { connection, has_duplicate: false });
        self.subject.handle_identified(self.node.id(peer));
    }

    /// A peer opens a stream. `None` if the machine serves no protocol, or the node has too many streams.
    pub(super) fn open(&mut self, connection: ConnectionId, protocol: usize) -> Option<StreamId> {
        let protocol = choose(protocol, self.subject.served())?;
        let stream = self.node.add_stream(connection, Some(protocol))?;
        self.node.stream(stream).is_awaited = true;
        self.subject.handle_accepted(self.node.id(peer_of(connection)), stream);
        Some(stream)
    }

    /// The open streams on the connection of a peer from which the carrier would read a message.
    pub(crate) fn awaited(&self, peer: usize, is_outbound: bool) -> impl DoubleEndedIterator<Item = StreamId> {
        let connection = self.node.connection(peer);
        let fits = move |stream: &ScriptedStream| stream.is_awaited && stream.proposals.is_empty() != is_outbound;
        let open =
            self.node.streams.iter().filter(move |(id, it)| Some(id.connection) == connection && it.end.is_none());
        open.filter(move |(_, stream)| fits(stream)).map(|(id, _)| *id)
    }

    /// Frames a message and adds it to the input of a stream, if that is still open.
    pub(super) fn deliver(&mut self, id: StreamId, message: &[u8]) {
        let Some(stream) = self.node.streams.get_mut(&id).filter(|stream| stream.end.is_none()) else { return };
        if self.subject.has_length_prefix() {
            stream.input.extend_from_slice(varint::encode(message.len() as u64, &mut [0; varint::MAX_LEN]));
        } else {
            stream.end = Some(Failure::Closed);
        }
        stream.input.extend_from_slice(message);
        self.subject.handle_ready(id);
    }

    /// Ends the input of a stream. A reset can follow a finish.
    pub(super) fn end(&mut self, id: StreamId, how: Failure) {
        let Some(stream) = self.node.streams.get_mut(&id) else { return };
        if stream.end.is_none_or(|end| end == Failure::Closed) {
            stream.end = Some(how);
            self.subject.handle_ready(id);
        }
    }

    /// Passes each new proposal to `answer`. Returns the number that were accepted or refused.
    pub(super) fn negotiate(
        &mut self,
        mut answer: impl FnMut(StreamId, &[ProtocolId]) -> Option<Result<ProtocolId, Failure>>,
    ) -> usize {
        let released = self.node.released.iter_mut().map(|(id, stream)| (&*id, stream));
        let mut count = 0;
        for (id, stream) in self.node.streams.iter_mut().chain(released) {
            match (stream.protocol.is_none() && stream.end.is_none()).then(|| answer(*id, &stream.proposals)).flatten()
            {
                Some(Ok(protocol)) => stream.protocol = Some(protocol),
                Some(Err(failure)) => stream.end = Some(failure),
                None => continue,
            }
            self.subject.handle_ready(*id);
            count += 1;
        }
        count
    }

    /// Reads the streams that the carrier has released, and those that `is_read` selects.
    pub(super) fn read(&mut self, splits: bool, is_read: impl Fn(StreamId) -> bool) -> Vec<Output> {
        let has_prefix = splits.then(|| self.subject.has_length_prefix());
        let released = self.node.released.drain(..);
        let mut all: Vec<_> = released.filter_map(|(id, mut stream)| read(id, &mut stream, has_prefix)).collect();
        for (id, stream) in self.node.streams.iter_mut().filter(|(id, _)| is_read(**id)) {
            all.extend(read(*id, stream, has_prefix).inspect(|_| self.subject.handle_ready(*id)));
        }
        all
    }

    pub(super) fn stop(&mut self, now: Instant) {
        self.subject.stop(now, &mut self.node);
        self.subject.take_events(now, &mut self.node);
        assert!(self.node.streams.is_empty(), "the carrier has leaked a stream");
    }
}

/// Takes the output of a stream. Without `has_prefix` it is only counted.
fn read(id: StreamId, stream: &mut ScriptedStream, has_prefix: Option<bool>) -> Option<Output> {
    if stream.protocol.is_none() || stream.output.is_empty() && stream.seen_end == stream.output_end {
        return None;
    }
    let (len, mut messages) = (stream.output.len(), Vec::new());
    let earlier_end = mem::replace(&mut stream.seen_end, stream.output_end);
    stream.partial.append(&mut stream.output);
    match has_prefix {
        None => stream.partial.clear(),
        Some(false) if earlier_end.is_none() && stream.output_end == Some(Failure::Closed) => {
            messages.extend(Some(mem::take(&mut stream.partial)).filter(|message| !message.is_empty()));
        }
        Some(false) => {}
        Some(true) => {
            let mut rest = &stream.partial[..];
            while let Ok(Some((len, prefix))) = varint::decode(rest, u32::MAX.into())
                && let Some((message, after)) = rest[prefix..].split_at_checked(len as usize)
            {
                messages.push(message.to_vec());
                rest = after;
            }
            stream.partial.drain(..stream.partial.len() - rest.len());
        }
    }
    let cost = len.max(MIN_COST * messages.len().max(1));
    Some(Output { stream: id, messages, end: stream.output_end.filter(|_| earlier_end != stream.output_end), cost })
}

pub(super) fn choose(index: usize, protocols: &[ProtocolId]) -> Option<ProtocolId> {
    protocols.get(index % protocols.len().max(1)).cloned()
}
