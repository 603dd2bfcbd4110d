//! Open files.

#[cfg(unix)]
use std::os::unix::fs::FileExt;
#[cfg(windows)]
use std::os::windows::fs::FileExt;
use std::{
    fmt, fs,
    io::{self, Read, Seek, SeekFrom, Write},
    path::Path,
    sync::Arc,
};

use super::{
    Metadata,
    current::simulated,
    simulated_file::{Mode, SimulatedFile},
};

/// An open file, like [`std::fs::File`]. It stays the same file if it is renamed or removed.
///
/// The calls with an offset leave the cursor unchanged, except on Windows.
pub struct File(Inner);

enum Inner {
    Real(fs::File),
    Simulated(Arc<SimulatedFile>),
}

impl File {
    /// Opens a file for reading. Except on Windows, it also opens a folder, so that it can be synced.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().read(true).open(path)
    }

    /// Creates or empties a file, and opens it for writing.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().write(true).create(true).truncate(true).open(path)
    }

    /// Creates a file for reading and writing. Fails if it exists.
    pub fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().read(true).write(true).create_new(true).open(path)
    }

    /// Returns options for opening a file, all of which are off.
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Returns once the content of the file, or the names in the folder, would survive a crash.
    ///
    /// A new file also needs a sync of its folder, except on ext4 and in the simulator.
    pub fn sync_all(&self) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.sync_all(),
            Inner::Simulated(file) => file.handle.sync(),
        }
    }

    /// Works like [`sync_all`](Self::sync_all), but can skip metadata such as the modification time.
    pub fn sync_data(&self) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.sync_data(),
            Inner::Simulated(file) => file.handle.sync(),
        }
    }

    /// Truncates the file, or extends it with zeros. The cursor does not move.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        match &self.0 {
            Inner::Real(file) => file.set_len(len),
            Inner::Simulated(file) => file.set_len(len),
        }
    }

    /// Describes the file.
    pub fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Inner::Real(file) => file.metadata().map(Metadata::real),
            Inner::Simulated(file) => file.handle.stat().map(Metadata::simulated),
        }
    }

    /// Returns another handle of the file. Both share one cursor.
    pub fn try_clone(&self) -> io::Result<Self> {
        match &self.0 {
            Inner::Real(file) => Ok(Self(Inner::Real(file.try_clone()?))),
            Inner::Simulated(file) => Ok(Self(Inner::Simulated(file.clone()))),
        }
    }

    /// Reads at an offset, and returns the number of bytes read.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        match &self.0 {
            #[cfg(unix)]
            Inner::Real(file) => file.read_at(buffer, offset),
            #[cfg(windows)]
            Inner::Real(file) => file.seek_read(buffer, offset),
            Inner::Simulated(file) => file.read_at(buffer, offset),
        }
    }

    /// Writes at an offset, and returns the number of bytes written.
    ///
    /// On Linux and in the simulator, a file that is open for appending ignores the offset.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        match &self.0 {
            #[cfg(unix)]
            Inner::Real(file) => file.write_at(bytes, offset),
            #[cfg(windows)]
            Inner::Real(file) => file.seek_write(bytes, offset),
            Inner::Simulated(file) => file.write_at(bytes, offset),
        }
    }

    /// Fills `buffer` from an offset. Fails with `UnexpectedEof` if the file ends first.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        At { file: self, offset }.read_exact(buffer)
    }

    /// Writes all of `bytes` at an offset. After an error the file can have a part of them.
    pub fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        At { file: self, offset }.write_all(bytes)
    }
}

impl Read for &File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &self.0 {
            Inner::Real(file) => (&*file).read(buffer),
            Inner::Simulated(file) => file.read(buffer),
        }
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&*self).read(buffer)
    }
}

impl Write for &File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &self.0 {
            Inner::Real(file) => (&*file).write(bytes),
            Inner::Simulated(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&*self).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for &File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        match &self.0 {
            Inner::Real(file) => (&*file).seek(to),
            Inner::Simulated(file) => file.seek(to),
        }
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        (&*self).seek(to)
    }
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Inner::Real(file) => file.fmt(f),
            Inner::Simulated(_) => f.debug_struct("File").finish_non_exhaustive(),
        }
    }
}

/// A cursor of its own, so that the standard library's loops handle short reads and writes.
struct At<'f> {
    file: &'f File,
    offset: u64,
}

impl Read for At<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl Write for At<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.file.write_at(bytes, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The way in which a file is opened, like [`std::fs::OpenOptions`].
#[derive(Clone, Default, Debug)]
pub struct OpenOptions(Mode);

impl OpenOptions {
    /// Returns options that are all off.
    pub fn new() -> Self {
        Self::default()
    }

    /// Allows reads.
    pub fn read(&mut self, read: bool) -> &mut Self {
        self.0.read = read;
        self
    }

    /// Allows writes.
    pub fn write(&mut self, write: bool) -> &mut Self {
        self.0.write = write;
        self
    }

    /// Allows writes, and puts each at the end of the file.
    pub fn append(&mut self, append: bool) -> &mut Self {
        self.0.append = append;
        self
    }

    /// Empties the file.
    pub fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.0.truncate = truncate;
        self
    }

    /// Creates the file unless it exists.
    pub fn create(&mut self, create: bool) -> &mut Self {
        self.0.create = create;
        self
    }

    /// Creates the file, and fails if it exists.
    pub fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.0.create_new = create_new;
        self
    }

    /// Opens a file with these options.
    pub fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let mode = self.0;
        if let Some(disk) = simulated()? {
            let file = SimulatedFile::open(&*disk, path.as_ref(), mode)?;
            return Ok(File(Inner::Simulated(Arc::new(file))));
        }

        let file = fs::File::options()
            .read(mode.read)
            .write(mode.write)
            .append(mode.append)
            .truncate(mode.truncate)
            .create(mode.create)
            .create_new(mode.create_new)
            .open(path)?;
        Ok(File(Inner::Real(file)))
    }
}
