//! Answers a run's calls of libc from the simulation.

use std::{
    fs::File,
    os::fd::RawFd,
    path::Path,
    sync::{Mutex, OnceLock, PoisonError},
    time::Duration,
};

use rustix::stdio::{raw_stderr, raw_stdout};
use septa_core::{Instant, Seed, SeedStream};
use septa_sim_engine::{Referee, Simulation};
use septa_sim_libc::{Clock, Escape, Kernel};

use super::{life::Life, output::Printer, wire::DEADLOCK_CODE};
use crate::host::Host;

const STAYS_SIMULATED: &str = "the program stays in the simulation";

/// The monotonic clock at the start of a run. Libraries take a time of 0 for a missing one.
const UPTIME: Duration = Duration::from_secs(86_400);

/// Files that libraries read to learn the number of cores or the time zone. They hold no state of the program.
const SYSTEM_FILES: [&str; 5] = ["/proc", "/sys", "/dev/null", "/etc/localtime", "/usr/share/zoneinfo"];

pub(super) struct SimulatedKernel {
    true_time: Box<dyn Fn() -> (Instant, Duration) + Send + Sync>,
    random: Mutex<SeedStream>,
    printer: Mutex<Printer>,
    referee: Referee,
    real_file: OnceLock<(String, String)>,
}

impl SimulatedKernel {
    pub(super) fn new(simulation: &Simulation, seed: u64, printed: File) -> Self {
        let random = Seed::from_bytes([0; 32]).child(&format!("system {seed}")).secret_stream();
        Self {
            true_time: Box::new(simulation.clocks()),
            random: Mutex::new(random),
            printer: Mutex::new(Printer::new(printed)),
            referee: simulation.referee(),
            real_file: OnceLock::new(),
        }
    }

    /// Returns the first use of a real file, as the name of the host and the path.
    pub(super) fn real_file(&self) -> Option<(String, String)> {
        self.real_file.get().cloned()
    }

    fn note_file(&self, path: &Path) {
        if let Some(host) = Host::current()
            && !SYSTEM_FILES.iter().any(|system| path.starts_with(system))
        {
            self.real_file.get_or_init(|| (host.name.clone(), path.display().to_string()));
        }
    }
}

impl Kernel for SimulatedKernel {
    fn now(&self, clock: Clock) -> Duration {
        let (monotonic, realtime) = match Life::current() {
            Some(life) => life.threads.clocks(),
            None => (self.true_time)(),
        };
        match clock {
            Clock::Monotonic => UPTIME + monotonic.saturating_duration_since(Instant::EPOCH),
            Clock::Realtime => realtime,
        }
    }

    fn fill_random(&self, buffer: &mut [u8]) {
        self.random.lock().unwrap_or_else(PoisonError::into_inner).fill(buffer);
    }

    fn wait(&self, futex: Option<usize>, timeout: Option<Duration>) -> bool {
        let was_woken = match Life::current() {
            Some(life) => life.wait(futex, timeout),
            None => timeout.map(|_| false),
        };
        was_woken.unwrap_or_else(|| septa_sim_libc::exit(DEADLOCK_CODE))
    }

    fn wake(&self, futex: usize, count: usize) -> usize {
        let mut woken = 0;
        // Hosts share their statics, so the waiting thread can belong to any of them.
        for life in Life::all() {
            woken += life.wake_threads(futex, count - woken);
        }
        woken
    }

    fn wait_for_events(&self, timeout: Option<Duration>) {
        let is_of_host = Life::current().is_some_and(|life| life.tokio_parks(timeout));
        if !is_of_host && timeout != Some(Duration::ZERO) {
            self.referee.blame(STAYS_SIMULATED, "it runs an event loop of its own; use the tokio runtime of the host");
            self.wait(None, timeout);
        }
    }

    fn write(&self, fd: RawFd, bytes: &[u8]) -> bool {
        if fd != raw_stdout() && fd != raw_stderr() {
            return false;
        }
        let (now, _) = (self.true_time)();
        let mut printer = self.printer.lock().unwrap_or_else(PoisonError::into_inner);
        printer.write(now.saturating_duration_since(Instant::EPOCH), bytes);
        true
    }

    fn allows(&self, escape: Escape<'_>) -> bool {
        let deed = match escape {
            Escape::File(path) => {
                self.note_file(path);
                return true;
            }
            Escape::Thread if Life::current().is_some_and(|life| life.threads.take_expected()) => return true,
            Escape::Thread => "started a real thread. Use `tokio::spawn` or `spawn_blocking`, and no `#[tokio::main]`",
            Escape::Socket => "opened a real socket. Only the connections of Septa are simulated",
            Escape::Lookup => "asked the real DNS. Give the name to Septa, as `/dns/NAME/tcp/PORT`",
            Escape::Process => "started a real process",
        };
        let culprit = Host::current().map_or("the scenario".to_owned(), |host| format!("'{}'", host.name));
        self.referee.blame(STAYS_SIMULATED, format!("{culprit} {deed}"));
        false
    }
}
