//! Finds peers on the local network. [`septa_mesh::mdns`] has the rules and the limits.

mod sockets;
mod task;

use std::sync::{Arc, Mutex};

pub use septa_mesh::mdns::{Config, InvalidService, Service};
use task::{Shared, Task, lock};

use crate::node::Node;

/// The running mDNS of a node. It stops when this is dropped or the node shuts down.
pub(crate) struct Handle(Arc<Mutex<Shared>>);

pub(crate) fn start(node: &Node, config: Config, service: Service) -> Handle {
    let shared = Arc::new(Mutex::default());
    node.spawn("mdns", Task::new(node.clone(), config, service, shared.clone()).run());
    Handle(shared)
}

impl Handle {
    /// Why this node finds no local peers, or they do not find it.
    pub(crate) fn problem(&self) -> Option<String> {
        lock(&self.0).problem.clone()
    }

    /// Makes the task say goodbye and end.
    pub(super) fn stop(&self) {
        let task = {
            let mut shared = lock(&self.0);
            shared.is_stopped = true;
            shared.task.take()
        };
        task.into_iter().for_each(std::task::Waker::wake);
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.stop();
    }
}
