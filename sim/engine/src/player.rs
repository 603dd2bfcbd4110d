//! The task that injects faults at their planned times.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    num::NonZeroU32,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use septa_core::{Instant, SeedStream};
use septa_driver::runtime::Timer as _;
use serde::{Deserialize, Serialize};

use crate::{
    event::Event,
    ids::{HostId, NO_HOST},
    network::Stall,
    pipe::StallId,
    plan::{Fault, FaultKind, Hosts, Restart, Timed, number_hosts},
    timer::SimTimer,
    world::World,
};

/// The minimum and maximum interval between spurious wakes.
const SPURIOUS_WAKES: (Duration, Duration) = (Duration::from_micros(100), Duration::from_millis(20));

/// A fault names a host that does not exist.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[error("'{0}' names a host that does not exist")]
pub struct Unplayable(pub Fault);

/// Starts and ends the faults of one plan.
pub(crate) struct Player {
    world: Weak<World>,
    state: Mutex<State>,
}

struct State {
    rng: SeedStream,
    /// The remaining starts and ends, with the next one last.
    cues: Vec<Cue>,
    /// The active faults, with their IDs.
    active: Vec<(u64, Timed)>,
    /// The active faults that outlast the plan, with their IDs.
    unhealed: Vec<(u64, Fault)>,
    /// The hosts that each lockstep has paused at the moment, by its ID.
    paused: BTreeMap<u64, Hosts>,
}

struct Cue {
    at: Instant,
    timed: Timed,
    begins: bool,
}

impl Player {
    pub(crate) fn new(world: &Arc<World>, faults: &[Timed]) -> Result<Arc<Self>, Unplayable> {
        let start = world.schedule.now();
        let mut cues = Vec::with_capacity(2 * faults.len());
        for timed in &with_numbers(world, faults)? {
            if timed.fault.hosts().any(|host| world.find_host(host.get()).is_none()) {
                return Err(Unplayable(timed.fault));
            }
            let begin = start.saturating_add(timed.at);
            cues.push(Cue { at: begin, timed: timed.clone(), begins: true });
            cues.push(Cue { at: begin.saturating_add(timed.length), timed: timed.clone(), begins: false });
        }
        // The sort is stable, so simultaneous faults keep the order of the plan.
        cues.sort_by_key(|cue| cue.at);
        cues.reverse();
        let rng = world.draw_seed("faults").public_stream();
        let state = Mutex::new(State { rng, cues, active: Vec::new(), unhealed: Vec::new(), paused: BTreeMap::new() });
        Ok(Arc::new(Self { world: Arc::downgrade(world), state }))
    }

    /// Runs until the last fault has ended.
    pub(crate) async fn run(self: Arc<Self>) {
        let Some(clock) = self.world.upgrade().map(|world| world.clock.clone()) else { return };
        let mut timer = SimTimer::new(clock);
        while let Some(at) = self.lock(|state| state.cues.last().map(|cue| cue.at)) {
            timer.reset(Some(at));
            poll_fn(|cx| timer.poll_expired(cx)).await;
            // The cue may have been cancelled during the wait.
            let Some(cue) = self.lock(|state| state.cues.pop_if(|cue| cue.at == at)) else { continue };
            if cue.begins {
                self.begin(&cue.timed);
            } else {
                self.end(&cue.timed);
            }
        }
    }

    /// Ends the active faults, except for the unhealed ones, and cancels the future ones.
    pub(crate) fn stop(&self) {
        let active = self.lock(|state| {
            state.cues.clear();
            state.active.clone()
        });
        active.iter().for_each(|(_, timed)| self.end(timed));
    }

    pub(crate) fn unhealed_hosts(&self) -> Vec<HostId> {
        self.lock(|state| state.unhealed.iter().flat_map(|(_, fault)| fault.hosts()).map(HostId::from).collect())
    }

    pub(crate) fn end_unhealed(&self) {
        let Some(world) = self.world.upgrade() else { return };
        for (number, fault) in self.lock(|state| std::mem::take(&mut state.unhealed)) {
            self.finish(&world, number, fault);
        }
    }

    fn begin(self: &Arc<Self>, timed: &Timed) {
        let Some(world) = self.world.upgrade() else { return };
        if let Fault::Aimed { host, after, points, .. } = timed.fault {
            let number = world.next_fault_id();
            world.sink.traffic.watch(number, host.get(), points, after);
            let strike = self.clone().strike(number, Timed { fault: timed.fault.unaimed(), ..timed.clone() });
            return world.executor.spawn(NO_HOST, "aimed fault".to_owned(), Box::pin(strike));
        }
        if let Fault::AtCall { .. } = timed.fault {
            return world.call_faults.arm(timed);
        }
        septa_core::log!(DEBUG, "fault began", fault = timed.fault);
        world.sink.emit(Event::FaultBegins { fault: timed.fault });
        let number = world.next_fault_id();
        self.lock(|state| match timed.fault {
            Fault::Unhealed { .. } => state.unhealed.push((number, timed.fault)),
            _ => state.active.push((number, timed.clone())),
        });
        begin(&world, number, timed);
        if let Fault::Lockstep { hosts, every } = timed.fault {
            let task = self.clone().keep_in_lockstep(number, hosts, every);
            world.executor.spawn(NO_HOST, "lockstep".to_owned(), Box::pin(task));
        }
        if let Fault::SpuriousWakes { host } = timed.fault {
            let task = self.clone().wake_spuriously(host.get(), timed.clone());
            world.executor.spawn(NO_HOST, "spurious wakes".to_owned(), Box::pin(task));
        }
    }

