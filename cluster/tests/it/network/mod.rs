//! Processes that each run one instance, on hosts with connections between them.
//!
//! Unlike core's `Swarm`, it has addresses, and faults that the other end does not notice. A *node* is the number of a
//! process, so a restart makes a new one.

mod commands;
mod dials;
mod faults;
mod links;
mod process;

use std::{
    cmp::Reverse,
    collections::{BTreeSet, BinaryHeap},
    fmt,
    ops::Index,
    time::Duration,
};

pub(crate) use commands::TAG;
use dials::Target;
pub(crate) use dials::{addr_of, balancer};
use links::End;
use process::{Life, Process};
pub(crate) use process::{Spec, group};
use septa_cluster::{Instance, cache::Bucket};
use septa_core::{
    Instant,
    group::Event,
    machine::{Machine, Out, Protocol},
};

use crate::seeds::{Rng, chosen_seed, size, with_seeds};

pub(crate) const MS: Duration = Duration::from_millis(1);
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

/// Runs a scenario on new networks, with the usual number of seeds.
pub(crate) fn scenario(body: impl Fn(&mut Network) + Sync) {
    with_seeds(size(4, 100), |seed| body(&mut Network::new(seed)));
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Delivery(usize),
    Timer(usize),
    Dial(usize, Box<Target>),
}

pub(crate) struct Network {
    pub(crate) rng: Rng,
    /// The template of new processes.
    pub(crate) spec: Spec,
    /// The bucket of cache commands.
    pub(crate) bucket: Bucket,
    /// Each direction of a new connection draws a latency below this.
    pub(crate) max_latency: Duration,
    /// The time that a connection needs to send a byte.
    pub(crate) byte_time: Duration,
    pub(crate) processes: Vec<Process>,
    now: Instant,
    /// Both ends of every connection so far, in pairs.
    ends: Vec<End>,
    /// Packets from the first host to the second are dropped.
    cuts: BTreeSet<(usize, usize)>,
    agenda: BinaryHeap<Reverse<(Instant, Due)>>,
    /// Nodes that may have output.
    touched: Vec<usize>,
    out: Out,
    is_traced: bool,
}

impl Network {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: Rng::new(seed),
            spec: Spec::default(),
            bucket: Bucket::new("prices"),
            max_latency: [2 * MS, 20 * MS][seed as usize % 2],
            byte_time: Duration::from_nanos(100),
            processes: Vec::new(),
            now: Instant::EPOCH,
            ends: Vec::new(),
            cuts: BTreeSet::new(),
            agenda: BinaryHeap::new(),
            touched: Vec::new(),
            out: Out::unframed(),
            is_traced: chosen_seed().is_some(),
        }
    }

    /// The time since the start.
    pub(crate) fn time(&self) -> Duration {
        self.now.saturating_duration_since(Instant::EPOCH)
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let (end, mut steps) = (self.now.saturating_add(time), 0);
        self.take_output();
        while self.agenda.peek().is_some_and(|Reverse((at, _))| *at <= end) {
            let Reverse((at, due)) = self.agenda.pop().unwrap();
            steps = if at == self.now { steps + 1 } else { 0 };
            assert!(steps < 100_000, "time stands still at {:?}", self.time());
            self.now = at;
            match due {
                Due::Delivery(end) => self.deliver(end),
                Due::Timer(node) => self.fire_timer(node),
                Due::Dial(node, target) => self.continue_dial(node, *target),
            }
            self.take_output();
        }
        self.now = end;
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
        assert!(self.processes[node].life == Life::Running, "node {node} does not run");
        let result = command(self.processes[node].gate.inner_mut(), self.now);
        self.touched.push(node);
        self.take_output();
        result
    }

    fn trace(&self, node: usize, text: fmt::Arguments<'_>) {
        if self.is_traced {
            let name = |text: String, process: &Process| text.replace(&process.id.to_string(), &process.name());
            println!("{:.4?} node {node}: {}", self.time(), self.processes.iter().fold(text.to_string(), name));
        }
    }

    fn schedule(&mut self, after: Duration, due: Due) {
        self.agenda.push(Reverse((self.now.saturating_add(after), due)));
    }

    fn fire_timer(&mut self, node: usize) {
        let (process, now) = (&mut self.processes[node], self.now);
        process.armed.take_if(|armed| *armed <= now);
        if process.life == Life::Running && process.gate.poll_timeout().is_some_and(|deadline| deadline <= now) {
            process.gate.handle_timeout(now);
        }
        self.touched.push(node);
    }

    fn take_output(&mut self) {
        while let Some(node) = self.touched.pop() {
            if self.processes[node].life != Life::Running {
                continue;
            }
            while let Some(command) = self.processes[node].gate.poll_wish() {
                self.grant(node, command);
            }
            while let Some(peer) = self.processes[node].gate.poll_peer() {
                self.processes[node].slots[peer.index()].into_iter().for_each(|end| self.write(end));
            }
            while let Some(event) = self.processes[node].gate.poll_event() {
                if let Event::Inner(event) = event {
                    self.trace(node, format_args!("{event}"));
                    self.processes[node].record(event);
                }
            }
            let (time, process) = (self.time(), &mut self.processes[node]);
            while let Some((id, outcome)) = process.gate.inner_mut().poll_outcome() {
                process.outcomes.insert(id, (time, outcome));
            }
            if process.gate.inner().has_left() {
                self.kill(node);
            } else if let Some(deadline) = process.gate.poll_timeout()
                && process.armed.is_none_or(|armed| deadline < armed)
            {
                process.armed = Some(deadline);
                self.schedule(deadline.saturating_duration_since(self.now), Due::Timer(node));
            }
        }
    }
}

impl Index<usize> for Network {
    type Output = Instance;

    fn index(&self, node: usize) -> &Instance {
        self.processes[node].gate.inner()
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "at {:?}:", self.time())?;
        for node in self.running() {
            let instance = &self[node];
            write!(f, "node {node} sees")?;
            for member in instance.members() {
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
