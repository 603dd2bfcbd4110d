//! Simulates a TCP handshake that passes routers, or begins at a chosen port.
//!
//! A request that is dropped is repeated after 1 s, 2 s, 4 s and so on. One that meets a request of the other end, between
//! the same ports, makes one connection that both have dialed (RFC 9293, simultaneous open).

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::pin,
    sync::{Arc, Weak},
    task::{Poll, Waker},
    time::Duration,
};

use septa_core::multiaddr::Transport::Tcp;

use super::{
    sockets::{Dialing, Tuple},
    topology::Inner,
};
use crate::{
    dial::{Transit, failure_of, hang_if_vacant},
    ids::{HostId, NO_HOST},
    network::{Network, Opening},
    plan::DialFault,
    socket::Endpoint,
};

/// Ends a dial, however its future ends.
struct Registration<'n>(&'n Network, Tuple);

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        drop(self.0.sockets(|sockets| sockets.dialing.remove(&self.1)));
    }
}

/// Dials from a bound address. `sleep` waits on the simulation's own clock.
pub(crate) async fn dial<S: Future<Output = ()>>(
    network: &Arc<Network>,
    sleep: impl Fn(Duration) -> S,
    (host, local): (HostId, SocketAddr),
    remote: SocketAddr,
    is_plain: bool,
) -> io::Result<Endpoint> {
    let tuple = (Inner::new(host, local), remote);
    network.sockets(|sockets| {
        sockets.connected.retain(|_, wire| wire.strong_count() > 0);
        let former = sockets.connected.get(&tuple).and_then(Weak::upgrade);
        if sockets.dialing.contains_key(&tuple) || former.is_some_and(|wire| !wire.is_forgotten_by(host)) {
            return Err(io::Error::from(io::ErrorKind::AddrNotAvailable));
        }
        Ok(_ = sockets.dialing.insert(tuple, Dialing::default()))
    })?;
    let _registration = Registration(network, tuple);
    let mut requests = pin!(request(network, sleep, (host, local), remote, is_plain));
    poll_fn(|cx| {
        let crossed = network.sockets(|sockets| {
            let dialing = sockets.dialing.get_mut(&tuple)?;
            dialing.waker = Some(cx.waker().clone());
            dialing.socket.take()
        });
        crossed.map_or_else(|| requests.as_mut().poll(cx), |socket| Poll::Ready(Ok(socket)))
    })
    .await
}

async fn request<S: Future<Output = ()>>(
    network: &Arc<Network>,
    sleep: impl Fn(Duration) -> S,
    (host, local): (HostId, SocketAddr),
    remote: SocketAddr,
    is_plain: bool,
) -> io::Result<Endpoint> {
    let send = || network.topology(|topology| topology.send((network.now(), Tcp), (host, local), remote));
    let mut pause = Duration::from_secs(1);
    loop {
        let source = send();
        // Routers decide on arrival which host gets the request.
        sleep(network.draw_arrival(host, NO_HOST).saturating_duration_since(network.now())).await;
        if let Some((to, target)) =
            network.topology(|topology| topology.receive((network.now(), Tcp), (host, source), remote))
        {
            let fault = network.dial_fault(host, to, target);
            if !matches!(fault, Some(DialFault::Hanging | DialFault::Nat)) {
                Transit::new(network, host, to, true).await;
                hang_if_vacant(network, [source.ip(), remote.ip()]).await;
                failure_of(fault)?;
                // The router can have lost the mapping meanwhile, and then the response does not get in.
                if send().port() != source.port() {
                    continue;
                }
                let is_full = fault == Some(DialFault::BacklogFull);
                return connect(network, [(host, local, remote), (to, target, source)], is_full, is_plain);
            }
        }
        sleep(pause).await;
        pause = pause.saturating_mul(2);
    }
}

/// Connects two ends, each given as its host and the local and remote address of its socket.
fn connect(
    network: &Arc<Network>,
    ends: [(HostId, SocketAddr, SocketAddr); 2],
    is_full: bool,
    is_plain: bool,
) -> io::Result<Endpoint> {
    let ([(host, local, remote), (to, target, source)], now) = (ends, network.now());
    let tuples = ends.map(|(host, local, remote)| (Inner::new(host, local), remote));
    let is_crossing =
        network.sockets(|sockets| sockets.dialing.get(&tuples[1]).is_some_and(|other| other.socket.is_none()));
    if !is_crossing && !network.is_accepting(to, target) {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    let is_plain = is_plain || network.has_plain_listener(to, target);
    let opening = Opening { is_reset: is_full && !is_crossing, is_plain };
    let (wire, near, mut far) = network.pair((host, local), (to, remote), opening);
    (far.local, far.remote) = (target, source);
    let lifetimes =
        tuples.map(|(inner, remote)| network.topology(|topology| topology.attach(now, inner, remote, &wire)));
    lifetimes.into_iter().flatten().min().into_iter().for_each(|lifetime| wire.limit_idle(lifetime));
    network.sockets(|sockets| sockets.connected.extend(tuples.map(|tuple| (tuple, Arc::downgrade(&wire)))));
    if is_crossing {
        let waker = network.sockets(|sockets| {
            let other = sockets.dialing.get_mut(&tuples[1])?;
            other.socket = Some(far);
            other.waker.take()
        });
        waker.into_iter().for_each(Waker::wake);
    } else if !is_full {
        network.offer(to, far);
    }
    Ok(near)
}
