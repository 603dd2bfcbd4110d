//! The file operations that change the disk.
//!
//! They are separate calls, so that tests can simulate a crash between any two.

#[cfg(test)]
pub(crate) mod failing;

use std::{
    ffi::OsStr,
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

/// The operations that change the disk.
pub(crate) trait Steps: Send + Sync {
    /// Creates a file that only this user can read. Fails if it exists, because an existing one could be a link planted
    /// by another user.
    fn create(&self, path: &Path) -> io::Result<File>;
    /// Opens a file for appending.
    fn append(&self, path: &Path) -> io::Result<File>;
    /// Truncates a file.
    fn cut(&self, file: &File, len: u64) -> io::Result<()>;
    /// Writes all of `bytes`.
    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()>;
    /// Returns once the content is on the disk.
    fn sync(&self, file: &File) -> io::Result<()>;
    /// Renames a file, replacing any file of the new name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Creates a hard link to a file. Fails if the name is taken.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Returns once the names in a directory are on the disk.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    /// Deletes a file. Succeeds if there is none.
    fn remove(&self, path: &Path) -> io::Result<()>;
}

/// The real disk.
pub(crate) struct OperatingSystem;

impl Steps for OperatingSystem {
    fn create(&self, path: &Path) -> io::Result<File> {
        private(OpenOptions::new().write(true).create_new(true)).open(path)
    }

    fn append(&self, path: &Path) -> io::Result<File> {
        // Windows cannot cut a file that was opened in the mode for appending.
        let mut file = OpenOptions::new().write(true).append(!cfg!(windows)).open(path)?;
        file.seek(SeekFrom::End(0))?;
        Ok(file)
    }

    fn cut(&self, file: &File, len: u64) -> io::Result<()> {
        file.set_len(len)
    }

    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        file.write_all(bytes)
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_all()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    /// Only Unix can open a directory; elsewhere, renames are left to the file system.
    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        if cfg!(unix) { File::open(path)?.sync_all() } else { Ok(()) }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}

/// Keeps the error of a folder's sync only if the disk has failed. Some folders can be used, but not opened or synced.
pub(crate) fn where_possible(synced: io::Result<()>) -> io::Result<()> {
    // `ErrorKind` has no name for it.
    const EIO: i32 = 5;
    match synced {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => Err(error),
        Err(error) if cfg!(unix) && error.raw_os_error() == Some(EIO) => Err(error),
        _ => Ok(()),
    }
}

/// Reads a regular file of at most `max_len` bytes. Fails with `FileTooLarge` before memory is allocated.
pub(crate) fn read(path: &Path, max_len: u64) -> io::Result<Vec<u8>> {
    let too_large = || io::Error::new(io::ErrorKind::FileTooLarge, format!("it is longer than {max_len} bytes"));
    let metadata = fs::metadata(path)?;
    // Opening a pipe would wait for its other end.
    if !metadata.is_file() {
        return Err(io::Error::new(io::ErrorKind::IsADirectory, "it is not a file"));
    }
    let mut bytes = Vec::new();
    let len = usize::try_from(metadata.len()).ok().filter(|_| metadata.len() <= max_len);
    bytes.try_reserve_exact(len.ok_or_else(too_large)?)?;
    // Another program may be appending to the file.
    let len = File::open(path)?.take(max_len.saturating_add(1)).read_to_end(&mut bytes)?;
    if len as u64 <= max_len { Ok(bytes) } else { Err(too_large()) }
}

/// Adds `advice` to the error of [`read`] about a file that is too long.
#[cfg(feature = "content")]
pub(crate) fn advise(advice: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| match error.kind() {
        kind @ io::ErrorKind::FileTooLarge => io::Error::new(kind, format!("{error}; {advice}")),
        _ => error,
    }
}

/// Makes a created file readable by this user only: it holds keys, or the peers that a node knows.
pub(crate) fn private(options: &mut OpenOptions) -> &mut OpenOptions {
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(options, 0o600);
    options
}

/// The directory of a file; for a bare file name, the current one.
pub(crate) fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Appends `ending` to the file name of a path.
pub(crate) fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.file_name().unwrap_or(OsStr::new("")).to_os_string();
    name.push(ending);
    path.with_file_name(name)
}

/// The permission bits of a file; 0 where the file system has none.
#[cfg(unix)]
pub(crate) fn mode(metadata: &fs::Metadata) -> u32 {
    std::os::unix::fs::MetadataExt::mode(metadata) & 0o777
}

/// The permission bits of a file; 0 where the file system has none.
#[cfg(not(unix))]
pub(crate) fn mode(_: &fs::Metadata) -> u32 {
    0
}
