//! An open file or folder, and the calls on its content.

use std::{
    ffi::c_int,
    io,
    ops::Range,
    os::{fd::RawFd, unix::ffi::OsStrExt},
    path::PathBuf,
    ptr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicI32, Ordering},
    },
};

use septa_sim_engine::process_disk::{Handle, Kind};
use septa_sim_libc::{Answer, OpenFileCall, c};

use super::{
    errors::{error_of, fail, refused, unsigned},
    listing::Listing,
    locks::{Lock, Mode, Owner, WHOLE_FILE},
    mount::Mount,
};
use crate::{
    hints,
    platform::{
        descriptors::{self, Object},
        threads::lock,
    },
};

/// Maximum number of bytes that one `copy_file_range` copies. It bounds the buffer.
const MAX_COPY_LEN: usize = 1 << 20;

pub(super) struct OpenFile {
    pub(super) handle: Handle,
    mount: Arc<Mount>,
    inode: u64,
    kind: Kind,
    /// The path by which it was opened, for messages.
    label: PathBuf,
    flags: AtomicI32,
    /// An offset in a file, or an index in the listing of a folder.
    position: Mutex<u64>,
    listing: Mutex<Listing>,
}

impl OpenFile {
    /// Returns a new descriptor.
    pub(super) fn open(mount: &Arc<Mount>, handle: Handle, label: PathBuf, flags: c_int) -> io::Result<usize> {
        let metadata = mount.disk.metadata((&handle).into())?;
        let file = Self {
            handle,
            mount: mount.clone(),
            inode: metadata.inode,
            kind: metadata.kind,
            label,
            flags: AtomicI32::new(flags),
            position: Mutex::new(0),
            listing: Mutex::default(),
        };
        descriptors::open(Arc::new(file), flags).map(|fd| fd as usize).map_err(error_of)
    }

    pub(super) fn call(&self, call: OpenFileCall<'_>) -> Answer {
        self.mount.perform(|| if self.has(c::O_PATH) { fail(c::EBADF) } else { self.try_call(call) })
    }

    fn try_call(&self, call: OpenFileCall<'_>) -> io::Result<usize> {
        match call {
            OpenFileCall::Read { buffer, offset } => return self.read_at(buffer, offset),
            OpenFileCall::Write { bytes, offset, flags } => return self.write_at(bytes, offset, flags),
            OpenFileCall::CopyFrom { source, source_offset, offset, len } => {
                return self.copy_from(source, source_offset, offset, len);
            }
            OpenFileCall::Seek { offset, whence } => return self.seek(offset, whence),
            OpenFileCall::List(buffer) => return self.list(buffer),
            OpenFileCall::Sync => self.sync()?,
            OpenFileCall::SyncRange => {
                hints::add("a process called `sync_file_range`, which makes no data durable; `fsync` does.".to_owned());
            }
            OpenFileCall::Resize(_) if !self.can_write() => return fail(c::EINVAL),
            OpenFileCall::Resize(len) => self.mount.disk.resize(&self.handle, &self.label, unsigned(len)?)?,
            OpenFileCall::Allocate { mode, offset, len } => self.allocate(mode, unsigned(offset)?, unsigned(len)?)?,
            OpenFileCall::Advise => {}
            OpenFileCall::LockFile(operation) => self.lock_file(operation)?,
            OpenFileCall::LockRange { command, lock } => self.lock_range(command, lock)?,
            OpenFileCall::Map { .. } => self.check_map()?,
        }
        Ok(0)
    }

    fn has(&self, flags: c_int) -> bool {
        self.flags.load(Ordering::Relaxed) & flags != 0
    }

    fn can_read(&self) -> bool {
        !self.has(c::O_WRONLY | c::O_PATH)
    }

