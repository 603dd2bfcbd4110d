//! Pipes, and pairs of Unix stream sockets, which are a pipe in each direction.

use std::{
    collections::VecDeque,
    net::Shutdown,
    sync::{Arc, Mutex},
};

use septa_sim_libc::{Answer, Errno, c};

use super::{
    blocking::WOULD_BLOCK,
    object::Object,
    wait_queue::{ERROR, Events, HANG_UP, READ_CLOSED, READABLE, WRITABLE, WaitQueue},
};
use crate::platform::threads::lock;

/// Maximum number of unread bytes in one direction. It is Linux's default for a pipe.
const CAPACITY: usize = 64 << 10;

/// One end of a pipe or of a socket pair.
pub(crate) struct Pipe {
    role: Role,
    incoming: Arc<Mutex<Buffer>>,
    outgoing: Arc<Mutex<Buffer>>,
    queue: WaitQueue,
    queue_of_peer: WaitQueue,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Reader,
    Writer,
    Socket,
}

/// One direction.
#[derive(Default)]
struct Buffer {
    bytes: VecDeque<u8>,
    is_closed: bool,
    /// The sending socket was closed with unread data, and the receiver has not been told yet.
    is_reset: bool,
}

impl Buffer {
    fn room(&self) -> usize {
        CAPACITY - self.bytes.len()
    }

    fn is_writable(&self) -> bool {
        self.room() >= c::PIPE_BUF
    }
}

impl Pipe {
    /// Returns the reading and the writing end.
    pub(super) fn one_way() -> [Self; 2] {
        Self::connect(Role::Reader, Role::Writer)
    }

    pub(crate) fn socket_pair() -> [Self; 2] {
        Self::connect(Role::Socket, Role::Socket)
    }

    fn connect(role: Role, role_of_peer: Role) -> [Self; 2] {
        let end = Self {
            role,
            incoming: Arc::default(),
            outgoing: Arc::default(),
            queue: WaitQueue::default(),
            queue_of_peer: WaitQueue::default(),
        };
        let peer = Self {
            role: role_of_peer,
            incoming: end.outgoing.clone(),
            outgoing: end.incoming.clone(),
            queue: end.queue_of_peer.clone(),
            queue_of_peer: end.queue.clone(),
        };
        [end, peer]
    }

    pub(crate) fn is_socket(&self) -> bool {
        self.role == Role::Socket
    }

    /// Reads without removing the bytes.
    pub(crate) fn peek(&self, buffer: &mut [u8]) -> Answer {
        let mut incoming = lock(&self.incoming);
        if incoming.bytes.is_empty() && !buffer.is_empty() {
            if incoming.is_reset {
                incoming.is_reset = false;
                return Err(Errno(c::ECONNRESET));
            }
            if !incoming.is_closed {
                return Err(WOULD_BLOCK);
            }
        }
        let len = buffer.len().min(incoming.bytes.len());
        buffer[..len].copy_from_slice(&incoming.bytes.make_contiguous()[..len]);
        Ok(len)
    }

    pub(crate) fn shutdown(&self, how: Shutdown) {
        lock(&self.incoming).is_closed |= how != Shutdown::Write;
        lock(&self.outgoing).is_closed |= how != Shutdown::Read;
        self.queue.notify(HANG_UP);
        self.queue_of_peer.notify(HANG_UP);
    }
}

impl Object for Pipe {
    fn describe(&self) -> String {
        if self.is_socket() { "a socket pair" } else { "a pipe" }.to_owned()
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        let len = self.peek(buffer)?;
        let mut incoming = lock(&self.incoming);
        let was_writable = incoming.is_writable();
        incoming.bytes.drain(..len);
        if !was_writable && len > 0 {
            self.queue_of_peer.notify(WRITABLE);
        }
        Ok(len)
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        let mut outgoing = lock(&self.outgoing);
        if outgoing.is_closed && (self.is_socket() || !bytes.is_empty()) {
            return Err(Errno(c::EPIPE));
        }
        if bytes.is_empty() {
            return Ok(0);
        }
        // POSIX promises that a write of up to `PIPE_BUF` bytes is not split.
        if outgoing.room() < bytes.len().min(c::PIPE_BUF) {
            // Linux raises an edge even for a write to a full pipe.
            if !self.is_socket() {
                self.queue_of_peer.notify(READABLE);
            }
            return Err(WOULD_BLOCK);
        }
        let len = bytes.len().min(outgoing.room());
        outgoing.bytes.extend(&bytes[..len]);
        self.queue_of_peer.notify(READABLE);
        Ok(len)
    }

    fn readiness(&self) -> Events {
        let incoming = lock(&self.incoming);
        let outgoing = lock(&self.outgoing);
        let when = |holds: bool, events: Events| if holds { events } else { 0 };
        let readable = when(!incoming.bytes.is_empty(), READABLE);
        let writable = when(outgoing.is_writable(), WRITABLE);
        match self.role {
            Role::Reader => readable | when(incoming.is_closed, HANG_UP),
            Role::Writer => writable | when(outgoing.is_closed, ERROR),
            Role::Socket => {
                readable
                    | writable
                    | when(incoming.is_closed, READABLE | READ_CLOSED)
                    | when(incoming.is_closed && outgoing.is_closed, HANG_UP)
                    | when(incoming.is_reset, ERROR)
            }
        }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn unread_len(&self) -> Answer {
        let buffer = if self.role == Role::Writer { &self.outgoing } else { &self.incoming };
        Ok(lock(buffer).bytes.len())
    }

    fn file_type(&self) -> c::mode_t {
        if self.is_socket() { c::S_IFSOCK } else { c::S_IFIFO }
    }

    fn is_shared(&self) -> bool {
        self.is_socket()
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        if self.is_socket() {
            let unread = std::mem::take(&mut lock(&self.incoming).bytes);
            lock(&self.outgoing).is_reset = !unread.is_empty();
        }
        self.shutdown(Shutdown::Both);
    }
}
