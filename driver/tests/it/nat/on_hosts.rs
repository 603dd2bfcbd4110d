//! The same traversal for every mix of async nodes and hosts, as dialer, listener and relay.

use std::{assert_matches, collections::BTreeSet, net::IpAddr, time::Duration};

use Scheduler::{Async, Host};
use septa_contract::{Embedded, Network, world::ECHO};
use septa_core::{
    Identity, Multiaddr, PeerId,
    connection::{OpenError, ReadError},
    host::{Event, Running, StreamId},
    machine::AcceptError,
    node::{self, Component, Intent, Path, Undelivered, UndeliveredCause},
};
use septa_driver::nat::{Reachability, Reason, RelayConfig};
use septa_nat::{Config, Nat};
use septa_sim::NatOptions;

use super::{FORWARDED, HOME, Internet, PORT, SECOND, SYMMETRIC, TestNode, tcp, unlimited};

const STEP: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Debug)]
enum Scheduler {
    Async,
    Host,
}

const MIXES: [[Scheduler; 3]; 4] =
    [[Host, Host, Host], [Host, Async, Async], [Async, Host, Async], [Async, Async, Host]];

enum Peer {
    Async(TestNode),
    Host { embedded: Embedded, nat: Running<Nat>, addr: Multiaddr },
}

impl Peer {
    /// Starts a peer behind `router`, or a public one.
    async fn start(internet: &Internet, scheduler: Scheduler, router: Option<NatOptions>, config: Config) -> Self {
        Self::start_in(Network::default(), internet, scheduler, router, config).await
    }

    async fn start_in(
        network: Network,
        internet: &Internet,
        scheduler: Scheduler,
        router: Option<NatOptions>,
        config: Config,
    ) -> Self {
        let number = internet.next_host();
        let ip = router.map_or_else(|| internet.make_public(number), |it| internet.add_router(it, &[number]).ip());
        if scheduler == Async {
            let node = internet.start(ip, |node| {
                let node = network.configure_node(node);
                match config.serve_relay {
                    Some(relay) => node.serve_relay(relay),
                    None => node.relays(config.relays.unwrap()).allow_limited_relays(config.allow_limited_relays),
                }
            });
            return Self::Async(node.await);
        }
        Self::start_host(network, internet, ip, None, config).await
    }

    /// Starts a host on the next machine, which the Internet sees at `ip`. Without an identity, it gets a new one.
    async fn start_host(
        network: Network,
        internet: &Internet,
        ip: IpAddr,
        identity: Option<Identity>,
        config: Config,
    ) -> Self {
        let runtime = internet.add_host();
        let identity = identity.unwrap_or_else(|| Identity::generate(runtime.seed()));
        let id = identity.peer_id();
        let nat = Nat::new(config, id, runtime.seed(), runtime.now(), runtime.unix_time()).unwrap();
        let embedded = Embedded::start_in(network, runtime, identity, PORT).await;
        let nat = embedded.with(|host, now, _| {
            host.share_ports();
            host.serve(now, &[ECHO].into_iter().collect());
            nat.run_on(host, now).unwrap()
        });
        Self::Host { embedded, nat, addr: tcp(ip).with_peer(id).unwrap() }
    }

    async fn relay(internet: &Internet, scheduler: Scheduler, config: RelayConfig) -> Self {
        Self::start(internet, scheduler, None, Config { serve_relay: Some(config), ..Config::default() }).await
    }

    fn as_relay(&self) -> Config {
        Config { relays: Some(vec![self.addr()]), ..Config::default() }
    }

    fn addr(&self) -> Multiaddr {
        match self {
            Self::Async(TestNode { addr, .. }) | Self::Host { addr, .. } => addr.clone(),
        }
    }

    fn id(&self) -> PeerId {
        self.addr().peer_id().unwrap()
    }

    fn host(&self) -> &Embedded {
        let Self::Host { embedded, .. } = self else { panic!("an async node") };
        embedded
    }

