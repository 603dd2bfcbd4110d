//! Reads content, wherever its bytes are.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use septa_mesh::{
    content::Piece,
    folder::Listing,
    hash::{HashList, Kind, Layout},
};

use super::{access::Files, tree::Tree};
use crate::content::{
    error::{At, ContentError, Result},
    info::Info,
};

/// The place of content's bytes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Body {
    Memory(Bytes),
    /// One file of the store, also for a folder.
    Stored(PathBuf),
    /// A file of the user.
    File(PathBuf),
    /// A folder of the user, or the files of an offer.
    Folder(PathBuf, Arc<Tree>),
}

impl Body {
    /// Fills `buffer` with unverified bytes.
    pub(crate) fn read(&self, files: &Files, offset: u64, buffer: &mut [u8]) -> Result<()> {
        match self {
            Self::Memory(bytes) => {
                let part = usize::try_from(offset).ok().and_then(|offset| bytes.get(offset..)?.get(..buffer.len()));
                part.map(|part| buffer.copy_from_slice(part)).ok_or_else(|| self.changed())
            }
            Self::Stored(path) | Self::File(path) => files.read_at(path, offset, buffer).at(path),
            Self::Folder(root, tree) => tree.read(files, root, offset, buffer),
        }
    }

    /// Returns `header`, followed by the verified piece.
    pub(crate) fn read_piece(&self, files: &Files, piece: &Piece, header: &[u8]) -> Result<Bytes> {
        self.read_piece_with(files, piece, header, |len| vec![0; len])
    }

    /// Like [`read_piece`](Self::read_piece), into a buffer from `allocate`.
    pub(crate) fn read_piece_with(
        &self,
        files: &Files,
        piece: &Piece,
        header: &[u8],
        allocate: impl FnOnce(usize) -> Vec<u8>,
    ) -> Result<Bytes> {
        let mut buffer = allocate(header.len() + piece.layout.piece_len(piece.number));
        let (start, bytes) = buffer.split_at_mut(header.len());
        start.copy_from_slice(header);
        self.read(files, piece.layout.offset(piece.number), bytes)?;
        if piece.verify(bytes) { Ok(buffer.into()) } else { Err(self.changed()) }
    }

    /// The path, if the bytes are the user's.
    pub(crate) fn user_path(&self) -> Option<&Path> {
        match self {
            Self::File(path) | Self::Folder(path, _) => Some(path),
            Self::Memory(_) | Self::Stored(_) => None,
        }
    }

    pub(crate) fn changed(&self) -> ContentError {
        ContentError::Changed(match self {
            Self::Stored(path) | Self::File(path) | Self::Folder(path, _) => path.clone(),
            Self::Memory(_) => PathBuf::new(),
        })
    }

    fn read_tree(&self, files: &Files, layout: Layout) -> Result<Tree> {
        let mut start = vec![0; layout.piece_len(0)];
        self.read(files, 0, &mut start)?;
        let len = Listing::peek_len(&start).map_err(ContentError::Listing)?;
        start.resize(usize::try_from(layout.size()).map_or(len, |size| size.min(len)), 0);
        self.read(files, 0, &mut start)?;
        Tree::decode(&start, layout)
    }
}

/// Complete content.
pub(crate) struct Held {
    pub(crate) list: HashList,
    pub(crate) info: Info,
    pub(crate) body: Body,
}

impl Held {
    pub(crate) fn new(files: &Files, list: HashList, kind: Kind, body: Body) -> Result<Self> {
        let files = match (&body, kind) {
            (Body::Folder(_, tree), _) => tree.files().count(),
            (_, Kind::File) => 1,
            _ => body.read_tree(files, list.layout())?.files().count(),
        };
        Ok(Self { info: Info { kind, size: list.layout().size(), files }, list, body })
    }

    pub(crate) fn piece(&self, number: u32) -> Piece {
        let layout = self.list.layout();
        let hash = self.list.pieces()[number as usize];
        let is_folder = self.info.kind == Kind::Folder && layout.pieces() > 1;
        Piece { content: self.list.id(), layout, number, hash, is_folder }
    }

    pub(crate) fn is_stored(&self) -> bool {
        matches!(self.body, Body::Stored(_))
    }
}
