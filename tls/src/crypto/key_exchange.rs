//! X25519, the one key exchange that every libp2p implementation has.

use rustls::{
    Error, NamedGroup, PeerMisbehaved,
    crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup},
};
use septa_core::crypto::X25519Key;
use zeroize::Zeroizing;

use super::lent::Lent;

#[derive(Debug)]
pub(super) struct X25519;

impl SupportedKxGroup for X25519 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let key = Lent::with(|lent| lent.provider.x25519_key(&Zeroizing::new(lent.secret.next_key())));
        Ok(Box::new(Ephemeral(key.ok_or(Error::FailedToGetRandomBytes)?)))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

struct Ephemeral(Box<dyn X25519Key>);

impl ActiveKeyExchange for Ephemeral {
    fn complete(self: Box<Self>, public: &[u8]) -> Result<SharedSecret, Error> {
        let shared = self.0.agree(public.try_into().map_err(|_| PeerMisbehaved::InvalidKeyShare)?);
        // A point of small order makes the secret zero (RFC 8446, section 7.4.2). No branch depends on a single byte.
        if shared.iter().fold(0, |bits, byte| bits | byte) == 0 {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }
        Ok(shared.as_slice().into())
    }

    fn pub_key(&self) -> &[u8] {
        self.0.public_key()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}
