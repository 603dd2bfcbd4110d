//! The TCP sockets of a host, on smoltcp. Works with any Ethernet device, and allocates no buffer on the heap.

use core::{net::SocketAddr, time::Duration};

use septa::{
    Instant, Multiaddr,
    host::{Action, ConnectionId, DialFailure, Endpoints, Host},
};
use smoltcp::{
    iface::{Config, Interface, SocketHandle, SocketSet, SocketStorage},
    phy::Device,
    socket::tcp::{self, RecvError, SocketBuffer},
    wire::{EthernetAddress, Ipv4Cidr},
};
use static_cell::ConstStaticCell;

/// The most data that TCP puts in one Ethernet frame.
pub const SEGMENT: usize = 1460;

/// The number of sockets. The first `DIALING` of them never accept, so that other peers cannot lock the collector out.
const SOCKETS: usize = 3;
const DIALING: usize = 1;

/// A silent peer is probed after this time, and its socket is aborted after `TIMEOUT`.
const KEEP_ALIVE: Duration = Duration::from_secs(4);
/// Longer than the host's timeout for a dial, so a socket that closes while it connects was refused.
const TIMEOUT: Duration = Duration::from_secs(12);
/// How long a socket that the host has closed can still send its last bytes.
const LINGER: Duration = Duration::from_secs(2);

/// The first of the 16,384 ports for outgoing connections (RFC 6335).
const FIRST_DYNAMIC_PORT: u16 = 49152;

struct Buffers {
    receive: [u8; 2 * SEGMENT],
    send: [u8; SEGMENT],
}

static BUFFERS: ConstStaticCell<[Buffers; SOCKETS]> =
    ConstStaticCell::new([const { Buffers { receive: [0; _], send: [0; _] } }; _]);
static STORAGE: ConstStaticCell<[SocketStorage; SOCKETS]> = ConstStaticCell::new([SocketStorage::EMPTY; _]);

pub struct Sockets {
    interface: Interface,
    set: SocketSet<'static>,
    slots: [Slot; SOCKETS],
    listen_port: u16,
    /// Chooses the local port of the next dial.
    dials: u16,
}

struct Slot {
    handle: SocketHandle,
    state: State,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// Unused, or listening.
    Free,
    Connecting(ConnectionId),
    Open(ConnectionId),
    /// The host knows that the peer has finished sending. It can still send.
    HalfClosed(ConnectionId),
    /// The host knows that the socket has failed, and will close it.
    Failed(ConnectionId),
    /// The host has closed the socket, which is aborted at this time.
    Closing(Instant),
}

impl Sockets {
    /// Listens on `listen_port`. `seed` must be random: it chooses TCP's sequence numbers and local ports.
    ///
    /// # Panics
    /// At the second call, because the buffers are static.
    pub fn new(
        device: &mut impl Device,
        now: Instant,
        mac: EthernetAddress,
        address: Ipv4Cidr,
        listen_port: u16,
        seed: u64,
    ) -> Self {
        let mut config = Config::new(mac.into());
        config.random_seed = seed;
        let mut interface = Interface::new(config, device, smoltcp_time(now));
        interface.update_ip_addrs(|addresses| addresses.extend([address.into()]));

        let mut set = SocketSet::new(&mut STORAGE.take()[..]);
        let slots = BUFFERS.take().each_mut().map(|buffers| {
            let receive = SocketBuffer::new(&mut buffers.receive[..]);
            let send = SocketBuffer::new(&mut buffers.send[..]);
            let mut socket = tcp::Socket::new(receive, send);
            socket.set_nagle_enabled(false);
            socket.set_keep_alive(Some(KEEP_ALIVE.into()));
            socket.set_timeout(Some(TIMEOUT.into()));
            Slot { handle: set.add(socket), state: State::Free }
        });

        Self { interface, set, slots, listen_port, dials: seed as u16 }
    }

    /// Exchanges frames with the device, and tells the host what has happened to each socket.
    pub fn poll(&mut self, device: &mut impl Device, host: &mut Host, now: Instant, buffer: &mut [u8]) {
        self.interface.poll(smoltcp_time(now), device, &mut self.set);

        for (index, slot) in self.slots.iter_mut().enumerate() {
            let socket = self.set.get_mut::<tcp::Socket>(slot.handle);
            slot.state = match slot.state {
                State::Free if index >= DIALING => accept(socket, host, now, self.listen_port),
                State::Connecting(id) => finish_connecting(socket, host, now, id),
                State::Open(id) => {
                    flush(socket, host, now, id);
                    receive(socket, host, now, id, buffer)
                }
                State::HalfClosed(id) => {
                    flush(socket, host, now, id);
                    slot.state
                }
                State::Closing(_) if !socket.is_open() => State::Free,
                State::Closing(deadline) if now >= deadline => {
                    socket.abort();
                    State::Free
                }
                state => state,
            };
        }
    }

