//! The messages of peer exchange, as `docs/reference/wire.md` describes them.

use alloc::vec::Vec;

use bytes::Bytes;
use septa_core::{
    Multiaddr, PeerId, ProtocolId, SignedPeerRecord,
    machine::Violation,
    protobuf::{self, Reader, Writer},
    signed_envelope,
};

/// Maximum number of records in an answer. Bounds the signatures that one answer can make a node verify.
pub const MAX_RECORDS: usize = 16;
/// Maximum length of a signed record, in bytes. Stops one peer from filling the answers that name it.
pub const MAX_RECORD_LEN: usize = signed_envelope::MAX_LEN;
/// Maximum length of an answer, in bytes. Bounds the output that a short question can cause.
pub const MAX_ANSWER_LEN: usize = 64 * 1024;
/// Maximum length of a question, in bytes: a protocol name, and room for future fields.
pub(super) const MAX_QUESTION_LEN: usize = 1024;

const QUESTION_PROTOCOL: u32 = 1;
const ANSWER_OFFER: u32 = 1;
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
        let addr = Multiaddr::from_socket_addr(Multiaddr::from_bytes(self.addr).ok()?.socket_addr()?);
        let record = SignedPeerRecord::open(self.record).ok()?;
        is_signed(&record, &addr).then(|| (record.peer_id(), addr))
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

/// Whether `addr` is an IP and a port that `record` lists.
pub(super) fn is_signed(record: &SignedPeerRecord, addr: &Multiaddr) -> bool {
    addr.socket_addr().is_some_and(|addr| record.addrs().iter().any(|signed| signed.socket_addr() == Some(addr)))
}

pub(crate) fn encode_question(protocol: Option<&ProtocolId>) -> Bytes {
    let mut question = Vec::new();
    if let Some(protocol) = protocol {
        Writer::new(&mut question).string(QUESTION_PROTOCOL, protocol.as_str());
    }
    question.into()
}

pub(crate) fn decode_question(question: &[u8]) -> Result<Option<ProtocolId>, Violation> {
    let mut protocol = None;
    for field in Reader::new(question) {
        if let (QUESTION_PROTOCOL, value) = field.map_err(|_| Violation)? {
            protocol = Some(value.string().map_err(|_| Violation)?);
        }
    }
    protocol.map(ProtocolId::new).transpose().map_err(|_| Violation)
}

/// Encodes as many of `offers` as the limits allow.
pub(crate) fn encode_answer<'a>(offers: impl IntoIterator<Item = Offer<'a>>) -> Bytes {
    let mut answer = Vec::new();
    for offer in offers.into_iter().take(MAX_RECORDS) {
        let (mut encoded, before) = (Vec::new(), answer.len());
        Writer::new(&mut encoded).bytes(OFFER_RECORD, offer.record).bytes(OFFER_ADDR, offer.addr);
        Writer::new(&mut answer).bytes(ANSWER_OFFER, &encoded);
        if answer.len() > MAX_ANSWER_LEN {
            answer.truncate(before);
        }
    }
    answer.into()
}

pub(crate) fn decode_answer(answer: &[u8]) -> Result<Vec<Offer<'_>>, Violation> {
    let mut offers = Vec::new();
    for field in Reader::new(answer) {
        let (ANSWER_OFFER, value) = field.map_err(|_| Violation)? else { continue };
        let offer = value.bytes().and_then(Offer::decode).map_err(|_| Violation)?;
        if offers.len() == MAX_RECORDS || offer.record.len() > MAX_RECORD_LEN {
            return Err(Violation);
        }
        offers.push(offer);
    }
    Ok(offers)
}
