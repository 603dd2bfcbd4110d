//! The command line.

pub(crate) mod address;
pub(crate) mod congestion;
mod control;
mod dht;
mod help;
mod monitor;
mod nick;
mod node;
mod packages;
pub(crate) mod quantity;
mod relay;
mod ssh;
mod transfer;
pub(crate) mod websocket;

use std::{
    ffi::{OsStr, OsString},
    num::NonZeroUsize,
    ops::Range,
    path::PathBuf,
    time::Duration,
};

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use septa_core::connection::{Congestion, DialSecurity};
use septa_core::{Multiaddr, ProtocolId};

use crate::escape;
use congestion::CongestionArgs;
pub(crate) use control::{CacheCommand, ControlArgs, ControlCommand, StateCommand, TopicCommand, Writes};
pub(crate) use dht::{DhtArgs, DhtCommand, DhtTarget};
pub(crate) use monitor::MonitorArgs;
pub(crate) use nick::nick;
pub(crate) use node::{NodeFlags, SETTINGS, Setting};
pub(crate) use packages::{
    AdmitArgs, FollowArgs, GetArgs, HomeArgs, OwnerArgs, PACKAGES_FOLDER, PackageCommand, PublishArgs, YankArgs,
    version,
};
pub(crate) use relay::{PortMap, RelayArgs, Relays};
pub(crate) use ssh::SshArgs;
pub(crate) use transfer::{NetworkArgs, RecvArgs, SendArgs};

/// The topic of `chat` without `--topic`.
pub(crate) const CHAT_TOPIC: &str = "septa-chat";

const AFTER_HELP: &str = "\
septa help COMMAND describes a command and its options.

An address is HOST:PORT, HOST (port 4001), PORT or a multiaddr. Where an option
can be repeated, it also takes a list: a:1,b:2.

Sizes take units: 64k, 16M, 1.5G and 16MiB are powers of 1024, 16MB is a power
of 1000. Times take units: 200ms, 5s, 2m, 1h30m, 1d.

Exit codes:
  0    success, or the reader closed the output early, as head does
  1    failure: a line on standard error says what failed and what to try
  2    wrong usage
  3    state get or cache get found no value, dht find no peer, or unban no ban
  130  ended by a second Ctrl-C, or still running 5 s after the first
       (node: plus its --leave-timeout)
  143  the same with SIGTERM";

