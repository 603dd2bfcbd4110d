//! Arguments of `dht`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use septa_core::{Multiaddr, PeerId};
use septa_driver::dht::{Config, Key};

use super::{PortMap, Relays, TransportArgs, address};

const KEY_FORMS: &str = "a content ID of 64 hex digits, name:TEXT, registry:KEY or hex:BYTES";

/// Commands for a Kademlia network.
#[derive(Subcommand, Debug)]
pub(crate) enum DhtCommand {
    /// Print the addresses of a peer, or the peers that hold a key.
    Find {
        /// A peer ID, a content ID, name:TEXT, registry:KEY or hex:BYTES.
        #[arg(value_parser = target)]
        target: DhtTarget,
        #[command(flatten)]
        join: DhtArgs,
        /// Stop at this number of providers.
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u8).range(1..=100))]
        count: u8,
    },
    /// Announce that this node holds a key, until Ctrl-C or SIGTERM. Serves no file.
    Provide {
        /// A content ID, name:TEXT, registry:KEY or hex:BYTES.
        #[arg(value_parser = key)]
        key: Key,
        #[command(flatten)]
        join: DhtArgs,
        /// Address to listen on; can be repeated.
        ///
        /// HOST:PORT stands for both TCP and QUIC. A multiaddr, or tcp://, quic:// or ws:// before it, names one transport.
        #[arg(long, default_value = "tcp://0.0.0.0:0", value_name = "ADDRESS")]
        #[arg(value_delimiter = ',', value_parser = address::to_listen_on_both)]
        listen: Vec<address::Binding>,
        /// Answer no questions of others. For public networks.
        #[arg(long)]
        client: bool,
        /// The public host or address, if no interface of this machine has it; can be repeated.
        #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
        announce: Vec<String>,
        #[command(flatten)]
        relays: Relays,
        #[command(flatten)]
        port_map: PortMap,
    },
    /// Store a value on the servers that are closest to its key, for up to 48 hours.
    Put {
        /// Any text, name:TEXT for its hash, or hex:BYTES.
        #[arg(value_parser = value_key)]
        key: Key,
        /// The text to store, or - for standard input.
        #[arg(allow_negative_numbers = true)]
        value: String,
        #[command(flatten)]
        join: DhtArgs,
        /// Fail unless this number of servers have stored it.
        #[arg(long, default_value_t = 1, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=20))]
        quorum: u8,
    },
    /// Print the value of a key. Exits with 3 if there is none.
    Get {
        /// Any text, name:TEXT for its hash, or hex:BYTES.
        #[arg(value_parser = value_key)]
        key: Key,
        #[command(flatten)]
        join: DhtArgs,
        /// Stop at this number of copies, and fail with fewer. Default: ask the 20 closest servers.
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=20))]
        quorum: Option<u8>,
    },
}

/// How to join a network.
#[derive(Args, Debug)]
pub(crate) struct DhtArgs {
    /// The address of a server, as a multiaddr or HOST:PORT.
    #[arg(value_delimiter = ',', value_parser = address::of_peer)]
    pub(crate) address: Vec<Multiaddr>,
    /// The network, whose protocol is /NAME/kad/1.0.0. For any other, write protocol:/ITS/NAME.
    #[arg(long, value_name = "NAME", value_parser = network)]
    pub(crate) network: Config,
    /// Neither search the local network nor announce this node there.
    #[arg(long)]
    pub(crate) no_mdns: bool,
    /// The identity file. Default: a new identity for this run.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) transport: TransportArgs,
}

/// The goal of `dht find`.
#[derive(Clone, Debug)]
pub(crate) enum DhtTarget {
    Peer(PeerId),
    Providers(Key),
}

/// A whole protocol needs its prefix, because the name of a network can have slashes and a version too.
pub(crate) fn network(text: &str) -> Result<Config, String> {
    match text.strip_prefix("protocol:").filter(|protocol| protocol.starts_with('/')) {
        Some(protocol) => Config::for_protocol(protocol).map_err(|error| error.to_string()),
        None => Config::new(text).map_err(|error| error.to_string()),
    }
}

/// Other implementations use text as it is.
fn value_key(text: &str) -> Result<Key, String> {
    match text.trim().split_once(':') {
        Some(("name" | "hex", _)) => {
            key(text).map_err(|_| "write text after name:, or pairs of digits after hex:".into())
        }
        _ => Key::new(text.trim().as_bytes()).map_err(|error| error.to_string()),
    }
}

fn target(text: &str) -> Result<DhtTarget, String> {
    let peer = |_| text.trim().trim_start_matches("/p2p/").parse().map(DhtTarget::Peer);
    key(text).map(DhtTarget::Providers).or_else(peer).map_err(|_| format!("write a peer ID, {KEY_FORMS}"))
}

/// A name needs its prefix, so that a mistyped ID is an error and not a search that finds nothing.
fn key(text: &str) -> Result<Key, String> {
    let key = match text.trim().split_once(':') {
        Some(("name", name)) if !name.is_empty() => Some(Key::sha256(name.as_bytes())),
        Some(("registry", owner)) => owner.parse().ok().map(|owner: PeerId| Key::registry(owner.as_bytes())),
        Some(("hex", bytes)) => hex(bytes).and_then(|bytes| Key::new(&bytes).ok()),
        _ => hex(text.trim()).and_then(|id| id.try_into().ok()).map(|id| Key::content(&id)),
    };
    key.ok_or_else(|| format!("write {KEY_FORMS}"))
}

fn hex(text: &str) -> Option<Vec<u8>> {
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    digits.chunks(2).map(|pair| u8::try_from(pair[0] * 16 + pair.get(1)?).ok()).collect()
}
