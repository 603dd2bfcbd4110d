//! Notices that at least half of the members are lost. From inside, a split and so many crashes look the same.

use super::MemberEvent;
use crate::problem::Problem;

#[derive(Default, Debug)]
pub(super) struct SplitDetector {
    /// The size that the view would have without losses; 0 once all lost members have returned or were replaced.
    expected: usize,
    is_split: bool,
}

impl SplitDetector {
    /// Notes the size that the view had when a member that is now lost was last heard.
    pub(super) fn expect(&mut self, members: usize) {
        self.expected = self.expected.max(members);
    }

    /// Handles a change after which the view has this many members.
    pub(super) fn handle_event(&mut self, event: &MemberEvent, members: usize) {
        match event {
            // Shutting a cluster down neither begins nor ends a split.
            MemberEvent::Left(_) => self.expected = self.expected.saturating_sub(1),
            MemberEvent::Joined(_) | MemberEvent::Lost(_) => self.is_split = members.saturating_mul(2) <= self.expected,
            MemberEvent::Updated(_) => {}
        }
        if members >= self.expected {
            *self = Self::default();
        }
    }

    pub(super) fn is_split(&self) -> bool {
        self.is_split
    }

    pub(super) fn problem(&self, members: usize) -> Option<Problem> {
        self.is_split.then_some(Problem::Split { members, expected: self.expected })
    }
}
