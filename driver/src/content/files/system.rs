//! File operations that differ between systems.

#[cfg(unix)]
use std::{
    ffi::OsStr,
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    },
};
use std::{
    fs::{self, DirBuilder, File, FileTimes, Metadata, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

#[cfg(unix)]
use rustix::{fs::OFlags, io::Errno};

use super::long_path::reach;

/// The size of the smallest hole on the usual file systems.
pub(super) const BLOCK: usize = 4096;

/// Opens a file at an offset. It follows no link, and does not wait for a pipe that has taken the file's place.
fn open(options: &mut OpenOptions, path: &Path, offset: u64) -> io::Result<File> {
    #[cfg(unix)]
    options.custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed());
    let mut file = options.open(&*reach(path)?)?;
    if offset > 0 {
        file.seek(SeekFrom::Start(offset))?;
    }
    Ok(file)
}

pub(super) fn read_at(path: &Path, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
    open(File::options().read(true), path, offset)?.read_exact(buffer)
}

/// Converts a time to Unix seconds, rounded down, and nanoseconds.
pub(super) fn to_unix_time(time: SystemTime) -> (i64, u32) {
    const NANOS: i128 = 1_000_000_000;
    let nanos = match time.duration_since(UNIX_EPOCH) {
        Ok(after) => after.as_nanos().cast_signed(),
        Err(before) => -before.duration().as_nanos().cast_signed(),
    };
    (nanos.div_euclid(NANOS) as i64, nanos.rem_euclid(NANOS) as u32)
}

/// Sets the time of the last change of a file, a folder or a link itself.
pub(super) fn set_modified(path: &Path, (seconds, nanos): (i64, u32)) -> io::Result<()> {
    // Windows counts from 1601 in 63 bits, and the conversion of other times would overflow.
    let whole = match seconds {
        -11_644_473_600..0 => UNIX_EPOCH - Duration::from_secs(seconds.unsigned_abs()),
        0..900_000_000_000 => UNIX_EPOCH + Duration::from_secs(seconds.unsigned_abs()),
        _ => return Err(io::ErrorKind::InvalidInput.into()),
    };
    let times = FileTimes::new().set_modified(whole + Duration::from_nanos(nanos.into()));
    fs::set_times_nofollow(&*reach(path)?, times)
}

/// Whether reading a file to its end gives `size` bytes.
pub(super) fn ends_at(path: &Path, size: u64) -> io::Result<bool> {
    let last = size.saturating_sub(1);
    Ok(io::copy(&mut open(File::options().read(true), path, last)?.take(2), &mut io::sink())? == size - last)
}

/// The bytes that a file takes on a disk.
#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn stored(metadata: &Metadata) -> u64 {
    #[cfg(unix)]
    return metadata.blocks().saturating_mul(512);
    #[cfg(not(unix))]
    u64::MAX
}

/// The permission bits. Where there are none, all but those that would make every file executable.
pub(super) fn mode(metadata: &Metadata) -> u16 {
    #[cfg(unix)]
    return (metadata.mode() & 0o777) as u16;
    #[cfg(not(unix))]
    if metadata.is_dir() { 0o777 } else { 0o666 }
}

/// Sets the permission bits, where there are any. It follows a link.
#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn set_mode(path: &Path, mode: u16, is_dir: bool) -> io::Result<()> {
    let path = &*reach(path)?;
    #[cfg(unix)]
    {
        // A folder in a shared one has inherited the bit that passes the group on.
        let inherited = if is_dir { fs::metadata(path)?.mode() & 0o2000 } else { 0 };
        fs::set_permissions(path, fs::Permissions::from_mode(u32::from(mode) | inherited))?;
    }
    Ok(())
}

/// Makes a symbolic link. On Windows that needs a privilege, and a look at the target, which can be another computer.
#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn link(target: &[u8], path: &Path) -> io::Result<()> {
    #[cfg(unix)]
    return std::os::unix::fs::symlink(OsStr::from_bytes(target), &*reach(path)?);
    #[cfg(not(unix))]
    Err(io::ErrorKind::Unsupported.into())
}

/// Writes only the blocks that differ from those in the file, so that its holes stay.
pub(super) fn write_sparse(path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let mut file = open(File::options().read(true).write(true), path, offset)?;
    let mut old = vec![0; bytes.len()];
    file.read_exact(&mut old)?;

    let next = |at: usize| (at + BLOCK - ((offset + at as u64) % BLOCK as u64) as usize).min(bytes.len());
    let mut start = 0;
    while start < bytes.len() {
        let mut end = start;
        while bytes[end..next(end)] != old[end..next(end)] {
            end = next(end);
        }
        if end > start {
            file.seek(SeekFrom::Start(offset + start as u64))?;
            file.write_all(&bytes[start..end])?;
        }
        start = next(end);
    }
    Ok(())
}

