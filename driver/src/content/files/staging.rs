//! A hidden folder beside the destination, in which content grows until one rename completes it.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock},
};

use bytes::Bytes;
use septa_mesh::{
    content::Piece,
    folder::{EntryKind, Listing},
    hash::{ContentId, Kind, Layout, PIECE_SIZE},
};

use super::{access::Lock, body::Body, scan, tree::Tree, volume::Volume};
use crate::{
    content::error::{At, ContentError, Result},
    disk::directory,
};

const LOCK: &str = "lock";

pub(crate) struct Staging {
    volume: Volume,
    pub(crate) destination: PathBuf,
    /// The file or folder that is renamed.
    pub(crate) data: PathBuf,
    /// The pieces of a folder that came before its listing was complete: those of the listing, and the last one.
    early: Mutex<BTreeMap<u32, Bytes>>,
    tree: OnceLock<Result<Arc<Tree>>>,
    /// The files that hold verified bytes and reach into other pieces.
    begun: Mutex<BTreeSet<String>>,
    /// Keeps reads for peers apart from the rename: Windows cannot rename a folder while a file in it is open.
    renaming: RwLock<()>,
    lock: Mutex<Option<Lock>>,
}

impl Staging {
    pub(crate) fn open(volume: Volume, id: ContentId, path: &Path) -> Result<Self> {
        let destination = volume.files.absolute(path).at(path)?;
        match volume.files.symlink_metadata(&destination) {
            Ok(_) => return Err(ContentError::Exists(path.into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error).at(path),
        }
        let folder = destination.with_file_name(format!(".septa-{id:.32}.part"));
        if !volume.create_private_folder(&folder)? {
            // In /tmp, another user could plant the folder, and later swap verified bytes or redirect writes.
            if !volume.files.is_our_folder(&folder).at(&folder)? {
                return Err(io::Error::other("it is not a folder of this user; remove it")).at(&folder);
            }
        }
        let lock = Mutex::new(Some(volume.lock(&folder.join(LOCK))?));
        let (early, tree, begun, renaming) = Default::default();
        Ok(Self { volume, destination, data: folder.join("data"), early, tree, begun, renaming, lock })
    }

    /// Prepares for the first write.
    pub(crate) fn begin(&self, kind: Kind) -> Result<()> {
        if kind == Kind::File { self.volume.create(&self.data) } else { Ok(()) }
    }

    /// Writes a verified piece.
    pub(crate) fn write(&self, kind: Kind, piece: &Piece, bytes: &Bytes) -> Result<()> {
        let offset = piece.layout.offset(piece.number);
        if kind == Kind::File {
            return self.volume.write(&self.data, offset, bytes);
        }
        if self.tree.get().is_none() && !self.completes_listing(piece, bytes)? {
            return Ok(());
        }
        let tree = self.tree.get_or_init(|| self.begin_tree(piece)).clone()?;
        self.write_files(&tree, offset, bytes)
    }

    fn write_files(&self, tree: &Tree, offset: u64, bytes: &[u8]) -> Result<()> {
        tree.write(&self.volume, &self.data, offset, bytes, |entry| locked(&self.begun).contains(&entry.path))?;
        self.note_begun(tree, offset, bytes);
        Ok(())
    }

    fn note_begun(&self, tree: &Tree, offset: u64, bytes: &[u8]) {
        let parts =
            tree.listing.spans(offset..offset + bytes.len() as u64).filter(|span| span.entry.size > span.len as u64);
        locked(&self.begun).extend(parts.map(|span| span.entry.path.clone()));
    }

    fn completes_listing(&self, piece: &Piece, bytes: &Bytes) -> Result<bool> {
        let mut early = locked(&self.early);
        early.insert(piece.number, bytes.clone());
        let Some(first) = early.get(&0) else { return Ok(false) };
        Ok((0..Self::listing_pieces(piece.layout, first)?).all(|number| early.contains_key(&number)))
    }

    /// The number of pieces that the listing reaches into, given the first.
    pub(crate) fn listing_pieces(layout: Layout, first: &[u8]) -> Result<u32> {
        let pieces = Listing::peek_len(first).map_err(ContentError::Listing)?.div_ceil(PIECE_SIZE);
        Ok(u32::try_from(pieces).unwrap_or(u32::MAX).min(layout.pieces()))
    }

    /// Decodes the listing, and writes the pieces that came before `current`.
    fn begin_tree(&self, current: &Piece) -> Result<Arc<Tree>> {
        let early = locked(&self.early).clone();
        let tree = Tree::decode(&early.values().cloned().collect::<Vec<_>>().concat(), current.layout)?;
        tree.prune(&self.volume, &self.data, &self.data)?;
        for (&number, bytes) in early.iter().filter(|(number, _)| **number != current.number) {
            self.write_files(&tree, current.layout.offset(number), bytes)?;
        }
        Ok(Arc::new(tree))
    }

    /// Reads a piece that an earlier attempt has left.
    pub(crate) fn read(&self, kind: Kind, piece: &Piece) -> Result<Bytes> {
        let body = self.body(kind, &self.data)?;
        let bytes = body.read_piece(&self.volume.files, piece, &[])?;
        if let Body::Folder(_, tree) = body {
            self.note_begun(&tree, piece.layout.offset(piece.number), &bytes);
        }
        Ok(bytes)
    }

    /// Reads a piece of this attempt for a peer. The rename can happen at any time.
    pub(crate) fn serve(&self, kind: Kind, piece: &Piece, header: &[u8]) -> Result<Bytes> {
        if let Some(bytes) = locked(&self.early).get(&piece.number) {
            return Ok([header, bytes].concat().into());
        }
        let _reading = self.renaming.read();
        let read = |path| self.body(kind, path)?.read_piece(&self.volume.files, piece, header);
        read(&self.data).or_else(|error| read(&self.destination).map_err(|_| error))
    }

    fn body(&self, kind: Kind, path: &Path) -> Result<Body> {
        match (kind, self.tree.get()) {
            (Kind::File, _) => Ok(Body::File(path.into())),
            (Kind::Folder, Some(tree)) => Ok(Body::Folder(path.into(), tree.clone()?)),
            (Kind::Folder, None) => Err(io::ErrorKind::NotFound.into()).at(path),
        }
    }

    /// Gives the content its final name, after all pieces were written.
    pub(crate) fn finish(&self, kind: Kind, layout: Layout) -> Result<Body> {
        let Self { volume, destination, data, .. } = self;
        let body = self.body(kind, destination)?;
        if let Body::Folder(_, tree) = &body {
            tree.seal(volume, data)?;
            // macOS equates the Unicode forms of a name, and Windows has short aliases.
            let files =
                scan::entries(&volume.files, data)?.iter().filter(|entry| entry.kind != EntryKind::EmptyFolder).count();
            if files < tree.listing.files() {
                return Err(io::Error::other("a file was deleted, or two names are equal on this file system"))
                    .at(destination);
            }
        } else {
            volume.seal(data, layout.size())?;
        }
        let rename = |to| {
            let _renaming = self.renaming.write();
            volume.files.rename_new(data, to)
        };
        volume.change(destination, rename).map_err(|error| match error {
            ContentError::Io { path, error } if error.kind() == io::ErrorKind::AlreadyExists => {
                ContentError::Exists(path)
            }
            error => error,
        })?;
        self.release();
        // The content is in place, so an error would mislead. A drop box can be written but not opened.
        let _ = volume.sync_folder(directory(destination));
        Ok(body)
    }

    /// Unlocks the hidden folder, and deletes it unless it has something to resume.
    fn release(&self) {
        let lock = locked(&self.lock).take();
        if lock.is_some() && self.volume.remove(&self.data.with_file_name(LOCK)).is_ok() {
            drop(lock);
            let _ = self.volume.change(directory(&self.data), |folder| self.volume.files.remove_dir(folder));
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Staging {
    fn drop(&mut self) {
        self.release();
    }
}