/// Simulate networks, talk to libp2p peers, share files, or run a cluster.
#[derive(Parser, Debug)]
#[command(name = "septa", version, propagate_version = true, after_help = AFTER_HELP)]
pub(crate) struct Cli {
    /// Print one JSON object per line instead of readable text.
    #[arg(long, global = true)]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The command to run.
#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Offer files and folders, and print the code with which another machine receives them.
    Send(SendArgs),
    /// Receive the files of a code. Resumes an earlier attempt, and never overwrites.
    Recv(RecvArgs),
    /// Connect two nodes over loopback TCP, exchange data, cut the connection and reconnect.
    Demo {
        /// Give up after this time.
        #[arg(long, default_value = "30", value_name = "TIME", value_parser = quantity::seconds)]
        timeout: Duration,
        #[command(flatten)]
        congestion: CongestionArgs,
    },
    /// Create, import or show an identity file.
    Id {
        #[command(subcommand)]
        command: IdCommand,
    },
    /// Accept connections, stay connected to chosen peers, answer ping and identify, echo streams, and print events.
    Listen(ListenArgs),
    /// Let peers behind NATs reach each other. Run it on a machine with a public address.
    Relay(RelayArgs),
    /// Chat with everyone on a topic. Terminals on one network find each other without an address.
    ///
    /// Type /help for the commands. Anyone who can reach a participant can read and write.
    Chat(ChatArgs),
    #[command(flatten)]
    Packages(PackageCommand),
    /// Create the key of a cluster or of a closed team.
    Key {
        #[command(subcommand)]
        command: KeyCommand,
    },
    /// Serve packages, or run a member of a cluster, with shared state and a cache.
    ///
    /// Each flag is also a line in the --config file and a variable: --key-file is key-file = 'FILE' and
    /// SEPTA_KEY_FILE. Variables override the file, and flags override both.
    Node(NodeFlags),
    #[command(flatten)]
    Control(ControlCommand),
    /// Measure round trips with the libp2p ping protocol.
    Ping {
        #[command(flatten)]
        dial: DialArgs,
        /// Number of pings to send.
        #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..))]
        count: u64,
        /// Time between two pings.
        #[arg(long, default_value = "1", value_name = "TIME", value_parser = quantity::seconds)]
        interval: Duration,
    },
    /// Find peers and the providers of keys in a Kademlia network.
    Dht {
        #[command(subcommand)]
        command: DhtCommand,
    },
    /// Ask a peer for its identity, software, addresses and protocols.
    Identify {
        #[command(flatten)]
        dial: DialArgs,
    },
    /// Send pseudo-random bytes to an echo protocol and verify the reply.
    Echo {
        #[command(flatten)]
        dial: DialArgs,
        /// The echo protocol to use.
        #[arg(long)]
        protocol: ProtocolId,
        /// Number of bytes to send, over all streams together.
        #[arg(long, value_parser = quantity::bytes)]
        bytes: u64,
        /// Number of streams to spread the bytes over.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=256))]
        streams: u16,
    },
    /// Measure the throughput to and from a peer that serves the libp2p perf protocol.
    Perf {
        #[command(flatten)]
        dial: DialArgs,
        /// Number of bytes to send.
        #[arg(long, default_value = "0", value_name = "BYTES", value_parser = quantity::bytes)]
        upload: u64,
        /// Number of bytes to receive.
        #[arg(long, default_value = "0", value_name = "BYTES", value_parser = quantity::bytes)]
        download: u64,
        /// Print the throughput of each second.
        #[arg(long)]
        verbose: bool,
    },
    /// Run scenarios in the deterministic simulator with many seeds, and show what breaks. Exits with 1 if a seed
    /// fails.
    Sim(SimArgs),
    /// Print a shell completion script.
    ///
    /// For bash, add this to ~/.bashrc: source <(septa completions bash)
    Completions {
        /// The shell to print the script for.
        shell: Shell,
    },
}

impl Command {
    /// Returns the value of `--congestion`, unless the command reads it with its other settings.
    pub(crate) fn congestion(&self) -> Option<Congestion> {
        match self {
            Self::Send(args) => args.network.congestion.chosen,
            Self::Recv(args) => args.network.congestion.chosen,
            Self::Demo { congestion, .. } => congestion.chosen,
            Self::Listen(args) => args.congestion.chosen,
            Self::Relay(args) => args.congestion.chosen,
            Self::Chat(args) => args.congestion.chosen,
            Self::Ping { dial, .. } | Self::Identify { dial } | Self::Echo { dial, .. } | Self::Perf { dial, .. } => {
                dial.congestion.chosen
            }
            Self::Dht { command: DhtCommand::Find { join, .. } | DhtCommand::Provide { join, .. } } => {
                join.congestion.chosen
            }
            Self::Node(_) | Self::Packages(_) => None,
            Self::Id { .. } | Self::Key { .. } | Self::Control(_) | Self::Sim(_) | Self::Completions { .. } => None,
        }
    }
}

/// Arguments of `sim`.
#[derive(Args, Debug)]
pub(crate) struct SimArgs {
    /// Run this scenario; can be repeated. Default: all.
    #[arg(long, value_name = "NAME")]
    pub(crate) scenario: Vec<String>,
    /// Number of hosts; at most 1000 or six times the default, whichever is more. Default: set by the scenario.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=65_535))]
    pub(crate) nodes: Option<u32>,
    /// The seeds, from A up to but not including B.
    #[arg(long, value_name = "A..B", default_value = "0..20", value_parser = seeds)]
    pub(crate) seeds: Range<u64>,
    /// Run only the I-th of N equal parts of the seeds, counted from 0, so that N machines can share them.
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub(crate) shard: Option<(u64, u64)>,
    /// Start no new seeds after this time. All scenarios share it.
    #[arg(long, value_name = "MINUTES", value_parser = quantity::minutes)]
    pub(crate) minutes: Option<Duration>,
    /// Number of parallel runs; does not change results. Default: the number of cores.
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<NonZeroUsize>,
    /// Write the timeline of the first failed run, or else of the first run, as an HTML page.
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// Write every event of the first failed run, or else of the first run, one per line and with traffic decrypted.
    /// Writes up to 1 GiB.
    #[arg(long, value_name = "FILE")]
    pub(crate) export: Option<PathBuf>,
    /// Run this plan instead of seeds.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["scenario", "nodes", "seeds", "shard", "minutes"])]
    pub(crate) plan: Option<PathBuf>,
    /// Write the plan of the first seed that fails, shrunk as far as possible, to this file.
    #[arg(long, value_name = "FILE", conflicts_with = "plan")]
    pub(crate) save_plan: Option<PathBuf>,
    /// Print the names of the scenarios and run nothing.
    #[arg(long)]
    pub(crate) list: bool,
}

