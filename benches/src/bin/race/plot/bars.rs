//! The race as a panel of bars for each scenario.

use septa_race_scenarios::Scenario;

use super::{class, svg::Svg};
use crate::table::{Heat, Outcome, Spread};

/// The scenarios in the picture, with their titles and the better direction of their first metric.
const PANELS: [(Scenario, &str, &str); 8] = [
    (Scenario::Calls1, "Typed calls, one caller", "more"),
    (Scenario::Calls64, "Typed calls, 64 callers", "more"),
    (Scenario::Bulk, "One stream", "more"),
    (Scenario::Channel, "Messages of 100 bytes", "more"),
    (Scenario::RoundTrip, "Round trip", "less"),
    (Scenario::Connections, "New connections", "more"),
    (Scenario::Streams16, "New streams, 16 at once", "more"),
    (Scenario::Idle, "Idle connections", "less"),
];
const MARGIN: f64 = 16.0;
const PANEL_WIDTH: f64 = 410.0;
const NAME_WIDTH: f64 = 96.0;
const BAR_WIDTH: f64 = 240.0;
const ROW_HEIGHT: f64 = 18.0;

/// Returns the picture of a race, with `caption` below it.
pub(crate) fn race(results: &[Heat], caption: &str) -> String {
    let outcomes = |wanted| results.iter().find(|(scenario, outcomes)| *scenario == wanted && !outcomes.is_empty());
    let panels: Vec<_> =
        PANELS.iter().filter_map(|(scenario, title, better)| Some((title, better, &outcomes(*scenario)?.1))).collect();
    let mut svg = Svg::default();
    let mut top = MARGIN;
    for pair in panels.chunks(2) {
        for (column, (title, better, outcomes)) in pair.iter().enumerate() {
            panel(&mut svg, (MARGIN + column as f64 * PANEL_WIDTH, top), title, better, outcomes);
        }
        let rows = pair.iter().map(|(_, _, outcomes)| outcomes.len()).max().unwrap_or_default();
        top += (rows + 3) as f64 * ROW_HEIGHT;
    }
    svg.text((MARGIN, top + 8.0), "dim", caption);
    svg.finish((MARGIN + 2.0 * PANEL_WIDTH, top + 8.0 + MARGIN), "Septa and other implementations over loopback")
}

fn panel(svg: &mut Svg, (left, top): (f64, f64), title: &str, better: &str, outcomes: &[Outcome]) {
    let Some(metric) = outcomes.first().and_then(|outcome| outcome.metrics.first()) else { return };
    svg.text((left, top + 12.0), "title", title);
    svg.text((left, top + 28.0), "dim", &format!("{}, {better} is better", metric.unit));
    let end = outcomes.iter().map(|outcome| outcome.spread(0).most).fold(f64::MIN_POSITIVE, f64::max);
    let start = left + NAME_WIDTH;
    let x = |value: f64| start + value.max(0.0) / end * BAR_WIDTH;
    for (row, outcome) in outcomes.iter().enumerate() {
        let Spread { median, least, most } = outcome.spread(0);
        let middle = top + (row as f64 + 2.5) * ROW_HEIGHT;
        svg.text((start - 6.0, middle + 4.0), "end", &outcome.variant.to_string());
        svg.rect((start, middle - 6.0), (x(median) - start, 12.0), class(outcome.variant));
        svg.line(&[(x(least), middle), (x(most), middle)], "range");
        let digits = metric.digits.min(1);
        svg.text((x(most) + 5.0, middle + 4.0), "dim", &format!("{median:.digits$}"));
    }
}
