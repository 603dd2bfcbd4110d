//! The bounded table of scores.

use super::score::Score;
use crate::{
    Instant, PeerId,
    collections::{OrdMap, OrdSet},
    node::{Misbehaviour, ScoreConfig, Threshold},
};

/// Maximum number of peers with a score. Stops a flood of identities from filling memory. At the limit, a new entry
/// replaces the peer whose last offence is the oldest.
pub(crate) const MAX_SCORES: usize = 4096;

/// The scores of peers that have misbehaved, connected or not.
#[derive(Debug, Default)]
pub(crate) struct Scores {
    scores: OrdMap<PeerId, (Instant, Score)>,
    by_age: OrdSet<(Instant, PeerId)>,
}

impl Scores {
    /// Adds a penalty. Returns true if the peer must be banned, in which case its score is cleared.
    pub(super) fn penalise(
        &mut self,
        config: &ScoreConfig,
        now: Instant,
        peer: PeerId,
        misbehaviour: Misbehaviour,
        max: usize,
    ) -> bool {
        let mut score = self.forget(&peer).unwrap_or_default();
        if score.penalise(config, now, misbehaviour) == Some(Threshold::Ban) {
            return true;
        }

        if self.scores.len() >= MAX_SCORES.min(max)
            && let Some((_, oldest)) = self.by_age.first().copied()
        {
            self.forget(&oldest);
        }
        self.scores.insert(peer, (now, score));
        self.by_age.insert((now, peer));
        false
    }

    fn forget(&mut self, peer: &PeerId) -> Option<Score> {
        let (at, score) = self.scores.remove(peer)?;
        self.by_age.remove(&(at, *peer));
        Some(score)
    }

    pub(super) fn is_graylisted(&self, config: &ScoreConfig, now: Instant, peer: &PeerId) -> bool {
        self.scores.get(peer).is_some_and(|(_, score)| score.threshold(config, now).is_some())
    }

    pub(super) fn value(&self, config: &ScoreConfig, now: Instant, peer: &PeerId) -> u32 {
        self.scores.get(peer).map_or(0, |(_, score)| score.value(config, now))
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.scores.len()
    }
}
