use alloc::{string::ToString, vec::Vec};

use super::*;

const MS: Duration = Duration::from_millis(1);

#[test]
fn a_time_on_a_bound_counts_in_that_bucket() {
    let mut histogram = Histogram::default();
    [Duration::ZERO, MS, MS + Duration::from_nanos(1), MS * 31_000].into_iter().for_each(|it| histogram.observe(it));
    let filled: Vec<_> = histogram.buckets().filter(|(_, count)| *count > 0).collect();
    assert_eq!(filled, [(Some(MS / 10), 1), (Some(MS), 1), (Some(MS * 5 / 2), 1), (None, 1)]);
    assert_eq!((histogram.count(), histogram.sum()), (4, MS * 31_002 + Duration::from_nanos(1)));
}

#[test]
fn samples_with_the_same_labels_add_up() {
    let mut metrics = Metrics::default();
    for (direction, count) in [("in", 1_u64), ("out", 10), ("in", 100)] {
        metrics.add("a_total", "A.", &[("kind", "x"), ("direction", direction)], count);
    }
    assert_eq!(metrics.get("a_total", &[("direction", "in")]), Some(Value::Count(101)));
    assert_eq!(metrics.get("a_total", &[("kind", "x")]), Some(Value::Count(111)));
    assert_eq!(metrics.get("a_total", &[("kind", "in")]), None);
}

#[test]
fn the_two_formats_name_counters_in_their_own_way_and_escape_labels() {
    let mut metrics = Metrics::default();
    metrics.add("a_total", "An \"a\".", &[("topic", "x\"} 1\nforged\\")], MS * 1500);
    metrics.add("b", "B.", &[], true);
    let rest = "a_total{topic=\"x\\\"} 1\\nforged\\\\\"} 1.5\n# HELP b B.\n# TYPE b gauge\nb 1\n";
    assert_eq!(metrics.to_string(), ["# HELP a_total An \"a\".\n# TYPE a_total counter\n", rest].concat());
    assert_eq!(metrics.to_open_metrics(), ["# HELP a An \\\"a\\\".\n# TYPE a counter\n", rest, "# EOF\n"].concat());
}

#[test]
fn buckets_are_cumulative_in_text() {
    let (mut metrics, mut histogram) = (Metrics::default(), Histogram::default());
    [MS, MS * 1000].into_iter().for_each(|time| histogram.observe(time));
    (0..2).for_each(|_| metrics.add("t", "T.", &[("k", "v")], &histogram));
    let page = metrics.to_string();
    for line in [
        "# TYPE t histogram",
        "t_bucket{k=\"v\",le=\"0.0005\"} 0",
        "t_bucket{k=\"v\",le=\"0.5\"} 2",
        "t_bucket{k=\"v\",le=\"1.0\"} 4",
        "t_bucket{k=\"v\",le=\"+Inf\"} 4",
        "t_sum{k=\"v\"} 2.002",
        "t_count{k=\"v\"} 4",
    ] {
        assert!(page.lines().any(|it| it == line), "{line} is not in {page}");
    }
}

#[test]
fn a_stopwatch_counts_only_while_it_runs() {
    let (mut watch, at) = (Stopwatch::default(), |millis| Instant::EPOCH.saturating_add(MS * millis));
    [(1, true), (3, true), (2, true), (5, false), (9, true)].into_iter().for_each(|(t, on)| watch.set(at(t), on));
    assert_eq!(watch.total(at(10)), MS * 5);
}

#[test]
fn only_open_metrics_shows_an_empty_histogram() {
    let mut metrics = Metrics::default();
    metrics.add("t", "", &[], &Histogram::default());
    assert_eq!(metrics.to_string(), "");
    assert!(metrics.to_open_metrics().contains("t_count 0\n"));
}
