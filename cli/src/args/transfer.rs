//! The arguments of `send` and `recv`.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use septa_core::Multiaddr;
use septa_driver::offer::Code;

use super::{Relays, address, quantity};

/// Arguments of `send`.
#[derive(Args, Debug)]
pub(crate) struct SendArgs {
    /// The file or folder. It must not change until it is sent.
    pub(crate) path: PathBuf,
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
    code: String,
    /// The sender's address, as HOST:PORT or a multiaddr. Only needed if the sender is not found.
    address: Option<String>,
    /// The rest, if the code was typed with spaces.
    #[arg(hide = true)]
    rest: Vec<String>,
    /// Save as this path, or inside it if it is a folder. Default: the sender's name, in the current folder.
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
    /// Address to listen on; can be repeated.
    #[arg(long, default_value = "0.0.0.0:0", value_name = "ADDRESS")]
    #[arg(value_delimiter = ',', value_parser = address::to_listen)]
    pub(crate) listen: Vec<Multiaddr>,
    /// Neither search the local network nor announce this node there.
    #[arg(long)]
    pub(crate) no_mdns: bool,
}

impl RecvArgs {
    /// Returns the code and the address, which can come in either order.
    pub(crate) fn code_and_address(&self) -> Result<(Code, Option<Multiaddr>), String> {
        let words = [&self.code].into_iter().chain(&self.address).chain(&self.rest);
        let is_address = |word: &&str| word.contains([':', '/']) || word.matches('.').count() > 2;
        let (addresses, code): (Vec<_>, Vec<_>) = words.flat_map(|word| word.split_whitespace()).partition(is_address);
        let expected = "write the address as septa send has printed it, with the port, such as 192.168.1.20:40123";
        let code = match code.concat().parse::<Code>() {
            Ok(code) => code,
            // The second word is a host without a port.
            Err(_) if self.code.parse::<Code>().is_ok() => return Err(expected.to_owned()),
            Err(error) => return Err(error.to_string()),
        };
        match addresses[..] {
            [] => Ok((code, None)),
            [text] => Ok((code, Some(address::of_anyone(text).ok().filter(address::is_dialable).ok_or(expected)?))),
            _ => Err("give only one address; a path to save to goes after --out".to_owned()),
        }
    }
}
