//! litep2p with TCP, Noise and Yamux, and one user protocol.

use std::{
    collections::HashMap,
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::StreamExt as _;
use litep2p::{
    Litep2p, PeerId, ProtocolName,
    codec::ProtocolCodec,
    config::ConfigBuilder,
    protocol::{Direction, TransportEvent, TransportService, UserProtocol},
    substream::Substream,
    transport::tcp,
    types::{SubstreamId, multiaddr::Multiaddr},
};
use septa_race_scenarios::{Failure, Framed, Network, Server, count_frames, local_ip};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};

/// Longer than any run, so that the connection of the warm-up stays open.
const KEEP_ALIVE: Duration = Duration::from_secs(3600);
/// Fits into one Noise record, and is faster in bulk than the default of 16 KiB.
const FRAME_LEN: usize = 65_000;

/// A node that dials at most one peer.
pub(crate) struct Lite {
    address: String,
    commands: mpsc::Sender<Command>,
    server: Arc<OnceLock<Arc<Server>>>,
}

impl Network for Lite {
    type Connection = (PeerId, mpsc::Sender<Command>);
    type Stream = Compat<Substream>;
    type Messages = Framed<Self>;

    fn new() -> Result<Self, Failure> {
        let (commands, inbox) = mpsc::channel(128);
        let server = Arc::new(OnceLock::new());
        let protocol = Protocol { inbox, server: server.clone(), peer: None, dial: None, opening: HashMap::new() };
        let listen_addresses = vec![format!("/ip4/{}/tcp/0", local_ip()).parse()?];
        let mut tcp = tcp::config::Config { listen_addresses, reuse_port: false, nodelay: true, ..Default::default() };
        tcp.yamux_config.set_split_send_size(FRAME_LEN);
        let config = ConfigBuilder::new().with_tcp(tcp).with_user_protocol(Box::new(protocol));
        let mut node = Litep2p::new(config.with_keep_alive_timeout(KEEP_ALIVE).build())?;
        let address = node.listen_addresses().next().ok_or("litep2p does not listen")?.to_string();
        tokio::spawn(async move { while node.next_event().await.is_some() {} });
        Ok(Self { address, commands, server })
    }

    async fn listen(&self, server: Arc<Server>) -> Result<String, Failure> {
        self.server.set(server).map_err(|_| "this node listens already")?;
        Ok(self.address.clone())
    }

    async fn dial(&self, address: &str) -> Result<Self::Connection, Failure> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(Command::Dial(address.parse()?, reply)).await?;
        Ok((answer.await??, self.commands.clone()))
    }

    async fn open((peer, commands): &Self::Connection) -> Result<Self::Stream, Failure> {
        let (reply, answer) = oneshot::channel();
        commands.send(Command::Open(*peer, reply)).await?;
        Ok(answer.await??.compat())
    }

    async fn messages(&self, address: &str) -> Result<Framed<Self>, Failure> {
        Framed::dial(self, address).await
    }

    async fn count_messages(stream: &mut Self::Stream, _: usize) -> io::Result<u64> {
        count_frames(stream).await
    }

    /// Does nothing: litep2p manages connections by peer, and the next dial reuses this one.
    async fn close(_: Self::Connection) -> Result<(), Failure> {
        Ok(())
    }
}

type Reply<T> = oneshot::Sender<Result<T, Failure>>;

pub(crate) enum Command {
    Dial(Multiaddr, Reply<PeerId>),
    Open(PeerId, Reply<Substream>),
}

struct Protocol {
    inbox: mpsc::Receiver<Command>,
    server: Arc<OnceLock<Arc<Server>>>,
    peer: Option<PeerId>,
    dial: Option<Reply<PeerId>>,
    opening: HashMap<SubstreamId, Reply<Substream>>,
}

#[async_trait::async_trait]
impl UserProtocol for Protocol {
    fn protocol(&self) -> ProtocolName {
        "/race/1".into()
    }

    fn codec(&self) -> ProtocolCodec {
        ProtocolCodec::Unspecified
    }

    async fn run(mut self: Box<Self>, mut service: TransportService) -> litep2p::Result<()> {
        loop {
            tokio::select! {
                Some(event) = service.next() => self.on_event(event),
                Some(command) = self.inbox.recv() => self.on_command(command, &mut service),
                else => return Ok(()),
            }
        }
    }
}

impl Protocol {
    fn on_command(&mut self, command: Command, service: &mut TransportService) {
        match (command, self.peer) {
            (Command::Dial(_, reply), Some(peer)) => answer(Some(reply), Ok(peer)),
            (Command::Dial(address, reply), None) => match service.dial_address(address) {
                Ok(()) => self.dial = Some(reply),
                Err(error) => answer(Some(reply), Err(error.into())),
            },
            (Command::Open(peer, reply), _) => match service.open_substream(peer) {
                Ok(id) => drop(self.opening.insert(id, reply)),
                Err(error) => answer(Some(reply), Err(error.into())),
            },
        }
    }

    fn on_event(&mut self, event: TransportEvent) {
        match event {
            TransportEvent::ConnectionEstablished { peer, .. } => {
                self.peer = Some(peer);
                answer(self.dial.take(), Ok(peer));
            }
            TransportEvent::ConnectionClosed { .. } => self.peer = None,
            TransportEvent::DialFailure { .. } => answer(self.dial.take(), Err("the dial failed".into())),
            TransportEvent::SubstreamOpened { direction: Direction::Outbound(id), substream, .. } => {
                answer(self.opening.remove(&id), Ok(substream));
            }
            TransportEvent::SubstreamOpened { direction: Direction::Inbound, substream, .. } => {
                if let Some(server) = self.server.get().cloned() {
                    tokio::spawn(async move { server.serve::<Lite>(substream.compat()).await });
                }
            }
            TransportEvent::SubstreamOpenFailure { substream, error } => {
                answer(self.opening.remove(&substream), Err(error.into()));
            }
        }
    }
}

/// Answers the caller, if there is one and it still waits.
fn answer<T>(reply: Option<Reply<T>>, result: Result<T, Failure>) {
    if let Some(reply) = reply {
        let _ = reply.send(result);
    }
}
