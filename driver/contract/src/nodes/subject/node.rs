//! Starting and stopping a node, and its connections.

use std::{
    assert_matches, cell::RefCell, fs, future::poll_fn, path::PathBuf, pin::pin, slice, sync::Arc, time::Duration,
};

use septa_core::{
    Multiaddr, PeerId, ProtocolId, Role,
    connection::{self, Security},
    host,
    node::{self, Backoff, DialError, DialFailure, Event, Intent, Path, PeerState, RateLimits, Snapshot, WallTime},
    protocol::identify::RemoteInfo,
};
use septa_driver::{
    node::{IncomingStreams, Node, ReachError, Subscription},
    runtime::Runtime,
    storage::FileStorage,
};
use septa_nat::{Nat, Reachability};

use crate::{
    embedded::Embedded,
    ends::any_addr,
    network::Network,
    world::{ECHO, LONG, identity},
};

/// The scheduler of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::nodes) enum Kind {
    Async,
    /// A host in an `EventLoop` on the runtime.
    Host,
    /// A host on mio.
    Mio,
}

/// The settings that both kinds have.
#[derive(Clone)]
pub(in crate::nodes) struct Setup {
    pub(in crate::nodes) config: node::Config,
    pub(in crate::nodes) connections: connection::Config,
    pub(in crate::nodes) nat: Option<septa_nat::Config>,
    pub(in crate::nodes) network: Network,
    pub(in crate::nodes) listen: Multiaddr,
    /// The protocol whose streams the case accepts.
    pub(in crate::nodes) serves: ProtocolId,
    /// The file of the address book.
    pub(in crate::nodes) book: Option<PathBuf>,
    /// The longest download of perf, if that is served.
    pub(in crate::nodes) perf: Option<u64>,
}

impl Default for Setup {
    fn default() -> Self {
        // All connections come from one address, faster than the default rate limit allows.
        let mut rates = RateLimits::inbound_connects();
        (rates.prefix.burst, rates.overall.burst) = (100_000, 100_000);
        let backoff =
            Backoff { initial: Duration::from_millis(5), max: Duration::from_millis(20), ..Backoff::default() };
        let config = node::Config { backoff, connect_rates: rates, handshake_rates: rates, ..node::Config::default() };
        Self {
            config,
            connections: Default::default(),
            nat: None,
            network: Network::default(),
            listen: any_addr(),
            serves: ECHO,
            book: None,
            perf: None,
        }
    }
}

/// A listening node of either kind.
pub(in crate::nodes) struct Subject {
    pub(in crate::nodes) id: PeerId,
    /// With the peer id.
    pub(in crate::nodes) addr: Multiaddr,
    #[cfg(feature = "mesh")]
    pub(super) number: u8,
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) inner: Inner,
}

pub(super) enum Inner {
    Async { node: Node, events: RefCell<Subscription>, streams: RefCell<IncomingStreams> },
    Host { embedded: Embedded, nat: Option<host::Running<Nat>>, book: Option<PathBuf> },
}

/// One end's view of a connection.
#[derive(PartialEq, Eq, Debug)]
pub(in crate::nodes) struct Link {
    pub(in crate::nodes) role: Role,
    pub(in crate::nodes) local: Multiaddr,
    pub(in crate::nodes) remote: Multiaddr,
    pub(in crate::nodes) path: Path,
    pub(in crate::nodes) security: Option<Security>,
    pub(in crate::nodes) binding: Option<[u8; 32]>,
}

impl Subject {
    /// `None` if the address is in use.
    pub(in crate::nodes) async fn start(
        kind: Kind,
        runtime: Arc<dyn Runtime>,
        number: u8,
        setup: Setup,
    ) -> Option<Self> {
        let (inner, addr) = match kind {
            Kind::Async => start_async(&runtime, number, setup).await?,
            Kind::Host | Kind::Mio => start_host(kind, &runtime, number, setup).await?,
        };
        let id = identity(number).peer_id();
        Some(Self {
            id,
            addr: addr.with_peer(id).unwrap(),
            #[cfg(feature = "mesh")]
            number,
            runtime,
            inner,
        })
    }

