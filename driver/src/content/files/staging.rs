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
    folder::{Listing, ListingError},
    hash::{ContentId, Kind, Layout, PIECE_SIZE},
};

use super::{
    access::Lock,
    body::Body,
    names::{native, staged_paths},
    restore::Restoring,
    scan::Selection,
    tree::Tree,
    volume::Volume,
};
use crate::{
    content::error::{At, ContentError, Result},
    disk::{directory, where_possible},
};

const LOCK: &str = "lock";
/// Holds the name of an offer's destination, by which a later offer of changed files finds the folder.
const NAME: &str = "name";
/// Holes of so many bytes are worth a look at every piece before it is fetched.
const MIN_SKIPPED_HOLES: u64 = 4 * PIECE_SIZE as u64;

pub(crate) struct Staging {
    volume: Volume,
    /// For several offered paths that go into a folder, a path in that folder.
    pub(crate) destination: PathBuf,
    restoring: Option<Arc<Restoring>>,
    /// The file or folder that is renamed.
    pub(crate) data: PathBuf,
    /// The pieces of a folder that came before its listing was complete: those of the listing, and the last one.
    early: Mutex<BTreeMap<u32, Bytes>>,
    tree: OnceLock<Result<Arc<Tree>>>,
    /// The files that hold verified bytes and reach into other pieces.
    begun: Mutex<BTreeSet<u64>>,
    /// Keeps reads for peers apart from the rename: Windows cannot rename a folder while a file in it is open.
    renaming: RwLock<()>,
    lock: Mutex<Option<Lock>>,
}

impl Staging {
    pub(crate) fn open(volume: Volume, id: ContentId, path: &Path, restoring: Option<Arc<Restoring>>) -> Result<Self> {
        let path = &match restoring.as_deref() {
            Some(Restoring { manifest, is_inside: true, .. }) if manifest.name().is_empty() => {
                path.join(".septa-paths")
            }
            Some(Restoring { manifest, is_inside: true, .. }) => path.join(native(manifest.name())),
            _ => path.to_owned(),
        };

        let destination = volume.files.absolute(path).at(path)?;
        match volume.files.symlink_metadata(&destination) {
            Ok(_) => return Err(ContentError::Exists(path.into())),
            // A name that the file system refuses is replaced at the end.
            Err(error)
                if error.kind() == io::ErrorKind::NotFound || restoring.as_ref().is_some_and(|it| it.is_inside) => {}
            Err(error) => return Err(error).at(path),
        }

        let name = destination.file_name().unwrap_or_default().as_encoded_bytes();
        let hidden = |id: ContentId| destination.with_file_name(format!(".septa-{id:.32}.part"));
        let earlier = || Self::find_earlier(&volume, directory(&destination), name);
        let (folder, lock) = match (restoring.is_some() && !volume.files.exists(&hidden(id))).then(earlier).flatten() {
            Some(earlier) => earlier,
            None => match Self::claim(&volume, hidden(id)) {
                // Another receiver saves the same offer here under another name.
                Err(ContentError::InUse(folder)) if restoring.is_some() && !Self::is_for(&volume, &folder, name) => {
                    Self::claim(&volume, hidden(ContentId::of(&[id.as_bytes(), name].concat())))?
                }
                result => result?,
            },
        };

        let name = restoring.as_ref().map(|_| name.to_vec());
        let data = folder.join("data");
        let lock = Mutex::new(Some(lock));
        let staging = Self {
            volume,
            destination,
            restoring,
            data,
            early: Mutex::default(),
            tree: OnceLock::default(),
            begun: Mutex::default(),
            renaming: RwLock::default(),
            lock,
        };
        name.map_or(Ok(()), |name| staging.volume.write_first(&folder.join(NAME), &name)).map(|()| staging)
    }

    /// Creates a hidden folder if necessary, and locks it.
    fn claim(volume: &Volume, folder: PathBuf) -> Result<(PathBuf, Lock)> {
        // In /tmp, another user could plant the folder, and later swap verified bytes or redirect writes.
        if !volume.create_private_folder(&folder)? && !volume.files.is_our_folder(&folder).at(&folder)? {
            return Err(io::Error::other("it is not a folder of this user; remove it")).at(&folder);
        }
        volume.lock(&folder.join(LOCK)).map(|lock| (folder, lock))
    }

    fn is_for(volume: &Volume, folder: &Path, name: &[u8]) -> bool {
        volume.files.read(&folder.join(NAME), name.len() as u64).is_ok_and(|found| found == name)
    }

    /// Finds and locks the hidden folder of an earlier offer for this name. Its unchanged files pass their checks.
    fn find_earlier(volume: &Volume, parent: &Path, name: &[u8]) -> Option<(PathBuf, Lock)> {
        let names = volume.files.children(parent).ok()?.filter_map(|child| child.ok()?.name.into_string().ok());
        names.filter(|it| it.starts_with(".septa-") && it.ends_with(".part")).find_map(|folder| {
            let folder = parent.join(folder);
            let fits = volume.files.is_our_folder(&folder).ok()? && Self::is_for(volume, &folder, name);
            if !fits {
                return None;
            }
            let lock = volume.lock(&folder.join(LOCK)).ok()?;
            Some((folder, lock))
        })
    }

