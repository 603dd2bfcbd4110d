//! The application handshake, on a stream of its own or in a protocol of the application, and the protocols served
//! before it is done.

use core::mem;

use bytes::Bytes;

use super::{
    CloseReason, Config, Connection, Event, HandshakeError, HandshakeRefusal, RefuseReason, Timer, codes,
    event::Wake,
    negotiation::{BASIC, Negotiation},
    phase::Phase,
    streams::{HandshakeProgress, Stage, Streams},
};
use crate::{
    Instant, ProtocolId, ProtocolSet, Role,
    channel::handshake::{self, CommandError, Handshake, Party, Rejection},
    yamux::{self, StreamId},
};

/// State of a connection's application handshake.
#[derive(Debug)]
pub(super) struct ApplicationHandshake {
    pub(super) progress: HandshakeProgress,
    /// The application's own protocol, if the handshake uses one.
    own: Option<ProtocolId>,
    machine: Handshake,
    /// Armed while `handshake_recv` has nothing to return.
    readable: Wake,
    /// Protocols that the application serves once the handshake is done.
    wanted: ProtocolSet,
    /// Protocols passed to `prepare`, served in addition to [`BASIC`].
    prepared: Option<ProtocolSet>,
}

/// A change that affects the connection.
enum HandshakeStep {
    Ready(Option<StreamId>),
    Over(CloseReason),
}

impl ApplicationHandshake {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            progress: HandshakeProgress::default(),
            own: config.own_handshake.as_ref().map(|own| own.protocol.clone()),
            machine: Handshake::new(),
            readable: Wake::Armed,
            wanted: config.protocols.clone(),
            prepared: None,
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        self.progress.stage == Stage::Ready
    }

    /// Protocols that inbound streams can negotiate now.
    pub(super) fn served(&self) -> ProtocolSet {
        let now = self.wanted.iter().filter(|protocol| self.is_ready() || BASIC.contains(protocol));
        now.cloned().chain([self.own.clone().unwrap_or(handshake::PROTOCOL)]).collect()
    }

    /// Replaces the protocols that the application serves, and returns those that are served now.
    pub(super) fn serve(&mut self, wanted: ProtocolSet) -> ProtocolSet {
        self.wanted = wanted;
        self.served()
    }

    /// Consumes [`Event::HandshakeReadable`] when its turn comes. Returns false if it is outdated.
    pub(super) fn take_event(&mut self) -> bool {
        self.readable.take()
    }

    pub(super) fn memory_used(&self) -> usize {
        size_of::<Self>().saturating_add(self.machine.memory_used())
    }

    /// Moves messages both ways until none is left or the connection is affected.
    fn advance(&mut self, streams: &mut Streams) -> Option<HandshakeStep> {
        if let Some(reason) = self.progress.refused.take() {
            return self.over(CloseReason::HandshakeRefused(HandshakeRefusal::Stream(reason)));
        }
        // Only the dialer opens the handshake stream, and before any stream that would have to wait for it.
        if self.own.is_none() && !self.progress.begun && self.progress.stage == Stage::Pending && streams.has_held() {
            return self.over(CloseReason::HandshakeRefused(HandshakeRefusal::Stream(RefuseReason::Unsupported)));
        }
        let id = self.progress.stream?;
        loop {
            self.transmit(streams, id);
            if self.machine.is_ready() && self.progress.stage == Stage::Pending {
                self.progress.stage = Stage::Ready;
                return Some(HandshakeStep::Ready(Some(id)));
            }
            if let Some(Rejection { by, code, .. }) = self.machine.rejection()
                && !self.machine.wants_transmit()
            {
                return self.over(CloseReason::HandshakeRejected { by: *by, code: *code });
            }
            match self.receive(streams, id) {
                Ok(true) => {}
                Ok(false) => return None,
                Err(refusal) => {
                    self.progress.stream = None;
                    return match self.progress.stage {
                        // After the handshake, an error costs only its stream, not the connection.
                        Stage::Ready | Stage::Over => None,
                        Stage::Pending => self.over(CloseReason::HandshakeRefused(refusal)),
                    };
                }
            }
        }
    }

    fn over(&mut self, reason: CloseReason) -> Option<HandshakeStep> {
        let was = mem::replace(&mut self.progress.stage, Stage::Over);
        (was != Stage::Over).then_some(HandshakeStep::Over(reason))
    }

    fn transmit(&mut self, streams: &mut Streams, id: StreamId) {
        let Some((session, entry)) = streams.internal(id) else { return };
        while self.machine.wants_transmit() && entry.is_writable_state() {
            match session.write(id, self.machine.peek_transmit()) {
                Ok(count) => self.machine.transmitted(count),
                // Reading returns the cause.
                Err(_) => return,
            }
        }
    }

    /// Processes received data. Returns true if there may be more. After an error the stream no longer exists.
    fn receive(&mut self, streams: &mut Streams, id: StreamId) -> Result<bool, HandshakeRefusal> {
        let Some((session, entry)) = streams.internal(id) else {
            return Err(HandshakeRefusal::Stream(RefuseReason::Reset(codes::stream::NO_ERROR)));
        };
        if !entry.is_agreed() {
            return Ok(false);
        }
        let lost = match session.peek(id) {
            Err(yamux::ReadError::Blocked) => return Ok(false),
            Err(yamux::ReadError::Reset(code)) => RefuseReason::Reset(code),
            Err(yamux::ReadError::ResourceLimit) => RefuseReason::ResourceLimit,
            Err(yamux::ReadError::Unknown) => RefuseReason::Reset(codes::stream::NO_ERROR),
            Ok(data) => {
                let is_end = data.is_empty();
                let taken = if is_end { self.machine.handle_eof().map(|()| 0) } else { self.machine.handle_recv(data) };
                match taken {
                    Ok(0) if is_end && self.is_ready() => {
                        streams.release_internal(id);
                        self.progress.stream = None;
                        return Ok(false);
                    }
                    Ok(count) => {
                        session.consume(id, count);
                        return Ok(count > 0);
                    }
                    Err(error) => {
                        streams.reset_internal(id, codes::stream::PROTOCOL_VIOLATION);
                        return Err(HandshakeRefusal::Protocol(error));
                    }
                }
            }
        };
        streams.release_internal(id);
        Err(HandshakeRefusal::Stream(lost))
    }

    /// Whether messages have arrived and the application waits for them.
    fn wakes(&mut self) -> bool {
        self.machine.waiting() > 0 && self.readable.wake()
    }
}

