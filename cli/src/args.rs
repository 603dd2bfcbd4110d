//! The command line.

pub(crate) mod address;
mod chat;
pub(crate) mod congestion;
mod control;
mod dht;
mod dial;
mod help;
mod keys;
mod limits;
mod listen;
mod monitor;
mod nick;
mod node;
mod packages;
pub(crate) mod quantity;
mod relay;
mod sim;
mod ssh;
mod transfer;
mod transport;
pub(crate) mod websocket;

use std::{
    ffi::{OsStr, OsString},
    time::Duration,
};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use septa_core::ProtocolId;

use crate::{console::STDOUT, escape, failure::Failure, output::Output};
pub(crate) use chat::{CHAT_TOPIC, ChatArgs};
pub(crate) use control::{CacheCommand, ControlArgs, ControlCommand, StateCommand, TopicCommand, Writes};
pub(crate) use dht::{DhtArgs, DhtCommand, DhtTarget, network as dht_network};
pub(crate) use dial::{DialArgs, Security};
pub(crate) use keys::{IdCommand, KeyCommand, KeyType};
pub(crate) use limits::LimitArgs;
pub(crate) use listen::ListenArgs;
pub(crate) use monitor::MonitorArgs;
pub(crate) use nick::nick;
pub(crate) use node::{NodeFlags, SETTINGS, Setting};
pub(crate) use packages::{
    AdmitArgs, FollowArgs, GetArgs, HomeArgs, OwnerArgs, PACKAGES_FOLDER, PackageCommand, PublishArgs, RemoveArgs,
    SearchArgs, YankArgs, publisher, version,
};
pub(crate) use relay::{PortMap, RelayArgs, Relays};
pub(crate) use sim::SimArgs;
pub(crate) use ssh::SshArgs;
pub(crate) use transfer::{NetworkArgs, RecvArgs, SendArgs};
use transport::TransportArgs;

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
  3    state, cache or dht get found no value, dht find no peer, or unban no ban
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
        transport: TransportArgs,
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
    /// Create the key of a cluster, a closed team or a private network.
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
    /// Find peers and providers, and put and get values, in a Kademlia network.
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
    /// Returns the options for connections, unless the command reads them with its other settings.
    pub(crate) fn transport(&self) -> Option<&TransportArgs> {
        match self {
            Self::Send(args) => Some(&args.network.transport),
            Self::Recv(args) => Some(&args.network.transport),
            Self::Demo { transport, .. } => Some(transport),
            Self::Listen(args) => Some(&args.transport),
            Self::Relay(args) => Some(&args.transport),
            Self::Chat(args) => Some(&args.transport),
            Self::Ping { dial, .. } | Self::Identify { dial } | Self::Echo { dial, .. } | Self::Perf { dial, .. } => {
                Some(&dial.transport)
            }
            Self::Dht {
                command:
                    DhtCommand::Find { join, .. }
                    | DhtCommand::Provide { join, .. }
                    | DhtCommand::Put { join, .. }
                    | DhtCommand::Get { join, .. },
            } => Some(&join.transport),
            Self::Node(_) | Self::Packages(_) => None,
            Self::Id { .. } | Self::Key { .. } | Self::Control(_) | Self::Sim(_) | Self::Completions { .. } => None,
        }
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
            Err(escaped) => exit(&escaped, &words),
            Ok(_) => exit(&error, &words),
        }
    })
}

/// Prints the help, the version or an error, and ends the process. With `--json`, an error also gets its object.
fn exit(error: &clap::Error, words: &[OsString]) -> ! {
    // The parser stops at the first mistake, which can come before the flag.
    let is_json = words.iter().take_while(|word| *word != "--").any(|word| word == "--json");
    if is_json && error.use_stderr() {
        Output::new(true).result("", Failure::usage(summary(error)).to_json());
        // Standard error and the exit code report the failure too.
        let _ = STDOUT.finish(|| false);
    }
    error.exit()
}

/// Returns what is wrong in one line, without the tips and the usage that follow it.
fn summary(error: &clap::Error) -> String {
    let text = error.render().to_string();
    // Without that prefix, the text is the help of a command that needs more words.
    let Some(message) = text.strip_prefix("error: ") else { return "a command or an argument is missing".to_owned() };
    let lines: Vec<_> = message.lines().map(str::trim).take_while(|line| !line.is_empty()).collect();
    lines.join(" ")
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

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::{Cli, rejoined};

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
}
