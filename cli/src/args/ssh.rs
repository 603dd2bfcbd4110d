//! The options with which `chat` lets guests in over SSH.

use std::{net::SocketAddr, path::PathBuf};

use clap::{Args, builder::RangedU64ValueParser};

use super::address;
use crate::commands::chat::MAX_GUESTS;

/// The SSH server of `chat`.
#[derive(Args, Debug)]
#[cfg_attr(not(feature = "ssh"), allow(dead_code))]
pub(crate) struct SshArgs {
    /// Let guests in with ssh, at IP:PORT. A port alone is on loopback. The chat then outlives its input.
    #[arg(long, value_name = "ADDRESS", requires = "authorized_keys", value_parser = address::to_serve_ssh)]
    pub(crate) ssh: Option<SocketAddr>,
    /// The public keys of the guests, in OpenSSH's format. It is reread every 5 s.
    #[arg(long, value_name = "FILE", requires = "ssh")]
    pub(crate) authorized_keys: Option<PathBuf>,
    /// Close the room to all but the guests: connect to no other node, whatever the other options say.
    #[arg(long, requires = "ssh")]
    pub(crate) guests_only: bool,
    /// The key by which ssh recognises this chat. It is created if it is missing. Default: ~/.septa/ssh_host.key.
    #[arg(long, value_name = "FILE", requires = "ssh")]
    pub(crate) host_key: Option<PathBuf>,
    /// Maximum number of SSH sessions.
    #[arg(long, value_name = "COUNT", default_value_t = MAX_GUESTS, requires = "ssh", value_parser = sessions())]
    pub(crate) max_sessions: usize,
    /// Maximum number of SSH sessions from one IPv4 address or IPv6 /64.
    #[arg(long, value_name = "COUNT", default_value_t = 8, requires = "ssh", value_parser = sessions())]
    pub(crate) max_sessions_per_address: usize,
}

fn sessions() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=MAX_GUESTS as u64)
}
