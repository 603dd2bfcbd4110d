//! Scaling as a row of panels for each axis.

use super::{
    class,
    svg::{Svg, round_up},
};
use crate::{
    scale::{Axis, Point},
    table::Spread,
    variant::Variant,
};

/// The index in [`SCALE`](crate::metrics::SCALE) of each column, with its title and its scale.
const COLUMNS: [(usize, &str, Spacing); 3] = [
    (0, "Total MB/s", Spacing::Linear),
    (2, "KiB each, silent", Spacing::Logarithmic),
    (3, "KiB each, all sending", Spacing::Logarithmic),
];
const MARGIN: f64 = 16.0;
const PANEL: (f64, f64) = (272.0, 200.0);
/// The area inside the axes, and its offset in the panel.
const AREA: (f64, f64) = (200.0, 120.0);
const INSET: (f64, f64) = (40.0, 28.0);

/// The scale of a vertical axis.
#[derive(Clone, Copy)]
enum Spacing {
    /// Starts at zero.
    Linear,
    /// Starts at one. Shows the cost of each of many beside the fixed cost of a process, which is far larger.
    Logarithmic,
}

impl Spacing {
    fn ticks(self, most: f64) -> Vec<f64> {
        match self {
            Self::Linear => (0..=4).map(|division| round_up(most) * f64::from(division) / 4.0).collect(),
            Self::Logarithmic => (0..=most.max(10.0).log10().ceil() as i32).map(|power| 10_f64.powi(power)).collect(),
        }
    }

    fn position(self, value: f64) -> f64 {
        match self {
            Self::Linear => value.max(0.0),
            Self::Logarithmic => value.max(1.0).log10(),
        }
    }
}

/// Returns the picture of a scaling run, with `caption` below it.
pub(crate) fn scale(points: &[Point], caption: &str) -> String {
    let mut variants: Vec<Variant> = points.iter().flat_map(|point| &point.outcomes).map(|o| o.variant).collect();
    variants.sort_unstable();
    variants.dedup();
    let mut svg = Svg::default();
    let mut top = MARGIN;
    for axis in Axis::ALL {
        let points: Vec<&Point> = points.iter().filter(|point| point.axis == axis).collect();
        if points.is_empty() {
            continue;
        }
        for (column, (metric, title, spacing)) in COLUMNS.into_iter().enumerate() {
            let left = MARGIN + column as f64 * PANEL.0;
            svg.text((left, top + 12.0), "title", title);
            svg.text((left + INSET.0 + AREA.0 / 2.0, top + INSET.1 + AREA.1 + 32.0), "dim middle", axis.name());
            panel(&mut svg, (left + INSET.0, top + INSET.1 + AREA.1), &points, &variants, metric, spacing);
        }
        top += PANEL.1;
    }
    for (index, variant) in variants.iter().enumerate() {
        let left = MARGIN + index as f64 * 90.0;
        svg.rect((left, top - 2.0), (10.0, 10.0), class(*variant));
        svg.text((left + 15.0, top + 7.0), "name", &variant.to_string());
    }
    svg.text((MARGIN, top + 28.0), "dim", caption);
    svg.finish((MARGIN + 3.0 * PANEL.0, top + 28.0 + MARGIN), "Throughput and memory of many connections and streams")
}

/// Draws one metric over a logarithmic axis of counts, which starts at `(left, bottom)`.
fn panel(
    svg: &mut Svg,
    (left, bottom): (f64, f64),
    points: &[&Point],
    variants: &[Variant],
    metric: usize,
    spacing: Spacing,
) {
    let outcomes = points.iter().flat_map(|point| &point.outcomes);
    let ticks = spacing.ticks(outcomes.map(|outcome| outcome.spread(metric).most).fold(0.0, f64::max));
    let end = ticks.iter().copied().fold(0.0, f64::max);
    let last = points.iter().map(|point| point.count).fold(10, u32::max);
    let x = |count: u32| left + f64::from(count).ln() / f64::from(last).ln() * AREA.0;
    let y = |value: f64| bottom - spacing.position(value) / spacing.position(end) * AREA.1;
    for value in ticks {
        svg.line(&[(left, y(value)), (left + AREA.0, y(value))], "grid");
        svg.text((left - 7.0, y(value) + 4.0), "dim end", &value.to_string());
    }
    for point in points {
        svg.text((x(point.count), bottom + 17.0), "dim middle", &point.count.to_string());
    }
    // Backwards, so that Septa is on top.
    for variant in variants.iter().rev() {
        let mut medians = Vec::new();
        for point in points {
            let Some(outcome) = point.outcomes.iter().find(|outcome| outcome.variant == *variant) else { continue };
            let (x, Spread { median, least, most }) = (x(point.count), outcome.spread(metric));
            svg.line(&[(x, y(least)), (x, y(most))], class(*variant));
            svg.dot((x, y(median)), class(*variant));
            medians.push((x, y(median)));
        }
        if medians.len() > 1 {
            svg.line(&medians, &format!("{} thick", class(*variant)));
        }
    }
}
