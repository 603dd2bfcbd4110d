//! A host's disk with the operations that the system calls of a process need. For `septa-sim-tokio`.

use std::{
    ffi::OsString,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use septa_driver::runtime::FileWrite;

pub use crate::disk::{Attributes, Handle, Kind, Metadata, MissingFolderSync, NewNode, Target};
use crate::{
    blocking_files::current_file_system,
    disk::Tree,
    file_system::{SimFileSystem, unless},
    plan::{DiskError, Operation},
};

/// The time that a process has from a new name to the sync of its folder. The end of a run can come between them.
const FOLDER_SYNC_GRACE: Duration = Duration::from_secs(5);

/// The disk, as one process sees it. A `label` is the path that stands for a handle in exports.
pub struct ProcessDisk(SimFileSystem);

/// Puts files on a new disk. No fault strikes them.
pub struct Installer<'t>(&'t mut Tree);

impl Installer<'_> {
    /// Creates a folder and its parents.
    pub fn add_folder(&mut self, path: &Path) -> io::Result<()> {
        self.0.create_dir_all(path)
    }

    /// Creates or replaces a file in an existing folder.
    pub fn add_file(&mut self, path: &Path, mode: u32, bytes: &[u8]) -> io::Result<()> {
        self.0.write(path, FileWrite::Replace(bytes))?;
        self.0.attributes_mut(path.into())?.mode = mode;
        Ok(())
    }
}

impl ProcessDisk {
    /// Returns the disk of the host whose code runs on this thread.
    pub fn current() -> Option<Self> {
        // The caller stops a thread whose host has crashed, so no reaction to that error needs an excuse.
        Some(Self(SimFileSystem { is_blocking: false, ..current_file_system().ok()?? }))
    }

    /// Whether the process still runs. Otherwise, all operations fail.
    pub fn is_alive(&self) -> bool {
        self.0.is_alive()
    }

    /// Whether `disk-full` is active, or a fault has failed a call of this process.
    pub fn is_full_by_fault(&self) -> bool {
        self.0.world.call_faults.has_failed_in(self.0.host.id, self.0.life)
            || self.0.access(|tree| Ok(tree.is_full)).unwrap_or(false)
    }

