//! One connection of quinn, behind the interface that core asks for.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use quinn_proto::{
    ConnectionError, ConnectionHandle, Dir, EndpointEvent, Side, StreamEvent, StreamId, TransportErrorCode, VarInt,
};
use septa_core::{
    Instant,
    connection::{CloseReason, Priority, ProtocolError, codes},
    quic::{self, Datagrams, Event, MAX_DATAGRAM_LEN, Path, Read, Status},
    tls::Alert,
    yamux::{self, Receipt},
};

use crate::{
    close_summary::CloseSummary, congestion::Congestion, endpoint::Shared, handshake::Starter, migration::Migration,
    reassembly::Reassembly, send_window::SendWindow, source::Source, stream_credit::StreamCredit,
};

/// The reason of a close that may have lost data. It tells the peer what a reset of TCP would.
const ABORTED: &[u8] = b"aborted";
/// The most datagrams in one batch, which is also the limit of Linux for GSO.
const MAX_SEGMENTS: usize = 64;

pub(crate) struct Connection {
    shared: Arc<Shared>,
    /// `None` once the endpoint has forgotten it, and can give the handle to another.
    handle: Option<ConnectionHandle>,
    quinn: quinn_proto::Connection,
    starter: Arc<Starter>,
    congestion: Arc<Congestion>,
    /// Acknowledgements that were received before the last ping.
    acks_at_ping: Option<u64>,
    /// Whether the next packet repeats a ping. A probe passes a full congestion window (RFC 9002, section 7.5).
    is_probe_due: bool,
    send_window: SendWindow,
    reassembly: Reassembly,
    /// Whether it counts among the handshakes whose address may be forged.
    is_unproven: bool,
    migration: Migration,
    /// `None` if the IP is fixed: by the socket, or because the peer has dialed it.
    source: Option<Source>,
    /// See [`Path::challenges`].
    challenges: u64,
    stream_credit: StreamCredit,
    /// quinn needs `&mut` to tell it.
    deadline: Option<Instant>,
    /// No deadline is earlier.
    earliest: Instant,
    /// Whether waiting after the close is useless: the peer has closed, too, or has never been heard.
    is_alone: bool,
    remote_close: Option<Box<CloseSummary>>,
}

impl Connection {
    pub(crate) fn new(
        shared: Arc<Shared>,
        handle: ConnectionHandle,
        mut quinn: quinn_proto::Connection,
        (starter, congestion): (Arc<Starter>, Arc<Congestion>),
        is_unproven: bool,
        config: &yamux::Config,
    ) -> Self {
        let send_window = SendWindow::new(shared.margins_held.clone(), config);
        let migration = Migration::new(quinn.remote_address());
        let source = (quinn.side().is_client() && shared.socket.ip().is_unspecified()).then(Source::default);
        let stream_credit = StreamCredit::new(&mut quinn);
        Self {
            shared,
            handle: Some(handle),
            quinn,
            starter,
            congestion,
            acks_at_ping: None,
            is_probe_due: false,
            send_window,
            reassembly: Reassembly::new(),
            is_unproven,
            migration,
            source,
            challenges: 0,
            stream_credit,
            deadline: None,
            earliest: Instant::EPOCH,
            is_alone: false,
            remote_close: None,
        }
    }

    fn close_with(&mut self, now: Instant, code: u32, reason: Bytes) {
        // A peer that has never acknowledged anything may not exist.
        self.is_alone |= self.quinn.stats().frame_rx.acks == 0;
        self.quinn.close(self.shared.clock.to_std(now), code.into(), reason);
        self.settle();
    }

    /// Follows every call that can concern the endpoint or the timers.
    fn settle(&mut self) {
        // A closed connection sends no more than a packet for each that it receives.
        self.congestion.set_lifted(self.quinn.is_closed());
        while let Some((handle, event)) = self.handle.zip(self.quinn.poll_endpoint_events()) {
            if event.is_drained() {
                self.leave();
            } else {
                let response = self.shared.lock().quinn.handle_event(handle, event);
                response.into_iter().for_each(|response| self.quinn.handle_event(response));
            }
        }
        self.deadline = self.quinn.poll_timeout().map(|at| self.shared.clock.to_core(at).max(self.earliest));
    }

