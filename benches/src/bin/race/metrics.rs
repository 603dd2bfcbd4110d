//! The metrics reported for each scenario.

use septa_race_scenarios::Scenario;

use crate::process::Run;

/// A figure computed from a run.
#[derive(Clone, Copy)]
pub(crate) struct Metric {
    pub(crate) unit: &'static str,
    /// The number of decimal places.
    pub(crate) digits: usize,
    pub(crate) of: fn(&Run) -> f64,
}

const fn metric(unit: &'static str, digits: usize, of: fn(&Run) -> f64) -> Metric {
    Metric { unit, digits, of }
}

fn per_second(run: &Run) -> f64 {
    run.client("count") / run.client("seconds")
}

/// Returns the CPU time of both ends per counted item, in microseconds.
fn cpu_us_each(run: &Run) -> f64 {
    run.cpu() * 1e6 / run.client("count")
}

fn kib_each(grown: f64, held: f64) -> f64 {
    grown / held
}

const BULK: &[Metric] = &[
    metric("MB/s", 0, |run| run.client("bytes") / run.client("seconds") / 1e6),
    metric("CPU s/GB", 3, |run| run.cpu() / (run.client("bytes") / 1e9)),
];
const MESSAGES: &[Metric] =
    &[metric("M messages/s", 3, |run| per_second(run) / 1e6), metric("CPU ns each", 0, |run| cpu_us_each(run) * 1e3)];
const ROUND_TRIP: &[Metric] = &[
    metric("p50 us", 2, |run| run.client("p50_us")),
    metric("p99 us", 2, |run| run.client("p99_us")),
    metric("CPU us each", 1, cpu_us_each),
];
const CONNECTIONS: &[Metric] = &[metric("connections/s", 0, per_second), metric("CPU us each", 0, cpu_us_each)];
const STREAMS: &[Metric] = &[metric("streams/s", 0, per_second), metric("CPU us each", 1, cpu_us_each)];
const CALLS: &[Metric] = &[metric("calls/s", 0, per_second), metric("CPU us each", 1, cpu_us_each)];
const CROWD: &[Metric] = &[
    metric("calls/s", 0, per_second),
    metric("p99 ms", 1, |run| run.client("p99_ms")),
    metric("server MiB", 1, |run| run.server("anonymous_kib") / 1024.0),
    metric("server CPU us each", 1, |run| run.server("cpu_s") * 1e6 / run.client("count")),
];
const IDLE: &[Metric] = &[
    metric("client KiB each", 2, |run| kib_each(run.client("grown_kib"), run.client("held"))),
    metric("server KiB each", 2, |run| kib_each(run.server("grown_kib"), run.server("open"))),
];
const UPLOAD: &[Metric] = &[
    metric("Mbit/s", 1, |run| run.client("bytes") * 8.0 / run.client("seconds") / 1e6),
    metric("round trip p50 ms", 0, |run| run.client("p50_ms")),
    metric("round trip p90 ms", 0, |run| run.client("p90_ms")),
    metric("first response ms", 0, |run| run.client("first_ms")),
];
/// Memory is that of both processes together.
pub(crate) const SCALE: &[Metric] = &[
    metric("MB/s", 0, |run| run.client("bytes_per_s") / 1e6),
    metric("CPU s/GB", 3, |run| run.client("cores") / (run.client("bytes_per_s") / 1e9)),
    metric("KiB each, silent", 2, |run| run.client("silent_kib")),
    metric("KiB each, all sending", 0, |run| run.client("busy_kib")),
    metric("CPU us to open each", 0, |run| run.client("open_cpu_s") * 1e6),
];

/// Returns the metrics of `scenario`, most important first.
pub(crate) fn metrics(scenario: Scenario) -> &'static [Metric] {
    match scenario {
        Scenario::Bulk => BULK,
        Scenario::Messages | Scenario::Channel => MESSAGES,
        Scenario::RoundTrip | Scenario::RoundTripOneProcess => ROUND_TRIP,
        Scenario::Connections => CONNECTIONS,
        Scenario::Streams1 | Scenario::Streams16 => STREAMS,
        Scenario::Calls1 | Scenario::Calls64 | Scenario::CallsVec | Scenario::CallsBytes => CALLS,
        Scenario::Crowd => CROWD,
        Scenario::Idle => IDLE,
        Scenario::Upload => UPLOAD,
        Scenario::Scale => SCALE,
    }
}
