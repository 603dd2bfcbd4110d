//! The options with which an operator watches `relay` and `listen`. `node` has settings of the same names.

use std::net::SocketAddr;

use clap::Args;

use super::address;

/// How a command that serves peers is watched.
#[derive(Args, Debug)]
pub(crate) struct MonitorArgs {
    /// Serve /metrics, /health and /ready at IP:PORT. A port alone is on loopback.
    #[arg(long, value_name = "ADDRESS", value_parser = address::to_serve_http)]
    pub(crate) http: Option<SocketAddr>,
}
