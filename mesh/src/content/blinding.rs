//! Asks a peer for content without telling it the id, which is all that anybody needs to fetch the content.
//!
//! A blinded request names the content by a hash of its id. Each end proves that it knows the id by a MAC over both peer
//! ids, so a bystander can neither repeat the request as its own nor pass for a provider.

use septa_core::PeerId;

use crate::hash::ContentId;

/// Shows that one peer knows a content's id. It is valid only towards one other peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Proof(blake3::Hash);

impl Proof {
    /// Computes the proof that `by` sends to `to`.
    pub fn new(id: &ContentId, by: &PeerId, to: &PeerId) -> Self {
        let key = blake3::derive_key("septa content proof v1", id.as_bytes());
        // A peer id begins with its own length, so no two pairs give the same bytes.
        Self(blake3::Hasher::new_keyed(&key).update(by.as_bytes()).update(to.as_bytes()).finalize())
    }

    pub(super) fn from_slice(bytes: &[u8]) -> Option<Self> {
        blake3::Hash::from_slice(bytes).ok().map(Self)
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

/// Returns the name of some content in a blinded request.
pub(super) fn blind(id: &ContentId) -> ContentId {
    ContentId::from_bytes(blake3::derive_key("septa content name v1", id.as_bytes()))
}
