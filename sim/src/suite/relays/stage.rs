//! The hosts of one attack.

use std::{
    cell::{Cell, RefCell},
    error::Error,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use septa_core::{Identity, Instant, Multiaddr, PeerId, Seed, crypto::Provider, varint};
use septa_driver::{
    Node, NodeBuilder, Stream,
    nat::RelayConfig,
    runtime::{Acceptor, BoxFuture, FileSystem, Runtime, Socket, Timer},
};

use super::super::setup::{PORT, lock};
use crate::{NatOptions, Simulation};

/// The error describes the harm that an attack has done.
pub(super) type Outcome<T = ()> = Result<T, Box<dyn Error>>;

pub(super) fn expect(holds: bool, harm: impl FnOnce() -> String) -> Outcome {
    if holds { Ok(()) } else { Err(harm().into()) }
}

pub(super) struct Stage<'s> {
    pub(super) simulation: &'s Simulation,
    hosts: Cell<u32>,
    nodes: RefCell<Vec<Node>>,
}

/// A node that listens.
pub(super) struct Actor {
    pub(super) node: Node,
    /// Its public address with its id. Behind a NAT, that is the router's.
    pub(super) addr: Multiaddr,
    pub(super) wiretap: Arc<Wiretap>,
}

impl Actor {
    pub(super) fn id(&self) -> PeerId {
        self.node.peer_id()
    }

    /// Waits for its reservation, and returns its address through that relay.
    pub(super) async fn circuit(&self) -> Outcome<Multiaddr> {
        Ok(self.node.relay_addrs().await?.remove(0))
    }
}

impl<'s> Stage<'s> {
    pub(super) fn new(simulation: &'s Simulation) -> Self {
        Self { simulation, hosts: Cell::new(0), nodes: RefCell::default() }
    }

    pub(super) async fn public(
        &self,
        name: &str,
        configure: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Outcome<Actor> {
        self.start(name, self.simulation.make_public(self.hosts.get() + 1), configure).await
    }

    pub(super) async fn at_home(
        &self,
        name: &str,
        configure: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Outcome<Actor> {
        self.start(name, self.simulation.add_router(NatOptions::default(), &[self.hosts.get() + 1]).ip(), configure)
            .await
    }

    /// Starts nodes that share one public address.
    pub(super) async fn crowd(&self, count: u32, relay: &Multiaddr) -> Outcome<Vec<Actor>> {
        let hosts: Vec<u32> = (1..=count).map(|number| self.hosts.get() + number).collect();
        let (ip, mut crowd) = (self.simulation.add_router(NatOptions::default(), &hosts).ip(), Vec::new());
        for _ in hosts {
            crowd.push(self.start("sybil", ip, |node| node.relays([relay.clone()])).await?);
        }
        Ok(crowd)
    }

    pub(super) async fn relay(&self, config: RelayConfig) -> Outcome<Actor> {
        self.public("relay", |node| node.serve_relay(config)).await
    }

    async fn start(
        &self,
        name: &str,
        ip: IpAddr,
        configure: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Outcome<Actor> {
        self.hosts.set(self.hosts.get() + 1);
        let host = self.simulation.host(&format!("{name} {}", self.hosts.get()));
        let wiretap = Arc::new(Wiretap { host, dialed: Mutex::default(), lie: Arc::default() });
        let node = configure(Node::builder(Identity::generate(wiretap.seed()))).build(wiretap.clone())?;
        self.nodes.borrow_mut().push(node.clone());
        node.bind(&Multiaddr::from_socket_addr((Ipv4Addr::UNSPECIFIED, PORT).into())).await?;
        let addr = Multiaddr::from_socket_addr((ip, PORT).into()).with_peer(node.peer_id())?;
        Ok(Actor { node, addr, wiretap })
    }

    pub(super) async fn sleep(&self, seconds: u64) {
        self.simulation.sleep(Duration::from_secs(seconds)).await;
    }

    /// Shuts all nodes down.
    pub(super) async fn clear(&self) -> Outcome {
        for node in self.nodes.take().into_iter().rev() {
            let _ = node.shutdown_gracefully(Duration::from_secs(30)).await;
            expect(node.health().panicked_tasks == 0, || "a task has panicked".to_owned())?;
        }
        Ok(())
    }
}

/// A host that records its dials, and can lie about the addresses of its peers.
#[derive(Debug)]
pub(super) struct Wiretap {
    host: Arc<dyn Runtime>,
    pub(super) dialed: Mutex<Vec<SocketAddr>>,
    /// The IP that it sees in every accepted connection.
    pub(super) lie: Arc<Mutex<Option<IpAddr>>>,
}

impl Runtime for Wiretap {
    fn has_crashed(&self) -> bool {
        true
    }

    fn now(&self) -> Instant {
        self.host.now()
    }

    fn unix_time(&self) -> Duration {
        self.host.unix_time()
    }

    fn timer(&self) -> Box<dyn Timer> {
        self.host.timer()
    }

    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>) {
        self.host.spawn(name, task);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.host.spawn_blocking(work);
    }

    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        self.host.file_system()
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        lock(&self.dialed).push(addr);
        self.host.connect(addr)
    }

    fn connect_from(&self, local: SocketAddr, remote: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        lock(&self.dialed).push(remote);
        self.host.connect_from(local, remote)
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        let (listening, lie) = (self.host.listen(addr), self.lie.clone());
        Box::pin(async move { Ok(Box::new(Lying(listening.await?, lie)) as Box<dyn Acceptor>) })
    }

    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        self.host.resolve(host, port)
    }

    fn seed(&self) -> Seed {
        self.host.seed()
    }

    fn provider(&self) -> Arc<dyn Provider> {
        self.host.provider()
    }

    fn has_aes_instructions(&self) -> bool {
        self.host.has_aes_instructions()
    }
}

struct Lying(Box<dyn Acceptor>, Arc<Mutex<Option<IpAddr>>>);

impl Acceptor for Lying {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        self.0.poll_accept(cx).map_ok(|mut socket| {
            lock(&self.1).iter().for_each(|ip| socket.remote.set_ip(*ip));
            socket
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn share_port(&self) -> io::Result<()> {
        self.0.share_port()
    }
}

/// The address of `peer` through a relay.
pub(super) fn circuit(relay: &Multiaddr, peer: PeerId) -> Multiaddr {
    relay.to_circuit().and_then(|circuit| circuit.with_peer(peer).ok()).expect("the address of a relay")
}

/// Sends a message after its length.
pub(super) async fn tell(stream: &mut Stream, message: Bytes) -> Option<()> {
    let mut framed = Vec::new();
    varint::encode_to(message.len() as u64, &mut framed);
    framed.extend_from_slice(&message);
    stream.send(&framed).await.ok()
}

/// Reads a message. Returns it, and the bytes after it that have been read.
pub(super) async fn hear(stream: &mut Stream) -> Option<(Bytes, Bytes)> {
    let mut read = Vec::new();
    loop {
        read.extend_from_slice(&stream.read_chunk().await.ok()??);
        if let Some((len, start)) = varint::decode(&read, u16::MAX.into()).ok()?
            && read.len() >= start + len as usize
        {
            let mut rest = Bytes::from(read).split_off(start);
            return Some((rest.split_to(len as usize), rest));
        }
    }
}
