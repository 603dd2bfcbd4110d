//! UDP sockets.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Mutex,
    task::Waker,
    time::Duration,
};

use septa_sim_engine::plain::{Filter, Stack, UdpPort};
use septa_sim_libc::{Address, Answer, Errno, Incoming, Route, c};

use super::{
    dns,
    family::{Family, destination},
    interfaces,
    multicast::Multicast,
    options::{ERROR_OPTION, Options, V6_ONLY, encode},
    socket::{OptionId, Socket, copy_datagram, errno, when},
};
use crate::platform::{
    descriptors::{ERROR, Events, Object, READABLE, WRITABLE, WaitQueue},
    threads::lock,
};

pub(super) struct UdpSocket {
    stack: Stack,
    family: Family,
    queue: WaitQueue,
    waker: Waker,
    state: Mutex<State>,
}

struct State {
    port: Option<UdpPort>,
    /// The address that the program has bound.
    ip: IpAddr,
    /// The source address that `connect` has chosen, and the peer.
    connected: Option<(IpAddr, SocketAddr)>,
    options: Options,
    multicast: Multicast,
}

impl UdpSocket {
    pub(super) fn new(stack: Stack, family: Family) -> Self {
        let queue = WaitQueue::default();
        let waker = queue.waker(READABLE | ERROR);
        let options = Options::new(family.domain(), c::SOCK_DGRAM, c::IPPROTO_UDP);
        let state =
            State { port: None, ip: family.unbound().ip(), connected: None, options, multicast: Multicast::default() };
        Self { stack, family, queue, waker, state: Mutex::new(state) }
    }

    /// Returns the socket's port, and binds it to `address` first if it has none.
    fn port_or_bind<'s>(&self, state: &'s mut State, address: SocketAddr) -> Answer<&'s UdpPort> {
        if let Some(port) = state.port.take() {
            return Ok(state.port.insert(port));
        }
        let port = self.stack.bind_udp(state.filter(address.ip()), address.port()).map_err(errno)?;
        state.ip = address.ip();
        // A thread that waits already must leave its waker at the new port.
        self.waker.wake_by_ref();
        Ok(state.port.insert(port))
    }

    fn destination(&self, state: &State, address: &Address) -> Answer<SocketAddr> {
        let remote = match address {
            // Unlike TCP, an IPv6 socket also takes these.
            Address::Ip(remote @ SocketAddr::V4(_)) => *remote,
            _ => self.family.parse(address)?,
        };
        if UdpPort::is_broadcast(remote.ip()) && !state.options.is_set((c::SOL_SOCKET, c::SO_BROADCAST)) {
            return Err(Errno(c::EACCES));
        }
        destination(&state.options.binding(state.ip), remote)
    }

    fn source_for(&self, state: &State, to: IpAddr) -> IpAddr {
        let ip = state.local_ip();
        let is_unicast = !ip.is_unspecified() && !ip.is_multicast() && !UdpPort::is_broadcast(ip);
        if is_unicast { ip } else { state.multicast.source_for(to).unwrap_or_else(|| self.stack.source_for(to)) }
    }
}

impl State {
    fn local_ip(&self) -> IpAddr {
        self.connected.map_or(self.ip, |(source, _)| source)
    }

    fn peer(&self) -> Option<SocketAddr> {
        self.connected.map(|(_, peer)| peer)
    }

    fn filter(&self, ip: IpAddr) -> Filter {
        Filter { binding: self.options.binding(ip), peer: self.peer(), groups: self.multicast.groups.clone() }
    }

    fn update_filter(&self) {
        if let Some(port) = &self.port {
            port.set_filter(self.filter(self.local_ip()));
        }
    }

    fn take_error(&self) -> Answer<()> {
        if self.port.as_ref().is_some_and(UdpPort::take_refusal) { Err(Errno(c::ECONNREFUSED)) } else { Ok(()) }
    }

    fn loops_multicast(&self, to: IpAddr) -> bool {
        let option = if to.is_ipv6() {
            (c::IPPROTO_IPV6, c::IPV6_MULTICAST_LOOP)
        } else {
            (c::IPPROTO_IP, c::IP_MULTICAST_LOOP)
        };
        !to.is_multicast() || self.options.is_set(option)
    }
}

impl Socket for UdpSocket {
    fn is_stream(&self) -> bool {
        false
    }

    fn bind(&self, address: &Address) -> Answer<()> {
        let address = self.family.parse(address)?;
        let mut state = lock(&self.state);
        if state.port.is_some() {
            return Err(Errno(c::EINVAL));
        }
        self.port_or_bind(&mut state, address).map(drop)
    }