    /// Calls `install` if no earlier process has used this disk, and makes its files durable.
    pub fn install(&self, install: impl FnOnce(&mut Installer<'_>) -> io::Result<()>) -> io::Result<()> {
        self.0.access(self.stamped(|tree| {
            if tree.start_process() {
                tree.is_full = false;
                install(&mut Installer(tree))?;
                tree.sync_all();
            }
            Ok(())
        }))
    }

    /// Opens an existing node.
    pub fn open(&self, target: Target<'_>) -> io::Result<Handle> {
        self.0.access(|tree| tree.open(target))
    }

    /// Returns `None` if only the last name of the path is missing.
    pub fn kind(&self, target: Target<'_>) -> io::Result<Option<Kind>> {
        self.0.access(|tree| tree.kind(target))
    }

    /// Describes a node.
    pub fn metadata(&self, target: Target<'_>) -> io::Result<Metadata> {
        self.0.access(|tree| tree.metadata(target))
    }

    /// Changes the attributes of a node. In those that `change` gets, `changed` is the current time.
    pub fn set_attributes(&self, target: Target<'_>, change: impl FnOnce(&mut Attributes)) -> io::Result<()> {
        self.0.access(self.stamped(|tree| {
            change(tree.attributes_mut(target)?);
            Ok(())
        }))
    }

    /// Returns the content of a folder, sorted by name.
    pub fn entries(&self, folder: Target<'_>) -> io::Result<Vec<(OsString, Metadata)>> {
        self.0.access(|tree| tree.entries(folder))
    }

    /// Returns the target of a symbolic link.
    pub fn read_link(&self, target: Target<'_>) -> io::Result<PathBuf> {
        self.0.access(|tree| tree.read_link(target))
    }

    /// Returns the absolute path of a folder.
    pub fn path_of_folder(&self, folder: Target<'_>) -> io::Result<PathBuf> {
        self.0.access(|tree| tree.path_of_folder(folder))
    }

    /// Sets the folder from which relative paths start.
    pub fn set_working_folder(&self, folder: Target<'_>) -> io::Result<()> {
        self.0.access(|tree| tree.set_working_folder(folder))
    }

    /// Returns the number of bytes that can still be written.
    pub fn available(&self) -> io::Result<usize> {
        self.0.access(|tree| Ok(tree.available()))
    }

    /// Reads from `offset`, and returns the number of bytes. `label` names the file to faults.
    pub fn read_at(&self, handle: &Handle, label: &Path, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let error = self.0.meet_faults(Operation::Read, label);
        self.0.access(unless(error, |tree| {
            let mut rest = tree.read(handle)?.get(offset.try_into().unwrap_or(usize::MAX)..).unwrap_or_default();
            io::Read::read(&mut rest, buffer)
        }))
    }

    /// Writes as many bytes as fit, and returns their number. Fails if none fits.
    pub fn write_at(&self, handle: &Handle, label: &Path, offset: u64, mut bytes: &[u8]) -> io::Result<usize> {
        let mut error = self.0.meet_faults(Operation::Write, label);
        // A disk that fills up takes a part of one write, and refuses the next.
        let faults = &self.0.world.call_faults;
        if faults.is_refused(self.0.host.id, self.0.life, label) {
            error = Some(DiskError::NoSpace);
        } else if error == Some(DiskError::NoSpace) && bytes.len() > 1 {
            faults.fill(self.0.host.id, self.0.life, label);
            bytes = &bytes[..bytes.len() / 2];
            error = None;
        }
        let write = self.stamped(|tree| tree.write_at(handle, offset, bytes));
        self.0.write_counted(label, FileWrite::At(offset, bytes), unless(error, write))
    }

    /// Cuts or extends a file.
    pub fn resize(&self, handle: &Handle, label: &Path, len: u64) -> io::Result<()> {
        self.0.write_with(label, FileWrite::SetLen(len), self.stamped(|tree| tree.resize(handle, len)))
    }

    /// Draws the time that the caller must let pass before a sync.
    pub fn sync_time(&self) -> Duration {
        self.0.sync_time()
    }

    /// Makes a file's content, or a folder's names, survive a power loss.
    pub fn sync(&self, handle: &Handle, label: &Path) -> io::Result<()> {
        self.0.sync_with(label, Some(handle.into()))
    }

    /// Syncs every file and folder.
    pub fn sync_all(&self) -> io::Result<()> {
        self.0.sync_with(Path::new("all files"), None)
    }

    /// Looks for a synced file that a power loss can remove on other file systems. Also works after an exit.
    pub fn missing_folder_sync(&self) -> Option<MissingFolderSync> {
        let before = match self.is_alive() {
            true => self.0.host.clock.unix_time().saturating_sub(FOLDER_SYNC_GRACE),
            false => Duration::MAX,
        };
        self.0.tree(|tree| tree.missing_folder_sync(before))
    }

    /// Creates a node with a name.
    pub fn create(&self, target: Target<'_>, new: NewNode) -> io::Result<Handle> {
        let create = self.stamped(|tree| tree.create(target, new));
        let path = label_of(target);
        self.0.change_name((Operation::Create, path), format_args!("creates {}", path.display()), create)
    }

    /// Creates a node that is in no folder until it is linked.
    pub fn create_unnamed(&self, new: NewNode) -> io::Result<Handle> {
        self.0.access(self.stamped(|tree| tree.create_unnamed(new)))
    }

    /// Gives a node a further name.
    pub fn link(&self, from: Target<'_>, to: Target<'_>) -> io::Result<()> {
        let link = self.stamped(|tree| tree.link(from, to));
        let [from, to] = [from, to].map(label_of);
        self.0.change_name((Operation::Link, to), format_args!("links {} as {}", from.display(), to.display()), link)
    }

    /// Moves a node, and replaces any at the new name.
    pub fn rename(&self, from: Target<'_>, to: Target<'_>) -> io::Result<()> {
        let rename = self.stamped(|tree| tree.rename(from, to));
        let [from, to] = [from, to].map(label_of);
        self.0.change_name(
            (Operation::Rename, to),
            format_args!("renames {} to {}", from.display(), to.display()),
            rename,
        )
    }

    /// Removes the name of a node.
    pub fn remove(&self, target: Target<'_>) -> io::Result<()> {
        let remove = self.stamped(|tree| tree.remove(target));
        let path = label_of(target);
        self.0.change_name((Operation::Remove, path), format_args!("removes {}", path.display()), remove)
    }

    /// Gives the host's time to the changes of `work`.
    fn stamped<T>(&self, work: impl FnOnce(&mut Tree) -> T) -> impl FnOnce(&mut Tree) -> T {
        let now = self.0.host.clock.unix_time();
        move |tree| {
            tree.set_time(now);
            work(tree)
        }
    }
}

fn label_of(target: Target<'_>) -> &Path {
    match target {
        Target::Open(_) => Path::new("an open file"),
        Target::Path { path, .. } => path,
    }
}
