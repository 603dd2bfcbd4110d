//! The protobuf messages of libp2p's `kad-dht` specification.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId,
    machine::Violation,
    node::Scope,
    protobuf::{self, Reader, Writer},
};

use super::{Contact, Key, Record, contact::reaches};

/// Maximum number of bytes that are read of a message, unless long values need more. Bounds the memory of a stream.
pub(crate) const MAX_RECEIVED_LEN: usize = 256 * 1024;
/// Maximum length of a sent message without a record.
pub(crate) const MAX_SENT_LEN: usize = 15 * 1024;
/// Maximum length of a message that rust-libp2p reads by default.
pub(crate) const RUST_PACKET_LEN: usize = 16 * 1024;
/// Room for a peer's id and a few addresses. Beside a record, fewer peers are named rather than shorter ones.
const MIN_PEER_LEN: usize = 256;
/// Maximum number of closer peers read from a message. Bounds the work for a response with thousands.
pub(crate) const MAX_CLOSER: usize = 40;
/// Maximum number of providers read from a message, or found by a search. Stops a liar from filling the address book.
pub(crate) const MAX_PROVIDERS: usize = 100;
/// Maximum length of a peer's entry, as in go-libp2p. A longer one is skipped.
const MAX_PEER_LEN: usize = 8 * 1024;
/// Upper bound for the tag and the length of a field.
const FIELD_OVERHEAD: usize = 3;

const TYPE: u32 = 1;
const KEY: u32 = 2;
const RECORD: u32 = 3;
const CLOSER: u32 = 8;
const PROVIDER: u32 = 9;
const PEER_ID: u32 = 1;
const PEER_ADDR: u32 = 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    PutValue = 0,
    GetValue = 1,
    AddProvider = 2,
    GetProviders = 3,
    FindNode = 4,
    Ping = 5,
    /// Any other number, as a later version of the protocol could send.
    Unknown = 6,
}

impl Kind {
    pub(crate) const ALL: [Self; 6] =
        [Self::PutValue, Self::GetValue, Self::AddProvider, Self::GetProviders, Self::FindNode, Self::Ping];
}

/// A request or a response.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Message<'a> {
    pub(crate) kind: Kind,
    pub(crate) key: &'a [u8],
    /// Still encoded, because a node without values has no use for it.
    pub(crate) record: Option<&'a [u8]>,
    pub(crate) closer: Vec<Contact>,
    pub(crate) providers: Vec<Contact>,
    /// Whether the limit has cut a field off. Providers come last, so a response only loses some of them.
    pub(crate) is_truncated: bool,
}

impl Message<'_> {
    /// The record, if it is well-formed and belongs to `key`.
    pub(super) fn record_of(&self, key: &Key, now: Instant, lifetime: Duration) -> Option<Record> {
        Record::decode(self.record?, now, lifetime).filter(|record| record.key == *key)
    }
}

/// Works like [`decode_up_to`] with the default limit.
#[cfg(any(test, feature = "adversary"))]
pub(crate) fn decode(bytes: &[u8], scope: Scope) -> Result<Message<'_>, Violation> {
    decode_up_to(bytes, scope, MAX_RECEIVED_LEN)
}

/// Decodes a message from a peer of `scope`, of which at most `limit` bytes were read.
///
/// Invalid peers and addresses are skipped: an honest server passes on what others have told it.
pub(super) fn decode_up_to(bytes: &[u8], scope: Scope, limit: usize) -> Result<Message<'_>, Violation> {
    let mut kind = 0;
    let mut key = [].as_slice();
    let mut record = None;
    let mut closer = Vec::new();
    let mut providers = Vec::new();
    let mut without_tcp = Vec::new();
    let mut others = Vec::new();
    let read = Reader::new(bytes).try_for_each(|field| {
        match field? {
            (TYPE, value) => kind = value.uint64()?,
            (KEY, value) => key = value.bytes()?,
            (RECORD, value) => record = value.bytes().ok(),
            (CLOSER, value) if closer.len() < MAX_CLOSER => closer.push(value.bytes()?),
            // Of a popular key, the providers that can be dialed may come after a hundred that cannot.
            (PROVIDER, value) if providers.len() < MAX_PROVIDERS => match decode_peer(value.bytes()?, scope) {
                Some(provider) if provider.has_ip(Default::default()) => providers.push(provider),
                Some(provider) if provider.addrs.iter().any(super::contact::has_ip) => {
                    without_tcp.extend((without_tcp.len() < MAX_PROVIDERS).then_some(provider));
                }
                provider => others.extend(provider.filter(|_| others.len() < MAX_PROVIDERS)),
            },
            _ => {}
        }
        Ok(())
    });
    let is_truncated = read.is_err() && bytes.len() == limit;
    read.or_else(|_: protobuf::Error| is_truncated.then_some(()).ok_or(Violation))?;

    let kind = Kind::ALL.into_iter().find(|known| *known as u64 == kind).unwrap_or(Kind::Unknown);
    let closer = closer.into_iter().filter_map(|entry| decode_peer(entry, scope)).collect();
    providers.extend(without_tcp.into_iter().chain(others));
    providers.truncate(MAX_PROVIDERS);
    Ok(Message { kind, key, record, closer, providers, is_truncated })
}

