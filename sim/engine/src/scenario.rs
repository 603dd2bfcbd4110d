//! Scenarios, the context that they run in, and the ways in which they fail.

use std::{collections::BTreeMap, fmt, num::NonZeroU32, sync::OnceLock, time::Duration};

use septa_core::{Instant, multiaddr::Transport};
use serde::{Deserialize, Serialize};

use crate::{
    Broken, Coverage, Menu, Simulation, Stalled, Stats,
    explain::Verdict,
    history::UNREAD,
    invariant::{NO_HOST_FAILS, NO_PANICS, gist},
    plan::{Fault, FaultKind, Plan},
    report,
    sandbox::Sandbox,
};

/// A simulated situation that must recover from all faults on its [`Menu`].
///
/// Its hosts take their time, tasks and randomness from their runtime. `std::time::Instant` stays real, which can hide a
/// bug, unless the scenario is wrapped in `septa::sim::Isolated`.
pub trait Scenario: Sync {
    /// A short name, such as `partition-heal`.
    fn name(&self) -> &str;

    /// The default number of hosts.
    fn nodes(&self) -> u32;

    /// The maximum number of hosts. Default: six times the default number, and at least 1000.
    ///
    /// State for each pair of hosts takes memory, and there are 65,535 addresses, some of which a scenario may need for
    /// hosts of its own. Programs that let people choose the number must check this limit.
    fn max_nodes(&self) -> u32 {
        self.nodes().saturating_mul(6).max(1000)
    }

    /// The faults that can occur with this number of hosts. Default: [`Menu::standard`].
    fn menu(&self, nodes: u32) -> Menu {
        Menu::standard(nodes)
    }

    /// Whether each seed plays its own variant of the menu, which finds rare bugs sooner. Default: false.
    ///
    /// A variant can have more and shorter faults, lack some kinds, or put the hosts in [lockstep](Fault::Lockstep).
    ///
    /// Each seed divides a minute into one to four rounds. A third of the seeds leave out the partitions, the crashes
    /// or the wrong clocks. If the menu has `Pause`, half of the seeds have lockstep for a quarter of the time, and at
    /// most a minute. A `Test` varies its menu.
    fn varies_menu(&self) -> bool {
        false
    }

    /// The numbers of the hosts of which only a majority heals when [`Run::chaos`] ends. Default: none.
    ///
    /// The [others](Simulation::minority) stay down or cut off until [`Simulation::heal`]. Fewer than three hosts have
    /// no minority.
    fn voters(&self, nodes: u32) -> Vec<u32> {
        let _ = nodes;
        Vec::new()
    }

    /// The names that a failure shows in place of the hosts' numbers, beginning with host 1. Default: none.
    fn host_names(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Whether a [check](crate::check()) fails, instead of warning, if faults of this kind never have an effect.
    ///
    /// By default it fails if the menu has only kinds of [`FaultKind::ALL`]. Later kinds, and so the standard menu,
    /// include faults that many applications cannot feel.
    fn requires_effect(&self, kind: FaultKind, menu: &Menu) -> bool {
        let _ = kind;
        menu.faults.iter().all(|kind| FaultKind::ALL.contains(kind))
    }

    /// The transports that its nodes can use, of which each seed draws [one](Run::transport). Default: TCP.
    ///
    /// Beside TCP, two seeds of seven draw QUIC and one `/ws`. If the menu has faults that only TCP has, such as resets
    /// and failing dials, the plans of QUIC have the [faults of datagrams](crate::plan::UdpFault) instead.
    fn transports(&self) -> &'static [Transport] {
        &[Transport::Tcp]
    }

    /// The situations that its runs are expected to [meet](Coverage::note). Default: none.
    ///
    /// Each must occur at least once in many seeds: otherwise the scenario tests less than it seems to. The name of a
    /// `sometimes!` or a `fail_point!` is a situation too.
    fn coverage(&self) -> &'static [&'static str] {
        &[]
    }

    /// Where its runs are played. Default: on the calling thread.
    #[doc(hidden)]
    fn sandbox(&self) -> Option<&dyn Sandbox> {
        None
    }

    /// The numbers of the hosts that are whole programs. Default: none.
    #[doc(hidden)]
    fn processes(&self) -> Vec<NonZeroU32> {
        Vec::new()
    }

    /// Runs once: creates the hosts, lets [faults](Run::chaos) occur, and checks that everything recovers.
    ///
    /// # Errors
    /// Something did not recover, or an invariant was broken.
    fn play(&self, run: &Run<'_>) -> Result<(), Failed>;
}