    fn dial_through(&self, relay: &Self, to: &Self) {
        let addrs = [relay.addr().to_circuit().unwrap()];
        match self {
            Self::Async(node) => node.add_peer(to.id(), &addrs, Intent::Persistent).unwrap(),
            Self::Host { embedded, .. } => {
                embedded
                    .with(|host, now, _| host.node_mut().add_peer(now, to.id(), &addrs, Intent::Persistent))
                    .unwrap();
            }
        }
    }

    fn path_to(&self, other: &Self) -> Option<Path> {
        match self {
            Self::Async(node) => node.connection(&other.id()).map(|connection| connection.path()),
            Self::Host { embedded, .. } => {
                embedded.with(|host, _, _| host.node().path(host.connection_to(&other.id())?))
            }
        }
    }

    async fn reachability(&self, internet: &Internet) -> Reachability {
        match self {
            Self::Async(node) => node.reachability().await,
            Self::Host { embedded, nat, .. } => {
                until(internet, || embedded.with(|host, _, _| host[*nat].reachability())).await
            }
        }
    }

    /// Sends `data` on a new stream, as far as that takes it.
    async fn send(&self, internet: &Internet, to: &Self, data: &[u8]) {
        match self {
            Self::Async(node) => {
                let mut stream = node.connection(&to.id()).unwrap().open_stream(&[ECHO]).await.unwrap();
                let _ = stream.send(data).await.and_then(|()| stream.finish());
            }
            Self::Host { embedded, .. } => {
                let (id, mut rest) = (embedded.with(|host, now, _| host.open(now, &to.id(), &[ECHO])).unwrap(), data);
                let mut write = |host: &mut septa_core::Host| {
                    let Some(mut stream) = host.stream(id) else { return Some(()) };
                    rest = &rest[stream.write(rest).unwrap_or(0)..];
                    rest.is_empty().then(|| _ = stream.finish())
                };
                internet.within(20 * SECOND, until(internet, || embedded.with(|host, _, _| write(host)))).await;
            }
        }
    }

    /// Reads the next inbound stream. `None` if it fails.
    async fn receive(&self, internet: &Internet) -> Option<Vec<u8>> {
        let mut received = Vec::new();
        match self {
            Self::Async(node) => {
                let mut streams = node.accept(ECHO).unwrap();
                let mut stream = streams.next().await.unwrap().stream;
                while let Some(chunk) = stream.read_chunk().await.ok()? {
                    received.extend(chunk);
                }
            }
            Self::Host { embedded, .. } => {
                let accepted =
                    |event: &Event| if let Event::Accepted { stream, .. } = event { Some(*stream) } else { None };
                let id: StreamId =
                    until(internet, || embedded.with(|_, _, events| events.iter().find_map(accepted))).await;
                let mut read = |host: &mut septa_core::Host| loop {
                    match host.stream(id)?.read_chunk(usize::MAX) {
                        Ok(Some(chunk)) => received.extend(chunk),
                        Err(ReadError::Blocked) => return None,
                        end => return Some(end.ok()),
                    }
                };
                until(internet, || embedded.with(|host, _, _| read(host))).await?;
            }
        }
        Some(received)
    }

    /// Shuts the peer down, and returns what it reports as lost.
    async fn losses_of_shutdown(&self, internet: &Internet, deadline: Duration) -> Vec<Undelivered> {
        match self {
            Self::Async(node) => {
                let result = node.shutdown_gracefully(deadline).await;
                result.err().map(|error| error.undelivered).unwrap_or_default()
            }
            Self::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.shutdown_gracefully(now, deadline));
                until(internet, || embedded.has_ended().then_some(())).await;

                let loss = |event: &Event| match event {
                    Event::Node(node::Event::Undelivered(loss)) => Some(loss.clone()),
                    _ => None,
                };
                embedded.with(|_, _, events| events.iter().filter_map(loss).collect())
            }
        }
    }

    /// Shuts a host down, which must leave nothing behind.
    async fn end(&self, internet: &Internet) {
        if let Self::Host { embedded, .. } = self {
            embedded.with(|host, now, _| host.shutdown_gracefully(now, SECOND));
            let has_ended = until(internet, || embedded.has_ended().then_some(()));
            internet.within(5 * SECOND, has_ended).await.expect("the shutdown hangs");
        }
    }
}

