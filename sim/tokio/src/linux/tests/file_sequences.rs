//! Generated sequences of calls on files, in a temporary folder on Linux and in the simulator.

use std::{
    io::{IoSlice, IoSliceMut},
    os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd},
};

use rustix::{
    fs::{self, Access, AtFlags, FallocateFlags, FileType, FlockOperation, Mode, OFlags, RenameFlags, SeekFrom, Stat},
    io::{self, Result},
};

use super::{
    SECOND,
    comparison::{Choices, Program, compare},
    has_trap, with_process,
};
use crate::Test;

const CALLS: usize = 150;
const MAX_OPEN: usize = 4;

/// Symbolic links only lead downwards, so no path leaves the temporary folder.
const NAMES: [&str; 9] = ["a", "a", "b", "b", "c", "c", "a/a", "a/b", "b/a"];
const ODD_PATHS: [&str; 7] = ["a/", "b/", "./c", "a/../b", "a//b", "a/b/c", ""];

/// Makes a call, and returns its text with its result.
macro_rules! traced {
    ($call:expr) => {
        format!("{} = {:?}", stringify!($call), $call)
    };
}

struct Sequence {
    root: OwnedFd,
    open: Vec<OwnedFd>,
}

impl Sequence {
    fn step(&mut self, choices: &mut Choices) -> String {
        match choices.below(10) {
            0 | 1 => self.open(choices),
            2..=5 if !self.open.is_empty() => self.use_descriptor(choices),
            _ => self.use_path(choices),
        }
    }

    /// Returns the root, or now and then an open descriptor of any type.
    fn start(&self, choices: &mut Choices) -> (usize, BorrowedFd<'_>) {
        let index = choices.below(6 * MAX_OPEN).min(MAX_OPEN);
        (index, self.open.get(index).unwrap_or(&self.root).as_fd())
    }

    fn open(&mut self, choices: &mut Choices) -> String {
        let create = OFlags::RDWR | OFlags::CREATE;
        let flags = choices.pick(&[
            create,
            create,
            create | OFlags::EXCL,
            create | OFlags::APPEND,
            create | OFlags::NOFOLLOW,
            OFlags::WRONLY | OFlags::TRUNC,
            OFlags::RDWR | OFlags::SYNC,
            OFlags::RDWR | OFlags::TMPFILE,
            OFlags::RDONLY,
            OFlags::DIRECTORY | OFlags::NOFOLLOW,
            OFlags::PATH,
        ]);
        let (index, start) = self.start(choices);
        let path = path(choices);
        let opened = fs::openat(start, path, flags, Mode::RUSR | Mode::WUSR);

        let line = format!("{index} {path:?} {flags:?}: open = {:?}", opened.as_ref().map(drop));
        if let Ok(fd) = opened {
            self.open.insert(0, fd);
            self.open.truncate(MAX_OPEN);
        }
        line
    }

    fn use_path(&self, choices: &mut Choices) -> String {
        let (index, start) = self.start(choices);
        let other = path(choices);
        let path = path(choices);
        let name = choices.pick(&NAMES);
        let none = AtFlags::empty();
        let result = match choices.below(17) {
            0 | 1 => traced!(fs::mkdirat(start, path, Mode::RWXU)),
            2..=4 => traced!(fs::unlinkat(start, path, none)),
            5 => traced!(fs::unlinkat(start, path, AtFlags::REMOVEDIR)),
            // With a final slash two errors can apply, and POSIX allows either.
            6 | 7 => traced!(fs::renameat(start, path, start, other.trim_end_matches('/'))),
            8 => traced!(fs::renameat_with(start, path, &self.root, other, RenameFlags::NOREPLACE)),
            9 => traced!(fs::linkat(start, path, &self.root, other, none)),
            10 => traced!(fs::symlinkat(name, start, path)),
            11 => traced!(fs::readlinkat(start, name, Vec::new())),
            12 => traced!(fs::statat(start, path, none).map(describe)),
            13 => traced!(fs::statat(start, path, AtFlags::SYMLINK_NOFOLLOW).map(describe)),
            14 => traced!(fs::chmodat(start, path, Mode::RWXU, none)),
            15 => traced!(fs::accessat(start, path, Access::WRITE_OK, none)),
            _ => traced!((list(self.root.as_fd(), "."), list(start, path))),
        };
        format!("{index} {path:?} {other:?} {name:?}: {result}")
    }

