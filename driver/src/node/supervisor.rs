//! Handles the reports of a node's listeners and connections.

use std::sync::Arc;

use septa_core::{
    ConnectionId, Multiaddr, PeerId, ProtocolId,
    node::{Component, Event},
};

use super::{Node, shared::NodeShared};
use crate::{
    connection::{Handle, Report, Shared, Stream, Wire},
    endpoint::{ListenerStatus, Supervisor},
};

impl NodeShared {
    /// Tells the core which transports each port serves. The list is read under its lock, so the newest one stays.
    pub(super) fn tell_core_listeners(&self) {
        let has_new_deadline = self.with_lock(|state| {
            let deadline = state.core.poll_timeout();
            state.core.set_listeners(&self.endpoint.listen_addrs());
            state.core.poll_timeout() != deadline
        });
        if has_new_deadline {
            self.call_task();
        }
    }
}

impl Supervisor for NodeShared {
    fn accepted(self: Arc<Self>, socket: Wire) {
        self.adopt(socket, None, |core, now, endpoints| core.handle_incoming(now, endpoints).ok());
    }

    fn listener_changed(&self, addr: Multiaddr, status: ListenerStatus) {
        self.tell_core_listeners();
        let listener = Component::Listener(addr.clone().with_peer(self.endpoint.credentials.peer_id()).unwrap_or(addr));
        match status {
            ListenerStatus::Working => self.component_works(&listener),
            ListenerStatus::Failing(cause) => self.component_fails(&listener, cause),
            ListenerStatus::Closed => self.component_ended(&listener),
        }
    }

    fn is_banned(&self, peer: &PeerId) -> bool {
        self.with_lock(|state| state.core.is_banned(peer))
    }

    fn refuses_work(&self) -> bool {
        self.incoming.refuses_work()
    }

    fn begin_call(self: Arc<Self>, protocol: ProtocolId) -> Option<Box<dyn Send + Sync>> {
        Some(Box::new(Node::for_task(self).begin_call(protocol).ok()?))
    }

    fn report(&self, event: &Event) {
        self.announce(event);
    }

    fn notify(&self, id: ConnectionId, connection: &Arc<Shared>, report: Report) {
        if report.has_messages {
            let ends = connection.ends();
            if ends.is_quic() {
                self.with_lock(|state| state.core.set_local_addr(id, ends.local_addr()));
            }
            self.called_by(id);
        }
        if report.is_spent {
            self.forget_outlived(id);
        }
        if let Some(event) = &report.unread {
            self.announce(event);
        }
        for received in &report.identified {
            // Fails if the node was shut down, which is harmless here.
            let _ = self.try_update_and_wake(|state, now| state.core.identified(now, id, received));
        }
        let peer = (!report.streams.is_empty()).then(|| connection.with_lock(|inner| inner.opened())).flatten();
        for (stream, protocol) in report.streams {
            let stream = Stream::new(Handle::new(connection), stream);
            if let Some(peer) = peer {
                self.incoming.offer(&protocol, id, peer, stream);
            }
        }
    }
}