    fn connect(&self, address: &Address) -> Answer<()> {
        let mut state = lock(&self.state);
        if *address == Address::Unspecified {
            state.connected = None;
        } else {
            let peer = self.destination(&state, address)?;
            self.port_or_bind(&mut state, self.family.unbound())?;
            state.connected = Some((self.source_for(&state, peer.ip()), peer));
        }
        state.update_filter();
        Ok(())
    }

    fn local_address(&self) -> Address {
        let state = lock(&self.state);
        self.family.show(SocketAddr::new(state.local_ip(), state.port.as_ref().map_or(0, UdpPort::number)))
    }

    fn peer_address(&self) -> Answer<Address> {
        Ok(self.family.show(lock(&self.state).peer().ok_or(Errno(c::ENOTCONN))?))
    }

    fn option(&self, id: OptionId) -> Answer<Vec<u8>> {
        let state = lock(&self.state);
        match id {
            ERROR_OPTION => Ok(encode(state.take_error().err().map_or(0, |Errno(error)| error))),
            _ => state.options.get(id),
        }
    }

    fn set_option(&self, id: OptionId, value: &[u8]) -> Answer<()> {
        let mut state = lock(&self.state);
        if id == V6_ONLY && state.port.is_some() {
            return Err(Errno(c::EINVAL));
        }
        match state.multicast.set_option(id, value) {
            Some(answer) => answer?,
            None => state.options.set(id, value)?,
        }
        state.update_filter();
        Ok(())
    }

    fn send(&self, bytes: &[u8], route: &Route) -> Answer {
        let mut state = lock(&self.state);
        let to = match &route.to {
            Some(address) => self.destination(&state, address)?,
            None => state.peer().ok_or(Errno(c::EDESTADDRREQ))?,
        };
        if to.port() == 0 {
            return Err(Errno(c::EINVAL));
        }
        if bytes.len() > UdpPort::MAX_PAYLOAD {
            return Err(Errno(c::EMSGSIZE));
        }
        state.take_error()?;

        let chosen = route.source.map(|source| source.to_canonical()).filter(|source| !source.is_unspecified());
        let source = chosen.unwrap_or_else(|| self.source_for(&state, to.ip()));
        let loops = state.loops_multicast(to.ip());
        let port = self.port_or_bind(&mut state, self.family.unbound())?;
        if !dns::is_server(to) {
            port.send(Some(source), to, bytes, loops).map_err(errno)?;
        } else if let Some(response) = dns::respond(&self.stack, bytes)? {
            port.inject(to, source, &response);
        }
        Ok(bytes.len())
    }

    fn receive(&self, buffer: &mut [u8], is_peek: bool) -> Answer<Incoming> {
        let state = lock(&self.state);
        state.take_error()?;
        let port = state.port.as_ref().ok_or(Errno(c::EAGAIN))?;
        let datagram = port.peek(&self.waker).ok_or(Errno(c::EAGAIN))?;

        let mut incoming = copy_datagram(&datagram.data, self.family.show(datagram.from), buffer);
        let interface = interfaces::index_for(datagram.from.ip());
        if state.options.is_set((c::IPPROTO_IPV6, c::IPV6_RECVPKTINFO)) {
            incoming.to = Some((self.family.show_ip(datagram.to), interface));
        } else if datagram.to.is_ipv4() && state.options.is_set((c::IPPROTO_IP, c::IP_PKTINFO)) {
            incoming.to = Some((datagram.to, interface));
        }

        if !is_peek {
            port.consume(incoming.len);
        }
        Ok(incoming)
    }
}

impl Object for UdpSocket {
    fn describe(&self) -> String {
        match &lock(&self.state).port {
            Some(port) => format!("the UDP socket at port {}", port.number()),
            None => "a UDP socket".to_owned(),
        }
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        Ok(self.receive(buffer, false)?.len)
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        self.send(bytes, &Route::default())
    }

    fn readiness(&self) -> Events {
        let Some(port) = &lock(&self.state).port else { return WRITABLE };
        WRITABLE | when(port.peek(&self.waker).is_some(), READABLE) | when(port.is_refused(), ERROR)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn timeout(&self, events: Events) -> Option<Duration> {
        lock(&self.state).options.timeout(events)
    }

    fn unread_len(&self) -> Answer {
        let next = lock(&self.state).port.as_ref().and_then(|port| port.peek(&self.waker));
        Ok(next.map_or(0, |datagram| datagram.data.len()))
    }

    fn abandon(&self) {
        lock(&self.state).port = None;
    }

    fn file_type(&self) -> c::mode_t {
        c::S_IFSOCK
    }
}
