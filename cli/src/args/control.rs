//! The commands that talk to a running `septa node`.

use std::{ffi::OsString, net::IpAddr, path::PathBuf, time::Duration};

use clap::{Args, Subcommand, ValueEnum};
use septa_core::node::{BanSubject, InvalidPrefix, Prefix, leading_ip};
use serde::{Deserialize, Serialize};

use super::{NodeFlags, address, quantity};

/// A command for a running node.
#[derive(Subcommand, Debug)]
pub(crate) enum ControlCommand {
    /// List the members of a running node's cluster.
    Members(ControlArgs),
    /// Read and write the shared state through a running node.
    State {
        #[command(flatten)]
        control: ControlArgs,
        #[command(subcommand)]
        command: StateCommand,
    },
    /// Read and write the cache through a running node.
    Cache {
        #[command(flatten)]
        control: ControlArgs,
        /// The name of the cache.
        #[arg(long, global = true, default_value = "default", value_name = "NAME")]
        cache: String,
        #[command(subcommand)]
        command: CacheCommand,
    },
    /// Publish and follow messages among the members, through a running node.
    Topic {
        #[command(flatten)]
        control: ControlArgs,
        #[command(subcommand)]
        command: TopicCommand,
    },
    /// Exit with 0 if a running node is ready, and with 1 if not.
    Ready {
        #[command(flatten)]
        control: ControlArgs,
        /// Wait until the node has started and is ready.
        #[arg(long)]
        wait: bool,
    },
    /// Make a running node hand its data to the others and leave its cluster. Its process runs on until SIGTERM.
    ///
    /// Fails if it is the last member or is cut off from the others, and holds data, which it then keeps.
    Leave(ControlArgs),
    /// Show a running node's peers, streams, queues, bans, limits and problems.
    Inspect {
        #[command(flatten)]
        control: ControlArgs,
        /// Repeat until Ctrl-C.
        #[arg(long)]
        watch: bool,
        /// The time over which rates are measured.
        #[arg(long, default_value = "1", value_name = "TIME", value_parser = some_time)]
        interval: Duration,
    },
    /// Make a running node close and refuse the connections of a peer or a network.
    Ban {
        #[command(flatten)]
        control: ControlArgs,
        /// A peer ID, an address that ends in one, an IP address, or a network such as 192.0.2.0/24.
        #[arg(value_parser = subject)]
        subject: BanSubject,
        /// End the ban after this time. Default: never.
        #[arg(long = "for", value_name = "TIME", value_parser = some_time)]
        length: Option<Duration>,
    },
    /// Lift a ban of a running node. Exits with 3 if there is none.
    Unban {
        #[command(flatten)]
        control: ControlArgs,
        /// The peer or network, as for septa ban.
        #[arg(value_parser = subject)]
        subject: BanSubject,
    },
}

/// Parses the subject of a ban. An IPv6 address stands for its /64, all of which one host can use.
fn subject(text: &str) -> Result<BanSubject, String> {
    let text = text.trim();
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(Prefix::host(ip).into());
    }
    let address = address::of_peer(text).ok();
    if let Some(peer) = text.parse().ok().or_else(|| address.as_ref()?.peer_id()) {
        return Ok(BanSubject::Peer(peer));
    }
    let ip =
        address.filter(|address| !address.is_circuit() && text.contains(['.', ':'])).and_then(|it| leading_ip(&it));
    match (text.parse::<Prefix>(), ip) {
        (Ok(network), _) => Ok(network.into()),
        (Err(InvalidPrefix::Address | InvalidPrefix::Length), Some(ip)) => {
            Err(format!("this address names no peer; for all peers at its IP address, write {ip}"))
        }
        (Err(InvalidPrefix::Address | InvalidPrefix::Length), None) => {
            Err("write a peer ID, an IP address, or a network such as 192.0.2.0/24".to_owned())
        }
        (Err(error), _) => Err(error.to_string()),
    }
}