    /// Makes the endpoint forget it. Further packets of the peer then get a stateless reset.
    fn leave(&mut self) {
        if let Some(handle) = self.handle.take() {
            let mut state = self.shared.lock();
            state.routes.remove(handle);
            state.quinn.handle_event(handle, EndpointEvent::drained());
        }
    }

    fn secured(&mut self) -> Event {
        if std::mem::take(&mut self.is_unproven) {
            self.shared.lock().unproven.prove(self.quinn.remote_address().ip());
        }
        let secured = self.quinn.crypto_session().peer_identity().and_then(|it| it.downcast().ok());
        secured.map_or_else(|| Event::Ended(broken("the handshake has ended without an authenticated peer")), |it| *it)
    }
}

impl quic::Connection for Connection {
    fn handle_datagrams(&mut self, _: Instant) -> usize {
        let Some(queue) = self.handle.map(|handle| self.shared.lock().routes.take(handle)).filter(|it| it.len > 0)
        else {
            return 0;
        };

        for datagram in queue.datagrams {
            let Some(datagram) = self.migration.filter(&self.quinn, datagram) else { continue };
            match &mut self.source {
                Some(source) => source.receive(&mut self.quinn, datagram),
                None => self.quinn.handle_event(datagram.event),
            }
        }
        if self.quinn.side().is_client() {
            self.challenges = self.quinn.stats().frame_rx.path_challenge;
        }
        if let Some(source) = &mut self.source {
            source.after_receive(&self.quinn);
        }

        self.send_window.handle_delivered(&mut self.quinn, self.congestion.take_delivered());
        self.is_alone |= self.quinn.is_closed() && self.quinn.stats().frame_rx.connection_close > 0;
        self.settle();
        queue.len
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.quinn.handle_timeout(self.shared.clock.to_std(now));
        // With a tiny round-trip time, quinn's pacer asks for the same instant again. A simulated clock would stand still.
        self.earliest = now.saturating_add(Duration::from_micros(1));
        self.settle();
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<Datagrams> {
        let mut segments @ 1.. = (out.len() / MAX_DATAGRAM_LEN).min(MAX_SEGMENTS) else { return None };
        if let Some(source) = &mut self.source
            && let Some(copy) = source.poll_copy(out)
        {
            return Some(copy);
        }

        if std::mem::take(&mut self.is_probe_due) {
            self.congestion.set_lifted(true);
            segments = 1;
        }

        self.stream_credit.grant(&mut self.quinn);
        let sent_before = self.migration.before_transmit(&self.quinn);
        self.reassembly.apply_window(&mut self.quinn);
        let mut buffer = self.shared.take_buffer();
        // During a validation, each datagram is counted.
        let segments = if sent_before.is_some() { 1 } else { segments };
        let mut transmit = self.quinn.poll_transmit(self.shared.clock.to_std(now), segments, &mut buffer);
        if let Some(before) = &sent_before {
            self.migration.after_transmit(&self.quinn, before);
            if let Some(sent) = &transmit
                && !self.migration.admit_output(now, sent.destination.ip())
            {
                transmit = None;
            }
        }
        self.settle();

        let mut datagrams = transmit.and_then(|transmit| {
            out.get_mut(..transmit.size)?.copy_from_slice(buffer.get(..transmit.size)?);
            Some(self.shared.describe(&transmit))
        });
        self.shared.put_buffer(buffer);
        if let (Some(source), Some(datagrams)) = (&mut self.source, &mut datagrams) {
            source.send(now, &self.quinn, datagrams, out);
        }
        datagrams
    }

    fn poll_event(&mut self) -> Option<Event> {
        loop {
            return Some(match self.quinn.poll()? {
                quinn_proto::Event::Connected => self.secured(),
                quinn_proto::Event::ConnectionLost { reason } => {
                    self.is_alone |= !matches!(reason, ConnectionError::TransportError(_));
                    self.remote_close = CloseSummary::of(&reason).map(Box::new);
                    Event::Ended(reason_of(reason, &self.starter))
                }
                quinn_proto::Event::Stream(event) => match event {
                    StreamEvent::Opened { .. } => Event::Incoming,
                    StreamEvent::Available { .. } => Event::MayOpen,
                    StreamEvent::Readable { id } => Event::Readable(id.into()),
                    StreamEvent::Writable { id } => Event::Writable(id.into()),
                    StreamEvent::Finished { id } => Event::Delivered(id.into()),
                    StreamEvent::Stopped { id, error_code } => Event::Stopped(id.into(), stream_code(error_code)),
                },
                _ => continue,
            });
        }
    }

    fn status(&self) -> Status {
        let frames = self.quinn.stats().frame_rx;
        Status {
            rtt: self.quinn.rtt(),
            acks_received: self.congestion.acks(),
            frames_received: frames.acks + frames.stream + frames.ping,
            has_stream_input: frames.stream > 0,
        }
    }

    fn path(&self) -> Path {
        let socket = self.shared.socket;
        let local_ip = self.source.as_ref().map_or(self.quinn.local_ip(), |source| source.ip);
        Path {
            local: SocketAddr::new(local_ip.unwrap_or(socket.ip()), socket.port()),
            remote: self.migration.validated,
            candidate: self.migration.candidate(),
            challenges: self.challenges,
        }
    }

    fn admit_ip(&mut self, ip: IpAddr, is_admitted: bool) {
        let held = self.migration.take(ip);
        if is_admitted {
            for datagram in held {
                self.quinn.handle_event(datagram.event);
            }
            self.settle();
        }
    }

    fn is_confirmed(&self) -> bool {
        self.quinn.stats().frame_rx.handshake_done > 0
    }

    fn ping(&mut self) {
        let acks = Some(self.congestion.acks());
        self.is_probe_due = self.acks_at_ping == acks;
        self.acks_at_ping = acks;
        self.quinn.ping();
    }

    fn close(&mut self, now: Instant, code: Option<u32>) {
        let (code, reason) = code.map_or((codes::connection::INTERNAL_ERROR, ABORTED), |code| (code, &[]));
        self.close_with(now, code, Bytes::from_static(reason));
    }

    fn close_after(&mut self, now: Instant, code: u32, last_stream: u32, receipts: &[Receipt]) {
        let summary = CloseSummary { last_stream, receipts: receipts.to_vec() };
        self.close_with(now, code, summary.encode().into());
    }

    fn last_stream_of_close(&self) -> Option<u32> {
        self.remote_close.as_ref().map(|close| close.last_stream)
    }

    fn receipts_of_close(&self) -> &[Receipt] {
        self.remote_close.as_ref().map_or(&[], |close| &close.receipts)
    }

    fn is_over(&self) -> bool {
        self.is_alone || self.quinn.is_drained()
    }

    fn leave(&mut self) {
        self.leave();
    }

    fn set_window(&mut self, len: usize) {
        self.reassembly.set_window(&mut self.quinn, len);
    }

    fn set_aside(&self) -> usize {
        self.reassembly.set_aside()
    }

    fn open(&mut self) -> Option<u64> {
        self.quinn.streams().open(Dir::Bi).map(u64::from)
    }

    fn accept(&mut self) -> Option<u64> {
        let id = self.quinn.streams().accept(Dir::Bi)?;
        self.stream_credit.handle_accepted();
        Some(id.into())
    }

    fn grant_stream(&mut self) {
        self.stream_credit.handle_freed();
    }

    fn read(&mut self, id: u64, max: usize, take: &mut dyn FnMut(&[u8])) -> Read {
        self.reassembly.read(&mut self.quinn, stream_id(id), max, take)
    }

    fn withhold(&mut self, id: u64, len: u32) {
        self.starter.withheld.set(id, len);
    }

    fn write(&mut self, id: u64, data: &mut Bytes) {
        self.send_window.write(&mut self.quinn, stream_id(id), data);
    }

    fn write_small(&mut self, id: u64, data: &mut Bytes) {
        self.write(id, data);
        if !data.is_empty() {
            self.send_window.write_beyond(&mut self.quinn, stream_id(id), data);
        }
    }

    fn finish(&mut self, id: u64) {
        let _ = self.quinn.send_stream(stream_id(id)).finish();
    }

    fn reset(&mut self, id: u64, code: u32) {
        let _ = self.quinn.send_stream(stream_id(id)).reset(code.into());
    }

    fn stop(&mut self, id: u64, code: u32) {
        let _ = self.quinn.recv_stream(stream_id(id)).stop(code.into());
        self.reassembly.forget(stream_id(id));
    }

    fn stopped(&mut self, id: u64) -> Option<u32> {
        self.quinn.send_stream(stream_id(id)).stopped().map_or(Some(0), |code| code.map(stream_code))
    }

    fn set_priority(&mut self, id: u64, priority: Priority) {
        let _ = self.quinn.send_stream(stream_id(id)).set_priority(priority as i32 - Priority::Normal as i32);
    }

    fn is_acknowledged(&mut self, unfinished: u64) -> bool {
        self.send_window.is_empty(&mut self.quinn, stream_id(unfinished))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.leave();
    }
}

fn stream_id(id: u64) -> StreamId {
    StreamId::new(if id & 1 == 0 { Side::Client } else { Side::Server }, Dir::Bi, id >> 2)
}

pub(crate) fn stream_code(code: VarInt) -> u32 {
    code.into_inner().try_into().unwrap_or(codes::stream::CODE_OUT_OF_RANGE)
}

fn broken(rule: &str) -> CloseReason {
    CloseReason::Protocol(ProtocolError::Quic(rule.to_owned()))
}

/// The peer's own words are left out, since they could be anything.
pub(crate) fn reason_of(error: ConnectionError, starter: &Starter) -> CloseReason {
    if let Some(failure) = starter.failure.get() {
        return CloseReason::Protocol(failure.clone().into());
    }
    match error {
        ConnectionError::ApplicationClosed(close) if close.reason == ABORTED => CloseReason::Io,
        ConnectionError::ApplicationClosed(close) => CloseReason::Remote {
            code: close.error_code.into_inner().try_into().unwrap_or(codes::connection::CODE_OUT_OF_RANGE),
        },
        ConnectionError::ConnectionClosed(close) => match (close.error_code, u64::from(close.error_code)) {
            (TransportErrorCode::CONNECTION_REFUSED, _) => CloseReason::DeniedByRemote,
            // An application's code is not sent during the handshake.
            (TransportErrorCode::NO_ERROR | TransportErrorCode::APPLICATION_ERROR, _) => CloseReason::Eof,
            (_, code @ 0x100..0x200) => CloseReason::Protocol(ProtocolError::Tls(Alert(code as u8).into())),
            (code, _) => CloseReason::Failed { cause: format!("the peer ended QUIC with an error: {code}") },
        },
        // The token of a Retry packet is unknown to the peer's next process, which then names other connection IDs.
        ConnectionError::TransportError(error) if error.reason == "CID authentication failure" => {
            CloseReason::Failed { cause: "two processes have answered the handshake, as when the peer restarts".into() }
        }
        ConnectionError::TransportError(error) => broken(&error.to_string()),
        ConnectionError::VersionMismatch => broken("the peer does not speak version 1"),
        ConnectionError::TimedOut => CloseReason::KeepAliveTimeout,
        ConnectionError::Reset => CloseReason::Io,
        ConnectionError::LocallyClosed => CloseReason::Local,
        ConnectionError::CidsExhausted => CloseReason::Failed { cause: error.to_string() },
    }
}
