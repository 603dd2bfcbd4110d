//! A host's access to its disk: the time that operations take, and the faults that strike them.

use std::{ffi::OsString, fmt, io, ops::Range, path::Path, sync::Arc, time::Duration};

use septa_driver::runtime::{FileStat, FileSystem, FileWrite};

use crate::{disk::Tree, event::Event, host::SimHost, plan::FaultKind, world::World};

/// The minimum and maximum time of a sync.
const SYNC_TIME: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(10));
/// The minimum and maximum time of any other operation.
const OTHER_TIME: (Duration, Duration) = (Duration::from_micros(10), Duration::from_micros(500));
/// How long `torn-store` waits for a sync after a write. A program that does not sync then crashes anyway.
const SYNC_TIMEOUT: Duration = Duration::from_millis(100);

/// The disk, as one life of a host sees it.
#[derive(Clone)]
pub(crate) struct SimFileSystem {
    pub(crate) world: Arc<World>,
    pub(crate) host: Arc<SimHost>,
    pub(crate) life: u32,
}

impl SimFileSystem {
    /// Draws the time that `slow-disk` adds to blocking work, if that fault is active.
    pub(crate) fn slowdown(&self) -> Option<Duration> {
        let by = self.world.disks.slowness(self.host.id).filter(|by| !by.is_zero())?;
        self.world.sink.fired(FaultKind::SlowDisk, self.host.id);
        Some(self.draw((Duration::from_nanos(1), by)))
    }

    /// Runs `work` in a task of the host, so that a crash can come first.
    pub(crate) fn run_after(&self, time: Duration, name: &str, work: impl FnOnce() + Send + 'static) {
        let sleep = self.world.sleep(time);
        let task = async move {
            sleep.await;
            work();
        };
        self.world.executor.spawn(self.host.id, format!("{}: {name}", self.host.name), Box::pin(task));
    }

    fn draw(&self, (least, most): (Duration, Duration)) -> Duration {
        let range = u64::try_from((most - least).as_nanos()).unwrap_or(u64::MAX).saturating_add(1);
        least + Duration::from_nanos(self.tree(|tree| tree.rng.next_u64()) % range)
    }

    fn tree<T>(&self, work: impl FnOnce(&mut Tree) -> T) -> T {
        self.world.disks.with(self.host.id, || self.host.draw_seed(), work)
    }

    fn is_alive(&self) -> bool {
        self.host.life() == self.life && !self.world.is_crashing(self.host.id)
    }

    fn access<T>(&self, work: impl FnOnce(&mut Tree) -> io::Result<T>) -> io::Result<T> {
        if !self.is_alive() {
            return Err(io::Error::other("the host has crashed"));
        }
        let (result, is_full) = self.tree(|tree| (work(tree), tree.is_full));
        if is_full && result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::StorageFull) {
            self.world.sink.fired(FaultKind::DiskFull, self.host.id);
        }
        result
    }

    fn change(&self, operation: fmt::Arguments<'_>, work: impl FnOnce(&mut Tree) -> io::Result<()>) -> io::Result<()> {
        let result = self.access(work);
        let error = result.as_ref().err().map(io::Error::kind);
        if self.is_alive() {
            self.world.sink.emit(Event::Disk { host: self.host.id, operation, error });
        }
        result
    }

    /// Crashes the host at the end of this step, if `torn-store` is waiting for it.
    fn tear(&self) {
        if self.is_alive() && self.world.is_to_tear(self.host.id) {
            self.host.storage.cancel_tear();
            self.world.on_torn_store(self.host.id);
        }
    }
}

impl FileSystem for SimFileSystem {
    fn schedule(&self, is_sync: bool, work: Box<dyn FnOnce() + Send>) {
        if self.is_alive() {
            let time = self.draw(if is_sync { SYNC_TIME } else { OTHER_TIME });
            let this = self.clone();
            self.run_after(time.saturating_add(self.slowdown().unwrap_or_default()), "disk", move || {
                if is_sync {
                    this.tear();
                }
                work();
            });
        }
    }

    fn read(&self, path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
        self.access(|tree| {
            let bytes = tree.read(path)?;
            let [start, end] = [range.start, range.end].map(|offset| offset.min(bytes.len() as u64) as usize);
            Ok(bytes.get(start..end).unwrap_or_default().to_vec())
        })
    }

    fn write(&self, path: &Path, write: FileWrite<'_>) -> io::Result<()> {
        let (verb, len) = match write {
            FileWrite::Append(bytes) => ("appends to", bytes.len() as u64),
            FileWrite::Replace(bytes) | FileWrite::At(_, bytes) => ("writes", bytes.len() as u64),
            FileWrite::Create { .. } => ("creates", 0),
            FileWrite::SetLen(len) => ("resizes", len),
        };
        self.change(format_args!("{verb} {} ({len} bytes)", path.display()), |tree| tree.write(path, write))?;
        if self.world.is_to_tear(self.host.id) {
            let this = self.clone();
            self.run_after(SYNC_TIMEOUT, "torn store", move || this.tear());
        }
        Ok(())
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        // The work of content has several syncs, and the crash must be able to fall on each of them.
        if self.is_alive() && self.world.is_to_tear(self.host.id) && self.tree(|tree| tree.rng.below(3)) == 0 {
            self.tear();
        }
        self.change(format_args!("syncs {}", path.display()), |tree| tree.sync(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(format_args!("renames {} to {}", from.display(), to.display()), |tree| tree.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(format_args!("removes {}", path.display()), |tree| tree.remove(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.change(format_args!("creates the folder {}", path.display()), |tree| tree.create_dir_all(path))
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<OsString>> {
        self.access(|tree| tree.list(folder))
    }

    fn stat(&self, path: &Path) -> io::Result<FileStat> {
        self.access(|tree| tree.stat(path))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        Ok(self.access(|tree| tree.lock(path))?.map(|lock| Box::new(lock) as _))
    }

    fn is_used(&self) -> bool {
        self.world.disks.is_used(self.host.id)
    }
}
