//! Converts between held content and its record in the store.

use std::{path::PathBuf, sync::Arc};

use septa_mesh::{
    content::Record,
    hash::{ContentId, Kind},
};

use super::{
    body::{Body, Held},
    system,
    tree::Tree,
};
use crate::content::info::Info;

/// Decides when content is evicted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Standing {
    /// See [`Record::used`].
    pub(crate) used: u64,
    /// Content that was added on this node is never evicted.
    pub(crate) is_own: bool,
}

pub(super) fn encode(held: &Held, Standing { used, is_own }: Standing) -> Vec<u8> {
    let path = held.body.user_path().map_or(&[][..], |path| path.as_os_str().as_encoded_bytes());
    let listing = if let Body::Folder(_, tree) = &held.body { &tree.head[..] } else { &[] };
    let kind = held.info.kind;
    let files = held.info.files as u32;
    Record { used, is_own, kind, files, path, list: held.list.clone(), listing }.encode()
}

/// Returns `None` for a damaged record. `data` is the store's file for the bytes.
pub(super) fn decode(id: ContentId, data: PathBuf, bytes: &[u8]) -> Option<(Held, Standing)> {
    let Record { used, is_own, kind, files, path, list, listing } = Record::decode(id, bytes)?;
    let body = match kind {
        _ if path.is_empty() => Body::Stored(data),
        Kind::File => Body::File(system::path_from_bytes(path)?),
        Kind::Folder => {
            Body::Folder(system::path_from_bytes(path)?, Arc::new(Tree::decode(listing, list.layout()).ok()?))
        }
    };
    let info = Info { kind, size: list.layout().size(), files: files as usize };
    Some((Held { list, info, body }, Standing { used, is_own }))
}
