//! Gives a file of the simulated disk the modes and the cursor that it would have on Linux.

use std::{
    io::{self, ErrorKind, SeekFrom},
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
};

use crate::runtime::{FileHandle, FileSystem, FileWrite};

#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Mode {
    pub(super) read: bool,
    pub(super) write: bool,
    pub(super) append: bool,
    pub(super) truncate: bool,
    pub(super) create: bool,
    pub(super) create_new: bool,
}

impl Mode {
    fn can_write(self) -> bool {
        self.write || self.append
    }

    /// Whether the standard library accepts this combination.
    fn is_valid(self) -> bool {
        if self.append {
            return !self.truncate || self.create_new;
        }
        self.write || (self.read && !self.truncate && !self.create && !self.create_new)
    }
}

pub(super) struct SimulatedFile {
    pub(super) handle: Box<dyn FileHandle>,
    mode: Mode,
    /// Only one thread of a simulation runs at a time.
    cursor: AtomicU64,
}

impl SimulatedFile {
    pub(super) fn open(disk: &dyn FileSystem, path: &Path, mode: Mode) -> io::Result<Self> {
        if !mode.is_valid() {
            return Err(io::Error::new(
                ErrorKind::InvalidInput,
                "these options for opening a file do not fit together",
            ));
        }
        match disk.stat(path) {
            Ok(_) if mode.create_new => return Err(ErrorKind::AlreadyExists.into()),
            Ok(stat) if stat.is_folder && mode.can_write() => return Err(ErrorKind::IsADirectory.into()),
            Ok(_) if mode.truncate => disk.write(path, FileWrite::SetLen(0))?,
            Ok(_) => {}
            Err(_) if mode.create || mode.create_new => disk.write(path, FileWrite::Create { is_executable: false })?,
            Err(error) => return Err(error),
        }
        Ok(Self { handle: disk.open(path)?, mode, cursor: AtomicU64::new(0) })
    }

    pub(super) fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        if !self.mode.read {
            return Err(io::Error::other("the file is not open for reading"));
        }
        let bytes = self.handle.read(offset..offset.saturating_add(buffer.len() as u64))?;
        io::Read::read(&mut bytes.as_slice(), buffer)
    }

    pub(super) fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        if !self.mode.can_write() {
            return Err(io::Error::other("the file is not open for writing"));
        }
        let offset = self.place_of_write(offset)?;
        let Err(error) = self.handle.write(FileWrite::At(offset, bytes)) else { return Ok(bytes.len()) };

        // A full disk takes the bytes up to the file's new end. An error must mean that nothing was written.
        match self.handle.stat()?.len.saturating_sub(offset) {
            written @ 1.. if error.kind() == ErrorKind::StorageFull => Ok(written as usize),
            _ => Err(error),
        }
    }

    pub(super) fn set_len(&self, len: u64) -> io::Result<()> {
        if !self.mode.can_write() {
            return Err(io::Error::new(ErrorKind::InvalidInput, "the file is not open for writing"));
        }
        self.handle.write(FileWrite::SetLen(len))
    }

    pub(super) fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.read_at(buffer, self.cursor.load(Ordering::Relaxed))?;
        self.cursor.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    pub(super) fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let offset = self.place_of_write(self.cursor.load(Ordering::Relaxed))?;
        let count = self.write_at(bytes, offset)?;
        if count > 0 {
            self.cursor.store(offset + count as u64, Ordering::Relaxed);
        }
        Ok(count)
    }

    pub(super) fn seek(&self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(by) => self.handle.stat()?.len.checked_add_signed(by),
            SeekFrom::Current(by) => self.cursor.load(Ordering::Relaxed).checked_add_signed(by),
        };
        let position = position.filter(|position| i64::try_from(*position).is_ok()).ok_or(ErrorKind::InvalidInput)?;
        self.cursor.store(position, Ordering::Relaxed);
        Ok(position)
    }

    fn place_of_write(&self, offset: u64) -> io::Result<u64> {
        Ok(if self.mode.append { self.handle.stat()?.len } else { offset })
    }
}
