//! Two nodes on two runtimes: the fixture of this suite and of the driver's own tests.

use std::{io, sync::Arc, time::Duration};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join, lock::Mutex};
use septa_core::{
    Identity, Multiaddr, ProtocolId, Seed,
    node::{Config, Rate, RateLimits},
};
use septa_driver::{
    Connection, Node, NodeBuilder, Stream,
    node::{Event, EventFilter, EventKind, IncomingStreams},
    runtime::Runtime,
};

use super::ends::{Ends, any_addr};

/// The protocol that bob serves.
pub const ECHO: ProtocolId = ProtocolId::from_static("/test/echo/1");
/// A protocol that neither node serves.
pub const OTHER: ProtocolId = ProtocolId::from_static("/test/other/1");

/// Enough time for a graceful shutdown.
pub(super) const LONG: Duration = Duration::from_secs(60);
/// A timeout or a deadline that is reached quickly.
pub(super) const MOMENT: Duration = Duration::from_millis(20);

/// Two nodes, of which the second serves [`ECHO`].
pub struct World {
    /// The node that dials.
    pub alice: Node,
    /// The node that listens.
    pub bob: Node,
    bob_addr: Multiaddr,
    /// Bob's streams of [`ECHO`], until a test takes them.
    streams: Mutex<Option<IncomingStreams>>,
}

impl World {
    pub(super) fn new(ends: &Ends) -> Self {
        Self::with(ends, |builder| builder, |builder| builder)
    }