/// Commands for identity files.
#[derive(Subcommand, Debug)]
pub(crate) enum IdCommand {
    /// Create an Ed25519 identity; an existing file is never overwritten.
    New {
        /// File to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Import an Ed25519 private key: libp2p, IPFS, PKCS#8, OpenSSH, or a 32-byte seed (raw or hex).
    Import {
        /// File with the key, or - for standard input. It is not changed.
        file: PathBuf,
        /// Identity file to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Print the peer ID of an identity file.
    Show {
        /// The identity file.
        file: PathBuf,
    },
}

/// Commands for cluster keys.
#[derive(Subcommand, Debug)]
pub(crate) enum KeyCommand {
    /// Create a random key; an existing file is never overwritten.
    New {
        /// File to write, readable by its owner only.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
}

/// Arguments of `listen`.
#[derive(Args, Debug)]
pub(crate) struct ListenArgs {
    /// Address to listen on; can be repeated. Default: 127.0.0.1:0; with --relay or --port-map 0.0.0.0:0; else none if
    /// --peer is given.
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',', value_parser = address::to_listen)]
    pub(crate) listen: Vec<Multiaddr>,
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
    pub(crate) monitor: MonitorArgs,
    #[command(flatten)]
    pub(crate) congestion: CongestionArgs,
}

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
    /// Neither search the local network nor announce this node there.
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
    pub(crate) congestion: CongestionArgs,
}

/// Arguments of every command that dials.
#[derive(Args, Debug)]
pub(crate) struct DialArgs {
    /// The peer's address, such as /ip4/127.0.0.1/tcp/4001/p2p/12D3Koo..., or with /udp/4001/quic-v1 for QUIC.
    #[arg(value_parser = address::of_peer)]
    pub(crate) address: Multiaddr,
    /// Accept any peer at the address. Required if the address has no /p2p part. An impostor then goes undetected.
    #[arg(long)]
    pub(crate) any_peer: bool,
    /// The identity file. Default: a new identity for this run.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    /// Append the keys of every connection to this file, to decrypt a packet capture. Anyone who has the file can read
    /// everything that the connections carried.
    #[arg(long, value_name = "FILE")]
    pub(crate) keylog: Option<PathBuf>,
    /// The security protocol to propose over TCP. TLS is faster between processors with AES instructions.
    #[arg(long, value_enum, default_value_t, ignore_case = true, conflicts_with = "keylog")]
    pub(crate) security: Security,
    /// Give up after this time, and print what was measured. Default: 30 s; for `ping`, 30 s for the connection and for
    /// each ping.
    #[arg(long, value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) congestion: CongestionArgs,
}

/// The values of `--security`.
#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
pub(crate) enum Security {
    #[default]
    Noise,
    Tls,
    TlsOrNoise,
}

impl From<Security> for DialSecurity {
    fn from(security: Security) -> Self {
        match security {
            Security::Noise => Self::Noise,
            Security::Tls => Self::Tls,
            Security::TlsOrNoise => Self::TlsOrNoise,
        }
    }
}

impl DialArgs {
    /// The given timeout, or the default.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(Duration::from_secs(30))
    }
}

