//! Simulated hosts, which outlive crashes of their programs.

use std::{
    fmt,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use septa_core::{Identity, Seed};
use septa_driver::{
    runtime::{BoxFuture, Runtime},
    storage::Storage,
};

use crate::{
    clock::Clock,
    event::Event,
    history::{Checkable, History},
    ids::{HostId, ip_of},
    plan::Restart,
    report::Level,
    storage::SimStorage,
    world::World,
};

/// The code that a host runs each time it starts, given the number of its life.
pub(crate) type Program = Arc<dyn Fn(&Arc<World>, u32) -> BoxFuture<'static, ()> + Send + Sync>;

/// The environment that a program receives when its host starts.
pub struct Boot {
    /// The runtime of the host. After a crash, it cannot spawn, connect, listen or use the disk.
    pub runtime: Arc<dyn Runtime>,
    /// The key pair of the host.
    pub identity: Identity,
    /// The state of the host's node, from earlier lives. For files, use a [`Disk`](septa_driver::Disk).
    pub storage: Arc<dyn Storage>,
    /// The IPv4 address of the host.
    pub ip: IpAddr,
    /// The number of earlier starts.
    pub restarts: u32,
    /// The log of the host.
    pub journal: Journal,
}

impl Boot {
    /// Returns the history of type `C` that all hosts of this run share. The run checks it when it ends.
    ///
    /// # Panics
    /// Panics if the simulation no longer exists.
    pub fn history<C: Checkable>(&self) -> History<C> {
        let world = self.journal.world.upgrade().expect("a history cannot be used after its run");
        let host = world.host(self.journal.host);
        History::new(&world.histories, &world.sink, Some(host.id), &host.name)
    }
}

/// A log whose entries appear in reports and are part of the trace hash.
#[derive(Clone)]
pub struct Journal {
    world: Weak<World>,
    host: HostId,
}

impl Journal {
    /// Adds an entry at the current time.
    pub fn note(&self, text: &str) {
        if let Some(world) = self.world.upgrade() {
            world.note(self.host, text);
        }
    }

    /// Adds an entry that is not part of the trace hash.
    #[doc(hidden)]
    pub fn log(&self, level: Level, text: &str) {
        if let Some(world) = self.world.upgrade() {
            world.sink.emit(Event::Log { host: self.host, level, text });
        }
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Journal({})", self.host)
    }
}

impl fmt::Debug for Boot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Boot")
            .field("ip", &self.ip)
            .field("peer", &self.identity.peer_id())
            .field("restarts", &self.restarts)
            .finish_non_exhaustive()
    }
}

/// A host: its clock and its disk, and whether it is up.
///
/// | state | next state | when |
/// |---|---|---|
/// | up | down | it [crashes](Self::crash) |
/// | down, once or more | up | it was [started](Self::start) as often as it crashed |
pub(crate) struct SimHost {
    pub(crate) id: HostId,
    pub(crate) name: String,
    pub(crate) clock: Arc<Clock>,
    pub(crate) storage: Arc<SimStorage>,
    state: Mutex<State>,
}

struct State {
    seed: Seed,
    /// The number of crashes so far. Runtimes of earlier lives are disabled.
    life: u32,
    active_crashes: u32,
    /// The next start uses a new identity.
    is_new: bool,
    /// The Ed25519 seed of the current identity.
    identity: [u8; 32],
    program: Option<Program>,
}

impl SimHost {
    pub(crate) fn new(id: HostId, name: &str, mut seed: Seed, clock: Arc<Clock>, storage: Arc<SimStorage>) -> Self {
        let identity = draw_identity(&mut seed);
        let state = State { seed, life: 0, active_crashes: 0, is_new: false, identity, program: None };
        Self { id, name: name.to_owned(), clock, storage, state: Mutex::new(state) }
    }

    pub(crate) fn set_program(&self, program: Program) {
        self.lock(|state| state.program = Some(program));
    }

    /// Drops the program, and with it any references to the world. It never starts again.
    pub(crate) fn forget_program(&self) {
        let program = self.lock(|state| state.program.take());
        drop(program);
    }

    pub(crate) fn has_program(&self) -> bool {
        self.lock(|state| state.program.is_some())
    }

    /// The number of the current life, from 0.
    pub(crate) fn life(&self) -> u32 {
        self.lock(|state| state.life)
    }

    pub(crate) fn is_up(&self) -> bool {
        self.lock(|state| state.active_crashes == 0)
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity::from_ed25519_seed(self.lock(|state| state.identity))
    }

    pub(crate) fn draw_seed(&self) -> Seed {
        self.lock(|state| state.seed.child("runtime"))
    }

    /// Crashes the host. Returns false if it was already down; it then needs one more start.
    pub(crate) fn crash(&self, world: &World) -> bool {
        let was_up = self.lock(|state| {
            state.active_crashes += 1;
            state.life += u32::from(state.active_crashes == 1);
            state.active_crashes == 1
        });
        if was_up {
            world.sink.emit(Event::Crash { host: self.id });
            world.network.lose_connections_of(self.id);
            world.executor.end_host(self.id);
            for (path, how) in world.disks.crash(self.id) {
                world.sink.emit(Event::DiskLoss { host: self.id, path: &path, how });
            }
        }
        was_up
    }

    /// Ends one crash. The host starts after the last one, with a new identity if any of them asked for it.
    pub(crate) fn start(&self, world: &Arc<World>, restart: Restart) {
        let comes_up = self.lock(|state| {
            state.is_new |= restart == Restart::New;
            state.active_crashes = state.active_crashes.saturating_sub(1);
            if state.active_crashes > 0 {
                return false;
            }
            if std::mem::take(&mut state.is_new) {
                state.identity = draw_identity(&mut state.seed);
                self.storage.erase();
                world.disks.erase(self.id);
            }
            true
        });
        if comes_up {
            self.boot(world);
        }
    }

    /// Runs the program, if there is one.
    pub(crate) fn boot(&self, world: &Arc<World>) {
        let Some((program, life)) = self.lock(|state| Some((state.program.clone()?, state.life))) else { return };
        world.sink.emit(Event::Boot { host: self.id, life });
        world.executor.spawn(self.id, self.name.clone(), program(world, life));
    }

    /// Returns what the program gets at the start of a life.
    pub(crate) fn environment(&self, world: &Arc<World>, runtime: Arc<dyn Runtime>, life: u32) -> Boot {
        Boot {
            runtime,
            identity: self.identity(),
            storage: self.storage.clone(),
            ip: ip_of(self.id, false),
            restarts: life,
            journal: Journal { world: Arc::downgrade(world), host: self.id },
        }
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn draw_identity(seed: &mut Seed) -> [u8; 32] {
    seed.child("identity").secret_stream().next_key()
}