/// Returns the transport that a seed draws for a scenario.
pub(crate) fn transport_of(scenario: &dyn Scenario, seed: u64) -> Transport {
    let drawn = match seed % 7 {
        3 | 5 => Transport::Quic,
        6 => Transport::WebSocket,
        _ => Transport::Tcp,
    };
    scenario.transports().first().filter(|_| !scenario.transports().contains(&drawn)).copied().unwrap_or(drawn)
}

/// One run of a [`Scenario`].
#[derive(Debug)]
pub struct Run<'p> {
    /// The simulation, still without hosts.
    pub simulation: Simulation,
    /// The faults of the run.
    pub plan: &'p Plan,
    /// The number of hosts to create.
    pub nodes: u32,
    /// The transport to listen and dial with; see [`Scenario::transports`] and [`Transport::at`].
    pub transport: Transport,
    /// Records the situations that the run has met.
    pub coverage: Coverage,
    /// How often the faults of the plan had an effect before it healed.
    pub(crate) fired: OnceLock<BTreeMap<FaultKind, u64>>,
    /// The error of [`chaos`](Self::chaos), which counts even if the scenario drops it.
    failed: OnceLock<Failed>,
    /// When the faults of the plan ended.
    healed: OnceLock<Instant>,
}

/// Why a run failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Failed {
    /// The simulation did not reach the requested point.
    #[error(transparent)]
    Stalled(#[from] Stalled),
    /// Something that must recover did not do so in time.
    #[error("not met: {wish}: {why}")]
    #[doc(alias = "expectation")]
    Unmet {
        /// The expected state.
        wish: String,
        /// The actual state.
        why: String,
    },
    /// The scenario itself panicked.
    #[error("the scenario panicked: {0}")]
    Panicked(String),
    /// The plan contains a fault for a host that the scenario does not have.
    #[error(transparent)]
    Unplayable(#[from] crate::Unplayable),
    /// The same plan, run twice, gave different runs, so the application is not deterministic. No smaller plan can be
    /// trusted to fail.
    #[error("the application is not deterministic: the same plan first ended with '{first}', then with '{again}'")]
    NotDeterministic {
        /// How the first run ended.
        first: String,
        /// How the second run ended.
        again: String,
    },
    /// The plan crashes a host that has no program, so the host would stay down.
    #[error(
        "the scenario cannot play '{0}': that host has no program to restart with. Create it with `Simulation::boot` \
         instead of `Simulation::host`, or take it out of `Menu::hosts`"
    )]
    NoProgram(Fault),
    /// A host or a client of a `Test` returned an error.
    #[error("'{name}' failed: {error}")]
    Host {
        /// The name of the host or the client.
        name: String,
        /// The text of the error, with its sources.
        error: String,
    },
}

impl From<Broken> for Failed {
    fn from(broken: Broken) -> Self {
        Self::Stalled(broken.into())
    }
}

impl Failed {
    /// The reason without its details. A smaller plan must fail for the same reason.
    ///
    /// For a panic or a host's error, it has the first words without digits, which usually identify the bug.
    pub fn cause(&self) -> String {
        match self {
            Self::Stalled(Stalled::Broken(Broken { invariant, why, .. })) if invariant == NO_PANICS => {
                format!("{NO_PANICS}: {}", gist(why))
            }
            Self::Panicked(message) => format!("panic: {}", gist(message)),
            Self::Host { error, .. } => gist(error.split(':').next().unwrap_or_default()),
            _ => self.invariant(),
        }
    }

    /// Whether the run was stopped for taking too many steps.
    pub(crate) fn is_endless(&self) -> bool {
        matches!(self, Self::Stalled(Stalled::Endless { .. } | Stalled::Standstill { .. }))
    }

    pub(crate) fn verdict(&self) -> Verdict<'_> {
        match self {
            Self::Host { name, .. } => Verdict::HostFailed(name),
            // The name of a task begins with that of its host.
            Self::Stalled(Stalled::Broken(Broken { invariant, why, .. })) if invariant == NO_PANICS => {
                Verdict::HostFailed(why.split(": ").next().unwrap_or_default())
            }
            Self::Stalled(Stalled::Broken(_)) | Self::Unmet { .. } => Verdict::RuleBroken,
            Self::Stalled(Stalled::Endless { .. } | Stalled::Standstill { is_flood: true, .. }) => Verdict::TooBusy,
            _ => Verdict::Other,
        }
    }

    /// The broken expectation, for a report, which shows the details separately.
    fn invariant(&self) -> String {
        match self {
            Self::Stalled(Stalled::Broken(broken)) => broken.invariant.clone(),
            Self::Stalled(Stalled::Deadlock { .. }) => "deadlock".to_owned(),
            Self::Stalled(Stalled::Endless { .. }) => "endless".to_owned(),
            Self::Stalled(Stalled::Standstill { .. }) => "time stands still".to_owned(),
            Self::Unmet { wish, .. } => wish.clone(),
            Self::Host { .. } => NO_HOST_FAILS.to_owned(),
            Self::Panicked(_) => "panic".to_owned(),
            Self::Unplayable(_) | Self::NoProgram(_) => "unplayable".to_owned(),
            Self::NotDeterministic { .. } => "not deterministic".to_owned(),
        }
    }

    /// Describes the failure for the report of a run. If it has no time of its own, the end of the run is used.
    pub(crate) fn seen(&self, stats: &Stats, end: Instant) -> report::Failure {
        let invariant = self.invariant();
        match self {
            Self::Stalled(Stalled::Broken(Broken { why, step, at, .. })) => {
                report::Failure { at: *at, step: *step, host: None, invariant, message: why.clone() }
            }
            Self::Unmet { why, .. } => {
                report::Failure { at: end, step: stats.steps, host: None, invariant, message: why.clone() }
            }
            _ => report::Failure { at: end, step: stats.steps, host: None, invariant, message: self.to_string() },
        }
    }
}

