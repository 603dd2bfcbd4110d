//! The interface from a connection to the layers above it.

use std::sync::Arc;

use septa_core::{
    ConnectionId, Instant, PeerId, ProtocolId, connection::StreamId, node::Path, protocol::identify::Received,
};

use super::shared::Shared;

/// The endpoint that a connection belongs to.
pub(crate) trait Owner: Send + Sync {
    /// The connection's ID, if it belongs to a node.
    fn id(&self) -> Option<ConnectionId>;

    /// Whether the connection is direct or relayed.
    fn path(&self) -> Path;

    /// The current time. Like [`max_perf_download`](Self::max_perf_download), this runs under the connection's lock.
    fn now(&self) -> Instant;

    /// `None` if perf is not served.
    fn max_perf_download(&self) -> Option<u64>;

    /// Whether the connection's node has banned `peer`. Takes that node's lock.
    fn is_banned(&self, peer: &PeerId) -> bool;

    /// Whether the connection's node gives its application no new stream, because it shuts down. Takes no lock.
    fn refuses_work(&self) -> bool;

    /// Makes a shutdown of the connection's node wait for a call of the application, until the result is dropped.
    fn begin_call(&self, protocol: ProtocolId) -> Option<Box<dyn Send + Sync>>;

    /// Handles the results of an operation on the connection.
    fn notify(&self, connection: &Arc<Shared>, report: Report);

    /// Removes the connection, whose task has ended. Handles to it may still exist.
    fn release(&self);
}

/// The results of one operation on a connection that concern its owner.
#[derive(Default)]
pub(crate) struct Report {
    /// Streams of identify that wait for the owner's description of itself.
    pub(crate) to_describe: Vec<StreamId>,
    /// What the peer has said about itself.
    pub(crate) identified: Vec<Received>,
    /// Inbound streams for the application.
    pub(crate) streams: Vec<(StreamId, ProtocolId)>,
    /// The node has messages to [fetch](super::Inner::fetch).
    pub(crate) has_messages: bool,
    /// The connection has closed, and now its last open stream has ended too.
    pub(crate) is_spent: bool,
    /// The event for input that was dropped unread.
    pub(crate) unread: Option<septa_core::node::Event>,
}