fn some_time(text: &str) -> Result<Duration, String> {
    Some(quantity::seconds(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "write a time above 0".to_owned())
}

/// How to reach the node.
#[derive(Args, Debug)]
pub(crate) struct ControlArgs {
    /// The node's Unix socket. Default: SEPTA_SOCKET, or the socket in the node's settings.
    #[arg(long, global = true, value_name = "PATH")]
    socket: Option<OsString>,
    /// The home folder of a node that serves packages. Default: SEPTA_HOME, or ~/.septa.
    #[arg(long, global = true, value_name = "FOLDER")]
    home: Option<OsString>,
    /// The node's file of settings. Default: SEPTA_CONFIG.
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<OsString>,
    /// Give up after this time.
    #[arg(long, global = true, default_value = "30", value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Duration,
}

impl ControlArgs {
    /// Returns the flags that `septa node` has, too.
    pub(crate) fn flags(&self) -> NodeFlags {
        NodeFlags::given([("socket", &self.socket), ("home", &self.home), ("config", &self.config)])
    }
}

/// Commands for the shared state.
#[derive(Subcommand, Debug)]
pub(crate) enum StateCommand {
    /// Print the value of a key. Exits with 3 if there is none.
    Get {
        /// The key.
        key: String,
    },
    /// Set a key.
    Set {
        /// The key.
        key: String,
        /// The text to store, or - for standard input.
        #[arg(allow_negative_numbers = true)]
        value: String,
        /// Do not wait until the node has saved the change to its --snapshots.
        #[arg(long)]
        no_flush: bool,
    },
    /// Delete a key.
    Del {
        /// The key.
        key: String,
        /// Do not wait until the node has saved the change to its --snapshots.
        #[arg(long)]
        no_flush: bool,
    },
    /// Print keys and their values.
    List {
        /// Only keys that begin with this.
        prefix: Option<String>,
    },
    /// Wait until the node has saved the state to its --snapshots.
    Flush,
    /// Write the whole state to one file, as a backup. The node needs no --snapshots for it.
    ///
    /// To restore it, stop all members, and make it the only file of their --snapshots.
    #[command(alias = "backup")]
    Export {
        /// The file, such as backup.snapshot, or - for standard output. An earlier backup there is replaced.
        file: PathBuf,
        /// Replace the earlier backup even if the state is empty, lacks some of its writes, or is another cluster's.
        #[arg(long)]
        force: bool,
    },
}

/// Commands for a topic.
#[derive(Subcommand, Debug)]
pub(crate) enum TopicCommand {
    /// Send a message to those who follow the topic now, on any member.
    #[command(alias = "pub")]
    Publish {
        /// The name of the topic.
        topic: String,
        /// Up to 64 KiB of text, or - for standard input.
        #[arg(allow_negative_numbers = true)]
        message: String,
    },
    /// Print each message on a line, until Ctrl-C. Warns of messages that were missed.
    #[command(aliases = ["sub", "subscribe"])]
    Follow {
        /// The name of the topic.
        topic: String,
        /// End after this many messages.
        #[arg(long)]
        count: Option<u64>,
    },
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Writes {
    Available,
    Quorum,
    All,
}

/// Commands for the cache.
#[derive(Subcommand, Debug)]
pub(crate) enum CacheCommand {
    /// Print the value of a key. Exits with 3 on a miss.
    Get {
        /// The key.
        key: String,
    },
    /// Store a value.
    Put {
        /// The key.
        key: String,
        /// The text to store, or - for standard input.
        #[arg(allow_negative_numbers = true)]
        value: String,
        /// The time to live.
        #[arg(long, default_value = "1h", value_name = "TIME", value_parser = quantity::seconds)]
        ttl: Duration,
        /// How many of the key's owners must store this.
        #[arg(long, default_value = "available", value_name = "LEVEL", ignore_case = true)]
        writes: Writes,
    },
    /// Delete a key.
    Del {
        /// The key.
        key: String,
        /// How many of the key's owners must store this.
        #[arg(long, default_value = "available", value_name = "LEVEL", ignore_case = true)]
        writes: Writes,
    },
    /// Delete every key of this cache, on all members.
    Clear,
    /// Print this node's counters, over all caches.
    Stats,
}
