//! The shared state of a simulation.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use septa_core::{
    Seed,
    crypto::{Provider, RustCrypto},
};
use septa_driver::runtime::Timer as _;

use crate::{
    call_faults::CallFaults,
    clock::Clock,
    coverage::Coverage,
    disk::Disks,
    event::Event,
    executor::Executor,
    fail_points::FailPoints,
    history::Histories,
    host::SimHost,
    ids::{HostId, MAX_HOSTS, NO_HOST, TaskId},
    network::Network,
    plan::{FaultKind, Restart, Stop},
    rng::LazyRng,
    schedule::{Order, Schedule},
    sink::Sink,
    storage::SimStorage,
    survey::SYNC_TIMEOUT,
    timer::SimTimer,
    udp::Udp,
};

type Deferred = Box<dyn FnOnce(&Arc<World>) + Send>;

pub(crate) struct World {
    pub(crate) schedule: Arc<Schedule>,
    /// True time.
    pub(crate) clock: Arc<Clock>,
    pub(crate) sink: Arc<Sink>,
    pub(crate) network: Arc<Network>,
    pub(crate) udp: Arc<Udp>,
    pub(crate) executor: Executor,
    pub(crate) disks: Disks,
    pub(crate) call_faults: CallFaults,
    pub(crate) histories: Histories,
    pub(crate) coverage: Coverage,
    pub(crate) fail_points: FailPoints,
    state: Mutex<State>,
}

struct State {
    seed: Seed,
    hosts: BTreeMap<HostId, Arc<SimHost>>,
    provider: Arc<dyn Provider>,
    /// The downtime and the kind of restart of each host whose next store will be torn.
    tears: BTreeMap<HostId, (Duration, Restart)>,
    /// The stop that waits for the next sync of each host, after a fault has found its call.
    stops: BTreeMap<HostId, PendingStop>,
    /// Hosts whose store was torn in the current step, or that a stop has struck.
    pending_crashes: Vec<(HostId, Option<PendingStop>)>,
    /// The exits and commands of the current step, after which it is empty again.
    deferred: VecDeque<Deferred>,
    /// Hosts that are down after a torn store or an exit. The code that removes an entry restarts its host.
    restarts: BTreeMap<u64, (HostId, Restart)>,
    last_restart: u64,
    last_fault: u64,
    excused_step: Option<u64>,
    /// The first reported violation of an invariant.
    broken: Option<(String, String)>,
}

/// A stop of a fault at a call.
#[derive(Clone, Copy)]
pub(crate) struct PendingStop {
    pub(crate) id: u64,
    pub(crate) stop: Stop,
    pub(crate) kind: FaultKind,
    pub(crate) downtime: Duration,
    /// A reboot also starts a program that has exited.
    pub(crate) starts_again: bool,
}

impl World {
    pub(crate) fn new(order: Order, seed: u64) -> Self {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_be_bytes());
        let mut root = Seed::from_bytes(bytes);

