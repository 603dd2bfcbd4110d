//! Runs [discovery](septa_mesh::discovery) on a node: makes its TXT lookups, and keeps its multicast sockets.

use std::{future::poll_fn, io, pin::pin};

use septa_mesh::{
    bootstrap::{LOOKUP_TIMEOUT, LookupId},
    discovery::{self, Config, Event},
};

use super::multicast::Sockets;
use crate::{
    machine::Running,
    node::{AcceptError, Node},
    runtime::{BoxFuture, Runtime},
    time::{after, within},
};

type Machine = Running<discovery::Discovery>;

/// Dropping it stops the search.
pub(crate) struct Discovery(Machine);

impl Discovery {
    pub(crate) fn start(node: &Node, config: Config) -> Result<Self, AcceptError> {
        let machine = node.run(discovery::Discovery::new(config, node.peer_id(), node.runtime().seed()))?;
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
    let mut sockets = Sockets::new(node.runtime().clone());
    let mut failed = Vec::new();
    // Not tasks of their own, because a shutdown would wait for those.
    let mut lookups: Vec<BoxFuture<'_, ()>> = Vec::new();

    loop {
        let mut next = pin!(machine.next());
        let event = poll_fn(|cx| {
            lookups.retain_mut(|lookup| lookup.as_mut().poll(cx).is_pending());
            sockets.poll_recv(cx, &machine);
            next.as_mut().poll(cx)
        });
        match event.await {
            Some(Event::Lookup { id, name }) => lookups.push(Box::pin(look_up(&**node.runtime(), &machine, id, name))),
            Some(Event::Scan) => sockets.scan(&node, &machine).await,
            Some(Event::Packet { interface, packet }) => {
                if let Err(error) = sockets.send(interface, &packet).await {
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

async fn look_up(runtime: &dyn Runtime, machine: &Machine, id: LookupId, name: String) {
    // The machine notices a timeout by itself.
    let Some(answer) = within(runtime, after(runtime, LOOKUP_TIMEOUT), runtime.resolve_txt(&name)).await else {
        return;
    };
    let answer = answer.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("{name} has no TXT records (check the spelling)"),
        io::ErrorKind::Unsupported => "this runtime cannot look up TXT records".to_owned(),
        _ => error.to_string(),
    });
    machine.with(|machine, now| machine.handle_txt(now, id, answer));
}
