//! The words for a transcript, which the page and the terminal share. All are safe to print.

use std::time::Duration;

use septa_core::Instant;

use super::{
    NAME_LIMIT, Report, escape, events,
    transcript::{Delivery, Flood, Line, LineKind, Route},
};

/// A message that takes this long is marked as late, since the rows after it can have happened before it arrived.
const LATE: Duration = Duration::from_millis(500);
/// Number of routes that are named for a flood.
const BUSIEST: usize = 3;

/// Formats an instant with milliseconds, so that a column of them aligns.
pub(super) fn seconds(at: Instant) -> String {
    let millis = at.as_nanos() / 1_000_000;
    format!("{}.{:03}s", millis / 1_000, millis % 1_000)
}

pub(super) fn protocol(route: &Route) -> String {
    escape::line(&route.protocol, NAME_LIMIT)
}

pub(super) fn ends(report: &Report, route: &Route) -> String {
    format!("{} -> {}", report.name(route.from), report.name(route.to))
}

/// Returns `None` for a message that arrived in time.
pub(super) fn mishap(sent: Instant, delivery: Delivery) -> Option<String> {
    match delivery {
        Delivery::Arrived(at) if at.saturating_duration_since(sent) < LATE => None,
        Delivery::Arrived(at) => Some(format!("arrives at {}", seconds(at))),
        Delivery::InFlight => Some("not arrived".to_owned()),
        Delivery::Lost => Some("lost".to_owned()),
    }
}

pub(super) fn subject(report: &Report, line: &Line) -> String {
    match line.kind {
        LineKind::FaultBegins => "fault".to_owned(),
        LineKind::FaultEnds => "end of fault".to_owned(),
        _ if line.hosts.is_empty() => "the run".to_owned(),
        _ => events::names(report, &line.hosts),
    }
}

pub(super) fn flood(report: &Report, flood: &Flood) -> String {
    let time = if flood.within.is_zero() { "at one instant".to_owned() } else { format!("within {:?}", flood.within) };
    let mut text = format!("a flood of messages: the last {} were sent {time}. The busiest:\n", flood.messages);
    for (route, count) in flood.routes.iter().take(BUSIEST) {
        text += &format!("  {count:>4}  {}  {}\n", ends(report, route), protocol(route));
    }
    text
}
