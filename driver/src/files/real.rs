//! The files of the machine.

use std::{
    ffi::OsString,
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use crate::runtime::{FileSystem, FileWrite, Runtime};

pub(super) struct Real(pub(super) Arc<dyn Runtime>);

impl FileSystem for Real {
    fn schedule(&self, _: bool, work: Box<dyn FnOnce() + Send>) {
        self.0.spawn_blocking(work);
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn write(&self, path: &Path, write: FileWrite<'_>) -> io::Result<()> {
        match write {
            FileWrite::Replace(bytes) => fs::write(path, bytes),
            FileWrite::Append(bytes) => File::options().append(true).create(true).open(path)?.write_all(bytes),
        }
    }

    /// Windows cannot open a folder, and only flushes a file that is open for writing.
    fn sync(&self, path: &Path) -> io::Result<()> {
        if !cfg!(unix) && path.is_dir() {
            return Ok(());
        }
        File::options().read(true).write(!cfg!(unix)).open(path)?.sync_all()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if fs::symlink_metadata(path)?.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) }
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<OsString>> {
        let mut names = fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        names.sort();
        Ok(names)
    }
}
