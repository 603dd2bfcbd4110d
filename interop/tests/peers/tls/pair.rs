//! A Septa endpoint inside the test, and its connection to a stock peer.

use std::time::Duration;

use septa_core::{
    ExpectedPeer, Identity, ProtocolId, Role,
    connection::{DialSecurity, Security},
};
use septa_driver::{ConnectError, Connection, Endpoint, EndpointBuilder, Listener, Runtime as _};
use septa_interop::{ECHO, exchange};

use super::tap::Tap;
use crate::peer::{Peer, Program};

/// The bound of a case; far above what it needs on a busy machine.
const CASE: Duration = Duration::from_secs(120);

pub(super) async fn within(case: impl Future<Output = ()>) {
    tokio::time::timeout(CASE, case).await.expect("the case does not end");
}

/// An endpoint with a new identity and default settings that serves [`ECHO`].
pub(super) fn septa() -> EndpointBuilder {
    let seed = septa_tokio::TokioRuntime::current().unwrap().seed();
    Endpoint::builder(Identity::generate(seed)).serve([echo_protocol()])
}

/// The same as [`septa`], but it dials with TLS.
pub(super) fn septa_with_tls() -> EndpointBuilder {
    septa().dial_security(DialSecurity::Tls)
}

pub(super) fn build(builder: EndpointBuilder) -> Endpoint {
    septa_tokio::build(builder).unwrap()
}

pub(super) fn echo_protocol() -> ProtocolId {
    ProtocolId::new(ECHO.as_ref()).unwrap()
}

/// Starts a peer with an Ed25519 key.
pub(super) async fn stock(program: Program, options: &str) -> Peer {
    Peer::start_on(program, "ed25519", 2, 0, options).await
}

/// Dials the peer that `addr` names.
pub(super) async fn dial(septa: &Endpoint, addr: &str) -> Result<Connection, ConnectError> {
    let expected = ExpectedPeer::Exactly(addr.rsplit('/').next().unwrap().parse().unwrap());
    septa.connect(&addr.parse().unwrap(), expected).await
}

/// Returns a listener and its address with the peer ID.
pub(super) async fn listen(septa: &Endpoint) -> (Listener, String) {
    let listener = septa.listen(&"/ip4/127.0.0.1/tcp/0".parse().unwrap()).await.unwrap();
    let addr = listener.local_addr().to_string();
    let transport = addr.split("/p2p/").next().unwrap();
    (listener, format!("{transport}/p2p/{}", septa.peer_id()))
}

/// Both ends of one connection.
pub(super) struct Pair<'p> {
    pub(super) peer: &'p mut Peer,
    pub(super) connection: Connection,
    septa: Endpoint,
    _listener: Option<Listener>,
}

impl<'p> Pair<'p> {
    /// Connects a new endpoint, which has `role`, with `peer`.
    pub(super) async fn new(septa: EndpointBuilder, role: Role, peer: &'p mut Peer) -> Self {
        Self::connect(build(septa), role, peer, None).await
    }

    /// Works like [`new`](Self::new), but the connection runs through `tap`.
    pub(super) async fn tapped(septa: EndpointBuilder, role: Role, peer: &'p mut Peer, tap: &Tap) -> Self {
        Self::connect(build(septa), role, peer, Some(tap)).await
    }

    async fn connect(septa: Endpoint, role: Role, peer: &'p mut Peer, tap: Option<&Tap>) -> Self {
        let route = async |addr: &str| match tap {
            Some(tap) => tap.in_front_of(addr).await,
            None => addr.to_owned(),
        };
        let (connection, listener) = match role {
            Role::Dialer => {
                let dialed = dial(&septa, &route(&peer.addr).await).await;
                (dialed.unwrap_or_else(|error| panic!("{peer:?}: {error}")), None)
            }
            Role::Listener => {
                let (listener, addr) = listen(&septa).await;
                let command = format!("dial {}", route(&addr).await);
                let (_, accepted) = tokio::join!(peer.ask(&command), listener.accept());
                (accepted.unwrap(), Some(listener))
            }
        };
        assert_eq!(connection.peer_id().to_string(), peer.id());
        tokio::spawn(serve_echo(connection.clone()));
        Self { peer, connection, septa, _listener: listener }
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

async fn serve_echo(connection: Connection) {
    while let Ok(mut stream) = connection.accept_stream().await {
        // The peer's `exchange` reports a failure.
        tokio::spawn(async move { exchange::answer(&ECHO, &mut stream, &mut 0).await });
    }
}
