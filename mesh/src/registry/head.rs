//! A publisher's signed word on its current index.

use alloc::vec::Vec;

use bytes::BufMut;
use septa_core::{Identity, PeerId, PublicKey, crypto::Provider};

use super::{InvalidKey, MAX_INDEX_LEN};
use crate::{hash::ContentId, take::Take};

/// Keeps a signature made for another purpose from passing as a head.
const DOMAIN: &[u8] = b"septa-registry-head:";

/// A short hash of a head, by which two followers find out where they differ.
pub(super) type Mark = [u8; 16];

/// Names the index of one key in one registry. Of two heads of a key, the greater one is the newer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Head {
    /// The key that has signed it.
    pub key: PeerId,
    /// Grows with each change. Heads are ordered by it, so no clock matters.
    pub number: u64,
    /// The publisher's clock at the last change, in seconds since 1970. It can be wrong.
    pub time: u64,
    /// The hash of the index.
    pub id: ContentId,
    /// The length of the index, in bytes.
    pub size: usize,
    signature: [u8; 64],
}

impl Head {
    pub(super) fn sign(
        signer: (&Identity, &dyn Provider),
        owner: &PeerId,
        number: u64,
        time: u64,
        index: &[u8],
    ) -> Self {
        let key = signer.0.peer_id();
        let id = ContentId::of(index);
        let head = Self { key, number, time, id, size: index.len(), signature: [0; 64] };
        Self { signature: signer.0.sign(signer.1, &head.signed_bytes(owner)), ..head }
    }

    pub(super) fn is_signed_for(&self, owner: &PeerId) -> bool {
        signing_key(&self.key).is_ok_and(|key| key.verify(&self.signed_bytes(owner), &self.signature).is_ok())
    }

    pub(super) fn names(&self, index: &[u8]) -> bool {
        index.len() == self.size && ContentId::of(index) == self.id
    }

    pub(super) fn mark(&self) -> Mark {
        blake3::hash(&self.encode()).as_bytes().first_chunk().copied().unwrap_or_default()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        [&self.signature[..], &self.fields()].concat()
    }

    /// Does not check the signature.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (signature, mut rest) = bytes.split_first_chunk()?;
        let number = rest.take_u64()?;
        let time = rest.take_u64()?;
        let size = Some(rest.take_u32()? as usize).filter(|size| (1..=MAX_INDEX_LEN).contains(size))?;
        let (id, key) = rest.split_first_chunk()?;
        let id = ContentId::from_bytes(*id);
        let key = PeerId::from_bytes(key).ok()?;
        Some(Self { key, number, time, id, size, signature: *signature })
    }

    /// Includes the owner, so that a head cannot be replayed in another registry that has admitted the key.
    fn signed_bytes(&self, owner: &PeerId) -> Vec<u8> {
        [DOMAIN, owner.as_bytes(), &self.fields()].concat()
    }

    fn fields(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u64(self.number);
        out.put_u64(self.time);
        out.put_u32(self.size as u32);
        out.put_slice(self.id.as_bytes());
        out.put_slice(self.key.as_bytes());
        out
    }
}

/// Only Ed25519 counts, so that followers agree whatever features they were built with.
pub(super) fn signing_key(id: &PeerId) -> Result<PublicKey, InvalidKey> {
    id.public_key().filter(|key| key.ed25519_bytes().is_some()).ok_or(InvalidKey(*id))
}
