//! Dials as libp2p-dns and libp2p-tcp do: by name or address, and from a listening port if possible.

use std::{
    collections::BTreeSet,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_driver::runtime::{Runtime, Socket};
use septa_sim_tokio::Context;

use crate::Connection;

pub(crate) enum Target {
    Address(SocketAddr),
    Name { name: String, port: u16, has_family: fn(&SocketAddr) -> bool },
}

#[derive(Clone)]
pub(crate) struct Dialer {
    runtime: Arc<dyn Runtime>,
    pending: PendingDials,
}

impl Dialer {
    pub(crate) fn new(cx: &Context) -> Self {
        Self { runtime: cx.runtime(), pending: cx.shared(|pending: &mut PendingDials| pending.clone()) }
    }

    /// Tries each address of the target in turn. The connection can come from one of the `reusable` addresses.
    pub(crate) async fn dial(self, target: Target, reusable: Vec<SocketAddr>) -> io::Result<Connection> {
        let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the name has no address of this IP version");
        for remote in self.resolve(target).await? {
            match self.connect(remote, &reusable).await {
                Ok(socket) => return Ok(Connection(socket)),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    async fn resolve(&self, target: Target) -> io::Result<Vec<SocketAddr>> {
        match target {
            Target::Address(address) => Ok(vec![address]),
            Target::Name { name, port, has_family } => {
                let mut addresses = self.runtime.resolve(&name, port).await?;
                addresses.retain(has_family);
                Ok(addresses)
            }
        }
    }

    async fn connect(&self, remote: SocketAddr, reusable: &[SocketAddr]) -> io::Result<Socket> {
        let scope = |address: &SocketAddr| (address.is_ipv4(), address.ip().is_loopback());
        if let Some(&local) = reusable.iter().find(|local| scope(local) == scope(&remote))
            && let Some(_reservation) = self.pending.reserve(local, remote)
        {
            match self.runtime.connect_from(local, remote).await {
                // These two ports are already connected.
                Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
                result => return result,
            }
        }
        self.runtime.connect(remote).await
    }
}

/// The pairs of listening ports between which a dial is under way, on any host of the run.
///
/// Two such dials that cross make one connection with two initiators, whose handshake fails. That is rare between real
/// machines. Simulated hosts start at the same instant, so their dials would cross at every retry.
#[derive(Clone, Default)]
struct PendingDials(Arc<Mutex<BTreeSet<Pair>>>);

type Pair = (SocketAddr, SocketAddr);

impl PendingDials {
    fn reserve(&self, local: SocketAddr, remote: SocketAddr) -> Option<Reservation<'_>> {
        let pair = (local.min(remote), local.max(remote));
        let is_free = local != remote && self.lock().insert(pair);
        if is_free { Some(Reservation { pending: self, pair }) } else { None }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<Pair>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Reservation<'p> {
    pending: &'p PendingDials,
    pair: Pair,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.pending.lock().remove(&self.pair);
    }
}
