//! The file operations of content, on the machine's disk or on a simulated one.

use std::{
    ffi::OsString,
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Write},
    path::{Component, Path, PathBuf},
    sync::Arc,
};

use super::{
    long_path::{self, reach},
    system,
};
use crate::{
    blocking::Blocking,
    disk::{self, OperatingSystem, Steps},
    runtime::{FileSystem, FileWrite, Runtime},
};

/// The simulated disk, if there is one. It has no links, no owners and no other programs.
#[derive(Clone, Default)]
pub(crate) struct Files(pub(crate) Option<Arc<dyn FileSystem>>);

pub(super) struct Metadata {
    pub(super) is_dir: bool,
    pub(super) is_file: bool,
    pub(super) is_link: bool,
    pub(super) mode: u16,
    /// The bytes that the file takes on a disk.
    pub(super) stored: u64,
    pub(super) len: u64,
    pub(super) stamp: Stamp,
}

/// The metadata that a write changes. `touch` and `chmod` change it, too.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// Unix seconds, and nanoseconds.
    pub(super) modified: (i64, u32),
    /// Tells a replaced file, and one whose time was set back.
    inode: [i64; 3],
}

/// An entry of a folder.
pub(crate) struct Child {
    pub(crate) name: OsString,
    real: Option<fs::DirEntry>,
}

/// Unlocks a file when it is dropped.
pub(super) type Lock = Box<dyn Send + Sync>;

impl Files {
    /// Starts work that uses the files.
    pub(crate) fn blocking<T: Send + 'static>(
        &self,
        runtime: &dyn Runtime,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Blocking<T> {
        let Some(files) = &self.0 else { return Blocking::new(runtime, work) };
        Blocking::on(|work| files.schedule(false, work), work)
    }

