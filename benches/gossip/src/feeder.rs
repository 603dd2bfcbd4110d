//! Scripted peers, so that both implementations receive the same bytes.

use futures::io;
use septa_core::{Identity, varint};
use septa_driver::{
    Connection, Node, Runtime as _, Stream,
    node::{Event, EventFilter, EventKind, IncomingStreams},
};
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
    connection: Connection,
}

impl Feeder {
    /// Has the process dial a new peer. In the other direction, Septa's limits for one IP address would apply.
    pub(crate) async fn connect(process: &mut Process) -> Result<Self, Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let node = septa_tokio::build_node(Node::builder(identity))?;
        tokio::spawn(discard(node.accept(MESHSUB_1_2)?));
        let mut opened = node.subscribe(EventFilter::new().kind(EventKind::Opened));
        process.tell(&format!("dial {}", node.bind(LOOPBACK).await?))?;
        let Some(Event::Opened { peer, .. }) = timeout(TIMEOUT, opened.next()).await? else {
            return Err("the feeder has shut down".into());
        };
        Ok(Self { connection: node.connection(&peer).ok_or("the process has disconnected")? })
    }

    pub(crate) async fn open(&self) -> Result<Stream, Failure> {
        Ok(self.connection.open_stream(&[MESHSUB_1_2]).await?)
    }
}

async fn discard(mut streams: IncomingStreams) {
    while let Some(inbound) = streams.next().await {
        tokio::spawn(async { io::copy(inbound.stream, &mut io::sink()).await });
    }
}

/// Returns the RPC after its length.
pub(crate) fn frame(rpc: &mut RpcBuilder) -> Vec<u8> {
    let (rpc, mut frame) = (rpc.finish(), Vec::new());
    varint::encode_to(rpc.len() as u64, &mut frame);
    frame.extend(rpc);
    frame
}