/// The number of a file's inode, and the seconds and nanoseconds of its last change.
#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn inode(metadata: &Metadata) -> [i64; 3] {
    #[cfg(unix)]
    return [metadata.ino().cast_signed(), metadata.ctime(), metadata.ctime_nsec()];
    #[cfg(not(unix))]
    [0; 3]
}

/// Opens an existing file for writing.
///
/// A virus scanner or the user can delete a partial file. Creating it again would leave holes for its earlier pieces.
pub(super) fn reopen(path: &Path, offset: u64) -> io::Result<File> {
    open(File::options().write(true), path, offset)
}

/// Opens or creates a file for writing. The user's umask applies.
#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn create(path: &Path, offset: u64, is_executable: bool) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    options.mode(if is_executable { 0o777 } else { 0o666 });
    open(options.write(true).create(true), path, offset)
}

/// Creates a folder that only this user can enter.
pub(super) fn create_private_folder(path: &Path) -> io::Result<()> {
    let builder = &mut DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder.create(path)
}

#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn is_ours(metadata: &Metadata) -> bool {
    #[cfg(unix)]
    return metadata.uid() == rustix::process::geteuid().as_raw();
    #[cfg(not(unix))]
    true
}

#[cfg_attr(not(unix), allow(unused_variables))]
pub(super) fn is_deleted(metadata: &Metadata) -> bool {
    #[cfg(unix)]
    return metadata.nlink() == 0;
    #[cfg(not(unix))]
    false
}

/// Whether the process is short of descriptors or memory, which says nothing about the file.
pub(crate) fn is_shortage(error: &io::Error) -> bool {
    #[cfg(unix)]
    if matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE)) {
        return true;
    }
    error.kind() == io::ErrorKind::OutOfMemory
}

/// Reverses `OsStr::as_encoded_bytes`.
pub(super) fn path_from_bytes(bytes: &[u8]) -> Option<PathBuf> {
    #[cfg(unix)]
    return Some(OsStr::from_bytes(bytes).into());
    #[cfg(not(unix))]
    str::from_utf8(bytes).ok().map(PathBuf::from)
}

/// Flushes the whole file system of `path`.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) fn sync_file_system(path: &Path) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    return Ok(rustix::fs::syncfs(File::open(path)?)?);
    #[cfg(not(target_os = "linux"))]
    Err(io::ErrorKind::Unsupported.into())
}

/// Renames a file or folder, and fails if the new name is taken.
pub(super) fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    let from = &*reach(from)?;
    let to = &*reach(to)?;
    #[cfg(any(target_os = "linux", target_vendor = "apple"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {}
            result => return Ok(result?),
        }
    }
    reserve_and_rename(from, to)
}

/// For Windows, and file systems such as NFS. Unless a hard link works, the new name is empty for a moment.
fn reserve_and_rename(from: &Path, to: &Path) -> io::Result<()> {
    let is_dir = fs::symlink_metadata(from).is_ok_and(|metadata| metadata.is_dir());
    if !is_dir && fs::hard_link(from, to).is_ok() {
        return fs::remove_file(from);
    }

    // On Unix a folder can only replace a folder. On Windows it can replace a file, but a folder only on some systems.
    let as_folder = is_dir && !cfg!(windows);
    let reserved = if as_folder { fs::create_dir(to) } else { File::create_new(to).map(drop) };
    // Where a folder has the name, Windows reports that access is denied.
    reserved.map_err(|error| if to.is_dir() { io::ErrorKind::AlreadyExists.into() } else { error })?;

    // A reservation that stayed would refuse the next attempt.
    let renamed = fs::rename(from, to);
    if renamed.is_err() {
        let _ = if as_folder { fs::remove_dir(to) } else { fs::remove_file(to) };
    }
    renamed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_portable_rename_replaces_nothing() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        for (file, folder) in [("file", "folder"), ("old file", "old folder")] {
            fs::write(at(file), file).unwrap();
            fs::create_dir(at(folder)).unwrap();
        }
        for from in ["file", "folder"] {
            for to in ["old file", "old folder"] {
                assert_eq!(reserve_and_rename(&at(from), &at(to)).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
            }
            reserve_and_rename(&at(from), &at(&format!("new {from}"))).unwrap();
            assert!(!at(from).exists());
        }
        assert_eq!(fs::read(at("new file")).unwrap(), b"file");
    }

    #[test]
    fn a_portable_rename_that_fails_leaves_the_name_free() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        fs::create_dir(at("folder")).unwrap();
        for (from, to) in [("missing", "new"), ("folder", "folder/inside itself")] {
            assert!(reserve_and_rename(&at(from), &at(to)).is_err());
            assert!(!at(to).exists(), "{to}");
        }
    }
}
