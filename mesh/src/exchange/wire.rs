//! The messages of peer exchange, as `docs/reference/wire.md` describes them.

use alloc::vec::Vec;

use bytes::Bytes;
use septa_core::{
    Multiaddr, PeerId, ProtocolId, SignedPeerRecord,
    machine::Violation,
    protobuf::{self, Reader, Writer},
    signed_envelope,
};

/// Maximum number of records in a response. Bounds the signatures that one response can make a node verify.
pub const MAX_RECORDS: usize = 16;
/// Maximum length of a signed record, in bytes. Stops one peer from filling the responses that name it.
pub const MAX_RECORD_LEN: usize = signed_envelope::MAX_LEN;
/// Maximum length of a response, in bytes. Bounds the output that a short request can cause.
#[doc(alias = "MAX_RESPONSE_LEN")]
pub const MAX_ANSWER_LEN: usize = 64 * 1024;
/// Maximum length of a request, in bytes: a protocol name, and room for future fields.
pub(super) const MAX_QUESTION_LEN: usize = 1024;

const REQUEST_PROTOCOL: u32 = 1;
const RESPONSE_OFFER: u32 = 1;
const OFFER_RECORD: u32 = 1;
const OFFER_ADDR: u32 = 2;

/// A signed record, and the address in it at which the sender has reached its peer. Not yet verified.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct Offer<'a> {
    pub(crate) record: &'a [u8],
    pub(crate) addr: &'a [u8],
}

impl<'a> Offer<'a> {
    /// Returns the peer and its address, if the peer has signed that address.
    ///
    /// A failure is no violation: the sender may support a key type or a transport that this node does not.
    pub(crate) fn verify(&self) -> Option<(PeerId, Multiaddr)> {
        let addr = Multiaddr::from_bytes(self.addr).ok().filter(|addr| addr.socket().is_some())?;
        let record = SignedPeerRecord::open(self.record).ok()?;
        Some((record.peer_id(), signed(&record, &addr)?.without_peer()?))
    }

    fn decode(bytes: &'a [u8]) -> Result<Self, protobuf::Error> {
        let mut offer = Self::default();
        for field in Reader::new(bytes) {
            match field? {
                (OFFER_RECORD, value) => offer.record = value.bytes()?,
                (OFFER_ADDR, value) => offer.addr = value.bytes()?,
                _ => {}
            }
        }
        Ok(offer)
    }
}

/// Returns the address of `record` with the IP, port and transport of `addr`. It can add a server name and a path.
pub(super) fn signed<'r>(record: &'r SignedPeerRecord, addr: &Multiaddr) -> Option<&'r Multiaddr> {
    let socket = addr.socket()?;
    record.addrs().iter().find(|signed| signed.socket() == Some(socket))
}

pub(crate) fn encode_request(protocol: Option<&ProtocolId>) -> Bytes {
    let mut request = Vec::new();
    if let Some(protocol) = protocol {
        Writer::new(&mut request).string(REQUEST_PROTOCOL, protocol.as_str());
    }
    request.into()
}

pub(crate) fn decode_request(request: &[u8]) -> Result<Option<ProtocolId>, Violation> {
    let mut protocol = None;
    for field in Reader::new(request) {
        if let (REQUEST_PROTOCOL, value) = field.map_err(|_| Violation)? {
            protocol = Some(value.string().map_err(|_| Violation)?);
        }
    }
    protocol.map(ProtocolId::new).transpose().map_err(|_| Violation)
}

/// Encodes as many of `offers` as the limits allow.
pub(crate) fn encode_response<'a>(offers: impl IntoIterator<Item = Offer<'a>>) -> Bytes {
    let mut response = Vec::new();
    for offer in offers.into_iter().take(MAX_RECORDS) {
        let mut encoded = Vec::new();
        let before = response.len();
        Writer::new(&mut encoded).bytes(OFFER_RECORD, offer.record).bytes(OFFER_ADDR, offer.addr);
        Writer::new(&mut response).bytes(RESPONSE_OFFER, &encoded);
        if response.len() > MAX_ANSWER_LEN {
            response.truncate(before);
        }
    }
    response.into()
}

pub(crate) fn decode_response(response: &[u8]) -> Result<Vec<Offer<'_>>, Violation> {
    let mut offers = Vec::new();
    for field in Reader::new(response) {
        let (RESPONSE_OFFER, value) = field.map_err(|_| Violation)? else { continue };
        let offer = value.bytes().and_then(Offer::decode).map_err(|_| Violation)?;
        if offers.len() == MAX_RECORDS || offer.record.len() > MAX_RECORD_LEN {
            return Err(Violation);
        }
        offers.push(offer);
    }
    Ok(offers)
}
