//! The optional parts of gossipsub, as the builders of both schedulers collect them.

use crate::gossip::{Gossip, HISTORY_GOSSIP, HISTORY_LENGTH, Scoring};
use septa_core::InvalidConfig;

type WithScoring = fn(Gossip, Scoring) -> Result<Gossip, InvalidConfig>;

/// The settings of gossip that are not in its `Config`. Public for `septa-driver`.
#[derive(Debug)]
pub struct Choices {
    // The setters store the functions, so that a program which does not call them does not link their code.
    scoring: Option<(Scoring, WithScoring)>,
    with_prune_exchange: fn(Gossip) -> Gossip,
    prune_exchange: bool,
    history_length: usize,
    history_gossip: usize,
}

impl Default for Choices {
    fn default() -> Self {
        Self {
            scoring: None,
            with_prune_exchange: |gossip| gossip,
            prune_exchange: false,
            history_length: HISTORY_LENGTH,
            history_gossip: HISTORY_GOSSIP,
        }
    }
}

impl Choices {
    /// Turns the scoring of peers on.
    pub fn set_scoring(&mut self, scoring: Scoring) {
        self.scoring = Some((scoring, Gossip::with_scoring));
    }

    /// Sets whether a prune names other peers of the topic.
    pub fn set_prune_exchange(&mut self, enabled: bool) {
        self.prune_exchange = enabled;
        self.with_prune_exchange = Gossip::with_prune_exchange;
    }

    /// Sets the heartbeats for which messages are kept for repairs.
    pub fn set_history_length(&mut self, heartbeats: usize) {
        self.history_length = heartbeats;
    }

    /// Sets the heartbeats for which messages are offered to peers outside the mesh.
    pub fn set_history_gossip(&mut self, heartbeats: usize) {
        self.history_gossip = heartbeats;
    }

    /// Configures `gossip`, unless the settings contradict each other.
    pub fn apply(self, mut gossip: Gossip) -> Result<Gossip, InvalidConfig> {
        if let Some((scoring, with_scoring)) = self.scoring {
            gossip = with_scoring(gossip, scoring)?;
        }
        if self.prune_exchange {
            gossip = (self.with_prune_exchange)(gossip);
        }
        gossip.with_history(self.history_length, self.history_gossip)
    }
}
