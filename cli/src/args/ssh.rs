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
    /// Also let other nodes into a room with guests. Anyone who can reach a node of the room can then read and write.
    #[arg(long, requires = "ssh")]
    pub(crate) open: bool,
    /// Ignore the options that connect to other nodes, instead of refusing them without --open.
    #[arg(long, requires = "ssh", conflicts_with = "open")]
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

impl SshArgs {
    /// Whether only the guests can enter, so that the chat neither accepts nor dials other nodes.
    pub(crate) fn closes_room(&self) -> bool {
        self.ssh.is_some() && !self.open
    }
}

fn sessions() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=MAX_GUESTS as u64)
}
