//! Connects a [`PortMapper`] to a [`Host`].

use alloc::string::ToString;

use septa_core::{
    Host, Instant,
    host::Running,
    node::{self, Component},
};

use crate::{
    Nat,
    port_map::{Action, Event, PortMapper},
};

impl PortMapper {
    /// Works like [`poll_action`](Self::poll_action), and does all that concerns the host. Poll the host afterwards.
    ///
    /// The host's [announced](Host::announce) addresses count as the listeners. `nat` announces and tests the mapped
    /// ones. A failure and a recovery become events of the node.
    ///
    /// A host that shuts down reports no failures, so [`poll_event`](Self::poll_event) then has that of the removal.
    pub fn poll_on(&mut self, host: &mut Host, nat: Running<Nat>, now: Instant) -> Option<Action> {
        self.set_listen_addrs(now, host.listen_addrs());

        while !host.is_shutting_down() {
            let Some(event) = self.poll_event() else { break };
            let component = Component::PortMapping;
            match event {
                Event::Mapped(addrs) => host[nat].set_mapped_addrs(now, &addrs),
                Event::Failing(error) => host.report(node::Event::Failing { component, cause: error.to_string() }),
                Event::Recovered => host.report(node::Event::Recovered { component }),
            }
        }
        self.poll_action()
    }
}
