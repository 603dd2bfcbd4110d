//! A `Host` in an event loop of its own, on the sockets of a runtime or of mio.

use std::{
    fmt,
    future::poll_fn,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_core::{
    Host, Identity, Instant, Multiaddr, connection,
    host::{BuildError, Event, HostBuilder, Running},
    multiaddr::Transport,
    node,
    noise::Credentials,
    protocol::identify::Info,
};
use septa_driver::{EventLoop, Runtime, mio::Sockets};
use septa_nat::Nat;
use septa_quic::Quic;
use septa_tls::Tls;

use super::network::Network;

/// A handle to the loop of a host. Cheap to clone.
#[derive(Clone)]
pub struct Embedded(Arc<Mutex<Loop>>);

struct Loop {
    host: Host,
    events: Vec<Event>,
    local: Multiaddr,
    io: Io,
    has_ended: bool,
    task: Option<Waker>,
    /// Callers that wait for the next event.
    waiters: Vec<Waker>,
}

enum Io {
    Runtime(Arc<dyn Runtime>, Box<EventLoop>),
    Mio(Box<Sockets>),
}

impl Embedded {
    /// Starts a host that listens on `port` of every address, and lets sockets share that. For the simulator.
    pub async fn start(runtime: Arc<dyn Runtime>, identity: Identity, port: u16) -> Self {
        Self::start_in(Network::default(), runtime, identity, port).await
    }

    /// Works like [`start`](Self::start), with the key and the names of `network`.
    pub async fn start_in(network: Network, runtime: Arc<dyn Runtime>, identity: Identity, port: u16) -> Self {
        let node = node::Node::new(node::Config::default(), identity.peer_id(), runtime.now(), runtime.seed()).unwrap();
        let mut config = connection::Config::default();
        // Less than a full record, so that the stream of a circuit is often full.
        Arc::make_mut(&mut config.yamux).send_quota = 16 * 1024;
        Self::start_with(runtime, identity, node, config, network, (Transport::Tcp, ([0; 4], port).into()))
            .await
            .unwrap()
    }

    /// Starts a host for `node` that listens on `addr`.
    pub(super) async fn start_with(
        runtime: Arc<dyn Runtime>,
        identity: Identity,
        node: node::Node,
        config: connection::Config,
        network: Network,
        (transport, addr): (Transport, SocketAddr),
    ) -> io::Result<Self> {
        let mut sockets = EventLoop::new(runtime.clone());
        let is_quic = transport == Transport::Quic;
        let bound = if is_quic { sockets.bind_udp(addr).await? } else { sockets.listen(addr).await? };
        let local = transport.at(bound);
        let (now, identity, clock) = (runtime.now(), Arc::new(identity), runtime.clone());
        let tls = Tls::new(identity.clone(), runtime.provider(), runtime.seed());
        let tls = Arc::new(tls.aes_instructions(runtime.has_aes_instructions()).clock(move || clock.unix_time()));
        let credentials = Credentials::new(&identity, runtime.provider(), runtime.seed()).with_tls(tls.clone());
        let protocol_version = network.protocol_version.map(str::to_owned);
        let credentials = network.configure_credentials(credentials);
        let mut host = Host::new(node, config, Arc::new(credentials), now, runtime.seed()).unwrap();
        if is_quic {
            Quic::new(tls, runtime.seed()).listen(&mut host, bound);
        }
        host.node_mut().enable_websocket(Default::default());
        host.node_mut().set_listeners(std::slice::from_ref(&local));
        host.announce(Info { listen_addrs: vec![local.clone()], protocol_version, ..Info::default() }).unwrap();
        assert!(host.sign_addrs(now, runtime.unix_time(), identity));
        let embedded = Self::new(host, local, Io::Runtime(runtime.clone(), Box::new(sockets)));
        let running = embedded.clone();
        runtime.spawn("host", Box::pin(poll_fn(move |cx| running.0.lock().unwrap().poll(cx))));
        Ok(embedded)
    }

    /// Starts a host on a thread that waits in a `Poll` of its own, as an application does. `None` if `listen` is in use.
    pub(super) fn start_on_mio(
        identity: Identity,
        build: impl FnOnce(HostBuilder, Instant) -> Result<Host, BuildError>,
        listen: &Multiaddr,
    ) -> Option<Self> {
        let (mut host, mut sockets) = septa_driver::mio::start_with(identity, build).unwrap();
        sockets.bind(&mut host, listen).ok()?;
        let local = host.listen_addrs()[0].clone();

        let mut poll = mio::Poll::new().unwrap();
        #[cfg(unix)]
        poll.registry().register(&mut sockets, mio::Token(0), mio::Interest::READABLE).unwrap();
        let embedded = Self::new(host, local, Io::Mio(Box::new(sockets)));

        let running = embedded.clone();
        let run = move || {
            let mut events = mio::Events::with_capacity(1);
            loop {
                let Some(timeout) = running.0.lock().unwrap().pump() else { return };
                if let Err(error) = poll.poll(&mut events, timeout) {
                    assert_eq!(error.kind(), io::ErrorKind::Interrupted);
                }
            }
        };
        std::thread::Builder::new().spawn(run).unwrap();
        Some(embedded)
    }

    fn new(host: Host, local: Multiaddr, io: Io) -> Self {
        let state = Loop { host, events: Vec::new(), local, io, has_ended: false, task: None, waiters: Vec::new() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Calls [`EventLoop::serve_discovery`].
    #[cfg(feature = "mesh")]
    pub(super) fn serve_discovery(&self) {
        if let Io::Runtime(_, event_loop) = &mut self.0.lock().unwrap().io {
            event_loop.serve_discovery();
        }
    }

    /// The address that the host listens on.
    pub(super) fn local_addr(&self) -> Multiaddr {
        self.0.lock().unwrap().local.clone()
    }

    /// Calls [`EventLoop::map_ports`].
    pub fn map_ports(&self, nat: Running<Nat>) {
        match &mut self.0.lock().unwrap().io {
            Io::Runtime(_, event_loop) => event_loop.map_ports(nat),
            Io::Mio(sockets) => sockets.map_ports(nat),
        }
        self.with(|_, _, _| ());
    }

    /// Uses the host and the events that it has returned, and wakes its loop.
    pub fn with<T>(&self, f: impl FnOnce(&mut Host, Instant, &mut Vec<Event>) -> T) -> T {
        self.0.lock().unwrap().lend(f)
    }

    /// Calls `poll` now and after each event of the host, until it returns something. So a missing event is a hang.
    pub(super) async fn until<T>(&self, mut poll: impl FnMut(&mut Host, Instant, &mut Vec<Event>) -> Option<T>) -> T {
        poll_fn(|cx| {
            let state = &mut *self.0.lock().unwrap();
            let result = state.lend(&mut poll);
            state.waiters.extend(result.is_none().then(|| cx.waker().clone()));
            result.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Waits for an event for which `pick` returns something, and takes it.
    pub(super) async fn event<T>(&self, mut pick: impl FnMut(&Event) -> Option<T>) -> T {
        self.until(|_, _, events| take(events, &mut pick)).await
    }

    /// Whether the host has shut down, and left no connection.
    pub fn has_ended(&self) -> bool {
        let state = self.0.lock().unwrap();
        state.has_ended && state.host.is_idle()
    }
}

impl fmt::Debug for Embedded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Embedded").finish_non_exhaustive()
    }
}

/// Removes the first event for which `pick` returns something.
pub(super) fn take<E, T>(events: &mut Vec<E>, mut pick: impl FnMut(&E) -> Option<T>) -> Option<T> {
    let (index, picked) = events.iter().enumerate().find_map(|(index, event)| Some((index, pick(event)?)))?;
    events.remove(index);
    Some(picked)
}

impl Loop {
    fn lend<T>(&mut self, f: impl FnOnce(&mut Host, Instant, &mut Vec<Event>) -> T) -> T {
        self.task.take().into_iter().for_each(Waker::wake);
        let now = match &self.io {
            Io::Runtime(runtime, _) => runtime.now(),
            Io::Mio(sockets) => sockets.now(),
        };
        f(&mut self.host, now, &mut self.events)
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.task = Some(cx.waker().clone());
        while !self.has_ended {
            let Io::Runtime(_, event_loop) = &mut self.io else { unreachable!("a thread runs this host") };
            let event = std::task::ready!(std::pin::pin!(event_loop.next(&mut self.host)).poll(cx));
            self.record(event);
        }
        Poll::Ready(())
    }

    /// Runs a host on mio, and returns how long its thread can sleep. `None` once it has shut down.
    fn pump(&mut self) -> Option<Option<Duration>> {
        while !self.has_ended {
            let Io::Mio(sockets) = &mut self.io else { unreachable!("a task runs this host") };
            match sockets.pump(&mut self.host).unwrap() {
                Some(event) => self.record(event),
                None => {
                    self.task = Some(sockets.waker());
                    return Some(sockets.timeout(&self.host));
                }
            }
        }
        None
    }

    fn record(&mut self, event: Event) {
        self.has_ended = event == Event::ShutDown;
        self.waiters.drain(..).for_each(Waker::wake);
        self.events.push(event);
    }
}
