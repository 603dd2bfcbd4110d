//! A Septa node inside the test, and its connection to a stock peer.

use std::time::Duration;

use septa_core::{
    Identity, ProtocolId, Role,
    connection::{DialSecurity, Security},
};
use septa_driver::{
    Connection, Node, NodeBuilder, Runtime as _,
    node::{Event, EventFilter, EventKind, IncomingStreams, ReachError},
};
use septa_interop::{ECHO, exchange};

use super::tap::Tap;
use crate::peer::{Peer, Program};

/// The bound of a case; far above what it needs on a busy machine.
const CASE: Duration = Duration::from_secs(120);

pub(super) async fn within(case: impl Future<Output = ()>) {
    tokio::time::timeout(CASE, case).await.expect("the case does not end");
}

/// A node with a new identity and default settings.
pub(super) fn septa() -> NodeBuilder {
    let seed = septa_tokio::TokioRuntime::current().unwrap().seed();
    Node::builder(Identity::generate(seed))
}

/// The same as [`septa`], but it dials with TLS.
pub(super) fn septa_with_tls() -> NodeBuilder {
    septa().dial_security(DialSecurity::Tls)
}

/// Starts a node that serves [`ECHO`].
pub(super) fn build(builder: NodeBuilder) -> Node {
    let node = septa_tokio::build_node(builder).unwrap();
    tokio::spawn(serve_echo(node.accept(echo_protocol()).unwrap()));
    node
}

pub(super) fn echo_protocol() -> ProtocolId {
    ProtocolId::new(ECHO.as_ref()).unwrap()
}

/// Starts a peer with an Ed25519 key.
pub(super) async fn stock(program: Program, options: &str) -> Peer {
    Peer::start_on(program, "ed25519", 2, 0, options).await
}

/// Dials the peer that `addr` names.
pub(super) async fn dial(septa: &Node, addr: &str) -> Result<Connection, ReachError> {
    septa.connect_to(&addr.parse().unwrap()).await
}

/// Lets `septa` listen, and returns the address with its peer ID.
pub(super) async fn listen(septa: &Node) -> String {
    septa.bind("/ip4/127.0.0.1/tcp/0").await.unwrap().to_string()
}

/// Waits for the next connection that opens after this call.
pub(super) fn next_connection(node: &Node) -> impl Future<Output = Connection> {
    let mut opened = node.subscribe(EventFilter::new().kind(EventKind::Opened));
    async move {
        let Some(Event::Opened { peer, .. }) = opened.next().await else { panic!("the node has shut down") };
        node.connection(&peer).unwrap()
    }
}

/// Both ends of one connection.
pub(super) struct Pair<'p> {
    pub(super) peer: &'p mut Peer,
    pub(super) connection: Connection,
    septa: Node,
}

impl<'p> Pair<'p> {
    /// Connects a new node, which has `role`, with `peer`.
    pub(super) async fn new(septa: NodeBuilder, role: Role, peer: &'p mut Peer) -> Self {
        Self::connect(build(septa), role, peer, None).await
    }

    /// Works like [`new`](Self::new), but the connection runs through `tap`.
    pub(super) async fn tapped(septa: NodeBuilder, role: Role, peer: &'p mut Peer, tap: &Tap) -> Self {
        Self::connect(build(septa), role, peer, Some(tap)).await
    }

    async fn connect(septa: Node, role: Role, peer: &'p mut Peer, tap: Option<&Tap>) -> Self {
        let route = async |addr: &str| match tap {
            Some(tap) => tap.in_front_of(addr).await,
            None => addr.to_owned(),
        };
        let connection = match role {
            Role::Dialer => {
                let dialed = dial(&septa, &route(&peer.addr).await).await;
                dialed.unwrap_or_else(|error| panic!("{peer:?}: {error}"))
            }
            Role::Listener => {
                let command = format!("dial {}", route(&listen(&septa).await).await);
                tokio::join!(next_connection(&septa), peer.ask(&command)).0
            }
        };
        assert_eq!(connection.peer_id().to_string(), peer.id());
        Self { peer, connection, septa }
    }

    /// The command `verb` with Septa's peer ID.
    pub(super) fn command(&self, verb: &str) -> String {
        format!("{verb} {}", self.septa.peer_id())
    }

    /// Lets each end send `length` bytes on a stream of its own, and check the echo.
    pub(super) async fn echo(&mut self, length: usize) {
        let stream = self.connection.open_stream(&[echo_protocol()]).await.unwrap();
        let echoed = exchange::request(&ECHO, stream, length).await;
        assert_eq!(echoed.unwrap_or_else(|error| panic!("{:?}: {error}", self.peer)), length);
        let command = format!("{} echo {length} 1 1", self.command("exchange"));
        assert_eq!(self.peer.ask(&command).await, length.to_string());
    }

    /// Shows that the connection carries data, and returns how it is secured.
    pub(super) async fn security(&mut self) -> Security {
        self.echo(1000).await;
        self.connection.security().unwrap()
    }
}

async fn serve_echo(mut streams: IncomingStreams) {
    while let Some(mut inbound) = streams.next().await {
        // The peer's `exchange` reports a failure.
        tokio::spawn(async move { exchange::answer(&ECHO, &mut inbound.stream, &mut 0).await });
    }
}