impl Connection {
    /// Sends a message of the application handshake, at most [`MAX_MESSAGE_LEN`](handshake::MAX_MESSAGE_LEN) bytes.
    ///
    /// Possible from [`Event::Open`] to [`finalize`](Self::finalize), at most
    /// [`MAX_MESSAGES`](handshake::MAX_MESSAGES) times.
    ///
    /// # Errors
    /// See [`HandshakeError`]. The state is unchanged.
    pub fn handshake_send(&mut self, now: Instant, message: &[u8]) -> Result<(), HandshakeError> {
        self.command_handshake(now, |machine| machine.send(message))
    }

    /// Returns the next message of the peer's application handshake. After `None`, [`Event::HandshakeReadable`]
    /// announces the next one.
    ///
    /// Only a few messages are queued here, the rest in the window of the stream. The peer's decision is therefore
    /// noticed only once the messages before it were taken. Messages that have arrived can also be taken after the
    /// connection has closed.
    pub fn handshake_recv(&mut self) -> Option<Bytes> {
        let handshake = self.handshake.as_deref_mut()?;
        let message = handshake.machine.recv();
        if message.is_none() {
            handshake.readable.arm();
        }
        self.drive_handshake();
        message
    }

    /// Sets the protocols that are served once the handshake is done.
    ///
    /// They replace those of the configuration or of [`serve`](Self::serve), except for ping and identify, which stay
    /// served if they are now. The last call before [`Event::Ready`] counts; it can come before [`Event::Open`].
    ///
    /// # Errors
    /// The handshake is automatic, done or rejected, or the connection has ended. The state is unchanged.
    pub fn prepare(&mut self, now: Instant, protocols: ProtocolSet) -> Result<(), HandshakeError> {
        self.advance(now);
        let lost = self.lost();
        let handshake = self.handshake.as_deref_mut().ok_or(HandshakeError::Automatic)?;
        match lost {
            Some(reason) => Err(HandshakeError::ConnectionLost(reason)),
            None if handshake.progress.stage != Stage::Pending => Err(CommandError::Over.into()),
            None => {
                handshake.prepared = Some(protocols);
                Ok(())
            }
        }
    }