    fn use_descriptor(&self, choices: &mut Choices) -> String {
        use FlockOperation::{NonBlockingLockExclusive, NonBlockingLockShared, Unlock};

        let index = choices.below(self.open.len());
        let fd = &self.open[index];
        let at = choices.below(24) as u64;
        let bytes = vec![1 + choices.below(99) as u8; choices.below(8)];
        let len = bytes.len() as u64;
        let lock = choices.pick(&[NonBlockingLockExclusive, NonBlockingLockShared, Unlock]);
        let by_proc = format!("/proc/self/fd/{}", fd.as_raw_fd());
        let mut buffer = [0; 12];

        let result = match choices.below(18) {
            0 | 1 => traced!(io::write(fd, &bytes)),
            2 => traced!(io::pwrite(fd, &bytes, at)),
            3 => traced!(io::pwritev(fd, &[IoSlice::new(&bytes), IoSlice::new(b"!")], at)),
            4 => traced!(io::read(fd, &mut buffer)),
            5 => traced!(io::pread(fd, &mut buffer, at)),
            6 => traced!(io::preadv(fd, &mut [IoSliceMut::new(&mut buffer)], at)),
            7 => traced!(fs::ftruncate(fd, at)),
            8 => traced!(fs::fsync(fd)),
            9 | 10 => traced!(fs::flock(fd, lock)),
            11 => traced!(fs::fcntl_lock(fd, lock)),
            // File systems differ in the other calls on folders.
            _ if fs::fstat(fd).is_ok_and(|stat| is_folder(&stat)) => String::new(),
            12 => traced!(fs::seek(fd, SeekFrom::Current(at as i64 - 12))),
            13 => traced!(fs::seek(fd, SeekFrom::End(at as i64 - 12))),
            14 => traced!(fs::fallocate(fd, FallocateFlags::empty(), at, len)),
            15 => traced!(fs::fallocate(fd, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, at, len)),
            16 => traced!(fs::fcntl_setfl(fd, if at < 12 { OFlags::APPEND } else { OFlags::empty() })),
            _ => traced!(fs::linkat(fs::CWD, by_proc, &self.root, "c", AtFlags::SYMLINK_FOLLOW)),
        };
        format!("{index} {at} {bytes:?} {lock:?}: {result} {buffer:?} {:?}", fs::fstat(fd).map(describe))
    }
}

fn path(choices: &mut Choices) -> &'static str {
    if choices.below(5) == 0 { choices.pick(&ODD_PATHS) } else { choices.pick(&NAMES) }
}

fn is_folder(stat: &Stat) -> bool {
    FileType::from_raw_mode(stat.st_mode) == FileType::Directory
}

fn describe(stat: Stat) -> String {
    let size = if is_folder(&stat) { None } else { Some((stat.st_size, stat.st_nlink)) };
    format!("{:o} {size:?}", stat.st_mode)
}

fn list(start: BorrowedFd<'_>, path: &str) -> Result<Vec<String>> {
    let mut entries = Vec::new();
    for entry in fs::Dir::new(fs::openat(start, path, OFlags::DIRECTORY, Mode::empty())?)? {
        let entry = entry?;
        entries.push(format!("{:?} {:?}", entry.file_name(), entry.file_type()));
    }
    entries.sort();
    Ok(entries)
}

/// The syncs of the long form take longer than the chaos, so an observer keeps the run going.
fn as_process(program: Program) -> Test {
    with_process(move |_| program()).observer("timer", |cx| async move {
        cx.sleep(300 * SECOND).await;
        Ok(())
    })
}

#[test]
fn calls_on_files_have_the_results_of_linux() {
    if !has_trap() {
        return;
    }
    compare(as_process, |choices| {
        let folder = tempfile::tempdir().unwrap();
        let root = fs::open(folder.path(), OFlags::DIRECTORY, Mode::empty()).unwrap();
        let mut sequence = Sequence { root, open: Vec::new() };
        let mut lines = Vec::from_iter((0..CALLS).map(|_| sequence.step(choices)));
        lines.push(traced!(folder.close()));
        lines
    });
}
