//! The arguments of `chat`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use septa_core::Multiaddr;

use super::{PortMap, Relays, SshArgs, TransportArgs, address, nick, quantity, websocket};

/// The topic of `chat` without `--topic`.
pub(crate) const CHAT_TOPIC: &str = "septa-chat";

/// Arguments of `chat`.
#[derive(Args, Debug)]
pub(crate) struct ChatArgs {
    /// The address of a participant, as a multiaddr or HOST:PORT. Without /p2p/PEER_ID, any peer there is accepted.
    #[arg(value_delimiter = ',', value_parser = address::of_anyone)]
    pub(crate) address: Vec<Multiaddr>,
    /// The gossipsub topic.
    #[arg(long, default_value = CHAT_TOPIC, value_parser = topic)]
    pub(crate) topic: String,
    /// Your name. Default: your login name.
    #[arg(long, value_parser = nick)]
    pub(crate) nick: Option<String>,
    /// Address to listen on; can be repeated. Default: 0.0.0.0:0, and the same for IPv6.
    ///
    /// HOST:PORT stands for both TCP and QUIC. A multiaddr, or tcp://, quic:// or ws:// before it, names one transport.
    #[arg(long, value_name = "ADDRESS")]
    #[arg(value_delimiter = ',', value_parser = address::to_listen_on_both)]
    pub(crate) listen: Vec<address::Binding>,
    #[command(flatten)]
    pub(crate) websocket: websocket::WebSocketArgs,
    #[command(flatten)]
    pub(crate) relays: Relays,
    #[command(flatten)]
    pub(crate) port_map: PortMap,
    /// Neither search the local network nor announce this node there. An ADDRESS, or listening on loopback, implies this.
    #[arg(long)]
    pub(crate) no_mdns: bool,
    /// The identity file, which keeps the tag after your nick the same. Default: a new identity for this run.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    /// Append the keys of every connection to this file, to decrypt a packet capture.
    #[arg(long, value_name = "FILE")]
    pub(crate) keylog: Option<PathBuf>,
    /// Give up if a line from a pipe finds no peer within this time, or the last one is not confirmed.
    #[arg(long, default_value = "30", value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) ssh: SshArgs,
    #[command(flatten)]
    pub(crate) transport: TransportArgs,
}

/// Parses the topic of a chat. The limit leaves room for the suffix of its second topic.
fn topic(text: &str) -> Result<String, &'static str> {
    (1..=200).contains(&text.len()).then(|| text.to_owned()).ok_or("a topic has 1 to 200 bytes")
}