    /// Dials once, and waits until streams can be opened. An error has the failure of each attempt.
    pub(in crate::nodes) async fn connect(&self, addr: &Multiaddr) -> Result<(), Vec<DialFailure>> {
        let peer = addr.peer_id().unwrap();
        let attempts = match &self.inner {
            Inner::Async { node, .. } => match node.connect_to(addr).await {
                Ok(_) => return Ok(()),
                Err(ReachError::Failed { attempts, .. }) => attempts,
                Err(error) => panic!("{error}"),
            },
            Inner::Host { embedded, .. } => {
                let own = embedded.with(|host, now, _| {
                    host.node_mut().add_peer(now, peer, slice::from_ref(addr), Intent::Dormant).unwrap();
                    host.node_mut().connect(now, peer)
                });
                assert_matches!(own, Ok(_) | Err(DialError::AlreadyConnected));
                let failure = |event: &host::Event| match event {
                    host::Event::Node(Event::DialFailed { dial, attempts, .. }) if Ok(*dial) == own => {
                        Some(attempts.clone())
                    }
                    _ => None,
                };
                let ended = embedded.until(|host, _, events| {
                    let path = host.connection_to(&peer).and_then(|id| host.node().path(id));
                    let is_open = path.is_some_and(|path| path.circuit().is_none_or(|circuit| !circuit.is_restricted));
                    if is_open && host.node().state(&peer) == PeerState::Established {
                        Some(None)
                    } else {
                        events.iter().find_map(failure).map(Some)
                    }
                });
                let Some(attempts) = ended.await else { return Ok(()) };
                attempts
            }
        };
        Err(attempts.into_iter().map(|attempt| attempt.why).collect())
    }

    /// Keeps a connection to `other` from now on.
    pub(in crate::nodes) fn keep(&self, other: &Self) {
        self.add_peer(other, &other.addr, Intent::Persistent);
    }

    /// Puts an address of `other` into the book, without a dial.
    pub(in crate::nodes) fn know(&self, other: &Self, addr: &Multiaddr) {
        self.add_peer(other, &addr.clone().without_peer().unwrap(), Intent::Dormant);
    }

