//! Opens the links that are needed, and looks for members that were lost.
//!
//! The node's own backoff is not used, because it soon exceeds the loss timeout.

use core::time::Duration;

use septa_core::{
    Instant, PeerId,
    machine::Wish,
    node::{Dialed, FailedAttempt},
};

use super::{Members, message::Record, roster::Entry, seeds::is_turned_away};
use crate::{
    config::Config,
    view::{MAX_MEMBERS, Status},
};

/// Longest time between two dials of a lost member, in heartbeats.
const MAX_LOST_HEARTBEATS: u32 = 60;
/// Longest time between two dials of a member, in heartbeats. Short enough for denials to keep it.
const MAX_MEMBER_HEARTBEATS: u32 = 3;
/// Time for which the older of two members leaves the dial to the younger, in heartbeats.
const HEAD_START_HEARTBEATS: u32 = 2;

impl Entry {
    /// Schedules the first dial.
    ///
    /// The younger member goes first. That avoids duplicate connections, and a crowd that exceeds its rate limits.
    pub(super) fn await_link(&mut self, now: Instant, local: &Record, config: &Config) {
        let rank = |record: &Record| (record.member.incarnation, record.member.peer);
        let after = |heartbeats| config.after_heartbeats(now, heartbeats);
        self.unlinked_since = now;
        // A recent dial still counts, or a link that breaks at once would cause a tight loop.
        self.next_dial =
            if rank(local) > rank(&self.record) { self.next_dial.min(after(1)) } else { after(HEAD_START_HEARTBEATS) };
    }
}

impl Members {
    /// Dials the members and the lost ones that have no link, less often as time passes.
    pub(super) fn dial(&mut self, now: Instant) {
        if self.is_out() {
            return;
        }

        let heartbeat = self.config.beat_interval;
        let is_sparse = self.roster.is_sparse;
        let may_be_large = self.local.max_members() > MAX_MEMBERS;

        for entry in self.roster.iter_mut().filter(|entry| entry.link.is_none() && entry.next_dial <= now) {
            if entry.record.has_left || (is_sparse && !entry.is_wanted) {
                continue;
            }

            let longest =
                heartbeat.saturating_mul(if entry.is_member { MAX_MEMBER_HEARTBEATS } else { MAX_LOST_HEARTBEATS });
            let delay = now.saturating_duration_since(entry.unlinked_since).checked_div(4).unwrap_or_default();
            entry.next_dial =
                now.saturating_add(spread(delay.clamp(heartbeat, longest), self.local.run ^ entry.record.run));
            let addrs = entry.addrs.iter().filter(|_| may_be_large).cloned();
            self.commands.extend(addrs.map(|addr| Wish::Learn { peer: entry.id(), addr, source: None }));
            self.commands.push_back(Wish::Connect(entry.id()));
        }
    }

    pub(super) fn ask_seeds(&mut self, now: Instant) {
        let members = u32::try_from(self.view.members().len()).unwrap_or(u32::MAX);
        let are_all_new = || self.view.members().iter().all(|member| member.status == Status::Joining);
        let is_searching =
            (members == 1 || (self.seeds.may_hide_others() && are_all_new())) && now < self.join_deadline;
        let interval =
            if is_searching { self.config.beat_interval } else { self.config.seed_interval.saturating_mul(members) };
        self.seeds.ask(now, spread(interval, self.local.run), &self.roster, &mut self.commands);
    }

    pub(crate) fn handle_dialed(&mut self, outcome: &Dialed) {
        if !self.is_out() {
            self.seeds.handle_dialed(outcome, &mut self.commands);
        }
        self.finish_dial_back(outcome);
    }

    pub(crate) fn handle_dial_failed(&mut self, now: Instant, id: &PeerId, attempts: &[FailedAttempt]) {
        // A denial follows the handshake, so it comes from the member itself, which may only be at a limit.
        if attempts.iter().any(is_turned_away)
            && let Some(entry) = self.roster.get_mut(id)
        {
            entry.keep(now, self.config.loss_timeout);
        }
    }
}

/// Returns between half of `delay` and all of it, so that members which started together do not dial together.
fn spread(delay: Duration, random: u64) -> Duration {
    let [byte, ..] = random.to_le_bytes();
    delay.saturating_sub(delay.checked_div(512).unwrap_or_default().saturating_mul(byte.into()))
}
