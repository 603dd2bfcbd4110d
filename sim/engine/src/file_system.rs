//! A host's access to its disk: the time that operations take, and the faults that strike them.

use std::{
    cell::Cell,
    ffi::OsString,
    fmt, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use septa_driver::runtime::{FileHandle, FileStat, FileSystem, FileWrite};

use crate::{
    call_faults::Made,
    current_host::current_host,
    disk::{Handle, Target, Tree},
    event::Event,
    host::SimHost,
    plan::{DiskError, Effect, Fault, FaultKind, Operation},
    survey::SYNC_TIMEOUT,
    world::{PendingStop, World},
};

/// The minimum and maximum time of a sync.
const SYNC_TIME: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(10));
/// The minimum and maximum time of any other operation.
const OTHER_TIME: (Duration, Duration) = (Duration::from_micros(10), Duration::from_micros(500));

thread_local! {
    static VIRTUAL_SLEEP: Cell<Option<fn(Duration)>> = const { Cell::new(None) };
}

/// Lets the blocking syncs of this thread take time. The simulation must run on while the thread sleeps.
pub fn set_virtual_sleep(sleep: fn(Duration)) {
    VIRTUAL_SLEEP.set(Some(sleep));
}

/// The disk, as one life of a host sees it.
#[derive(Clone)]
pub(crate) struct SimFileSystem {
    pub(crate) world: Arc<World>,
    pub(crate) host: Arc<SimHost>,
    pub(crate) life: u32,
    /// The application calls it directly, and so sees the error of a call that a crash interrupts.
    pub(crate) is_blocking: bool,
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

    /// Draws the time that an operation takes.
    fn duration(&self, usual: (Duration, Duration)) -> Duration {
        self.draw(usual).saturating_add(self.slowdown().unwrap_or_default())
    }

    fn draw(&self, (least, most): (Duration, Duration)) -> Duration {
        let range = u64::try_from((most - least).as_nanos()).unwrap_or(u64::MAX).saturating_add(1);
        least + Duration::from_nanos(self.tree(|tree| tree.rng.next_u64()) % range)
    }

    pub(crate) fn tree<T>(&self, work: impl FnOnce(&mut Tree) -> T) -> T {
        self.world.disks.with(self.host.id, || self.host.draw_seed(), work)
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.host.life() == self.life && !self.world.is_crashing(self.host.id)
    }

    pub(crate) fn access<T>(&self, work: impl FnOnce(&mut Tree) -> io::Result<T>) -> io::Result<T> {
        if !self.is_alive() {
            let is_down = !self.host.is_up() || self.world.is_crashing(self.host.id);
            if self.is_blocking && is_down && current_host() == self.host.id {
                self.world.excuse_step();
            }
            return Err(io::Error::other("the host has crashed"));
        }
        let (result, is_full) = self.tree(|tree| (work(tree), tree.is_full));
        if is_full && result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::StorageFull) {
            self.world.sink.fired(FaultKind::DiskFull, self.host.id);
        }
        result
    }

    /// Counts a call, and plays the faults that wait for it. Returns the error with which it must fail.
    pub(crate) fn meet_faults(&self, operation: Operation, path: &Path) -> Option<DiskError> {
        let world = &self.world;
        if operation == Operation::Sync && self.is_alive() {
            world.strike_waiting_stop(self.host.id);
        }
        if !world.call_faults.is_active() || !self.is_alive() {
            return None;
        }

        let file = &*path.to_string_lossy();
        let call = Made { host: self.host.id, start: self.life, operation, file, at: world.schedule.now() };
        let mut error = None;
        for timed in world.call_faults.count(call) {
            let Fault::AtCall { fault, .. } = timed.fault else { continue };
            world.sink.emit(Event::FaultBegins { fault: timed.fault });
            let pending = |stop| PendingStop {
                id: world.next_fault_id(),
                stop,
                kind: fault.kind(),
                downtime: timed.length,
                starts_again: fault.call.is_exact(),
            };
            match fault.effect {
                Effect::StopAt(stop) => world.strike_stop(self.host.id, pending(stop)),
                Effect::StopAfter(stop) => world.stop_at_next_sync(self.host.id, pending(stop)),
                Effect::Error(new) => {
                    world.sink.fired(FaultKind::DiskError, self.host.id);
                    error = Some(new);
                }
            }
            world.sink.emit(Event::FaultEnding { fault: timed.fault });
            world.sink.emit(Event::FaultEnded { fault: timed.fault });
        }
        error
    }

    /// Changes a name.
    pub(crate) fn change_name<T>(
        &self,
        (operation, path): (Operation, &Path),
        text: fmt::Arguments<'_>,
        work: impl FnOnce(&mut Tree) -> io::Result<T>,
    ) -> io::Result<T> {
        let error = self.meet_faults(operation, path);
        self.change(text, unless(error, work))
    }

    fn change<T>(&self, operation: fmt::Arguments<'_>, work: impl FnOnce(&mut Tree) -> io::Result<T>) -> io::Result<T> {
        let result = self.access(work);
        let error = result.as_ref().err().map(io::Error::kind);
        if self.is_alive() {
            self.world.sink.emit(Event::Disk { host: self.host.id, operation, error });
        }
        result
    }

    fn read_from<'a>(&self, target: impl Into<Target<'a>>, path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
        let error = self.meet_faults(Operation::Read, path);
        self.access(unless(error, |tree| {
            let bytes = tree.read(target)?;
            let [start, end] = [range.start, range.end].map(|offset| offset.min(bytes.len() as u64) as usize);
            Ok(bytes.get(start..end).unwrap_or_default().to_vec())
        }))
    }

    pub(crate) fn write_with<T>(
        &self,
        path: &Path,
        write: FileWrite<'_>,
        work: impl FnOnce(&mut Tree) -> io::Result<T>,
    ) -> io::Result<T> {
        let operation = match write {
            FileWrite::Create { .. } => Operation::Create,
            FileWrite::SetLen(_) => Operation::Resize,
            _ => Operation::Write,
        };
        let error = self.meet_faults(operation, path);
        self.write_counted(path, write, unless(error, work))
    }

    /// Makes a write that has [met its faults](Self::meet_faults).
    pub(crate) fn write_counted<T>(
        &self,
        path: &Path,
        write: FileWrite<'_>,
        work: impl FnOnce(&mut Tree) -> io::Result<T>,
    ) -> io::Result<T> {
        let (verb, len) = match write {
            FileWrite::Append(bytes) => ("appends to", bytes.len() as u64),
            FileWrite::Replace(bytes) | FileWrite::At(_, bytes) => ("writes", bytes.len() as u64),
            FileWrite::Create { .. } => ("creates", 0),
            FileWrite::SetLen(len) => ("resizes", len),
        };
        let written = self.change(format_args!("{verb} {} ({len} bytes)", path.display()), work)?;
        if self.world.is_to_tear(self.host.id) {
            let this = self.clone();
            self.run_after(SYNC_TIMEOUT, "torn store", move || this.tear());
        }
        Ok(written)
    }

    pub(crate) fn sync_time(&self) -> Duration {
        self.duration(SYNC_TIME)
    }

    /// Syncs a node, or without one all of them.
    pub(crate) fn sync_with(&self, path: &Path, target: Option<Target<'_>>) -> io::Result<()> {
        let error = self.meet_faults(Operation::Sync, path);
        // Blocking work can have several syncs, and the crash must be able to fall on each of them.
        if self.is_alive() && self.world.is_to_tear(self.host.id) && self.tree(|tree| tree.rng.below(3)) == 0 {
            self.tear();
        }
        let now = self.host.clock.unix_time();
        self.change(format_args!("syncs {}", path.display()), |tree| {
            tree.set_time(now);
            match (target, error) {
                (Some(target), None) => tree.sync(target)?,
                (Some(target), Some(_)) => tree.fail_sync(target)?,
                (None, None) => tree.sync_all(),
                (None, Some(_)) => {}
            }
            error.map_or(Ok(()), |error| Err(error.into()))
        })
    }

    /// Crashes the host at the end of this step, if `torn-store` is waiting for it.
    fn tear(&self) {
        if self.is_alive() && self.world.is_to_tear(self.host.id) {
            self.host.storage.cancel_tear();
            self.world.on_torn_store(self.host.id);
        }
    }
}

