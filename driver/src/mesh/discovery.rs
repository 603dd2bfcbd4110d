//! Runs [discovery](septa_mesh::discovery) on a node: makes its TXT lookups, and keeps its multicast sockets.

use std::{future::poll_fn, pin::pin};

use septa_core::{Multiaddr, group::Group};
use septa_mesh::{
    bootstrap::LookupId,
    discovery::{self, Config, Event},
};

use crate::{
    machine::Running,
    multicast::Multicast,
    node::{AcceptError, Node},
    runtime::{BoxFuture, Runtime},
    txt_lookup,
};

type Machine = Running<discovery::Discovery>;

/// Dropping it stops the search.
pub(crate) struct Discovery(Machine);

impl Discovery {
    pub(crate) fn start(node: &Node, config: Config, group: Option<Group>) -> Result<Self, AcceptError> {
        let machine = node.run(discovery::Discovery::new(config, group, node.peer_id(), node.runtime().seed()))?;
        node.spawn("discovery", run(node.clone(), machine.clone()));
        Ok(Self(machine))
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        self.0.without_waking(|machine, _| machine.problems())
    }

    pub(super) fn close(&self) {
        self.0.with(|machine, _| machine.close());
        self.0.begin_stop();
    }

    /// Waits until the protocol of peer exchange can be served again.
    pub(super) async fn stop(&self) {
        self.0.stop().await;
    }
}

impl Drop for Discovery {
    fn drop(&mut self) {
        self.close();
    }
}

async fn run(node: Node, machine: Machine) {
    let mut sockets = Multicast::default();
    let mut failed = Vec::new();
    // Not tasks of their own, because a shutdown would wait for those.
    let mut lookups: Vec<BoxFuture<'_, ()>> = Vec::new();

    loop {
        let mut next = pin!(machine.next());
        let event = poll_fn(|cx| {
            lookups.retain_mut(|lookup| lookup.as_mut().poll(cx).is_pending());
            sockets.poll_recv(cx, |interface, received| {
                machine.with(|machine, now| match received {
                    Ok((from, packet)) => machine.handle_packet(now, interface, from, packet),
                    Err(error) => machine.handle_socket_error(now, interface, error.to_string()),
                });
            });
            next.as_mut().poll(cx)
        });
        match event.await {
            Some(Event::Lookup { id, name }) => lookups.push(Box::pin(look_up(&**node.runtime(), &machine, id, name))),
            Some(Event::Scan) => scan(&node, &machine, &mut sockets).await,
            Some(Event::Packet { interface, packet }) => {
                let socket = sockets.take_or_open(&**node.runtime(), interface).await;
                if let Err(error) = socket.and_then(|socket| sockets.send(interface, socket, &packet)) {
                    machine.with(|machine, now| machine.handle_socket_error(now, interface, error.to_string()));
                }
            }
            Some(Event::Failing { component, cause }) => {
                node.component_fails(&component, cause);
                failed.push(component);
            }
            Some(Event::Recovered { component }) => {
                node.component_works(&component);
                failed.retain(|other| *other != component);
            }
            // The node was shut down, and the goodbyes of mDNS are still to be sent.
            None if machine.with(|machine, _| machine.close()) => {}
            None => {
                for component in &failed {
                    node.component_ended(component);
                }
                return;
            }
        }
    }
}

/// Passes the current interfaces to the machine, and closes the sockets that it no longer needs.
async fn scan(node: &Node, machine: &Machine, sockets: &mut Multicast) {
    let interfaces = sockets.set_interfaces(node.runtime().interfaces().await);
    let listen_addrs = node.listen_addrs();
    let listeners: Vec<_> = listen_addrs.iter().filter_map(Multiaddr::socket_addr).collect();

    let needed: Vec<_> = machine.with(|machine, now| {
        machine.set_quic_listeners(&listen_addrs);
        machine.handle_interfaces(now, interfaces.as_deref().map_err(Clone::clone), &listeners);
        machine.interfaces().collect()
    });
    sockets.retain(&needed);
}

async fn look_up(runtime: &dyn Runtime, machine: &Machine, id: LookupId, name: String) {
    if let Some(records) = txt_lookup::look_up(runtime, name).await {
        machine.with(|machine, now| machine.handle_txt(now, id, records));
    }
}
