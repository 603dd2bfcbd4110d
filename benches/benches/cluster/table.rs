//! Prints Markdown tables.

use septa_race_scenarios::{median, ratios};

pub(crate) fn header(columns: &[&str]) {
    println!("\n| {} |\n|---|{}", columns.join(" | "), "--:|".repeat(columns.len() - 1));
}

/// Prints a row for each measure, with each variant's median over the rounds.
///
/// In brackets is the median ratio of the first variant to that one, round by round.
pub(crate) fn rows<const VARIANTS: usize, const MEASURES: usize>(
    measures: [&str; MEASURES],
    scenario: &str,
    rounds: &[[[f64; MEASURES]; VARIANTS]],
) {
    for (measure, name) in measures.into_iter().enumerate() {
        let column = |variant: usize| rounds.iter().map(|round| round[variant][measure]).collect::<Vec<_>>();
        print!("| {scenario}: {name} | {:.1} |", median(&column(0)));
        for other in (1..VARIANTS).map(column) {
            print!(" {:.1} ({:.2}) |", median(&other), median(&ratios(&column(0), &other)));
        }
        println!();
    }
}
