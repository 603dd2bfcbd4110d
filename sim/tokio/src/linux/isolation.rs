//! The test's side: sends plans to a worker, and turns a run that dies into a failure.

use std::{
    collections::BTreeSet,
    io::{self, Write},
    sync::{
        Mutex, Once, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use rustix::process::Signal;
use septa_sim_engine::{
    Failed, Run, Scenario, Simulation, is_quiet, perform,
    plan::Plan,
    sandbox::{Job, Output, Played, Sandbox},
};

use super::{
    debugger, hang,
    origin::Origin,
    statics,
    system_check::Draws,
    threads::lock,
    wire::{self, Answer, Cause, Files, Request, Stop},
    worker::{self, Worker},
};
use crate::{logs::warn, self_check};

const NO_HANG: &str = "no host hangs";
const NO_ABORT: &str = "no host ends the process";

/// The replays of a hang wait this much longer than twice the slowest step before it.
const REPLAY_MARGIN: Duration = Duration::from_millis(250);
/// The CPU time that a step of the self-check can take. A test can have set a far shorter one for its own steps.
const SELF_CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of printed lines that are quoted for an abort. Rust names a stack overflow or a failed allocation in them.
const LAST_LINES: usize = 2;

/// The trap is missing for all tests of a program or for none, so one warning is enough.
static TRAP_WARNING: Once = Once::new();

pub(crate) struct Isolation {
    origin: Origin,
    worker: OnceLock<io::Result<Worker>>,
    step_timeout: Duration,
    /// A shorter timeout, once a run has hung. Shrinking plays that hang dozens of times.
    replay_timeout: OnceLock<Duration>,
    /// The busy thread of the first run that has hung. Its replays are not asked again.
    busy_thread: Mutex<Option<String>>,
    checks: AtomicU64,
    is_checking: AtomicBool,
    has_shown: AtomicBool,
    file_warning: Once,
    fact_warning: Once,
    warned_topics: Mutex<BTreeSet<String>>,
}

impl Isolation {
    pub(crate) fn new(step_timeout: Duration) -> Self {
        Self {
            origin: Origin::next(),
            worker: OnceLock::new(),
            step_timeout,
            replay_timeout: OnceLock::new(),
            busy_thread: Mutex::default(),
            checks: AtomicU64::new(0),
            is_checking: AtomicBool::new(false),
            has_shown: AtomicBool::new(false),
            file_warning: Once::new(),
            fact_warning: Once::new(),
            warned_topics: Mutex::default(),
        }
    }

    fn worker(&self, name: &str) -> Result<&Worker, String> {
        let worker = self.worker.get_or_init(|| {
            let worker = Worker::start(&self.origin, name)?;
            check_simulator(&worker).map_err(|fault| io::Error::other(self_check::describe(&fault)))?;
            Ok(worker)
        });
        worker.as_ref().map_err(|error| cannot_play(name, error))
    }

    /// Returns the result of a run, and its export.
    fn play_in(&self, worker: &Worker, name: &str, plan: &Plan, job: &Job) -> io::Result<(Played, String)> {
        let is_quiet = is_quiet();
        let step_timeout = self.replay_timeout.get().filter(|_| is_quiet).copied().unwrap_or(self.step_timeout);
        let request = Request {
            plan: plan.clone(),
            job: job.clone(),
            is_quiet,
            step_timeout,
            stop: None,
            is_self_check: false,
            debugger: debugger::take_command(),
            wants_stack: !is_quiet || lock(&self.busy_thread).is_none(),
        };
        let (files, death) = worker.run(&request)?;
        let printed = wire::text_of(&files.printed)?;
        let (printed, busy_thread) = hang::split_stack(&printed);
        if busy_thread.is_some() {
            *lock(&self.busy_thread) = busy_thread;
        }
        let Some(death) = death else {
            let (played, export) = self.read_answer(name, &files)?;
            self.show(plan, printed, played.has_failed());
            return Ok((played, export));
        };
        self.show(plan, printed, true);

        if let Cause::Timeout { longest_earlier_step } = death.cause {
            self.replay_timeout.get_or_init(|| self.step_timeout.min(2 * longest_earlier_step + REPLAY_MARGIN));
        }
        let (invariant, why) = self.describe(death.cause, printed);
        let stop = Stop { progress: death.progress, invariant: invariant.to_owned(), why };
        let is_in_host = death.progress % 2 == 1;
        if is_in_host {
            let again =
                Request { stop: Some(stop.clone()), step_timeout: self.step_timeout, debugger: None, ..request };
            if let (files, None) = worker.run(&again)? {
                return self.read_answer(name, &files);
            }
        }
        let played = perform(Simulation::of_plan(plan), &Died { name, stop }, plan, job, Box::new(io::sink()))?;
        Ok((played, "# FAILED: the process of the run has died\n".to_owned()))
    }

    /// Passes on what a run has printed. Of a check's passing runs only one is shown, or they would bury a failure.
    fn show(&self, plan: &Plan, printed: &str, has_failed: bool) {
        if is_quiet() {
            return;
        }
        let is_first = !self.has_shown.swap(true, Ordering::Relaxed);
        if !self.is_checking.load(Ordering::Relaxed) {
            print!("{printed}");
        } else if (has_failed || is_first) && !printed.is_empty() {
            let verdict = if has_failed { "fails" } else { "passes" };
            print!("the output of seed {}, which {verdict}:\n{printed}", plan.seed);
        }
    }

    fn read_answer(&self, name: &str, files: &Files) -> io::Result<(Played, String)> {
        let answer: Answer = serde_json::from_str(&wire::text_of(&files.answer)?)?;
        if let Some((host, path)) = answer.real_file {
            let advice = "Faults do not reach real files, and all hosts and runs share them; use `septa::fs`, \
                          or make the program a `Test::process`";
            self.file_warning.call_once(|| warn(name, &format!("'{host}' used the real file {path:?}. {advice}")));
        }
        if let Some(warning) = answer.real_fact {
            self.fact_warning.call_once(|| warn(name, &warning));
        }
        if let Some(warning) = answer.missing_trap {
            TRAP_WARNING.call_once(|| warn(name, &warning));
        }
        for (topic, warning) in answer.warnings {
            if !is_quiet() && lock(&self.warned_topics).insert(topic) {
                warn(name, &warning);
            }
        }
        statics::report(name, answer.changed_statics);
        Ok((answer.played, wire::text_of(&files.export)?))
    }

    /// Returns the broken invariant, and a sentence without its subject.
    fn describe(&self, cause: Cause, printed: &str) -> (&'static str, String) {
        match cause {
            Cause::Timeout { .. } => {
                let thread = lock(&self.busy_thread).clone().map(|thread| format!(". {thread}")).unwrap_or_default();
                let advice = advice_on_hang(&thread);
                (NO_HANG, format!("ran for {:?} of real time without waiting. {advice}{thread}", self.step_timeout))
            }
            Cause::Deadlock => {
                let advice = "Look for `block_on`, a blocking `recv`, or a lock that is held across an `.await`. Hosts share \
                              their statics, so a global lock or pool can belong to another host, or to one that has crashed";
                (NO_HANG, format!("blocked the thread that all its tasks share. {advice}"))
            }
            Cause::Exit(code) => (NO_ABORT, format!("exited with code {code}")),
            Cause::Signal(signal) if signal == Signal::ABORT.as_raw() => {
                let lines = Vec::from_iter(printed.lines());
                let last = lines[lines.len().saturating_sub(LAST_LINES)..].join("; ");
                (NO_ABORT, if last.is_empty() { "aborted".to_owned() } else { format!("aborted after {last:?}") })
            }
            Cause::Signal(signal) => (NO_ABORT, format!("was killed by signal {signal}")),
        }
    }
}

impl Sandbox for Isolation {
    fn play(&self, scenario: &dyn Scenario, plan: &Plan, job: &Job, mut out: Output) -> io::Result<Played> {
        if self.origin.is_assigned() {
            worker::serve(scenario);
        }
        let name = scenario.name();
        let play = || self.play_in(self.worker(name)?, name, plan, job).map_err(|error| cannot_play(name, &error));
        let result = if self.is_checking.load(Ordering::Relaxed) {
            play()
        } else {
            self.origin.remember(&format!("{job:?} {plan}"), play)
        };

        // This is no outcome of the plan, so it must not be shrunk or taken for a bug that was found.
        let (played, export) = result.unwrap_or_else(|error| panic!("{error}"));
        out.write_all(export.as_bytes())?;
        out.flush()?;
        Ok(played)
    }

    fn check(&self, scenario: &dyn Scenario, check: &dyn Fn() -> Result<(), String>) -> Result<(), String> {
        if self.origin.is_assigned() {
            worker::serve(scenario);
        }
        let number = self.checks.fetch_add(1, Ordering::Relaxed);
        self.origin.remember(&format!("check {number}"), || {
            self.worker(scenario.name())?;
            self.is_checking.store(true, Ordering::Relaxed);
            let result = check();
            self.is_checking.store(false, Ordering::Relaxed);
            result
        })
    }
}

fn advice_on_hang(stack: &str) -> &'static str {
    if stack.contains("quanta::") {
        "The clocks stand still meanwhile, so the loop in which the crate quanta watches them never ends"
    } else if stack.contains("park::") && stack.contains("block_on") {
        "A loop of tokio's `yield_now` in the `block_on` of a runtime with several threads, as in `#[tokio::main]`, \
         lets no other thread run; use `tokio::time::sleep` there. If it is only slow, raise `step_timeout`"
    } else {
        "No other thread runs meanwhile, so a loop that waits for one must yield or sleep. If it is only slow, raise \
         `step_timeout`"
    }
}

/// Runs the self-check twice, in processes that are made as those of the scenario's runs are.
fn check_simulator(worker: &Worker) -> Result<(), String> {
    let run = || run_self_check(worker).unwrap_or_else(|error| Err(error.to_string()));
    run()?.compare(run()?)
}

fn run_self_check(worker: &Worker) -> io::Result<Result<Draws, String>> {
    let request = Request {
        plan: Plan::calm(0),
        job: Job::Play,
        is_quiet: false,
        step_timeout: SELF_CHECK_TIMEOUT,
        stop: None,
        is_self_check: true,
        debugger: None,
        wants_stack: false,
    };
    let (files, death) = worker.run(&request)?;
    let printed = wire::text_of(&files.printed)?;
    let result = match death {
        Some(death) => Err(format!("its process has died: {:?}", death.cause)),
        None => serde_json::from_str(&wire::text_of(&files.answer)?)?,
    };
    // A panic is the true cause of any fault that follows it.
    Ok(result.map_err(|fault| if printed.is_empty() { fault } else { format!("{fault}. It printed:\n{printed}") }))
}

fn cannot_play(name: &str, error: &io::Error) -> String {
    format!("cannot play {name}: {error}")
}

/// Stands in for a run that has died outside the code of its hosts, and so has left no events.
struct Died<'n> {
    name: &'n str,
    stop: Stop,
}

impl Scenario for Died<'_> {
    fn name(&self) -> &str {
        self.name
    }

    fn nodes(&self) -> u32 {
        0
    }

    fn play(&self, _run: &Run<'_>) -> Result<(), Failed> {
        Err(Failed::Unmet { wish: self.stop.invariant.clone(), why: format!("the scenario {}", self.stop.why) })
    }
}
