//! Runs inputs, and turns a failure into a report.

use alloc::{
    boxed::Box,
    collections::VecDeque,
    format,
    string::{String, ToString},
    vec::Vec,
};

use super::{
    blame::{RecentRun, Trial, wait_for_threads},
    growth::{self, Cycle, HeapCounter, Variation},
    progress::{Progress, Stage},
    script::{self, Script},
    shrink,
};
use crate::testing::fuzz::{
    input::Input,
    world::{
        Cause, Log, Rules, Step, Subject, Tally, World, catch, check_tasks,
        panics::{
            Panic, tasks,
            threads::{self, Listener},
        },
    },
};

/// Enough to overflow a counter of 16 bits.
const FLOOD: usize = 66_000;
/// One input in so many ends with a flood.
const FLOOD_PERIOD: u64 = 250;
/// Rounds that shrinking can take. After them, the smallest run so far is reported.
const MAX_SHRINK_WORK: usize = 2_000_000;
/// Rounds that each input adds to the budget of each variation. Stops a large cache from being filled over and over.
const GROWTH_WORK: usize = 1000;
/// Repetitions after which growth is first worth a closer look.
const FIRST_HORIZON: usize = 64;
/// One input in so many is run again with quotes, if the target takes bytes. Its mutations have the likeliest quotes.
const QUOTE_PERIOD: u8 = 3;
/// Inputs that run without edits before any runs with them. Such runs shrink better, and users' tests quote them.
const BATCH: usize = 1000;
/// Runs that are kept, because a thread can panic after its run has ended.
const MAX_RECENT: usize = 32;
/// Searches for the cause of the panics at one place. Stops another test's threads from stalling a check.
const MAX_SUSPECTS: usize = 32;
/// Rounds that a wait for threads counts as.
const WAIT_WORK: usize = 5000;
const VARIATIONS: [Variation; 4] = [Variation::None, Variation::NewPeers, Variation::NewBytes, Variation::NobodyReads];

pub(super) type Factory = Box<dyn Fn() -> Box<dyn Subject>>;

/// The settings that do not depend on the type of the machine.
pub(super) struct Settings {
    pub(super) rules: Rules,
    pub(super) partner: Option<Factory>,
    pub(super) heap: Option<Box<HeapCounter>>,
    pub(super) has_size: bool,
    pub(super) capacity: usize,
    pub(super) has_only_messages: bool,
    pub(super) allowed_panics: Vec<String>,
}

pub(super) struct Search<'a> {
    machine: &'a dyn Fn() -> Box<dyn Subject>,
    settings: &'a Settings,
    rules: Rules,
    log: &'a Log,
    progress: &'a Progress,
    pub(super) tally: Tally,
    /// The number of inputs that have begun.
    pub(super) count: usize,
    /// For each variation, the repetitions that the largest bounded table so far took to fill.
    horizons: [usize; 4],
    /// For each variation, the rounds that it has taken beyond its budget.
    debts: [usize; 4],
    listener: Listener,
    /// The index of the current input. After a finding, that of the input which has failed.
    pub(super) index: usize,
    /// The last runs, the newest first.
    recent: VecDeque<RecentRun>,
    /// Panics of threads that no run has caused again.
    suspects: Vec<Panic>,
    /// The place of a thread's panic, once a run is known to cause it.
    blamed: Option<String>,
}

#[derive(Clone)]
struct Run {
    steps: Vec<Step>,
    cycle: Option<Cycle>,
}

impl Run {
    fn len(&self) -> usize {
        self.steps.len() + self.cycle.as_ref().map_or(0, |cycle| cycle.steps.len())
    }
}

/// The steps of an input that has passed, and how parts of them are repeated.
struct Passed {
    steps: Vec<Step>,
    /// Rounds that are left for a flood.
    flood_work: usize,
    /// An index into [`VARIATIONS`].
    variation: usize,
    cycle_choices: Vec<u8>,
}

