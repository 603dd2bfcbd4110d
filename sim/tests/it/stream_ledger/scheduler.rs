//! A node with streams, with the same calls on the driver and on a `Host`. A stream has the number of its protocol.

use std::{
    error::Error,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{Identity, Multiaddr, ProtocolId, multiaddr::Transport, node};
use septa_driver::runtime::Runtime;

use super::ledger::Side;

pub(super) type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

pub(super) struct Setup {
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) side: Side,
    pub(super) transport: Transport,
    pub(super) acceptor_addr: SocketAddr,
    pub(super) streams: usize,
    pub(super) is_on_host: bool,
}

impl Setup {
    pub(super) fn listen_addr(&self) -> Multiaddr {
        self.transport.at(self.acceptor_addr)
    }
}

pub(super) fn identity(side: Side) -> Identity {
    Identity::from_ed25519_seed([1 + side as u8; 32])
}

pub(super) fn protocol(number: usize) -> ProtocolId {
    ProtocolId::new(&format!("/ledger/{number}")).unwrap()
}

pub(super) fn number_of(protocol: &ProtocolId) -> Option<usize> {
    protocol.as_str().strip_prefix("/ledger/")?.parse().ok()
}

pub(super) enum Output {
    /// A stream was opened or accepted.
    Stream(usize),
    Node(node::Event),
    /// With whether all was well.
    ShutDown(bool),
}

/// Each call that was pending succeeds again only after its wake, so a missing one fails the run.
pub(super) trait Scheduler: Send {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output>;
    fn poll_write(&mut self, cx: &mut Context<'_>, stream: usize, data: &[u8]) -> Poll<Fallible<usize>>;
    fn poll_read(&mut self, cx: &mut Context<'_>, stream: usize, out: &mut [u8]) -> Poll<Fallible<usize>>;
    fn poll_confirmed(&mut self, cx: &mut Context<'_>, stream: usize) -> Poll<Fallible<()>>;
    fn poll_cancelled(&mut self, cx: &mut Context<'_>, stream: usize) -> Poll<()>;
    fn finish(&mut self, stream: usize) -> Fallible<()>;
    fn reset(&mut self, stream: usize);
    fn release(&mut self, stream: usize);
    fn shutdown(&mut self, deadline: Duration);
}