    pub(super) fn with(
        ends: &Ends,
        alice: impl FnOnce(NodeBuilder) -> NodeBuilder,
        bob: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Self {
        Self::on([ends.dialer.clone(), ends.listener.clone()], any_addr(), alice, bob)
    }

    /// Creates each node on its runtime, after its closure has adjusted the configuration.
    pub fn on(
        [dialer, listener]: [Arc<dyn Runtime>; 2],
        bob_addr: Multiaddr,
        alice: impl FnOnce(NodeBuilder) -> NodeBuilder,
        bob: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Self {
        let alice = alice(builder(1)).build(dialer).unwrap();
        let bob = bob(builder(2)).build(listener).unwrap();
        let streams = Mutex::new(Some(bob.accept(ECHO).unwrap()));
        Self { alice, bob, bob_addr, streams }
    }

    /// Returns the address that bob is told to listen on.
    pub fn bob_addr(&self) -> Multiaddr {
        self.bob_addr.clone()
    }

    /// Starts a listener of bob, and returns its address with his peer ID.
    pub async fn listen(&self) -> Multiaddr {
        self.bob.bind(&self.bob_addr).await.unwrap()
    }

    /// Connects alice to bob, who starts to listen. Returns her end and his end, once each has identified the other.
    pub async fn connected(&self) -> (Connection, Connection) {
        let (near, far) = self.connect(&self.listen().await).await;
        let (of_bob, of_alice) = join(near.remote_identify_after(0), far.remote_identify_after(0)).await;
        of_bob.and(of_alice).unwrap();
        (near, far)
    }

    /// Connects alice to bob at `addr`. Returns her end and his end.
    pub async fn connect(&self, addr: &Multiaddr) -> (Connection, Connection) {
        let (far, near) = join(next_connection(&self.bob), self.alice.connect_to(addr)).await;
        (near.unwrap(), far)
    }

    /// Waits for the next stream of [`ECHO`] that a peer opens to bob.
    pub async fn accept(&self) -> Stream {
        self.streams.lock().await.as_mut().unwrap().next().await.unwrap().stream
    }

    /// Takes bob's streams of [`ECHO`]. He stops serving the protocol when they are dropped.
    pub fn take_streams(&self) -> IncomingStreams {
        self.streams.try_lock().unwrap().take().unwrap()
    }

    /// Opens a stream from alice to bob, passes one byte and returns both ends.
    pub(super) async fn stream(&self, near: &Connection) -> (Stream, Stream) {
        let mut stream = near.open_stream(&[ECHO]).await.unwrap();
        write_all(&mut stream, b"!").await.unwrap();
        let mut inbound = self.accept().await;
        inbound.read_exact(&mut [0]).await.unwrap();
        (stream, inbound)
    }

    /// Lets bob echo every further stream.
    pub fn serve_echo(&self) {
        let mut streams = self.take_streams();
        let runtime = self.bob.runtime().clone();
        let server = async move {
            while let Some(inbound) = streams.next().await {
                runtime.spawn("echo", Box::pin(echo(inbound.stream)));
            }
        };
        self.bob.runtime().spawn("echo server", Box::pin(server));
    }

    /// Closes alice's connection, and waits until neither node has any.
    pub(super) async fn disconnect(&self, ends: &Ends) {
        self.alice.disconnect(self.bob.peer_id()).unwrap();
        let is_idle = |node: &Node| node.stats().connections == 0 && node.stats().dialing == 0;
        ends.eventually(|| is_idle(&self.alice) && is_idle(&self.bob)).await;
    }

    /// Shuts both nodes down, and checks that nothing is left. Cuts off the streams that the test still holds.
    pub async fn end(&self) {
        self.end_after_panics(0, 0).await;
    }

    pub(super) async fn end_after_panics(&self, of_alice: u64, of_bob: u64) {
        let _losses = join(self.alice.shutdown_gracefully(MOMENT), self.bob.shutdown_gracefully(MOMENT)).await;
        for (node, panics) in [(&self.alice, of_alice), (&self.bob, of_bob)] {
            assert_eq!((node.live_tasks(), node.stats().connections, node.health().panicked_tasks), (0, 0, panics));
        }
    }
}

/// Waits for the next connection that opens after this call.
pub fn next_connection(node: &Node) -> impl Future<Output = Connection> {
    let mut opened = node.subscribe(EventFilter::new().kind(EventKind::Opened));
    async move {
        let Some(Event::Opened { peer, .. }) = opened.next().await else { panic!("the node has shut down") };
        node.connection(&peer).unwrap()
    }
}

/// Some cases connect again at every poll of a future, which is faster than the default rates allow.
fn builder(seed: u8) -> NodeBuilder {
    let rate = Rate::per_second(10_000);
    let rates = RateLimits { prefix: rate, overall: rate, ..RateLimits::handshakes() };
    Node::builder(identity(seed)).config(Config { connect_rates: rates, handshake_rates: rates, ..Config::default() })
}

/// The seeds whose [`identity`] has a secp256k1 key.
pub(super) const SECP256K1: [u8; 2] = [251, 252];

pub(super) fn identity(seed: u8) -> Identity {
    if SECP256K1.contains(&seed) {
        return Identity::from_secp256k1_bytes([seed; 32]).unwrap();
    }
    Identity::from_ed25519_seed([seed; 32])
}

/// Echoes all input, then finishes the stream.
pub async fn echo(mut stream: Stream) {
    while let Ok(Some(mut chunk)) = stream.read_chunk().await {
        if stream.write_chunk(&mut chunk).await.is_err() {
            return;
        }
    }
    let _ = stream.close().await;
}

/// Writes `data` to an end that echoes, reads it back and compares.
pub(super) async fn exchange(connection: &Connection, data: &[u8]) {
    echoed(connection.open_stream(&[ECHO]).await.unwrap(), data).await;
}

/// [`exchange`] on an open stream.
pub(super) async fn echoed(stream: Stream, data: &[u8]) {
    let (mut reader, mut writer) = stream.split();
    let write = async {
        writer.write_all(data).await.unwrap();
        writer.close().await.unwrap();
    };
    let mut back = Vec::new();
    let (read, ()) = join(reader.read_to_end(&mut back), write).await;
    read.unwrap();
    assert!(back == data, "{} bytes were sent, {} came back", data.len(), back.len());
}

/// Returns pseudo-random bytes, the same on each call.
pub fn pattern(length: usize) -> Vec<u8> {
    // Test builds optimise core's generator. A loop in this crate would take most of the time of a transfer.
    let mut bytes = vec![0; length];
    Seed::from_bytes([0; 32]).public_stream().fill(&mut bytes);
    bytes
}

// These call the traits as an application would. Inside this crate, private methods of `Stream` shadow them.

pub(super) async fn write_all(stream: &mut Stream, data: &[u8]) -> io::Result<()> {
    AsyncWriteExt::write_all(stream, data).await
}

pub(super) async fn read(stream: &mut Stream, buffer: &mut [u8]) -> io::Result<usize> {
    AsyncReadExt::read(stream, buffer).await
}

/// Returns the rest of the input.
pub async fn read_to_end(stream: &mut Stream) -> io::Result<Vec<u8>> {
    let mut all = Vec::new();
    AsyncReadExt::read_to_end(stream, &mut all).await?;
    Ok(all)
}

/// Shuts a node down at the end of a test, and checks that nothing is left of it.
///
/// Ignores losses, which many tests cause on purpose.
pub(super) async fn clean_up(node: &Node) {
    let start = node.runtime().now();
    let outcome = node.shutdown_gracefully(LONG).await;
    assert!(node.runtime().now() < start.saturating_add(LONG), "the test still has work: {outcome:?}");
    assert_eq!((node.live_tasks(), node.stats().connections, node.health().panicked_tasks), (0, 0, 0));
}

/// Shuts a node down under calls that never end, and checks that it reports them and that nothing is left of it.
#[cfg(any(feature = "cluster", feature = "mesh"))]
pub(super) async fn cut_off_calls(node: &Node) {
    let error = node.shutdown_gracefully(MOMENT).await.unwrap_err();
    assert!(
        error.undelivered.iter().any(|loss| loss.cause == septa_driver::node::UndeliveredCause::StillCalling),
        "{error}"
    );
    clean_up(node).await;
}