    fn end(&self, timed: &Timed) {
        let Some(world) = self.world.upgrade() else { return };
        // Identical faults end at the same time, so any match will do.
        let was_active = self.lock(|state| {
            let place = state.active.iter().position(|(_, other)| other == timed)?;
            Some(state.active.remove(place))
        });
        if let Some((number, _)) = was_active {
            self.finish(&world, number, timed.fault);
        }
    }

    fn finish(&self, world: &Arc<World>, number: u64, fault: Fault) {
        world.sink.emit(Event::FaultEnding { fault });
        self.resume_lockstep(number);
        end(world, number, fault);
        septa_core::log!(DEBUG, "fault ended", fault = fault);
        world.sink.emit(Event::FaultEnded { fault });
    }

    async fn keep_in_lockstep(self: Arc<Self>, number: u64, hosts: Hosts, every: Duration) {
        while self.lock(|state| state.active.iter().any(|(active, _)| *active == number)) {
            let Some(world) = self.world.upgrade() else { return };
            for host in hosts.iter() {
                world.executor.pause(host.get());
            }
            self.lock(|state| state.paused.insert(number, hosts));
            let end_of_pause = world.sleep(every / 4 * 3);
            let end_of_period = world.sleep(every);
            drop(world);

            end_of_pause.await;
            self.resume_lockstep(number);
            end_of_period.await;
        }
    }

    fn resume_lockstep(&self, number: u64) {
        let Some(hosts) = self.lock(|state| state.paused.remove(&number)) else { return };
        let Some(world) = self.world.upgrade() else { return };
        for host in hosts.iter() {
            world.executor.resume(host.get());
        }
    }

    /// Plays an aimed fault once its watch has counted down.
    async fn strike(self: Arc<Self>, watch: u64, timed: Timed) {
        let Some(sink) = self.world.upgrade().map(|world| world.sink.clone()) else { return };
        if sink.traffic.passed(watch).await {
            self.begin(&timed);
            let Some(sleep) = self.world.upgrade().map(|world| world.sleep(timed.length)) else { return };
            sleep.await;
            self.end(&timed);
        }
    }

    async fn wake_spuriously(self: Arc<Self>, host: HostId, timed: Timed) {
        let (least, most) = SPURIOUS_WAKES;
        while self.lock(|state| state.active.iter().any(|(_, active)| *active == timed)) {
            let Some(world) = self.world.upgrade() else { return };
            for _ in 0..world.executor.wake_host(host) {
                world.sink.fired(FaultKind::SpuriousWakes, host);
            }
            let range = u64::try_from((most - least).as_nanos()).unwrap_or(u64::MAX);
            let drawn = self.lock(|state| state.rng.next_u64() % range);
            let sleep = world.sleep(least + Duration::from_nanos(drawn));
            drop(world);
            sleep.await;
        }
    }

