//! The options with which an operator watches `relay` and `listen`. `node` has settings of the same names.

use std::{net::SocketAddr, path::PathBuf};

use clap::Args;

use super::address;
use crate::{log, otlp};

/// How a command that serves peers is watched.
#[derive(Args, Debug)]
pub(crate) struct MonitorArgs {
    /// Serve /metrics, /health and /ready at IP:PORT. A port alone is on loopback.
    #[arg(long, value_name = "ADDRESS", value_parser = address::to_serve_http)]
    pub(crate) http: Option<SocketAddr>,
    /// Answer septa inspect, ban and unban on this Unix socket.
    #[arg(long, value_name = "PATH")]
    pub(crate) socket: Option<PathBuf>,
    /// What to log on standard error, such as warn or info,septa_core=debug. Default: info; for listen, nothing unless
    /// --log-format is given.
    #[arg(long, value_name = "FILTER")]
    pub(crate) log: Option<log::Filter>,
    /// text, or json for one object a line. Default: text.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) log_format: Option<log::line::Format>,
    /// Export spans to this OpenTelemetry collector, over HTTP. Default: OTEL_EXPORTER_OTLP_ENDPOINT.
    #[arg(long, value_name = "URL")]
    pub(crate) otlp: Option<otlp::Endpoint>,
}