    /// Carries out a request of the host.
    pub fn act(&mut self, host: &mut Host, now: Instant, action: Action) {
        match action {
            Action::Connect { id, addr } => {
                if let Err(failure) = self.connect(id, &addr) {
                    host.handle_dial_failed(now, id, failure);
                }
            }
            Action::Shutdown { id, .. } => {
                if let Some((_, socket)) = self.find(id) {
                    socket.close();
                }
            }
            Action::Close { id, .. } => {
                if let Some((slot, socket)) = self.find(id) {
                    socket.close();
                    slot.state = State::Closing(now.saturating_add(LINGER));
                }
            }
            // For names, add smoltcp's DNS socket.
            Action::Resolve { id, .. } => host.handle_resolved(now, id, &[]),
            // The others are for QUIC and hole punching.
            _ => {}
        }
    }

    /// Queues as much of `data` as the socket takes. The host keeps the rest.
    pub fn send(&mut self, host: &mut Host, now: Instant, id: ConnectionId, data: &[u8]) {
        let sent = match self.find(id) {
            // If the socket has failed, `receive` reports that.
            Some((_, socket)) => socket.send_slice(data).unwrap_or(0),
            None => 0,
        };
        host.handle_sent(now, id, &data[sent..]);
    }

    fn connect(&mut self, id: ConnectionId, addr: &Multiaddr) -> Result<(), DialFailure> {
        let Some(SocketAddr::V4(remote)) = addr.socket_addr() else {
            return Err(DialFailure::Unsupported);
        };
        let Some(slot) = self.slots[..DIALING].iter_mut().find(|slot| slot.id().is_none()) else {
            return Err(DialFailure::System { cause: "no socket is free".into() });
        };

        self.dials = self.dials.wrapping_add(1);
        let local_port = FIRST_DYNAMIC_PORT + self.dials % 16384;
        let socket = self.set.get_mut::<tcp::Socket>(slot.handle);
        // It may still be closing.
        socket.abort();
        socket.connect(self.interface.context(), remote, local_port).map_err(|_| DialFailure::Unreachable)?;
        slot.state = State::Connecting(id);
        Ok(())
    }

    fn find(&mut self, id: ConnectionId) -> Option<(&mut Slot, &mut tcp::Socket<'static>)> {
        let slot = self.slots.iter_mut().find(|slot| slot.id() == Some(id))?;
        let socket = self.set.get_mut(slot.handle);
        Some((slot, socket))
    }
}

impl Slot {
    fn id(&self) -> Option<ConnectionId> {
        match self.state {
            State::Connecting(id) | State::Open(id) | State::HalfClosed(id) | State::Failed(id) => Some(id),
            State::Free | State::Closing(_) => None,
        }
    }
}

/// Keeps a free socket listening, and offers its connection to the host. In smoltcp, the listener becomes the connection.
fn accept(socket: &mut tcp::Socket, host: &mut Host, now: Instant, port: u16) -> State {
    if !socket.is_open() {
        socket.listen(port).expect("the port is not 0");
    }
    let Some(endpoints) = established(socket) else { return State::Free };

    match host.handle_accepted(now, endpoints) {
        Ok(id) => State::Open(id),
        Err(_) => {
            socket.abort();
            State::Free
        }
    }
}

fn finish_connecting(socket: &tcp::Socket, host: &mut Host, now: Instant, id: ConnectionId) -> State {
    if let Some(endpoints) = established(socket) {
        host.handle_connected(now, id, endpoints);
        State::Open(id)
    } else if socket.is_open() {
        State::Connecting(id)
    } else {
        host.handle_dial_failed(now, id, DialFailure::Refused);
        State::Failed(id)
    }
}

/// Returns the addresses of a socket once TCP's handshake is complete.
fn established(socket: &tcp::Socket) -> Option<Endpoints> {
    if !socket.may_send() {
        return None;
    }
    let local = Multiaddr::from_socket_addr(socket.local_endpoint()?.into());
    let remote = Multiaddr::from_socket_addr(socket.remote_endpoint()?.into());
    Some(Endpoints { local, remote })
}

fn receive(socket: &mut tcp::Socket, host: &mut Host, now: Instant, id: ConnectionId, buffer: &mut [u8]) -> State {
    // Data for which the host has no memory stays in the socket, and TCP makes the peer wait.
    let room = host.recv_room(id).min(buffer.len());
    match socket.recv_slice(&mut buffer[..room]) {
        Ok(0) if socket.state() != tcp::State::Closed => State::Open(id),
        Ok(len @ 1..) => {
            host.handle_recv(now, id, &mut buffer[..len]);
            State::Open(id)
        }
        Err(RecvError::Finished) => {
            host.handle_recv_eof(now, id);
            State::HalfClosed(id)
        }
        // A dead socket is given up even if it still has data for which the host has no room.
        Ok(0) | Err(RecvError::InvalidState) => {
            host.handle_failure(now, id, "TCP was reset or has timed out");
            State::Failed(id)
        }
    }
}

/// Queues the bytes for which the socket had no room before.
fn flush(socket: &mut tcp::Socket, host: &mut Host, now: Instant, id: ConnectionId) {
    let sent = socket.send_slice(host.unsent(id)).unwrap_or(0);
    host.handle_flushed(now, id, sent);
}

fn smoltcp_time(now: Instant) -> smoltcp::time::Instant {
    smoltcp::time::Instant::from_micros((now.as_nanos() / 1000) as i64)
}
