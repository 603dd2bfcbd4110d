//! Runs the [search for the first peers](septa_mesh::bootstrap): makes its TXT lookups, and publishes its failures.

use std::{future::poll_fn, io, pin::pin};

use septa_core::{Multiaddr, node::Component};
pub use septa_mesh::bootstrap::Config;
use septa_mesh::bootstrap::{Bootstrap, Event, LOOKUP_TIMEOUT, LookupId};

use crate::{
    machine::Running,
    node::{AcceptError, Node},
    runtime::{BoxFuture, Runtime},
    time::{after, within},
};

/// Dropping it stops the search.
pub(super) struct Handle(Running<Bootstrap>);

pub(super) fn start(node: &Node, config: Config, addrs: Vec<Multiaddr>) -> Result<Handle, AcceptError> {
    let running = node.run(Bootstrap::new(config, addrs, node.runtime().seed()))?;
    node.spawn("bootstrap", handle_events(node.clone(), running.clone()));
    Ok(Handle(running))
}

impl Handle {
    pub(super) fn problem(&self) -> Option<String> {
        self.0.with(|machine, _| machine.problem().map(ToString::to_string))
    }

    /// Stops the search, and waits until it starts no further dial.
    pub(super) async fn stop(&self) {
        self.0.stop().await;
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        // The task holds a handle, too.
        self.0.begin_stop();
    }
}

async fn handle_events(node: Node, running: Running<Bootstrap>) {
    // Not tasks of their own, because a shutdown would wait for those.
    let mut lookups: Vec<BoxFuture<'_, ()>> = Vec::new();
    loop {
        let mut next = pin!(running.next());
        let event = poll_fn(|cx| {
            lookups.retain_mut(|lookup| lookup.as_mut().poll(cx).is_pending());
            next.as_mut().poll(cx)
        })
        .await;
        match event {
            Some(Event::Lookup { id, name }) => lookups.push(Box::pin(look_up(&**node.runtime(), &running, id, name))),
            Some(Event::Alone(problem)) => node.component_fails(&Component::Bootstrap, problem.to_string()),
            Some(Event::Joined) => node.component_works(&Component::Bootstrap),
            None => return node.component_ended(&Component::Bootstrap),
        }
    }
}

async fn look_up(runtime: &dyn Runtime, running: &Running<Bootstrap>, id: LookupId, name: String) {
    // The machine notices a timeout by itself.
    let Some(answer) = within(runtime, after(runtime, LOOKUP_TIMEOUT), runtime.resolve_txt(&name)).await else {
        return;
    };
    let answer = answer.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("{name} has no TXT records (check the spelling)"),
        io::ErrorKind::Unsupported => "this runtime cannot look up TXT records".to_owned(),
        _ => error.to_string(),
    });
    running.with(|machine, now| machine.handle_txt(now, id, answer));
}