impl<'p> Run<'p> {
    /// Creates a run in a simulation where nothing has happened yet.
    #[doc(hidden)]
    pub fn new(simulation: Simulation, plan: &'p Plan, nodes: u32, expected: &[&'static str]) -> Self {
        let coverage = simulation.coverage();
        coverage.declare(expected);
        Self {
            simulation,
            plan,
            nodes,
            transport: Transport::Tcp,
            coverage,
            fired: OnceLock::new(),
            failed: OnceLock::new(),
            healed: OnceLock::new(),
        }
    }

    /// Checks safety: lets the faults of the plan occur until it heals.
    ///
    /// Invariants are checked all the time; recovery is checked later.
    ///
    /// # Errors
    /// An invariant was broken, the simulation is stalled, or the plan crashes a host that cannot restart.
    pub fn chaos(&self) -> Result<(), Failed> {
        self.play_faults().inspect_err(|failed| _ = self.failed.set(failed.clone()))
    }

    /// Fails a run that its scenario has passed, if the faults broke something or were never played, or a history is wrong.
    pub(crate) fn confirm(&self) -> Result<(), Failed> {
        let has_faults = !self.plan.is_calm();
        if has_faults && self.healed.get().is_some_and(|healed| !self.simulation.are_histories_read_since(*healed)) {
            self.coverage.note(UNREAD);
        }
        let needs_chaos = has_faults && !self.plan.faults.iter().all(|timed| timed.fault.counts_from_start());
        match self.failed.get() {
            Some(failed) => Err(failed.clone()),
            None if needs_chaos && !self.simulation.has_played() => Err(Failed::Unmet {
                wish: "the faults are played".to_owned(),
                why: "`play` must call `run.chaos()`, or the menu must be `Menu::calm()`".to_owned(),
            }),
            None => Ok(self.simulation.check_histories()?),
        }
    }

    fn play_faults(&self) -> Result<(), Failed> {
        for timed in &self.plan.faults {
            if let Fault::Crash { host, .. }
            | Fault::TornStore { host, .. }
            | Fault::Kill { host }
            | Fault::Terminate { host } = timed.fault.unaimed()
                && self.simulation.lacks_program(host)
            {
                return Err(Failed::NoProgram(timed.fault));
            }
        }

        // A slow link schedules its queue up to its end, so it must know if healing cuts it short.
        let mut faults = self.plan.faults.clone();
        for timed in faults.iter_mut().filter(|timed| timed.fault.kind() == FaultKind::SlowLink) {
            timed.length = timed.length.min(self.plan.heal.saturating_sub(timed.at));
        }

        self.simulation.play(&faults)?;
        self.simulation.run_for(self.plan.heal)?;
        self.simulation.heal_majority();
        self.simulation.finish_terminations()?;
        let _ = self.healed.set(self.simulation.now());
        // Later faults of the scenario itself do not count for the plan.
        let _ = self.fired.set(self.simulation.faults_fired());
        Ok(())
    }

    /// Checks liveness: waits until `holds` succeeds, at most for `within`.
    ///
    /// `holds` is called every 100 ms and returns what is missing.
    ///
    /// # Errors
    /// It did not succeed in time, or an invariant was broken.
    pub fn eventually(
        &self,
        name: &str,
        within: Duration,
        mut holds: impl FnMut() -> Result<(), String>,
    ) -> Result<(), Failed> {
        let mut why = String::new();
        let is_met = self.simulation.run_until(within, Duration::from_millis(100), || match holds() {
            Ok(()) => true,
            Err(missing) => {
                why = missing;
                false
            }
        })?;
        if is_met { Ok(()) } else { Err(Failed::Unmet { wish: name.to_owned(), why }) }
    }
}

impl fmt::Debug for dyn Scenario + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