async fn until<T>(internet: &Internet, mut poll: impl FnMut() -> Option<T>) -> T {
    loop {
        match poll() {
            Some(result) => return result,
            None => internet.sleep(STEP).await,
        }
    }
}

/// Starts a dialer and a listener behind routers of their own, and lets them meet through a relay.
async fn meet(
    internet: &Internet,
    mix: [Scheduler; 3],
    router: NatOptions,
    limits: RelayConfig,
    allow: bool,
) -> [Peer; 3] {
    let relay = Peer::relay(internet, mix[2], limits).await;
    let config = || Config { allow_limited_relays: allow, ..relay.as_relay() };
    let dialer = Peer::start(internet, mix[0], Some(router), config()).await;
    let listener = Peer::start(internet, mix[1], Some(router), config()).await;
    internet.sleep(SECOND).await;
    dialer.dial_through(&relay, &listener);
    internet.sleep(5 * SECOND).await;
    [dialer, listener, relay]
}

/// Sends four windows from the dialer to the listener. Returns whether they have arrived.
async fn transfer(internet: &Internet, [dialer, listener, _]: &[Peer; 3]) -> bool {
    let data = Vec::from_iter((0..1 << 20).map(|index: u32| (index % 251) as u8));
    let (received, ()) =
        futures_util::future::join(listener.receive(internet), dialer.send(internet, listener, &data)).await;
    received.inspect(|received| assert!(*received == data)).is_some()
}

async fn end(internet: &Internet, peers: impl IntoIterator<Item = Peer>) {
    for peer in peers {
        peer.end(internet).await;
    }
}

#[test]
fn two_homes_punch_a_hole_through_a_limited_relay() {
    for mix in MIXES {
        Internet::run(async |internet| {
            let peers = meet(internet, mix, HOME, RelayConfig::default(), false).await;
            let paths = [peers[0].path_to(&peers[1]), peers[1].path_to(&peers[0])];
            assert_eq!(paths, [Some(Path::Direct); 2], "{mix:?}");
            assert!(transfer(internet, &peers).await, "{mix:?}");
            end(internet, peers).await;
        });
    }
}

#[test]
fn a_circuit_carries_what_no_punch_can_up_to_the_limit_of_its_relay() {
    for (mix, is_limited) in MIXES.into_iter().flat_map(|mix| [(mix, false), (mix, true)]) {
        Internet::run(async |internet| {
            let limits = if is_limited { RelayConfig::default() } else { unlimited() };
            let peers = meet(internet, mix, SYMMETRIC, limits, true).await;
            assert_matches!(peers[0].path_to(&peers[1]), Some(Path::Relayed(_)), "{mix:?}");
            assert_eq!(transfer(internet, &peers).await, !is_limited, "{mix:?}");
            end(internet, peers).await;
        });
    }
}

#[test]
fn a_host_opens_no_stream_on_a_limited_circuit_which_its_relay_ends_in_time() {
    Internet::run(async |internet| {
        let peers = meet(internet, [Host; 3], SYMMETRIC, RelayConfig::default(), false).await;
        let opened = peers[0].host().with(|host, now, _| host.open(now, &peers[1].id(), &[ECHO]));
        assert_eq!(opened, Err(OpenError::LimitedRelay));
        internet.sleep(RelayConfig::default().circuit_duration.unwrap()).await;
        let is_cut = |event: &Event| matches!(event, Event::Node(node::Event::Closed { reason, .. }) if reason.to_string().contains("cut the circuit"));
        assert!(peers[1].host().with(|_, _, events| events.iter().any(is_cut)));
        end(internet, peers).await;
    });
}

