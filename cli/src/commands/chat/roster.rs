//! The participants of a chat. Gossip knows only direct neighbours, so each participant announces itself.

use std::{collections::BTreeMap, time::Duration};

use septa_core::{Instant, PeerId};

/// Time between two announcements of a participant.
pub(super) const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);
/// Silence after which a participant has left: three lost announcements.
const EXPIRY: Duration = Duration::from_secs(18);
/// Time for which a nick outlasts its farewell, which can overtake the last lines.
const LAST_LINES: Duration = Duration::from_secs(1);
/// Maximum number of participants; further ones appear without a nick. Stops invented identities from filling memory.
const MAX_MEMBERS: usize = 1024;
/// Characters of the peer ID that follow each nick: almost 47 bits.
const TAG_LEN: usize = 8;

/// Returns the name under which a participant appears. Anyone can take a nick, but the tag depends on the key.
pub(super) fn label(peer: &PeerId, nick: Option<&str>) -> String {
    let id = peer.to_string();
    format!("{}#{}", nick.unwrap_or_default(), &id[id.len().saturating_sub(TAG_LEN)..])
}

/// The effect of an announcement.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Change {
    Joined,
    Renamed { from: String },
}

/// Each participant's nick, and when it expires.
#[derive(Default)]
pub(super) struct Roster(BTreeMap<PeerId, (String, Instant)>);

impl Roster {
    pub(super) fn insert(&mut self, now: Instant, peer: PeerId, nick: &str) -> Option<Change> {
        if self.0.len() >= MAX_MEMBERS && !self.0.contains_key(&peer) {
            return None;
        }
        match self.0.insert(peer, (nick.to_owned(), now.saturating_add(EXPIRY))) {
            None => Some(Change::Joined),
            Some((from, _)) => (from != nick).then_some(Change::Renamed { from }),
        }
    }

    /// Lets a participant expire soon.
    pub(super) fn leave(&mut self, now: Instant, peer: &PeerId) {
        if let Some((_, until)) = self.0.get_mut(peer) {
            *until = now.saturating_add(LAST_LINES);
        }
    }

    /// Removes and returns the participants that have left or fallen silent.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<(PeerId, String)> {
        let expired = self.0.iter().filter(|(_, (_, until))| *until <= now);
        let expired = expired.map(|(peer, (nick, _))| (*peer, nick.clone())).collect();
        self.0.retain(|_, (_, until)| *until > now);
        expired
    }

    pub(super) fn nick(&self, peer: &PeerId) -> Option<&str> {
        self.0.get(peer).map(|(nick, _)| nick.as_str())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (PeerId, &str)> {
        self.0.iter().map(|(peer, (nick, _))| (*peer, nick.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: usize) -> PeerId {
        PeerId::from_bytes(format!("\x12\x20{number:32}").as_bytes()).unwrap()
    }

    #[test]
    fn a_full_roster_keeps_its_members_until_they_fall_silent() {
        let (mut roster, later) = (Roster::default(), Instant::EPOCH.saturating_add(EXPIRY));
        for number in 0..=MAX_MEMBERS {
            assert_eq!(roster.insert(Instant::EPOCH, peer(number), "a").is_some(), number < MAX_MEMBERS);
        }
        assert_eq!(roster.expire(Instant::EPOCH), []);
        assert_eq!(roster.insert(later, peer(0), "a"), None);
        assert_eq!(roster.insert(later, peer(1), "b"), Some(Change::Renamed { from: "a".to_owned() }));
        assert_eq!(roster.expire(later).len(), MAX_MEMBERS - 2);
    }
}
