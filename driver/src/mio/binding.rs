//! Listens on all sockets that an address stands for, and announces them. Core's [`Binder`] chooses them.

use std::{
    io, mem,
    net::SocketAddr,
    pin::pin,
    slice,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use septa_core::{
    Host, Instant, Multiaddr, Seed,
    multiaddr::{
        Transport,
        binding::{Binder, Binding, Failure, MAX_REBINDS, REBIND_INTERVAL, dialable_address},
    },
    node::{Component, Event},
};
use septa_tls::Tls;

use crate::{EventLoop, ListenError, adapter, interface_watch::ips_of};

pub(super) struct Listeners {
    bound: Vec<Multiaddr>,
    /// The skipped QUIC listeners whose ports are in use, each with the attempts that it has left.
    taken: Vec<(Multiaddr, u32)>,
    rebind_at: Instant,
    #[cfg(feature = "quic")]
    quic: septa_quic::Quic,
}

impl Listeners {
    #[cfg(not(feature = "quic"))]
    pub(super) fn new(_: &mut EventLoop, _: &mut Host, _: Arc<Tls>, _: Seed) -> io::Result<Self> {
        Ok(Self { bound: Vec::new(), taken: Vec::new(), rebind_at: Instant::EPOCH })
    }

    /// Binds a UDP socket of each family, from which QUIC dials while no listener reaches the peer.
    #[cfg(feature = "quic")]
    pub(super) fn new(event_loop: &mut EventLoop, host: &mut Host, tls: Arc<Tls>, seed: Seed) -> io::Result<Self> {
        let mut quic = septa_quic::Quic::new(tls, seed);
        if host.check_quic().is_err() {
            return Ok(Self { bound: Vec::new(), taken: Vec::new(), rebind_at: Instant::EPOCH, quic });
        }

        for any in [SocketAddr::from(([0_u8; 4], 0)), SocketAddr::from(([0_u16; 8], 0))] {
            match at_once(event_loop.bind_udp(any)) {
                Ok(local) => {
                    quic.may_fragment(event_loop.may_fragment(local)).dial_from(host, local);
                }
                Err(error) if crate::system_error::classify(&error) == Ok(io::ErrorKind::QuotaExceeded) => {
                    return Err(error);
                }
                // Many machines have no IPv6. A dial then fails as unreachable.
                Err(_) => {}
            }
        }
        Ok(Self { bound: Vec::new(), taken: Vec::new(), rebind_at: Instant::EPOCH, quic })
    }

    /// Starts the listeners of `binding`, and returns an address that peers can dial.
    pub(super) fn bind(
        &mut self,
        event_loop: &mut EventLoop,
        host: &mut Host,
        binding: Binding,
    ) -> Result<Multiaddr, ListenError> {
        if host.is_shutting_down() {
            return Err(ListenError::ShutDown);
        }

        let mut binder = Binder::new(&[binding], cfg!(feature = "quic") && host.check_quic().is_ok());
        while let Some(address) = binder.next_address() {
            match self.listen(event_loop, host, &address) {
                Ok(listener) => binder.handle_bound(listener),
                Err(error) => match binder.handle_failed() {
                    Failure::Fatal => return Err(error),
                    Failure::Skipped => {
                        if error.is_taken_udp_port(&address) && !self.bound.contains(&address) {
                            self.taken.push((address.clone(), MAX_REBINDS));
                        }
                        let cause = error.describe_skipped(&address);
                        let component = Component::Listener(with_peer(host, address));
                        host.report(Event::Failing { component, cause });
                    }
                    Failure::Retried => {}
                },
            }
        }

        let listeners = binder.finish();
        self.announce(host, &listeners);

        let ips = ips_of(&adapter::list_interfaces().unwrap_or_default());
        let address = dialable_address(&listeners, &ips).unwrap_or_else(|| listeners[0].clone());
        Ok(with_peer(host, address))
    }

    /// When [`rebind`](Self::rebind) has work.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.taken.is_empty()).then_some(self.rebind_at)
    }

    /// Starts the skipped QUIC listeners whose ports have become free.
    pub(super) fn rebind(&mut self, now: Instant, event_loop: &mut EventLoop, host: &mut Host) {
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return;
        }
        self.rebind_at = now.saturating_add(REBIND_INTERVAL);
        if host.refuses_inbound() {
            return self.taken.clear();
        }

        for (address, attempts) in mem::take(&mut self.taken) {
            match self.listen(event_loop, host, &address) {
                Ok(listener) => {
                    self.announce(host, slice::from_ref(&listener));
                    host.report(Event::Recovered { component: Component::Listener(with_peer(host, listener)) });
                }
                Err(_) if attempts > 1 => self.taken.push((address, attempts - 1)),
                Err(_) => {}
            }
        }
    }

    fn announce(&mut self, host: &mut Host, listeners: &[Multiaddr]) {
        self.bound.extend_from_slice(listeners);
        host.node_mut().set_listeners(&self.bound);
        host.announce_also(listeners);
    }

    /// Starts one listener, and returns its address with the actual port.
    fn listen(
        &mut self,
        event_loop: &mut EventLoop,
        host: &mut Host,
        address: &Multiaddr,
    ) -> Result<Multiaddr, ListenError> {
        let unsupported = || ListenError::Unsupported { addr: address.clone() };
        let (transport, socket) = address.socket().ok_or_else(unsupported)?;

        let bound = match transport {
            #[cfg(feature = "quic")]
            Transport::Quic if host.check_quic().is_ok() => self.listen_on_udp(event_loop, host, socket),
            Transport::Quic => return Err(unsupported()),
            Transport::SecureWebSocket => {
                let cause = "these sockets have no certificate; listen on /ws behind a proxy that has one".to_owned();
                return Err(ListenError::Certificate { addr: address.clone(), cause });
            }
            _ if host.node().transports().contains(transport) => at_once(event_loop.listen(socket)),
            _ => return Err(unsupported()),
        };
        let bound: SocketAddr = bound.map_err(|error| ListenError::of_system(socket, &error))?;
        Ok(transport.at(bound))
    }

    #[cfg(feature = "quic")]
    fn listen_on_udp(
        &mut self,
        event_loop: &mut EventLoop,
        host: &mut Host,
        addr: SocketAddr,
    ) -> io::Result<SocketAddr> {
        let local = at_once(event_loop.bind_udp(addr))?;
        self.quic.may_fragment(event_loop.may_fragment(local)).listen(host, local);
        Ok(local)
    }
}

fn with_peer(host: &Host, address: Multiaddr) -> Multiaddr {
    address.clone().with_peer(host.peer_id()).unwrap_or(address)
}

/// Returns the outcome of listening or binding, which never wait on mio.
fn at_once<T>(future: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(outcome) => outcome,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}
