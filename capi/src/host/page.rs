//! A host in a web page, whose WebSockets do the framing, TLS and name lookups.

use std::{net::Ipv4Addr, time::Duration};

use septa_core::{
    ConnectionId, Multiaddr, Seed,
    host::Action,
    multiaddr::{Protocol, Transport},
    node::{DialFailure, Endpoints, Scope},
};

use super::{Host, Running};
use crate::{ErrorKind, Event, Output, Result, address::parse_address, settings::Settings};

/// The address of a socket that is still connecting.
pub(super) type Socket = Multiaddr;

impl Host {
    /// Creates a host with a stored [`key`](Self::key) or a new one. `seed` must be fresh and secret randomness.
    pub fn new(key: Option<&[u8]>, seed: [u8; 32], unix_time: Duration) -> Result<Self> {
        Self::create(key, Seed::from_bytes(seed), unix_time, Settings::of_page())
    }

    /// Whether a text is an address that names no peer.
    pub fn is_anonymous(address: &str) -> bool {
        parse_address(address).is_ok_and(|address| address.peer_id().is_none() && !address.is_circuit())
    }

    /// Dials whichever peer is at an address. [`Output::Dialed`] follows, with the address that this returns.
    pub fn connect_anonymous(&mut self, now: u64, address: &str) -> Result<Multiaddr> {
        let (running, now) = self.at(now)?;
        let address = parse_address(address)?;
        check_reachable(&address)?;
        let dial = running.core.node_mut().dial_addr(now, &address, Scope::Machine);
        dial.map(|_| address).map_err(|error| ErrorKind::Denied.because(error))
    }

    /// Reports that the socket of [`Output::ConnectUrl`] is open.
    pub fn connected(&mut self, now: u64, socket: u64) -> Result<()> {
        let (running, now) = self.at(now)?;
        let remote = running.sockets.remove(&socket).ok_or(ErrorKind::Unknown)?;
        // A page does not know its own address. This one is never announced.
        let local = Transport::WebSocket.at((Ipv4Addr::UNSPECIFIED, 0).into());
        running.core.handle_connected(now, ConnectionId::from_bits(socket), Endpoints { local, remote });
        Ok(())
    }

    /// Reports that a socket has not opened, or has broken. [`Event::Close`] follows.
    pub fn failed(&mut self, now: u64, socket: u64, cause: &str) -> Result<()> {
        let ((running, now), id) = (self.at(now)?, ConnectionId::from_bits(socket));
        match running.sockets.remove(&socket) {
            Some(_) => running.core.handle_dial_failed(now, id, DialFailure::System { cause: cause.to_owned() }),
            None => running.core.handle_failure(now, id, cause),
        }
        Ok(())
    }

    /// Passes in received bytes, which are decrypted in place. Empty `data` is the end of the input.
    pub fn recv(&mut self, now: u64, socket: u64, data: &mut [u8]) -> Result<()> {
        let ((running, now), id) = (self.at(now)?, ConnectionId::from_bits(socket));
        match data {
            [] => running.core.handle_recv_eof(now, id),
            data => running.core.handle_recv(now, id, data),
        }
        Ok(())
    }

    /// Answers [`Event::Send`], once the socket has room for more.
    pub fn sent(&mut self, now: u64, socket: u64) -> Result<()> {
        let (running, now) = self.at(now)?;
        running.core.handle_sent(now, ConnectionId::from_bits(socket), &[]);
        Ok(())
    }
}

impl Running {
    /// Asks the page to send the first `len` bytes of its buffer. A WebSocket takes them all, and leaves no rest.
    pub(super) fn send(&mut self, socket: u64, len: usize, _is_rest: bool) -> Option<Event> {
        Some(Event::Send { socket, user: 0, len })
    }

    /// Passes on a request of the core. The node only has addresses that can be dialed.
    pub(super) fn request(&mut self, action: Action) -> Option<Event> {
        match action {
            Action::Connect { id, addr } | Action::ConnectFrom { id, addr, .. } => {
                self.pending.push_back(Output::ConnectUrl { socket: id.to_bits(), url: url(&addr)? });
                self.sockets.insert(id.to_bits(), addr);
                None
            }
            Action::Shutdown { id, .. } => Some(Event::Shutdown { socket: id.to_bits(), user: 0 }),
            Action::Close { id, .. } => {
                self.sockets.remove(&id.to_bits());
                Some(Event::Close { socket: id.to_bits(), user: 0 })
            }
            _ => None,
        }
    }
}

fn url(address: &Multiaddr) -> Option<String> {
    let location = address.location()?;
    let scheme = match location.transport {
        Transport::WebSocket => "ws",
        Transport::SecureWebSocket => "wss",
        _ => return None,
    };
    // A page cannot ask an IP address for the certificate of a name, so it dials the name.
    let host = match (location.server_name, location.host) {
        (Some(name), _) | (_, Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) => {
            // With `@`, `#` or `:` in a name, a peer could choose another host or port than the node has judged.
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)).then(|| name.to_owned())?
        }
        (_, Protocol::Ip4(ip)) => ip.to_string(),
        (_, Protocol::Ip6(ip)) => format!("[{ip}]"),
        _ => return None,
    };
    let path = location.path.unwrap_or_default();
    Some(format!("{scheme}://{host}:{}/{}", location.port, path.strip_prefix('/').unwrap_or(path)))
}

pub(super) fn is_dialable(address: &Multiaddr) -> bool {
    url(address).is_some()
}

/// Whether an address is dialable, or a circuit through a relay at such an address.
pub(super) fn is_reachable(address: &Multiaddr) -> bool {
    is_dialable(address) || address.relay_addr().is_some_and(|relay| is_dialable(&relay))
}

pub(super) fn check_reachable(address: &Multiaddr) -> Result<()> {
    if is_reachable(address) {
        return Ok(());
    }
    Err(ErrorKind::Invalid.because(format_args!(
        "{address} is not a WebSocket address; the peer must listen on one like /ip4/192.0.2.1/tcp/4001/ws"
    )))
}
