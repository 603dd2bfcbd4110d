//! Septa on tokio, with its defaults.

use std::{collections::BTreeMap, io, marker::PhantomData, sync::Arc};

use septa_core::{
    Identity, ProtocolId,
    connection::{self, Congestion, DialSecurity},
    node::{Config, Rate, RateLimits},
    yamux,
};
use septa_driver::{
    CloseReason, Connection, Node, NodeBuilder, Runtime as _, Stream,
    node::{Event, EventFilter, EventKind, IncomingStreams, Subscription},
};
use septa_race_scenarios::{Failure, Network, Scenario, Server, StreamMessages, local_ip};
use septa_tokio::TokioRuntime;

const PROTOCOL: ProtocolId = ProtocolId::from_static("/race/1");

/// What distinguishes a variant of Septa.
pub(crate) trait Setup: Send + Sync + 'static {
    const TRANSPORT: &str = "tcp/0";

    fn listen_addr() -> String {
        format!("/ip4/{}/{}", local_ip(), Self::TRANSPORT)
    }

    fn node(builder: NodeBuilder) -> NodeBuilder {
        builder
    }
}

pub(crate) struct Defaults;

impl Setup for Defaults {}

pub(crate) struct OverQuic;

impl Setup for OverQuic {
    const TRANSPORT: &str = "udp/0/quic-v1";
}

pub(crate) struct WithTls;

impl Setup for WithTls {
    fn node(builder: NodeBuilder) -> NodeBuilder {
        builder.dial_security(DialSecurity::Tls)
    }
}

pub(crate) struct WithBbr<S>(PhantomData<S>);

impl<S: Setup> Setup for WithBbr<S> {
    const TRANSPORT: &str = S::TRANSPORT;

    fn node(builder: NodeBuilder) -> NodeBuilder {
        S::node(builder).congestion(Congestion::Bbr)
    }
}

/// More connections and streams than any scenario opens.
const MAX: usize = 16 * 1024;

/// A node keeps one connection to each peer, so each dial comes from a new node.
pub(crate) struct Septa<S> {
    connections: connection::Config,
    setup: PhantomData<S>,
}

impl<S: Setup> Septa<S> {
    fn start(&self, config: Config) -> Result<Node, Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let builder = Node::builder(identity).config(config).connection_config(self.connections.clone());
        Ok(septa_tokio::build_node(S::node(builder))?)
    }
}

/// Admits any number of clients that a scenario starts, although all have one IP address.
pub(crate) fn for_crowd() -> Config {
    let rate = Rate::per_second(1_000_000);
    let rates = RateLimits { prefix: rate, overall: rate, ..RateLimits::handshakes() };
    Config {
        max_connections: MAX,
        max_inbound: MAX,
        high_watermark: MAX,
        max_per_prefix: MAX as u32,
        max_pending_per_prefix: Config::default().max_pending_inbound,
        connect_rates: rates,
        handshake_rates: rates,
        ..Config::default()
    }
}

/// Allows more streams than `--scale` opens, and a full window for each.
fn for_many_streams() -> connection::Config {
    let budget = 2 * MAX * yamux::INITIAL_WINDOW as usize;
    let memory = yamux::MemoryPool::new(yamux::MemoryLimits { hard_cap: budget, ..Default::default() });
    let yamux = Arc::new(yamux::Config { max_streams: MAX, memory_budget: budget, memory, ..Default::default() });
    connection::Config { yamux, ..Default::default() }
}

impl<S: Setup> Network for Septa<S> {
    type Connection = Connection;
    type Stream = Stream;
    type Messages = StreamMessages<Self>;

    fn new() -> Result<Self, Failure> {
        Ok(Self { connections: connection::Config::default(), setup: PhantomData })
    }

    fn for_scenario(scenario: Scenario) -> Result<Self, Failure> {
        if scenario == Scenario::Scale {
            Ok(Self { connections: for_many_streams(), setup: PhantomData })
        } else {
            Self::new()
        }
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        let node = self.start(for_crowd())?;
        let events = node.subscribe(EventFilter::new().kind(EventKind::Opened).kind(EventKind::Closed));
        tokio::spawn(count_connections(events, server.clone()));
        tokio::spawn(serve::<S>(node.accept(PROTOCOL)?, server));
        Ok(node.bind(S::listen_addr()).await?.to_string())
    }

    async fn dial(&self, address: &str) -> Result<Connection, Failure> {
        Ok(self.start(Config::default())?.connect_to(&address.parse()?).await?)
    }

    async fn open(connection: &Connection) -> Result<Stream, Failure> {
        Ok(connection.open_stream(&[PROTOCOL]).await?)
    }

    async fn send(stream: &mut Stream, message: &[u8]) -> io::Result<()> {
        stream.send(message).await.map_err(io::Error::other)
    }

    async fn messages(&self, address: &str) -> Result<StreamMessages<Self>, Failure> {
        StreamMessages::dial(self, address).await
    }

    async fn close(connection: Connection) -> Result<(), Failure> {
        connection.close(0);
        match connection.closed().await {
            CloseReason::Local => Ok(()),
            reason => Err(format!("the connection was lost: {reason}").into()),
        }
    }
}

async fn count_connections(mut events: Subscription, server: Arc<Server>) {
    let mut open = BTreeMap::new();
    while let Some(event) = events.next().await {
        match event {
            Event::Opened { connection, .. } => {
                open.insert(connection, server.connection());
            }
            Event::Closed { connection, reason, .. } => {
                open.remove(&connection);
                if reason != (CloseReason::Remote { code: 0 }) {
                    server.failed(format_args!("a connection was lost: {reason}"));
                }
            }
            _ => {}
        }
    }
}

async fn serve<S: Setup>(mut streams: IncomingStreams, server: Arc<Server>) {
    while let Some(inbound) = streams.next().await {
        let server = server.clone();
        tokio::spawn(async move { server.serve::<Septa<S>>(inbound.stream).await });
    }
}
