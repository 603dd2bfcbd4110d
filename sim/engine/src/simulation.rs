//! The public handle of a simulation.

mod network;
mod observing;
mod running;
mod sweeper;

use std::{
    collections::BTreeMap,
    fmt,
    net::IpAddr,
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use septa_core::{Instant, Seed, crypto::Provider};
use septa_driver::runtime::Runtime;

use crate::{
    blocking_files::current_disk,
    call_faults::CallFaults,
    coverage::Coverage,
    current::{Current, CurrentGuard},
    environment::Environment,
    event::Event,
    history::{Checkable, History, Violation},
    host::Boot,
    ids::{NO_HOST, ip_of},
    invariant::{Broken, Invariant, Referee},
    panics,
    plan::{FaultKind, Plan, Timed},
    player::{Player, Unplayable},
    runtime::SimRuntime,
    schedule::Order,
    stats::Stats,
    world::World,
};

/// The default number of steps after which [`Simulation::block_on`] gives up.
///
/// Without a limit, tasks that wake each other forever would hang a test.
pub const DEFAULT_MAX_STEPS: u64 = 2_000_000;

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
    stops_at_standstill: bool,
    describe_message: DescribeMessage,
    is_panic_fatal: bool,
    invariants: Vec<Invariant>,
    players: Vec<Arc<Player>>,
    has_played: bool,
    create_environment: Option<CreateEnvironment>,
}

type DescribeMessage = Arc<dyn Fn(&str, &[u8]) -> Option<String> + Send + Sync>;
type CreateEnvironment = Arc<dyn Fn(&str, &Boot) -> Arc<dyn Environment> + Send + Sync>;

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
        septa_driver::fs::set_simulator(current_disk);
        let world = Arc::new(World::new(order, seed));
        let state = State {
            max_steps: DEFAULT_MAX_STEPS,
            stops_at_standstill: false,
            describe_message: Arc::new(|_, _| None),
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
            let _current = Current { world: Arc::downgrade(world), host: id }.enter();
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

    /// Lets `always!` and the other macros on this thread find the simulation.
    pub(crate) fn enter(&self) -> CurrentGuard {
        Current::of(&self.world).enter()
    }

    pub(crate) fn coverage(&self) -> Coverage {
        self.world.coverage.clone()
    }

    pub(crate) fn call_faults(&self) -> &CallFaults {
        &self.world.call_faults
    }

    /// Sets the time since 1970 at which the simulation has begun.
    #[doc(hidden)]
    pub fn set_date(&self, since_epoch: Duration) {
        self.world.schedule.set_date(since_epoch);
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

    /// Sets the step limit of each call of [`block_on`](Self::block_on). Default: [`DEFAULT_MAX_STEPS`].
    ///
    /// Without this call, a `Test` or an `Isolated` scenario also stops if [time stands still](crate::Stalled::Standstill):
    /// after 200,000 polls at one instant, plus 2,000 for each host and 200 for each connection.
    pub fn set_max_steps(&self, max_steps: u64) {
        self.lock(|state| {
            state.max_steps = max_steps;
            state.stops_at_standstill = false;
        });
    }

    #[doc(hidden)]
    pub fn stop_at_standstill(&self) {
        self.lock(|state| state.stops_at_standstill = true);
    }

    /// Treats a panic of any task as a broken invariant from now on. Its text ends with the file and the line.
    pub fn forbid_panics(&self) {
        panics::install_hook();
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

    /// Returns the history of type `C`, for operations that are shown with `name`. A program uses [`Boot::history`].
    pub fn history<C: Checkable>(&self, name: &str) -> History<C> {
        History::new(&self.world.histories, &self.world.sink, None, name)
    }

    /// Checks all histories, as a scenario's run does when it ends. Open operations count as unknown.
    ///
    /// # Errors
    /// See [`History`].
    pub fn check_histories(&self) -> Result<(), Broken> {
        let checked = self.world.histories.check(&self.world.sink);
        checked.map_err(|Violation { invariant, why, step, at }| Broken { invariant, why, step, at })
    }

    pub(crate) fn are_histories_read_since(&self, since: Instant) -> bool {
        self.world.histories.are_read_since(since)
    }

    /// Returns a handle through which tasks report a broken invariant.
    pub fn referee(&self) -> Referee {
        Referee::new(&self.world)
    }

    /// Drops all tasks and programs. Returns the task and the description of each panic that was not yet taken.
    pub(crate) fn end(&self) -> Vec<(String, String)> {
        let _current = Current::of(&self.world).enter();
        self.world.end();
        self.world.executor.take_panics()
    }

    /// Takes the name and the description of a violation that was reported since the last step.
    pub(crate) fn take_broken(&self) -> Option<(String, String)> {
        self.world.take_broken()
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
        panics
            .into_iter()
            .map(|(task, text)| Panicked { task, message: panics::without_location(&text).to_owned() })
            .collect()
    }

    /// Schedules faults, with their times relative to now. Each ends after its length.
    ///
    /// # Errors
    /// A fault names a host that does not exist. No fault is scheduled then.
    pub fn play(&self, faults: &[Timed]) -> Result<(), Unplayable> {
        let player = Player::new(&self.world, faults)?;
        self.world.call_faults.begin();
        self.world.call_faults.note_chaos(self.now());
        self.spawn("faults", player.clone().run());
        self.lock(|state| {
            state.players.push(player);
            state.has_played = true;
        });
        Ok(())
    }

    /// Ends the active faults and cancels the future ones. Crashed hosts restart.
    pub fn heal(&self) {
        self.heal_majority();
        for player in self.lock(|state| std::mem::take(&mut state.players)) {
            player.end_unhealed();
        }
    }

    /// Returns the numbers of the hosts that stay down or cut off until [`heal`](Self::heal) is called.
    ///
    /// [`Run::chaos`](crate::Run::chaos) leaves such a minority if its scenario has [voters](crate::Scenario::voters).
    pub fn minority(&self) -> Vec<u32> {
        let players = self.lock(|state| state.players.clone());
        let mut hosts = Vec::from_iter(players.iter().flat_map(|player| player.unhealed_hosts()));
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// Works like [`heal`](Self::heal), but leaves the [minority](Self::minority) as it is.
    pub(crate) fn heal_majority(&self) {
        for player in self.lock(|state| state.players.clone()) {
            player.stop();
        }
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

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Simulation {
    /// # Panics
    /// Panics if dropping a task or a program panics.
    fn drop(&mut self) {
        self.world.executor.take_panics();
        let _current = Current::of(&self.world).enter();
        self.world.end();
        if let Some((task, message)) = self.world.executor.take_panics().first()
            && !std::thread::panicking()
        {
            panic!("{task}: {}", panics::without_location(message));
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