    fn add_peer(&self, other: &Self, addr: &Multiaddr, intent: Intent) {
        let addrs = slice::from_ref(addr);
        let added = match &self.inner {
            Inner::Async { node, .. } => node.add_peer(other.id, addrs, intent),
            Inner::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.node_mut().add_peer(now, other.id, addrs, intent))
            }
        };
        added.unwrap();
    }

    /// Bans a peer for ever.
    pub(in crate::nodes) fn ban(&self, peer: PeerId) {
        match &self.inner {
            Inner::Async { node, .. } => node.ban(peer, None).unwrap(),
            Inner::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.node_mut().ban(now, peer.into(), None)).unwrap()
            }
        }
    }

    /// Closes the connections to `other`, and stops dialing it.
    pub(in crate::nodes) fn disconnect(&self, other: &Self) {
        match &self.inner {
            Inner::Async { node, .. } => node.disconnect(other.id).unwrap(),
            Inner::Host { embedded, .. } => embedded.with(|host, now, _| host.node_mut().disconnect(now, other.id)),
        }
    }

    /// Returns the text of the error with which a dial of `peer` is refused.
    pub(in crate::nodes) async fn refusal(&self, peer: PeerId) -> String {
        match &self.inner {
            Inner::Async { node, .. } => node.connect(peer).await.unwrap_err().to_string(),
            Inner::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.node_mut().connect(now, peer)).unwrap_err().to_string()
            }
        }
    }

    /// Closes the connection to `other`. A kept peer is dialed again.
    pub(in crate::nodes) fn close(&self, other: &Self, code: u32) {
        match &self.inner {
            Inner::Async { node, .. } => node.connection(&other.id).unwrap().close(code),
            Inner::Host { embedded, .. } => embedded.with(|host, now, _| {
                host.connection(host.connection_to(&other.id).unwrap()).unwrap().close(now, code);
            }),
        }
    }

    /// Returns the connection on which new streams to `other` open.
    pub(in crate::nodes) fn link(&self, other: &Self) -> Option<Link> {
        match &self.inner {
            Inner::Async { node, .. } => node.connection(&other.id).map(|connection| Link {
                role: connection.role(),
                local: connection.local_addr(),
                remote: connection.remote_addr(),
                path: connection.path(),
                security: connection.security(),
                binding: connection.channel_binding(),
            }),
            Inner::Host { embedded, .. } => embedded.with(|host, _, _| {
                let id = host.connection_to(&other.id)?;
                let (node::Endpoints { local, remote }, path) =
                    (host.node().endpoints(id)?.clone(), host.node().path(id)?);
                let connection = host.connection_ref(id)?;
                let (role, security, binding) =
                    (connection.role(), connection.security(), connection.channel_binding());
                Some(Link { role, local, remote, path, security, binding })
            }),
        }
    }

    /// Takes the node's events up to the first one for which `pick` returns something.
    pub(in crate::nodes) async fn event<T>(&self, pick: impl Fn(Event) -> Option<T>) -> T {
        loop {
            let event = match &self.inner {
                Inner::Async { events, .. } => poll_fn(|cx| pin!(events.borrow_mut().next()).poll(cx)).await.unwrap(),
                Inner::Host { embedded, .. } => {
                    embedded
                        .event(|event| if let host::Event::Node(event) = event { Some(event.clone()) } else { None })
                        .await
                }
            };
            if let Some(picked) = pick(event) {
                return picked;
            }
        }
    }

    /// Takes the node's events until `other` enters a state.
    pub(in crate::nodes) async fn until_state(&self, other: &Self, state: PeerState) {
        self.event(|event| (event == Event::State { peer: other.id, state }).then_some(())).await;
    }

    /// Panics unless `other` answers a ping.
    pub(in crate::nodes) async fn ping(&self, other: &Self) {
        match &self.inner {
            Inner::Async { node, .. } => _ = node.connection(&other.id).unwrap().ping().await.unwrap(),
            Inner::Host { embedded, .. } => {
                embedded.with(|host, now, _| host.ping(now, &other.id)).unwrap();
                let pinged = embedded.event(|event| match event {
                    host::Event::Pinged { peer, outcome, .. } if *peer == other.id => Some(outcome.clone()),
                    _ => None,
                });
                pinged.await.unwrap();
            }
        }
    }

    /// Waits until `other` has sent identify information with a revision above `known`.
    pub(in crate::nodes) async fn identified(&self, other: &Self, known: u64) -> RemoteInfo {
        match &self.inner {
            Inner::Async { node, .. } => {
                node.connection(&other.id).unwrap().remote_identify_after(known).await.unwrap()
            }
            Inner::Host { embedded, .. } => {
                let newer = embedded.until(|host, _, _| {
                    host.remote_info(host.connection_to(&other.id)?).filter(|info| info.revision() > known).cloned()
                });
                newer.await
            }
        }
    }

    /// Returns the node's reachability, once it is known.
    pub(in crate::nodes) async fn reachability(&self) -> Reachability {
        match &self.inner {
            Inner::Async { node, .. } => node.reachability().await,
            // A host has no event for it.
            Inner::Host { embedded, nat, .. } => loop {
                match embedded.with(|host, _, _| host[nat.unwrap()].reachability()) {
                    Some(reachability) => return reachability,
                    None => self.runtime.sleep(Duration::from_millis(1)).await,
                }
            },
        }
    }

    /// Shuts the node down, stores its address book, and checks that nothing is left of it.
    pub(in crate::nodes) async fn shutdown(&self) {
        let start = self.runtime.now();
        self.cut_off_after(LONG).await;
        assert!(self.runtime.now() < start.saturating_add(LONG), "the test still has work, such as an open stream");
    }

    /// Works like [`shutdown`](Self::shutdown), and cuts off what is left after `deadline`.
    pub(in crate::nodes) async fn cut_off_after(&self, deadline: Duration) {
        match &self.inner {
            Inner::Async { node, .. } => {
                // Tests read the losses from the events, which a host has too.
                assert_eq!(node.shutdown_gracefully(deadline).await.err().and_then(|error| error.storage), None);
                let stats = node.stats();
                assert_eq!(
                    (node.live_tasks(), stats.connections, stats.dialing, node.health().panicked_tasks),
                    (0, 0, 0, 0)
                );
            }
            Inner::Host { embedded, book, .. } => {
                embedded.with(|host, now, _| host.shutdown_gracefully(now, deadline));
                embedded.until(|_, _, events| events.contains(&host::Event::ShutDown).then_some(())).await;
                assert!(embedded.has_ended());
                if let Some(path) = book {
                    let snapshot = embedded.with(|host, now, _| host.node().snapshot(now, wall_time(&*self.runtime)));
                    fs::write(path, snapshot.to_json().unwrap()).unwrap();
                }
            }
        }
    }
}