    /// The bytes of the content that need no space on the disk.
    pub(crate) fn holes(&self) -> u64 {
        self.restoring.as_ref().map_or(0, |restoring| restoring.holes())
    }

    /// Whether checks will find pieces of zeros in the holes of files, which then need not be fetched.
    pub(crate) fn skips_holes(&self) -> bool {
        self.holes() >= MIN_SKIPPED_HOLES
    }

    /// Whether the bytes go into one file as they are.
    fn is_flat(&self, kind: Kind) -> bool {
        kind == Kind::File && self.restoring.is_none()
    }

    /// Prepares for the first write.
    pub(crate) fn begin(&self, kind: Kind) -> Result<()> {
        if self.is_flat(kind) { self.volume.create(&self.data) } else { Ok(()) }
    }

    /// Writes a verified piece.
    pub(crate) fn write(&self, kind: Kind, piece: &Piece, bytes: &Bytes) -> Result<()> {
        let offset = piece.layout.offset(piece.number);
        if self.is_flat(kind) {
            return self.volume.write(&self.data, offset, bytes);
        }
        if kind == Kind::Folder && self.tree.get().is_none() && !self.completes_listing(piece, bytes)? {
            return Ok(());
        }
        let tree = self.tree.get_or_init(|| self.begin_tree(kind, piece)).clone()?;
        self.write_files(&tree, offset, bytes)
    }

    fn write_files(&self, tree: &Tree, offset: u64, bytes: &[u8]) -> Result<()> {
        tree.write(&self.volume, &self.data, offset, bytes, |member| locked(&self.begun).contains(&member.key()))?;
        self.note_begun(tree, offset, bytes);
        Ok(())
    }

    fn note_begun(&self, tree: &Tree, offset: u64, bytes: &[u8]) {
        let parts = tree.spans(offset..offset + bytes.len() as u64).filter(|span| span.member.size > span.len as u64);
        locked(&self.begun).extend(parts.map(|span| span.member.key()));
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
    fn begin_tree(&self, kind: Kind, current: &Piece) -> Result<Arc<Tree>> {
        let early = locked(&self.early).clone();
        let mut start = early.values().cloned().collect::<Vec<_>>().concat();
        let tree = if let Some(Restoring { manifest, .. }) = self.restoring.as_deref() {
            // The manifest says all that the listing does.
            let len = if kind == Kind::Folder { Listing::peek_len(&start).map_err(ContentError::Listing)? } else { 0 };
            if len > start.len() {
                return Err(ContentError::Listing(ListingError::Malformed));
            }
            start.truncate(len);
            Tree::of_manifest(start, manifest, staged_paths(manifest), true).fitting(current.layout)?
        } else {
            Tree::decode(&start, current.layout)?
        };
        tree.prepare(&self.volume, &self.data)?;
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
        match self.tree.get() {
            _ if self.is_flat(kind) => Ok(Body::File(path.into())),
            Some(tree) => Ok(Body::Folder(path.into(), tree.clone()?)),
            None => Err(io::ErrorKind::NotFound.into()).at(path),
        }
    }

    /// Gives the content its final name, after all pieces were written.
    pub(crate) fn finish(&self, kind: Kind, layout: Layout) -> Result<Body> {
        let Self { volume, destination, data, .. } = self;
        let body = match (self.body(kind, destination)?, self.restoring.as_deref()) {
            (Body::Folder(root, tree), Some(restoring)) => {
                tree.seal(volume, data)?;
                let _renaming = self.renaming.write();
                let paths = restoring.finish(data, destination)?;
                Body::Folder(root, Arc::new(Tree::of_manifest(tree.head.clone(), &restoring.manifest, paths, false)))
            }
            (body, _) => self.rename(&body, layout).map(|()| body)?,
        };
        self.release();
        self.sync_name().map(|()| body)
    }

    /// A failure is never `DiskFull`, after which a caller would free space and try again.
    fn sync_name(&self) -> Result<()> {
        let sync = |folder| where_possible(self.volume.files.sync_folder(folder));
        self.volume.change(directory(&self.destination), sync).or_else(|error| {
            let text = format!("it is in place, but a power loss could still take it: {error}");
            Err(io::Error::other(text)).at(&self.destination)
        })
    }

    fn rename(&self, body: &Body, layout: Layout) -> Result<()> {
        let Self { volume, destination, data, .. } = self;
        if let Body::Folder(_, tree) = body {
            tree.seal(volume, data)?;
            // macOS equates the Unicode forms of a name, and Windows has short aliases.
            if Selection::of(data).scan(&volume.files)?.0.stamps.len() < tree.files().count() {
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
        })
    }

    /// Unlocks the hidden folder, and deletes it unless it has something to resume.
    fn release(&self) {
        let lock = locked(&self.lock).take();
        let name = self.data.with_file_name(NAME);
        if lock.is_some() && self.volume.files.exists(&name) && !self.volume.files.exists(&self.data) {
            let _ = self.volume.remove(&name);
        }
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
