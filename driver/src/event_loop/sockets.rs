//! The sockets of a host. A socket's index in the table is its tag on the host.

use std::{
    io,
    net::SocketAddr,
    num::NonZeroI32,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::{ConnectionId, Multiaddr, node::AttemptId};

use super::ready::Ready;
use crate::runtime::{Acceptor, BoxFuture, Socket, SocketReader, SocketWriter, UdpSocket};

#[derive(Default)]
pub(super) struct Sockets {
    /// A waker outlives its socket. A late wake-up costs the next socket one idle turn.
    table: Vec<(Waker, Slot)>,
    first_free: Option<usize>,
    /// No listener and no UDP socket has this index or a higher one. They are usually the first few.
    bound_end: usize,
    pub(super) ready: Arc<Ready>,
}

pub(super) enum Slot {
    Free {
        next: Option<usize>,
    },
    Listening(Box<Listener>),
    /// With the address to which it is bound.
    Udp(Box<(SocketAddr, Box<dyn UdpSocket>)>),
    Resolving(Box<Lookup>),
    Dialing(Box<Dial>),
    Open(Transport),
}

pub(super) struct Listener {
    pub(super) acceptor: Box<dyn Acceptor>,
    /// The local address of the last accepted socket. Later ones usually share its memory.
    pub(super) accepted_at: Option<Multiaddr>,
    /// Whether it was reported as failing.
    pub(super) is_failing: bool,
}

pub(super) struct Lookup {
    pub(super) id: AttemptId,
    pub(super) resolving: BoxFuture<'static, io::Result<Vec<SocketAddr>>>,
}

pub(super) struct Dial {
    pub(super) id: ConnectionId,
    pub(super) addr: Multiaddr,
    pub(super) connecting: BoxFuture<'static, io::Result<Socket>>,
}

/// A connected socket.
pub(super) struct Transport {
    pub(super) id: ConnectionId,
    reader: Box<dyn SocketReader>,
    pub(super) writer: Box<dyn SocketWriter>,
    pub(super) state: WriteState,
    has_input_ended: bool,
    /// The error of a write. It is reported after the input that has arrived.
    error: Option<io::ErrorKind>,
    /// The system's number for that error. An `io::Error` would make each entry of the table larger.
    error_code: Option<NonZeroI32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteState {
    /// Nothing is pending.
    Idle,
    /// The host holds output that the socket did not take.
    Full,
    /// The socket has taken everything, and is still sending it from a buffer of its own.
    Flushing,
    /// A half-close is pending.
    Closing,
    /// A write has failed.
    Failed,
}

impl Sockets {
    /// Adds a socket, schedules its first turn and returns its index.
    pub(super) fn insert(&mut self, slot: Slot) -> usize {
        let index = self.first_free.unwrap_or(self.table.len());
        if slot.is_bound() {
            self.bound_end = self.bound_end.max(index + 1);
        }

        if index == self.table.len() {
            // Doubling would leave a quarter of the table empty, which adds up with thousands of simulated hosts.
            if index == self.table.capacity() {
                self.table.reserve_exact((index / 4).max(2));
            }
            self.table.push((self.ready.waker(index), slot));
        } else if let Slot::Free { next } = std::mem::replace(&mut self.table[index].1, slot) {
            self.first_free = next;
        }

        self.table[index].0.wake_by_ref();
        index
    }

    pub(super) fn remove(&mut self, index: usize) {
        self.table[index].1 = Slot::Free { next: self.first_free.replace(index) };
    }

    /// Closes the socket of a connection or a dial, unless it is closed already.
    pub(super) fn close(&mut self, id: ConnectionId, tag: u64) {
        let owner = match self.table.get(tag as usize) {
            Some((_, Slot::Dialing(dial))) => dial.id,
            Some((_, Slot::Open(transport))) => transport.id,
            _ => return,
        };
        if owner == id {
            self.remove(tag as usize);
        }
    }

    pub(super) fn close_listeners(&mut self) {
        for index in 0..self.bound_end {
            if matches!(self.table[index].1, Slot::Listening(_)) {
                self.remove(index);
            }
        }
    }

    /// Closes all sockets, and gives up all lookups.
    pub(super) fn clear(&mut self) {
        for index in 0..self.table.len() {
            if !matches!(self.table[index].1, Slot::Free { .. }) {
                self.remove(index);
            }
        }
    }

    /// Returns a socket with the waker that schedules a turn for it.
    #[inline]
    pub(super) fn get(&mut self, index: usize) -> (&Waker, &mut Slot) {
        let (waker, slot) = &mut self.table[index];
        (waker, slot)
    }

    /// Works like [`get`](Self::get), for the socket of a connection.
    #[inline]
    pub(super) fn transport(&mut self, id: ConnectionId, tag: u64) -> Option<(&Waker, &mut Transport)> {
        match self.table.get_mut(tag as usize)? {
            (waker, Slot::Open(transport)) if transport.id == id => Some((waker, transport)),
            _ => None,
        }
    }

    /// Returns the UDP socket that is bound to `addr`.
    pub(super) fn udp(&self, addr: SocketAddr) -> Option<&(dyn UdpSocket + 'static)> {
        self.bound().find_map(|(_, slot)| match slot {
            Slot::Udp(udp) if udp.0 == addr => Some(&*udp.1),
            _ => None,
        })
    }

    /// Schedules a turn for the listeners.
    pub(super) fn wake_listeners(&self) {
        for (waker, _) in self.bound() {
            waker.wake_by_ref();
        }
    }

    /// Lets dials use the ports of the listeners. If one cannot share its port, the dial tries the next port.
    pub(super) fn share_ports(&self) {
        for (_, slot) in self.bound() {
            if let Slot::Listening(listener) = slot {
                let _ = listener.acceptor.share_port();
            }
        }
    }

    /// Returns the number of sockets of connections.
    pub(super) fn connected(&self) -> usize {
        self.table.iter().filter(|(_, slot)| matches!(slot, Slot::Open(_))).count()
    }

    fn bound(&self) -> impl Iterator<Item = &(Waker, Slot)> {
        self.table[..self.bound_end].iter().filter(|(_, slot)| slot.is_bound())
    }
}

impl Slot {
    fn is_bound(&self) -> bool {
        matches!(self, Self::Listening(_) | Self::Udp(_))
    }
}

impl Transport {
    pub(super) fn new(id: ConnectionId, socket: Socket) -> Self {
        let Socket { reader, writer, .. } = socket;
        Self { id, reader, writer, state: WriteState::Idle, has_input_ended: false, error: None, error_code: None }
    }

    /// Writes as much of `data` as the socket takes, and returns that length.
    pub(super) fn write(&mut self, waker: &Waker, data: &[u8]) -> usize {
        let mut taken = 0;
        while taken < data.len() && self.state != WriteState::Failed {
            match self.writer.poll_write(&mut Context::from_waker(waker), &data[taken..]) {
                Poll::Ready(Ok(count @ 1..)) => {
                    self.state = WriteState::Idle;
                    taken += count;
                }
                Poll::Ready(failed) => {
                    self.fail(waker, &failed.err().unwrap_or_else(|| io::ErrorKind::WriteZero.into()))
                }
                Poll::Pending => {
                    self.state = WriteState::Full;
                    break;
                }
            }
        }
        if taken > 0 && self.state == WriteState::Idle {
            self.flush(waker);
        }
        taken
    }

    /// Has the socket send what it has buffered.
    pub(super) fn flush(&mut self, waker: &Waker) {
        match self.writer.poll_flush(&mut Context::from_waker(waker)) {
            Poll::Ready(Ok(())) => self.state = WriteState::Idle,
            Poll::Ready(Err(error)) => self.fail(waker, &error),
            Poll::Pending => self.state = WriteState::Flushing,
        }
    }

    #[cold]
    fn fail(&mut self, waker: &Waker, error: &io::Error) {
        self.state = WriteState::Failed;
        self.error = Some(error.kind());
        self.error_code = error.raw_os_error().and_then(NonZeroI32::new);
        waker.wake_by_ref();
    }

    /// Reads once. The end of the input and each error are returned only once.
    #[inline]
    pub(super) fn read(&mut self, waker: &Waker, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if !self.has_input_ended {
            let read = self.reader.poll_read(&mut Context::from_waker(waker), buffer);
            self.has_input_ended = matches!(read, Poll::Ready(Ok(0) | Err(_)));
            if read.is_ready() {
                if self.has_input_ended && self.error.is_some() {
                    waker.wake_by_ref();
                }
                return read;
            }
        }
        let Some(kind) = self.error else { return Poll::Pending };

        match self.reader.read_arrived(buffer) {
            0 => {
                self.error = None;
                Poll::Ready(Err(self.error_code.map_or(kind.into(), |code| io::Error::from_raw_os_error(code.get()))))
            }
            len => Poll::Ready(Ok(len)),
        }
    }

    /// Half-closes the socket. An error is ignored: the peer may have closed first.
    pub(super) fn shut_down(&mut self, waker: &Waker) {
        if self.state != WriteState::Failed {
            let is_done = self.writer.poll_shutdown(&mut Context::from_waker(waker)).is_ready();
            self.state = if is_done { WriteState::Idle } else { WriteState::Closing };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A socket whose flushes are pending this many times.
    struct Buffering(usize);

    impl SocketReader for Buffering {
        fn poll_read(&mut self, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }
    }

    impl SocketWriter for Buffering {
        fn poll_write(&mut self, _: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(data.len()))
        }

        fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            let Some(left) = self.0.checked_sub(1) else { return Poll::Ready(Ok(())) };
            self.0 = left;
            Poll::Pending
        }

        fn poll_shutdown(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[test]
    fn a_socket_that_buffers_is_flushed_until_it_is_done() {
        let addr = ([127, 0, 0, 1], 1).into();
        let socket =
            Socket { reader: Box::new(Buffering(0)), writer: Box::new(Buffering(1)), local: addr, remote: addr };
        let mut transport = Transport::new(ConnectionId::from_bits(1), socket);

        assert_eq!(transport.write(Waker::noop(), b"hello"), 5);
        assert!(transport.state == WriteState::Flushing);
        transport.flush(Waker::noop());
        assert!(transport.state == WriteState::Idle);
    }
}
