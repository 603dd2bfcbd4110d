//! The values that the handler has returned in the current run.

use alloc::{collections::VecDeque, string::String};

use super::tree::Tree;

/// Values that are remembered. The oldest are forgotten.
const MAX_VALUES: usize = 256;
/// Values that are taken from one response, so that a long list does not displace all others.
const MAX_PER_RESPONSE: usize = 64;

#[derive(PartialEq)]
pub(super) struct Returned {
    pub(super) field: String,
    pub(super) value: Tree,
}

#[derive(Default)]
pub(super) struct Responses(VecDeque<Returned>);

impl Responses {
    pub(super) fn add(&mut self, response: &Tree) {
        let parts = response.parts();
        let is_guessable = |node: &Tree| node.is_empty() || matches!(node, Tree::Bool(_) | Tree::Name(_));
        for part in parts.iter().filter(|part| !is_guessable(part.node)).take(MAX_PER_RESPONSE) {
            let returned = Returned { field: part.field.into(), value: part.node.clone() };
            self.0.retain(|known| *known != returned);
            self.0.truncate(MAX_VALUES - 1);
            self.0.push_front(returned);
        }
    }

    /// Returns the newest values first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Returned> {
        self.0.iter()
    }
}
