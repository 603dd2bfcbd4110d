//! IPv4 and IPv6 side by side.

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::join;
use septa_core::{Identity, Instant, Multiaddr, Seed};
use septa_driver::{
    Node,
    runtime::{Acceptor, BoxFuture, Runtime, Socket, Timer},
};

use crate::{
    limits::one_connection,
    world::{World, calm, next_connection},
};

/// A host whose IPv6 leads nowhere, and whose listeners on `[::]` take IPv4 connections too and call both ends of them
/// `::ffff:a.b.c.d`.
struct DualStack(Arc<dyn Runtime>);

struct DualStackAcceptor(Box<dyn Acceptor>, SocketAddr);

fn mapped(addr: SocketAddr) -> SocketAddr {
    match addr.ip() {
        IpAddr::V4(ip) => SocketAddr::new(ip.to_ipv6_mapped().into(), addr.port()),
        IpAddr::V6(_) => addr,
    }
}

impl fmt::Debug for DualStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Runtime for DualStack {
    fn now(&self) -> Instant {
        self.0.now()
    }
    fn unix_time(&self) -> Duration {
        self.0.unix_time()
    }
    fn timer(&self) -> Box<dyn Timer> {
        self.0.timer()
    }
    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>) {
        self.0.spawn(name, task);
    }
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.0.spawn_blocking(work);
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        if addr.is_ipv6() { Box::pin(std::future::pending()) } else { self.0.connect(addr) }
    }
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        assert!(addr.is_ipv6() && addr.ip().is_unspecified());
        let listening = self.0.listen(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), addr.port()));
        Box::pin(async move { Ok(Box::new(DualStackAcceptor(listening.await?, addr)) as Box<dyn Acceptor>) })
    }
    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        self.0.resolve(host, port)
    }
    fn seed(&self) -> Seed {
        self.0.seed()
    }
}

impl Acceptor for DualStackAcceptor {
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Socket>> {
        let accepted = self.0.poll_accept(cx);
        accepted.map_ok(|socket| Socket { local: mapped(socket.local), remote: mapped(socket.remote), ..socket })
    }
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.1)
    }
}

/// A name with four IPv6 addresses that do not answer, and one IPv4 address that does.
fn half_dead(world: &World) -> Multiaddr {
    let dead = (77..81).map(|number| world.simulation.ip6(number));
    world.simulation.add_name("bob.example", dead.chain([world.simulation.ip(2)]).collect());
    format!("/dns/bob.example/tcp/4001/p2p/{}", world.bob.peer_id()).parse().unwrap()
}

#[test]
fn a_live_ipv4_address_is_tried_second_however_many_dead_ipv6_ones_a_name_has() {
    let world = World::new(calm());
    let name = half_dead(&world);
    let identity = |seed| Identity::from_ed25519_seed([seed; 32]);
    let node = Node::builder(identity(4)).build(Arc::new(DualStack(world.simulation.host("dave")))).unwrap();
    world.run(async {
        world.listen().await;
        let second = Duration::from_millis(250)..Duration::from_millis(300);
        let begun = world.simulation.now();
        node.connect_to(&name).await.unwrap();
        let took = world.simulation.now().saturating_duration_since(begun);
        assert!(second.contains(&took), "{took:?}");
        let _ = node.shutdown_gracefully(Duration::ZERO).await;
    });
    world.end();
}

fn with_one_connection(host: Arc<dyn Runtime>) -> Node {
    Node::builder(Identity::from_ed25519_seed([3; 32])).config(one_connection()).build(host).unwrap()
}

#[test]
fn one_free_place_is_enough_for_every_address_of_a_name() {
    let world = World::new(calm());
    let name = half_dead(&world);
    let carol = with_one_connection(world.simulation.host("carol"));
    let dave = with_one_connection(Arc::new(DualStack(world.simulation.host("dave"))));
    world.run(async {
        world.listen().await;
        // The dead addresses refuse carol, and stay silent for dave.
        for (node, longest) in [(carol, Duration::from_millis(100)), (dave, Duration::from_secs(3))] {
            let begun = world.simulation.now();
            assert_eq!(node.connect_to(&name).await.unwrap().remote_addr(), world.bob_addr());
            let took = world.simulation.now().saturating_duration_since(begun);
            assert!(took < longest, "{took:?}");
            node.shutdown_gracefully(Duration::from_secs(5)).await.unwrap();
        }
    });
    world.end();
}

#[test]
fn an_address_that_is_silent_in_its_handshake_gives_its_place_to_the_next() {
    let world = World::new(calm());
    let carol = world.simulation.host("carol");
    let silent = SocketAddr::new(world.simulation.ip(3), 4001);
    world.simulation.add_name("bob.example", vec![silent.ip(), world.simulation.ip(2)]);
    world.run(async {
        world.listen().await;
        // Takes connections and says nothing.
        let _carol = carol.listen(silent).await.unwrap();
        let name = format!("/dns/bob.example/tcp/4001/p2p/{}", world.bob.peer_id()).parse().unwrap();
        assert_eq!(world.alice.connect_to(&name).await.unwrap().remote_addr(), world.bob_addr());
    });
    world.end();
}

#[test]
fn an_ipv4_address_within_ipv6_is_told_to_nobody() {
    let world = World::new(calm());
    let carol = Node::builder(Identity::from_ed25519_seed([3; 32]))
        .build(Arc::new(DualStack(world.simulation.host("carol"))))
        .unwrap();
    world.run(async {
        carol.bind("/ip6/::/tcp/4001").await.unwrap();
        let ip = world.simulation.ip(3);
        let own = Multiaddr::from_socket_addr((ip, 4001).into());
        // Whoever types it means the IPv4 address as well.
        let addr: Multiaddr = format!("/ip6/::ffff:{ip}/tcp/4001/p2p/{}", carol.peer_id()).parse().unwrap();
        let (far, near) = join(next_connection(&carol), world.alice.connect_to(&addr)).await;
        let near = near.unwrap();
        assert_eq!((near.remote_addr(), near.local_addr()), (far.local_addr(), far.remote_addr()));
        assert!(far.remote_addr().to_string().starts_with("/ip4/10.0.0.1/tcp/"), "{}", far.remote_addr());

        let received = near.identify().await.unwrap();
        assert_eq!(received.info.observed_addr, Some(near.local_addr()));
        assert_eq!(received.info.listen_addrs, std::slice::from_ref(&own));
        let septa_core::protocol::identify::ClaimedRecord::Valid(record) = &received.peer_record else { panic!() };
        assert_eq!(record.addrs(), [own]);
        let _losses = carol.shutdown_gracefully(Duration::ZERO).await;
    });
    world.end();
}
