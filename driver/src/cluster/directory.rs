//! A directory as the store of snapshots.

use std::{
    ffi::OsString,
    fs::{self, File},
    io::{self, ErrorKind, Read, Write},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use septa_cluster::snapshots::{MAX_SNAPSHOT_LEN, SnapshotStore, StoreFuture};

use super::mounts;
use crate::{Disk, Node, runtime::FileWrite};

/// The end of the name of a file that is being written.
const UNFINISHED: &str = ".snapshot-part";
/// Age at which such a file counts as left by a crash.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// Keeps [snapshots](super::ClusterOptions::snapshots) as files that only their owner can read.
///
/// The directory must exist, because a mistyped path or a volume that is not mounted must not look like an empty store.
/// On Linux, an empty directory is also refused if `/etc/fstab` puts it on a volume that is not mounted. On Unix, a running
/// instance notices when only the bare mount point is left.
#[derive(Debug)]
pub struct SnapshotDir {
    disk: Disk,
    path: PathBuf,
    seen: Mutex<Seen>,
}

/// What the latest listing has found at the path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Seen {
    NothingYet,
    Directory(Identity),
    /// The directory was there, and is gone.
    Gone,
}

/// The numbers of a directory's device and inode, where the system has them.
type Identity = Option<(u64, u64)>;

impl SnapshotDir {
    /// Names a directory on the node's disk, which can be that of a simulated host.
    pub fn new(node: &Node, path: impl Into<PathBuf>) -> Self {
        Self { disk: Disk::new(node.runtime().clone()), path: path.into(), seen: Mutex::new(Seen::NothingYet) }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn explain<'s, T>(
        &'s self,
        name: &'s str,
        work: impl Future<Output = io::Result<T>> + Send + 's,
    ) -> StoreFuture<'s, T> {
        let advice = |kind| match kind {
            ErrorKind::NotFound => {
                "check the path and that its volume is mounted, or for a new store create the directory"
            }
            ErrorKind::StaleNetworkFileHandle => "mount its volume again, or export a backup of the state into it",
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "make room there for one more snapshot",
            _ => "check the directory, its permissions and the free space",
        };
        Box::pin(async move {
            work.await.map_err(|it| format!("{}: {it}; {}", self.path.join(name).display(), advice(it.kind())))
        })
    }
}

impl SnapshotStore for SnapshotDir {
    fn list(&self) -> StoreFuture<'_, Vec<String>> {
        self.explain("", async {
            let before = *self.seen();
            let listing = self.disk.run(&self.path, false, move |files, path| match files {
                Some(files) => Ok((files.list(path)?, None)),
                None => list(path, before),
            });
            let (names, identity) = listing.await.inspect_err(|error| {
                if before != Seen::NothingYet && error.kind() == ErrorKind::NotFound {
                    *self.seen() = Seen::Gone;
                }
            })?;
            *self.seen() = Seen::Directory(identity);
            // A listed snapshot counts as saved, even if its writer has died before this step.
            self.disk.sync(&self.path).await?;
            Ok(names.into_iter().filter_map(|name| name.into_string().ok()).collect())
        })
    }

    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>> {
        self.explain(name, async move {
            let path = self.path.join(name);
            let content = self.disk.run(&path, false, |files, path| match files {
                Some(files) => files.read(path, 0..MAX_SNAPSHOT_LEN),
                None => read(path),
            });
            Ok(unless_missing(content.await)?.map(Bytes::from))
        })
    }

    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()> {
        self.explain("", async move {
            let part =
                self.path.join(format!(".{:016x}{UNFINISHED}", self.disk.runtime.seed().public_stream().next_u64()));
            let steps = async {
                let written = self.disk.run(&part, false, move |files, path| match files {
                    Some(files) => files.write(path, FileWrite::Replace(&content)),
                    None => create_private(path)?.write_all(&content),
                });
                written.await?;
                self.disk.sync(&part).await?;
                self.disk.rename(&part, self.path.join(name)).await?;
                self.disk.sync(&self.path).await
            };
            let result = steps.await;
            if result.is_err() {
                let _ = self.disk.remove(&part).await;
            }
            result
        })
    }

    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()> {
        self.explain(name, async move { unless_missing(self.disk.remove(self.path.join(name)).await).map(drop) })
    }
}

fn list(path: &Path, before: Seen) -> io::Result<(Vec<OsString>, Identity)> {
    let name = |entry: fs::DirEntry| {
        let mut name = entry.file_name();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            name.push("/");
        }
        name
    };
    let names = fs::read_dir(path)?.map(|entry| entry.map(sweep).map(name)).collect::<io::Result<Vec<_>>>()?;

    let has_snapshot = names.iter().any(|name| name.as_encoded_bytes().ends_with(b".snapshot"));
    if !has_snapshot && let Some(point) = mounts::bare_mount_point(path, mounts::TABLES)? {
        let cause = format!("/etc/fstab has a volume for {}, which is not mounted", point.display());
        return Err(io::Error::new(ErrorKind::StaleNetworkFileHandle, cause));
    }

    // The mount point of a volume that is gone. A volume that is mounted again can have other numbers, too.
    let identity = identity(&fs::metadata(path)?);
    let is_another = matches!(before, Seen::Directory(known) if known != identity);
    if is_another && !has_snapshot {
        return Err(io::Error::new(ErrorKind::StaleNetworkFileHandle, "another directory has taken its place"));
    }
    Ok((names, identity))
}

#[cfg(unix)]
fn identity(metadata: &fs::Metadata) -> Identity {
    use std::os::unix::fs::MetadataExt;
    Some((metadata.dev(), metadata.ino()))
}

#[cfg(not(unix))]
fn identity(_: &fs::Metadata) -> Identity {
    None
}

/// Deletes the file if a crash has left it.
fn sweep(entry: fs::DirEntry) -> fs::DirEntry {
    let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
    if entry.file_name().to_string_lossy().ends_with(UNFINISHED) && age() > Some(ABANDONED_AFTER) {
        let _ = fs::remove_file(entry.path());
    }
    entry
}

/// What is too long or no file reads as empty, and so as damaged. A pipe would block for ever.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    let metadata = fs::metadata(path)?;
    let mut content = Vec::new();
    if metadata.is_file() && metadata.len() <= MAX_SNAPSHOT_LEN {
        File::open(path)?.take(MAX_SNAPSHOT_LEN).read_to_end(&mut content)?;
    }
    Ok(content)
}

fn create_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(None) } else { Err(error) })
}
