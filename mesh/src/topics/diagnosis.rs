//! Why messages do not arrive, in words for people.

use alloc::{string::String, sync::Arc, vec::Vec};
use core::fmt;

use septa_core::{PeerId, group::Refusal, hints::hint_in};

use super::error::{Closed, RecvError};
use crate::gossip::{Loss, Reason};

/// The reasons why messages of a topic may not arrive. Displays as one line for each problem.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The known problems; empty if there are none.
    pub problems: Vec<Problem>,
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((first, rest)) = self.problems.split_first() else {
            return f
                .write_str("no problem is known: peers are subscribed, and a node does not receive its own messages");
        };
        write!(f, "{first}")?;
        rest.iter().try_for_each(|problem| write!(f, "\n{problem}"))
    }
}

/// A reason why messages of a topic may not arrive. Displays as the cause and what to try.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// The mesh or its node was shut down.
    #[error("{}", Closed)]
    Closed,
    /// The topic has no peers, and one way to find them fails.
    #[error("{0}")]
    Discovery(String),
    /// Gossipsub lacks peers or drops messages.
    #[error("{0}")]
    Gossip(Reason),
    /// A connected peer is kept out of the closed group.
    #[error("{0} is not a member of the group: {1}")]
    NotAMember(PeerId, Refusal),
    /// This many messages were dropped from the topic's full queue since it was joined.
    #[error("{}; {}", RecvError::Lagged(*.0), self.advice())]
    Lagged(u64),
    /// The validator was too slow for this many messages since the topic was joined.
    #[error("messages ignored because the validator was too slow: {0}")]
    SlowValidator(u64),
    /// The validator has panicked on this many messages since the topic was joined.
    #[error("messages ignored because the validator panicked: {0}")]
    ValidatorPanicked(u64),
}

septa_core::error_hints!(Problem {
    Self::Lagged(_) => "read faster, or raise the topic's `capacity`",
    Self::NotAMember(_, refusal) => refusal.hint()?,
    Self::Discovery(text) => hint_in(text)?,
});

/// The beginning or end of a problem. Displays as a line for a log.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Notice {
    /// Gossipsub has begun to drop messages of this topic, first those from or to this peer.
    ///
    /// Each subscriber that misses messages has its own notice.
    LossBegan(Arc<str>, Loss, PeerId),
    /// No message of this topic was dropped for this cause for a minute, after this many before.
    LossEnded(Arc<str>, Loss, u64),
    /// A peer is kept out of the closed group.
    Refused(PeerId, Refusal),
    /// A refused peer has now proved the key.
    Admitted(PeerId),
    /// This many further notices of losses were merged, because unread ones name
    /// [too many peers](septa_core::node::MAX_MERGED_PEERS).
    FurtherLosses(u64),
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LossBegan(topic, cause, peer) => write!(f, "dropping messages of {topic:?} (peer {peer}): {cause}"),
            Self::LossEnded(topic, cause, count) => {
                write!(f, "no longer dropping messages of {topic:?}, after {count} ({cause})")
            }
            Self::FurtherLosses(count) => write!(f, "further losses, of too many peers to name each: {count}"),
            Self::Refused(peer, reason) => Problem::NotAMember(*peer, *reason).fmt(f),
            Self::Admitted(peer) => write!(f, "{peer} is now a member of the group"),
        }
    }
}
