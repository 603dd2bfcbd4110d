//! Processes that each run one instance, in a `Swarm` with addresses.
//!
//! A *node* is the number of a process, so a restart makes a new one.

mod commands;
mod faults;
mod process;
mod store;

use std::{
    cell::{Cell, RefCell},
    fmt,
    num::NonZeroU64,
    ops::{ControlFlow, Index},
    rc::Rc,
    time::Duration,
};

pub(crate) use commands::TAG;
use process::Process;
pub(crate) use process::{Spec, balancer, group};
use septa_cluster::{Instance, cache::Bucket, testing::MemoryStore};
pub(crate) use septa_core::testing::swarm::{Condition, addr_of};
use septa_core::{
    Instant,
    group::{Event, Gate},
    machine::Protocol,
    testing::swarm::Swarm,
};
pub(crate) use store::Quirks;

use crate::seeds::{Rng, chosen_seed, size, with_seeds};

pub(crate) const MS: Duration = Duration::from_millis(1);
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

/// Runs a scenario on new networks, with the usual number of seeds.
pub(crate) fn scenario(body: impl Fn(&mut Network) + Sync) {
    with_seeds(size(4, 100), |seed| body(&mut Network::new(seed)));
}

pub(crate) struct Network {
    pub(crate) rng: Rng,
    /// The template of new processes.
    pub(crate) spec: Spec,
    /// The bucket of cache commands.
    pub(crate) bucket: Bucket,
    /// Each direction of a new connection draws a latency below this.
    pub(crate) max_latency: Duration,
    pub(crate) swarm: Swarm<Gate<Instance>>,
    pub(crate) processes: Vec<Process>,
    /// The store of snapshots that all processes share. A call takes a random time.
    pub(crate) store: Option<MemoryStore>,
    pub(crate) quirks: Quirks,
    /// The bytes of all messages so far.
    pub(crate) sent: Rc<Cell<usize>>,
    is_traced: bool,
}

impl Network {
    pub(crate) fn new(seed: u64) -> Self {
        let mut net = Self::with_latency(seed, [2 * MS, 20 * MS][seed as usize % 2]);
        // The limit alone must change nothing.
        if seed % 4 >= 2 {
            net.spec.max_members = 1024;
        }
        net
    }

    pub(crate) fn with_latency(seed: u64, max_latency: Duration) -> Self {
        let (latencies, mut picks) = (RefCell::new(Rng::new(!seed)), Rng::new(seed ^ 1 << 63));
        let sent = Rc::new(Cell::new(0));
        let counter = sent.clone();
        let mut swarm = Swarm::new([], max_latency)
            .with_sizes(move |message| {
                counter.set(counter.get() + message.len());
                message.len()
            })
            .with_latencies(move |_, _| latencies.borrow_mut().time(max_latency))
            .with_addresses(move |name, all| if *name == balancer() { vec![picks.pick(all)] } else { all.to_vec() });
        swarm.set_link_speed(NonZeroU64::new(10_000_000).unwrap());
        let (rng, spec, bucket) = (Rng::new(seed), Spec::default(), Bucket::new("prices"));
        Self {
            rng,
            spec,
            bucket,
            max_latency,
            swarm,
            processes: Vec::new(),
            store: None,
            quirks: Quirks::default(),
            sent,
            is_traced: chosen_seed().is_some(),
        }
    }

    /// The time since the start.
    pub(crate) fn time(&self) -> Duration {
        self.swarm.now().saturating_duration_since(Instant::EPOCH)
    }

    /// Lets time pass, records events and outcomes, and ends each process whose instance has left.
    pub(crate) fn run(&mut self, mut time: Duration) {
        while let Some(store) = self.store.clone().filter(|_| time >= 10 * MS) {
            time -= 10 * MS;
            self.run_machines(10 * MS);
            for node in self.running() {
                if self.processes[node].store_call.is_some() && self.rng.below(2) == 0 {
                    self.serve_store_call(node, &store);
                }
            }
        }
        self.run_machines(time);
    }

    /// Answers the call that a node waits for. It goes to the node's own store, or else to `shared`.
    pub(crate) fn serve_store_call(&mut self, node: usize, shared: &MemoryStore) {
        let process = &mut self.processes[node];
        let reply = self.quirks.serve(process.own_store.as_ref().unwrap_or(shared), process.store_call.take().unwrap());
        self.call(node, |instance, now| instance.handle_store(now, reply));
    }

    fn run_machines(&mut self, time: Duration) {
        self.swarm.run_with(time, |now, node, gate| {
            let time = now.saturating_duration_since(Instant::EPOCH);
            while let Some(event) = gate.poll_event() {
                if let Event::Inner(event) = event {
                    if self.is_traced {
                        print_line(&self.processes, time, node, format_args!("{event}"));
                    }
                    self.processes[node].record(gate.inner(), event);
                }
            }
            while let Some((id, outcome)) = gate.inner_mut().poll_outcome() {
                self.processes[node].outcomes.insert(id, (time, outcome));
            }
            if let Some(call) = gate.inner_mut().poll_store() {
                self.processes[node].store_call = Some(call);
            }
            if gate.inner().has_left() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
    }

    /// Runs for a random time below `bound`.
    pub(crate) fn run_up_to(&mut self, bound: Duration) {
        let time = self.rng.time(bound);
        self.run(time);
    }

    /// Runs until the condition holds, and returns the time that this took.
    #[track_caller]
    pub(crate) fn wait(&mut self, what: &str, limit: Duration, condition: impl Fn(&Self) -> bool) -> Duration {
        let began = self.time();
        while !condition(self) {
            let waited = self.time() - began;
            assert!(waited < limit, "not within {limit:?}: {what}\n{self}");
            self.run((waited / 8).clamp(MS / 4, 20 * MS));
        }
        self.time() - began
    }

    /// Calls a command of an instance.
    pub(crate) fn call<T>(&mut self, node: usize, command: impl FnOnce(&mut Instance, Instant) -> T) -> T {
        assert!(self.swarm.condition(node).runs(), "node {node} does not run");
        let now = self.swarm.now();
        let result = command(self.swarm.machine_mut(node).inner_mut(), now);
        self.run(Duration::ZERO);
        result
    }

    fn trace(&self, node: usize, text: fmt::Arguments<'_>) {
        if self.is_traced {
            print_line(&self.processes, self.time(), node, text);
        }
    }
}

/// Prints a line of the trace, with the numbers of hosts in place of peer ids.
fn print_line(processes: &[Process], time: Duration, node: usize, text: fmt::Arguments<'_>) {
    let name = |text: String, it: &Process| text.replace(&it.id.to_string(), &format!("#{}", it.host));
    println!("{time:.4?} node {node}: {}", processes.iter().fold(text.to_string(), name));
}

impl Index<usize> for Network {
    type Output = Instance;

    fn index(&self, node: usize) -> &Instance {
        self.swarm.machines()[node].inner()
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "at {:?}:", self.time())?;
        for node in self.running() {
            let instance = &self[node];
            write!(f, "node {node} is {} and sees {}:", instance.local().status, instance.members().len())?;
            for member in instance.members().iter().filter(|_| self.processes.len() <= 50) {
                let is_linked = instance.is_linked(&member.peer) || member == instance.local();
                write!(
                    f,
                    " {} {}{},",
                    self.node_of(&member.peer),
                    member.status,
                    if is_linked { "" } else { " unlinked" }
                )?;
            }
            let (digest, is_settled) = (instance.state().digest() as u16, instance.is_settled());
            writeln!(f, " state {digest:04x}, cache settled: {is_settled}, {:?}", instance.problems())?;
        }
        Ok(())
    }
}
