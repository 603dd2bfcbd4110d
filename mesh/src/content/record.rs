//! The description of one content in a store, as `docs/reference/file-formats.md` defines it.

use alloc::vec::Vec;

use bytes::BufMut;

use crate::{
    hash::{ContentId, Hash, HashList, Kind, Layout},
    take::Take,
};

/// Everything that a node needs to serve content again after a restart, without hashing it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record<'a> {
    /// Orders the last uses. It is a counter, because clocks jump. Its highest bit is not stored.
    pub used: u64,
    /// Whether the content was added on this node.
    pub is_own: bool,
    /// Whether the content is a file or a folder.
    pub kind: Kind,
    /// The number of files.
    pub files: u32,
    /// The path of the user's file or folder. Empty if the bytes are in the store.
    pub path: &'a [u8],
    /// The hashes of the pieces.
    pub list: HashList,
    /// The encoded [listing](crate::folder::Listing) of a folder with a path. It is not checked here.
    pub listing: &'a [u8],
}

impl<'a> Record<'a> {
    /// Encodes the start of a record, which can be overwritten in place.
    pub fn encode_use(used: u64) -> [u8; 8] {
        used.to_be_bytes()
    }

    /// Encodes the record.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Self::encode_use(self.used).to_vec();
        bytes.put_u8(self.is_own.into());
        bytes.put_u8((self.kind == Kind::Folder).into());
        bytes.put_u64(self.list.layout().size());
        bytes.put_u32(self.files);
        bytes.put_uint(self.path.len() as u64, 4);
        bytes.put_slice(self.path);
        bytes.put_slice(self.list.pieces().as_flattened());
        bytes.put_slice(self.listing);
        bytes
    }

    /// Decodes the record of `id`. Returns `None` if it is malformed, or its hashes do not fit the id.
    pub fn decode(id: ContentId, mut rest: &'a [u8]) -> Option<Self> {
        // Damage must not exhaust the counter.
        let used = rest.take_u64()? & (u64::MAX >> 1);
        let is_own = rest.take_u8()? != 0;
        let kind = *[Kind::File, Kind::Folder].get(usize::from(rest.take_u8()?))?;
        let layout = Layout::new(rest.take_u64()?)?;
        let files = rest.take_u32()?;
        let path_len = rest.take_u32()?;
        let path = rest.split_off(..path_len as usize)?;
        let hashes = rest.split_off(..(layout.pieces() as usize).checked_mul(size_of::<Hash>())?)?.as_chunks().0;
        let list = HashList::single(id, layout).or_else(|| HashList::new(kind, layout, hashes.to_vec()))?;
        (list.id() == id).then_some(Self { used, is_own, kind, files, path, list, listing: rest })
    }
}
