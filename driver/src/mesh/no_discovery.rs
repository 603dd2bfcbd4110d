//! Takes the place of `discovery.rs` without the feature `discovery`: the application connects the node to its peers.

use septa_core::group::Group;
use septa_mesh::discovery::Config;

use crate::node::{AcceptError, Node};

pub(super) struct Discovery;

impl Discovery {
    pub(super) fn start(_: &Node, _: Config, _: Option<Group>) -> Result<Self, AcceptError> {
        Ok(Self)
    }

    pub(super) fn problems(&self) -> Vec<String> {
        Vec::new()
    }

    pub(super) fn close(&self) {}

    pub(super) async fn stop(&self) {}
}
