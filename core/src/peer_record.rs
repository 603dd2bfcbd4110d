//! Signed peer records (libp2p RFC 0003): a peer's addresses in a form that third parties can forward and verify.
//!
//! A record proves that the peer announced these addresses, not that it is reachable at them.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use crate::{
    Identity, InvalidPeerId, Multiaddr, PeerId, PublicKey,
    crypto::Provider,
    protobuf,
    signed_envelope::{self, SignedEnvelope},
    sync::Arc,
};

/// Maximum number of addresses in one record.
///
/// Opening a record drops the excess, and sealing refuses it. Stops a peer from filling the address book and from
/// making this node dial unrelated hosts.
pub const MAX_ADDRS: usize = 256;

/// The domain and payload type of a record's envelope.
///
/// Only rust-libp2p follows RFC 0003; all other implementations share a different format. Septa reads both.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub enum Format {
    /// The format of go-libp2p, js-libp2p and py-libp2p: domain `libp2p-peer-record`, payload type `03 01`.
    #[default]
    Common,
    /// The format of the RFC, which rust-libp2p's identify and rendezvous expect: domain `libp2p-routing-state`,
    /// payload type `/libp2p/routing-state-record`.
    Rfc,
}

/// Why a record could not be created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// There are more than [`MAX_ADDRS`] addresses.
    #[error("a peer record has {count} addresses, more than 256")]
    TooManyAddrs {
        /// The number of addresses.
        count: usize,
    },
    /// The record is too long for an envelope.
    #[error(transparent)]
    Envelope(#[from] signed_envelope::SealError),
}

/// Why the bytes are not a record signed by its peer. None of their content can be trusted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The envelope is malformed, has a different payload type or has a bad signature.
    #[error(transparent)]
    Envelope(#[from] signed_envelope::Error),
    /// The record inside is not protobuf, or a field has the wrong type.
    #[error("the peer record cannot be read: {0}")]
    Protobuf(#[from] protobuf::Error),
    /// The record has no valid peer id.
    #[error("the peer record names no valid peer: {0}")]
    Peer(#[from] InvalidPeerId),
    /// The record describes a peer other than its signer.
    #[error("the peer record is about {claimed} but signed by {signer}")]
    OtherPeer {
        /// The peer that the record describes.
        claimed: PeerId,
        /// The peer that signed it.
        signer: PeerId,
    },
}

/// A peer's addresses, signed by that peer. The signature is always valid.
///
/// Cheap to clone. Keeps the original envelope so that it can be forwarded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedPeerRecord {
    public_key: PublicKey,
    seq: u64,
    addrs: Arc<[Multiaddr]>,
    dropped: usize,
    envelope: Arc<[u8]>,
}

impl SignedPeerRecord {
    /// Creates a signed record stating that `identity` is reachable at `addrs`.
    ///
    /// Peers keep the record with the highest `seq`, so it must increase with every record, even across restarts. Unix
    /// time in nanoseconds is the usual choice.
    ///
    /// # Errors
    /// See [`SealError`].
    pub fn seal(
        identity: &Identity,
        provider: &dyn Provider,
        format: Format,
        seq: u64,
        addrs: &[Multiaddr],
    ) -> Result<Self, SealError> {
        if addrs.len() > MAX_ADDRS {
            return Err(SealError::TooManyAddrs { count: addrs.len() });
        }
        let record = encode(&identity.peer_id(), seq, addrs);
        let (domain, payload_type) = format.names();
        let envelope = signed_envelope::seal(identity, provider, domain, payload_type, &record)?;
        let public_key = identity.public_key().clone();
        Ok(Self { public_key, seq, addrs: addrs.into(), dropped: 0, envelope: envelope.into() })
    }

    /// Decodes an envelope in either [`Format`] and verifies that the peer it describes signed it.
    ///
    /// Drops addresses that cannot be decoded, name another peer or exceed [`MAX_ADDRS`], and keeps the rest. Until the
    /// signature is verified, it allocates only the memory that verification needs.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open(envelope: &[u8]) -> Result<Self, Error> {
        let decoded = SignedEnvelope::decode(envelope)?;
        let (domain, payload_type) = Format::of(&decoded)?.names();
        let payload = decoded.open(domain, payload_type)?;
        let record = Record::decode(payload)?;
        let signer = decoded.public_key().peer_id();
        let claimed = PeerId::from_bytes(record.peer_id)?;
        if claimed != signer {
            return Err(Error::OtherPeer { claimed, signer });
        }
        let (addrs, dropped) = decode_addrs(payload, signer)?;
        let public_key = decoded.public_key().clone();
        Ok(Self { public_key, seq: record.seq, addrs: addrs.into(), dropped, envelope: envelope.into() })
    }

    /// Returns the peer that the record describes.
    pub fn peer_id(&self) -> PeerId {
        self.public_key.peer_id()
    }

    /// Returns the key that signed the record.
    pub fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    /// Returns the sequence number. It only orders one peer's records; do not read it as a timestamp.
    pub fn seq(&self) -> u64 {
        self.seq
    }

    /// Returns the announced addresses, at most [`MAX_ADDRS`].
    pub fn addrs(&self) -> &[Multiaddr] {
        &self.addrs
    }

    /// Returns the number of addresses that were dropped when the record was opened.
    pub fn dropped(&self) -> usize {
        self.dropped
    }

    /// Returns the original envelope, for forwarding.
    pub fn envelope(&self) -> &[u8] {
        &self.envelope
    }

    /// Whether this record replaces `known`: it has the same peer and a higher [`seq`](Self::seq).
    ///
    /// This stops a forwarder from replaying old addresses. A peer can pin its own record with `u64::MAX`, so expire
    /// stored records by your own clock.
    pub fn is_newer_than(&self, known: &Self) -> bool {
        self.public_key == known.public_key && self.seq > known.seq
    }
}

