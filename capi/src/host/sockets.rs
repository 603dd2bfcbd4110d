//! Reports of the event loop about its sockets and lookups, checked against the state of each.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

use septa_core::{
    ConnectionId, Multiaddr,
    host::Action,
    node::{DialFailure, Endpoints, Prefix, alternate_families},
    websocket,
};

use super::{Host, MAX_LOOKUPS, Running};
use crate::{
    ErrorKind, Event, Result,
    address::{Named, is_dialable, parse_list},
};

/// Stands for the local address of a program that does not report it.
const UNREPORTED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

pub(super) struct Socket {
    user: u64,
    state: State,
    /// The local ports to dial from. Empty if any will do.
    ports: Box<[u16]>,
}

#[derive(Clone, Copy)]
enum State {
    Connecting(SocketAddr),
    /// The program owes no answer.
    Idle,
    /// The program was asked to send `len` bytes, which are new or the front of the core's rest.
    Sending {
        len: usize,
        is_rest: bool,
    },
    /// The core holds a rest, and the socket has no room.
    Full,
    /// The socket is in the queue of those that have room for their rest.
    Flushable,
}

impl Host {
    /// Names the addresses that the program has bound, so that those with `/ws` accept WebSockets.
    ///
    /// Their sockets need [`accepted_at`](Self::accepted_at). Without `origins`, only local pages get in. `proxies` are the IPs
    /// or networks whose `X-Forwarded-For` is believed.
    pub fn websocket<T: AsRef<str>>(&mut self, listeners: &[T], origins: &[T], proxies: &[T]) -> Result<()> {
        let listeners = parse_list(listeners)?;
        let is_bound = |it: &Multiaddr| is_dialable(it) && it.socket().is_some_and(|(_, at)| at.port() != 0);
        if let Some(wrong) = listeners.iter().find(|it| !is_bound(it)) {
            let advice = "write the IP and port of getsockname(), as in /ip4/0.0.0.0/tcp/4001/ws; TLS needs a proxy";
            return Err(ErrorKind::Invalid.because(format_args!("cannot accept on {wrong}: {advice}")));
        }
        let proxies = proxies.iter().map(|text| {
            let invalid = |why| ErrorKind::Invalid.because(format_args!("{:?} is no proxy: {why}", text.as_ref()));
            Prefix::parse_or_ip(text.as_ref().trim()).map_err(invalid)
        });
        let config = websocket::Config::default().trusted_proxies(proxies.collect::<Result<Vec<_>>>()?);
        let running = self.running()?;
        let node = running.core.node_mut();
        node.enable_websocket(if origins.is_empty() { config } else { config.allowed_origins(origins) });
        #[cfg(all(unix, feature = "capi"))]
        if running.own_sockets.is_open() {
            // The library knows its listeners.
            return Ok(());
        }
        node.set_listeners(&listeners);
        Ok(())
    }

    /// Reports an accepted socket and returns its number. After an error, the caller closes the socket.
    pub fn accepted(&mut self, now: u64, remote: SocketAddr) -> Result<u64> {
        self.accepted_at(now, remote, UNREPORTED)
    }

    /// Works like [`accepted`](Self::accepted), and reports the address of this end.
    pub fn accepted_at(&mut self, now: u64, remote: SocketAddr, local: SocketAddr) -> Result<u64> {
        let (running, now) = self.at(now)?;
        #[cfg(all(unix, feature = "capi"))]
        running.own_sockets.check_unused()?;
        let id = running
            .core
            .handle_accepted(now, endpoints(local, remote))
            .map_err(|why| ErrorKind::Denied.because(why))?;
        running.sockets.insert(id.to_bits(), Socket { user: 0, state: State::Idle, ports: Box::default() });
        Ok(id.to_bits())
    }

    /// Returns the local ports for the socket of [`Event::Connect`], each if those before it cannot be used. 0 is any.
    pub fn local_ports(&mut self, socket: u64) -> Result<&[u16]> {
        let ports = &self.running()?.socket(socket)?.ports;
        Ok(if ports.is_empty() { &[0] } else { ports })
    }

    /// Reports that the socket of [`Event::Connect`] is connected.
    pub fn connected(&mut self, now: u64, socket: u64) -> Result<()> {
        self.connected_from(now, socket, UNREPORTED)
    }

