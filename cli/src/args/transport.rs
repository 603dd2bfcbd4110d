//! The options that apply to every connection of a command.

use std::path::PathBuf;

use clap::Args;
use septa_core::connection::Congestion;

use super::{
    congestion,
    node::{CONGESTION_HELP, SWARM_KEY_HELP},
};

/// The options of each networked command that reads no settings.
#[derive(Args, Debug)]
pub(crate) struct TransportArgs {
    #[arg(long, value_name = "NAME", value_parser = congestion::parse, help = CONGESTION_HELP)]
    pub(crate) congestion: Option<Congestion>,
    #[arg(long, value_name = "FILE", help = SWARM_KEY_HELP)]
    pub(crate) swarm_key: Option<PathBuf>,
}
