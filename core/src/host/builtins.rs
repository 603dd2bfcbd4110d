//! Ping, identify and their deadlines, for each connection.

use alloc::boxed::Box;

use super::{
    Event, Host, Output, PingError,
    services::{ServiceEvent, Services},
    slots::index_of,
};
use crate::{
    Connection, ConnectionId, Instant, PeerId,
    connection::{OpenError, RefuseReason},
    protocol::identify::{EncodeError, Info, Listener, Omitted, RemoteInfo},
    yamux,
};

impl Host {
    /// Measures the round-trip time to a connected peer. [`Event::Pinged`] follows.
    ///
    /// If a ping to the peer is under way, no second one is sent: one event answers both calls.
    ///
    /// # Errors
    /// No stream can be opened now, and no event follows.
    pub fn ping(&mut self, now: Instant, peer: &PeerId) -> Result<ConnectionId, PingError> {
        self.advance(now);
        let seed = self.builtins.as_mut().ok_or(PingError::Bare)?.seeds.child("ping");
        let id = self.node.connection_to(peer).filter(|id| self.slots.get(*id).is_some()).ok_or(OpenError::NotOpen)?;
        self.with_services(index_of(id), |services, connection| services.ping(connection, now, seed))
            .ok_or(OpenError::NotOpen)??;
        Ok(id)
    }

    /// Sets the information that identify sends from now on: addresses, versions and the signed record.
    ///
    /// The host fills in the public key, the observed address and the protocols that it serves, and pushes any change
    /// to connected peers. A [bare](Self::bare) host sends nothing. Returns the parts that peers would not read.
    ///
    /// # Errors
    /// The versions are too long. Nothing has changed.
    #[doc(alias = "identify_push")]
    pub fn announce(&mut self, info: Info) -> Result<Omitted, EncodeError> {
        let public_key = Some(self.credentials.public_key().clone());
        let info = Info { public_key, protocols: self.config.protocols.iter().cloned().collect(), ..info };
        let (_, omitted) = Listener::with_omissions(&info)?;
        if let Some(builtins) = self.builtins.as_mut().filter(|builtins| builtins.info != info) {
            builtins.info = info;
            self.push_info();
        }
        Ok(omitted)
    }

    /// Returns the identify information of a connection's peer, or `None` if it has sent none yet.
    #[doc(alias = "identify")]
    pub fn remote_info(&self, id: ConnectionId) -> Option<&RemoteInfo> {
        self.slots.get(id)?.services.as_ref()?.remote()
    }

    /// Whether [`Event::IdentifyFailed`] has happened on a connection.
    pub(crate) fn identify_has_failed(&self, id: ConnectionId) -> bool {
        self.slots.get(id).and_then(|entry| entry.services.as_ref()).is_some_and(|it| it.has_identify_failed)
    }

    /// The information that identify sends on a connection.
    fn info_for(&mut self, index: u32) -> Option<Info> {
        let observed_addr = self.node.endpoints(self.slots.at(index)?.id).map(|endpoints| endpoints.remote.clone());
        Some(Info { observed_addr, ..self.builtins.as_ref()?.info.clone() })
    }

    /// Asks a new peer to identify itself.
    #[cold]
    pub(super) fn identify(&mut self, index: u32) {
        let now = self.now;
        self.with_services(index, |services, connection| services.identify(connection, now));
    }

    /// Starts to serve an inbound stream.
    pub(super) fn accept_service(&mut self, index: u32, id: yamux::StreamId) {
        let (now, Some(info)) = (self.now, self.info_for(index)) else { return };
        self.with_services(index, |services, connection| services.accept(connection, now, id, &info));
        self.advance_service(index, id);
    }

    /// Continues a service's stream.
    #[cold]
    pub(super) fn advance_service(&mut self, index: u32, id: yamux::StreamId) {
        let now = self.now;
        let event = self.with_services(index, |services, connection| services.advance(connection, now, id));
        self.report_service_event(index, event.flatten());
    }

    /// Ends a service's stream whose protocol the peer has refused.
    #[cold]
    pub(super) fn refuse_service(&mut self, index: u32, id: yamux::StreamId, reason: RefuseReason) {
        let event = self.with_services(index, |services, connection| services.refused(connection, id, reason));
        self.report_service_event(index, event.flatten());
    }

    /// Handles the services' deadlines that have passed, and sends the push that is due.
    pub(super) fn expire_services(&mut self, index: u32) {
        let now = self.now;
        let is_due = |services: &Services| services.poll_timeout().is_some_and(|deadline| deadline <= now);
        if !self.slots.at(index).and_then(|entry| entry.services.as_deref()).is_some_and(is_due) {
            return;
        }
        while let Some(id) = self.slots.at(index).and_then(|entry| entry.services.as_ref()?.overdue(now)) {
            self.advance_service(index, id);
        }
        let Some(info) = self.info_for(index) else { return };
        self.with_services(index, |services, connection| services.push_if_due(connection, now, &info));
    }

    /// Tells the peers of all connections that identify has changed.
    fn push_info(&mut self) {
        for id in self.slots.connections() {
            let Some(entry) = self.touch(id).filter(|entry| entry.connection.is_open()) else { continue };
            // Without services, nothing was sent to the peer yet. It gets the new state when it asks.
            if let Some(services) = &mut entry.services {
                services.info_changed();
            }
        }
    }

    /// Reports a service's result to the application, and the peer's addresses to the node.
    pub(super) fn report_service_event(&mut self, index: u32, event: Option<ServiceEvent>) {
        let (Some(event), Some(entry)) = (event, self.slots.at(index)) else { return };
        let (now, connection, Some(peer)) = (self.now, entry.id, entry.connection.peer()) else { return };
        let event = match event {
            ServiceEvent::Identified(received) => {
                self.node_mut().identified(now, connection, &received);
                Event::Identified { peer, connection }
            }
            ServiceEvent::IdentifyFailed => Event::IdentifyFailed { peer, connection },
            ServiceEvent::Pinged(outcome) => Event::Pinged { peer, connection, outcome },
        };
        self.push(Output::Event(event));
    }

    /// Calls `f` with a connection and its services, and queues the connection for the next poll.
    fn with_services<T>(&mut self, index: u32, f: impl FnOnce(&mut Services, &mut Connection) -> T) -> Option<T> {
        let entry = self.slots.at(index)?;
        entry.enqueue(&mut self.queue);
        Some(f(entry.services.get_or_insert_with(Box::default), &mut entry.connection))
    }
}
