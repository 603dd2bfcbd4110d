//! A value with its key, and its protobuf message.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    protobuf::{Reader, Writer},
};

use super::Key;

const KEY: u32 = 1;
const VALUE: u32 = 2;
/// Set by the servers of go and js.
const TIME_RECEIVED: u32 = 5;
/// An extension of rust-libp2p.
const PUBLISHER: u32 = 666;
/// An extension of rust-libp2p: the remaining seconds as a `uint32`. 0 means no expiry.
const TTL: u32 = 777;

/// The copies of one put expire at most this far apart. The wire has whole seconds, and requests take time.
pub(super) const EXPIRY_SPREAD: Duration = Duration::from_secs(2);

/// A value of the DHT.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Record {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: Bytes,
    /// The peer that is said to have put it. Nothing proves that, and go and js name none.
    pub publisher: Option<PeerId>,
    /// The end of its lifetime, on the clock of this node.
    pub expires: Instant,
}

impl Record {
    /// Creates a record without a publisher.
    pub fn new(key: Key, value: impl Into<Bytes>, expires: Instant) -> Self {
        Self { key, value: value.into(), publisher: None, expires }
    }

    /// Whether the expiries show that this record was put after `other`. False if the age of either is unknown.
    pub(super) fn is_later_than(&self, other: &Self) -> bool {
        self.publisher.is_some()
            && other.publisher.is_some()
            && self.expires > other.expires.saturating_add(EXPIRY_SPREAD)
    }

    /// Decodes a record, which then lasts at most for `lifetime`. `None` if it is malformed.
    pub(crate) fn decode(bytes: &[u8], now: Instant, lifetime: Duration) -> Option<Self> {
        let mut key = [].as_slice();
        let mut value = [].as_slice();
        let mut publisher = None;
        let mut ttl = 0;
        let mut is_ttl_frozen = false;
        for field in Reader::new(bytes) {
            match field.ok()? {
                (KEY, field) => key = field.bytes().ok()?,
                (VALUE, field) => value = field.bytes().ok()?,
                (TIME_RECEIVED, field) => is_ttl_frozen = field.bytes().is_ok_and(|time| !time.is_empty()),
                (PUBLISHER, field) => publisher = PeerId::from_bytes(field.bytes().ok()?).ok(),
                (TTL, field) => ttl = field.uint64().ok()?,
                _ => {}
            }
        }

        let lifetime = if ttl == 0 { lifetime } else { lifetime.min(Duration::from_secs(ttl)) };
        Some(Self {
            key: Key::new(key).ok()?,
            // A copy, so that a short value does not keep a padded message in memory.
            value: Bytes::copy_from_slice(value),
            // go returns unknown fields as it has received them, so its ttl does not count down. Only the expiry of a
            // record with a publisher is taken for the time of its put, also after it has been passed on.
            publisher: publisher.filter(|_| !is_ttl_frozen),
            expires: now.saturating_add(lifetime),
        })
    }

    pub(crate) fn encode(&self, now: Instant) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes);
        writer.bytes(KEY, self.key.as_bytes()).bytes(VALUE, &self.value);
        if let Some(publisher) = &self.publisher {
            writer.bytes(PUBLISHER, publisher.as_bytes());
        }
        if let Ok(ttl) = u32::try_from(self.expires.saturating_duration_since(now).as_secs()) {
            writer.uint64(TTL, ttl.max(1).into());
        }
        bytes
    }
}
