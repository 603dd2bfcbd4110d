//! Reports the peers that the gate keeps out, once for each however often it connects.

use alloc::collections::BTreeMap;
use core::time::Duration;

use septa_core::{Instant, PeerId, group::Refusal};

use crate::{Event, Instance, Problem};

/// Maximum number of peers that are reported at a time. Stops strangers with changing identities from flooding the log.
const MAX_REFUSALS: usize = 16;
/// Time for which a refused peer is remembered after it has disconnected.
const RETENTION: Duration = Duration::from_secs(60);

/// Each refused peer, with its problem and the time at which that ends.
#[derive(Default, Debug)]
pub(super) struct Refusals(BTreeMap<PeerId, (Problem, Instant)>);

impl Refusals {
    /// Notes that a peer is refused, and reports it if that is new.
    pub(super) fn note(&mut self, now: Instant, peer: PeerId, reason: Refusal, instance: &mut Instance) {
        instance.handle_refusal(now);
        let problem = Problem::Refused { peer, reason };
        let has_room = self.0.len() < MAX_REFUSALS || self.0.contains_key(&peer);
        if has_room && self.0.insert(peer, (problem.clone(), now.saturating_add(RETENTION))).is_none() {
            instance.emit(Event::Problem(problem));
        }
    }

    /// Forgets the peers that have stayed away or are now admitted, and reports each.
    pub(super) fn resolve(&mut self, now: Instant, instance: &mut Instance) {
        self.0.retain(|peer, (problem, end)| {
            let is_resolved = *end <= now || instance.is_linked(peer);
            if is_resolved {
                instance.emit(Event::Resolved(problem.clone()));
            }
            !is_resolved
        });
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = Problem> {
        self.0.values().map(|(problem, _)| problem.clone())
    }
}