    /// Works like [`connected`](Self::connected), and reports the address of this end.
    pub fn connected_from(&mut self, now: u64, socket: u64, local: SocketAddr) -> Result<()> {
        let (running, now) = self.at(now)?;
        let state = &mut running.socket(socket)?.state;
        let State::Connecting(remote) = *state else {
            return Err(ErrorKind::State.because("the socket is connected already"));
        };
        *state = State::Idle;
        running.core.handle_connected(now, ConnectionId::from_bits(socket), endpoints(local, remote));
        Ok(())
    }

    /// Reports that connecting, reading or writing has failed. [`Event::Close`] follows.
    pub fn failed(&mut self, now: u64, socket: u64, error: &io::Error) -> Result<()> {
        let (running, now) = self.at(now)?;
        let (id, cause) = (ConnectionId::from_bits(socket), error.to_string());
        match running.socket(socket)?.state {
            State::Connecting(_) => running.core.handle_dial_failed(now, id, DialFailure::System { cause }),
            _ if error.kind() == io::ErrorKind::ConnectionReset => running.core.handle_reset(now, id),
            _ => running.core.handle_failure(now, id, &cause),
        }
        Ok(())
    }

    /// Passes in the machine's IP addresses, about once a second; see [`septa_core::Host::handle_interfaces`].
    pub fn interfaces(&mut self, now: u64, ips: &[IpAddr]) -> Result<()> {
        let (running, now) = self.at(now)?;
        running.core.handle_interfaces(now, ips);
        Ok(())
    }

    /// Reports that the machine has slept; see [`septa_core::Host::handle_wake`].
    pub fn wake(&mut self, now: u64) -> Result<()> {
        let (running, now) = self.at(now)?;
        running.core.handle_wake(now);
        Ok(())
    }

    /// Answers [`Event::Resolve`]. Without addresses, the lookup has failed.
    pub fn resolved(&mut self, now: u64, lookup: u64, ips: &[IpAddr]) -> Result<()> {
        let (running, now) = self.at(now)?;
        let (attempt, address) = running.lookups.remove(&lookup).ok_or(ErrorKind::Unknown)?;
        let Named { port, accepts, .. } = Named::of(&address).ok_or(ErrorKind::Unknown)?;
        let ips = alternate_families(ips.iter().copied().filter(accepts).collect(), IpAddr::is_ipv6);
        let addresses: Vec<_> = ips.into_iter().map(|ip| Multiaddr::from_socket_addr((ip, port).into())).collect();
        running.core.handle_resolved(now, attempt, &addresses);
        Ok(())
    }

    /// Passes in received bytes, which are decrypted in place. Empty `data` is the end of the input.
    #[inline]
    pub fn recv(&mut self, now: u64, socket: u64, data: &mut [u8]) -> Result<()> {
        let (running, now) = self.at(now)?;
        match running.socket(socket)?.state {
            State::Connecting(_) => return Err(ErrorKind::State.because("report the socket as connected first")),
            _ if data.is_empty() => running.core.handle_recv_eof(now, ConnectionId::from_bits(socket)),
            _ => running.core.handle_recv(now, ConnectionId::from_bits(socket), data),
        }
        Ok(())
    }

    /// Answers [`Event::Send`], at once or later. `rest` is the tail that the socket did not take, which is offered again
    /// after [`writable`](Self::writable).
    #[inline]
    pub fn sent(&mut self, now: u64, socket: u64, rest: &[u8]) -> Result<()> {
        let (running, now) = self.at(now)?;
        let (id, state) = (ConnectionId::from_bits(socket), &mut running.socket(socket)?.state);
        let State::Sending { len, is_rest } = *state else {
            return Err(ErrorKind::State.because("the socket was not asked to send"));
        };
        let Some(taken) = len.checked_sub(rest.len()) else {
            return Err(ErrorKind::Invalid.because("the rest is longer than the data to send"));
        };
        *state = if rest.is_empty() { State::Idle } else { State::Full };
        if !is_rest {
            running.core.handle_sent(now, id, rest);
            return Ok(());
        }
        running.core.handle_flushed(now, id, taken);
        // The buffer of the poll was shorter than the rest.
        if rest.is_empty() && !running.core.unsent(id).is_empty() {
            running.queue_flush(socket)?;
        }
        Ok(())
    }

