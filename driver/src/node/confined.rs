//! The runtime of a node with [`dial_with`](super::NodeBuilder::dial_with), on which nothing can go around the closure.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use septa_core::{Instant, Seed, crypto::Provider};

use crate::runtime::{
    Acceptor, BoxFuture, DefaultRoute, FileSystem, InterfaceAddr, Runtime, Socket, Timer, UdpBind, UdpSocket,
};

/// Refuses whatever would send a packet, except for the replies of listeners.
///
/// The node does not ask for any of that. This also stops the protocols that run on it, and those to come.
#[derive(Debug)]
pub(super) struct Confined(pub(super) Arc<dyn Runtime>);

fn refuse<T>() -> BoxFuture<'static, io::Result<T>> {
    let cause = "a node with `dial_with` reaches the network only through that closure";
    Box::pin(async move { Err(io::Error::new(io::ErrorKind::Unsupported, cause)) })
}

impl Runtime for Confined {
    fn connect(&self, _: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        refuse()
    }

    fn connect_from(&self, _: SocketAddr, _: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        refuse()
    }

    fn resolve(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        refuse()
    }

    fn resolve_txt(&self, _: &str) -> BoxFuture<'static, io::Result<Vec<String>>> {
        refuse()
    }

    fn bind_udp(&self, _: UdpBind) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        refuse()
    }

    fn default_route(&self) -> BoxFuture<'static, io::Result<DefaultRoute>> {
        refuse()
    }

    fn has_crashed(&self) -> bool {
        self.0.has_crashed()
    }

    fn now(&self) -> Instant {
        self.0.now()
    }

    fn unix_time(&self) -> Duration {
        self.0.unix_time()
    }

    fn timer(&self) -> Box<dyn Timer> {
        self.0.timer()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.0.sleep(duration)
    }

    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>) {
        self.0.spawn(name, task);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.0.spawn_blocking(work);
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        self.0.listen(addr)
    }

    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        self.0.interfaces()
    }

    fn interfaces_changed(&self) -> BoxFuture<'static, ()> {
        self.0.interfaces_changed()
    }

    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        self.0.file_system()
    }

    fn seed(&self) -> Seed {
        self.0.seed()
    }

    fn provider(&self) -> Arc<dyn Provider> {
        self.0.provider()
    }

    fn has_aes_instructions(&self) -> bool {
        self.0.has_aes_instructions()
    }
}
