//! The public handle of a simulation, and its main loop.

use std::{
    collections::BTreeMap,
    fmt, io,
    net::{IpAddr, SocketAddr},
    num::NonZeroU32,
    pin::pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{Instant, Seed, crypto::Provider};
use septa_driver::runtime::Runtime;
use serde::{Deserialize, Serialize};

use crate::{
    current::Current,
    environment::Environment,
    event::Event,
    export::Exported,
    host::Boot,
    ids::{MAIN, NO_HOST, ip_of},
    invariant::{Broken, Invariant, Referee},
    link::LinkOptions,
    plan::{FaultKind, Plan, Timed},
    player::{Player, Unplayable},
    report::Report,
    runtime::SimRuntime,
    schedule::{Due, Order},
    stats::Stats,
    trace::TraceHash,
    world::World,
};

/// The default number of steps after which [`Simulation::block_on`] gives up.
///
/// Without a limit, tasks that wake each other forever would hang a test.
pub const DEFAULT_MAX_STEPS: u64 = 2_000_000;

/// The invariant that [`Simulation::forbid_panics`] adds.
pub const NO_PANICS: &str = "no task panics";

/// A set of hosts with virtual time, an in-memory network and seeded randomness.
///
/// Create hosts with [`host`](Self::host) or [`boot`](Self::boot). Each is a [`Runtime`] with the addresses
/// [`ip`](Self::ip), [`ip6`](Self::ip6), `127.0.0.1` and `::1`. *True time* is the virtual time of the simulation;
/// faults can make the clock of a host differ from it.
///
/// Dropping the simulation drops all its tasks, and panics if dropping one of them panics.
pub struct Simulation {
    world: Arc<World>,
    state: Mutex<State>,
}

struct State {
    max_steps: u64,
    is_panic_fatal: bool,
    invariants: Vec<Invariant>,
    players: Vec<Arc<Player>>,
    has_played: bool,
    create_environment: Option<CreateEnvironment>,
}

type CreateEnvironment = Arc<dyn Fn(&str, &Boot) -> Arc<dyn Environment> + Send + Sync>;

/// The reason why a simulation stopped before the awaited future completed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Stalled {
    /// No task can run and no timer is armed.
    #[error("deadlock: no task can run and no timer is set; waiting tasks: {}", tasks.join(", "))]
    Deadlock {
        /// The names of the waiting tasks, without the awaited future.
        tasks: Vec<String>,
    },
    /// The [step limit](Simulation::set_max_steps) was reached.
    #[error("step limit reached; live tasks: {}", tasks.join(", "))]
    Endless {
        /// The names of the live tasks.
        tasks: Vec<String>,
    },
    /// An invariant was broken.
    #[error(transparent)]
    Broken(#[from] Broken),
}

/// A panic of a spawned task. The other tasks keep running.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Panicked {
    /// The name of the task.
    pub task: String,
    /// The panic message.
    pub message: String,
}

impl Simulation {
    /// Creates a simulation with FIFO task order and perfect links.
    pub fn new(seed: u64) -> Self {
        Self::with_order(seed, Order::Fifo)
    }

