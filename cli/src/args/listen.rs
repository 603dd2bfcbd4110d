//! The arguments of `listen`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use septa_core::{Multiaddr, ProtocolId};

use super::{LimitArgs, MonitorArgs, PortMap, Relays, TransportArgs, address, quantity, websocket};

/// Arguments of `listen`.
#[derive(Args, Debug)]
pub(crate) struct ListenArgs {
    /// Address to listen on; can be repeated. Default: tcp://127.0.0.1:0; with --relay or --port-map 0.0.0.0:0; else
    /// none if --peer is given.
    ///
    /// HOST:PORT stands for both TCP and QUIC. A multiaddr, or tcp://, quic:// or ws:// before it, names one transport.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = address::to_listen_on_both)]
    pub(crate) listen: Vec<address::Binding>,
    #[command(flatten)]
    pub(crate) websocket: websocket::WebSocketArgs,
    /// Stay connected to this peer; can be repeated. The address must end in /p2p/PEER_ID.
    ///
    /// A lost connection is redialed after 1 s, backing off to 5 minutes. Each change of the peer's state is printed:
    /// as text on a terminal, otherwise as a line of JSON, even without --json.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = address::of_peer)]
    pub(crate) peer: Vec<Multiaddr>,
    #[command(flatten)]
    pub(crate) relays: Relays,
    #[command(flatten)]
    pub(crate) port_map: PortMap,
    /// Store known peers in this file, so that later runs reconnect without --peer.
    #[arg(long, value_name = "FILE")]
    pub(crate) book: Option<PathBuf>,
    /// The identity file. Default: a new identity for this run.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    /// Append the keys of every connection to this file, to decrypt a packet capture. Anyone who has the file can read
    /// everything that the connections carried.
    #[arg(long, value_name = "FILE")]
    pub(crate) keylog: Option<PathBuf>,
    /// Echo every stream of this protocol; can be repeated.
    #[arg(long, value_name = "PROTOCOL")]
    pub(crate) echo: Vec<ProtocolId>,
    /// Serve the perf protocol, which lets every peer use as much bandwidth as it likes.
    #[arg(long)]
    pub(crate) perf: bool,
    /// Stop after this time. Default: run until Ctrl-C or SIGTERM.
    #[arg(long, value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) limits: LimitArgs,
    #[command(flatten)]
    pub(crate) monitor: MonitorArgs,
    #[command(flatten)]
    pub(crate) transport: TransportArgs,
}
