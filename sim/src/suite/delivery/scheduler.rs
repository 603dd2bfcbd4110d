//! A node with one channel, with the same calls on the driver and on a `Host`.

use std::{
    error::Error,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Identity, Multiaddr, PeerId,
    channel::{ChannelOptions, OutboxStats, Received, Returned},
    connection,
    multiaddr::Transport,
    node::Undelivered,
};
use septa_driver::runtime::Runtime;

/// The name of the channel.
pub(super) const NAME: &str = "sim";

pub(super) type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The settings of a node.
pub(super) struct Setup {
    pub(super) runtime: Arc<dyn Runtime>,
    pub(super) identity: Identity,
    pub(super) transport: Transport,
    pub(super) addr: SocketAddr,
    pub(super) connection: connection::Config,
    pub(super) options: ChannelOptions,
}

#[derive(Debug)]
pub(super) enum Output {
    /// Comes before the outputs that it causes.
    Returned(Returned),
    Report(Undelivered),
    Flushed(PeerId, Result<(), Undelivered>),
    /// The closed channel has delivered or reported every message. Not returned during a shutdown.
    Closed,
    ShutDown,
}

pub(super) trait Scheduler: Send {
    /// Runs the node. Call it after any other method, until it is pending.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Output>;
    /// Dials the peer once. Returns true instead if it is connected.
    fn connect(&mut self, peer: PeerId, addr: Multiaddr) -> bool;
    fn disconnect(&mut self, peer: PeerId);
    fn set_at_least_once(&mut self, is_at_least_once: bool);
    /// Whether the peer's queue has room. If not, the task is woken once it has.
    fn has_room(&mut self, cx: &mut Context<'_>, peer: PeerId) -> bool;
    /// Returns whether the message was accepted.
    fn try_send(&mut self, peer: PeerId, message: Vec<u8>) -> bool;
    /// After `None`, the task is woken for the next message.
    fn recv(&mut self, cx: &mut Context<'_>) -> Option<Received>;
    /// Begins a flush. Only one can be running for each peer.
    fn flush(&mut self, peer: PeerId);
    fn stats(&self) -> OutboxStats;
    fn close(&mut self);
    /// Replaces the channel after [`Output::Closed`].
    fn reopen(&mut self, options: ChannelOptions) -> Fallible<()>;
    fn shutdown(&mut self, deadline: Duration);
}
