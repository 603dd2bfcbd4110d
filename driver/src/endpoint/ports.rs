//! The UDP sockets of an endpoint.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use septa_core::{
    Seed,
    quic::{self, can_reach},
};
use septa_tls::Tls;

use crate::{connection::Port, runtime::UdpBind, tasks::Tasks};

pub(super) struct Ports {
    tls: Arc<Tls>,
    open: Mutex<Vec<Weak<Port>>>,
}

impl Ports {
    /// `None` without the feature `quic`.
    pub(super) fn new(tls: Arc<Tls>) -> Option<Self> {
        cfg!(feature = "quic").then(|| Self { tls, open: Mutex::default() })
    }

    /// Returns a port that listens on `addr`. The connections of an earlier listener may still hold its socket.
    pub(super) async fn listen(&self, tasks: &Arc<Tasks>, addr: SocketAddr) -> io::Result<Arc<Port>> {
        let port = match self.all().into_iter().find(|port| port.local == addr && !port.is_listening()) {
            Some(port) => port,
            None => self.bind(tasks, addr).await?,
        };
        port.set_listening(true);
        Ok(port)
    }

    /// Returns a port that reaches `remote`. It listens if one does, so that peers observe the port of that.
    pub(super) fn find(&self, remote: SocketAddr) -> Option<Arc<Port>> {
        self.all().into_iter().filter(|port| can_reach(port.local, remote)).min_by_key(|port| !port.is_listening())
    }

    /// Works like [`find`](Self::find), and binds a port if there is none.
    pub(super) async fn find_or_bind(&self, tasks: &Arc<Tasks>, remote: SocketAddr) -> io::Result<Arc<Port>> {
        let any: IpAddr = if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        match self.find(remote) {
            Some(port) => Ok(port),
            None => self.bind(tasks, SocketAddr::new(any, 0)).await,
        }
    }

    async fn bind(&self, tasks: &Arc<Tasks>, addr: SocketAddr) -> io::Result<Arc<Port>> {
        let socket = tasks.runtime.bind_udp(UdpBind::quic(addr)).await?;
        let endpoint = new_endpoint(self.tls.clone(), socket.local_addr()?, tasks.runtime.seed())?;
        let port = Port::start(tasks, socket, endpoint);
        self.open.lock().unwrap_or_else(PoisonError::into_inner).push(Arc::downgrade(&port));
        Ok(port)
    }

    fn all(&self) -> Vec<Arc<Port>> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|port| port.strong_count() > 0);
        open.iter().filter_map(Weak::upgrade).collect()
    }
}

#[cfg(feature = "quic")]
fn new_endpoint(tls: Arc<Tls>, socket: SocketAddr, seed: Seed) -> io::Result<Box<dyn quic::Endpoint>> {
    Ok(septa_quic::Quic::new(tls, seed).endpoint(socket))
}

#[cfg(not(feature = "quic"))]
fn new_endpoint(_: Arc<Tls>, _: SocketAddr, _: Seed) -> io::Result<Box<dyn quic::Endpoint>> {
    Err(io::ErrorKind::Unsupported.into())
}
