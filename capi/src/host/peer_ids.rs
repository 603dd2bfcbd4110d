//! Remembers the peer IDs that the program has passed as text, because base58 costs as much as a small message.

use septa_core::PeerId;

use crate::{Result, parse_peer};

/// The number of remembered IDs. An ID replaces the one in its slot.
const SLOTS: usize = 256;
/// Longer texts are not remembered. An ID has at most 64 characters, but a text can also be an address.
const MAX_TEXT_LEN: usize = 256;

#[derive(Default)]
pub(super) struct PeerIds(Vec<Option<(Box<str>, PeerId)>>);

impl PeerIds {
    /// Works like [`parse_peer`].
    pub(super) fn parse(&mut self, text: &str) -> Result<PeerId> {
        // The end of an ID is random, whereas its start is the same for all keys of a type.
        let index = text.as_bytes().last_chunk().map_or(0, |[high, low]| usize::from(*high) * 58 + usize::from(*low));
        self.0.resize(SLOTS, None);
        let slot = &mut self.0[index % SLOTS];
        if let Some((known, peer)) = slot
            && **known == *text
        {
            return Ok(*peer);
        }

        let peer = parse_peer(text)?;
        if text.len() <= MAX_TEXT_LEN {
            *slot = Some((text.into(), peer));
        }
        Ok(peer)
    }
}

#[cfg(test)]
mod tests {
    use septa_core::Identity;

    use super::*;

    #[test]
    fn more_ids_than_slots_are_each_parsed_right() {
        let peer =
            |number: u16| Identity::from_ed25519_seed(number.to_be_bytes().repeat(16).try_into().unwrap()).peer_id();
        let peers = Vec::from_iter((0..300).map(peer));
        let mut ids = PeerIds::default();
        for peer in peers.iter().chain(&peers) {
            assert_eq!(ids.parse(&peer.to_string()).unwrap(), *peer);
        }
        assert!(ids.parse("").is_err() && ids.0.len() == SLOTS);
    }
}