impl Format {
    fn of(envelope: &SignedEnvelope<'_>) -> Result<Self, signed_envelope::Error> {
        let formats = [Self::Common, Self::Rfc];
        let found = formats.into_iter().find(|format| format.names().1 == envelope.payload_type());
        found.ok_or(signed_envelope::Error::PayloadType)
    }

    /// Domain and payload type.
    fn names(self) -> (&'static str, &'static [u8]) {
        match self {
            Self::Common => ("libp2p-peer-record", &[0x03, 0x01]),
            Self::Rfc => ("libp2p-routing-state", b"/libp2p/routing-state-record"),
        }
    }
}

/// The non-repeated fields of a record.
#[derive(Default)]
struct Record<'r> {
    peer_id: &'r [u8],
    seq: u64,
}

impl<'r> Record<'r> {
    fn decode(record: &'r [u8]) -> Result<Self, protobuf::Error> {
        let mut decoded = Self::default();
        for field in protobuf::Reader::new(record) {
            match field? {
                (PEER_ID, value) => decoded.peer_id = value.bytes()?,
                (SEQ, value) => decoded.seq = value.uint64()?,
                _ => {}
            }
        }
        Ok(decoded)
    }
}

fn encode(peer_id: &PeerId, seq: u64, addrs: &[Multiaddr]) -> Vec<u8> {
    let mut record = Vec::new();
    let mut info = Vec::new();
    let mut writer = protobuf::Writer::new(&mut record);
    writer.bytes(PEER_ID, peer_id.as_bytes()).uint64(SEQ, seq);
    for addr in addrs {
        info.clear();
        protobuf::Writer::new(&mut info).bytes(MULTIADDR, addr.as_bytes());
        writer.bytes(ADDRESSES, &info);
    }
    record
}

/// Returns the usable addresses and the number of dropped ones.
fn decode_addrs(record: &[u8], peer: PeerId) -> Result<(Vec<Multiaddr>, usize), protobuf::Error> {
    let mut addrs = Vec::new();
    let mut dropped = 0_usize;
    for field in protobuf::Reader::new(record) {
        let (ADDRESSES, value) = field? else { continue };
        match decode_addr(value.bytes()?, peer)? {
            Some(addr) if addrs.len() < MAX_ADDRS => addrs.push(addr),
            _ => dropped = dropped.saturating_add(1),
        }
    }
    Ok((addrs, dropped))
}

fn decode_addr(info: &[u8], peer: PeerId) -> Result<Option<Multiaddr>, protobuf::Error> {
    let mut addr: &[u8] = &[];
    for field in protobuf::Reader::new(info) {
        if let (MULTIADDR, value) = field? {
            addr = value.bytes()?;
        }
    }
    let addr = Multiaddr::from_bytes(addr).ok();
    Ok(addr.filter(|addr| addr.peer_id().is_none_or(|named| named == peer)))
}

// `PeerRecord` and its `AddressInfo`.
const PEER_ID: u32 = 1;
const SEQ: u32 = 2;
const ADDRESSES: u32 = 3;
const MULTIADDR: u32 = 1;
