//! A simulated TCP connection: its two sockets, and the pipes between them.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU8, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use septa_driver::runtime::{Socket, SocketReader, SocketWriter};

use crate::{
    event::Event,
    ids::HostId,
    pipe::{Pipe, Receiver, Written},
    sink::Sink,
};

/// Both sockets and both pipes of a connection, in one allocation because there are thousands.
pub(crate) struct Wire {
    sink: Arc<Sink>,
    /// The number of the dialer's socket. The listener's has the next one.
    id: u64,
    /// From the dialer to the listener, and back.
    pipes: [Mutex<Pipe>; 2],
    /// The number of live halves of each socket. It closes when all are dropped.
    halves: [AtomicU8; 2],
}

/// One direction of a connection.
pub(crate) struct Direction {
    wire: Arc<Wire>,
    is_back: bool,
}

/// One end of a new connection.
pub(crate) struct Endpoint {
    pub(crate) half: Half,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
}

impl From<Endpoint> for Socket {
    fn from(Endpoint { half, local, remote }: Endpoint) -> Self {
        Self { reader: Box::new(SimReader(half.clone())), writer: Box::new(SimWriter(half)), local, remote }
    }
}

/// A handle of a socket: its reader, its writer, or both.
pub(crate) struct Half {
    wire: Arc<Wire>,
    is_dialer: bool,
}

struct SimReader(Half);

struct SimWriter(Half);

impl Wire {
    pub(crate) fn new(sink: Arc<Sink>, id: u64, there: Pipe, back: Pipe) -> Arc<Self> {
        let halves = [AtomicU8::new(1), AtomicU8::new(1)];
        Arc::new(Self { sink, id, pipes: [there, back].map(Mutex::new), halves })
    }

    /// Creates the sockets of the dialer and the listener. Must only be called once.
    pub(crate) fn endpoints(self: &Arc<Self>, dialer: SocketAddr, listener: SocketAddr) -> (Endpoint, Endpoint) {
        let endpoint =
            |is_dialer, local, remote| Endpoint { half: Half { wire: self.clone(), is_dialer }, local, remote };
        (endpoint(true, dialer, listener), endpoint(false, listener, dialer))
    }

    /// From the dialer to the listener.
    pub(crate) fn there(self: Arc<Self>) -> Direction {
        Direction { wire: self, is_back: false }
    }

    /// From the listener to the dialer.
    pub(crate) fn back(self: Arc<Self>) -> Direction {
        Direction { wire: self, is_back: true }
    }

    /// Makes the connection die silently when it has been idle for `max`.
    pub(crate) fn limit_idle(&self, max: Duration) {
        [false, true]
            .into_iter()
            .for_each(|is_back| self.pipe(is_back, |pipe| pipe.limit_idle(self.sink.now(), Some(max))));
    }

    /// Loses everything that is sent from now on, as when a router has lost the mapping.
    pub(crate) fn go_silent(&self) {
        for is_back in [false, true] {
            self.pipe(is_back, |pipe| {
                pipe.limit_idle(self.sink.now(), None);
                pipe.stall(None);
            });
        }
    }

    /// Whether a host has lost power since it had this connection.
    pub(crate) fn is_forgotten_by(&self, host: HostId) -> bool {
        let has_forgotten = |pipe: &mut Pipe| pipe.receiver() == host && pipe.receiver_state().has_lost_power();
        self.pipe(false, has_forgotten) || self.pipe(true, has_forgotten)
    }

    /// Answers with a reset if a direction carries data that no socket takes.
    fn reset_if_rejected(&self, is_back: bool) {
        let Some(arrival) = self.pipe(is_back, |pipe| pipe.rejection()) else { return };
        let now = self.sink.now();
        self.pipe(is_back, |pipe| pipe.reset(now));
        self.pipe(!is_back, |pipe| pipe.reset_from(arrival, now));
    }