/// A failed run.
pub(super) struct Finding {
    pub(super) cause: Cause,
    /// The list of what happened, with a heading.
    pub(super) story: String,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        machine: &'a dyn Fn() -> Box<dyn Subject>,
        settings: &'a Settings,
        log: &'a Log,
        progress: &'a Progress,
    ) -> Self {
        if let Some(values) = &settings.rules.format.values {
            values.begin_search(&settings.rules.format);
        }
        Self {
            machine,
            settings,
            rules: settings.rules.clone(),
            log,
            progress,
            tally: Tally::default(),
            count: 0,
            horizons: [FIRST_HORIZON; 4],
            debts: [0; 4],
            listener: Listener::new(&settings.allowed_panics),
            index: 0,
            recent: VecDeque::new(),
            suspects: Vec::new(),
            blamed: None,
        }
    }

    /// Runs inputs at length, and calls `begin` whenever the progress names another. Returns what [`finish`](Self::finish) does.
    pub(super) fn inputs(
        &mut self,
        inputs: impl Iterator<Item = (u64, Vec<u8>)>,
        begin: impl Fn(),
    ) -> Result<Option<Panic>, Finding> {
        let enter = |search: &mut Self, index, stage| {
            search.index = index;
            search.progress.set(index, stage);
            begin();
        };
        let mut inputs = inputs.enumerate().peekable();
        while inputs.peek().is_some() {
            let mut batch = Vec::new();
            for (index, (number, data)) in inputs.by_ref().take(BATCH) {
                enter(self, index, Stage::FirstRun);
                self.count += 1;
                batch.extend(self.first_pass(&data, number)?.map(|passed| (index, passed)));
            }
            for (index, passed) in &mut batch {
                enter(self, *index, Stage::SecondRun);
                self.second_pass(passed)?;
            }
            if self.is_typed() {
                for (index, passed) in &batch {
                    enter(self, *index, Stage::ThirdRun);
                    self.explore_limits(&passed.steps)?;
                }
            }
        }
        self.finish()
    }

    /// Runs one input, and then again with edits and with limits.
    pub(super) fn input(&mut self, data: &[u8]) -> Result<(), Finding> {
        let (steps, needs_edits) = self.explore_script(data)?;
        if needs_edits {
            let edited = self.explore_edits(&steps)?;
            if self.is_typed() {
                self.explore_limits(&edited)?;
            }
        }
        Ok(())
    }

    /// Runs one input, and then repeats parts of it. `number` chooses how. Returns it if it needs a second pass.
    fn first_pass(&mut self, data: &[u8], number: u64) -> Result<Option<Passed>, Finding> {
        let (steps, needs_edits) = self.explore_script(data)?;
        let mut passed = Passed {
            steps,
            flood_work: if number % FLOOD_PERIOD == FLOOD_PERIOD - 1 { FLOOD } else { 0 },
            variation: number as usize % VARIATIONS.len(),
            cycle_choices: data[data.len().saturating_sub(3)..].to_vec(),
        };
        self.repeat(&mut passed)?;
        Ok(needs_edits.then_some(passed))
    }

    /// Runs an input again with edits.
    fn second_pass(&mut self, passed: &mut Passed) -> Result<(), Finding> {
        passed.steps = self.explore_edits(&passed.steps)?;
        if self.is_typed() { self.repeat(passed) } else { Ok(()) }
    }

    fn is_typed(&self) -> bool {
        self.rules.format.values.is_some()
    }

    /// Returns the steps, and whether they are worth running with edits.
    fn explore_script(&mut self, data: &[u8]) -> Result<(Vec<Step>, bool), Finding> {
        let mut script = Script::new(data, self.settings.has_only_messages);
        let mut has_responded = false;
        let steps = self.explore(|world| {
            has_responded = world.mutator.sent.get(0).is_some();
            script.next(world)
        })?;
        let is_quoted = has_responded && data.last().is_some_and(|byte| byte.is_multiple_of(QUOTE_PERIOD));
        Ok((steps, is_quoted || self.is_typed()))
    }

    fn explore_edits(&mut self, steps: &[Step]) -> Result<Vec<Step>, Finding> {
        let mut edited = script::with_edits(steps, self.is_typed()).into_iter();
        self.explore(|_| edited.next())
    }

    fn explore_limits(&mut self, steps: &[Step]) -> Result<Vec<Step>, Finding> {
        let mut edited = script::with_limits(steps).into_iter();
        self.explore(|_| edited.next())
    }

    /// Plays a new run, and returns its steps.
    fn explore(&mut self, mut next: impl FnMut(&World<'_>) -> Option<Step>) -> Result<Vec<Step>, Finding> {
        let mut steps = Vec::new();
        let outcome = self.with_world(|world| {
            while let Some(step) = next(world) {
                steps.push(step.clone());
                self.play(world, &step);
            }
            world.wind_down();
            world.stop();
            world.tally
        });
        let tally = outcome.map_err(|cause| self.report(Run { steps: steps.clone(), cycle: None }, cause))?;
        self.tally.accepted += tally.accepted;
        self.tally.refused += tally.refused;
        self.tally.refused_samples += tally.refused_samples;
        self.tally.has_accepted_sample |= tally.has_accepted_sample;

        self.remember(steps.clone());
        self.check_threads()?;
        Ok(steps)
    }

    /// Looks for counters that overflow and for memory that grows.
    fn repeat(&mut self, passed: &mut Passed) -> Result<(), Finding> {
        if passed.flood_work > 0 {
            let end = self.log.work() + passed.flood_work;
            self.flood(&passed.steps, end)?;
            passed.flood_work = end.saturating_sub(self.log.work());
        }
        if self.settings.has_size || self.settings.heap.is_some() {
            let index = passed.variation;
            self.debts[index] = self.debts[index].saturating_sub(GROWTH_WORK * VARIATIONS.len());
            if self.debts[index] == 0 {
                let before = self.log.work();
                self.grow(Cycle::cut(&passed.steps, &mut Input::new(&passed.cycle_choices), VARIATIONS[index]), index)?;
                self.debts[index] = self.log.work() - before;
            }
        }
        Ok(())
    }

    /// Waits for the threads of the last runs. Returns a panic of a thread that no fuzzer has explained.
    fn finish(&mut self) -> Result<Option<Panic>, Finding> {
        wait_for_threads();
        self.check_threads()?;
        Ok(self.suspects.iter().find(|panic| !threads::is_claimed(panic) || self.has_given_up(panic)).cloned())
    }

    fn has_given_up(&self, panic: &Panic) -> bool {
        self.suspects.iter().filter(|known| known.place == panic.place).count() == MAX_SUSPECTS
    }

    fn remember(&mut self, steps: Vec<Step>) {
        self.recent.truncate(MAX_RECENT - 1);
        self.recent.push_front((self.index, steps));
    }

    /// Fails if a recent run has made another thread panic.
    fn check_threads(&mut self) -> Result<(), Finding> {
        for suspect in self.listener.take() {
            if self.has_given_up(&suspect) {
                continue;
            }
            self.listener.pause_others(|| self.log.heartbeat());
            let replay = &|steps: &[Step], wait: fn()| {
                // The run has passed before. Only its threads matter here.
                let _ = self.replay_then(&Run { steps: steps.to_vec(), cycle: None }, wait);
            };
            let trial = Trial { listener: &self.listener, log: self.log, replay };
            if let Some(((index, steps), panic)) = trial.blame(&suspect, &self.recent) {
                threads::claim(&panic);
                self.index = index;
                self.blamed = Some(suspect.place);
                return Err(self.report(Run { steps, cycle: None }, Cause::spawned("thread", panic)));
            }
            self.listener.resume_others();
            self.suspects.push(suspect);
        }
        Ok(())
    }

    /// Repeats the first message that the machine accepts again and again, unless the work has reached `end`.
    fn flood(&mut self, steps: &[Step], end: usize) -> Result<(), Finding> {
        for (index, step) in steps.iter().enumerate().take(16) {
            let mut run = Run { steps: steps[..=index].to_vec(), cycle: None };
            if let (Step::Send(message), Step::Send(last)) = (step, &mut run.steps[index])
                && message.bytes.len() < 256
                && self.log.work() < end
            {
                last.times = FLOOD;
                self.replay(&run).map_err(|cause| self.report(run.clone(), cause))?;
                self.remember(run.steps);
                self.check_threads()?;
                // It is too slow to be replayed for each later panic.
                self.recent.pop_front();
            }
        }
        Ok(())
    }

    /// Growth up to the horizon is cheap to see. Only the few steps that cause it are then repeated up to the capacity.
    fn grow(&mut self, (steps, cycle): (Vec<Step>, Cycle), index: usize) -> Result<(), Finding> {
        let capacity = self.settings.capacity;
        loop {
            let limit = self.horizons[index].min(capacity);
            let run = Run { steps: steps.clone(), cycle: Some(Cycle { limit, ..cycle.clone() }) };
            let Err(cause) = self.replay(&run) else { return Ok(()) };
            if cause.key != growth::RULE {
                return Err(self.report(run, cause));
            }
            let mut small = self.shrink(run.clone(), &cause);
            small.cycle.iter_mut().for_each(|cycle| cycle.limit = capacity);
            match self.replay(&small) {
                Err(cause) => return Err(self.finding(cause, &small, &run)),
                // The machine is not deterministic.
                Ok(filled) if filled <= limit => return Ok(()),
                // The other steps may still have a leak behind this table.
                Ok(filled) => self.horizons[index] = filled,
            }
        }
    }

    fn with_world<T>(&self, work: impl FnOnce(&mut World<'_>) -> T) -> Result<T, Cause> {
        self.log.clear();
        tasks::begin(&self.settings.allowed_panics);
        if let Some(values) = &self.rules.format.values {
            values.begin_run();
        }
        let run = || {
            let (mut machine, mut partner) = ((self.machine)(), self.settings.partner.as_ref().map(|make| make()));
            let partner = partner.as_mut().map(|partner| &mut **partner as &mut dyn Subject);
            let outcome = work(&mut World::new(&mut *machine, partner, &self.rules, self.log));
            check_tasks();
            outcome
        };
        self.listener.run(|| self.log.heartbeat(), || catch(run))
    }

    fn play(&self, world: &mut World<'_>, step: &Step) {
        let (_, peak) = growth::measure(self.settings.heap.as_deref(), || world.play(step));
        check_tasks();
        let is_single = !matches!(step, Step::Send(message) if message.times > 1);
        if is_single && peak / 4 > self.settings.rules.max_output as u64 {
            // Such a run can be slow, however few its rounds.
            self.log.add_work((peak >> 14).min(MAX_SHRINK_WORK as u64 / 16) as usize);
            Cause::broken("one step allocates too much", format!("{peak} bytes, over four times `Fuzzer::max_output`"));
        }
    }

    /// Returns the repetitions after which the cycle has stopped growing.
    fn replay(&self, run: &Run) -> Result<usize, Cause> {
        let Some(place) = &self.blamed else { return self.replay_then(run, || {}) };
        self.log.add_work(WAIT_WORK);
        let outcome = self.replay_then(run, wait_for_threads);
        match self.listener.take().into_iter().find(|panic| panic.place == *place) {
            Some(panic) => Err(Cause::spawned("thread", panic)),
            None => outcome,
        }
    }

    /// Calls `wait` before the machine is dropped, which would cancel the tasks of its runtime.
    fn replay_then(&self, run: &Run, wait: fn()) -> Result<usize, Cause> {
        self.with_world(|world| {
            run.steps.iter().for_each(|step| self.play(world, step));
            if let Some(cycle) = &run.cycle {
                return cycle.play(world, self.settings.heap.as_deref());
            }
            world.wind_down();
            world.stop();
            wait();
            0
        })
    }

    fn report(&mut self, run: Run, cause: Cause) -> Finding {
        self.progress.set(self.index, Stage::Shrinking);
        // Shrinking repeats the panics of this run's threads, which the other fuzzers would investigate.
        if !self.listener.take().is_empty() {
            self.listener.pause_others(|| self.log.heartbeat());
        }
        let whole = self.log.to_string();
        // Endless output shows much sooner under a lower limit.
        if cause.key.ends_with("without end") {
            self.rules.max_output /= 32;
        }
        let small = self.shrink(run.clone(), &cause);
        self.rules.max_output = self.settings.rules.max_output;
        match self.replay(&small) {
            Err(again) if again.key == cause.key => self.finding(again, &small, &run),
            _ => {
                let doubt = "the run could not be shrunk; does the machine use a `HashMap`, a clock or shared state?";
                Finding { cause, story: format!("{doubt}\n{whole}") }
            }
        }
    }

    fn finding(&self, cause: Cause, small: &Run, run: &Run) -> Finding {
        Finding {
            cause,
            story: format!("the smallest failing run, with {} of {} steps:\n{}", small.len(), run.len(), self.log),
        }
    }

    fn shrink(&self, mut run: Run, cause: &Cause) -> Run {
        let end = self.log.work() + MAX_SHRINK_WORK;
        let fails = |steps: &[Step], cycle: Option<Cycle>| {
            self.log.work() < end
                && self.replay(&Run { steps: steps.to_vec(), cycle }).is_err_and(|it| it.key == cause.key)
        };
        // A smaller length could pass the check for overflow, and then abort the process in the allocator. Shorter
        // messages would need more repetitions to fill a queue that is bounded in bytes.
        let keeps_bytes = cause.text.contains("capacity overflow") || cause.key == growth::RULE;
        let is_typed = self.is_typed();
        loop {
            let Run { steps, cycle } = &mut run;
            let mut has_shrunk = shrink::remove(steps, |steps| fails(steps, cycle.clone()));
            if let Some(cycle) = cycle {
                let (variation, limit) = (cycle.variation, cycle.limit);
                let fails =
                    |repeated: &[Step]| fails(steps, Some(Cycle { steps: repeated.to_vec(), variation, limit }));
                has_shrunk |= shrink::remove(&mut cycle.steps, fails);
            }
            if !(has_shrunk || !keeps_bytes && shrink::simplify(steps, is_typed, |steps| fails(steps, cycle.clone()))) {
                return run;
            }
        }
    }
}
