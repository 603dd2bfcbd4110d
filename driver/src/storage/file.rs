//! Stores a snapshot in a file and appends changes to it.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Read},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::SystemTime,
};

use septa_core::node::{
    Changes, Snapshot,
    book_file::{self, Contents, Error, MAX_FILE_LEN},
};

use super::{Damage, Loaded, Recovered, Storage, StorageError, Update};
use crate::{
    disk::{self, OperatingSystem, Steps, beside, directory, mode, private},
    simulated,
};

/// Maximum number of damaged files that are kept for inspection. Stops repeated damage from filling the disk.
pub const MAX_SET_ASIDE: u32 = 8;

/// How many bytes of a file are examined to recognize an address book.
const START: u64 = 4096;
/// The same for an unfinished write. A power loss can leave zeros in its first sector, and text in the next.
const SECTOR: u64 = 512;

/// Bytes of changes that can follow even a small snapshot, so that small files are rarely rewritten.
const MIN_CHANGES: u64 = 64 * 1024;

/// A [`Storage`] in one text file, which people can read and edit.
///
/// * The file holds one JSON object per line: a snapshot, followed by the changes since. A store appends changes. Once
///   they are as long as the snapshot, the file is rewritten, so that the bytes written stay in proportion to the
///   changes.
/// * There can be other files with the same name and a suffix. `.lock` stays and means nothing by itself. `.tmp` is an
///   unfinished write of a process that died; the next [`open`](FileStorage::open) removes it. `.corrupt-1` to
///   `.corrupt-8` are files that could not be read completely.
/// * The file is locked as long as this exists. The lock is advisory, and the system releases it however the process
///   ends.
/// * A snapshot is written to another file, which is renamed once it is on the disk. So there is always one complete
///   snapshot under the name. If the name is a symbolic link, the link is replaced.
/// * On Unix, only this user can read the files (mode 0600).
/// * In a host of `septa::sim::Test`, it uses the simulated storage of that host instead of a file.
pub struct FileStorage {
    path: PathBuf,
    disk: Box<dyn Steps>,
    /// The file as it was last left, if changes can be appended. Locked during a store.
    written: Mutex<Option<Written>>,
    // Holds the lock until it is closed.
    _lock: Option<File>,
    /// Takes the place of the file in a simulated host.
    simulated: Option<Arc<dyn Storage>>,
}

/// State of a file after it was read or written.
#[derive(Clone, Copy)]
struct Written {
    len: u64,
    /// The modification time, to detect changes by other programs.
    modified: Option<SystemTime>,
    /// Length of the snapshot that the file began with.
    base: u64,
}

