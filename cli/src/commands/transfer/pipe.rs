//! Standard input and output as the ends of a transfer.
//!
//! Content is hashed before it is sent, and verified before it is used. So both ends keep it in a temporary folder.

use std::{
    fs::{self, File},
    io::{self, BufWriter, IsTerminal, Write},
    path::{Path, PathBuf},
};

use super::archive;
use crate::{failure::Failure, output::warn, signals};

pub(super) const NEEDS_ROOM: &str = "a pipe goes through a temporary folder, so set TMPDIR to one that has room";

/// A temporary folder that only this user can enter. Dropping it deletes it.
pub(super) struct Spool(tempfile::TempDir);

impl Spool {
    pub(super) fn new() -> Result<Self, Failure> {
        // A terminal that is closed must not leave the folder behind. With `nohup`, this is no terminal.
        if io::stderr().is_terminal() {
            signals::watch_hangup();
        }
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let cannot = |error| Failure::new(format_args!("cannot create a temporary folder: {error}"), NEEDS_ROOM);
        builder.prefix("septa-").tempdir().map(Self).map_err(cannot)
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Reads a stream to its end, into a file with this name.
    pub(super) async fn fill(&self, name: &Path, stream: &Path) -> Result<PathBuf, Failure> {
        let (path, from) = (self.path().join(name), stream.to_owned());
        let copy = move || {
            let mut file = File::create(&path)?;
            match from.to_str() {
                Some("-" | "/dev/stdin") => io::copy(&mut io::stdin().lock(), &mut file),
                _ => io::copy(&mut File::open(from)?, &mut file),
            }
            .map(|len| (path, len))
        };
        let (path, len) = blocking(copy).await.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Failure::new(format_args!("the disk is full at {:?}", self.path()), NEEDS_ROOM)
            }
            _ => Failure::new(format_args!("cannot read {stream:?}: {error}"), "check the program that writes to it"),
        })?;
        if len == 0 {
            let name = if stream == Path::new("-") { "standard input".to_owned() } else { format!("{stream:?}") };
            warn(format_args!("{name} was empty, and is sent as an empty file; check the program that writes to it"));
        }
        Ok(path)
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        // The entries of a received folder that is read-only cannot be deleted.
        #[cfg(unix)]
        let mut folders = vec![self.path().to_owned()];
        #[cfg(unix)]
        while let Some(folder) = folders.pop() {
            let _ = fs::set_permissions(&folder, std::os::unix::fs::PermissionsExt::from_mode(0o700));
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            folders.extend(entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir())).map(|it| it.path()));
        }
    }
}

/// Whether a path that cannot be sent from where it is can be read once. Devices are not: they can be endless.
///
/// Among several paths, a named pipe is not read either, since `*` names it and no program may write to it.
pub(super) fn is_stream(path: &Path, is_alone: bool) -> bool {
    #[cfg(unix)]
    let is_pipe = |found: &fs::Metadata| std::os::unix::fs::FileTypeExt::is_fifo(&found.file_type());
    #[cfg(not(unix))]
    let is_pipe = |_: &fs::Metadata| false;
    let is_descriptor = path.starts_with("/dev/fd") || path.starts_with("/proc/self/fd");
    path == Path::new("/dev/stdin")
        || (path.metadata().is_ok_and(|found| is_pipe(&found) || found.is_file()) && (is_alone || is_descriptor))
}

/// Writes one file to standard output as it is, and anything else as a tar archive.
pub(super) async fn deliver(paths: Vec<PathBuf>, is_file: bool) -> Result<(), Failure> {
    let write = move || {
        let mut out = BufWriter::with_capacity(1 << 16, io::stdout().lock());
        if let ([path], true) = (&paths[..], is_file) {
            return io::copy(&mut File::open(path)?, &mut out).and_then(|_| out.flush());
        }
        archive::write(&paths, out)
    };
    let hint = "check the program or file that takes it, and run the same command again";
    blocking(write).await.map_err(|error| Failure::new(format_args!("the output could not be written: {error}"), hint))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}