async fn start_async(runtime: &Arc<dyn Runtime>, number: u8, setup: Setup) -> Option<(Inner, Multiaddr)> {
    let mut builder = Node::builder(identity(number)).config(setup.config).connection_config(setup.connections);
    builder = setup.network.configure_node(builder);
    let nat = setup.nat.unwrap_or_default();
    if let Some(relays) = nat.relays {
        builder = builder.relays(relays).hole_punching(nat.hole_punching);
    }
    if let Some(relay) = nat.serve_relay {
        builder = builder.serve_relay(relay);
    }
    if let Some(max_download) = setup.perf {
        builder = builder.serve_perf(max_download);
    }
    if let Some(path) = setup.book {
        builder = builder.storage(Arc::new(FileStorage::open(path).unwrap()));
    }
    let node = builder.build(runtime.clone()).unwrap();
    let (events, streams) = (node.events().into(), node.accept(setup.serves).unwrap().into());
    let Ok(addr) = node.bind(&setup.listen).await else {
        node.shutdown_gracefully(LONG).await.unwrap();
        return None;
    };
    Some((Inner::Async { node, events, streams }, addr.without_peer().unwrap()))
}

async fn start_host(kind: Kind, runtime: &Arc<dyn Runtime>, number: u8, setup: Setup) -> Option<(Inner, Multiaddr)> {
    let Setup { config, connections, nat, network, listen, serves, book, perf } = setup;
    let id = identity(number).peer_id();
    let file = book.as_ref().and_then(|path| fs::read(path).ok());
    let snapshot = file.map_or_else(Snapshot::default, |file| Snapshot::from_json(&file).unwrap());
    let wall = wall_time(&**runtime);
    let connections = connection::Config { protocols: [serves].into_iter().collect(), ..connections };
    let embedded = if kind == Kind::Mio {
        let build = |builder: host::HostBuilder, now| {
            Ok(network
                .configure_host(builder)
                .config(config)
                .connection_config(connections)
                .restore(now, snapshot, wall)?
                .0)
        };
        Embedded::start_on_mio(identity(number), build, &listen)?
    } else {
        let (node, _) = node::Node::restored(config, id, runtime.now(), runtime.seed(), snapshot, wall).unwrap();
        let embedded =
            Embedded::start_with(runtime.clone(), identity(number), node, connections, network, listen.socket()?);
        let embedded = embedded.await.ok()?;
        #[cfg(feature = "mesh")]
        embedded.serve_discovery();
        if nat.is_some() {
            embedded.with(|host, _, _| host.share_ports());
        }
        embedded
    };
    if let Some(max_download) = perf {
        embedded.with(|host, now, _| host.serve_perf(now, max_download));
    }
    let nat = nat.map(|config| {
        embedded.with(|host, now, _| {
            let nat = Nat::new(config, id, runtime.seed(), now, runtime.unix_time()).unwrap();
            nat.run_on(host, now).unwrap()
        })
    });
    let addr = embedded.local_addr();
    Some((Inner::Host { embedded, nat, book }, addr))
}

fn wall_time(runtime: &dyn Runtime) -> WallTime {
    WallTime::default().saturating_add(runtime.unix_time())
}
