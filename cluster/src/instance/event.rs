//! What an instance tells its application.

use alloc::string::String;
use core::fmt;

use septa_core::log;

use crate::{
    cache,
    members::{MemberEvent, MemberStats},
    problem::Problem,
    state,
};

/// The output of an [`Instance`](crate::Instance).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// The members have changed.
    Member(MemberEvent),
    /// The instance has become [ready](crate::Instance::is_ready).
    Ready,
    /// The instance [has left](crate::Instance::has_left).
    Left,
    /// A problem has begun.
    Problem(Problem),
    /// A problem has ended.
    Resolved(Problem),
    /// This key of the state was set or deleted, once or several times.
    State(String),
}

impl Event {
    pub(super) fn log(&self) {
        match self {
            Self::Member(MemberEvent::Joined(member)) => log!(INFO, "member joined", peer = member.peer),
            Self::Member(MemberEvent::Updated(member)) => {
                log!(DEBUG, "member changed", peer = member.peer, status = member.status);
            }
            Self::Member(MemberEvent::Left(member)) => log!(INFO, "member left", peer = member.peer),
            Self::Member(MemberEvent::Lost(member)) => log!(WARN, "member lost", peer = member.peer),
            Self::Ready => log!(INFO, "ready"),
            Self::Left => log!(INFO, "left the cluster"),
            Self::Problem(problem) => log!(WARN, "cluster problem", problem = problem),
            Self::Resolved(problem) => log!(INFO, "cluster problem resolved", problem = problem),
            Self::State(_) => {}
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(event) => event.fmt(f),
            Self::Ready => f.write_str("this instance is ready"),
            Self::Left => f.write_str("this instance has left the cluster"),
            Self::Problem(problem) => problem.fmt(f),
            Self::Resolved(problem) => write!(f, "resolved: {problem}"),
            Self::State(key) => write!(f, "the state's key {key:?} has changed"),
        }
    }
}

/// The sizes and counters of an [`Instance`](crate::Instance).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Stats {
    /// Those of the members.
    pub members: MemberStats,
    /// Those of the state.
    pub state: state::Stats,
    /// Those of the cache.
    pub cache: cache::Stats,
}