impl FileStorage {
    /// Locks the file, which need not exist, and removes an unfinished write of a killed process.
    ///
    /// The directory must exist.
    ///
    /// # Errors
    /// The file is in use or cannot be accessed, or it is not an address book. Such a file is left unchanged.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, StorageError> {
        let path = path.into();
        let disk = Box::new(OperatingSystem);
        match simulated::current().and_then(|host| host.storage(&path)) {
            Some(storage) => Ok(Self { path, disk, written: Mutex::default(), _lock: None, simulated: Some(storage) }),
            None => Self::open_on(path, disk),
        }
    }

    pub(super) fn open_on(path: PathBuf, disk: Box<dyn Steps>) -> Result<Self, StorageError> {
        if path.file_name().is_none() || path.is_dir() {
            return Err(StorageError::NotAFile { path });
        }
        if !directory(&path).is_dir() {
            return Err(StorageError::NoDirectory { path });
        }
        // Checked before other files are created next to it.
        refuse_foreign(&path, START)?;
        refuse_foreign(&beside(&path, ".tmp"), SECTOR)?;
        let lock = lock(&path)?;
        let storage = Self { path, disk, written: Mutex::default(), _lock: Some(lock), simulated: None };
        let temporary = storage.temporary();
        storage.disk.remove(&temporary).map_err(|error| StorageError::from_io(&temporary, &error))?;
        Ok(storage)
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn temporary(&self) -> PathBuf {
        beside(&self.path, ".tmp")
    }

    fn written(&self) -> MutexGuard<'_, Option<Written>> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failed(&self, error: &io::Error) -> StorageError {
        StorageError::from_io(&self.path, error)
    }

    fn refused(&self, error: &Error, limit: u64) -> StorageError {
        let cause = match error {
            Error::TooLong => return StorageError::TooLarge { path: self.path.clone(), limit },
            Error::OutOfMemory => {
                "its entries exceed the memory limit of this process; raise that limit, or move the file away"
                    .to_owned()
            }
            _ => error.to_string(),
        };
        StorageError::System { path: self.path.clone(), cause }
    }

    /// Reads the whole file; `None` if there is none. The length is checked before memory is allocated.
    fn read(&self) -> Result<Option<Vec<u8>>, StorageError> {
        match disk::read(&self.path, MAX_FILE_LEN) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
                Err(StorageError::TooLarge { path: self.path.clone(), limit: MAX_FILE_LEN })
            }
            read => read.map(Some).map_err(|error| self.failed(&error)),
        }
    }

    /// Records the current state of the file, so that changes can be appended. `None` if others can read it: then it
    /// must be rewritten.
    fn note(&self, base: Option<u64>) -> Option<Written> {
        let metadata = fs::metadata(&self.path).ok().filter(|metadata| mode(metadata) & 0o077 == 0)?;
        Some(Written { len: metadata.len(), modified: metadata.modified().ok(), base: base? })
    }

    /// Syncs the file that was read. Its writer may have died before the name or the last lines were on the disk.
    fn sync_found(&self) -> io::Result<()> {
        self.disk.sync(&self.disk.append(&self.path)?)?;
        self.disk.sync_directory(directory(&self.path))
    }

    fn set_aside(&self) -> Result<PathBuf, StorageError> {
        let target = self.free_name();
        self.disk.rename(&self.path, &target).map_err(|error| self.failed(&error))?;
        self.sync_directory()?;
        Ok(target)
    }

    /// Keeps a copy of a damaged file, unless there is one already. The file itself stays until the next store.
    ///
    /// On a full disk, which may have caused the damage, the file gets a second name instead, or is renamed.
    fn keep_copy(&self, found: &[u8]) -> Result<PathBuf, StorageError> {
        let is_copy = |name: &PathBuf| disk::read(name, found.len() as u64).is_ok_and(|other| other == found);
        if let Some(copy) = self.names_aside().find(is_copy) {
            return Ok(copy);
        }
        let target = self.free_name();
        let failed = |error: io::Error| StorageError::from_io(&target, &error);
        self.disk.remove(&target).map_err(failed)?;
        let mut file = self.disk.create(&target).map_err(failed)?;
        if self.disk.write(&mut file, found).and_then(|()| self.disk.sync(&file)).is_err() {
            drop(file);
            self.disk.remove(&target).map_err(failed)?;
            // The next store replaces the file and leaves the other name.
            self.disk.link(&self.path, &target).or_else(|_| self.disk.rename(&self.path, &target)).map_err(failed)?;
        }
        self.sync_directory()?;
        Ok(target)
    }

    fn names_aside(&self) -> impl Iterator<Item = PathBuf> {
        (1..=MAX_SET_ASIDE).map(|number| beside(&self.path, &format!(".corrupt-{number}")))
    }

    /// Returns the first unused name for a damaged file, or else that of the oldest.
    fn free_name(&self) -> PathBuf {
        let age = |path: &PathBuf| fs::symlink_metadata(path).and_then(|metadata| metadata.modified()).ok();
        self.names_aside()
            .find(|name| fs::symlink_metadata(name).is_err())
            .or_else(|| self.names_aside().min_by_key(age))
            .unwrap_or_else(|| beside(&self.path, ".corrupt-1"))
    }

    fn sync_directory(&self) -> Result<(), StorageError> {
        let directory = directory(&self.path);
        self.disk.sync_directory(directory).map_err(|error| StorageError::from_io(directory, &error))
    }

    /// Replaces the file. On an error the temporary file may remain.
    fn replace(&self, bytes: &[u8]) -> Result<(), StorageError> {
        let temporary = self.temporary();
        let write = || {
            self.disk.remove(&temporary)?;
            let mut file = self.disk.create(&temporary)?;
            self.disk.write(&mut file, bytes)?;
            // Before the rename: otherwise a power cut can leave an empty file under the new name.
            self.disk.sync(&file)?;
            drop(file);
            self.disk.rename(&temporary, &self.path)
        };
        write().map_err(|error| self.failed(&error))?;
        self.sync_directory()
    }

    /// Appends to the file. The boolean is false if that failed and the file could not be restored.
    fn append(&self, bytes: &[u8], len: u64) -> (io::Result<()>, bool) {
        let mut file = match self.disk.append(&self.path) {
            Ok(file) => file,
            Err(error) => return (Err(error), true),
        };
        let written = self.disk.write(&mut file, bytes).and_then(|()| self.disk.sync(&file));
        // A partial line must not remain before the next one.
        let is_whole = written.is_ok() || self.disk.cut(&file, len).is_ok();
        (written, is_whole)
    }

    /// Encodes a snapshot. Refuses one that would be too long to read. `limit` is a parameter for tests.
    pub(super) fn encode(&self, snapshot: &Snapshot, limit: u64) -> Result<Vec<u8>, StorageError> {
        book_file::write_snapshot(snapshot, limit).map_err(|error| self.refused(&error, limit))
    }
}

