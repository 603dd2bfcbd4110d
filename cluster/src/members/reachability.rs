//! Finds out whether the others can dial this instance.
//!
//! A newcomer dials all members itself, so a wrong address or a firewall would only show when the next one needs it.
//! Until a member has dialed it, an instance therefore asks one of them to try.

use core::time::Duration;

use septa_core::{
    Instant, PeerId,
    machine::{Peer, Wish},
    node::Dialed,
};

use super::{Members, seeds::is_turned_away};

/// Time from the start to the first request for a dial back, and between two requests.
pub(super) const DIAL_BACK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Reachability {
    Unknown,
    /// This member has tried in vain.
    Failed(PeerId),
    Confirmed,
}

impl Members {
    pub(super) fn request_dial_back(&mut self, now: Instant) {
        if self.reachability == Reachability::Confirmed || now < self.next_dial_back {
            return;
        }

        // Members take turns, because one of them may be unable to reach this instance.
        let links = self.links.iter_mut().filter(|(_, link)| link.is_responsive());
        if let Some((peer, link)) = links.min_by_key(|(_, link)| link.asked_to_dial_back) {
            link.is_dial_back_due = true;
            link.asked_to_dial_back = Some(now);
            self.writable.insert(*peer);
            self.next_dial_back = now.saturating_add(DIAL_BACK_INTERVAL);
        }
    }

    /// Dials the addresses that the peer has announced. One request of a peer runs at a time.
    pub(super) fn handle_dial_back(&mut self, peer: Peer) {
        let link = self.links.get_mut(&peer).filter(|link| link.is_identified && link.dialing_back.is_empty());
        let Some(link) = link else { return };
        for addr in &link.addrs {
            let Some((plain, addr)) = addr.without_peer().zip(addr.with_peer(link.id).ok()) else { continue };
            link.dialing_back.push(plain);
            self.commands.push_back(Wish::Dial { addr, scope: link.scope });
        }
        if link.dialing_back.is_empty() {
            link.dialed_back = Some(false);
            self.writable.insert(peer);
        }
    }

    pub(super) fn finish_dial_back(&mut self, outcome: &Dialed) {
        let Some(dialed) = outcome.addr.without_peer() else { return };
        for (peer, link) in self.links.iter_mut().filter(|(_, link)| link.dialing_back.contains(&dialed)) {
            let is_denied = outcome.failed.iter().any(is_turned_away);
            let is_reached = is_denied || outcome.reached.contains(&link.id);
            link.dialing_back.retain(|addr| !is_reached && *addr != dialed);
            if link.dialing_back.is_empty() {
                link.dialed_back = Some(is_reached);
                self.writable.insert(*peer);
            }
        }
    }

    pub(super) fn handle_dialed_back(&mut self, by: PeerId, is_reached: bool) {
        if self.reachability != Reachability::Confirmed {
            self.reachability = if is_reached { Reachability::Confirmed } else { Reachability::Failed(by) };
        }
    }
}
