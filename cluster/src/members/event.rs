//! What the application learns about members.

use core::fmt;

use crate::view::Member;

/// A change of the [`View`](crate::View).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MemberEvent {
    /// A member is new, or has returned.
    Joined(Member),
    /// A member has another status, incarnation or metadata. It can be this instance.
    Updated(Member),
    /// A member has left gracefully.
    Left(Member),
    /// Neither this instance nor a member that it hears has heard this one for the loss timeout.
    Lost(Member),
}

impl fmt::Display for MemberEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joined(member) => write!(f, "{} has joined", member.peer),
            Self::Updated(member) => write!(f, "{} has changed and is {}", member.peer, member.status),
            Self::Left(member) => write!(f, "{} has left", member.peer),
            Self::Lost(member) => write!(f, "{} is lost: it has crashed, is paused or is cut off", member.peer),
        }
    }
}

/// The numbers of members, and of changes since the instance started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct MemberStats {
    /// Current members, including this instance.
    pub members: usize,
    /// Other members to which this instance has a link.
    pub linked: usize,
    /// Members that have joined or returned.
    pub joined: u64,
    /// Members that have left gracefully.
    pub left: u64,
    /// Members that were lost.
    pub lost: u64,
}

impl MemberStats {
    pub(super) fn count(&mut self, event: &MemberEvent) {
        let counter = match event {
            MemberEvent::Joined(_) => &mut self.joined,
            MemberEvent::Left(_) => &mut self.left,
            MemberEvent::Lost(_) => &mut self.lost,
            MemberEvent::Updated(_) => return,
        };
        *counter = counter.saturating_add(1);
    }
}
