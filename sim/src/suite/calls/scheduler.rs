//! A node with requests, with the same calls on the driver and on a `Host`. A request is the number of its call, and
//! so is its response.

use std::{
    error::Error,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Identity, Multiaddr, PeerId, connection, multiaddr::Transport, node::Undelivered, requests::RequestError,
};
use septa_driver::runtime::Runtime;

/// The name of requests that share a stream.
pub(super) const NAME: &str = "sim";
/// The protocol of typed requests, which have a stream each until they become frequent.
pub(super) const PROTOCOL: &str = "/sim/job/1";
/// The default of typed requests.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The settings of a node.
pub(super) struct Setup {
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) identity: Identity,
    pub(super) listen: (Transport, SocketAddr),
    pub(super) connection: connection::Config,
    pub(super) shares_stream: bool,
    /// The peers that it knows, without keeping them.
    pub(super) servers: Vec<(PeerId, Multiaddr)>,
}

pub(super) enum Output {
    Request(usize),
    Response(usize, Result<usize, RequestError>),
    /// With the reports since the shutdown began.
    ShutDown(Vec<Undelivered>),
}

pub(super) trait Scheduler: Send {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output>;
    fn request(&mut self, server: PeerId, call: usize);
    fn respond(&mut self, call: usize);
    fn shutdown(&mut self, deadline: Duration);
}

pub(super) fn number_of(body: &[u8]) -> usize {
    String::from_utf8_lossy(body).parse().expect("a body arrives as it was sent")
}
