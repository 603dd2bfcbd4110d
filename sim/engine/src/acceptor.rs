//! Listeners of the simulated network.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
};

use septa_driver::runtime::{Acceptor, Socket};

use crate::{
    binding::Binding,
    ids::HostId,
    network::{Network, ports::PortId},
};

/// A listening socket. Dropping it drops the connections that wait to be accepted.
pub(crate) struct SimAcceptor {
    network: Arc<Network>,
    id: PortId,
}

impl SimAcceptor {
    pub(crate) fn listen(network: Arc<Network>, host: HostId, addr: SocketAddr) -> io::Result<Self> {
        network.check_bindable(host, addr.ip())?;
        let id = network.ports(|ports| ports.bind(host, Binding::exclusive(addr.ip()), addr.port(), false))?;
        let acceptor = Self { network, id };
        acceptor.network.ports(|ports| ports.listen(id))?;
        Ok(acceptor)
    }
}

impl Acceptor for SimAcceptor {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        self.network.ports(|ports| ports.get(self.id).poll_accept(cx.waker())).map_ok(Socket::from)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(self.network.ports(|ports| ports.get(self.id).binding.ip), self.id.port))
    }

    fn share_port(&self) -> io::Result<()> {
        self.network.ports(|ports| ports.get(self.id).binding.reuses_port = true);
        Ok(())
    }
}

impl Drop for SimAcceptor {
    fn drop(&mut self) {
        // Waiting connections are dropped after the lock is released.
        drop(self.network.ports(|ports| ports.release(self.id)));
    }
}
