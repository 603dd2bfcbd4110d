//! The arguments of `relay`, and those that make a command reachable behind a NAT.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use septa_core::{Multiaddr, PeerId};

use super::{LimitArgs, MonitorArgs, TransportArgs, address, quantity, websocket::WebSocketArgs};

/// Arguments of `relay`.
#[derive(Args, Debug)]
pub(crate) struct RelayArgs {
    /// Serve only these peers, without limits on time and bytes. Anyone can still reach them.
    ///
    /// Without it, the relay serves anyone, but only for hole punching: it cuts a circuit after 2 minutes or 128 KiB.
    #[arg(long, value_name = "PEER_ID", num_args = 1.., value_delimiter = ',', value_parser = peer)]
    pub(crate) allow: Vec<PeerId>,
    /// Address to listen on; can be repeated.
    ///
    /// HOST:PORT stands for both TCP and QUIC. A multiaddr, or tcp://, quic:// or ws:// before it, names one transport.
    #[arg(long, default_value = "0.0.0.0:4001", value_name = "ADDRESS")]
    #[arg(value_delimiter = ',', value_parser = address::to_listen_on_both)]
    pub(crate) listen: Vec<address::Binding>,
    #[command(flatten)]
    pub(crate) websocket: WebSocketArgs,
    /// The public host or address, if no interface of this machine has it; can be repeated.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    pub(crate) announce: Vec<String>,
    #[command(flatten)]
    pub(crate) port_map: PortMap,
    /// The identity file, which keeps the address the same. It is created if it is missing. Default:
    /// ~/.septa/relay.key.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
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

/// The relays through which a command is reached.
#[derive(Args, Debug)]
pub(crate) struct Relays {
    /// Be reachable from anywhere through this relay, whose address septa relay prints; can be repeated.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = address::of_relay)]
    pub(crate) relay: Vec<Multiaddr>,
}

/// Whether a command opens its ports in the router.
#[derive(Args, Debug)]
pub(crate) struct PortMap {
    /// Be reachable from anywhere: ask the router, by UPnP or NAT-PMP, to forward the listening ports.
    #[arg(long)]
    pub(crate) port_map: bool,
}

/// Parses a peer ID, or an address that ends in one.
fn peer(text: &str) -> Result<PeerId, String> {
    let text = text.trim();
    let in_address = address::of_peer(text).ok().and_then(|address| address.peer_id());
    in_address.map_or_else(|| text.parse(), Ok).map_err(|error| format!("{error}; septa id show FILE prints a peer ID"))
}
