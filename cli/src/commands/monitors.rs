//! The servers through which an operator watches `node`, `relay` and `listen`.

use std::{io, net::SocketAddr};

use futures_util::future::OptionFuture;
use septa_driver::Node;
use serde_json::json;

use crate::{
    args::MonitorArgs,
    control::{Server, Socket, Target},
    failure::Failure,
    http, log, monitor,
    output::Output,
};

/// Starts the log and the export of spans. `default` applies without `--log` and `--log-format`.
pub(super) fn start_log(args: &MonitorArgs, default: log::Filter) -> Result<(), Failure> {
    log::line::set_format(args.log_format);
    let filter = args.log.clone().or(args.log_format.map(|_| log::Filter::default()));
    log::start(filter.unwrap_or(default), args.otlp.clone())
}

/// The servers of `relay` or `listen`, which run until this is dropped.
pub(super) struct Monitors {
    _http: Option<http::Server>,
    control: Option<Server>,
}

impl Monitors {
    pub(super) async fn start(args: &MonitorArgs, node: &Node, output: Output) -> Result<Self, Failure> {
        let target = Target { node: node.clone(), cluster: None, packages: None };
        let socket = OptionFuture::from(args.socket.as_deref().map(Socket::bind)).await.transpose()?;
        let http = OptionFuture::from(args.http.map(|http| serve_http(http, &target, output))).await.transpose()?;
        Ok(Self { _http: http, control: socket.map(|socket| Server::start(socket, target)) })
    }

    /// Waits until the socket's file is removed.
    pub(super) async fn stop(mut self) {
        OptionFuture::from(self.control.as_mut().map(Server::stop)).await;
    }
}

pub(super) async fn serve_http(address: SocketAddr, target: &Target, output: Output) -> Result<http::Server, Failure> {
    announce_server("http", address, monitor::serve(address, &target.node, target.cluster.as_ref()).await, output)
}

/// Prints the address of the server that `setting` has asked for, or explains why there is none.
pub(super) fn announce_server(
    setting: &str,
    asked: SocketAddr,
    server: io::Result<http::Server>,
    output: Output,
) -> Result<http::Server, Failure> {
    let server = server.map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::AddrNotAvailable => format!("give --{setting} an IP address of this machine"),
            _ => format!("choose another --{setting} port"),
        };
        Failure::new(format_args!("cannot serve HTTP on {asked}: {error}"), hint)
    })?;
    let address = server.local_addr().to_string();
    output.print(format_args!("{} {address}", setting.to_uppercase()), json!({ "event": setting, "address": address }));
    Ok(server)
}
