//! Supplies an [`EventLoop`](crate::EventLoop) with the sockets of mio and the services of the operating system.

use std::{
    fmt,
    future::ready,
    io,
    net::{SocketAddr, ToSocketAddrs},
    sync::Arc,
    time::Duration,
};

use mio::net::TcpStream;
use septa_core::{Instant, Seed};

use super::{net, reactor::Reactor, workers::Workers};
use crate::{
    adapter::{self, OsSeeds},
    blocking::Blocking,
    runtime::{Acceptor, BoxFuture, DefaultRoute, InterfaceAddr, Runtime, Socket, Timer, UdpBind, UdpSocket},
};

/// A runtime without an executor. Listening and binding are ready at once.
pub(super) struct MioRuntime {
    reactor: Arc<Reactor>,
    workers: Workers,
    seeds: OsSeeds,
}

impl MioRuntime {
    pub(super) fn new(reactor: Arc<Reactor>) -> io::Result<Self> {
        Ok(Self { reactor, workers: Workers::default(), seeds: OsSeeds::new()? })
    }
}

impl Runtime for MioRuntime {
    fn now(&self) -> Instant {
        self.reactor.now()
    }

    fn unix_time(&self) -> Duration {
        adapter::unix_time()
    }

    fn timer(&self) -> Box<dyn Timer> {
        self.reactor.timer()
    }

    fn spawn(&self, name: &str, _task: BoxFuture<'static, ()>) {
        unreachable!("an event loop has no tasks, but has spawned {name}");
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.workers.spawn(work);
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        Box::pin(net::connect(self.reactor.clone(), TcpStream::connect(addr)))
    }

    fn connect_from(&self, local: SocketAddr, remote: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        Box::pin(net::connect(self.reactor.clone(), adapter::connect_from(local, remote).map(TcpStream::from_std)))
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        Box::pin(ready(net::listen(&self.reactor, addr)))
    }

    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let name = (host.to_owned(), port);
        let lookup = Blocking::new(self, move || name.to_socket_addrs().map(Vec::from_iter));
        Box::pin(async { lookup.done().await.unwrap_or_else(|| Err(io::Error::other("no thread is free for it"))) })
    }

    #[cfg(feature = "dns")]
    fn resolve_txt(&self, name: &str) -> BoxFuture<'static, io::Result<Vec<String>>> {
        adapter::resolve_txt(self, None, name)
    }

    fn bind_udp(&self, bind: UdpBind) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        Box::pin(ready(net::bind_udp(&self.reactor, &bind)))
    }

    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        adapter::interfaces(self)
    }

    fn default_route(&self) -> BoxFuture<'static, io::Result<DefaultRoute>> {
        adapter::default_route(self)
    }

    fn seed(&self) -> Seed {
        self.seeds.draw()
    }
}

impl fmt::Debug for MioRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MioRuntime")
    }
}
