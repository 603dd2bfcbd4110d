//! Simulated hosts, which outlive crashes of their programs.

use std::{
    fmt,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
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
    ids::{HostId, NO_HOST, ip_of},
    plan::{Keeps, Restart},
    report::Level,
    storage::SimStorage,
    world::World,
};

/// The time from SIGTERM until a process is killed, which is the default of Kubernetes.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(30);
/// The situation that a run counts if the grace period has passed.
pub(crate) const OVERDUE: &str = "a process still ran 30 s after SIGTERM, and was killed";

pub(crate) type Callback = Box<dyn FnOnce() + Send>;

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
    pub(crate) world: Weak<World>,
    pub(crate) host: HostId,
}

impl Journal {
    /// Adds an entry at the current time.
    pub fn note(&self, text: &str) {
        if let Some(world) = self.world.upgrade() {
            world.note(self.host, text);
        }
    }

    /// Adds an entry that is not part of the trace hash.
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
/// | running | terminating | it handles [SIGTERM](Self::terminate) |
/// | running, terminating | stopped | its process [ends](Self::stop) |
/// | any | powered off | it [loses power](Self::cut_power) |
/// | stopped, powered off | running | it is neither [held](Self::hold) nor [disabled](Self::disable) |
pub(crate) struct SimHost {
    pub(crate) id: HostId,
    pub(crate) name: String,
    pub(crate) clock: Arc<Clock>,
    pub(crate) storage: Arc<SimStorage>,
    state: Mutex<State>,
}

struct State {
    seed: Seed,
    /// The number of lives that have ended. Runtimes of earlier lives are disabled.
    life: u32,
    phase: Phase,
    /// The number of faults and restart delays that keep the host from starting.
    holds: u32,
    /// It has exited for good, or a program has stopped it. The end of a fault does not start it.
    is_disabled: bool,
    /// A program has cut it off.
    is_isolated: bool,
    /// One entry for each call that waits for the current termination.
    on_stop: Vec<Callback>,
    /// The next start uses a new identity.
    is_new: bool,
    /// The Ed25519 seed of the current identity.
    identity: [u8; 32],
    program: Option<Program>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Terminating,
    /// The process has ended, but the system still has its unsynced writes.
    Stopped,
    PoweredOff,
}

impl Phase {
    fn is_up(self) -> bool {
        matches!(self, Self::Running | Self::Terminating)
    }
}

impl SimHost {
    pub(crate) fn new(id: HostId, name: &str, mut seed: Seed, clock: Arc<Clock>, storage: Arc<SimStorage>) -> Self {
        let identity = draw_identity(&mut seed);
        let state = State {
            seed,
            life: 0,
            phase: Phase::Running,
            holds: 0,
            is_disabled: false,
            is_isolated: false,
            on_stop: Vec::new(),
            is_new: false,
            identity,
            program: None,
        };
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
        self.lock(|state| state.phase.is_up())
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.lock(|state| state.phase == Phase::Terminating)
    }

    pub(crate) fn replace_isolated(&self, is_isolated: bool) -> bool {
        self.lock(|state| std::mem::replace(&mut state.is_isolated, is_isolated))
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity::from_ed25519_seed(self.lock(|state| state.identity))
    }

    pub(crate) fn draw_seed(&self) -> Seed {
        self.lock(|state| state.seed.child("runtime"))
    }

    /// Keeps the host from starting until a matching call of [`start`](Self::start).
    pub(crate) fn hold(&self) {
        self.lock(|state| state.holds += 1);
    }

    /// Keeps the host from starting until it is [enabled](Self::enable).
    pub(crate) fn disable(&self) {
        self.lock(|state| state.is_disabled = true);
    }

    pub(crate) fn enable(&self, world: &Arc<World>) {
        self.lock(|state| state.is_disabled = false);
        self.start_if_free(world);
    }

    /// Holds the host and cuts its power. Returns false if the power was off.
    pub(crate) fn crash(&self, world: &World) -> bool {
        self.hold();
        self.cut_power(world, None)
    }

