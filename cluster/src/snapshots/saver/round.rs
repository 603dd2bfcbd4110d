//! The steps of a round: list, merge the unknown snapshots, put the state, and delete what it replaces.

use alloc::{collections::BTreeSet, format, string::String, vec::Vec};
use core::mem;

use septa_core::Instant;

use super::{Local, Put, Round, Saver};
use crate::snapshots::{
    inventory::Standing,
    name::Name,
    store::{Operation, Reply, StoreReply},
};

/// Maximum number of snapshots in a store. One that refuses deletions gains one a second, and must still be cleaned up.
const MAX_SNAPSHOTS: usize = 1 << 18;
/// Maximum number of those that people have named. Stops a wrong store from being read at every flush.
const MAX_COPIES: usize = 4096;

impl Saver {
    pub(crate) fn handle_reply(&mut self, now: Instant, reply: StoreReply, mut local: Local<'_>) {
        let Some(mut round) = self.round.take_if(|_| reply.id == self.last_call) else { return };
        match reply.result {
            Err(cause) => return self.handle_error(now, round, cause),
            Ok(Reply::Listed(names)) => {
                if let Err(cause) = self.handle_listing(&mut round, names) {
                    return self.fail(now, Some(cause));
                }
            }
            // Another member has replaced it.
            Ok(Reply::Got(_, None)) => round.is_stable = false,
            Ok(Reply::Got(name, Some(Ok(content)))) => self.merge(now, &round, name, content, &mut local),
            Ok(Reply::Got(name, Some(Err(defect)))) => self.inventory.add_unusable(name, defect),
            Ok(Reply::Put(name, content)) => {
                self.puts = self.puts.saturating_add(1);
                self.inventory.add(name, content, Standing::Valid);
                round.put = Put::Done;
                if !round.has_listed_nothing() {
                    return self.succeed(now, round);
                }
                // A server that is no store, or that rewrites the prefix, looks empty and accepts every put.
                return self.begin_call(now, round, Operation::List);
            }
            Ok(Reply::Deleted) => return self.delete_next(now, round),
        }

        match round.unread.pop() {
            Some(name) => self.begin_call(now, round, Operation::Get(name)),
            None if round.put != Put::NotYet => self.verify_put(now, round, &local),
            None if !self.is_loaded => self.finish_loading(now, round, &local),
            None if self.has_lost_snapshots(&round) => self.handle_loss(now, round, &local),
            None => self.save(now, round, &local),
        }
    }

    fn handle_error(&mut self, now: Instant, mut round: Round, cause: String) {
        match round.put {
            // Some stores throttle two puts of one name, and the other one may have succeeded.
            Put::Running(name) => {
                round.put = Put::Failed { name, cause };
                self.begin_call(now, round, Operation::List);
            }
            Put::Failed { cause, .. } => self.fail(now, Some(cause)),
            Put::NotYet | Put::Done => self.fail(now, Some(cause)),
        }
    }

    fn handle_listing(&mut self, round: &mut Round, names: Vec<String>) -> Result<(), String> {
        let (names, skipped): (Vec<_>, _) = names.into_iter().partition(|name| Name::parse(name).is_some());
        if names.len() > MAX_SNAPSHOTS {
            return Err(format!("it has more than {MAX_SNAPSHOTS} snapshots; while a member runs, delete the oldest"));
        }
        if names.iter().filter(|name| Name::parse(name) == Some(Name::Copy)).count() > MAX_COPIES {
            return Err(format!(
                "it has more than {MAX_COPIES} snapshots that no member has named; move backups to another place"
            ));
        }

        let names = BTreeSet::from_iter(names);
        self.start.handle_listing(skipped);
        round.unread = self.inventory.handle_listing(&names);
        round.is_stable = round.listing.as_ref() == Some(&names);
        round.listing = Some(names);
        round.listings = round.listings.saturating_add(1);
        Ok(())
    }

    /// Whether the store had a whole snapshot, and now has none. Unusable ones are a problem that is reported already.
    fn has_lost_snapshots(&self, round: &Round) -> bool {
        self.saved > 0 && !round.has_listed_whole() && self.inventory.first_unusable().is_none()
    }

    /// The state is saved all the same, since it may be the only copy.
    fn handle_loss(&mut self, now: Instant, round: Round, local: &Local<'_>) {
        if !round.is_stable {
            return self.list_again(now, round);
        }
        self.is_loss_untold |= self.vanished_at.replace(now).is_none();
        self.save(now, round, local);
    }

    pub(super) fn save(&mut self, now: Instant, mut round: Round, local: &Local<'_>) {
        self.digest = local.state.digest();
        let plan = self.inventory.plan(local.state, local.keys.note());
        round.replaced = plan.replaced;
        match plan.put {
            Some((name, entries)) => {
                round.put = Put::Running(name.clone());
                self.begin_call(now, round, Operation::Put(name, entries));
            }
            None => self.succeed(now, round),
        }
    }

    /// Judges a put by the listing after it.
    fn verify_put(&mut self, now: Instant, mut round: Round, local: &Local<'_>) {
        if !self.is_loaded && self.inventory.merged_count() > 0 {
            round.put = Put::NotYet;
            return self.finish_loading(now, round, local);
        }
        match &round.put {
            Put::Failed { name, .. } if self.inventory.standing(name).is_none_or(|it| it == Standing::Foreign) => {
                // The store may be full.
                round.replaced = self.inventory.replaced_by_base();
                self.delete_next(now, round);
            }
            _ if round.has_listed_nothing() => {
                self.fail(now, Some("the store does not list what it has taken; check its server and its path".into()));
            }
            _ => self.succeed(now, round),
        }
    }

    fn succeed(&mut self, now: Instant, mut round: Round) {
        // Whoever relies on flushes must hear that earlier ones were undone.
        if round.is_check && mem::take(&mut self.is_loss_untold) && self.vanished_at.is_some() {
            return self.fail(now, None);
        }
        self.saved = self.begun;
        self.is_loaded = true;
        round.put = Put::Done;
        self.delete_next(now, round);
    }

    fn delete_next(&mut self, now: Instant, mut round: Round) {
        if let Some(name) = round.replaced.pop() {
            self.begin_call(now, round, Operation::Delete(name));
        } else if let Put::Failed { cause, .. } = round.put {
            self.fail(now, Some(cause));
        } else {
            self.error = None;
            self.timeout_factor = 1;
        }
    }
}
