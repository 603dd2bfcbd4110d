//! The one way by which content changes the disk, so that tests can fail each step.

use std::{fmt, io, path::Path, sync::Arc};

use super::access::{Files, Lock};
use crate::{
    content::error::{At, ContentError, Result},
    disk::directory,
};

type Faults = dyn Fn(&Path) -> io::Result<()> + Send + Sync;

#[derive(Clone, Default)]
pub(crate) struct Volume {
    pub(crate) files: Files,
    pub(crate) faults: Option<Arc<Faults>>,
}

impl Volume {
    pub(super) fn change<'a, T>(&self, path: &'a Path, change: impl FnOnce(&'a Path) -> io::Result<T>) -> Result<T> {
        self.faults.as_ref().map_or(Ok(()), |faults| faults(path)).and_then(|()| change(path)).at(path)
    }

    /// Creates a file unless it exists.
    pub(crate) fn create(&self, path: &Path) -> Result<()> {
        self.change(path, |path| self.files.create(path, false, 0, &[]))
    }

    /// Writes into an existing file.
    pub(crate) fn write(&self, path: &Path, offset: u64, bytes: &[u8]) -> Result<()> {
        self.change(path, |path| self.files.write(path, offset, bytes))
    }

    /// Cuts a file to `len` bytes, and waits until it is on the disk.
    pub(crate) fn seal(&self, path: &Path, len: u64) -> Result<()> {
        self.change(path, |path| self.files.sync(path, Some(len)))
    }

    /// Writes a whole file, and waits until it is on the disk.
    pub(super) fn write_whole(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.create(path)?;
        self.write(path, 0, bytes)?;
        self.seal(path, bytes.len() as u64)
    }

    /// Writes the first file of a new folder, and waits until it is on the disk with its name and that of the folder.
    pub(super) fn write_first(&self, path: &Path, bytes: &[u8]) -> Result<()> {
        self.write_whole(path, bytes)?;
        self.files.sync_name(path).and_then(|()| self.files.sync_name(directory(path))).at(path)
    }

    pub(super) fn sync_folder(&self, path: &Path) -> Result<()> {
        self.change(path, |path| match self.files.sync_folder(path) {
            // Network shares and the shared folders of virtual machines cannot do it.
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
            result => result,
        })
    }

    /// Creates a private folder and its parents. False if the name was taken.
    pub(super) fn create_private_folder(&self, path: &Path) -> Result<bool> {
        self.change(directory(path), |parent| self.files.create_synced_dir_all(parent))?;
        self.change(path, |path| match self.files.create_private_folder(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            result => result.map(|()| true),
        })
    }

    /// Deletes a file. Succeeds if there is none.
    pub(super) fn remove(&self, path: &Path) -> Result<()> {
        self.change(path, |path| self.files.remove_file(path))
    }

    /// Keeps other processes out of the folder of the file `path`.
    pub(super) fn lock(&self, path: &Path) -> Result<Lock> {
        self.change(path, |path| self.files.lock(path))?.ok_or_else(|| ContentError::InUse(directory(path).into()))
    }

    /// Refuses a file that cannot fit, before it fills the disk.
    pub(crate) fn check_space(&self, path: &Path, size: u64) -> Result<()> {
        match self.files.free_space(directory(path)) {
            Some(free) if free < size => Err(ContentError::DiskFull(path.into())),
            _ => Ok(()),
        }
    }
}

impl fmt::Debug for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disk = self.files.0.as_ref().map(drop);
        f.debug_struct("Volume")
            .field("disk", &disk)
            .field("disk_faults", &self.faults.as_ref().map(drop))
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_file_larger_than_the_free_space_is_refused() {
        let path = std::env::temp_dir().join("file");
        let results = [1, u64::MAX].map(|size| Volume::default().check_space(&path, size));
        assert_matches!(results, [Ok(()), Err(ContentError::DiskFull(_))]);
    }
}