    /// Returns a new value for the socket's `TCP_NOTSENT_LOWAT`, which the caller must set. Optional; see
    /// [`Connection::update_unsent_limit`](septa_core::Connection::update_unsent_limit).
    pub fn unsent_limit(&mut self, socket: u64) -> Result<Option<u32>> {
        let running = self.running()?;
        running.socket(socket)?;

        let mut changed = None;
        running.core.update_unsent_limit(ConnectionId::from_bits(socket), |limit| {
            changed = Some(limit);
            true
        });
        Ok(changed)
    }

    /// Reports that a socket has room. Does nothing unless it has a rest.
    pub fn writable(&mut self, now: u64, socket: u64) -> Result<()> {
        let (running, _) = self.at(now)?;
        if let State::Full = running.socket(socket)?.state { running.queue_flush(socket) } else { Ok(()) }
    }

    /// Sets the value that requests about a socket return. It is 0 at first.
    pub fn set_socket_user(&mut self, socket: u64, user: u64) -> Result<()> {
        let running = self.running()?;
        running.socket(socket)?.user = user;
        // A tag shows the core that the loop tells several sockets apart.
        running.core.set_tag(ConnectionId::from_bits(socket), user);
        Ok(())
    }
}

impl Running {
    #[inline]
    fn socket(&mut self, socket: u64) -> Result<&mut Socket> {
        self.sockets.get_mut(&socket).ok_or_else(|| ErrorKind::Unknown.because("there is no such socket"))
    }

    fn queue_flush(&mut self, socket: u64) -> Result<()> {
        self.socket(socket)?.state = State::Flushable;
        self.flushable.push_back(socket);
        Ok(())
    }

    /// Asks the program to send the first `len` bytes of its buffer.
    #[inline]
    pub(super) fn send(&mut self, socket: u64, len: usize, is_rest: bool) -> Option<Event> {
        let entry = self.sockets.get_mut(&socket)?;
        entry.state = State::Sending { len, is_rest };
        Some(Event::Send { socket, user: entry.user, len })
    }

    /// Asks the program to send a socket's rest, unless its connection has closed since.
    pub(super) fn flush(&mut self, socket: u64, buffer: &mut [u8]) -> Option<Event> {
        let rest = self.core.unsent(ConnectionId::from_bits(socket));
        let len = rest.len().min(buffer.len());
        buffer[..len].copy_from_slice(&rest[..len]);
        if len == 0 { None } else { self.send(socket, len, true) }
    }

    /// Records a request of the core and passes it on. The node only has addresses that can be dialed.
    pub(super) fn request(&mut self, action: Action) -> Option<Event> {
        Some(match action {
            Action::Connect { id, addr } => self.dial(id, addr.socket_addr()?, Vec::new()),
            Action::ConnectFrom { id, addr, ports } => self.dial(id, addr.socket_addr()?, ports),
            Action::Resolve { id, addr } => {
                let name = Named::of(&addr)?.name.to_owned();
                if septa_core::multiaddr::notation::check_resolvable(&name).is_err() {
                    self.core.handle_resolved(self.now, id, &[]);
                    return None;
                }

                let lookup = self.new_handle();
                if self.lookups.len() == MAX_LOOKUPS {
                    self.lookups.pop_first();
                }
                self.lookups.insert(lookup, (id, addr));
                Event::Resolve { lookup, name }
            }
            Action::Shutdown { id, .. } => {
                Event::Shutdown { socket: id.to_bits(), user: self.sockets.get(&id.to_bits())?.user }
            }
            Action::Close { id, .. } => {
                Event::Close { socket: id.to_bits(), user: self.sockets.remove(&id.to_bits())?.user }
            }
            _ => return None,
        })
    }

    fn dial(&mut self, id: ConnectionId, address: SocketAddr, ports: Vec<u16>) -> Event {
        self.sockets.insert(id.to_bits(), Socket { user: 0, state: State::Connecting(address), ports: ports.into() });
        Event::Connect { socket: id.to_bits(), address }
    }
}

fn endpoints(local: SocketAddr, remote: SocketAddr) -> Endpoints {
    Endpoints { local: Multiaddr::from_socket_addr(local), remote: Multiaddr::from_socket_addr(remote) }
}
