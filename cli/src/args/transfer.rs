//! The arguments of `send` and `recv`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use septa_core::Multiaddr;
use septa_driver::offer::Code;

use super::{PortMap, Relays, TransportArgs, address, quantity};

/// Arguments of `send`.
#[derive(Args, Debug)]
pub(crate) struct SendArgs {
    /// The files and folders, or - for standard input. They must not change until they are sent.
    #[arg(required = true, value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Leave out what this matches, as a line of a .gitignore in the folder does: node_modules, '*.log'. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) exclude: Vec<String>,
    #[command(flatten)]
    pub(crate) relays: Relays,
    /// The identity file, for a relay that serves only certain peers. Default: a new identity for this run.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// Arguments of `recv`.
#[derive(Args, Debug)]
pub(crate) struct RecvArgs {
    /// The code that septa send has printed, such as k7f3q-9qmx2. Case, spaces and the dash do not matter.
    /// Default: it is read from standard input, where other users of this machine do not see it.
    code: Option<String>,
    /// The sender's address, as HOST:PORT or a multiaddr. Only needed if the sender is not found.
    address: Option<String>,
    /// The rest, if the code was typed with spaces.
    #[arg(hide = true)]
    rest: Vec<String>,
    /// Save as this path, or inside it if it is a folder; - is standard output. Default: the sender's name, in the current folder.
    #[arg(long, short, value_name = "PATH")]
    pub(crate) out: Option<PathBuf>,
    /// Search the local network for this time.
    #[arg(long, default_value = "4", value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) search: Duration,
    /// Give up when the sender has been silent for this time.
    #[arg(long, default_value = "30", value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Duration,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// How one end of a transfer is found by the other.
#[derive(Args, Debug)]
pub(crate) struct NetworkArgs {
    /// Address to listen on; can be repeated. Default: 0.0.0.0:0, and the same for IPv6.
    ///
    /// HOST:PORT stands for both TCP and QUIC. A multiaddr, or tcp://, quic:// or ws:// before it, names one transport.
    #[arg(long, value_name = "ADDRESS")]
    #[arg(value_delimiter = ',', value_parser = address::to_listen_on_both)]
    pub(crate) listen: Vec<address::Binding>,
    #[command(flatten)]
    pub(crate) port_map: PortMap,
    /// Neither search the local network nor announce this node there.
    #[arg(long)]
    pub(crate) no_mdns: bool,
    #[command(flatten)]
    pub(crate) transport: TransportArgs,
}

impl RecvArgs {
    /// Whether the files go to standard output.
    pub(crate) fn is_piped(&self) -> bool {
        self.out.as_ref().is_some_and(|out| matches!(out.to_str(), Some("-" | "/dev/stdout")))
    }

    /// Whether there is more than an address.
    pub(crate) fn has_code(&self) -> bool {
        !self.words().all(|word| is_address(&word))
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.code.iter().chain(&self.address).chain(&self.rest).flat_map(|word| word.split_whitespace())
    }

    /// Returns the code and the address, which can come in either order. `typed` can be the sender's whole line.
    pub(crate) fn code_and_address(&self, typed: &str) -> Result<(Code, Option<Multiaddr>), String> {
        let typed =
            typed.trim().trim_start_matches("echo ").trim_start_matches("septa recv ").replace("| septa recv", " ");
        let (mut addresses, code): (Vec<_>, Vec<_>) =
            self.words().chain(typed.split_whitespace()).partition(is_address);
        addresses.dedup();
        let first = code.first().copied().unwrap_or_default();
        let expected = "write the address as septa send has printed it, with the port, such as 192.168.1.20:40123";
        let code = match code.concat().parse::<Code>() {
            Ok(code) => code,
            // The second word is a host without a port.
            Err(_) if first.parse::<Code>().is_ok() => return Err(expected.to_owned()),
            Err(error) => return Err(error.to_string()),
        };
        match addresses[..] {
            [] => Ok((code, None)),
            [text] => Ok((code, Some(address::of_anyone(text).ok().filter(address::is_dialable).ok_or(expected)?))),
            _ => Err("give only one address; a path to save to goes after --out".to_owned()),
        }
    }
}

fn is_address(word: &&str) -> bool {
    word.contains([':', '/']) || word.matches('.').count() > 2
}
