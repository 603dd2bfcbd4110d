//! A simulated TCP connection: its two sockets, and the pipes between them.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU8, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use septa_driver::runtime::{Socket, SocketReader, SocketWriter};

use crate::{
    event::Event,
    pipe::{Pipe, Written},
    sink::Sink,
};

/// Both sockets and both pipes of a connection, in one allocation because there are thousands.
pub(crate) struct Wire {
    sink: Arc<Sink>,
    /// The number of the dialer's socket. The listener's has the next one.
    id: u64,
    /// From the dialer to the listener, and back.
    pipes: [Mutex<Pipe>; 2],
    /// The number of live halves of each socket. It closes when both are dropped.
    halves: [AtomicU8; 2],
}

/// One direction of a connection.
pub(crate) struct Direction {
    wire: Arc<Wire>,
    is_back: bool,
}

/// The reader or the writer of a socket.
struct Half {
    wire: Arc<Wire>,
    is_dialer: bool,
}

struct SimReader(Half);

struct SimWriter(Half);

impl Wire {
    pub(crate) fn new(sink: Arc<Sink>, id: u64, there: Pipe, back: Pipe) -> Arc<Self> {
        let halves = [AtomicU8::new(2), AtomicU8::new(2)];
        Arc::new(Self { sink, id, pipes: [there, back].map(Mutex::new), halves })
    }

    /// Creates the sockets of the dialer and the listener. Must only be called once.
    pub(crate) fn sockets(self: &Arc<Self>, dialer: SocketAddr, listener: SocketAddr) -> (Socket, Socket) {
        (self.socket(true, dialer, listener), self.socket(false, listener, dialer))
    }

    fn socket(self: &Arc<Self>, is_dialer: bool, local: SocketAddr, remote: SocketAddr) -> Socket {
        let half = || Half { wire: self.clone(), is_dialer };
        Socket { reader: Box::new(SimReader(half())), writer: Box::new(SimWriter(half())), local, remote }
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

    pub(crate) fn with<T>(&self, f: impl FnOnce(&mut Pipe) -> T) -> T {
        self.wire.pipe(self.is_back, f)
    }
}

impl Half {
    fn sink(&self) -> &Sink {
        &self.wire.sink
    }

    /// The number of the socket.
    fn id(&self) -> u64 {
        self.wire.id + u64::from(!self.is_dialer)
    }

    fn count_traffic(&self, len: usize) {
        if len > 0 {
            self.sink().traffic.count(|| self.output(|pipe| pipe.sender()));
        }
    }

    fn input<T>(&self, f: impl FnOnce(&mut Pipe) -> T) -> T {
        self.wire.pipe(self.is_dialer, f)
    }

    fn output<T>(&self, f: impl FnOnce(&mut Pipe) -> T) -> T {
        self.wire.pipe(!self.is_dialer, f)
    }

    /// Works like close(2): sends a reset if unread input is discarded, and otherwise a FIN. Once either has arrived,
    /// writes of the other end fail.
    fn close(&self) {
        let sink = self.sink();
        let id = self.id();
        let now = sink.now();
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
            Poll::Ready(Ok(count)) => {
                sink.emit(Event::Read { socket: id, count: *count });
                half.count_traffic(*count);
            }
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
        let sink = self.0.sink();
        let id = self.0.id();
        let now = sink.now();
        if half.output(|pipe| pipe.has_expired(now)) && half.input(|pipe| pipe.has_expired(now)) {
            half.wire.go_silent();
        }
        let written = match half.input(|pipe| pipe.is_write_broken(now)) {
            true => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
            false => half.output(|pipe| pipe.write(cx, now, data)),
        };
        if written.is_ready() {
            half.input(|pipe| pipe.forget_writer());
        }
        match written {
            Poll::Ready(Ok(Written { count, changed })) => {
                sink.emit(Event::Sent { socket: id, bytes: &data[..count], tampered: changed.as_deref() });
                half.count_traffic(count);
                if half.output(|pipe| pipe.reset_if_exhausted(now)) {
                    sink.emit(Event::Unsent { socket: id, bytes: &data[count..] });
                    half.input(|pipe| {
                        pipe.forget_planned_reset();
                        pipe.reset(now);
                    });
                }
                Poll::Ready(Ok(count))
            }
            Poll::Ready(Err(error)) => {
                sink.emit(Event::Unsent { socket: id, bytes: data });
                sink.emit(Event::Failed { socket: id, why: error.kind(), is_write: true });
                Poll::Ready(Err(error))
            }
            Poll::Pending => {
                half.input(|pipe| pipe.await_hangup(cx.waker(), now));
                Poll::Pending
            }
        }
    }

    fn set_unsent_limit(&mut self, limit: u32) -> io::Result<()> {
        self.0.output(|pipe| pipe.set_unsent_limit(limit));
        Ok(())
    }

    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let half = &self.0;
        let sink = self.0.sink();
        let id = self.0.id();
        let now = sink.now();
        sink.emit(Event::Ended { socket: id });
        half.output(|pipe| pipe.finish(now));
        Poll::Ready(Ok(()))
    }
}