    /// Ends the process and loses unsynced writes, at random unless `keeps` says which. Returns false if the power was off.
    pub(crate) fn cut_power(&self, world: &World, keeps: Option<Keeps>) -> bool {
        let before = self.lock(|state| std::mem::replace(&mut state.phase, Phase::PoweredOff));
        if before == Phase::PoweredOff {
            return false;
        }

        world.sink.emit(Event::Crash { host: self.id });
        world.network.power_off(self.id);
        if before.is_up() {
            self.end_life(world);
        }
        world.network.ports(|ports| ports.forget_closed(self.id));
        if keeps.is_some() {
            world.call_faults.note_unsynced(|| world.disks.unsynced(self.id));
        }
        for (path, how) in world.disks.crash(self.id, keeps) {
            world.sink.emit(Event::DiskLoss { host: self.id, path: &path, how });
        }
        true
    }

    /// Sends SIGKILL. Returns false if the host was down.
    pub(crate) fn kill(&self, world: &Arc<World>) -> bool {
        self.stop(world, "is killed")
    }

    /// Ends only the process, and starts it again unless the host is held or disabled. Returns false if it was down.
    pub(crate) fn stop(&self, world: &Arc<World>, how: &str) -> bool {
        if !self.is_up() {
            return false;
        }

        self.lock(|state| state.phase = Phase::Stopped);
        world.sink.emit(Event::Stopped { host: self.id, how });
        self.end_life(world);
        world.disks.close_files(self.id);
        self.start_if_free(world);
        true
    }

    /// Sends SIGTERM, and kills the process after the grace period. Returns false if no signal was sent.
    pub(crate) fn terminate(&self, world: &Arc<World>) -> bool {
        // A supervisor sends it once. Many programs take a second one as an order to skip their shutdown.
        if self.lock(|state| state.phase != Phase::Running) {
            return false;
        }
        self.lock(|state| state.phase = Phase::Terminating);
        if !world.executor.terminate(self.id) {
            return self.stop(world, "is ended by SIGTERM, which it does not handle");
        }

        let id = self.id;
        let life = self.life();
        let signalled_at = self.clock.schedule().now();
        let grace_period = world.sleep(GRACE_PERIOD);
        let weak = Arc::downgrade(world);
        let kill = async move {
            grace_period.await;
            let Some(world) = weak.upgrade() else { return };
            let host = world.host(id);
            if host.life() == life {
                // A paused clock holds up the host's timers and its disk, so it says nothing about the shutdown.
                if !host.clock.was_paused_after(signalled_at) {
                    world.coverage.note(OVERDUE);
                }
                host.stop(&world, &format!("is killed, since it still runs {GRACE_PERIOD:?} after SIGTERM"));
            }
        };
        world.executor.spawn(NO_HOST, "grace period".to_owned(), Box::pin(kill));
        true
    }

    /// Calls `done` as soon as the process is not shutting down.
    pub(crate) fn after_termination(&self, done: Callback) {
        if self.is_terminating() {
            self.lock(|state| state.on_stop.push(done));
        } else {
            done();
        }
    }

    fn end_life(&self, world: &World) {
        self.lock(|state| state.life += 1);
        world.network.lose_connections_of(self.id);
        world.executor.end_host(self.id);
        for done in self.lock(|state| std::mem::take(&mut state.on_stop)) {
            done();
        }
    }

    /// Ends one hold. The host starts after the last one, with a new identity if any of them asked for it.
    pub(crate) fn start(&self, world: &Arc<World>, restart: Restart) {
        self.lock(|state| {
            state.is_new |= restart == Restart::New;
            state.holds = state.holds.saturating_sub(1);
        });
        self.start_if_free(world);
    }

    fn start_if_free(&self, world: &Arc<World>) {
        let comes_up = self.lock(|state| {
            if state.phase.is_up() || state.holds > 0 || state.is_disabled {
                return false;
            }
            state.phase = Phase::Running;
            if std::mem::take(&mut state.is_new) {
                state.identity = draw_identity(&mut state.seed);
                self.storage.erase();
                world.disks.erase(self.id);
            }
            true
        });
        if comes_up {
            world.network.power_on(self.id);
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
