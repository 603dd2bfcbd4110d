//! The state that a follower keeps of one key across restarts, as `docs/reference/file-formats.md` describes it.

use alloc::vec::Vec;

use bytes::Bytes;
use septa_core::{
    PeerId,
    protobuf::{Reader, Writer},
};

use super::{Head, RestoreError};

const MAGIC: &[u8] = b"septa-index\n";
const VERSION: u8 = 1;

const HEAD: u32 = 1;
const INDEX: u32 = 2;
const KEPT: u32 = 3;

/// A follower's state for one key. Cheap to clone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Saved {
    pub(super) head: Head,
    pub(super) index: Bytes,
    /// The records that the catalogue has accepted, also of earlier indexes. Usually the same bytes as `index`.
    pub(super) kept: Bytes,
}

impl Saved {
    /// The key. A later `Saved` of the same key replaces this one.
    pub fn key(&self) -> PeerId {
        self.head.key
    }

    /// Returns the content of a file.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = [MAGIC, &[VERSION]].concat();
        Writer::new(&mut out).bytes(HEAD, &self.head.encode()).bytes(INDEX, &self.index);
        if self.kept != self.index {
            Writer::new(&mut out).bytes(KEPT, &self.kept);
        }
        let checksum = blake3::hash(&out);
        out.extend(checksum.as_bytes());
        out
    }

    /// Reads the result of [`encode`](Self::encode) for the registry of `owner`.
    ///
    /// # Errors
    /// See [`RestoreError`].
    pub fn decode(owner: &PeerId, file: &Bytes) -> Result<Self, RestoreError> {
        if file.strip_prefix(MAGIC).and_then(<[u8]>::first) > Some(&VERSION) {
            return Err(RestoreError::Newer);
        }
        let is_valid = |saved: &Self| saved.head.names(&saved.index) && saved.head.is_signed_for(owner);
        Self::read(file).filter(is_valid).ok_or(RestoreError::Damaged)
    }

    fn read(file: &Bytes) -> Option<Self> {
        let (content, _) = file.split_last_chunk().filter(|(content, sum)| blake3::hash(content).as_bytes() == *sum)?;
        let fields = content.strip_prefix(MAGIC)?.strip_prefix(&[VERSION])?;
        let field = |wanted| Reader::new(fields).flatten().find(|(number, _)| *number == wanted)?.1.bytes().ok();
        let head = Head::decode(field(HEAD)?)?;
        let index = field(INDEX)?;
        Some(Self { head, index: file.slice_ref(index), kept: file.slice_ref(field(KEPT).unwrap_or(index)) })
    }
}
