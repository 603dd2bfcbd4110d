//! The UDP sockets of an endpoint.

use std::{
    cmp::Reverse,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use septa_core::{
    Seed,
    quic::{self, closeness},
};
use septa_tls::Tls;

use crate::{
    connection::Port,
    runtime::{InterfaceAddr, UdpBind, UdpSocket},
    tasks::Tasks,
};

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
    ///
    /// If any port will do, it is the one from which earlier dials have left, because their peers have observed that.
    pub(super) async fn listen(&self, tasks: &Arc<Tasks>, addr: SocketAddr) -> io::Result<Arc<Port>> {
        let fits = |local: SocketAddr| {
            local == addr || (addr.port() == 0 && local.ip() == addr.ip() && addr.ip().is_unspecified())
        };
        let port = match self.all().into_iter().find(|port| fits(port.local) && !port.is_listening()) {
            Some(port) => port,
            None => self.bind(tasks, addr).await?,
        };
        port.set_listening(true);
        Ok(port)
    }

    /// Returns the best port for `remote`. It listens if one does, so that peers observe the port of that.
    pub(super) fn find(&self, remote: SocketAddr) -> Option<Arc<Port>> {
        best(self.all(), remote)
    }

    /// Returns the port of a connection whose own address is `local`.
    pub(super) fn at(&self, local: SocketAddr) -> Option<Arc<Port>> {
        let is_any = |ip: IpAddr| ip.is_unspecified() && ip.is_ipv4() == local.is_ipv4();
        self.all()
            .into_iter()
            .find(|port| port.local == local || (port.local.port() == local.port() && is_any(port.local.ip())))
    }

    /// Works like [`find`](Self::find), and binds a port if there is none.
    ///
    /// Only a punch must leave from a listener. Other dials avoid one whose IP may have no route to `remote`.
    pub(super) async fn for_dial(
        &self,
        tasks: &Arc<Tasks>,
        remote: SocketAddr,
        is_punch: bool,
    ) -> io::Result<Arc<Port>> {
        let mut found = self.find(remote);
        if let Some(own) = found.as_ref().map(|port| port.local)
            && !(is_punch || own.ip().is_unspecified() || own.ip().is_loopback())
            && !has_route(&tasks.runtime.interfaces().await.unwrap_or_default(), own, remote)
        {
            found = best(self.all().into_iter().filter(|port| port.local.ip().is_unspecified()), remote);
        }
        let any: IpAddr = if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        match found {
            Some(port) => Ok(port),
            None => self.bind(tasks, SocketAddr::new(any, 0)).await,
        }
    }

    async fn bind(&self, tasks: &Arc<Tasks>, addr: SocketAddr) -> io::Result<Arc<Port>> {
        let socket = tasks.runtime.bind_udp(UdpBind::quic(addr)).await?;
        let endpoint = new_endpoint(self.tls.clone(), &*socket, tasks.runtime.seed())?;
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

fn best(ports: impl IntoIterator<Item = Arc<Port>>, remote: SocketAddr) -> Option<Arc<Port>> {
    let ranked =
        ports.into_iter().filter_map(|port| Some(((port.is_listening(), closeness(port.local, remote)?), port)));
    Some(ranked.min_by_key(|(rank, _)| Reverse(*rank))?.1)
}

/// Whether packets from `own` surely reach `remote`: it is in the same subnet, or no other interface leads anywhere.
fn has_route(interfaces: &[InterfaceAddr], own: SocketAddr, remote: SocketAddr) -> bool {
    let Some(home) = interfaces.iter().find(|it| it.ip == own.ip()) else { return true };
    let is_rival =
        |it: &InterfaceAddr| it.index != home.index && it.ip.is_ipv4() == own.is_ipv4() && !it.ip.is_loopback();
    closeness(own, remote) >= Some(home.prefix_len.into()) || !interfaces.iter().any(is_rival)
}

#[cfg(feature = "quic")]
fn new_endpoint(tls: Arc<Tls>, socket: &dyn UdpSocket, seed: Seed) -> io::Result<Box<dyn quic::Endpoint>> {
    Ok(septa_quic::Quic::new(tls, seed).may_fragment(socket.may_fragment()).endpoint(socket.local_addr()?))
}

#[cfg(not(feature = "quic"))]
fn new_endpoint(_: Arc<Tls>, _: &dyn UdpSocket, _: Seed) -> io::Result<Box<dyn quic::Endpoint>> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_on_one_of_several_interfaces_is_used_only_in_its_subnet() {
        let at = |ip: [u8; 4]| SocketAddr::from((ip, 1));
        let interfaces = [("lo", [127, 0, 0, 1]), ("vpn", [10, 8, 0, 2]), ("eth0", [192, 168, 1, 2])];
        let interfaces = Vec::from_iter(
            interfaces.iter().zip(1..).map(|((name, ip), n)| InterfaceAddr::new(*name, n, (*ip).into(), 24)),
        );
        assert!(has_route(&interfaces, at([10, 8, 0, 2]), at([10, 8, 0, 200])));
        assert!(!has_route(&interfaces, at([10, 8, 0, 2]), at([10, 8, 1, 1])));
        assert!(has_route(&interfaces[..2], at([10, 8, 0, 2]), at([192, 0, 2, 1])));
    }
}