impl Storage for FileStorage {
    fn load(&self) -> Result<Loaded, StorageError> {
        if let Some(simulated) = &self.simulated {
            return simulated.load();
        }
        let Some(bytes) = self.read()? else { return Ok(Loaded::Nothing) };
        let mut written = self.written();
        *written = None;
        let why = match book_file::read(&bytes) {
            Ok(Contents { snapshot, unread, base, .. }) => match unread.first() {
                None => {
                    *written = self.sync_found().ok().and_then(|()| self.note(base));
                    return Ok(Loaded::Snapshot(Box::new(snapshot)));
                }
                Some(unread) => unread.to_string(),
            },
            Err(Error::Damaged(why)) => why,
            Err(error) => return Err(self.refused(&error, MAX_FILE_LEN)),
        };
        Ok(Loaded::Corrupt { set_aside: self.set_aside()?, why })
    }

    fn recover(&self) -> Result<Recovered, StorageError> {
        if let Some(simulated) = &self.simulated {
            return simulated.recover();
        }
        let Some(bytes) = self.read()? else { return Ok(Recovered::default()) };
        let mut written = self.written();
        *written = None;
        let (snapshot, damage) = match book_file::read(&bytes) {
            Ok(Contents { snapshot, unread, base, .. }) if unread.is_empty() => {
                *written = self.sync_found().ok().and_then(|()| self.note(base));
                (snapshot, None)
            }
            Ok(Contents { snapshot, unread, .. }) => {
                let why = unread.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
                (snapshot, Some(Damage { set_aside: self.keep_copy(&bytes)?, why, unread }))
            }
            Err(Error::Damaged(why)) => {
                (Snapshot::default(), Some(Damage { set_aside: self.set_aside()?, why, unread: Vec::new() }))
            }
            Err(error) => return Err(self.refused(&error, MAX_FILE_LEN)),
        };
        Ok(Recovered { snapshot, damage })
    }

    fn store(&self, snapshot: &Snapshot) -> Result<(), StorageError> {
        if let Some(simulated) = &self.simulated {
            return simulated.store(snapshot);
        }
        let bytes = self.encode(snapshot, MAX_FILE_LEN)?;
        let mut written = self.written();
        let stored = self.replace(&bytes);
        match (&stored, &mut *written) {
            (Ok(()), written) => *written = self.note(u64::try_from(bytes.len()).ok()),
            // The file is unchanged. A disk without room for another snapshot may still have room for changes: the next
            // snapshot is tried when the file has doubled.
            (Err(_), Some(written)) => written.base = written.len,
            (Err(_), None) => {}
        }
        if stored.is_err() {
            // It would only take up space. If this fails, the next store or open tries again.
            let _ = self.disk.remove(&self.temporary());
        }
        stored
    }

    fn store_changes(&self, changes: &Changes) -> Result<Update, StorageError> {
        if let Some(simulated) = &self.simulated {
            return simulated.store_changes(changes);
        }
        let Ok(bytes) = book_file::write_changes(changes, MAX_FILE_LEN) else { return Ok(Update::SnapshotNeeded) };
        let mut written = self.written();
        // If another program has changed, deleted or replaced the file, its content is unknown.
        let is_ours = |last: &Written| {
            self.note(Some(last.base)).is_some_and(|now| (now.len, now.modified) == (last.len, last.modified))
        };
        let Some(last) = written.filter(is_ours) else { return Ok(Update::SnapshotNeeded) };
        let len = last.len.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
        if len > MAX_FILE_LEN || len.saturating_sub(last.base) > last.base.max(MIN_CHANGES) {
            return Ok(Update::SnapshotNeeded);
        }
        let (appended, is_whole) = self.append(&bytes, last.len);
        *written = self.note(Some(last.base)).filter(|_| is_whole);
        appended.map(|()| Update::Stored).map_err(|error| self.failed(&error))
    }
}

/// Refuses an existing file that is not an address book, intact or damaged, by its first `len` bytes.
fn refuse_foreign(path: &Path, len: u64) -> Result<(), StorageError> {
    let failed = |error: io::Error| StorageError::from_io(path, &error);
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        // Opening a pipe would wait for its other end.
        Ok(metadata) if !metadata.is_file() => return Ok(()),
        metadata => metadata.map_err(failed)?,
    };
    let mut start = Vec::new();
    File::open(path).map_err(failed)?.take(len).read_to_end(&mut start).map_err(failed)?;
    if book_file::is_book(&start) { Ok(()) } else { Err(StorageError::NotABook { path: path.to_path_buf() }) }
}

/// Locks the file. Two nodes on one file would undo each other's changes, including bans.
fn lock(path: &Path) -> Result<File, StorageError> {
    let lock_path = beside(path, ".lock");
    // Never truncated and never removed: a process that waits in `open` must find the same file.
    let lock = private(OpenOptions::new().write(true).create(true).truncate(false))
        .open(&lock_path)
        .map_err(|error| StorageError::from_io(&lock_path, &error))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(StorageError::Locked { path: path.to_path_buf() }),
        Err(TryLockError::Error(error)) => Err(StorageError::from_io(&lock_path, &error)),
    }
}
