//! The sockets of a node. A socket's index in the table is its tag on the host.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::{ConnectionId, Multiaddr, host::Datagrams, node::DialFailure};
use septa_driver::runtime::{Acceptor, BoxFuture, Socket, SocketReader, SocketWriter, Transmit, UdpSocket};

use super::ready::Ready;
use crate::growth;

#[derive(Default)]
pub(super) struct Sockets {
    /// A waker outlives its socket. A late wake-up costs the next socket one idle turn.
    table: Vec<(Waker, Slot)>,
    first_free: Option<usize>,
    pub(super) ready: Arc<Ready>,
}

pub(super) enum Slot {
    Free {
        next: Option<usize>,
    },
    Listening(Box<Listener>),
    /// With the address to which it is bound.
    #[cfg_attr(not(feature = "quic"), expect(dead_code, reason = "only QUIC binds one"))]
    Udp(Box<(SocketAddr, Box<dyn UdpSocket>)>),
    Dialing(Box<Dial>),
    Open(Transport),
}

pub(super) struct Listener {
    pub(super) acceptor: Box<dyn Acceptor>,
    /// The local address of the last accepted socket. Later ones usually share its memory.
    pub(super) accepted_at: Option<Multiaddr>,
}

pub(super) struct Dial {
    pub(super) id: ConnectionId,
    pub(super) addr: Multiaddr,
    pub(super) connecting: BoxFuture<'static, io::Result<Socket>>,
}

/// A connected socket.
pub(super) struct Transport {
    pub(super) id: ConnectionId,
    pub(super) reader: Box<dyn SocketReader>,
    writer: Box<dyn SocketWriter>,
    pub(super) state: WriteState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteState {
    /// Nothing is pending.
    Idle,
    /// The host holds output that the socket did not take.
    Full,
    /// A half-close is pending.
    Closing,
    /// A write has failed. The connection is told once the remaining input is read.
    Failed,
}

impl Sockets {
    /// Adds a socket, schedules its first turn and returns its index.
    pub(super) fn insert(&mut self, slot: Slot) -> usize {
        let index = self.first_free.unwrap_or(self.table.len());
        if index == self.table.len() {
            growth::make_room(&mut self.table);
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

    /// Returns a socket with the waker that schedules a turn for it.
    pub(super) fn get(&mut self, index: usize) -> (&Waker, &mut Slot) {
        let (waker, slot) = &mut self.table[index];
        (waker, slot)
    }

    /// Sends the datagrams at the front of `buffer`. UDP sockets are inserted first.
    pub(super) fn send(&self, datagrams: &Datagrams, buffer: &[u8]) {
        let socket = self.table.iter().find_map(|(_, slot)| match slot {
            Slot::Udp(udp) if udp.0 == datagrams.socket => Some(&udp.1),
            _ => None,
        });
        for (socket, data) in socket.into_iter().cycle().zip(datagrams.split(buffer)) {
            let mut transmit = Transmit::new(datagrams.remote, data);
            transmit.from = datagrams.local_ip;
            // An error is a loss.
            let _ = socket.try_send(&transmit);
        }
    }

    /// Schedules a turn for the listeners, which are inserted first.
    pub(super) fn wake_listeners(&self) {
        self.table
            .iter()
            .take_while(|(_, slot)| matches!(slot, Slot::Listening(_) | Slot::Udp(_)))
            .for_each(|(waker, _)| waker.wake_by_ref());
    }
}

impl Transport {
    pub(super) fn new(id: ConnectionId, socket: Socket) -> Self {
        Self { id, reader: socket.reader, writer: socket.writer, state: WriteState::Idle }
    }

    /// Writes as much of `data` as the socket takes, and returns that length. A failed socket discards everything.
    pub(super) fn write(&mut self, waker: &Waker, data: &[u8]) -> usize {
        let mut taken = 0;
        while taken < data.len() && self.state != WriteState::Failed {
            match self.writer.poll_write(&mut Context::from_waker(waker), &data[taken..]) {
                Poll::Ready(Ok(count @ 1..)) => (self.state, taken) = (WriteState::Idle, taken + count),
                Poll::Ready(_) => {
                    self.state = WriteState::Failed;
                    waker.wake_by_ref();
                }
                Poll::Pending => {
                    self.state = WriteState::Full;
                    return taken;
                }
            }
        }
        data.len()
    }

    /// Half-closes the socket. An error is ignored: the peer may have closed first.
    pub(super) fn shut_down(&mut self, waker: &Waker) {
        if self.state != WriteState::Failed {
            let is_done = self.writer.poll_shutdown(&mut Context::from_waker(waker)).is_ready();
            self.state = if is_done { WriteState::Idle } else { WriteState::Closing };
        }
    }
}

/// Converts an address. Shares the memory of `known` if they are equal, as the node keeps two for each connection.
pub(super) fn multiaddr(addr: SocketAddr, known: Option<Multiaddr>) -> Multiaddr {
    let own = Multiaddr::from_socket_addr(addr);
    known.filter(|known| *known == own).unwrap_or(own)
}

/// Classifies the error of a dial.
pub(super) fn failure(error: &io::Error) -> DialFailure {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => DialFailure::Refused,
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable | io::ErrorKind::AddrNotAvailable => {
            DialFailure::Unreachable
        }
        io::ErrorKind::TimedOut => DialFailure::TimedOut,
        _ => DialFailure::Other,
    }
}
