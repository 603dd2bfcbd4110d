//! One side of a dialogue in a swarm: its end of the stream, and the steps on it.

use alloc::{collections::VecDeque, vec::Vec};
use core::task::{Poll, ready};

use bytes::Bytes;

use super::network::{Due, Network};
use crate::{
    PeerId, ProtocolId,
    machine::{Dialogue, DialogueId, Failure, Step},
    yamux::INITIAL_WINDOW,
};

pub(super) enum Frame {
    Propose(Vec<ProtocolId>),
    Agree(ProtocolId),
    Message(Bytes),
    /// Returns the part of the window that a message took.
    Credit(usize),
    Finish,
    Fail(Failure),
}

pub(super) struct Side {
    pub(super) node: usize,
    pub(super) peer: PeerId,
    /// Whether the machine has been told the protocol.
    pub(super) is_negotiated: bool,
    /// The frames of the current turn.
    pub(super) unsent: Vec<Frame>,
    /// The frames of each packet that is on its way here.
    pub(super) in_transit: VecDeque<Vec<Frame>>,
    max_len: usize,
    stream: Stream,
}

#[derive(Default)]
struct Stream {
    received: VecDeque<Bytes>,
    /// Bytes that the peer has yet to read, plus 1 for each message. Steps pause at one window.
    unread: usize,
    is_finished: bool,
    has_peer_finished: bool,
    failure: Option<Failure>,
    /// Whether the machine has asked for a handover, which waits for the protocol.
    hands_over: bool,
}

impl Stream {
    fn poll_lost<T>(&self) -> Poll<Result<T, Failure>> {
        self.failure.map_or(Poll::Pending, |failure| Poll::Ready(Err(failure)))
    }

    fn poll_message(&mut self) -> Poll<Result<Bytes, Failure>> {
        match self.received.pop_front() {
            None if !self.has_peer_finished => self.poll_lost(),
            message => Poll::Ready(message.ok_or(Failure::Closed)),
        }
    }
}

impl Side {
    pub(super) fn new(node: usize, peer: PeerId, max_len: usize) -> Self {
        let (unsent, in_transit, stream) = Default::default();
        Self { node, peer, is_negotiated: false, unsent, in_transit, max_len, stream }
    }

    pub(super) fn handle_frame(
        &mut self,
        net: &mut Network,
        machine: &mut impl Dialogue,
        id: DialogueId,
        frame: Frame,
    ) {
        match frame {
            Frame::Propose(protocols) => {
                let Some(protocol) = protocols.into_iter().find(|protocol| machine.served().contains(protocol)) else {
                    self.stream.failure = Some(Failure::Unsupported);
                    return;
                };
                self.is_negotiated = true;
                net.schedule(machine.limits().inbound_timeout, Due::Deadline(id.0));
                machine.handle_inbound(net.now, id, &self.peer, &protocol);
                self.unsent.push(Frame::Agree(protocol));
            }
            Frame::Agree(protocol) => {
                self.is_negotiated = true;
                machine.handle_negotiated(net.now, id, &protocol);
            }
            Frame::Message(message) => self.stream.received.push_back(message),
            Frame::Credit(len) => self.stream.unread -= len,
            Frame::Finish => self.stream.has_peer_finished = true,
            Frame::Fail(failure) => self.stream.failure = Some(failure),
        }
    }

    /// Resets the stream, which loses the frames of the current turn, except for the agreement.
    pub(super) fn reset(&mut self) {
        self.unsent.retain(|frame| matches!(frame, Frame::Agree(_)));
        self.unsent.push(Frame::Fail(self.stream.failure.unwrap_or(Failure::Reset)));
    }

    /// Takes one turn. Ready once the dialogue has ended.
    pub(super) fn advance(
        &mut self,
        net: &mut Network,
        machine: &mut impl Dialogue,
        id: DialogueId,
    ) -> Poll<Result<(), Failure>> {
        let last = ready!(self.poll_last_step(net, machine, id));
        match last {
            Ok(Step::HandOver) => {}
            Ok(Step::Close) | Err(Failure::Closed) => self.unsent.push(Frame::Finish),
            _ => self.reset(),
        }
        Poll::Ready(last.map(drop))
    }

    /// Carries out steps until one has to wait, fails or ends the dialogue.
    fn poll_last_step(
        &mut self,
        net: &mut Network,
        machine: &mut impl Dialogue,
        id: DialogueId,
    ) -> Poll<Result<Step, Failure>> {
        let (node, stream) = (self.node, &mut self.stream);
        // With one protocol, the first message leaves with the proposal.
        if !self.is_negotiated && (stream.failure.is_some() || machine.protocols().len() > 1) {
            return stream.poll_lost();
        }
        while stream.unread < INITIAL_WINDOW as usize {
            let step = if stream.hands_over { Step::HandOver } else { machine.poll_step(net.now, id) };
            stream.hands_over = step == Step::HandOver;
            match step {
                Step::HandOver if !self.is_negotiated => return Poll::Pending,
                Step::Receive => {
                    let message = ready!(stream.poll_message())?;
                    self.unsent.push(Frame::Credit(message.len() + 1));
                    net.delivered += 1;
                    assert!(message.len() <= self.max_len, "node {node} got a message that is too long");
                    assert!(machine.handle_message(net.now, id, message).is_ok(), "node {node} reports a violation");
                }
                Step::Send(_) if stream.is_finished || stream.failure.is_some() => {
                    return Poll::Ready(Err(Failure::Reset));
                }
                Step::Send(message) => {
                    stream.unread += message.len() + 1;
                    self.unsent.push(Frame::Message(message));
                }
                // A stream that both sides have finished cannot be reset.
                Step::Wait if stream.is_finished && stream.has_peer_finished => return Poll::Pending,
                Step::Wait => break,
                Step::Finish => {
                    stream.is_finished = true;
                    self.unsent.push(Frame::Finish);
                }
                Step::Close | Step::Reset | Step::HandOver => return Poll::Ready(Ok(step)),
            }
        }
        stream.poll_lost()
    }
}
