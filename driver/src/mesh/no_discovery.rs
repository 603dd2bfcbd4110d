//! Takes the place of `discovery.rs` without the feature `discovery`: the application connects the node to its peers.

use crate::node::{AcceptError, Node};

#[derive(Debug, Default)]
pub(super) struct Settings {}

pub(super) struct Discovery;

impl Discovery {
    pub(super) fn start(_: &Node, _: Settings) -> Result<Self, AcceptError> {
        Ok(Self)
    }

    pub(super) fn problems(&self) -> Vec<String> {
        Vec::new()
    }

    pub(super) async fn stop(&self) {}
}