    /// Accepts the peer. [`Event::Ready`] follows once the peer has done the same.
    ///
    /// In a [protocol of the application](super::OwnHandshake), it follows at once.
    ///
    /// # Errors
    /// See [`HandshakeError`]. The state is unchanged.
    pub fn finalize(&mut self, now: Instant) -> Result<(), HandshakeError> {
        self.advance(now);
        if self.config.own_handshake.is_some() {
            self.pending_own_handshake()?.progress.stage = Stage::Ready;
            self.become_ready(None);
            return Ok(());
        }
        self.command_handshake(now, Handshake::finalize)
    }

    /// Rejects the peer with a `code`, whose meaning the applications define, and a `reason` for humans.
    ///
    /// The reason is at most [`MAX_REASON_LEN`](handshake::MAX_REASON_LEN) bytes long. The connection closes
    /// gracefully with [`GATED`](codes::connection::GATED), once the peer has been told or the drain timeout has
    /// passed. In a [protocol of the application](super::OwnHandshake), the peer receives only
    /// [`GATED`](codes::connection::GATED): send anything more on a stream before.
    ///
    /// # Errors
    /// See [`HandshakeError`]; a handshake that is done can no longer be rejected. The state is unchanged.
    pub fn reject(&mut self, now: Instant, code: u8, reason: &str) -> Result<(), HandshakeError> {
        self.advance(now);
        if self.config.own_handshake.is_some() {
            self.pending_own_handshake()?.progress.stage = Stage::Over;
            self.fail_handshake(CloseReason::HandshakeRejected { by: Party::Local, code });
            return Ok(());
        }
        self.pending_handshake()?.reject(code, reason)?;
        self.record_reason(CloseReason::HandshakeRejected { by: Party::Local, code });
        self.timers.stop(Timer::Handshake);
        self.timers.set(Timer::Drain, self.now.saturating_add(self.config.drain_timeout));
        self.drive_handshake();
        Ok(())
    }

    /// The rejection of the application handshake: by which end, and why.
    pub fn rejection(&self) -> Option<&Rejection> {
        self.handshake.as_ref()?.machine.rejection()
    }

    /// True from [`Event::Ready`] until the connection is closing.
    pub fn is_ready(&self) -> bool {
        self.is_open() && self.handshake.as_ref().is_none_or(|handshake| handshake.is_ready())
    }

    /// Whether the handshake allows streams of these protocols now.
    pub(super) fn may_open(&self, protocols: &[ProtocolId]) -> bool {
        self.handshake.as_ref().is_none_or(|handshake| {
            let is_early = |protocol| BASIC.contains(protocol) || handshake.own.as_ref() == Some(protocol);
            handshake.is_ready() || protocols.iter().all(is_early)
        })
    }

    /// The application's own handshake protocol, if it uses one.
    pub fn own_handshake_protocol(&self) -> Option<&ProtocolId> {
        self.config.own_handshake.as_ref().map(|own| &own.protocol)
    }

    /// Starts the handshake when the connection opens.
    pub(super) fn begin_handshake(&mut self) {
        let Some(timeout) = self.config.handshake_timeout() else { return self.events.push(Event::Ready) };
        self.timers.set(Timer::Handshake, self.now.saturating_add(timeout));
        if self.role == Role::Listener || self.config.own_handshake.is_some() {
            return;
        }
        let opened = match (self.open_parts(), Negotiation::of_outbound_stream(&[handshake::PROTOCOL])) {
            (Some((streams, mut cx)), Ok(negotiation)) => streams.open_internal(negotiation, &mut cx).ok(),
            _ => None,
        };
        if let Some(handshake) = &mut self.handshake {
            handshake.progress.stream = opened;
            handshake.progress.begun = true;
        }
    }