#[test]
fn the_graceful_shutdown_of_a_relay_reports_its_circuits_without_waiting_for_them() {
    for (mix, deadline) in [MIXES[0], MIXES[1]].into_iter().flat_map(|mix| [(mix, Duration::ZERO), (mix, 60 * SECOND)])
    {
        Internet::run(async |internet| {
            let [dialer, listener, relay] = meet(internet, mix, SYMMETRIC, unlimited(), true).await;
            let start = internet.now();
            let losses = relay.losses_of_shutdown(internet, deadline).await;
            assert!(internet.since(start) < SECOND, "{mix:?}");

            let ends = BTreeSet::from_iter(losses.iter().filter_map(|loss| loss.peer));
            assert_eq!((ends, losses.len()), ([dialer.id(), listener.id()].into(), 2), "{mix:?}, {deadline:?}");
            assert!(losses.iter().all(|loss| loss.cause == UndeliveredCause::StillRelaying), "{losses:?}");
            end(internet, [dialer, listener]).await;
        });
    }
}

#[test]
fn a_relay_reports_no_circuit_that_a_punch_has_replaced() {
    for mix in [MIXES[0], MIXES[1]] {
        Internet::run(async |internet| {
            let [dialer, listener, relay] = meet(internet, mix, HOME, unlimited(), true).await;
            assert_eq!(relay.losses_of_shutdown(internet, SECOND).await, [], "{mix:?}");
            end(internet, [dialer, listener]).await;
        });
    }
}

#[test]
fn a_draining_host_leaves_its_reservation_to_its_next_process() {
    // The order of the peer IDs decides how soon the relay resolves the duplicate.
    let keys = [(1, 2), (2, 1)];
    for ((relay_key, server_key), overlap) in keys.into_iter().flat_map(|keys| [(keys, 0), (keys, 30)]) {
        Internet::run(async |internet| {
            let start = async |key: u8, config: Config| {
                let number = internet.next_host();
                let ip = match config.serve_relay {
                    Some(_) => internet.make_public(number),
                    None => internet.add_router(SYMMETRIC, &[number]).ip(),
                };
                let identity = Identity::from_ed25519_seed([key; 32]);
                Peer::start_host(Network::default(), internet, ip, Some(identity), config).await
            };
            let open_session = async |addr: &Multiaddr| {
                let client = internet.public(|node| node.hole_punching(false)).await;
                client.open_with_wait_for_ready(addr, ECHO, false).await.unwrap()
            };
            let relay = start(relay_key, Config { serve_relay: Some(unlimited()), ..Config::default() }).await;
            let config = || Config { hole_punching: false, ..relay.as_relay() };
            let old = start(server_key, config()).await;
            let circuit = relay.addr().to_circuit().unwrap().with_peer(old.id()).unwrap();
            internet.sleep(SECOND).await;

            // A stream to a public peer keeps the old process draining, and needs no circuit.
            let other = internet.public(|node| node).await;
            other.serve_echo();
            let addrs = [other.addr.clone()];
            old.host()
                .with(|host, now, _| host.node_mut().add_peer(now, other.peer_id(), &addrs, Intent::Persistent))
                .unwrap();
            internet.sleep(SECOND).await;
            old.host().with(|host, now, _| host.open(now, &other.peer_id(), &[ECHO])).unwrap();

            // During an overlap, the old process dials the relay again and displaces the new one.
            let new = start(server_key, config()).await;
            internet.sleep(SECOND / 2).await;
            let mut sessions = vec![open_session(&circuit).await];
            internet.sleep(overlap * SECOND).await;
            old.host().with(|host, now, _| host.shutdown_gracefully(now, 200 * SECOND));

            for _ in 0..4 {
                internet.sleep(12 * SECOND).await;
                sessions.push(open_session(&circuit).await);
            }
            assert!(!old.host().has_ended());
            for peer in [old, new, relay] {
                peer.losses_of_shutdown(internet, Duration::ZERO).await;
            }
        });
    }
}

