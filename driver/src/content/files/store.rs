//! The folder in which a node remembers its content. Files with other names than these are never touched.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use septa_mesh::{
    content::Record,
    folder::MAX_LISTING_SIZE,
    hash::{ContentId, Hash, MAX_SIZE, PIECE_SIZE},
};

use super::{
    access::{Files, Lock},
    body::Held,
    record::{self, Standing},
    volume::Volume,
};
use crate::{
    content::error::{At, ContentError, Result},
    disk,
};

const VERSION_FILE: &str = "septa-store";
const VERSION: &[u8] = b"septa content store 1\n";
const LOCK_FILE: &str = "septa-store.lock";
/// An empty file that marks a store which a closed group has used.
const CLOSED_FILE: &str = "septa-store.closed";
const DATA: &str = "data";
const RECORD: &str = "record";
const NEW_RECORD: &str = "record-new";
/// Maximum length of a record: the hashes and the listing of the largest folder, and 1 MiB for its path.
const MAX_RECORD_LEN: u64 =
    MAX_SIZE / PIECE_SIZE as u64 * size_of::<Hash>() as u64 + MAX_LISTING_SIZE as u64 + (1 << 20);

pub(crate) struct Store {
    volume: Volume,
    pub(crate) root: PathBuf,
    _lock: Lock,
}

/// Content that was in the store when it was opened.
pub(crate) struct Found {
    pub(crate) id: ContentId,
    /// `None` for a partial download.
    pub(crate) held: Option<Held>,
    pub(crate) standing: Standing,
    /// The length of its file in the store.
    pub(crate) size: u64,
}

impl Store {
    pub(crate) fn open(volume: Volume, path: &Path, has_group: bool) -> Result<(Self, Vec<Found>)> {
        volume.create_private_folder(path)?;
        let root = volume.files.canonicalize(path).at(path)?;
        let store = Self { _lock: volume.lock(&root.join(LOCK_FILE))?, volume, root };
        store.check_version()?;
        store.check_group(has_group)?;
        // What is found counts as stored, even if its writer has died before these steps.
        store.volume.sync_folder(&store.root)?;
        store.volume.files.sync_path(&store.root).at(path)?;

        let mut ids = BTreeSet::<ContentId>::new();
        for child in store.volume.files.children(path).at(path)? {
            let name = child.at(path)?.name;
            if let Some((id, DATA | RECORD | NEW_RECORD)) = name.to_str().and_then(|name| name.split_once('.')) {
                ids.extend(id.parse::<ContentId>());
            }
        }
        let found = ids.into_iter().filter_map(|id| store.load(id).transpose()).collect::<Result<_>>()?;
        Ok((store, found))
    }

    fn check_version(&self) -> Result<()> {
        let path = self.root.join(VERSION_FILE);
        match &read(&self.volume.files, &path, 4096)?.unwrap_or_default()[..] {
            VERSION => Ok(()),
            // The store is new, or its first start has crashed. That can leave zeros in place of unsynced bytes.
            start if start.len() <= VERSION.len() && start.iter().zip(VERSION).all(|(a, b)| a == b || *a == 0) => {
                self.volume.write_whole(&path, VERSION)
            }
            _ => Err(ContentError::UnknownStore(path)),
        }
    }

    /// Remembers that the store is closed, so that a later start cannot serve it to everybody by mistake.
    fn check_group(&self, has_group: bool) -> Result<()> {
        let path = self.root.join(CLOSED_FILE);
        match (read(&self.volume.files, &path, 4096)?, has_group) {
            (None, true) => self.volume.write_whole(&path, &[]),
            (Some(_), false) => Err(ContentError::ClosedStore(path)),
            _ => Ok(()),
        }
    }

    fn load(&self, id: ContentId) -> Result<Option<Found>> {
        self.volume.remove(&self.path(id, NEW_RECORD))?;
        let path = self.path(id, RECORD);
        let data = self.data(id);
        let files = &self.volume.files;
        let size = files.metadata(&data).ok().map(|metadata| metadata.len);
        let is_gone = |held: &Held| {
            files
                .metadata(held.body.user_path().unwrap_or(&data))
                .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        };

        if let Some(bytes) = read(files, &path, MAX_RECORD_LEN)? {
            match record::decode(id, data.clone(), &bytes) {
                Some((held, _)) if is_gone(&held) => {}
                Some((held, standing)) => {
                    return Ok(Some(Found { id, held: Some(held), standing, size: size.unwrap_or(0) }));
                }
                None => {
                    septa_core::log!(WARN, "a record of the store is damaged; add or fetch its content again", id = id)
                }
            }
            self.volume.remove(&path)?;
        }
        Ok(size.map(|size| Found { id, held: None, standing: Standing::default(), size }))
    }

    /// The file for the bytes. It is a partial download until a record refers to it.
    pub(crate) fn data(&self, id: ContentId) -> PathBuf {
        self.path(id, DATA)
    }

    /// Writes or replaces a record. A crash leaves the old one or the new one.
    pub(crate) fn record(&self, held: &Held, standing: Standing) -> Result<()> {
        let id = held.list.id();
        let bytes = record::encode(held, standing);
        let new = self.path(id, NEW_RECORD);
        self.volume.write_whole(&new, &bytes)?;
        self.volume.change(&self.path(id, RECORD), |path| self.volume.files.rename(&new, path))?;
        self.volume.sync_folder(&self.root)
    }

    /// Notes a use. A failure only changes the order of evictions after a restart.
    pub(crate) fn touch(&self, id: ContentId, used: u64) {
        let _ = self.volume.write(&self.path(id, RECORD), 0, &Record::encode_use(used));
    }

    /// Deletes the record first, so that none outlives its bytes.
    pub(crate) fn delete(&self, id: ContentId) -> Result<()> {
        [RECORD, DATA].into_iter().try_for_each(|ending| self.volume.remove(&self.path(id, ending)))
    }

    fn path(&self, id: ContentId, ending: &str) -> PathBuf {
        self.root.join(format!("{id}.{ending}"))
    }
}

fn read(files: &Files, path: &Path, max_len: u64) -> Result<Option<Vec<u8>>> {
    match files.read(path, max_len) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(disk::advise("it is damaged, so move it away")).at(path),
    }
}
