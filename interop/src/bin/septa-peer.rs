//! A Septa node with default settings, controlled line by line like the other peers.

use futures::AsyncReadExt as _;
use libp2p::StreamProtocol;
use septa_core::{Identity, PeerId, ProtocolId, Seed};
use septa_driver::{
    Connection, Node as Septa, Stream,
    node::{EventFilter, EventKind, IncomingStreams},
};
use septa_interop::{
    SINK, WAIT,
    commands::{Failure, Node, listen_addr, obey},
    dht,
    exchange::{self, ECHO, REPLY, UNREAD, WHOLE},
    gossip, nat, network,
};
use tokio::{sync::Mutex, time::timeout};

struct Peer {
    node: Septa,
    sinks: Mutex<IncomingStreams>,
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [key_type, seed, port, rest @ ..] = &arguments[..] else {
        return Err("usage: septa-peer ed25519 SEED PORT [gossip OPTION... | dht MODE | nat OPTION...]".into());
    };
    if key_type != "ed25519" {
        return Err(format!("a key of the type {key_type} needs INTEROP_IDENTITY").into());
    }
    let identity = match std::env::var_os("INTEROP_IDENTITY") {
        Some(file) => septa_driver::adapter::load_identity(file)?,
        None => Identity::generate(Seed::from_bytes([seed.parse()?; 32])),
    };
    let (mut builder, ip) = match rest {
        [layer, options @ ..] if layer == "nat" => {
            (nat::septa::configure(Septa::builder(identity), &nat::Options::new(options))?, "0.0.0.0")
        }
        _ => (Septa::builder(identity), "127.0.0.1"),
    };
    if let Some(file) = std::env::var_os("INTEROP_CERTIFICATE") {
        builder = builder.websocket_certificate(&file, &file);
    }
    let node = septa_tokio::build_node(network::configure(builder)?)?;
    let addr = listen_addr(ip, port).parse()?;
    match rest {
        [layer, options @ ..] if layer == "gossip" => return gossip::septa::run(node, &addr, options).await,
        [layer, mode] if layer == "dht" => return dht::septa::run(node, &addr, mode == "server").await,
        _ => {}
    }
    for protocol in [ECHO, WHOLE, REPLY, UNREAD] {
        tokio::spawn(serve(node.accept(ProtocolId::new(protocol.as_ref())?)?, protocol));
    }
    let sinks = Mutex::new(node.accept(ProtocolId::new(SINK.as_ref())?)?);
    let addr = node.bind(&addr).await?;
    obey(&Peer { node, sinks }, addr).await
}

async fn serve(mut streams: IncomingStreams, protocol: StreamProtocol) {
    while let Some(mut inbound) = streams.next().await {
        let protocol = protocol.clone();
        tokio::spawn(async move {
            if let Err(error) = exchange::answer(&protocol, &mut inbound.stream, &mut 0).await {
                eprintln!("{protocol}: {error}");
            }
        });
    }
}

impl Peer {
    async fn sunk(&self) -> Result<String, Failure> {
        let mut stream = self.sinks.lock().await.next().await.ok_or("the node has shut down")?.stream;
        let mut received = Vec::new();
        match stream.read_to_end(&mut received).await {
            Ok(length) if received == exchange::pattern(length) => {
                _ = stream.finish();
                Ok(length.to_string())
            }
            end => Err(format!("changed or cut after {} bytes: {end:?}", received.len()).into()),
        }
    }

    /// Waits for a connection to `peer`, without dialing.
    ///
    /// A connection answers ping and identify by itself, so the peer can have its answer before the node lists it.
    async fn connection(&self, peer: &str) -> Result<Connection, Failure> {
        let peer: PeerId = peer.parse()?;
        let mut opened = self.node.subscribe(EventFilter::new().peer(peer).kind(EventKind::Opened));
        loop {
            if let Some(connection) = self.node.connection(&peer) {
                return Ok(connection);
            }
            let Ok(Some(_)) = timeout(WAIT, opened.next()).await else {
                return Err(format!("not connected to {peer}").into());
            };
        }
    }
}

impl Node for Peer {
    type Stream = Stream;

    async fn dial(&self, addr: &str) -> Result<(), Failure> {
        self.node.connect_to(&addr.parse()?).await?;
        Ok(())
    }

    async fn execute(&self, words: &[&str]) -> Result<String, Failure> {
        match words {
            ["ping", peer] => Ok(self.connection(peer).await?.ping().await.map(|_| String::new())?),
            ["identify", peer] => {
                let info = self.connection(peer).await?.identify().await?.info;
                Ok(format!("{} {:?}", info.agent_version.unwrap_or_default(), info.protocols))
            }
            ["sunk"] => self.sunk().await,
            ["disconnect", peer] => Ok(self.node.disconnect(peer.parse()?).map(|()| String::new())?),
            _ => nat::septa::command(&self.node, words).await,
        }
    }

    async fn open(&self, peer: &str, protocol: StreamProtocol) -> Result<Stream, Failure> {
        Ok(self.node.open_stream(&peer.parse()?, &[ProtocolId::new(protocol.as_ref())?]).await?)
    }
}
