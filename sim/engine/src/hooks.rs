//! The calls to which `septa::always!`, `sometimes!` and `fail_point!` expand.

use std::{fmt, panic::Location, sync::Arc};

pub use inventory::submit;

pub use crate::site::{Site, SiteKind};
use crate::{current::Current, ids::HostId, plan::FaultKind, report::escape, world::World};

/// Maximum number of characters that a failure shows of a condition, and of its message.
const MAX_TEXT: usize = 1_000;

/// Whether the calling code belongs to a simulation.
pub fn is_simulated() -> bool {
    Current::get().is_some()
}

/// Fails the run after this step. Shrinking tells failures apart by their place in the code.
#[track_caller]
pub fn violate(condition: &str, message: fmt::Arguments<'_>) {
    let Some((world, host)) = current() else { return };
    let invariant = format!("always!({}) at {}", escape::line(condition, MAX_TEXT), Location::caller());
    let message = escape::line(&message.to_string(), MAX_TEXT);
    let on_host = world.find_host(host).map(|host| format!(", on '{}'", host.name)).unwrap_or_default();
    world.break_invariant(&invariant, format!("{message}{on_host}"));
}

/// Counts a `sometimes!` that holds, and releases the faults that wait for it.
pub fn reach(site: &Site) {
    let Some((world, host)) = current() else { return };
    world.coverage.note(site.name);
    world.sink.traffic.reach(host, site);
}

/// Whether a fail point fires this time.
#[must_use = "a fail point only returns whether to fail"]
pub fn fires(site: &Site) -> bool {
    let Some((world, host)) = current() else { return false };
    let fires = world.fail_points.draw(site);
    if fires {
        world.coverage.note(site.name);
        world.sink.fired(FaultKind::FailPoint, host);
        world.note(host, &format!("the fail point {:?} fires", site.name));
    }
    fires
}

fn current() -> Option<(Arc<World>, HostId)> {
    let Current { world, host } = Current::get()?;
    Some((world.upgrade()?, host))
}