fn decode_peer(entry: &[u8], scope: Scope) -> Option<Contact> {
    if entry.len() > MAX_PEER_LEN {
        return None;
    }

    let mut id = None;
    let mut addrs = Vec::new();
    for field in Reader::new(entry) {
        match field.ok()? {
            (PEER_ID, value) => id = PeerId::from_bytes(value.bytes().ok()?).ok(),
            (PEER_ADDR, value) => addrs.extend(Multiaddr::from_bytes(value.bytes().ok()?)),
            _ => {}
        }
    }
    Some(Contact::new(id?, addrs, scope))
}

/// Encodes a message without peers.
pub(crate) fn encode_bare(kind: Kind, key: &[u8]) -> Bytes {
    encode(kind, key, &[], &[], Scope::Global)
}

/// Encodes a `PUT_VALUE`, or its echo. The type is 0 and left out, so that an echo is never longer than its request.
pub(crate) fn encode_put(key: &[u8], record: &[u8]) -> Bytes {
    let mut message = Vec::new();
    Writer::new(&mut message).bytes(KEY, key).bytes(RECORD, record);
    message.into()
}

/// Encodes the response to a `GET_VALUE`. If rust-libp2p can read the record, the farthest peers make room for it.
pub(crate) fn encode_value(record: &[u8], closer: &[&Contact], scope: Scope) -> Bytes {
    let mut message = Vec::new();
    Writer::new(&mut message).uint64(TYPE, Kind::GetValue as u64).bytes(RECORD, record);
    let room = RUST_PACKET_LEN.checked_sub(message.len()).unwrap_or(MAX_SENT_LEN);
    append_peers(message, room, closer.get(..room / MIN_PEER_LEN).unwrap_or(closer), &[], scope)
}

/// Encodes a message to a peer of `scope`.
pub(crate) fn encode(kind: Kind, key: &[u8], closer: &[&Contact], providers: &[&Contact], scope: Scope) -> Bytes {
    let mut message = Vec::new();
    Writer::new(&mut message).uint64(TYPE, kind as u64);
    if !key.is_empty() {
        Writer::new(&mut message).bytes(KEY, key);
    }
    let room = MAX_SENT_LEN.saturating_sub(message.len());
    append_peers(message, room, closer, providers, scope)
}

/// Each contact gets an equal share of `room`, so that one with long addresses displaces no other.
fn append_peers(mut message: Vec<u8>, room: usize, closer: &[&Contact], providers: &[&Contact], scope: Scope) -> Bytes {
    let mut entry = Vec::new();
    let share = room.checked_div(closer.len().saturating_add(providers.len()));
    let max_len = share.unwrap_or(0).saturating_sub(FIELD_OVERHEAD);
    for (field, contacts) in [(CLOSER, closer), (PROVIDER, providers)] {
        for contact in contacts {
            entry.clear();
            Writer::new(&mut entry).bytes(PEER_ID, contact.id.as_bytes());
            for addr in contact.addrs.iter().filter(|addr| reaches(addr, scope)) {
                let before = entry.len();
                Writer::new(&mut entry).bytes(PEER_ADDR, addr.as_bytes());
                if entry.len() > max_len {
                    entry.truncate(before);
                }
            }
            Writer::new(&mut message).bytes(field, &entry);
        }
    }
    message.into()
}
