//! The interface from a connection to the layers above it.

use std::{any::Any, net::SocketAddr, sync::Arc};

use septa_core::{
    ConnectionId, PeerId, ProtocolId,
    connection::{CloseReason, StreamId},
    node::Path,
    protocol::identify,
};

use super::shared::Shared;

/// The endpoint that a connection belongs to.
pub(crate) trait Owner: Send + Sync {
    /// The connection's ID, if it belongs to a node.
    fn id(&self) -> Option<ConnectionId>;

    /// Whether the connection is direct or relayed.
    fn path(&self) -> Path;

    /// Decides where an inbound stream goes. Only this method runs under the connection's lock; it must take no other.
    fn route(&self, protocol: &ProtocolId, extension: &mut Extension) -> Route;

    /// Handles the results of an operation on the connection.
    fn notify(&self, connection: &Arc<Shared>, report: Report);

    /// Encodes the owner's description of itself for the peer at `remote`. `None` if it cannot be encoded.
    fn identify_message(&self, local: SocketAddr, remote: SocketAddr) -> Option<identify::Listener>;

    /// Removes the connection, whose task has ended. Handles to it may still exist.
    fn release(&self);
}

/// The destination of an inbound stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Application,
    /// The owner serves it; see [`Report::service_streams`].
    Service,
    /// It exceeds a limit and is reset.
    Refuse,
}

/// The results of one operation on a connection that concern its owner.
#[derive(Default)]
pub(crate) struct Report {
    /// The connection has opened, or has ended without opening. Reported once.
    pub(crate) upgraded: Option<Result<PeerId, CloseReason>>,
    /// Inbound streams with [`Route::Service`].
    pub(crate) service_streams: Vec<(StreamId, ProtocolId)>,
    /// Inbound streams for the application of a node. Without a node, they wait on the connection.
    pub(crate) streams: Vec<(StreamId, ProtocolId)>,
    /// The node has messages to [fetch](super::Inner::fetch).
    pub(crate) has_messages: bool,
}

/// One value that a higher layer keeps under the connection's lock. Allocated on first use.
#[derive(Default)]
pub(crate) struct Extension(Option<Box<dyn Any + Send>>);

impl Extension {
    /// Returns the value.
    ///
    /// # Panics
    /// An earlier call named another type.
    pub(crate) fn get_or_default<T: Any + Send + Default>(&mut self) -> &mut T {
        let value = self.0.get_or_insert_with(|| Box::<T>::default());
        value.downcast_mut().expect("a connection has one type of extension")
    }
}
