//! The simulated network as a `Transport`.

use std::{
    fmt,
    future::{Ready, ready},
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, Waker},
};

use futures::future::BoxFuture;
use septa_driver::Runtime;
use septa_sim_tokio::Context;

use super::libp2p_core::{
    Multiaddr, Transport,
    multiaddr::Protocol,
    transport::{DialOpts, ListenerId, PortUse, TransportError, TransportEvent},
};
use crate::{
    Connection,
    dialer::{Dialer, Target},
    listener::{Event, Listener},
};

/// Returns the TCP and DNS of this host. Upgrade it as you would `libp2p::tcp::tokio::Transport`.
pub fn transport(cx: &Context) -> SimTransport {
    SimTransport { runtime: cx.runtime(), dialer: Dialer::new(cx), listeners: Vec::new(), waker: Waker::noop().clone() }
}

/// The [`transport`] of a simulated host. It dials TCP ports at `/ip4`, `/ip6`, `/dns`, `/dns4` and `/dns6` addresses.
pub struct SimTransport {
    runtime: Arc<dyn Runtime>,
    dialer: Dialer,
    listeners: Vec<(ListenerId, Listener)>,
    /// Woken when a listener is added or closed.
    waker: Waker,
}

impl Transport for SimTransport {
    type Output = Connection;
    type Error = io::Error;
    type ListenerUpgrade = Ready<io::Result<Connection>>;
    type Dial = BoxFuture<'static, io::Result<Connection>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        let Some(Target::Address(local)) = parse(&address) else {
            return Err(TransportError::MultiaddrNotSupported(address));
        };
        let listener = Listener::bind(&*self.runtime, local).map_err(TransportError::Other)?;
        self.listeners.push((id, listener));
        self.waker.wake_by_ref();
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let Some((_, listener)) = self.listeners.iter_mut().find(|(other, _)| *other == id) else { return false };
        listener.close();
        self.waker.wake_by_ref();
        true
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        let Some(target) = parse(&address).filter(is_dialable) else {
            return Err(TransportError::MultiaddrNotSupported(address));
        };
        let reusable = match options.port_use {
            PortUse::Reuse => self.listeners.iter().flat_map(|(_, listener)| listener.addresses()).copied().collect(),
            PortUse::New => Vec::new(),
        };
        Ok(Box::pin(self.dialer.clone().dial(target, reusable)))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut task::Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        self.waker.clone_from(cx.waker());
        for (index, (id, listener)) in self.listeners.iter_mut().enumerate() {
            let Poll::Ready(event) = listener.poll(cx) else { continue };
            let id = *id;
            if matches!(event, Event::Closed) {
                self.listeners.remove(index);
            }
            return Poll::Ready(transport_event(id, event));
        }
        Poll::Pending
    }
}

impl fmt::Debug for SimTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimTransport").field("runtime", &self.runtime).finish_non_exhaustive()
    }
}

fn transport_event(listener_id: ListenerId, event: Event) -> TransportEvent<Ready<io::Result<Connection>>, io::Error> {
    match event {
        Event::NewAddress(address) => TransportEvent::NewAddress { listener_id, listen_addr: multiaddr(address) },
        Event::Incoming(Ok(socket)) => TransportEvent::Incoming {
            listener_id,
            local_addr: multiaddr(socket.local),
            send_back_addr: multiaddr(socket.remote),
            upgrade: ready(Ok(Connection(socket))),
        },
        Event::Incoming(Err(error)) => TransportEvent::ListenerError { listener_id, error },
        Event::Closed => TransportEvent::ListenerClosed { listener_id, reason: Ok(()) },
    }
}

/// Returns `None` for the address of another transport, such as a relay's, which can also begin with a TCP port.
fn parse(address: &Multiaddr) -> Option<Target> {
    let mut parts = address.iter();
    let host = parts.next()?;
    let Protocol::Tcp(port) = parts.next()? else { return None };
    if !parts.all(|part| matches!(part, Protocol::P2p(_))) {
        return None;
    }

    match host {
        Protocol::Ip4(ip) => Some(Target::Address((ip, port).into())),
        Protocol::Ip6(ip) => Some(Target::Address((ip, port).into())),
        Protocol::Dns(name) => Some(Target::Name { name: name.into(), port, has_family: |_| true }),
        Protocol::Dns4(name) => Some(Target::Name { name: name.into(), port, has_family: SocketAddr::is_ipv4 }),
        Protocol::Dns6(name) => Some(Target::Name { name: name.into(), port, has_family: SocketAddr::is_ipv6 }),
        _ => None,
    }
}

fn is_dialable(target: &Target) -> bool {
    match target {
        Target::Address(address) => address.port() != 0 && !address.ip().is_unspecified(),
        Target::Name { port, .. } => *port != 0,
    }
}

fn multiaddr(address: SocketAddr) -> Multiaddr {
    Multiaddr::from(address.ip()).with(Protocol::Tcp(address.port()))
}
