//! The file that describes one content of a store. docs/files.md has the format.

use std::{path::PathBuf, sync::Arc};

use bytes::{Buf, BufMut};
use septa_mesh::hash::{ContentId, Hash, HashList, Kind, Layout};

use super::{
    body::{Body, Held},
    system,
    tree::Tree,
};
use crate::content::info::Info;

/// Decides when content is evicted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Standing {
    /// Orders the last uses. It is a counter, because clocks jump.
    pub(crate) used: u64,
    /// Content that was added on this node is never evicted.
    pub(crate) is_own: bool,
}

/// The start of a record, which is overwritten in place.
pub(super) fn encode_use(used: u64) -> [u8; 8] {
    used.to_be_bytes()
}

pub(super) fn encode(held: &Held, standing: Standing) -> Vec<u8> {
    let path = held.body.user_path().map_or(&[][..], |path| path.as_os_str().as_encoded_bytes());
    let mut bytes = encode_use(standing.used).to_vec();
    bytes.put_u8(standing.is_own.into());
    bytes.put_u8((held.info.kind == Kind::Folder).into());
    bytes.put_u64(held.info.size);
    bytes.put_uint(held.info.files as u64, 4);
    bytes.put_uint(path.len() as u64, 4);
    bytes.put_slice(path);
    bytes.put_slice(held.list.pieces().as_flattened());
    if let Body::Folder(_, tree) = &held.body {
        bytes.put_slice(&tree.encoded);
    }
    bytes
}

/// Returns `None` for a damaged record. `data` is the store's file for the bytes.
pub(super) fn decode(id: ContentId, data: PathBuf, mut rest: &[u8]) -> Option<(Held, Standing)> {
    // Damage must not exhaust the counter.
    let used = rest.try_get_u64().ok()? & (u64::MAX >> 1);
    let standing = Standing { used, is_own: rest.try_get_u8().ok()? != 0 };
    let kind = *[Kind::File, Kind::Folder].get(usize::from(rest.try_get_u8().ok()?))?;
    let layout = Layout::new(rest.try_get_u64().ok()?)?;
    let (files, path_len) = (rest.try_get_u32().ok()? as usize, rest.try_get_u32().ok()? as usize);
    let path = system::path_from_bytes(rest.split_off(..path_len)?)?;
    let hashes = rest.split_off(..layout.pieces() as usize * size_of::<Hash>())?.as_chunks().0;
    let list = HashList::single(id, layout).or_else(|| HashList::new(kind, layout, hashes.to_vec()))?;
    let body = match kind {
        _ if path_len == 0 => Body::Stored(data),
        Kind::File => Body::File(path),
        Kind::Folder => Body::Folder(path, Arc::new(Tree::decode(rest, layout).ok()?)),
    };
    (list.id() == id).then_some((Held { list, info: Info { kind, size: layout.size(), files }, body }, standing))
}
