//! The limits of `relay` and `listen`. `node` has settings of the same names.

use clap::Args;

use super::node::{BOOK_MEMORY_HELP, BOOK_PEERS_HELP, MAX_CONNECTIONS_HELP, MAX_INBOUND_HELP};
use crate::settings::{count, limits, memory};

/// The limits that an operator has chosen.
#[derive(Args, Default, Debug)]
pub(crate) struct LimitArgs {
    #[arg(long, value_name = "COUNT", value_parser = limits::connections, help = MAX_CONNECTIONS_HELP)]
    pub(crate) max_connections: Option<usize>,
    #[arg(long, value_name = "COUNT", value_parser = limits::connections, help = MAX_INBOUND_HELP)]
    pub(crate) max_inbound: Option<usize>,
    #[arg(long, value_name = "COUNT", value_parser = count, help = BOOK_PEERS_HELP)]
    pub(crate) book_peers: Option<usize>,
    #[arg(long, value_name = "BYTES", value_parser = memory, help = BOOK_MEMORY_HELP)]
    pub(crate) book_memory: Option<usize>,
}