/// Replaces the work of a call with its error, if it has one.
pub(crate) fn unless<T>(
    error: Option<DiskError>,
    work: impl FnOnce(&mut Tree) -> io::Result<T>,
) -> impl FnOnce(&mut Tree) -> io::Result<T> {
    move |tree| error.map_or_else(|| work(tree), |error| Err(error.into()))
}

impl From<DiskError> for io::Error {
    fn from(error: DiskError) -> Self {
        match error {
            DiskError::Io => Self::other("input/output error"),
            DiskError::NoSpace => io::ErrorKind::StorageFull.into(),
        }
    }
}

impl FileSystem for SimFileSystem {
    fn schedule(&self, is_sync: bool, work: Box<dyn FnOnce() + Send>) {
        if self.is_alive() {
            let time = self.duration(if is_sync { SYNC_TIME } else { OTHER_TIME });
            let this = self.clone();
            self.run_after(time, "disk", move || {
                if is_sync {
                    this.tear();
                }
                work();
            });
        }
    }

    fn read(&self, path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
        self.read_from(path, path, range)
    }

    fn write(&self, path: &Path, write: FileWrite<'_>) -> io::Result<()> {
        self.write_with(path, write, |tree| tree.write(path, write))
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        self.sync_with(path, Some(path.into()))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn FileHandle>> {
        let handle = self.access(|tree| tree.open(path))?;
        Ok(Box::new(OpenFile { disk: self.clone(), handle, path: path.to_owned() }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let rename = |tree: &mut Tree| tree.rename(from, to);
        self.change_name(
            (Operation::Rename, to),
            format_args!("renames {} to {}", from.display(), to.display()),
            rename,
        )
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change_name((Operation::Remove, path), format_args!("removes {}", path.display()), |tree| {
            tree.remove(path)
        })
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let create = |tree: &mut Tree| tree.create_dir_all(path);
        self.change_name((Operation::Create, path), format_args!("creates the folder {}", path.display()), create)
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

struct OpenFile {
    disk: SimFileSystem,
    handle: Handle,
    /// The path by which it was opened, for the export.
    path: PathBuf,
}

impl FileHandle for OpenFile {
    fn read(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        self.disk.read_from(&self.handle, &self.path, range)
    }

    fn write(&self, write: FileWrite<'_>) -> io::Result<()> {
        self.disk.write_with(&self.path, write, |tree| tree.write_open(&self.handle, write))
    }

    fn sync(&self) -> io::Result<()> {
        // Reads and writes take no time, as if the page cache served them.
        if let Some(sleep) = VIRTUAL_SLEEP.get()
            && self.disk.is_alive()
        {
            sleep(self.disk.sync_time());
        }
        self.disk.sync_with(&self.path, Some((&self.handle).into()))
    }

    fn stat(&self) -> io::Result<FileStat> {
        self.disk.access(|tree| tree.stat(&self.handle))
    }
}