#[test]
fn a_relay_dials_back() {
    for [client, _, server] in [MIXES[0], MIXES[1], MIXES[3]] {
        Internet::run(async |internet| {
            let relay = Peer::relay(internet, server, RelayConfig::default()).await;
            let open = Peer::start(internet, client, Some(FORWARDED), relay.as_relay()).await;
            let expected = Reachability::Public { addrs: vec![open.addr()], reason: Reason::DialedBack };
            assert_eq!(open.reachability(internet).await, expected, "{client:?} at {server:?}");
            let home = Peer::start(internet, client, Some(HOME), relay.as_relay()).await;
            let known = home.reachability(internet).await;
            assert_matches!(known, Reachability::BehindNat { reason: Reason::DialBackFailed, .. });
            end(internet, [open, home, relay]).await;
        });
    }
}

#[test]
fn a_dial_back_has_the_swarm_key_and_the_name_of_noise() {
    for (client, server) in [(Async, Host), (Host, Async)] {
        Internet::run(async |internet| {
            let config = Config { serve_relay: Some(RelayConfig::default()), ..Config::default() };
            let relay = Peer::start_in(Network::private(), internet, server, None, config).await;
            let open = Peer::start_in(Network::private(), internet, client, Some(FORWARDED), relay.as_relay()).await;
            let expected = Reachability::Public { addrs: vec![open.addr()], reason: Reason::DialedBack };
            assert_eq!(open.reachability(internet).await, expected, "{client:?} at {server:?}");
            end(internet, [open, relay]).await;
        });
    }
}

#[test]
fn a_host_reports_a_relay_that_fails_and_recovers() {
    Internet::run(async |internet| {
        let relay = Peer::relay(internet, Async, RelayConfig::default()).await;
        let home = Peer::start(internet, Host, Some(HOME), relay.as_relay()).await;
        internet.sleep(20 * SECOND).await;
        internet.cut_network();
        internet.sleep(90 * SECOND).await;
        internet.heal_network();
        internet.sleep(120 * SECOND).await;
        let reports = |event: &Event| match event {
            Event::Node(node::Event::Failing { component, .. }) => Some((component.clone(), false)),
            Event::Node(node::Event::Recovered { component }) => Some((component.clone(), true)),
            _ => None,
        };
        let reports = home.host().with(|_, _, events| Vec::from_iter(events.iter().filter_map(reports)));
        assert_eq!(reports, [false, true].map(|works| (Component::Relay(relay.id()), works)));
        home.end(internet).await;
    });
}

#[test]
fn a_host_dials_its_relay_from_the_listening_port() {
    Internet::run(async |internet| {
        let relay = Peer::relay(internet, Async, RelayConfig::default()).await;
        let home = Peer::start(internet, Host, Some(HOME), relay.as_relay()).await;
        internet.sleep(SECOND).await;
        let local =
            |host: &septa_core::Host| host.node().endpoints(host.connection_to(&relay.id())?)?.local.socket_addr();
        assert_eq!(home.host().with(|host, _, _| local(host)).map(|local| local.port()), Some(PORT));
        home.end(internet).await;
    });
}

#[test]
fn a_host_refuses_the_identity_and_the_machine_of_another_peer() {
    Internet::run(async |internet| {
        let runtime = internet.add_host();
        let embedded = Embedded::start(runtime.clone(), Identity::generate(runtime.seed()), PORT).await;
        let other = Identity::generate(runtime.seed());
        let nat = Nat::new(Config::default(), other.peer_id(), runtime.seed(), runtime.now(), runtime.unix_time());
        embedded.with(|host, now, _| {
            assert_eq!(nat.unwrap().run_on(host, now).unwrap_err(), AcceptError::OtherPeer(other.peer_id()));
            assert!(!host.sign_addrs(now, runtime.unix_time(), other.into()));
            host.shutdown_gracefully(now, SECOND);
        });
    });
}
