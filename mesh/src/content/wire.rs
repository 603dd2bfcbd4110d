//! The messages of the content protocol, as `docs/reference/wire.md` describes them.

use alloc::vec::Vec;

use bytes::Bytes;
use septa_core::{
    Multiaddr, PeerId,
    machine::Violation,
    protobuf::{Reader, Writer},
};

use super::map::page_of;
pub use super::{blinding::Proof, map::Map};
use crate::hash::{ContentId, Layout, PIECE_SIZE};

/// Maximum number of peers that a response names. Bounds the dials that one response can cause.
pub const MAX_REFERRALS: usize = 16;
/// Content up to this size comes whole with the first response, which saves a round trip.
pub const MAX_WHOLE_SIZE: u64 = 64 * 1024;
/// Maximum length of a request, in bytes, with room for future fields.
#[doc(alias = "MAX_REQUEST_LEN")]
pub const MAX_QUESTION_LEN: usize = 256;
/// Maximum length of a response, in bytes: a piece and a header.
#[doc(alias = "MAX_RESPONSE_LEN")]
pub const MAX_ANSWER_LEN: usize = PIECE_SIZE + 4096;

const QUERY_CONTENT: u32 = 1;
const QUERY_PART: u32 = 2;
const QUERY_NUMBER: u32 = 3;
const QUERY_WANTS_PEERS: u32 = 4;
const QUERY_INSISTS: u32 = 5;
const QUERY_PROOF: u32 = 6;
const HEADER_STATUS: u32 = 1;
const HEADER_SIZE: u32 = 2;
const HEADER_MAP: u32 = 3;
const HEADER_PEER: u32 = 4;
const HEADER_PROOF: u32 = 5;
const PEER_ID: u32 = 1;
const PEER_ADDR: u32 = 2;

/// The subject of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Part {
    /// The size, and the pieces held of this page. For page 0, small content comes whole.
    Have(u32),
    /// The top list.
    Top,
    /// The hashes of this page.
    Hashes(u32),
    /// This piece.
    Piece(u32),
}

impl Part {
    /// The page whose map comes with the response.
    pub fn page(self) -> u32 {
        match self {
            Self::Top => 0,
            Self::Have(page) | Self::Hashes(page) => page,
            Self::Piece(piece) => page_of(piece),
        }
    }
}

/// A request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Query {
    /// The id of the content, or with a `proof` the hash of that id.
    pub content: ContentId,
    /// The wanted part.
    pub part: Part,
    /// Whether the response should name other peers.
    pub wants_peers: bool,
    /// Whether the requester gets nothing from other peers, and would rather wait than be sent to them.
    pub insists: bool,
    /// Makes the request blinded, for a peer that may not know the id.
    pub proof: Option<Proof>,
}

impl Query {
    /// Encodes the request.
    pub fn encode(&self) -> Bytes {
        let (part, number) = match self.part {
            Part::Have(page) => (0, page),
            Part::Top => (1, 0),
            Part::Hashes(page) => (2, page),
            Part::Piece(piece) => (3, piece),
        };
        let mut out = Vec::with_capacity(48);
        let mut writer = Writer::new(&mut out);
        writer
            .bytes(QUERY_CONTENT, self.content.as_bytes())
            .uint64(QUERY_PART, part)
            .uint64(QUERY_NUMBER, number.into())
            .uint64(QUERY_WANTS_PEERS, self.wants_peers.into())
            .uint64(QUERY_INSISTS, self.insists.into());
        if let Some(proof) = &self.proof {
            writer.bytes(QUERY_PROOF, proof.as_bytes());
        }
        out.into()
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// The request is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, Violation> {
        Self::parse(bytes).ok_or(Violation)
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let mut content = None;
        let mut part = 0;
        let mut number = 0;
        let mut wants_peers = false;
        let mut insists = false;
        let mut proof = None;

        for field in Reader::new(bytes) {
            match field.ok()? {
                (QUERY_CONTENT, value) => content = Some(ContentId::from_bytes(value.bytes().ok()?.try_into().ok()?)),
                (QUERY_PART, value) => part = usize::try_from(value.uint64().ok()?).ok()?,
                (QUERY_NUMBER, value) => number = u32::try_from(value.uint64().ok()?).ok()?,
                (QUERY_WANTS_PEERS, value) => wants_peers = value.uint64().ok()? != 0,
                (QUERY_INSISTS, value) => insists = value.uint64().ok()? != 0,
                (QUERY_PROOF, value) => proof = Some(Proof::from_slice(value.bytes().ok()?)?),
                _ => {}
            }
        }

        let part = *[Part::Have(number), Part::Top, Part::Hashes(number), Part::Piece(number)].get(part)?;
        Some(Self { content: content?, part, wants_peers, insists, proof })
    }
}