    fn can_write(&self) -> bool {
        self.has(c::O_WRONLY | c::O_RDWR)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.mount.disk.metadata((&self.handle).into())?.len)
    }

    fn start(&self, offset: Option<i64>) -> io::Result<u64> {
        offset.map_or(Ok(*lock(&self.position)), unsigned)
    }

    /// Moves the position, unless the call has an offset of its own.
    fn advance(&self, offset: Option<i64>, start: u64, len: usize) {
        if offset.is_none() {
            *lock(&self.position) = start + len as u64;
        }
    }

    fn read_at(&self, buffer: &mut [u8], offset: Option<i64>) -> io::Result<usize> {
        let start = self.start(offset)?;
        if !self.can_read() {
            return fail(c::EBADF);
        }
        let len = self.mount.disk.read_at(&self.handle, &self.label, start, buffer)?;
        self.advance(offset, start, len);
        Ok(len)
    }

    fn write_at(&self, bytes: &[u8], offset: Option<i64>, flags: c_int) -> io::Result<usize> {
        let mut start = self.start(offset)?;
        if !self.can_write() {
            return fail(c::EBADF);
        }
        if bytes.is_empty() {
            return Ok(0);
        }
        // Linux appends even if the call has an offset.
        if self.has(c::O_APPEND) || flags & c::RWF_APPEND != 0 {
            start = self.len()?;
        }

        let len = self.mount.disk.write_at(&self.handle, &self.label, start, bytes)?;
        self.advance(offset, start, len);
        // `O_SYNC` includes this flag.
        if self.has(c::O_DSYNC) || flags & (c::RWF_SYNC | c::RWF_DSYNC) != 0 {
            self.sync()?;
        }
        Ok(len)
    }

    fn copy_from(
        &self,
        source: RawFd,
        source_offset: Option<i64>,
        offset: Option<i64>,
        len: usize,
    ) -> io::Result<usize> {
        let source = descriptors::get(source).map_err(error_of)?;
        let Some(source) = source.downcast::<Self>() else { return fail(c::EINVAL) };
        if self.has(c::O_APPEND) {
            return fail(c::EBADF);
        }

        let start = source.start(source_offset)?;
        let mut buffer = vec![0; len.min(MAX_COPY_LEN).min(source.len()? as usize)];
        let read = source.read_at(&mut buffer, Some(start.cast_signed()))?;
        let written = self.write_at(&buffer[..read], offset, 0)?;
        source.advance(source_offset, start, written);
        Ok(written)
    }

    fn seek(&self, offset: i64, whence: c_int) -> io::Result<usize> {
        let position = match whence {
            // A file has no holes but the one at its end.
            c::SEEK_DATA | c::SEEK_HOLE if offset.cast_unsigned() >= self.len()? => return fail(c::ENXIO),
            c::SEEK_DATA => unsigned(offset)?,
            c::SEEK_HOLE => self.len()?,
            _ => self.absolute(offset, whence)?,
        };
        *lock(&self.position) = position;
        Ok(position as usize)
    }

    fn absolute(&self, offset: i64, whence: c_int) -> io::Result<u64> {
        let base = match whence {
            c::SEEK_SET => 0,
            c::SEEK_CUR => *lock(&self.position),
            c::SEEK_END => self.len()?,
            _ => return fail(c::EINVAL),
        };
        offset.checked_add_unsigned(base).map_or(fail(c::EINVAL), unsigned)
    }

    fn list(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut position = lock(&self.position);
        let mut listing = lock(&self.listing);
        if *position == 0 || listing.is_empty() {
            *listing = Listing::of(&self.mount, &self.handle)?;
        }
        listing.read(&mut position, buffer)
    }

    fn sync(&self) -> io::Result<()> {
        self.mount.sync(|disk| disk.sync(&self.handle, &self.label))
    }

    /// Answers `fallocate`. It reserves no space beyond the end of the file.
    fn allocate(&self, mode: c_int, offset: u64, len: u64) -> io::Result<()> {
        let keeps_len = mode & c::FALLOC_FL_KEEP_SIZE != 0;
        let clears = match mode & !c::FALLOC_FL_KEEP_SIZE {
            _ if len == 0 => return fail(c::EINVAL),
            0 => false,
            c::FALLOC_FL_ZERO_RANGE => true,
            c::FALLOC_FL_PUNCH_HOLE if keeps_len => true,
            _ => return fail(c::EOPNOTSUPP),
        };
        if !self.can_write() {
            return fail(c::EBADF);
        }

        let old_len = self.len()?;
        if !keeps_len && offset + len > old_len {
            self.mount.disk.resize(&self.handle, &self.label, offset + len)?;
        }
        if clears && offset < old_len {
            let zeros = vec![0; len.min(old_len - offset) as usize];
            self.mount.disk.write_at(&self.handle, &self.label, offset, &zeros)?;
        }
        Ok(())
    }

    /// SQLite maps the index of its log once for each process, and the first process rebuilds it. So memory does.
    fn check_map(&self) -> io::Result<()> {
        if self.label.as_os_str().as_bytes().ends_with(b"-shm") {
            return Ok(());
        }
        let remedy = "Turn off memory maps in this test, so that the program reads and writes the file";
        refused(&format!("called `mmap` on {}, which is not simulated. {remedy}", self.describe()))
    }

    /// Identifies it as the owner of locks. It never moves, since it is in an `Arc`.
    fn id(&self) -> usize {
        ptr::from_ref(self).addr()
    }

    fn lock_file(&self, operation: c_int) -> io::Result<()> {
        let mode = match operation & !c::LOCK_NB {
            c::LOCK_UN => Mode::Unlocked,
            c::LOCK_SH => Mode::Shared,
            c::LOCK_EX => Mode::Exclusive,
            _ => return fail(c::EINVAL),
        };
        let wanted = Lock { owner: Owner::Flock(self.id()), mode, range: WHOLE_FILE };
        // On Linux, a conversion that fails or waits has given up the old lock.
        self.mount.locks.release(self.inode, wanted.owner);
        self.mount.locks.set(self.inode, &wanted, operation & c::LOCK_NB == 0).map_err(error_of)
    }

    fn lock_range(&self, command: c_int, request: &mut c::flock) -> io::Result<()> {
        let owner = match command {
            c::F_GETLK | c::F_SETLK | c::F_SETLKW => Owner::Process,
            _ => Owner::OpenFile(self.id()),
        };
        let (mode, is_allowed) = match request.l_type.into() {
            c::F_UNLCK => (Mode::Unlocked, true),
            c::F_RDLCK => (Mode::Shared, self.can_read()),
            c::F_WRLCK => (Mode::Exclusive, self.can_write()),
            _ => return fail(c::EINVAL),
        };
        let wanted = Lock { owner, mode, range: self.range_of(request)? };

        if matches!(command, c::F_GETLK | c::F_OFD_GETLK) {
            report_conflict(self.mount.locks.conflict(self.inode, &wanted), request);
            return Ok(());
        }
        if !is_allowed {
            return fail(c::EBADF);
        }
        self.mount.locks.set(self.inode, &wanted, matches!(command, c::F_SETLKW | c::F_OFD_SETLKW)).map_err(error_of)
    }

    fn range_of(&self, request: &c::flock) -> io::Result<Range<u64>> {
        let start = self.absolute(request.l_start, request.l_whence.into())?;
        let Some(end) = start.checked_add_signed(request.l_len) else { return fail(c::EINVAL) };
        Ok(if end == start { start..WHOLE_FILE.end } else { start.min(end)..start.max(end) })
    }
}

