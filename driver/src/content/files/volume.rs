//! The one way by which content changes the disk, so that tests can fail each step.

use std::{
    fmt,
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use super::system;
use crate::{
    content::error::{At, ContentError, Result},
    disk::{OperatingSystem, Steps, directory},
};

type Faults = dyn Fn(&Path) -> io::Result<()> + Send + Sync;

#[derive(Clone, Default)]
pub(crate) struct Volume {
    pub(crate) faults: Option<Arc<Faults>>,
}

impl Volume {
    pub(super) fn change<'a, T>(&self, path: &'a Path, change: impl FnOnce(&'a Path) -> io::Result<T>) -> Result<T> {
        self.faults.as_ref().map_or(Ok(()), |faults| faults(path)).and_then(|()| change(path)).at(path)
    }

    /// Creates a file unless it exists.
    pub(crate) fn create(&self, path: &Path) -> Result<File> {
        self.change(path, |path| system::create(path, 0, false))
    }

    /// Writes into an existing file.
    pub(crate) fn write(&self, path: &Path, offset: u64, bytes: &[u8]) -> Result<()> {
        self.change(path, |path| system::reopen(path, offset)?.write_all(bytes))
    }

    /// Cuts a file to `len` bytes, and waits until it is on the disk.
    pub(crate) fn seal(&self, path: &Path, len: u64) -> Result<()> {
        self.change(path, |path| {
            let file = system::reopen(path, 0)?;
            file.set_len(len)?;
            file.sync_all()
        })
    }

    /// Writes a whole file, and waits until it is on the disk.
    pub(super) fn write_whole(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.create(path)?;
        self.write(path, 0, bytes)?;
        self.seal(path, bytes.len() as u64)
    }

    pub(super) fn sync_folder(&self, path: &Path) -> Result<()> {
        self.change(path, |path| match OperatingSystem.sync_directory(path) {
            // Network shares and the shared folders of virtual machines cannot do it.
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
            result => result,
        })
    }

    /// Creates a private folder and its parents. False if the name was taken.
    pub(super) fn create_private_folder(&self, path: &Path) -> Result<bool> {
        self.change(directory(path), fs::create_dir_all)?;
        self.change(path, |path| match system::create_private_folder(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            result => result.map(|()| true),
        })
    }

    /// Deletes a file. Succeeds if there is none.
    pub(super) fn remove(&self, path: &Path) -> Result<()> {
        self.change(path, |path| OperatingSystem.remove(path))
    }

    /// Keeps other processes out of the folder of the file `path`.
    pub(super) fn lock(&self, path: &Path) -> Result<Lock> {
        let file = self.create(path)?;
        match fs4::FileExt::try_lock(&file) {
            // The previous owner may have deleted the file after we opened it.
            Ok(()) if !system::is_deleted(&file.metadata().at(path)?) => Ok(Lock(file)),
            Ok(()) | Err(fs4::TryLockError::WouldBlock) => Err(ContentError::InUse(directory(path).into())),
            Err(fs4::TryLockError::Error(error)) => Err(error).at(path),
        }
    }
}

impl fmt::Debug for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Volume").field("disk_faults", &self.faults.as_ref().map(drop)).finish_non_exhaustive()
    }
}

pub(super) struct Lock(File);

/// Closing is not enough: a child process shares the file between its fork and its exec.
impl Drop for Lock {
    fn drop(&mut self) {
        let _ = fs4::FileExt::unlock(&self.0);
    }
}

/// Refuses a file that cannot fit, before it fills the disk. Some network file systems report no size.
pub(crate) fn check_space(path: &Path, size: u64) -> Result<()> {
    match fs4::statvfs(directory(path)) {
        Ok(disk) if disk.total_space() > 0 && disk.available_space() < size => Err(ContentError::DiskFull(path.into())),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_larger_than_the_free_space_is_refused() {
        let path = std::env::temp_dir().join("file");
        assert!(matches!([1, u64::MAX].map(|size| check_space(&path, size)), [Ok(()), Err(ContentError::DiskFull(_))]));
    }
}
