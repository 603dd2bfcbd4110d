//! A bound TCP socket, which listens or dials.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::pin,
    sync::Arc,
    task::{Poll, Waker},
    time::Duration,
};

use septa_driver::runtime::BoxFuture;

use super::stream::Connection;
use crate::{
    binding::Binding, dial::dial, event::Event, ids::HostId, nat, network::ports::PortId, socket::Endpoint,
    world::World,
};

/// Linux gives up a dial after six retransmissions.
const DIAL_TIMEOUT: Duration = Duration::from_secs(127);

/// A handshake in progress. Dropping it cancels the dial.
pub type Dial = BoxFuture<'static, io::Result<Connection>>;

/// A TCP port of a host. Dropping it resets the connections that wait to be accepted.
pub struct TcpPort {
    world: Arc<World>,
    host: HostId,
    id: PortId,
    is_ephemeral: bool,
}

impl TcpPort {
    pub(super) fn bind(world: Arc<World>, host: HostId, binding: Binding, port: u16) -> io::Result<Self> {
        world.network.check_bindable(host, binding.ip)?;
        let now = world.schedule.now();
        if world.network.ports(|ports| ports.is_in_time_wait(host, binding, port, now)) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let id = world.network.ports(|ports| ports.bind(host, binding, port, true))?;
        Ok(Self { world, host, id, is_ephemeral: port == 0 })
    }

    /// Returns the number of the port.
    pub fn number(&self) -> u16 {
        self.id.port
    }

    /// Changes which other sockets can take this port from now on.
    pub fn set_reuse(&self, reuses_address: bool, reuses_port: bool) {
        self.world.network.ports(|ports| {
            let binding = &mut ports.get(self.id).binding;
            binding.reuses_address = reuses_address;
            binding.reuses_port = reuses_port;
        });
    }

    /// Starts to take connections.
    pub fn listen(&self) -> io::Result<()> {
        self.world.network.ports(|ports| ports.listen(self.id))
    }

    /// Returns whether an accept would not block, and wakes `waker` at the next connection.
    pub fn can_accept(&self, waker: &Waker) -> bool {
        self.world.network.ports(|ports| {
            let bound = ports.get(self.id);
            bound.waker = Some(waker.clone());
            !bound.backlog.is_empty() || !bound.errors.is_empty()
        })
    }

    /// Takes the oldest waiting connection.
    pub fn accept(&self, waker: &Waker) -> io::Result<Connection> {
        match self.world.network.ports(|ports| ports.get(self.id).poll_accept(waker)) {
            Poll::Ready(endpoint) => Ok(Connection { endpoint: endpoint?, clock: self.world.clock.clone() }),
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    /// Dials from `local`, which has this port. `timeout` can shorten the time after which Linux gives up.
    pub fn dial(&self, local: SocketAddr, remote: SocketAddr, timeout: Option<Duration>) -> Dial {
        let world = self.world.clone();
        let host = self.host;
        let is_ephemeral = self.is_ephemeral;
        Box::pin(async move {
            let mut handshake = pin!(handshake(&world, (host, local), remote, is_ephemeral));
            let mut expiry = pin!(world.sleep(timeout.unwrap_or(DIAL_TIMEOUT).min(DIAL_TIMEOUT)));
            let dialed = poll_fn(|cx| match handshake.as_mut().poll(cx) {
                Poll::Pending => expiry.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into())),
                ready => ready,
            })
            .await;

            if let Err(error) = &dialed {
                world.sink.emit(Event::DialFailed { dialer: host, remote, why: error.kind(), is_plain: true });
            }
            Ok(Connection { endpoint: dialed?, clock: world.clock.clone() })
        })
    }
}

async fn handshake(
    world: &World,
    (host, local): (HostId, SocketAddr),
    remote: SocketAddr,
    is_ephemeral: bool,
) -> io::Result<Endpoint> {
    let network = &world.network;
    let is_direct = is_ephemeral && !network.topology(|topology| topology.is_involved(host, remote.ip()));
    if is_direct || network.host_of(host, remote.ip()) == Some(host) {
        dial(network, host, Some(&local), remote).await
    } else {
        nat::dial::dial(network, |time| world.sleep(time), (host, local), remote, true).await
    }
}

impl Drop for TcpPort {
    fn drop(&mut self) {
        let Some(bound) = self.world.network.ports(|ports| ports.release(self.id)) else { return };
        for endpoint in bound.backlog {
            endpoint.half.abort();
        }
    }
}