fn report_conflict(conflict: Option<Lock>, out: &mut c::flock) {
    let Some(Lock { mode, range, .. }) = conflict else {
        out.l_type = c::F_UNLCK as _;
        return;
    };
    out.l_type = if mode == Mode::Shared { c::F_RDLCK } else { c::F_WRLCK } as _;
    out.l_whence = c::SEEK_SET as _;
    out.l_start = range.start.cast_signed();
    out.l_len = if range.end == WHOLE_FILE.end { 0 } else { (range.end - range.start).cast_signed() };
    // No other process has this disk.
    out.l_pid = -1;
}

impl Object for OpenFile {
    fn describe(&self) -> String {
        let noun = if self.kind == Kind::Folder { "folder" } else { "file" };
        format!("the {noun} {:?}", self.label)
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        self.call(OpenFileCall::Read { buffer, offset: None })
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        self.call(OpenFileCall::Write { bytes, offset: None, flags: 0 })
    }

    fn unread_len(&self) -> Answer {
        self.mount.answer(self.len().map(|len| len.saturating_sub(*lock(&self.position)) as usize))
    }

    fn set_status_flags(&self, flags: c_int) {
        self.flags.store(flags, Ordering::Relaxed);
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        if self.has(c::O_PATH) {
            return;
        }
        // As POSIX demands, the process also loses the locks that it has taken through other descriptors.
        for owner in [Owner::Flock(self.id()), Owner::OpenFile(self.id()), Owner::Process] {
            self.mount.locks.release(self.inode, owner);
        }
    }
}
