//! Prints the results.

use septa_race_scenarios::{Scenario, median, ratios};
use serde_json::json;

use crate::{metrics::Metric, process::Run, variant::Variant};

/// All variants in one scenario.
pub(crate) type Heat = (Scenario, Vec<Outcome>);

/// All rounds of one variant in one scenario.
pub(crate) struct Outcome {
    pub(crate) variant: Variant,
    pub(crate) metrics: &'static [Metric],
    /// The values of each metric, in round order.
    rounds: Vec<Vec<f64>>,
}

impl Outcome {
    pub(crate) fn new(variant: Variant, metrics: &'static [Metric]) -> Self {
        Self { variant, metrics, rounds: vec![Vec::new(); metrics.len()] }
    }

    pub(crate) fn add(&mut self, run: &Run) {
        for (rounds, metric) in self.rounds.iter_mut().zip(self.metrics) {
            rounds.push((metric.of)(run));
        }
    }

    pub(crate) fn spread(&self, metric: usize) -> Spread {
        Spread::of(&self.rounds[metric])
    }

    /// Returns each metric's ratios to `other`, round by round.
    fn ratios(&self, other: &Self) -> impl Iterator<Item = Vec<f64>> {
        self.rounds.iter().zip(&other.rounds).map(|(rounds, others)| ratios(rounds, others))
    }
}

/// The median and the extremes of the rounds.
pub(crate) struct Spread {
    pub(crate) median: f64,
    pub(crate) least: f64,
    pub(crate) most: f64,
}

impl Spread {
    fn of(rounds: &[f64]) -> Self {
        let [least, most] = [f64::min, f64::max].map(|pick| rounds.iter().copied().fold(f64::NAN, pick));
        Self { median: median(rounds), least, most }
    }
}

const NAME_WIDTH: usize = 36;
const WIDTH: usize = 28;

/// Prints a table with the median, minimum and maximum over the rounds.
///
/// The same statistics follow for the round-by-round ratios of Septa to each other variant.
pub(crate) fn print(scenario: &str, outcomes: &[Outcome]) {
    let Some(first) = outcomes.first() else { return };
    let units: Vec<String> = first.metrics.iter().map(|metric| metric.unit.to_owned()).collect();
    print_row(scenario, &units);
    for outcome in outcomes {
        let cells = outcome.metrics.iter().zip(&outcome.rounds).map(|(metric, rounds)| cell(rounds, metric.digits));
        print_row(&format!("  {}", outcome.variant), &cells.collect::<Vec<_>>());
    }
    for septa in outcomes.iter().filter(|outcome| outcome.variant.is_septa()) {
        for other in outcomes.iter().filter(|other| other.variant > septa.variant) {
            let cells = septa.ratios(other).map(|ratios| cell(&ratios, 2));
            print_row(&format!("  {} / {}", septa.variant, other.variant), &cells.collect::<Vec<_>>());
        }
    }
    println!();
}

fn print_row(name: &str, cells: &[String]) {
    let cells: String = cells.iter().map(|cell| format!("{cell:>WIDTH$}")).collect();
    println!("{name:NAME_WIDTH$}{cells}");
}

fn cell(rounds: &[f64], digits: usize) -> String {
    let Spread { median, least, most } = Spread::of(rounds);
    // A lossy link is slower than loopback by a factor of a thousand.
    let digits = if median < 1.0 { digits.max(2) } else { digits };
    format!("{median:.digits$} ({least:.digits$}-{most:.digits$})")
}

/// Prints one JSON object per variant and metric.
pub(crate) fn print_json(scenario: &str, outcomes: &[Outcome]) {
    for outcome in outcomes {
        for (metric, rounds) in outcome.metrics.iter().zip(&outcome.rounds) {
            let line = json!({
                "scenario": scenario,
                "variant": outcome.variant.to_string(),
                "unit": metric.unit,
                "median": median(rounds),
                "rounds": rounds,
            });
            println!("{line}");
        }
    }
}