        let schedule = Arc::new(Schedule::new(order, root.child("schedule")));
        let sink = Arc::new(Sink::new(schedule.clone()));
        let rng = LazyRng::new(root.child("clock"));
        let clock = Arc::new(Clock::new(schedule.clone(), sink.clone(), NO_HOST, rng));
        let network = Network::new(schedule.clone(), sink.clone(), root.child("network"));
        let state = State {
            seed: root,
            hosts: BTreeMap::new(),
            provider: Arc::new(RustCrypto),
            tears: BTreeMap::new(),
            stops: BTreeMap::new(),
            pending_crashes: Vec::new(),
            deferred: VecDeque::new(),
            restarts: BTreeMap::new(),
            last_restart: 0,
            last_fault: 0,
            excused_step: None,
            broken: None,
        };
        let executor = Executor::new(schedule.clone());
        let network = Arc::new(network);
        let udp = Arc::new(Udp::new(network.clone(), clock.clone()));
        Self {
            schedule,
            clock,
            sink,
            network,
            udp,
            executor,
            disks: Disks::default(),
            call_faults: CallFaults::default(),
            histories: Histories::default(),
            coverage: Coverage::default(),
            fail_points: FailPoints::new(seed),
            state: Mutex::new(state),
        }
    }

    /// Adds a host.
    ///
    /// # Panics
    /// Panics if there are already [`MAX_HOSTS`].
    pub(crate) fn add_host(self: &Arc<Self>, name: &str) -> Arc<SimHost> {
        let world = Arc::downgrade(self);
        self.lock(|state| {
            let id = HostId::try_from(state.hosts.len()).unwrap_or(HostId::MAX).saturating_add(1);
            assert!(id <= MAX_HOSTS, "a simulation has addresses for at most {MAX_HOSTS} hosts");
            let mut seed = state.seed.child(name);
            let clock = Clock::new(self.schedule.clone(), self.sink.clone(), id, LazyRng::new(seed.child("clock")));
            let on_torn = move || world.upgrade().into_iter().for_each(|world: Arc<Self>| world.on_torn_store(id));
            let storage = SimStorage::new(LazyRng::new(seed.child("storage")), Arc::new(on_torn));
            let host = Arc::new(SimHost::new(id, name, seed, Arc::new(clock), Arc::new(storage)));
            state.hosts.insert(id, host.clone());
            self.sink.emit(Event::Host { name });
            host
        })
    }

    /// Drops all tasks and programs, which may form reference cycles with the world. Their panics are kept.
    pub(crate) fn end(&self) {
        self.executor.clear();
        for host in self.hosts() {
            let name = host.name.clone();
            let forget = Box::new(move || host.forget_program());
            self.executor.contain(|| format!("{name}, when dropped"), forget);
        }
    }

    /// # Panics
    /// Panics if the host does not exist.
    pub(crate) fn host(&self, id: HostId) -> Arc<SimHost> {
        self.find_host(id).expect("hosts are numbered from 1 in the order in which they were made")
    }

    pub(crate) fn find_host(&self, id: HostId) -> Option<Arc<SimHost>> {
        self.lock(|state| state.hosts.get(&id).cloned())
    }

    /// Starts a recording.
    pub(crate) fn record(&self) {
        let hosts = self.hosts();
        self.sink.record(hosts.iter().map(|host| (&*host.name, host.is_up())));
    }

    /// Starts an export.
    pub(crate) fn export(&self, out: Box<dyn io::Write + Send>) {
        let hosts = self.hosts();
        self.sink.export(out, hosts.iter().map(|host| &*host.name));
    }

    /// Emits that a task is about to be polled.
    pub(crate) fn emit_polled(&self, task: TaskId) {
        let description = if self.sink.is_exporting() { self.executor.describe(task) } else { None };
        let description = description.as_ref().map(|(host, name)| (*host, name.as_str()));
        self.sink.emit(Event::Polled { task, description });
    }

    pub(crate) fn hosts(&self) -> Vec<Arc<SimHost>> {
        self.lock(|state| state.hosts.values().cloned().collect())
    }

    pub(crate) fn draw_seed(&self, name: &str) -> Seed {
        self.lock(|state| state.seed.child(name))
    }

    pub(crate) fn provider(&self) -> Arc<dyn Provider> {
        self.sink.watch(self.lock(|state| state.provider.clone()))
    }

    pub(crate) fn set_provider(&self, provider: Arc<dyn Provider>) {
        self.lock(|state| state.provider = provider);
    }

    pub(crate) fn note(&self, host: HostId, text: &str) {
        self.sink.emit(Event::Note { host, text });
    }

    /// Returns a unique ID for a fault that begins.
    pub(crate) fn next_fault_id(&self) -> u64 {
        self.lock(|state| {
            state.last_fault += 1;
            state.last_fault
        })
    }

    /// Interrupts the next store of a host with a crash that lasts for `length`.
    pub(crate) fn tear_next_store(&self, host: HostId, length: Duration, restart: Restart) {
        if let Some(host) = self.find_host(host) {
            self.lock(|state| state.tears.insert(host.id, (length, restart)));
            host.storage.tear_next();
        }
    }

    /// Cancels the pending faults of connections and disks, and restarts the hosts that wait for that.
    pub(crate) fn cancel_faults(self: &Arc<Self>) {
        self.network.cancel_faults();
        self.sink.traffic.cancel_watches();
        self.call_faults.cancel();
        self.lock(|state| state.stops.clear());
        let (waiting, down) =
            self.lock(|state| (std::mem::take(&mut state.tears), std::mem::take(&mut state.restarts)));
        for host in waiting.keys().filter_map(|host| self.find_host(*host)) {
            host.storage.cancel_tear();
        }
        down.into_values().for_each(|(host, restart)| self.host(host).start(self, restart));
    }

    /// Whether the next store of a host will be interrupted.
    pub(crate) fn is_to_tear(&self, host: HostId) -> bool {
        self.lock(|state| state.tears.contains_key(&host))
    }

    /// Whether a torn store crashes a host at the end of this step.
    pub(crate) fn is_crashing(&self, host: HostId) -> bool {
        self.lock(|state| state.pending_crashes.iter().any(|(crashing, _)| *crashing == host))
    }

    pub(crate) fn on_torn_store(&self, host: HostId) {
        self.sink.fired(FaultKind::TornStore, host);
        self.lock(|state| state.pending_crashes.push((host, None)));
    }

    /// Lets a stop wait for the next sync of a host, at most for [`SYNC_TIMEOUT`].
    pub(crate) fn stop_at_next_sync(self: &Arc<Self>, host: HostId, stop: PendingStop) {
        self.lock(|state| state.stops.insert(host, stop));
        let world = Arc::downgrade(self);
        let timeout = self.sleep(SYNC_TIMEOUT);
        let strike = async move {
            timeout.await;
            let Some(world) = Weak::upgrade(&world) else { return };
            if world.lock(|state| state.stops.get(&host).is_some_and(|waiting| waiting.id == stop.id)) {
                world.strike_waiting_stop(host);
            }
        };
        self.executor.spawn(NO_HOST, "stop at a call".to_owned(), Box::pin(strike));
    }

    pub(crate) fn strike_waiting_stop(&self, host: HostId) {
        if let Some(stop) = self.lock(|state| state.stops.remove(&host)) {
            self.strike_stop(host, stop);
        }
    }

    /// Stops a host at the end of this step.
    pub(crate) fn strike_stop(&self, host: HostId, stop: PendingStop) {
        if !self.is_crashing(host) {
            self.sink.fired(stop.kind, host);
            self.lock(|state| state.pending_crashes.push((host, Some(stop))));
        }
    }

    /// Crashes the hosts whose store was torn, or that a stop has struck. Must not be called while a task runs.
    pub(crate) fn run_pending_crashes(self: &Arc<Self>) {
        while let Some((id, stop)) = self.lock(|state| state.pending_crashes.pop()) {
            let host = self.host(id);
            let Some(PendingStop { stop, downtime, starts_again, .. }) = stop else {
                let tear = self.lock(|state| state.tears.remove(&id));
                let (length, restart) = tear.unwrap_or((Duration::ZERO, Restart::Same));
                host.crash(self);
                self.start_after(length, id, restart);
                continue;
            };

            host.hold();
            match stop {
                Stop::PowerLoss(keeps) => host.cut_power(self, Some(keeps)),
                Stop::Kill => host.kill(self),
            };
            if starts_again {
                host.enable(self);
            }
            self.start_after(downtime, id, Restart::Same);
        }
    }

    /// Ends one hold of a host after `delay`, or when the faults are cancelled.
    pub(crate) fn start_after(self: &Arc<Self>, delay: Duration, host: HostId, restart: Restart) {
        let world = Arc::downgrade(self);
        let sleep = self.sleep(delay);
        let place = self.lock(|state| {
            state.last_restart += 1;
            state.restarts.insert(state.last_restart, (host, restart));
            state.last_restart
        });
        let start = async move {
            sleep.await;
            let Some(world) = Weak::upgrade(&world) else { return };
            if let Some((host, restart)) = world.lock(|state| state.restarts.remove(&place)) {
                world.host(host).start(&world, restart);
            }
        };
        self.executor.spawn(NO_HOST, "restart".to_owned(), Box::pin(start));
    }

    /// Runs `work` at the end of this step.
    pub(crate) fn defer(&self, work: Deferred) {
        self.lock(|state| state.deferred.push_back(work));
    }

    /// Must not be called while a task runs.
    pub(crate) fn run_deferred(self: &Arc<Self>) {
        while let Some(work) = self.lock(|state| state.deferred.pop_front()) {
            work(self);
        }
    }

    /// Waits in true time.
    pub(crate) fn sleep(&self, duration: Duration) -> impl Future<Output = ()> + Send + use<> {
        let mut timer = SimTimer::new(self.clock.clone());
        let deadline = self.schedule.now().saturating_add(duration);
        async move {
            timer.reset(Some(deadline));
            std::future::poll_fn(|cx| timer.poll_expired(cx)).await;
        }
    }

    /// Ignores failures for the rest of this step, in which a host runs on after its crash.
    ///
    /// A blocking call has to return. A real process would be dead, so its reaction to the error is no bug.
    pub(crate) fn excuse_step(&self) {
        self.lock(|state| state.excused_step = Some(self.sink.stats().steps));
    }

    pub(crate) fn is_step_excused(&self) -> bool {
        self.lock(|state| state.excused_step == Some(self.sink.stats().steps))
    }

    /// Reports a broken invariant. Only the first report counts.
    pub(crate) fn break_invariant(&self, invariant: &str, why: String) {
        if self.is_step_excused() {
            return;
        }
        self.lock(|state| {
            state.broken.get_or_insert_with(|| (invariant.to_owned(), why));
        });
    }

    pub(crate) fn take_broken(&self) -> Option<(String, String)> {
        self.lock(|state| state.broken.take())
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