    fn lock<T>(&self, f: impl FnOnce(&mut State) -> T) -> T {
        f(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Replaces names in faults that do not come from a scenario's plan.
fn with_numbers(world: &World, faults: &[Timed]) -> Result<Vec<Timed>, Unplayable> {
    let hosts = world.hosts();
    let names = Vec::from_iter(hosts.iter().map(|host| host.name.as_str()));
    let mut numbered = Vec::new();
    for timed in faults {
        numbered.extend(number_hosts(timed, &names).map_err(|_| Unplayable(timed.fault))?);
    }
    Ok(numbered)
}

fn begin(world: &Arc<World>, number: u64, timed: &Timed) {
    let (network, now) = (&world.network, world.schedule.now());
    match timed.fault {
        fault @ (Fault::Stall { .. } | Fault::Partition { .. } | Fault::Isolate { .. } | Fault::Split { .. }) => {
            stalls(number, fault).for_each(|stall| network.stall(stall));
        }
        Fault::Pause { host } => world.executor.pause(host.get()),
        Fault::Sleep { host } => {
            world.executor.pause(host.get());
            world.host(host.get()).clock.suspend();
            network.stall(isolation_of_sleep(number, host));
            world.sink.fired(FaultKind::Sleep, host.get());
        }
        Fault::UnevenLinks => network.unevenness().begin(world.draw_seed("uneven links").public_stream().next_u64()),
        Fault::Reset { one, other, after } => {
            let ways = [(one, other), (other, one)].map(|(from, to)| network.between(from.get(), to.get()));
            ways.iter().flatten().for_each(|way| way.with(|pipe| pipe.plan_reset(after)));
        }
        Fault::Fin { from, to } => {
            let ways = network.between(from.get(), to.get());
            ways.iter().for_each(|way| way.with(|pipe| pipe.cut_short(now)));
        }
        Fault::Tamper { from, to, how, after } => {
            let ways = network.between(from.get(), to.get());
            ways.iter().for_each(|way| way.with(|pipe| pipe.tamper(how, after)));
        }
        Fault::Dial { to, how } => network.fail_dials(to.get(), how),
        Fault::Udp { host, how } => world.udp.begin_fault(number, host.get(), how),
        Fault::Path { host, how } => network.begin_path_fault(number, host, how, timed.length),
        Fault::Crash { host, .. } => {
            if world.host(host.get()).crash(world) {
                world.sink.fired(FaultKind::Crash, host.get());
            }
        }
        Fault::Kill { host } | Fault::Terminate { host } => {
            let kind = timed.fault.kind();
            let host = world.host(host.get());
            host.hold();
            let has_struck = if kind == FaultKind::Kill { host.kill(world) } else { host.terminate(world) };
            if has_struck {
                world.sink.fired(kind, host.id);
            }
        }
        Fault::TornStore { host, restart } => world.tear_next_store(host.get(), timed.length, restart),
        Fault::ClockPause { host } => world.host(host.get()).clock.pause(number),
        Fault::CalendarJump { host, seconds } => world.host(host.get()).clock.jump(seconds),
        Fault::ClockDrift { host, ppm } => world.host(host.get()).clock.drift(number, ppm),
        Fault::LateTimers { host, by } => world.host(host.get()).clock.start_lateness(by),
        Fault::FailPoint { points, percent } => world.fail_points.begin_fault(number, points, percent),
        Fault::Unhealed { .. } => begin(world, number, &Timed { fault: timed.fault.unaimed(), ..timed.clone() }),
        Fault::SpuriousWakes { .. }
        | Fault::Aimed { .. }
        | Fault::AtCall { .. }
        | Fault::Lockstep { .. }
        | Fault::Named { .. } => {}
        Fault::DiskFull { .. } | Fault::SlowDisk { .. } => world.disks.begin_fault(number, timed.fault),
    }
}

fn end(world: &Arc<World>, number: u64, fault: Fault) {
    let network = &world.network;
    match fault {
        Fault::Stall { .. } | Fault::Partition { .. } | Fault::Isolate { .. } | Fault::Split { .. } => {
            stalls(number, fault).for_each(|stall| network.resume(stall));
        }
        Fault::Pause { host } => world.executor.resume(host.get()),
        Fault::Sleep { host } => {
            network.resume(isolation_of_sleep(number, host));
            network.topology(|topology| topology.addresses.touch(network.now(), host.get()));
            world.host(host.get()).clock.wake();
            world.executor.resume(host.get());
        }
        Fault::UnevenLinks => network.unevenness().end(),
        Fault::Dial { to, how } => network.heal_dials(to.get(), how),
        Fault::Path { host, how } => network.end_path_fault(number, host, how),
        Fault::Udp { .. } => world.udp.end_fault(number),
        Fault::Crash { host, restart } => world.host(host.get()).start(world, restart),
        Fault::Kill { host } | Fault::Terminate { host } => world.host(host.get()).start(world, Restart::Same),
        Fault::ClockPause { host } => world.host(host.get()).clock.resume(number),
        Fault::ClockDrift { host, ppm } => world.host(host.get()).clock.stop_drift(number, ppm),
        Fault::LateTimers { host, by } => world.host(host.get()).clock.stop_lateness(by),
        Fault::DiskFull { .. } | Fault::SlowDisk { .. } => world.disks.end_fault(number),
        Fault::FailPoint { .. } => world.fail_points.end_fault(number),
        Fault::Unhealed { .. } => end(world, number, fault.unaimed()),
        Fault::TornStore { .. }
        | Fault::Lockstep { .. }
        | Fault::Reset { .. }
        | Fault::Fin { .. }
        | Fault::Tamper { .. }
        | Fault::CalendarJump { .. }
        | Fault::Aimed { .. }
        | Fault::AtCall { .. }
        | Fault::Named { .. }
        | Fault::SpuriousWakes { .. } => {}
    }
}

fn isolation_of_sleep(number: u64, host: NonZeroU32) -> Stall {
    Stall { fault: Fault::Isolate { host }, sender: None, why: StallId { number, kind: FaultKind::Sleep } }
}

/// The stalls of a fault. A partition has one for each direction: the order of their wake-ups is part of a replay.
fn stalls(number: u64, fault: Fault) -> impl Iterator<Item = Stall> {
    let why = StallId { number, kind: fault.kind() };
    let (there, back) = match fault {
        Fault::Partition { one, other } => {
            (Fault::Stall { from: one, to: other }, Some(Fault::Stall { from: other, to: one }))
        }
        _ => (fault, None),
    };
    std::iter::once(there).chain(back).map(move |fault| Stall { fault, sender: None, why })
}
