//! The endpoint as the owner of its connections, and its interface to a node.

use std::sync::Arc;

use septa_core::{
    ConnectionId, Instant, Multiaddr, PeerId, ProtocolId,
    node::{Circuit, Event, Path},
};

use super::Slot;
use crate::connection::{Owner, Report, Shared, Wire};

/// The node that manages an endpoint's listeners and connections.
pub(crate) trait Supervisor: Send + Sync {
    /// Takes a socket that a listener has accepted.
    fn accepted(self: Arc<Self>, socket: Wire);

    /// Records the status of the listener on `local`.
    fn listener_changed(&self, local: Multiaddr, status: ListenerStatus);

    /// Handles the results of an operation on a connection. The streams of services are already being answered.
    fn notify(&self, id: ConnectionId, connection: &Arc<Shared>, report: Report);

    /// Whether a peer is banned or not on the allow list.
    fn is_banned(&self, peer: &PeerId) -> bool;

    /// Whether a shutdown has begun. Takes no lock.
    fn refuses_work(&self) -> bool;

    /// See [`Owner::begin_call`].
    fn begin_call(self: Arc<Self>, protocol: ProtocolId) -> Option<Box<dyn Send + Sync>>;

    /// Passes an event to the application.
    fn report(&self, event: &Event);
}

/// Whether a listener accepts connections.
pub(crate) enum ListenerStatus {
    Working,
    /// Holds the cause.
    Failing(String),
    /// It was closed on purpose.
    Closed,
}

/// The creator of a connection.
pub(crate) enum Origin {
    /// A dial-back of AutoNAT, which has an identity of its own and waits on the connection itself.
    Guest,
    Node(Arc<dyn Supervisor>, ConnectionId),
    /// A node, through a relay. Boxed, so that direct connections do not pay for it.
    Circuit(Box<(Arc<dyn Supervisor>, ConnectionId, Circuit)>),
}

/// A connection's membership in an endpoint.
pub(super) struct Membership {
    pub(super) slot: Slot,
    pub(super) origin: Origin,
}

impl Owner for Membership {
    fn id(&self) -> Option<ConnectionId> {
        match &self.origin {
            Origin::Node(_, id) => Some(*id),
            Origin::Circuit(origin) => Some(origin.1),
            Origin::Guest => None,
        }
    }

    fn path(&self) -> Path {
        if let Origin::Circuit(origin) = &self.origin { Path::Relayed(origin.2) } else { Path::Direct }
    }

    fn now(&self) -> Instant {
        self.slot.endpoint.runtime.now()
    }

    fn max_perf_download(&self) -> Option<u64> {
        self.slot.endpoint.profile.max_perf_download
    }

    fn is_banned(&self, peer: &PeerId) -> bool {
        match &self.origin {
            Origin::Node(node, _) => node.is_banned(peer),
            Origin::Circuit(origin) => origin.0.is_banned(peer),
            Origin::Guest => false,
        }
    }

    fn refuses_work(&self) -> bool {
        match &self.origin {
            Origin::Node(node, _) => node.refuses_work(),
            Origin::Circuit(origin) => origin.0.refuses_work(),
            Origin::Guest => false,
        }
    }

    fn begin_call(&self, protocol: ProtocolId) -> Option<Box<dyn Send + Sync>> {
        match &self.origin {
            Origin::Node(node, _) => node.clone().begin_call(protocol),
            Origin::Circuit(origin) => origin.0.clone().begin_call(protocol),
            Origin::Guest => None,
        }
    }

    fn notify(&self, connection: &Arc<Shared>, report: Report) {
        let endpoint = &self.slot.endpoint;
        for id in &report.to_describe {
            let now = self.now();
            let message = endpoint.describe(&connection.ends(), self.path());
            connection.with_services(|services, core| services.handle_description(core, now, *id, message));
        }

        match &self.origin {
            Origin::Guest => {}
            Origin::Node(node, id) => node.notify(*id, connection, report),
            Origin::Circuit(origin) => origin.0.notify(origin.1, connection, report),
        }
    }

    fn release(&self) {
        self.slot.release();
    }
}
