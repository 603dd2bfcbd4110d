//! The time axis: positions of instants, ticks and labels.

use std::fmt;

use septa_core::Instant;

use super::Report;

const SECOND: u64 = 1_000_000_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// Maximum number of tick intervals on the axis.
const STEPS_SHOWN: u64 = 8;
/// Runs that end at or after this instant get clock-style labels, such as `2:30`.
const CLOCK_FROM: u64 = 2 * MINUTE;
const UNITS: [(u64, &str); 4] = [(SECOND, "s"), (1_000_000, "ms"), (1_000, "µs"), (1, "ns")];
/// The part of a run by which the axis goes on after a failure, so that the edge does not cut its marker.
const MARGIN_ONE_IN: u64 = 25;
/// The rightmost position with room for a label.
const LAST_LABEL: Percent = Percent(95 * Percent::ONE);

/// A fraction of the width, in ten-thousandths of a percent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Percent(u64);

impl Percent {
    const ONE: u64 = 10_000;
    const WHOLE: u64 = 100 * Self::ONE;
    /// The smallest width that is still visible and can be hovered over.
    const LEAST: u64 = Self::ONE / 5;

    /// Returns `part / whole`. `whole` must not be zero.
    pub(super) fn of(part: u64, whole: u64) -> Self {
        let percent = u128::from(part) * u128::from(Self::WHOLE) / u128::from(whole);
        Self(u64::try_from(percent).map_or(Self::WHOLE, |percent| percent.min(Self::WHOLE)))
    }

    /// Returns the width from here to `end`, but at least [`LEAST`](Self::LEAST).
    pub(super) fn width_to(self, end: Self) -> Self {
        Self(end.0.saturating_sub(self.0).max(Self::LEAST))
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:04}%", self.0 / Self::ONE, self.0 % Self::ONE)
    }
}

/// Maps the duration of the run to the width of the page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    begin: u64,
    /// Nanoseconds, at least 1.
    pub(super) span: u64,
}

/// A tick on the axis.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Tick {
    pub(super) place: Percent,
    /// None if there is no room.
    pub(super) label: Option<String>,
}

impl Axis {
    pub(super) fn new(report: &Report) -> Self {
        let begin = report.begin.as_nanos();
        let length = report.end.as_nanos().saturating_sub(begin).max(1);
        let failed = report.failure.as_ref().map_or(0, |failure| failure.at.as_nanos().saturating_sub(begin));
        let failed = failed.min(length);
        Self { begin, span: length.max(failed.saturating_add(failed / MARGIN_ONE_IN)) }
    }

    pub(super) fn begin(self) -> u64 {
        self.begin
    }

    /// Returns nanoseconds since the start, clamped to the run.
    pub(super) fn offset(self, at: Instant) -> u64 {
        at.as_nanos().saturating_sub(self.begin).min(self.span)
    }

    pub(super) fn place(self, at: Instant) -> Percent {
        Percent::of(self.offset(at), self.span)
    }

    pub(super) fn ticks(self) -> Vec<Tick> {
        let step = step(self.span);
        let last = self.begin.saturating_add(self.span);
        let first = self.begin.div_ceil(step);
        (first..=last / step)
            .map(|number| {
                let at = number * step;
                let place = Percent::of(at - self.begin, self.span);
                Tick { place, label: (place <= LAST_LABEL).then(|| label(at, step, last)) }
            })
            .collect()
    }
}

/// Returns the round tick intervals in nanoseconds, ascending. The page's script uses the same list.
pub(super) fn steps() -> Vec<u64> {
    let decimal = |unit: u64| [1, 2, 5].map(|factor| factor * unit);
    let mut steps: Vec<u64> = (0..10).map(|power| 10_u64.pow(power)).flat_map(decimal).collect();
    steps.extend([10, 15, 30].map(|seconds| seconds * SECOND));
    steps.extend([1, 2, 5, 10, 15, 30].map(|minutes| minutes * MINUTE));
    steps.extend([1, 2, 3, 6, 12].map(|hours| hours * HOUR));
    steps.extend((0..5).map(|power| 10_u64.pow(power) * DAY).flat_map(decimal));
    steps
}

fn step(span: u64) -> u64 {
    let steps = steps();
    let fits = steps.iter().find(|step| span / **step <= STEPS_SHOWN);
    fits.or(steps.last()).copied().unwrap_or(DAY)
}

/// Formats the tick at `at` for an axis that ends at `last` and has a tick every `step`.
fn label(at: u64, step: u64, last: u64) -> String {
    if last < CLOCK_FROM {
        let (unit, name) = UNITS.into_iter().find(|(unit, _)| last >= *unit).unwrap_or((1, "ns"));
        return format!("{}{} {name}", at / unit, fraction(at, step, unit));
    }
    let hours = at / HOUR;
    let minutes = at % HOUR / MINUTE;
    let seconds = at % MINUTE / SECOND;
    let fraction = fraction(at, step, SECOND);
    if last < HOUR {
        format!("{minutes}:{seconds:02}{fraction}")
    } else {
        format!("{hours}:{minutes:02}:{seconds:02}{fraction}")
    }
}

/// Formats as many decimal places as multiples of `step` need.
fn fraction(at: u64, step: u64, unit: u64) -> String {
    let needed = (0..=unit.ilog10()).find(|digits| step.is_multiple_of(unit / 10_u64.pow(*digits))).unwrap_or_default();
    if needed == 0 {
        return String::new();
    }
    let width = unit.ilog10() as usize;
    let digits = format!("{:0width$}", at % unit);
    format!(".{}", digits.get(..needed as usize).unwrap_or_default())
}
