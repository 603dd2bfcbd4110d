//! Finds the messages of banned peers.

use alloc::collections::BTreeSet;

use septa_core::{
    PeerId,
    node::{BanSubject, Node},
};

use super::Message;

/// The peers that are banned by their ID.
///
/// An allow list does not apply to authors. It names the peers that can connect, and those forward for all others.
#[derive(Default, Debug)]
pub(super) struct BannedAuthors(BTreeSet<PeerId>);

impl BannedAuthors {
    pub(super) fn of(node: &Node) -> Self {
        let peers = node.bans().filter_map(|ban| match ban.subject {
            BanSubject::Peer(peer) => Some(peer),
            _ => None,
        });
        Self(peers.collect())
    }

    pub(super) fn contains(&self, author: &PeerId) -> bool {
        self.0.contains(author)
    }

    /// Whether a banned peer has written or forwarded a message.
    pub(super) fn has_sent(&self, node: &Node, message: &Message) -> bool {
        self.contains(&message.from) || node.is_banned(&message.via)
    }
}
