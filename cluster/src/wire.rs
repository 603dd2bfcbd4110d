//! The fields of which all messages consist.
//!
//! A message begins with one byte for its part and one for its kind. Unknown parts, unknown kinds and bytes after the
//! last known field are ignored, because a rolling update mixes versions.

use alloc::vec::Vec;

use septa_core::{PeerId, machine::Violation, varint};

/// The first byte of a message about members.
pub(crate) const MEMBERS: u8 = 0;
/// The first byte of a message about the state.
pub(crate) const STATE: u8 = 1;
/// The first byte of a message about the cache.
pub(crate) const CACHE: u8 = 2;
/// The first byte of a message of a topic.
pub(crate) const TOPICS: u8 = 3;

/// Maximum length of a message: 1 MiB for a value, and 64 KiB for the rest. Each link can hold this much memory.
pub(crate) const MAX_MESSAGE_LEN: usize = (1024 + 64) * 1024;

/// Takes fields from the front of a message. A truncated or malformed field is a [`Violation`].
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn new(message: &'a [u8]) -> Self {
        Self(message)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], Violation> {
        let (field, rest) = self.0.split_first_chunk().ok_or(Violation)?;
        self.0 = rest;
        Ok(*field)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Violation> {
        self.array().map(u8::from_be_bytes)
    }

    /// Takes the byte that announces an optional field, if it is next.
    pub(crate) fn take_marker(&mut self, marker: u8) -> bool {
        self.0.first() == Some(&marker) && self.u8().is_ok()
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Violation> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, Violation> {
        self.array().map(u64::from_be_bytes)
    }

    /// Reads a length or a number of items, which must be at most `max`.
    pub(crate) fn count(&mut self, max: usize) -> Result<usize, Violation> {
        let (count, len) = varint::decode(self.0, max as u64).ok().flatten().ok_or(Violation)?;
        self.0 = self.0.get(len..).ok_or(Violation)?;
        usize::try_from(count).map_err(|_| Violation)
    }

    /// Reads at most `max` bytes that follow their length.
    pub(crate) fn bytes(&mut self, max: usize) -> Result<&'a [u8], Violation> {
        let len = self.count(max)?;
        let (field, rest) = self.0.split_at_checked(len).ok_or(Violation)?;
        self.0 = rest;
        Ok(field)
    }

    pub(crate) fn str(&mut self, max: usize) -> Result<&'a str, Violation> {
        str::from_utf8(self.bytes(max)?).map_err(|_| Violation)
    }

    pub(crate) fn peer(&mut self) -> Result<PeerId, Violation> {
        PeerId::from_bytes(self.bytes(MAX_MESSAGE_LEN)?).map_err(|_| Violation)
    }
}

/// Builds messages in a buffer that can be reused. Each method matches the [`Reader`]'s of the same name.
#[derive(Default, Debug)]
pub(crate) struct Writer(Vec<u8>);

impl Writer {
    /// Discards the previous message and begins a new one.
    pub(crate) fn begin(&mut self, part: u8, kind: u8) -> &mut Self {
        self.0.clear();
        self.array(&[part, kind])
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    pub(crate) fn array(&mut self, field: &[u8]) -> &mut Self {
        self.0.extend_from_slice(field);
        self
    }

    pub(crate) fn u8(&mut self, field: u8) -> &mut Self {
        self.array(&[field])
    }

    pub(crate) fn u32(&mut self, field: u32) -> &mut Self {
        self.array(&field.to_be_bytes())
    }

    pub(crate) fn u64(&mut self, field: u64) -> &mut Self {
        self.array(&field.to_be_bytes())
    }

    pub(crate) fn count(&mut self, count: usize) -> &mut Self {
        varint::encode_to(count as u64, &mut self.0);
        self
    }

    pub(crate) fn bytes(&mut self, field: &[u8]) -> &mut Self {
        self.count(field.len()).array(field)
    }

    pub(crate) fn str(&mut self, field: &str) -> &mut Self {
        self.bytes(field.as_bytes())
    }

    pub(crate) fn peer(&mut self, peer: &PeerId) -> &mut Self {
        self.bytes(peer.as_bytes())
    }
}
