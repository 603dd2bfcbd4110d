//! The [`Runtime`] of a simulated host.

use std::{
    fmt, io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use septa_core::{Instant, Seed, crypto::Provider};
use septa_driver::runtime::{
    Acceptor, BoxFuture, DefaultRoute, FileSystem, InterfaceAddr, Runtime, Socket, Timer, UdpBind, UdpSocket,
};

use crate::{
    acceptor::SimAcceptor, dial::dial, event::Event, file_system::SimFileSystem, host::SimHost, interfaces, nat,
    timer::SimTimer, udp::SimUdpSocket, world::World,
};

/// The runtime of one life of a host. After a crash, it cannot spawn, connect or listen.
pub(crate) struct SimRuntime {
    world: Arc<World>,
    host: Arc<SimHost>,
    life: u32,
}

impl SimRuntime {
    pub(crate) fn new(world: Arc<World>, host: Arc<SimHost>, life: u32) -> Self {
        Self { world, host, life }
    }

    /// Dials from an address, in which port 0 stands for a free one.
    fn dial(&self, from: SocketAddr, remote: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        let (world, host, alive) = (self.world.clone(), self.host.id, self.check_alive());
        Box::pin(async move {
            alive?;
            let network = &world.network;
            let dialed = if from.port() == 0 && !network.topology(|topology| topology.is_involved(host, remote.ip())) {
                dial(network, host, None, remote).await
            } else {
                // Boxed, so that the many plain dials stay small.
                Box::pin(async {
                    let local = network.bind(host, from, remote)?;
                    nat::dial::dial(network, |time| world.sleep(time), (host, local), remote, false).await
                })
                .await
            };
            if let Err(error) = &dialed {
                network.sink.emit(Event::DialFailed { dialer: host, remote, why: error.kind(), is_plain: false });
            }
            dialed.map(Socket::from)
        })
    }

    fn files(&self) -> SimFileSystem {
        SimFileSystem { world: self.world.clone(), host: self.host.clone(), life: self.life, is_blocking: false }
    }

    fn is_alive(&self) -> bool {
        self.host.life() == self.life
    }

    fn check_alive(&self) -> io::Result<()> {
        if self.is_alive() { Ok(()) } else { Err(io::ErrorKind::NetworkDown.into()) }
    }
}

impl Runtime for SimRuntime {
    fn now(&self) -> Instant {
        self.host.clock.now()
    }

    /// The simulation begins in 2020.
    fn unix_time(&self) -> Duration {
        self.host.clock.unix_time()
    }

    fn timer(&self) -> Box<dyn Timer> {
        Box::new(SimTimer::new(self.host.clock.clone()))
    }

    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>) {
        if self.is_alive() {
            self.world.executor.spawn(self.host.id, format!("{}: {name}", self.host.name), task);
        }
    }

    /// The simulator drops a task only at a crash and at the end of the run.
    fn has_crashed(&self) -> bool {
        true
    }

    /// Runs the work in zero virtual time, unless the disk is slow. A panic is kept like that of a task.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        if !self.is_alive() {
            return;
        }
        let files = self.files();
        match files.slowdown() {
            Some(time) => files.run_after(time, "blocking work", work),
            None => self.world.executor.contain(|| format!("{}: blocking work", self.host.name), work),
        }
    }

    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        Some(Arc::new(self.files()))
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        self.dial((Ipv4Addr::UNSPECIFIED, 0).into(), addr)
    }

    fn connect_from(&self, local: SocketAddr, remote: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        self.dial(local, remote)
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        let (network, id, alive) = (self.world.network.clone(), self.host.id, self.check_alive());
        Box::pin(async move {
            alive?;
            SimAcceptor::listen(network, id, addr).map(|acceptor| Box::new(acceptor) as Box<dyn Acceptor>)
        })
    }

    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let (network, host) = (self.world.network.clone(), host.to_owned());
        Box::pin(async move { network.resolve(&host, port) })
    }

    fn resolve_txt(&self, name: &str) -> BoxFuture<'static, io::Result<Vec<String>>> {
        let (network, name) = (self.world.network.clone(), name.to_owned());
        Box::pin(async move { network.resolve_txt(&name) })
    }

    fn bind_udp(&self, bind: UdpBind) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        let (udp, host, alive) = (self.world.udp.clone(), self.host.clone(), self.check_alive());
        Box::pin(async move {
            alive?;
            SimUdpSocket::bind(udp, host, &bind)
        })
    }

    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        Box::pin(std::future::ready(Ok(interfaces::list(&self.world, self.host.id))))
    }

    fn interfaces_changed(&self) -> BoxFuture<'static, ()> {
        Box::pin(interfaces::changed(self.world.clone(), self.host.id))
    }

    fn default_route(&self) -> BoxFuture<'static, io::Result<DefaultRoute>> {
        Box::pin(std::future::ready(self.world.network.topology(|topology| topology.default_route(self.host.id))))
    }

    fn seed(&self) -> Seed {
        self.host.draw_seed()
    }

    fn provider(&self) -> Arc<dyn Provider> {
        self.world.provider()
    }

    /// Every third host has none, so that TLS uses both ciphers.
    fn has_aes_instructions(&self) -> bool {
        !self.host.id.is_multiple_of(3)
    }
}

impl fmt::Debug for SimRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Host({})", self.host.name)
    }
}
