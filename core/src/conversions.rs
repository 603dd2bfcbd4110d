//! Conversions to and from the types of the crates `multiaddr` and `libp2p-identity`.
//!
//! A conversion fails if the target type does not support the value. Otherwise the binary form stays the same.

#[cfg(test)]
mod tests;

#[cfg(feature = "multiaddr")]
mod addresses {
    use crate::{Multiaddr, multiaddr::Error};

    impl TryFrom<&Multiaddr> for ::multiaddr::Multiaddr {
        type Error = ::multiaddr::Error;

        fn try_from(addr: &Multiaddr) -> Result<Self, Self::Error> {
            addr.as_bytes().to_vec().try_into()
        }
    }

    impl TryFrom<Multiaddr> for ::multiaddr::Multiaddr {
        type Error = ::multiaddr::Error;

        fn try_from(addr: Multiaddr) -> Result<Self, Self::Error> {
            (&addr).try_into()
        }
    }

    impl TryFrom<&::multiaddr::Multiaddr> for Multiaddr {
        type Error = Error;

        fn try_from(addr: &::multiaddr::Multiaddr) -> Result<Self, Error> {
            Self::from_bytes(addr.as_ref())
        }
    }

    impl TryFrom<::multiaddr::Multiaddr> for Multiaddr {
        type Error = Error;

        fn try_from(addr: ::multiaddr::Multiaddr) -> Result<Self, Error> {
            (&addr).try_into()
        }
    }
}

#[cfg(feature = "libp2p-identity")]
mod identities {
    use libp2p_identity::{DecodingError, Keypair, ParseError};
    use zeroize::Zeroizing;

    use crate::{Identity, InvalidPeerId, PeerId, PublicKey, identity::Error};

    /// `KeyType` of the libp2p peer-ids spec.
    const RSA: u64 = 0;

    impl TryFrom<PeerId> for libp2p_identity::PeerId {
        type Error = ParseError;

        fn try_from(peer: PeerId) -> Result<Self, ParseError> {
            Self::from_bytes(peer.as_bytes())
        }
    }

    impl TryFrom<libp2p_identity::PeerId> for PeerId {
        type Error = InvalidPeerId;

        fn try_from(peer: libp2p_identity::PeerId) -> Result<Self, InvalidPeerId> {
            Self::from_bytes(&peer.to_bytes())
        }
    }

    impl TryFrom<&PublicKey> for libp2p_identity::PublicKey {
        type Error = DecodingError;

        fn try_from(key: &PublicKey) -> Result<Self, DecodingError> {
            Self::try_decode_protobuf(&key.to_protobuf())
        }
    }

    impl TryFrom<&libp2p_identity::PublicKey> for PublicKey {
        type Error = Error;

        fn try_from(key: &libp2p_identity::PublicKey) -> Result<Self, Error> {
            Self::from_protobuf(&key.encode_protobuf())
        }
    }

    impl TryFrom<&Identity> for Keypair {
        type Error = DecodingError;

        fn try_from(identity: &Identity) -> Result<Self, DecodingError> {
            Self::from_protobuf_encoding(&identity.to_protobuf())
        }
    }

    /// Only Ed25519 and secp256k1 keys can be an [`Identity`].
    impl TryFrom<&Keypair> for Identity {
        type Error = Error;

        fn try_from(keypair: &Keypair) -> Result<Self, Error> {
            // RSA is the only key type that `Keypair` cannot encode.
            let encoded = keypair.to_protobuf_encoding().map_err(|_| Error::UnsupportedType(RSA))?;
            Self::from_protobuf(&Zeroizing::new(encoded))
        }
    }
}
