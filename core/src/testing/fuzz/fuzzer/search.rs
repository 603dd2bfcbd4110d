//! Runs inputs, and turns a failure into a report.

use alloc::{
    boxed::Box,
    format,
    string::{String, ToString},
    vec::Vec,
};

use super::{
    growth::{self, Cycle, HeapCounter, Variation},
    script::Script,
    shrink,
};
use crate::testing::fuzz::{
    input::Input,
    world::{Cause, Log, Rules, Step, Subject, Tally, World, catch},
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
}

pub(super) struct Search<'a> {
    machine: &'a dyn Fn() -> Box<dyn Subject>,
    settings: &'a Settings,
    rules: Rules,
    log: &'a Log,
    pub(super) tally: Tally,
    /// For each variation, the repetitions that the largest bounded table so far took to fill.
    horizons: [usize; 4],
    /// For each variation, the rounds that it has taken beyond its budget.
    debts: [usize; 4],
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

/// A failed run.
pub(super) struct Finding {
    pub(super) cause: Cause,
    /// The list of what happened, with a heading.
    pub(super) story: String,
}

impl<'a> Search<'a> {
    pub(super) fn new(machine: &'a dyn Fn() -> Box<dyn Subject>, settings: &'a Settings, log: &'a Log) -> Self {
        let (rules, tally) = (settings.rules.clone(), Tally::default());
        Self { machine, settings, rules, log, tally, horizons: [FIRST_HORIZON; 4], debts: [0; 4] }
    }

    /// Runs one input, and returns its steps.
    pub(super) fn input(&mut self, data: &[u8]) -> Result<Vec<Step>, Finding> {
        let (mut script, mut steps) = (Script::new(data, self.settings.has_only_messages), Vec::new());
        let outcome = self.with_world(|world| {
            while let Some(step) = script.next(world) {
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
        Ok(steps)
    }

    /// Runs one input, and then repeats parts of it. `number` chooses how.
    pub(super) fn input_at_length(&mut self, data: &[u8], number: u64) -> Result<(), Finding> {
        let steps = self.input(data)?;
        if number % FLOOD_PERIOD == FLOOD_PERIOD - 1 {
            self.flood(&steps)?;
        }
        if self.settings.has_size || self.settings.heap.is_some() {
            let (index, choices) = (number as usize % VARIATIONS.len(), &data[data.len().saturating_sub(3)..]);
            self.debts[index] = self.debts[index].saturating_sub(GROWTH_WORK * VARIATIONS.len());
            if self.debts[index] == 0 {
                let before = self.log.work();
                self.grow(Cycle::cut(&steps, &mut Input::new(choices), VARIATIONS[index]), index)?;
                self.debts[index] = self.log.work() - before;
            }
        }
        Ok(())
    }

    /// Repeats the first message that the machine accepts again and again.
    fn flood(&mut self, steps: &[Step]) -> Result<(), Finding> {
        let before = self.log.work();
        for (index, step) in steps.iter().enumerate().take(16) {
            let mut run = Run { steps: steps[..=index].to_vec(), cycle: None };
            if let (Step::Send(message), Step::Send(last)) = (step, &mut run.steps[index])
                && message.bytes.len() < 256
                && self.log.work() - before < FLOOD
            {
                last.times = FLOOD;
                self.replay(&run).map_err(|cause| self.report(run, cause))?;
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
        catch(|| {
            let (mut machine, mut partner) = ((self.machine)(), self.settings.partner.as_ref().map(|make| make()));
            let partner = partner.as_mut().map(|partner| &mut **partner as &mut dyn Subject);
            work(&mut World::new(&mut *machine, partner, &self.rules, self.log))
        })
    }

    fn play(&self, world: &mut World<'_>, step: &Step) {
        let (_, peak) = growth::measure(self.settings.heap.as_deref(), || world.play(step));
        let is_single = !matches!(step, Step::Send(message) if message.times > 1);
        if is_single && peak / 4 > self.settings.rules.max_output as u64 {
            // Such a run can be slow, however few its rounds.
            self.log.add_work((peak >> 14).min(MAX_SHRINK_WORK as u64 / 16) as usize);
            Cause::broken("one step allocates too much", format!("{peak} bytes, over four times `Fuzzer::max_output`"));
        }
    }

    /// Returns the repetitions after which the cycle has stopped growing.
    fn replay(&self, run: &Run) -> Result<usize, Cause> {
        self.with_world(|world| {
            run.steps.iter().for_each(|step| self.play(world, step));
            run.cycle.as_ref().map(|cycle| cycle.play(world, self.settings.heap.as_deref())).unwrap_or_else(|| {
                world.wind_down();
                world.stop();
                0
            })
        })
    }

    fn report(&mut self, run: Run, cause: Cause) -> Finding {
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
        let is_typed = self.rules.format.values.is_some();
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