/// Parses the command line. Prints help and errors itself, and then ends the process.
pub(crate) fn parse() -> Cli {
    let columns = ::console::Term::stdout().size_checked().map_or(80, |(_, columns)| columns.into());
    let command = || help::grouped(Cli::command(), columns);
    let words = rejoined(std::env::args_os());
    let matches = command().try_get_matches().or_else(|_| command().try_get_matches_from(&words));
    matches.and_then(|matches| Cli::from_arg_matches(&matches)).unwrap_or_else(|error| {
        // Errors quote the arguments. Escaping keeps control characters away from the terminal.
        match command().try_get_matches_from(words.iter().map(|word| escape::line(&word.to_string_lossy()))) {
            Err(escaped) => escaped.exit(),
            Ok(_) => error.exit(),
        }
    })
}

/// Joins the values that a shell has split for lack of quotes, as in `--seed a:1, b:2` and `--timeout 2 min`.
fn rejoined(words: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut values: Vec<OsString> = Vec::new();
    for word in words {
        let (last, next) = (values.last().and_then(|last| last.to_str()).unwrap_or_default(), word.to_string_lossy());
        let is_list = last.ends_with(',');
        let (follows_flag, joined) = (matches!(&values[..], [.., flag, _] if is_flag(flag)), format!("{last} {next}"));
        let has_unit = next.ends_with(char::is_alphabetic)
            && (quantity::seconds(&joined).is_ok() || quantity::bytes(&joined).is_ok());
        match values.last_mut() {
            Some(last) if (is_list && !is_flag(&word)) || (follows_flag && has_unit) => *last = joined.into(),
            _ => values.push(word),
        }
    }
    values
}

fn is_flag(word: &OsStr) -> bool {
    word.as_encoded_bytes().starts_with(b"-")
}

/// Parses the topic of a chat. The limit leaves room for the suffix of its second topic.
fn topic(text: &str) -> Result<String, &'static str> {
    (1..=200).contains(&text.len()).then(|| text.to_owned()).ok_or("a topic has 1 to 200 bytes")
}

/// Parses a range such as `0..20`.
fn seeds(text: &str) -> Result<Range<u64>, String> {
    let ends = text.split_once("..").and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    let range = ends.map(|(from, to)| from..to).filter(|range: &Range<u64>| !range.is_empty());
    range.ok_or_else(|| "write two numbers such as 0..20, the second larger than the first".to_owned())
}

/// Parses a shard such as `0/4`.
fn shard(text: &str) -> Result<(u64, u64), String> {
    let numbers = text.split_once('/').and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
    let shard = numbers.filter(|(index, of): &(u64, u64)| index < of);
    shard.ok_or_else(|| "write two numbers such as 0/4, the first from 0 and smaller than the second".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Cli, rejoined, seeds, shard};

    #[test]
    fn the_commands_of_the_kubernetes_manifest_parse() {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/kubernetes.yaml")).unwrap();
        let commands: Vec<_> = page.lines().filter_map(|line| line.trim().strip_prefix("command: ")).collect();
        assert_eq!(commands.len(), 2);
        for command in commands {
            Cli::try_parse_from(serde_json::from_str::<Vec<String>>(command).unwrap()).unwrap();
        }
    }

    #[test]
    fn lists_and_units_are_joined_again() {
        for (typed, values) in [
            ("--seed a:1, b:2, c --json", "--seed|a:1, b:2, c|--json"),
            ("--seed a:1, --json", "--seed|a:1,|--json"),
            ("--timeout 1h 30min --keep 1.5 GiB host", "--timeout|1h 30min|--keep|1.5 GiB|host"),
            ("--count 2 4001 3 s", "--count|2|4001|3|s"),
        ] {
            assert_eq!(rejoined(typed.split(' ').map(Into::into)), values.split('|').collect::<Vec<_>>());
        }
    }

    #[test]
    fn seeds_are_a_range_that_is_not_empty() {
        assert_eq!(seeds("3..7"), Ok(3..7));
        for bad in ["", "3", "3..3", "7..3", "..7", "3..", "a..b", "-1..3", "3...7"] {
            assert!(seeds(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_shard_is_one_of_some() {
        assert_eq!(shard("0/1"), Ok((0, 1)));
        assert_eq!(shard("3/4"), Ok((3, 4)));
        for bad in ["", "4/4", "0/0", "1", "/4", "1/", "-1/4"] {
            assert!(shard(bad).is_err(), "{bad}");
        }
    }
}
