//! The disk of a host, with the state that one of its processes has on it.

use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
};

use rustix::process::{getegid, geteuid};
use septa_sim_engine::{
    DISK_SIZE,
    process_disk::{Attributes, Kind, Metadata, MissingFolderSync, ProcessDisk},
};
use septa_sim_libc::{Answer, Errno, ProcessCall, Stat, c};

use super::{
    baseline::Baseline,
    errors::{errno_of, fail},
    locks::Locks,
};
use crate::{
    hints,
    host::Host,
    platform::{life::Life, threads::lock},
};

/// The mount of the latest process of each host, by the host's name.
static MOUNTS: Mutex<BTreeMap<String, Arc<Mount>>> = Mutex::new(BTreeMap::new());
static NEXT_DEVICE: AtomicU32 = AtomicU32::new(1);

/// Records it if a fault has filled the disk of the current process.
pub(in crate::platform) fn note_disk_fault() {
    if let Some(host) = Host::current()
        && Mount::current().is_some_and(|mount| mount.disk.is_full_by_fault())
    {
        host.has_met_disk_fault.store(true, Ordering::Relaxed);
    }
}

/// Warns of a process that counts on the sync of a new file to keep its path.
pub(crate) fn review_disks() {
    for (name, mount) in lock(&MOUNTS).iter() {
        let Some(MissingFolderSync { file, folders }) = mount.disk.missing_folder_sync() else { continue };
        let warning = format!(
            "'{name}' has synced {file:?}, but not the folders {folders:?}, which hold new names on its path. The \
             simulated disk keeps those names, as ext4 does, but POSIX lets a power loss remove them. Call \
             `File::open(folder)?.sync_all()` for each, after creating the file"
        );
        hints::warn("folder", warning);
    }
}

pub(super) struct Mount {
    pub(super) disk: ProcessDisk,
    pub(super) baseline: Arc<Baseline>,
    pub(super) locks: Locks,
    /// Decides the order of listings.
    pub(super) salt: u64,
    /// Each process has its own, because SQLite keeps the locks of all files in a static, by device and inode.
    device: u32,
    umask: AtomicU32,
}

impl Mount {
    /// Mounts the disk for a new process of a host. Only a new disk comes with a baseline.
    pub(super) fn begin(host: &Host, disk: ProcessDisk, baseline: Option<Baseline>) {
        let inherited = Self::current().map(|earlier| earlier.baseline.clone());
        let mount = Arc::new(Self {
            disk,
            baseline: baseline.map(Arc::new).or(inherited).unwrap_or_default(),
            locks: Locks::default(),
            salt: host.runtime.seed().public_stream().next_u64(),
            device: NEXT_DEVICE.fetch_add(1, Ordering::Relaxed),
            umask: AtomicU32::new(0o022),
        });
        lock(&MOUNTS).insert(host.name.clone(), mount);
    }

    /// Returns `None` outside a process.
    pub(super) fn current() -> Option<Arc<Self>> {
        let host = Host::current().filter(|host| host.is_process)?;
        lock(&MOUNTS).get(&host.name).cloned()
    }

    /// Makes a call. Another thread can come first, so that races over files show.
    pub(super) fn perform(&self, call: impl FnOnce() -> io::Result<usize>) -> Answer {
        if let Some(life) = Life::current() {
            life.threads.allow_preemption();
        }
        self.answer(call())
    }

    /// Ends a call. If the host has lost power within it, the thread stops: a real program would see no error.
    pub(super) fn answer<T>(&self, result: io::Result<T>) -> Answer<T> {
        let answer = result.map_err(errno_of);
        if answer.is_err()
            && !self.disk.is_alive()
            && let Some(life) = Life::current()
        {
            life.freeze();
        }
        if matches!(answer, Err(Errno(c::ENOSPC))) && !self.disk.is_full_by_fault() {
            let size = DISK_SIZE >> 20;
            hints::add(format!(
                "a process has filled its disk of {size} MiB, on which the holes of a file take space."
            ));
        }
        if matches!(answer, Err(Errno(c::ENOSPC))) {
            note_disk_fault();
        }
        answer
    }

    pub(super) fn call(&self, call: ProcessCall<'_>) -> io::Result<usize> {
        match call {
            ProcessCall::WorkingFolder(buffer) => {
                let mut path = self.disk.path_of_folder(Path::new(".").into())?.into_os_string().into_encoded_bytes();
                path.push(0);
                let Some(start) = buffer.get_mut(..path.len()) else { return fail(c::ERANGE) };
                start.copy_from_slice(&path);
                Ok(path.len())
            }
            ProcessCall::SetUmask(mask) => Ok(self.umask.swap(mask & 0o777, Ordering::Relaxed) as usize),
            ProcessCall::SyncAll => self.sync(ProcessDisk::sync_all).map(|()| 0),
            ProcessCall::Optional(errno) => fail(errno),
        }
    }

    /// Makes a sync, which takes effect after half its time. As on Linux, it can miss a write that another thread makes
    /// before it returns.
    ///
    /// Other calls take no time, as if the page cache served them. SQLite also makes them under a global mutex, which a
    /// killed thread would keep from all hosts.
    pub(super) fn sync(&self, sync: impl FnOnce(&ProcessDisk) -> io::Result<()>) -> io::Result<()> {
        let Some(life) = Life::current() else { return sync(&self.disk) };
        let time = self.disk.sync_time();
        life.wait_in("fsync", None, Some(time / 2));
        // A torn store can strike here.
        life.threads.resume_preempted();
        sync(&self.disk)?;
        life.wait_in("fsync", None, Some(time - time / 2));
        Ok(())
    }

    /// Returns the mode of a new node.
    pub(super) fn masked(&self, mode: u32) -> u32 {
        mode & 0o7777 & !self.umask.load(Ordering::Relaxed)
    }

    pub(super) fn stat_of(&self, metadata: &Metadata) -> Stat {
        let Attributes { mode, owner: [user, group], accessed, modified, changed, created } = metadata.attributes;
        let file_type = match metadata.kind {
            Kind::File if is_socket(metadata) => c::S_IFSOCK,
            Kind::File => c::S_IFREG,
            Kind::Folder => c::S_IFDIR,
            Kind::Symlink => c::S_IFLNK,
        };
        Stat {
            device: self.device,
            inode: self.baseline.inode(metadata.inode),
            mode: file_type | mode,
            links: metadata.links,
            user: user.unwrap_or(geteuid().as_raw()),
            group: group.unwrap_or(getegid().as_raw()),
            len: metadata.len,
            accessed,
            modified,
            changed,
            created,
        }
    }
}

/// The engine has no kind for the file of a Unix socket, so its mode holds the type.
pub(super) fn is_socket(metadata: &Metadata) -> bool {
    metadata.attributes.mode & c::S_IFMT == c::S_IFSOCK
}