/// The kind of a response.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Status {
    /// The peer neither holds nor fetches the content.
    #[default]
    Gone = 0,
    /// The hashes or the piece follow the header.
    Data = 1,
    /// There is only the header: the request was [`Part::Have`], or the peer does not have the part yet.
    NoData = 2,
    /// The peer has the part, but no room for the request.
    Busy = 3,
}

/// The start of a response.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Header {
    /// The kind of the response.
    pub status: Status,
    /// The size. A peer states it only once it has verified the last piece.
    pub layout: Option<Layout>,
    /// The pieces held of the [page](Part::page) in request. `None` if the peer has all of the content.
    pub map: Option<Map>,
    /// Peers that hold or fetch the content, each with a TCP address.
    pub peers: Vec<(PeerId, Multiaddr)>,
    /// Set in the response to a blinded request. Without it, that response counts as [`Status::Gone`].
    pub proof: Option<Proof>,
}

impl Header {
    /// Encodes the header. The data, if any, is appended to the result.
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = Vec::new();
        let mut writer = Writer::new(&mut fields);
        writer.uint64(HEADER_STATUS, self.status as u64);
        if let Some(layout) = self.layout {
            writer.uint64(HEADER_SIZE, layout.size());
        }
        if let Some(map) = &self.map {
            writer.bytes(HEADER_MAP, &map.encode());
        }
        for (peer, addr) in &self.peers {
            let mut entry = Vec::new();
            Writer::new(&mut entry).bytes(PEER_ID, peer.as_bytes()).bytes(PEER_ADDR, addr.as_bytes());
            writer.bytes(HEADER_PEER, &entry);
        }
        if let Some(proof) = &self.proof {
            writer.bytes(HEADER_PROOF, proof.as_bytes());
        }
        [u16::try_from(fields.len()).unwrap_or(u16::MAX).to_be_bytes().as_slice(), &fields].concat()
    }

    /// Splits a response into its header and its data.
    ///
    /// # Errors
    /// The header is malformed or exceeds a limit.
    pub fn decode(response: &[u8]) -> Result<(Self, &[u8]), Violation> {
        let (len, rest) = response.split_first_chunk().ok_or(Violation)?;
        let (fields, data) = rest.split_at_checked(u16::from_be_bytes(*len).into()).ok_or(Violation)?;
        Ok((Self::parse(fields).ok_or(Violation)?, data))
    }

    fn parse(fields: &[u8]) -> Option<Self> {
        let mut header = Self::default();
        for field in Reader::new(fields) {
            match field.ok()? {
                (HEADER_STATUS, value) => {
                    let known = [Status::Gone, Status::Data, Status::NoData, Status::Busy];
                    header.status = *known.get(usize::try_from(value.uint64().ok()?).ok()?)?;
                }
                (HEADER_SIZE, value) => header.layout = Some(Layout::new(value.uint64().ok()?)?),
                (HEADER_MAP, value) => header.map = Some(Map::decode(value.bytes().ok()?)?),
                (HEADER_PEER, _) if header.peers.len() == MAX_REFERRALS => return None,
                (HEADER_PEER, value) => header.peers.extend(parse_peer(value.bytes().ok()?)),
                (HEADER_PROOF, value) => header.proof = Some(Proof::from_slice(value.bytes().ok()?)?),
                _ => {}
            }
        }
        Some(header)
    }
}

/// A failure is no violation: the sender may support a transport that this node does not.
fn parse_peer(entry: &[u8]) -> Option<(PeerId, Multiaddr)> {
    let mut peer = None;
    let mut addr = None;
    for field in Reader::new(entry) {
        match field.ok()? {
            (PEER_ID, value) => peer = PeerId::from_bytes(value.bytes().ok()?).ok(),
            (PEER_ADDR, value) => addr = Multiaddr::from_bytes(value.bytes().ok()?).ok()?.socket(),
            _ => {}
        }
    }
    peer.zip(addr.map(|(transport, addr)| transport.at(addr)))
}
