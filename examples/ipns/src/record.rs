//! Verifies and ranks IPNS records.

use std::{cmp::Ordering, time::SystemTime};

use prost::Message;
use septa::{PeerId, PublicKey};
use serde::Deserialize;

/// The specification's limit.
const MAX_LEN: usize = 10 * 1024;
/// The only type of validity: the record is valid until a time.
const END_OF_LIFE: u64 = 0;

/// A record. Fields 1 to 6 are of version 1, and the signature does not cover them.
#[derive(Message)]
struct Entry {
    #[prost(bytes, tag = 1)]
    value: Vec<u8>,
    #[prost(bytes, tag = 2)]
    old_signature: Vec<u8>,
    #[prost(uint64, tag = 3)]
    validity_type: u64,
    #[prost(bytes, tag = 4)]
    validity: Vec<u8>,
    #[prost(uint64, tag = 5)]
    sequence: u64,
    #[prost(uint64, tag = 6)]
    ttl: u64,
    #[prost(bytes, tag = 7)]
    public_key: Vec<u8>,
    #[prost(bytes, tag = 8)]
    signature: Vec<u8>,
    #[prost(bytes, tag = 9)]
    data: Vec<u8>,
}

/// The signed part of a record, in CBOR.
#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Data<'a> {
    value: &'a [u8],
    validity_type: u64,
    validity: &'a [u8],
    sequence: u64,
    #[serde(rename = "TTL")]
    ttl: u64,
}

/// Returns the time at which a record expires, if the key of `name` has signed it.
pub(crate) fn verify(name: &[u8], record: &[u8]) -> Option<SystemTime> {
    if record.len() > MAX_LEN {
        return None;
    }
    let entry = Entry::decode(record).ok()?;
    let key = entry.key_of(PeerId::from_bytes(name).ok()?)?;
    key.verify(&[b"ipns-signature:", &entry.data[..]].concat(), &entry.signature).ok()?;

    // Kubo rejects a record whose versions differ, so a stranger could otherwise replace a good record by a useless one.
    let data = entry.signed_data()?;
    if entry.old_data().is_some_and(|old| old != data) {
        return None;
    }
    data.expiry()
}

/// Prefers the higher sequence number, and then the later expiry.
pub(crate) fn compare(first: &[u8], second: &[u8]) -> Ordering {
    rank(first).cmp(&rank(second))
}

fn rank(record: &[u8]) -> Option<(u64, SystemTime)> {
    let entry = Entry::decode(record).ok()?;
    let data = entry.signed_data()?;
    Some((data.sequence, data.expiry()?))
}

impl Entry {
    fn key_of(&self, name: PeerId) -> Option<PublicKey> {
        if self.public_key.is_empty() {
            return name.public_key();
        }
        PublicKey::from_protobuf(&self.public_key).ok().filter(|key| key.peer_id() == name)
    }

    fn signed_data(&self) -> Option<Data<'_>> {
        cbor4ii::serde::from_slice(&self.data).ok()
    }

    fn old_data(&self) -> Option<Data<'_>> {
        if self.value.is_empty() && self.old_signature.is_empty() {
            return None;
        }
        Some(Data {
            value: &self.value,
            validity_type: self.validity_type,
            validity: &self.validity,
            sequence: self.sequence,
            ttl: self.ttl,
        })
    }
}

impl Data<'_> {
    fn expiry(&self) -> Option<SystemTime> {
        if self.validity_type != END_OF_LIFE {
            return None;
        }
        humantime::parse_rfc3339(str::from_utf8(self.validity).ok()?).ok()
    }
}
