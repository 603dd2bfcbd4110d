//! Tells whom a relay serves and whom it refuses.
//!
//! The library logs this at `DEBUG`, because a stranger can cause it at will. Here the rate is bounded instead.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use septa_core::connection::DenyReason;
use septa_driver::node::{Event, Subscription};
use tokio::time::{Instant, interval_at};
use tracing::Level;
use tracing_subscriber::filter::Targets;

use super::{line::Line, print};

pub(super) const TARGET: &str = "septa_nat::relay";

/// Maximum number of lines of each kind in a [`WINDOW`]. Stops a stranger from filling the disk.
const MAX_LINES: u64 = 20;
const WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of refused peers that are remembered. Stops a flood of identities from filling memory. At the limit,
/// one is forgotten, and can be logged again.
const MAX_REFUSED_PEERS: usize = 1024;

static IS_LOGGED: AtomicBool = AtomicBool::new(false);
/// The events of this window. They are counted apart, so that a flood of refusals does not hide who is served.
static SERVED: AtomicU64 = AtomicU64::new(0);
static REFUSED: AtomicU64 = AtomicU64::new(0);
static REFUSED_PEERS: Mutex<RefusedPeers> = Mutex::new(RefusedPeers(BTreeMap::new()));

/// The reason for which each peer was last refused a reservation. A refused peer asks again and again.
struct RefusedPeers(BTreeMap<String, String>);

impl RefusedPeers {
    /// Notes an event of `peer`, which is a refusal if it has a reason. True if it repeats the last refusal.
    fn is_repeated(&mut self, peer: &str, reason: Option<&str>) -> bool {
        let last = self.0.remove(peer);
        let Some(reason) = reason else { return false };
        if self.0.len() >= MAX_REFUSED_PEERS {
            self.0.pop_first();
        }
        self.0.insert(peer.to_owned(), reason.to_owned());
        last.as_deref() == Some(reason)
    }
}

/// Makes a log that starts later show the relay's events. Dropping it reports the lines that were left out last.
pub(crate) struct RelayLog(());

impl RelayLog {
    pub(crate) fn enable() -> Self {
        IS_LOGGED.store(true, Relaxed);
        Self(())
    }

    /// Logs the connections that the node refuses, and begins a new window from time to time.
    pub(crate) async fn run(&self, mut events: Subscription) -> Infallible {
        let mut windows = interval_at(Instant::now() + WINDOW, WINDOW);
        loop {
            tokio::select! {
                _ = windows.tick() => end_window(),
                Some(Event::Denied { remote, reason, .. }) = events.next() => {
                    if matches!(reason, DenyReason::Banned | DenyReason::Limit | DenyReason::RateLimited) {
                        tracing::debug!(target: TARGET, %remote, reason = "connection", cause = %reason, "connection refused");
                    }
                }
            }
        }
    }
}

impl Drop for RelayLog {
    fn drop(&mut self) {
        end_window();
    }
}

fn end_window() {
    let [served, refused] = [&SERVED, &REFUSED].map(|count| count.swap(0, Relaxed).saturating_sub(MAX_LINES));
    if served > 0 || refused > 0 {
        let line = Line::new(Level::WARN, "lines of the relay were left out; --log septa_nat=debug shows all");
        print(line.with("served", served).with("refused", refused).render());
    }
}

pub(super) fn is_logged() -> bool {
    IS_LOGGED.load(Relaxed)
}

/// Raises the level of an event and adds advice to a refusal. False if the line is not to be printed.
pub(super) fn admit(line: &mut Line, filter: &Targets) -> bool {
    let is_unbounded = filter.would_enable(line.target, &line.level);
    let field = |name| line.fields.iter().find(|field| field.0 == name).and_then(|field| field.1.as_str());
    let refused = || REFUSED_PEERS.lock().unwrap_or_else(PoisonError::into_inner);
    if !is_unbounded && field("peer").is_some_and(|peer| refused().is_repeated(peer, field("reason"))) {
        return false;
    }

    let advice = field("reason").map(|reason| match (reason, field("peer")) {
        ("denied", Some(peer)) => format!("to serve this peer, restart with --allow {peer} added"),
        ("full", Some(_)) => "the relay is full, or too many peers share this IP address; start another relay, or list your peers with --allow".to_owned(),
        ("full", None) => "the relay or one of the two peers has too many circuits; start another relay".to_owned(),
        ("connection", _) => "septa inspect --socket PATH lists the bans and the limits that are near, if the relay has that --socket".to_owned(),
        ("no_reservation", _) => "start the destination with --relay and the address of this relay".to_owned(),
        _ => "the destination did not accept the circuit; check that it runs, and see its log".to_owned(),
    });
    let (level, count) = if advice.is_some() { (Level::WARN, &REFUSED) } else { (Level::INFO, &SERVED) };
    line.level = level;
    line.fields.extend(advice.map(|advice| ("try", advice.into())));
    is_unbounded || filter.would_enable(line.target, &level) && count.fetch_add(1, Relaxed) < MAX_LINES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_new_after_another_event_and_few_are_remembered() {
        let mut peers = RefusedPeers(BTreeMap::new());
        let reasons = [Some("full"), Some("full"), Some("denied"), None, Some("denied")];
        assert_eq!(reasons.map(|reason| peers.is_repeated("a", reason)), [false, true, false, false, false]);

        for peer in 0..MAX_REFUSED_PEERS {
            peers.is_repeated(&peer.to_string(), Some("full"));
        }
        assert_eq!(peers.0.len(), MAX_REFUSED_PEERS);
    }
}