    /// Takes all input of the handshake that arrived before the connection ended.
    pub(super) fn finish_handshake_input(&mut self) {
        if let Some(handshake) = &mut self.handshake {
            handshake.machine.take_all();
        }
    }

    /// Drops the output of the handshake after the streams have ended, as it would only take up memory.
    pub(super) fn end_handshake(&mut self) {
        if let Some(handshake) = &mut self.handshake {
            handshake.machine.abandon();
        }
    }

    /// Continues the handshake after anything that may have changed its state.
    ///
    /// Only here is it completed or failed, and its deadline stopped, so exactly one of the two wins: if completion is
    /// processed before the timer, it counts, even if it is late.
    pub(super) fn drive_handshake(&mut self) {
        loop {
            let (Phase::Open(streams), Some(handshake)) = (&mut self.phase, &mut self.handshake) else { return };
            if streams.draining.is_some() {
                return;
            }
            let step = handshake.advance(streams);
            if handshake.wakes() {
                self.events.push(Event::HandshakeReadable);
            }
            match step {
                None => return,
                Some(HandshakeStep::Ready(id)) => self.become_ready(id),
                Some(HandshakeStep::Over(reason)) => return self.fail_handshake(reason),
            }
        }
    }

    /// Completes the handshake: both ends have accepted each other on the stream `id`, or this end has in a protocol
    /// of the application.
    fn become_ready(&mut self, id: Option<StreamId>) {
        self.timers.stop(Timer::Handshake);
        if let Some(handshake) = &mut self.handshake {
            if let Some(prepared) = handshake.prepared.take() {
                let basic = handshake.wanted.iter().filter(|protocol| BASIC.contains(protocol));
                handshake.wanted = basic.chain(prepared.iter()).cloned().collect();
            }
            self.served = handshake.served();
        }

        self.events.push(Event::Ready);
        if let Some((streams, mut cx)) = self.open_parts() {
            if let Some(id) = id {
                streams.finish_internal(id, &cx);
            }
            streams.release_held(&mut cx);
            streams.wake_open(cx.events);
        }
    }

    /// Ends the connection because the handshake failed. Queued output, such as the Reject or the reset of the stream,
    /// is sent first.
    pub(super) fn fail_handshake(&mut self, reason: CloseReason) {
        self.record_reason(reason);
        self.drain(codes::connection::GATED);
    }

    fn command_handshake(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut Handshake) -> Result<(), CommandError>,
    ) -> Result<(), HandshakeError> {
        self.advance(now);
        command(self.pending_handshake()?)?;
        self.drive_handshake();
        Ok(())
    }

    /// Returns the handshake's messages if the application can still take part in it.
    fn pending_handshake(&mut self) -> Result<&mut Handshake, HandshakeError> {
        let handshake = self.open_handshake()?;
        if handshake.own.is_some() { Err(HandshakeError::OwnProtocol) } else { Ok(&mut handshake.machine) }
    }

    /// Returns the handshake in a protocol of the application if its verdict is still open.
    fn pending_own_handshake(&mut self) -> Result<&mut ApplicationHandshake, HandshakeError> {
        let handshake = self.open_handshake()?;
        if handshake.progress.stage == Stage::Pending { Ok(handshake) } else { Err(CommandError::Over.into()) }
    }

    fn open_handshake(&mut self) -> Result<&mut ApplicationHandshake, HandshakeError> {
        let lost = self.lost();
        let is_closing = !self.is_open();
        let handshake = self.handshake.as_deref_mut().ok_or(HandshakeError::Automatic)?;
        match (&self.phase, lost) {
            (_, Some(reason)) => Err(HandshakeError::ConnectionLost(reason)),
            (Phase::Open(_), None) if is_closing => Err(HandshakeError::Closing),
            (Phase::Open(_), None) => Ok(handshake),
            _ => Err(HandshakeError::NotOpen),
        }
    }
}