    /// Creates a simulation with the given task order.
    pub fn with_order(seed: u64, order: Order) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_be_bytes());
        let world = Arc::new(World::new(order, Seed::from_bytes(bytes)));
        let state = State {
            max_steps: DEFAULT_MAX_STEPS,
            is_panic_fatal: false,
            invariants: Vec::new(),
            players: Vec::new(),
            has_played: false,
            create_environment: None,
        };
        Self { world, state: Mutex::new(state) }
    }

    /// Creates a simulation with the seed, order, link and ciphers of a plan.
    ///
    /// The faults of the plan only occur once they are passed to [`play`](Self::play).
    pub fn of_plan(plan: &Plan) -> Self {
        let simulation = Self::with_order(plan.seed, plan.order);
        simulation.set_link(plan.link);
        simulation.set_provider(plan.crypto.provider());
        simulation
    }

    /// Adds a host and returns its runtime. It cannot restart, so a host that is to crash needs [`boot`](Self::boot).
    ///
    /// # Panics
    /// Panics if there are already 65,535 hosts, which use all addresses.
    pub fn host(&self, name: &str) -> Arc<dyn Runtime> {
        let host = self.world.add_host(name);
        let runtime = Arc::new(SimRuntime::new(self.world.clone(), host.clone(), 0));
        if let Some(create) = self.lock(|state| state.create_environment.clone()) {
            let boot = host.environment(&self.world, runtime.clone(), 0);
            self.world.executor.set_environment(host.id, create(name, &boot));
        }
        runtime
    }

    /// Adds a host that runs `program` now and after each restart. Returns the number of the host.
    ///
    /// # Panics
    /// Panics if there are already 65,535 hosts.
    pub fn boot<F>(&self, name: &str, program: impl Fn(Boot) -> F + Send + Sync + 'static) -> NonZeroU32
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let host = self.world.add_host(name);
        let id = host.id;
        let program = Arc::new(program);
        let create_environment = self.lock(|state| state.create_environment.clone());
        host.set_program(Arc::new(move |world, life| {
            let host = world.host(id);
            let runtime = Arc::new(SimRuntime::new(world.clone(), host.clone(), life));
            let boot = host.environment(world, runtime, life);
            let Some(create) = &create_environment else { return Box::pin(program(boot)) };

            world.executor.set_environment(id, create(&host.name, &boot));
            // The program is called in its task, where it has the environment.
            let program = program.clone();
            Box::pin(async move { program(boot).await })
        }));
        host.boot(&self.world);
        NonZeroU32::MIN.saturating_add(host.id.saturating_sub(1))
    }

    /// Gives an environment to each life of the hosts that are added from now on. `create` receives the host's name.
    #[doc(hidden)]
    pub fn set_environments(&self, create: impl Fn(&str, &Boot) -> Arc<dyn Environment> + Send + Sync + 'static) {
        self.lock(|state| state.create_environment = Some(Arc::new(create)));
    }

    /// Returns a function that reads the true time, and the true time since 1970.
    #[doc(hidden)]
    pub fn clocks(&self) -> impl Fn() -> (Instant, Duration) + Send + Sync + use<> {
        let clock = self.world.clock.clone();
        move || (clock.now(), clock.unix_time())
    }

    /// Leads dials of this TCP port to a host's listener with the lowest port, unless it has one for that address.
    #[doc(hidden)]
    pub fn forward_port(&self, port: u16) {
        self.world.network.forward_port(port);
    }

    /// Whether faults were ever [scheduled](Self::play).
    pub(crate) fn has_played(&self) -> bool {
        self.lock(|state| state.has_played)
    }

    /// Whether this host exists, and has no program with which it could restart.
    pub(crate) fn lacks_program(&self, host: NonZeroU32) -> bool {
        self.world.find_host(host.get()).is_some_and(|host| !host.has_program())
    }

    pub(crate) fn network(&self) -> &crate::network::Network {
        &self.world.network
    }

    /// Returns the IPv4 address of a host. Hosts are numbered from 1 to 65,535.
    pub fn ip(&self, number: u32) -> IpAddr {
        ip_of(number, false)
    }

    /// Returns the IPv6 address of a host. Hosts are numbered from 1 to 65,535.
    pub fn ip6(&self, number: u32) -> IpAddr {
        ip_of(number, true)
    }

    /// Runs the simulation until `future` completes, and returns its output.
    ///
    /// Other tasks continue in the next call.
    ///
    /// # Errors
    /// The simulation deadlocked, reached the step limit, or broke an [invariant](Self::add_invariant). The future is
    /// dropped.
    pub fn block_on<F: Future>(&self, future: F) -> Result<F::Output, Stalled> {
        let _current = Current::of(&self.world).enter();
        let mut future = pin!(future);
        let waker = self.world.executor.main_waker();
        waker.wake_by_ref();
        let (max_steps, is_panic_fatal) = self.lock(|state| (state.max_steps, state.is_panic_fatal));
        for _ in 0..max_steps {
            let Some(due) = self.world.schedule.next() else {
                self.check(self.stats().steps, true)?;
                return Err(Stalled::Deadlock { tasks: self.live_tasks() });
            };
            let step = self.world.sink.begin_step();
            match due {
                Due::Alarm(alarm) => {
                    if alarm.is_late {
                        self.world.sink.fired(FaultKind::LateTimers, alarm.host);
                    }
                    self.world.sink.emit(Event::Alarm { host: alarm.host, is_late: alarm.is_late });
                    alarm.waker.wake();
                }
                Due::Task(id) => {
                    self.world.emit_polled(id);
                    if id == MAIN {
                        self.world.executor.begin_main();
                        let polled = future.as_mut().poll(&mut Context::from_waker(&waker));
                        self.clean_up(is_panic_fatal);
                        if let Poll::Ready(output) = polled {
                            self.check(step, true)?;
                            return Ok(output);
                        }
                    } else {
                        if let Some(paused) = self.world.executor.run(id) {
                            self.world.sink.fired(FaultKind::Pause, paused);
                        }
                        self.clean_up(is_panic_fatal);
                    }
                }
            }
            self.check(step, false)?;
        }
        self.check(self.stats().steps, true)?;
        Err(Stalled::Endless { tasks: self.live_tasks() })
    }

    /// Handles the crashes and panics that the last poll caused.
    fn clean_up(&self, is_panic_fatal: bool) {
        self.world.run_pending_crashes();
        if is_panic_fatal && self.world.executor.has_panics() {
            self.blame_panics();
        }
    }

    /// Runs the simulation for a duration of virtual time.
    ///
    /// # Errors
    /// See [`block_on`](Self::block_on).
    pub fn run_for(&self, duration: Duration) -> Result<(), Stalled> {
        self.block_on(self.sleep(duration))
    }

    /// Runs the simulation until `holds` returns true. Returns false if `within` elapses first.
    ///
    /// `holds` is called at intervals of `every`; zero counts as one nanosecond.
    ///
    /// # Errors
    /// See [`block_on`](Self::block_on).
    pub fn run_until(
        &self,
        within: Duration,
        every: Duration,
        mut holds: impl FnMut() -> bool,
    ) -> Result<bool, Stalled> {
        let deadline = self.now().saturating_add(within);
        loop {
            if holds() {
                return Ok(true);
            }
            let left = deadline.saturating_duration_since(self.now());
            if left.is_zero() {
                return Ok(false);
            }
            self.run_for(left.min(every.max(Duration::from_nanos(1))))?;
        }
    }

    /// Sets the step limit of each call of [`block_on`](Self::block_on). Default: [`DEFAULT_MAX_STEPS`].
    pub fn set_max_steps(&self, max_steps: u64) {
        self.lock(|state| state.max_steps = max_steps);
    }

    /// Treats a panic of any task as a broken invariant from now on.
    pub fn forbid_panics(&self) {
        self.lock(|state| state.is_panic_fatal = true);
    }

    /// Adds a condition that must always hold.
    ///
    /// `holds` is called once per `every` steps, and at the end of each call that runs the simulation. Its error
    /// describes the violation.
    pub fn add_invariant(
        &self,
        name: &str,
        every: u64,
        holds: impl FnMut(Instant) -> Result<(), String> + Send + 'static,
    ) {
        self.lock(|state| state.invariants.push(Invariant::new(name, every, holds)));
    }

    /// Returns a handle through which tasks report a broken invariant.
    pub fn referee(&self) -> Referee {
        Referee::new(&self.world)
    }

    fn check(&self, step: u64, all: bool) -> Result<(), Broken> {
        let now = self.now();
        let broken = self.world.take_broken();
        let (invariant, why) = match broken {
            Some(broken) => broken,
            None => {
                let found = self.lock(|state| {
                    let mut due = state.invariants.iter_mut().filter(|invariant| all || invariant.is_due(step));
                    due.find_map(|invariant| invariant.check(now))
                });
                let Some(broken) = found else { return Ok(()) };
                broken
            }
        };
        Err(Broken { invariant, why, step, at: now })
    }

    /// Drops all tasks and programs. Returns the panics since the last [`take_panics`](Self::take_panics).
    pub(crate) fn end(&self) -> Vec<Panicked> {
        self.world.end();
        self.take_panics()
    }

    /// Takes the name and the description of a violation that was reported since the last step.
    pub(crate) fn take_broken(&self) -> Option<(String, String)> {
        self.world.take_broken()
    }

    fn blame_panics(&self) {
        for Panicked { task, message } in self.take_panics() {
            self.world.break_invariant(NO_PANICS, format!("{task}: {message}"));
        }
    }

    /// Returns the current true time.
    pub fn now(&self) -> Instant {
        self.world.schedule.now()
    }

    /// Waits in virtual time.
    pub fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send + 'static {
        self.world.sleep(duration)
    }

    /// Spawns a task that belongs to no host, so no crash ends it.
    pub fn spawn(&self, name: &str, future: impl Future<Output = ()> + Send + 'static) {
        self.world.executor.spawn(NO_HOST, name.to_owned(), Box::pin(future));
    }

    /// Returns the names of the tasks that have not ended.
    pub fn live_tasks(&self) -> Vec<String> {
        self.world.executor.names()
    }

    /// Returns the panics since the last call.
    pub fn take_panics(&self) -> Vec<Panicked> {
        let panics = self.world.executor.take_panics();
        panics.into_iter().map(|(task, message)| Panicked { task, message }).collect()
    }

    /// Sets the behaviour of future connections, and the latency and jitter of future datagrams.
    pub fn set_link(&self, options: LinkOptions) {
        self.world.network.set_options(options);
    }

    /// Makes `name` resolve to `addrs`. Names that were not added do not resolve.
    pub fn add_name(&self, name: &str, addrs: Vec<IpAddr>) {
        self.world.network.add_name(name, addrs);
    }

    /// Sets the TXT records of `name`. Names that were not added have none.
    pub fn add_txt(&self, name: &str, records: Vec<String>) {
        self.world.network.add_txt(name, records);
    }

    /// Silently stops delivery on all connections. Dials hang. Datagrams are lost.
    pub fn cut_network(&self) {
        self.world.network.set_cut(true);
    }

    /// Ends [`cut_network`](Self::cut_network), and delivers the data that was written meanwhile.
    pub fn heal_network(&self) {
        self.world.network.set_cut(false);
    }

    /// Resets every connection.
    pub fn reset_connections(&self) {
        self.world.network.reset_all();
    }

    /// Makes the next `count` accepts of the listener at `addr` fail with `kind`.
    ///
    /// `addr` must be a host's own address. Returns false and changes nothing if it has no listener.
    pub fn fail_accepts(&self, addr: SocketAddr, kind: io::ErrorKind, count: usize) -> bool {
        self.world.network.fail_accepts(addr, kind, count)
    }

    /// Schedules faults, with their times relative to now. Each ends after its length.
    ///
    /// # Errors
    /// A fault names a host that does not exist. No fault is scheduled then.
    pub fn play(&self, faults: &[Timed]) -> Result<(), Unplayable> {
        let player = Player::new(&self.world, faults)?;
        self.spawn("faults", player.clone().run());
        self.lock(|state| {
            state.players.push(player);
            state.has_played = true;
        });
        Ok(())
    }

    /// Ends the active faults and cancels the future ones. Crashed hosts restart.
    pub fn heal(&self) {
        let players = self.lock(|state| std::mem::take(&mut state.players));
        players.iter().for_each(|player| player.stop());
        self.world.cancel_faults();
        self.world.sink.emit(Event::Healed);
    }

    /// Returns how often faults of each kind have had an effect.
    pub fn faults_fired(&self) -> BTreeMap<FaultKind, u64> {
        self.world.sink.faults_fired()
    }

    /// Returns the current counters.
    pub fn stats(&self) -> Stats {
        self.world.sink.stats()
    }

    /// Sets the cryptography that [`Runtime::provider`] returns. Default: [`Crypto::Real`](crate::Crypto::Real).
    pub fn set_provider(&self, provider: Arc<dyn Provider>) {
        self.world.set_provider(provider);
    }

    /// Derives a seed for the scenario's own randomness. Each call returns a different one.
    pub fn draw_seed(&self, name: &str) -> Seed {
        self.world.draw_seed(name)
    }

    /// Returns the number of live tasks of a host.
    pub fn tasks_of(&self, host: NonZeroU32) -> usize {
        self.world.executor.count_of(host.get())
    }

    /// Returns a hash of all polls and transfers so far, in order. Equal seeds give equal hashes.
    pub fn trace(&self) -> TraceHash {
        self.world.sink.hash()
    }

    /// Starts collecting events in memory for [`recording`](Self::recording). This does not change the run.
    ///
    /// It keeps the first 20,000 hosts with the last 1,000 lives of each, the last 20,000 connections, the last 20,000
    /// notes and the last 1,000 faults. Omitted entries are counted. Notes are silently cut after 1,000 characters.
    pub fn record(&self) {
        self.world.record();
    }

    /// Returns the events since [`record`](Self::record) in true time, or `None` if it was not called.
    ///
    /// The caller fills in the scenario, seed, plan, command and failure.
    pub fn recording(&self) -> Option<Report> {
        self.world.sink.report()
    }

    /// Starts writing every event to `out` as a line of text, including polls and decoded traffic.
    ///
    /// This does not change the run. Lines are written one by one, so `out` should be buffered.
    ///
    /// ```text
    ///      0.020000000s       41  alice         connection 1 > yamux data SYN stream 3 length 20 "\x13/multistream/1.0.0\n"
    /// ```
    ///
    /// Each line begins with the true time and the step. Encrypted data is decoded if its provider was obtained after
    /// this call, from a host or from [`readable`](Self::readable). The first 128 bytes of each Yamux frame are shown.
    /// After 1 GiB, further lines are only counted.
    pub fn export(&self, out: impl io::Write + Send + 'static) {
        self.world.export(Box::new(out));
    }

    /// Ends the export, if there is one, and flushes and drops its writer.
    ///
    /// # Errors
    /// A write failed. Nothing was written after it.
    pub fn end_export(&self) -> io::Result<Exported> {
        Ok(self.take_export()?.map(|(exported, _)| exported).unwrap_or_default())
    }

    pub(crate) fn take_export(&self) -> io::Result<Option<(Exported, Box<dyn io::Write + Send>)>> {
        self.world.sink.end_export()
    }

    /// Wraps a provider so that a running export can show the plaintext of its records.
    ///
    /// The providers that [hosts return](Runtime::provider) are already wrapped.
    pub fn readable(&self, provider: Arc<dyn Provider>) -> Arc<dyn Provider> {
        self.world.sink.watch(provider)
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Simulation {
    /// # Panics
    /// Panics if dropping a task or a program panics.
    fn drop(&mut self) {
        self.world.executor.take_panics();
        self.world.end();
        if let Some((task, message)) = self.world.executor.take_panics().first()
            && !std::thread::panicking()
        {
            panic!("{task}: {message}");
        }
    }
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation")
            .field("now", &self.now())
            .field("tasks", &self.live_tasks())
            .finish_non_exhaustive()
    }
}