    fn pipe<T>(&self, is_back: bool, f: impl FnOnce(&mut Pipe) -> T) -> T {
        let pipe = &self.pipes[usize::from(is_back)];
        f(&mut pipe.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Direction {
    pub(crate) fn count_as_lost(&self) {
        self.wire.sink.count_as_lost(self.wire.id);
    }

    pub(crate) fn silence_connection(&self) {
        self.wire.go_silent();
    }

    pub(crate) fn power_off_receiver(&self) {
        self.with(|pipe| pipe.power_off_reader(self.wire.sink.now()));
        self.wire.pipe(!self.is_back, Pipe::stop_retransmitting);
    }

    pub(crate) fn power_on_receiver(&self) {
        self.with(|pipe| pipe.set_receiver_state(Receiver::Rebooted));
        self.wire.reset_if_rejected(self.is_back);
    }

    pub(crate) fn with<T>(&self, f: impl FnOnce(&mut Pipe) -> T) -> T {
        self.wire.pipe(self.is_back, f)
    }
}

impl Half {
    pub(crate) fn sink(&self) -> &Sink {
        &self.wire.sink
    }

    /// The number of the socket.
    pub(crate) fn id(&self) -> u64 {
        self.wire.id + u64::from(!self.is_dialer)
    }

    fn count_traffic(&self, len: usize) {
        if len > 0 {
            self.sink().traffic.count(|| self.output(|pipe| pipe.sender()));
        }
    }

    pub(crate) fn input<T>(&self, f: impl FnOnce(&mut Pipe) -> T) -> T {
        self.wire.pipe(self.is_dialer, f)
    }

    pub(crate) fn output<T>(&self, f: impl FnOnce(&mut Pipe) -> T) -> T {
        self.wire.pipe(!self.is_dialer, f)
    }

    pub(crate) fn count_read(&self, count: usize) {
        self.sink().emit(Event::Read { socket: self.id(), count });
        self.count_traffic(count);
    }

    /// Sends a prefix of `data`, whether the other end is closed or not.
    pub(crate) fn write(&self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.expire_mapping();
        self.send(cx, data)
    }

    /// Silences a connection that was idle for longer than a router keeps its mapping.
    fn expire_mapping(&self) {
        let now = self.sink().now();
        if self.output(|pipe| pipe.has_expired(now)) && self.input(|pipe| pipe.has_expired(now)) {
            self.wire.go_silent();
        }
    }

    fn send(&self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let sink = self.sink();
        let now = sink.now();
        let written = ready!(self.output(|pipe| pipe.write(cx, now, data)));
        let Written { count, changed } = written.map_err(|error| self.fail_write(data, error))?;
        self.input(Pipe::forget_writer);
        sink.emit(Event::Sent { socket: self.id(), bytes: &data[..count], tampered: changed.as_deref() });
        self.count_traffic(count);

        let (is_exhausted, rejection) = self.output(|pipe| (pipe.reset_if_exhausted(now), pipe.rejection()));
        if is_exhausted {
            sink.emit(Event::Unsent { socket: self.id(), bytes: &data[count..] });
            self.input(|pipe| {
                pipe.forget_planned_reset();
                pipe.reset(now);
            });
        } else if rejection.is_some() {
            self.wire.reset_if_rejected(!self.is_dialer);
        }
        Poll::Ready(Ok(count))
    }

    fn fail_write(&self, data: &[u8], error: io::Error) -> io::Error {
        self.input(Pipe::forget_writer);
        self.sink().emit(Event::Unsent { socket: self.id(), bytes: data });
        self.sink().emit(Event::Failed { socket: self.id(), why: error.kind(), is_write: true });
        error
    }

    /// Sends a FIN.
    pub(crate) fn finish(&self) {
        self.sink().emit(Event::Ended { socket: self.id() });
        self.output(|pipe| pipe.finish(self.sink().now()));
        self.wire.reset_if_rejected(!self.is_dialer);
    }

    /// Sends a reset, and discards the data that could not leave yet.
    pub(crate) fn abort(&self) {
        if !self.has_lost_power() {
            self.output(|pipe| {
                pipe.stop_retransmitting();
                pipe.reset(self.sink().now());
            });
        }
    }

    /// Makes further input reset the connection.
    pub(crate) fn reject_input(&self) {
        self.input(|pipe| pipe.set_receiver_state(Receiver::ShutDown));
        self.wire.reset_if_rejected(self.is_dialer);
    }

    fn has_lost_power(&self) -> bool {
        self.input(|pipe| pipe.receiver_state().has_lost_power())
    }

    /// Works like close(2): sends a reset if unread input is discarded, and otherwise a FIN. Once either has arrived,
    /// writes of the other end fail.
    fn close(&self) {
        let sink = self.sink();
        let id = self.id();
        let now = sink.now();
        if self.has_lost_power() {
            sink.emit(Event::Failed { socket: id, why: io::ErrorKind::NetworkDown, is_write: false });
            sink.emit(Event::Closed { socket: id, has_unread: false });
            self.output(Pipe::forget_unsent_limit);
            return self.input(|pipe| pipe.abandon(now));
        }

        let unread = self.input(|pipe| pipe.has_unread(now));
        if self.input(|pipe| pipe.is_stalled()) || self.output(|pipe| pipe.is_stalled()) {
            sink.count_as_lost(id);
        }
        sink.emit(Event::Closed { socket: id, has_unread: unread });
        self.output(|pipe| {
            if unread {
                pipe.reset(now);
            }
            pipe.close(now);
        });
        self.input(|pipe| pipe.abandon(now));
        self.wire.reset_if_rejected(self.is_dialer);
    }
}

impl Clone for Half {
    fn clone(&self) -> Self {
        self.wire.halves[usize::from(!self.is_dialer)].fetch_add(1, Ordering::AcqRel);
        Self { wire: self.wire.clone(), is_dialer: self.is_dialer }
    }
}

impl Drop for Half {
    fn drop(&mut self) {
        if self.wire.halves[usize::from(!self.is_dialer)].fetch_sub(1, Ordering::AcqRel) == 1 {
            self.close();
        }
    }
}

impl SocketReader for SimReader {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if buffer.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let half = &self.0;
        let sink = self.0.sink();
        let id = self.0.id();
        let now = sink.now();
        let read = half.input(|pipe| pipe.read(cx, now, buffer));
        match &read {
            Poll::Ready(Ok(count)) => half.count_read(*count),
            Poll::Ready(Err(error)) => {
                sink.emit(Event::Failed { socket: id, why: error.kind(), is_write: false });
            }
            Poll::Pending => {}
        }
        read
    }
}

impl SocketWriter for SimWriter {
    /// Simulated TCP has no congestion control, so there is nothing to refuse.
    fn set_congestion(&mut self, _: septa_core::connection::Congestion) -> io::Result<()> {
        Ok(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let half = &self.0;
        let now = half.sink().now();
        half.expire_mapping();
        if half.input(|pipe| pipe.is_write_broken(now)) {
            return Poll::Ready(Err(half.fail_write(data, io::ErrorKind::BrokenPipe.into())));
        }

        let written = half.send(cx, data);
        if written.is_pending() {
            half.input(|pipe| pipe.await_hangup(cx.waker(), now));
        }
        written
    }

    fn set_unsent_limit(&mut self, limit: u32) -> io::Result<()> {
        self.0.output(|pipe| pipe.set_unsent_limit(limit));
        Ok(())
    }

    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.finish();
        Poll::Ready(Ok(()))
    }
}
