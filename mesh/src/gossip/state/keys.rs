//! Short keyed hashes that stand for topics, ids and peers in tables.

use core::hash::Hasher;

use septa_core::SeedStream;
use siphasher::{sip, sip128, sip128::Hasher128};

use crate::gossip::wire::Origin;

/// Stands for a topic's name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicKey(u64);

/// Stands for a message id, whatever its form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IdKey(u64, u64);

impl IdKey {
    /// Returns the key that marks the data of this unsigned message as seen with an author. No id leads to it.
    pub(crate) fn with_author(self) -> Self {
        Self(self.0, !self.1)
    }
}

/// Hashes with a secret, so that a peer cannot search for collisions.
pub(crate) struct Keys(u64, u64);

impl Keys {
    pub(crate) fn new(mut secret: SeedStream) -> Self {
        Self(secret.next_u64(), secret.next_u64())
    }

    pub(crate) fn hash(&self, bytes: &[u8]) -> u64 {
        sip::SipHasher13::new_with_keys(self.0, self.1).hash(bytes)
    }

    pub(crate) fn topic(&self, name: impl AsRef<[u8]>) -> TopicKey {
        TopicKey(self.hash(name.as_ref()))
    }

    pub(crate) fn id(&self, id: &[u8]) -> IdKey {
        self.wide(&[id])
    }

    pub(crate) fn origin(&self, origin: &Origin) -> IdKey {
        self.wide(&[&origin.seqno.to_be_bytes(), origin.author.as_bytes()])
    }

    fn wide(&self, parts: &[&[u8]]) -> IdKey {
        let mut hasher = sip128::SipHasher13::new_with_keys(self.0, self.1);
        for part in parts {
            hasher.write(part);
        }
        let hash = hasher.finish128();
        IdKey(hash.h1, hash.h2)
    }
}
