//! The phases of a run: before the faults, during them, and after them.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    future::poll_fn,
    pin::pin,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    task::Poll,
    time::Duration,
};

use septa_sim_engine::{Failed, NO_HOST_FAILS, Referee, Run, Simulation, Stalled};

use super::signal::Signal;
use crate::exit::Exit;

/// The expectation that a hang breaks.
pub(super) const CLIENTS_RETURN: &str = "every client returns";

/// How long dials wait at the start, so that every program can first read its disk and register its protocols.
pub(super) const STARTUP: Duration = Duration::from_millis(100);
/// The time from the last fault until `chaos` returns. Crashed hosts restart in it, and delayed bytes and resets arrive.
const SETTLING: Duration = Duration::from_secs(1);

/// The link between the programs of a run and the code that drives its simulation.
pub(super) struct Progress {
    pub(super) chaos_requested: Signal,
    pub(super) chaos_ended: Signal,
    pub(super) heal_requested: Signal,
    pub(super) healed: Signal,
    /// The names of all members, beginning with host 1.
    names: Vec<String>,
    minority: OnceLock<Vec<String>>,
    clients_returned: Signal,
    running_clients: Mutex<BTreeSet<String>>,
    /// The text of each process's last exit.
    exits: Mutex<BTreeMap<String, String>>,
    /// The processes that have not started again since they exited with a failure.
    failed_processes: Mutex<BTreeSet<String>>,
    /// How many exits of each process in a row were failures that no fault explains.
    failures: Mutex<BTreeMap<String, u32>>,
    failure: OnceLock<Failed>,
    referee: Referee,
}

impl Progress {
    pub(super) fn new(names: Vec<String>, clients: BTreeSet<String>, referee: Referee) -> Self {
        Self {
            chaos_requested: Signal::default(),
            chaos_ended: Signal::default(),
            heal_requested: Signal::default(),
            healed: Signal::default(),
            names,
            minority: OnceLock::new(),
            clients_returned: Signal::default(),
            running_clients: Mutex::new(clients),
            exits: Mutex::default(),
            failed_processes: Mutex::default(),
            failures: Mutex::default(),
            failure: OnceLock::new(),
            referee,
        }
    }

    /// Records that the program of a host or a client has succeeded.
    pub(super) fn returned(&self, name: &str) {
        let mut running = self.running_clients();
        running.remove(name);
        if running.is_empty() {
            self.clients_returned.set();
        }
    }

    pub(super) fn is_running_client(&self, name: &str) -> bool {
        self.running_clients().contains(name)
    }

    pub(super) fn record_start(&self, name: &str) {
        self.failed_processes().remove(name);
    }

    /// Returns the name and the exit of a process that is down after a failure.
    pub(super) fn failed_process(&self) -> Option<(String, String)> {
        let name = self.failed_processes().first()?.clone();
        let exit = self.last_exit(&name)?;
        Some((name, exit))
    }

    pub(super) fn failures_in_a_row(&self, name: &str) -> u32 {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).get(name).copied().unwrap_or(0)
    }

    pub(super) fn record_exit(&self, name: &str, exit: &Exit, is_excused: bool) {
        let has_failed = !exit.is_success() && !exit.reports_sigterm() && !is_excused;
        if has_failed {
            self.failed_processes().insert(name.to_owned());
        }
        let failures = if has_failed { self.failures_in_a_row(name) + 1 } else { 0 };
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), failures);
        self.exits.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), exit.to_string());
    }

    pub(super) fn last_exit(&self, name: &str) -> Option<String> {
        self.exits.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    /// Ends the run after the current step. Only the first error counts.
    pub(super) fn fail(&self, name: &str, error: &dyn Error) {
        if self.referee.is_step_excused() {
            return;
        }
        let failure = self.failure.get_or_init(|| Failed::Host { name: name.to_owned(), error: with_sources(error) });
        self.referee.blame(NO_HOST_FAILS, failure.to_string());
    }

    /// Returns the hosts that the faults have left down or cut off.
    pub(super) fn minority(&self) -> &[String] {
        match self.minority.get() {
            Some(names) if !self.healed.is_set() => names,
            _ => &[],
        }
    }

    /// Runs the simulation until the clients have returned.
    pub(super) fn drive(&self, run: &Run<'_>, timeout: Duration) -> Result<(), Failed> {
        match self.play_phases(run, timeout) {
            // This was reported first. A program's error in the same step, such as that of a refused socket, follows from it.
            Err(Failed::Stalled(Stalled::Broken(broken))) if broken.invariant != NO_HOST_FAILS => Err(broken.into()),
            result => self.failure.get().cloned().map_or(result, Err),
        }
    }

    fn play_phases(&self, run: &Run<'_>, timeout: Duration) -> Result<(), Failed> {
        let simulation = &run.simulation;
        simulation.cut_network();
        simulation.hold_plain_datagrams(true);
        simulation.run_for(STARTUP)?;
        simulation.heal_network();
        simulation.hold_plain_datagrams(false);

        run_until_any(simulation, &[&self.chaos_requested, &self.clients_returned], timeout)?;
        if !self.chaos_requested.is_set() {
            return self.require_returned(timeout, "the start, and no program has called `cx.chaos()`");
        }

        run.chaos()?;
        simulation.run_for(SETTLING)?;
        let name_of = |number: u32| self.names.get(number as usize - 1).cloned();
        let minority = self.minority.get_or_init(|| simulation.minority().into_iter().filter_map(name_of).collect());
        self.chaos_ended.set();

        if !minority.is_empty() {
            run_until_any(simulation, &[&self.heal_requested, &self.clients_returned], timeout)?;
            if !self.heal_requested.is_set() {
                return self.require_returned(timeout, &format!("all hosts but {minority:?} healed"));
            }
            simulation.heal();
            simulation.run_for(SETTLING)?;
        }
        self.healed.set();

        run_until_any(simulation, &[&self.clients_returned], timeout)?;
        self.require_returned(timeout, "the faults ended")
    }

    fn require_returned(&self, timeout: Duration, since: &str) -> Result<(), Failed> {
        let names = Vec::from_iter(self.running_clients().iter().map(|name| format!("'{name}'")));
        if names.is_empty() {
            return Ok(());
        }
        Err(Failed::Unmet {
            wish: CLIENTS_RETURN.to_owned(),
            why: format!("{} did not, within {timeout:?} (`Test::timeout`) after {since}", names.join(" and ")),
        })
    }

    fn failed_processes(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.failed_processes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn running_clients(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.running_clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs the simulation until one of the signals is set, or the timeout has passed.
fn run_until_any(simulation: &Simulation, signals: &[&Signal], timeout: Duration) -> Result<(), Stalled> {
    let mut sleep = pin!(simulation.sleep(timeout));
    simulation.block_on(poll_fn(|cx| {
        for signal in signals {
            if signal.poll(cx).is_ready() {
                return Poll::Ready(());
            }
        }
        sleep.as_mut().poll(cx)
    }))
}

/// Returns the text of an error, followed by those of its sources that it does not include.
fn with_sources(mut error: &dyn Error) -> String {
    let mut text = error.to_string();
    while let Some(source) = error.source() {
        let cause = source.to_string();
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
        error = source;
    }
    text
}