    pub(super) fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        let Some(files) = &self.0 else { return fs::metadata(&*reach(path)?).map(Metadata::from) };
        let stat = files.stat(path)?;
        let stamp = Stamp { modified: (0, 0), inode: [stat.inode.cast_signed(), stat.changes.cast_signed(), 0] };
        let is_dir = stat.is_folder;
        let mode = if stat.is_folder || stat.is_executable { 0o755 } else { 0o644 };
        Ok(Metadata { is_dir, is_file: !is_dir, is_link: false, mode, stored: u64::MAX, len: stat.len, stamp })
    }

    pub(super) fn symlink_metadata(&self, path: &Path) -> io::Result<Metadata> {
        if self.0.is_some() { self.metadata(path) } else { fs::symlink_metadata(&*reach(path)?).map(Metadata::from) }
    }

    /// The metadata of `child`, whose full path is `path`. It follows no link.
    pub(super) fn child_metadata(&self, child: &Child, path: &Path) -> io::Result<Metadata> {
        child.real.as_ref().map_or_else(|| self.metadata(path), |entry| entry.metadata().map(Metadata::from))
    }

    /// Whether `child`, whose full path is `path`, is a folder. A link is none.
    pub(super) fn is_dir(&self, child: &Child, path: &Path) -> bool {
        match &child.real {
            Some(entry) => entry.file_type().is_ok_and(|kind| kind.is_dir()),
            None => self.metadata(path).is_ok_and(|metadata| metadata.is_dir),
        }
    }

    pub(crate) fn exists(&self, path: &Path) -> bool {
        self.metadata(path).is_ok()
    }

    /// Whether `path` is a folder of this user, and no link.
    pub(super) fn is_our_folder(&self, path: &Path) -> io::Result<bool> {
        if self.0.is_some() {
            return Ok(self.metadata(path)?.is_dir);
        }
        fs::symlink_metadata(path).map(|metadata| metadata.is_dir() && system::is_ours(&metadata))
    }

    /// Makes a path absolute. It has no trailing slash, which would make the system follow a link.
    pub(super) fn absolute(&self, path: &Path) -> io::Result<PathBuf> {
        let path = if self.0.is_some() { Path::new("/").join(path) } else { std::path::absolute(path)? };
        Ok(path.components().collect())
    }

    pub(super) fn canonicalize(&self, path: &Path) -> io::Result<PathBuf> {
        let Some(files) = &self.0 else { return fs::canonicalize(path) };
        files.stat(path)?;
        let mut canonical = PathBuf::new();
        for component in self.absolute(path)?.components() {
            if component == Component::ParentDir { _ = canonical.pop() } else { canonical.push(component) }
        }
        Ok(canonical)
    }

    pub(crate) fn children(&self, folder: &Path) -> io::Result<Box<dyn Iterator<Item = io::Result<Child>>>> {
        let real = |entry: fs::DirEntry| Child { name: entry.file_name(), real: Some(entry) };
        let Some(files) = &self.0 else {
            return Ok(Box::new(fs::read_dir(&*reach(folder)?)?.map(move |entry| entry.map(real))));
        };
        Ok(Box::new(files.list(folder)?.into_iter().map(|name| Ok(Child { name, real: None }))))
    }

    /// See [`disk::read`].
    pub(crate) fn read(&self, path: &Path, max_len: u64) -> io::Result<Vec<u8>> {
        let Some(files) = &self.0 else { return disk::read(path, max_len) };
        if files.stat(path)?.len > max_len { Err(ErrorKind::FileTooLarge.into()) } else { files.read(path, 0..max_len) }
    }

    pub(super) fn read_at(&self, path: &Path, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let Some(files) = &self.0 else { return system::read_at(path, offset, buffer) };
        io::Read::read_exact(&mut &files.read(path, offset..offset + buffer.len() as u64)?[..], buffer)
    }

    /// Writes into a file, and creates it if necessary.
    pub(super) fn create(&self, path: &Path, is_executable: bool, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let Some(files) = &self.0 else { return system::create(path, offset, is_executable)?.write_all(bytes) };
        files.write(path, FileWrite::Create { is_executable })?;
        self.write(path, offset, bytes)
    }

    /// Writes into an existing file.
    pub(super) fn write(&self, path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let Some(files) = &self.0 else { return system::reopen(path, offset)?.write_all(bytes) };
        files.write(path, FileWrite::At(offset, bytes))
    }

    /// Creates a file that only this user can read, in place of any other, and waits until it is on the disk.
    #[cfg(feature = "packages")]
    pub(crate) fn write_private(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.remove_file(path)?;
        if let Some(files) = &self.0 {
            return files.write(path, FileWrite::Replace(bytes)).and_then(|()| files.sync(path));
        }
        let mut file = OperatingSystem.create(path)?;
        file.write_all(bytes).and_then(|()| file.sync_all())
    }

    /// Waits until a file is on the disk, after cutting it to `len` bytes if that is given.
    pub(super) fn sync(&self, path: &Path, len: Option<u64>) -> io::Result<()> {
        if let Some(files) = &self.0 {
            len.map_or(Ok(()), |len| files.write(path, FileWrite::SetLen(len)))?;
            return files.sync(path);
        }
        let file = system::reopen(path, 0)?;
        len.map_or(Ok(()), |len| file.set_len(len))?;
        file.sync_all()
    }

    pub(crate) fn sync_folder(&self, path: &Path) -> io::Result<()> {
        self.0.as_ref().map_or_else(|| OperatingSystem.sync_directory(&reach(path)?), |files| files.sync(path))
    }

    /// Whether [`system::sync_file_system`] works.
    pub(super) fn can_sync_all(&self) -> bool {
        cfg!(target_os = "linux") && self.0.is_none()
    }

    pub(crate) fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.0.as_ref().map_or_else(|| long_path::create_dir_all(path), |files| files.create_dir_all(path))
    }

    /// Works like [`create_dir_all`](Self::create_dir_all), and makes the new names durable.
    pub(super) fn create_synced_dir_all(&self, path: &Path) -> io::Result<()> {
        let is_missing = |folder: &&Path| !folder.as_os_str().is_empty() && !self.exists(folder);
        let missing: Vec<_> = path.ancestors().take_while(is_missing).collect();
        self.create_dir_all(path)?;
        missing.into_iter().try_for_each(|folder| self.sync_name(folder))
    }

    /// Makes each name in a path durable, in case its creator has died before it did so.
    pub(crate) fn sync_path(&self, path: &Path) -> io::Result<()> {
        path.ancestors().try_for_each(|name| self.sync_name(name))
    }

    /// Makes a new name durable. The simulated disk, like ext4, does that by itself when a file below it is synced.
    pub(super) fn sync_name(&self, path: &Path) -> io::Result<()> {
        if self.0.is_some() {
            return Ok(());
        }
        disk::where_possible(self.sync_folder(disk::directory(path)))
    }

    /// Fails if the name is taken.
    pub(super) fn create_private_folder(&self, path: &Path) -> io::Result<()> {
        let Some(files) = &self.0 else { return system::create_private_folder(path) };
        if self.exists(path) { Err(ErrorKind::AlreadyExists.into()) } else { files.create_dir_all(path) }
    }

    /// Succeeds if there is no such file.
    pub(super) fn remove_file(&self, path: &Path) -> io::Result<()> {
        let Some(files) = &self.0 else { return OperatingSystem.remove(&reach(path)?) };
        if self.exists(path) { files.remove(path) } else { Ok(()) }
    }

    pub(super) fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.0.as_ref().map_or_else(|| fs::remove_dir(&*reach(path)?), |files| files.remove(path))
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.as_ref().map_or_else(|| fs::rename(from, to), |files| files.rename(from, to))
    }

    /// Fails if the new name is taken.
    pub(super) fn rename_new(&self, from: &Path, to: &Path) -> io::Result<()> {
        let Some(files) = &self.0 else { return system::rename_new(from, to) };
        if self.exists(to) { Err(ErrorKind::AlreadyExists.into()) } else { files.rename(from, to) }
    }

    /// Creates a file if necessary, and locks it. Returns `None` if it is locked already.
    pub(super) fn lock(&self, path: &Path) -> io::Result<Option<Lock>> {
        if let Some(files) = &self.0 {
            return self.create(path, false, 0, &[]).and_then(|()| files.lock(path));
        }
        let file = system::create(path, 0, false)?;
        match file.try_lock() {
            // The previous owner may have deleted the file after we opened it.
            Ok(()) if !system::is_deleted(&file.metadata()?) => Ok(Some(Box::new(Locked(file)))),
            Ok(()) | Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// The free bytes, if they are known. Some network file systems report no size.
    pub(super) fn free_space(&self, folder: &Path) -> Option<u64> {
        let disk = self.0.is_none().then(|| fs4::statvfs(folder).ok())??;
        (disk.total_space() > 0).then(|| disk.available_space())
    }
}

impl From<fs::Metadata> for Metadata {
    fn from(real: fs::Metadata) -> Self {
        let modified = real.modified().map_or((0, 0), system::to_unix_time);
        Self {
            is_dir: real.is_dir(),
            is_file: real.is_file(),
            is_link: real.is_symlink(),
            mode: system::mode(&real),
            stored: system::stored(&real),
            len: real.len(),
            stamp: Stamp { modified, inode: system::inode(&real) },
        }
    }
}

struct Locked(File);

/// Closing is not enough: a child process shares the file between its fork and its exec.
impl Drop for Locked {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
