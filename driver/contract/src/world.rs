//! Two endpoints on two runtimes: the fixture of this suite and of the driver's own tests.

use std::{io, sync::Arc, time::Duration};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join};
use septa_core::{ExpectedPeer, Identity, Multiaddr, ProtocolId, Seed};
use septa_driver::{
    AcceptError, Connection, Endpoint, EndpointBuilder, Listener, Stream, node::Node, runtime::Runtime,
};

use super::ends::{Ends, any_addr};

/// The protocol that both endpoints serve.
pub const ECHO: ProtocolId = ProtocolId::from_static("/test/echo/1");
/// A protocol that neither endpoint serves.
pub const OTHER: ProtocolId = ProtocolId::from_static("/test/other/1");

/// Enough time for a graceful shutdown.
pub(super) const LONG: Duration = Duration::from_secs(60);
/// A timeout or a deadline that is reached quickly.
pub(super) const MOMENT: Duration = Duration::from_millis(20);

/// Two endpoints that serve [`ECHO`].
pub struct World {
    /// The endpoint that dials.
    pub alice: Endpoint,
    /// The endpoint that listens.
    pub bob: Endpoint,
    bob_addr: Multiaddr,
}

impl World {
    pub(super) fn new(ends: &Ends) -> Self {
        Self::with(ends, |builder| builder, |builder| builder)
    }

    pub(super) fn with(
        ends: &Ends,
        alice: impl FnOnce(EndpointBuilder) -> EndpointBuilder,
        bob: impl FnOnce(EndpointBuilder) -> EndpointBuilder,
    ) -> Self {
        Self::on([ends.dialer.clone(), ends.listener.clone()], any_addr(), alice, bob)
    }

    /// Creates each endpoint on its runtime, after its closure has adjusted the configuration.
    pub fn on(
        [dialer, listener]: [Arc<dyn Runtime>; 2],
        bob_addr: Multiaddr,
        alice: impl FnOnce(EndpointBuilder) -> EndpointBuilder,
        bob: impl FnOnce(EndpointBuilder) -> EndpointBuilder,
    ) -> Self {
        let alice = alice(builder(1)).build(dialer).unwrap();
        let bob = bob(builder(2)).build(listener).unwrap();
        Self { alice, bob, bob_addr }
    }

    /// Returns the address that bob is told to listen on.
    pub fn bob_addr(&self) -> Multiaddr {
        self.bob_addr.clone()
    }

    /// Starts a listener of bob.
    pub async fn listen(&self) -> Listener {
        self.bob.listen(&self.bob_addr).await.unwrap()
    }

    pub(super) async fn connect(&self, listener: &Listener) -> Connection {
        self.alice.connect(&listener.local_addr(), self.bobs_id()).await.unwrap()
    }

    pub(super) fn bobs_id(&self) -> ExpectedPeer {
        ExpectedPeer::Exactly(self.bob.peer_id())
    }

    /// Connects alice to bob. Returns her end, his end and his listener.
    pub async fn connected(&self) -> (Connection, Connection, Listener) {
        let listener = self.listen().await;
        let (near, far) = join(self.connect(&listener), listener.accept()).await;
        (near, far.unwrap(), listener)
    }

    /// Opens a stream from alice to bob, passes one byte and returns both ends.
    pub(super) async fn stream(&self, near: &Connection, far: &Connection) -> (Stream, Stream) {
        let mut stream = near.open_stream(&[ECHO]).await.unwrap();
        write_all(&mut stream, b"!").await.unwrap();
        let mut inbound = far.accept_stream().await.unwrap();
        inbound.read_exact(&mut [0]).await.unwrap();
        (stream, inbound)
    }

    /// Echoes on every connection of `listener`, until it is shut down.
    pub(super) fn serve(&self, listener: Arc<Listener>) {
        let runtime = self.bob.runtime().clone();
        let serving = runtime.clone();
        runtime.spawn(
            "echo server",
            Box::pin(async move {
                loop {
                    match listener.accept().await {
                        Ok(connection) => serve_echo(&serving, connection),
                        Err(AcceptError::ShutDown) => break,
                        Err(_) => {}
                    }
                }
            }),
        );
    }

    /// Echoes every stream of `connection` on bob's runtime.
    pub fn serve_echo(&self, connection: Connection) {
        serve_echo(self.bob.runtime(), connection);
    }

    /// Shuts both ends down and checks that nothing is left.
    pub async fn end(&self) {
        self.end_after_panics(0, 0).await;
    }

    pub(super) async fn end_after_panics(&self, of_alice: u64, of_bob: u64) {
        join(self.alice.shutdown(LONG), self.bob.shutdown(LONG)).await;
        for (endpoint, panics) in [(&self.alice, of_alice), (&self.bob, of_bob)] {
            let stats = endpoint.stats();
            assert_eq!((stats.live_tasks, stats.connections, stats.panicked_tasks), (0, 0, panics));
        }
    }
}

fn builder(seed: u8) -> EndpointBuilder {
    Endpoint::builder(identity(seed)).serve([ECHO])
}

/// The seeds whose [`identity`] has a secp256k1 key.
pub(super) const SECP256K1: [u8; 2] = [251, 252];

pub(super) fn identity(seed: u8) -> Identity {
    if SECP256K1.contains(&seed) {
        return Identity::from_secp256k1_bytes([seed; 32]).unwrap();
    }
    Identity::from_ed25519_seed([seed; 32])
}

/// Echoes every stream of `connection` until it ends.
pub(super) fn serve_echo(runtime: &Arc<dyn Runtime>, connection: Connection) {
    let serving = runtime.clone();
    runtime.spawn(
        "echo server",
        Box::pin(async move {
            while let Ok(stream) = connection.accept_stream().await {
                serving.spawn("echo", Box::pin(echo(stream)));
            }
        }),
    );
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
