//! Scripted peers, so that both implementations receive the same bytes.

use futures::io;
use septa_core::{Identity, varint};
use septa_driver::{Connection, Endpoint, Runtime as _, Stream};
use septa_mesh::gossip::{MESHSUB_1_2, wire::RpcBuilder};
use septa_race_scenarios::Failure;
use septa_tokio::TokioRuntime;
use tokio::time::timeout;

use crate::{
    implementation::{LOOPBACK, TIMEOUT},
    process::Process,
};

/// A peer of the measured process. It reads and discards all that it is sent.
pub(crate) struct Feeder {
    _endpoint: Endpoint,
    connection: Connection,
}

impl Feeder {
    /// Has the process dial a new peer. In the other direction, Septa's limits for one IP address would apply.
    pub(crate) async fn connect(process: &mut Process) -> Result<Self, Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let endpoint = septa_tokio::build(Endpoint::builder(identity).serve([MESHSUB_1_2]))?;
        let listener = endpoint.listen(&LOOPBACK.parse()?).await?;
        let address = listener.local_addr().with_peer(endpoint.peer_id())?;
        let accepted = tokio::spawn(timeout(TIMEOUT, async move { listener.accept().await }));
        process.tell(&format!("dial {address}"))?;
        let connection = accepted.await???;
        tokio::spawn(discard(connection.clone()));
        Ok(Self { _endpoint: endpoint, connection })
    }

    pub(crate) async fn open(&self) -> Result<Stream, Failure> {
        Ok(self.connection.open_stream(&[MESHSUB_1_2]).await?)
    }
}

async fn discard(connection: Connection) {
    while let Ok(stream) = connection.accept_stream().await {
        tokio::spawn(async { io::copy(stream, &mut io::sink()).await });
    }
}

/// Returns the RPC after its length.
pub(crate) fn frame(rpc: &mut RpcBuilder) -> Vec<u8> {
    let (rpc, mut frame) = (rpc.finish(), Vec::new());
    varint::encode_to(rpc.len() as u64, &mut frame);
    frame.extend(rpc);
    frame
}
