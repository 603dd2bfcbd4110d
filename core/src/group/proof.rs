//! The proof that one end of a connection has a group's key.

use alloc::string::String;

use hkdf::hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::Zeroizing;

use super::Key;
use crate::Role;

/// Length of a proof, in bytes.
pub const PROOF_LEN: usize = 3 * TAG_LEN;
const TAG_LEN: usize = 32;

/// The name and the keys of a group.
#[derive(Clone, Debug)]
#[doc(alias("private network", "psk"))]
pub struct Group {
    name: String,
    /// A single key is held twice.
    keys: [Key; 2],
}

/// Why a peer is not accepted as a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The peer's group has another name, or the proof was made for another connection.
    #[error("the peer belongs to another group; {}", self.advice())]
    OtherGroup,
    /// The names are equal, but the two ends have no key in common.
    #[error("the peer has another key for this group; {}", self.advice())]
    WrongKey,
    /// The peer has sent something else, or nothing in time.
    #[error("the peer has sent no proof of the group's key; {}", self.advice())]
    NoProof,
}

crate::error_hints!(Refusal {
    Self::OtherGroup => "check its address, and the group's name on both ends",
    Self::WrongKey => "give both ends the same key, or both keys while it is changed",
    Self::NoProof => "it may be overloaded, or run another program",
});

impl Group {
    /// Creates a group. Names are compared byte by byte.
    pub fn new(name: &str, key: Key) -> Self {
        Self { name: name.into(), keys: [key.clone(), key] }
    }

    /// Sets a second key that is as valid as the first, for the time in which the key is changed.
    #[must_use]
    pub fn with_second_key(mut self, key: Key) -> Self {
        self.keys[1] = key;
        self
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the proof of this end, which has `local_role` on the connection with `channel_binding`.
    ///
    /// It is three values of HMAC-SHA-256 over `"septa group v1" ‖ role ‖ channel binding ‖ name`. The first has the
    /// role 0 and a key of zeros, and tells another group from a wrong key. The others have the role 1 for the dialer
    /// or 2 for the listener, and one key each. The binding stops replays and relays, and the role stops reflection.
    pub fn prove(&self, channel_binding: &[u8; 32], local_role: Role) -> [u8; PROOF_LEN] {
        let keyed = self.keys.iter().map(|key| self.mac(key.as_bytes(), Some(local_role), channel_binding));
        let macs = [self.name_mac(channel_binding)].into_iter().chain(keyed);
        let mut proof = [0; PROOF_LEN];
        for (tag, mac) in proof.as_chunks_mut::<TAG_LEN>().0.iter_mut().zip(macs) {
            *tag = mac.finalize().into_bytes().into();
        }
        proof
    }

    /// Checks the peer's proof. `local_role` is the role of this end, as in [`prove`](Self::prove).
    ///
    /// Tags are compared in constant time.
    ///
    /// # Errors
    /// The proof does not show that the peer is a member.
    pub fn verify(&self, channel_binding: &[u8; 32], local_role: Role, proof: &[u8]) -> Result<(), Refusal> {
        let ([name, first, second], []) = proof.as_chunks::<TAG_LEN>() else { return Err(Refusal::NoProof) };
        self.name_mac(channel_binding).verify_slice(name).map_err(|_| Refusal::OtherGroup)?;
        let prover = if local_role == Role::Dialer { Role::Listener } else { Role::Dialer };
        let mut is_valid = false;
        for key in &self.keys {
            let mac = self.mac(key.as_bytes(), Some(prover), channel_binding);
            is_valid |= mac.clone().verify_slice(first).is_ok() | mac.verify_slice(second).is_ok();
        }
        if is_valid { Ok(()) } else { Err(Refusal::WrongKey) }
    }

    fn name_mac(&self, channel_binding: &[u8; 32]) -> Hmac<Sha256> {
        self.mac(&[0; 32], None, channel_binding)
    }

    fn mac(&self, key: &[u8; 32], prover: Option<Role>, channel_binding: &[u8; 32]) -> Hmac<Sha256> {
        let role = match prover {
            None => 0,
            Some(Role::Dialer) => 1,
            Some(Role::Listener) => 2,
        };

        // HMAC pads its key to a block anyway (RFC 2104, section 2), and the constructor for a block cannot fail.
        let mut block = Zeroizing::new([0; 64]);
        for (padded, byte) in block.iter_mut().zip(key) {
            *padded = *byte;
        }

        Hmac::<Sha256>::new((&*block).into())
            .chain_update(b"septa group v1")
            .chain_update([role])
            .chain_update(channel_binding)
            .chain_update(&self.name)
    }
}
