//! Composes members, state, cache, topics and snapshots into one machine.

mod caching;
mod causes;
mod event;
mod machine;
mod metrics;
mod publishing;
mod saving;
#[cfg(test)]
mod tests;

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    format,
    string::String,
    vec::Vec,
};
use core::{mem, time::Duration};

pub use event::{Event, Stats};
pub use machine::PROTOCOL;
use septa_core::{Instant, InvalidConfig, Multiaddr, PeerId, Seed, node::UndeliveredCause};

use self::causes::Causes;
use crate::{
    cache::Cache,
    clock::Clock,
    config::{Config, MetaTooLarge, Sizing, check_meta},
    members::{Change, Members},
    placement::Placement,
    problem::Problem,
    snapshots::{Fingerprints, Flush, Saver, format::cluster_hash},
    state::{self, State},
    topics::Topics,
    view::{Member, Status, View},
};

/// Maximum number of unpolled events about members and problems. The oldest is dropped, so that an application that
/// never polls does not fill its memory.
const MAX_EVENTS: usize = 1024;

/// One member of a cluster, with its copy of the state and its share of the cache.
///
/// It sends its linked members a [heartbeat](Config::beat_interval). Its failure detector reports a member as lost once
/// no member has heard it for the [loss timeout](Config::loss_timeout).
///
/// It trusts every peer that it meets, so always run it inside a [`Gate`](septa_core::group::Gate) with a key.
/// [`Cluster`](crate::Cluster) does that.
#[derive(Debug)]
#[doc(alias("membership", "heartbeat", "failure detector"))]
pub struct Instance {
    clock: Clock,
    members: Members,
    state: State,
    cache: Cache,
    topics: Topics,
    name_hash: [u8; 32],
    keys: Fingerprints,
    saver: Option<Box<Saver>>,
    /// The latest save that leaving has asked for.
    last_save: Option<Flush>,
    is_leaving: bool,
    /// Whether the instance stays while it is cut off, instead of leaving with its data.
    awaits_successor: bool,
    has_left: bool,
    /// Whether no caller waits for the result of leaving, so that the node is told of a failure.
    is_unattended: bool,
    /// That failure, until the node has it.
    failure: Option<UndeliveredCause>,
    /// Why the data has found no successor.
    loss: Option<Problem>,
    was_state_full: bool,
    /// The problems that have been reported and not resolved.
    problems: Vec<Problem>,
    causes: Causes,
    events: VecDeque<Event>,
}

impl Instance {
    /// Creates an instance of the cluster `name` for the node `local`. `unix_time` is the wall clock at `now`.
    ///
    /// # Errors
    /// The configuration is invalid.
    pub fn new(
        name: &str,
        local: PeerId,
        config: Config,
        mut seed: Seed,
        now: Instant,
        unix_time: Duration,
    ) -> Result<Self, InvalidConfig> {
        config.validate()?;
        // Runs and stamps stay distinct even if a seed is used twice.
        let mut seed = seed.child(&format!("{local} {}", unix_time.as_nanos()));
        let mut rng = seed.public_stream();
        let mut hash_key = [0; 16];
        seed.secret_stream().fill(&mut hash_key);

        let clock = Clock::new(rng.next_u64(), now, unix_time);
        let run = rng.next_u64();
        let mut instance = Self {
            clock,
            state: State::new(config.state.clone(), now),
            cache: Cache::new(config.cache, local, Placement::new(name.as_bytes()), hash_key),
            members: Members::new(local, config, run, now, unix_time),
            topics: Topics::new(local, run),
            name_hash: cluster_hash(name),
            keys: Fingerprints::default(),
            saver: None,
            last_save: None,
            is_leaving: false,
            awaits_successor: false,
            has_left: false,
            is_unattended: false,
            failure: None,
            loss: None,
            was_state_full: false,
            problems: Vec::new(),
            causes: Causes::default(),
            events: VecDeque::new(),
        };

        instance.apply(now, Change::View);
        instance.settle(now);
        Ok(instance)
    }

    /// Sets [`max_members`](crate::ClusterOptions::max_members) and [`owners`](crate::ClusterOptions::owners). Call it
    /// before any input.
    ///
    /// # Errors
    /// A value is out of range. Nothing has changed.
    pub fn set_size(&mut self, now: Instant, max_members: usize, owners: usize) -> Result<(), InvalidConfig> {
        self.members.set_sizing(now, Sizing { max_members, owners }.validate(self.members.config())?);
        self.apply_changes(now);
        Ok(())
    }

    /// Lets a new instance treat a cluster of more than `max_mesh` members as a large one.
    #[cfg(feature = "testing")]
    pub(crate) fn with_max_mesh(mut self, max_mesh: usize) -> Self {
        self.members.max_mesh = max_mesh;
        self
    }

    /// Lets the instance become ready after [`Config::join_timeout`] although none of its seeds answers.
    ///
    /// A rolling update with wrong seeds then loses the state and the cache.
    pub fn start_alone(&mut self) {
        self.members.start_alone();
    }

    /// Notes an address at which others reach this instance, although it may be unable to dial that address itself.
    ///
    /// A seed with this address is still dialed. It counts as this instance unless another node answers there.
    pub fn add_own_addr(&mut self, addr: &Multiaddr) {
        self.members.add_own_addr(addr);
    }

    /// Notes that the gate keeps a peer out. Repeat it while that peer is connected.
    ///
    /// The peer may be the cluster that this instance should join, so a new instance does not start one of its own.
    pub fn handle_refusal(&mut self, now: Instant) {
        self.members.handle_refusal(now);
    }

    /// Takes a new reading of the wall clock. Between readings, it advances with `now`.
    pub fn set_wall_clock(&mut self, now: Instant, unix_time: Duration) {
        self.clock.set_wall(now, unix_time);
        self.wake(now);
        self.settle(now);
    }

    /// Returns the current view. It no longer changes once the instance has left.
    pub fn view(&self) -> &View {
        self.members.view()
    }

    /// Returns the members, including this instance, sorted by peer id.
    pub fn members(&self) -> &[Member] {
        self.view().members()
    }

    /// Returns this instance as a member.
    pub fn local(&self) -> &Member {
        self.members.local()
    }

    /// Whether this instance has a link to the member. A member without one stays while others hear it.
    pub fn is_linked(&self, peer: &PeerId) -> bool {
        self.members.is_linked(peer)
    }

    /// Whether the instance has found its cluster, holds the state and its share of the cache, and is not leaving.
    ///
    /// After a pause longer than [`Config::loss_timeout`], it is not ready until it has caught up.
    pub fn is_ready(&self) -> bool {
        self.local().status == Status::Active && !self.members.is_out()
    }

    /// Replaces the metadata, and tells all members.
    ///
    /// # Errors
    /// It is too large. Nothing has changed.
    pub fn set_meta(&mut self, now: Instant, meta: BTreeMap<String, String>) -> Result<(), MetaTooLarge> {
        check_meta(&meta)?;
        self.members.set_meta(now, meta);
        self.settle(now);
        Ok(())
    }

    /// Begins to hand the state and the cache to the others. [`Event::Left`] follows. It cannot be undone.
    ///
    /// If a member is [unreachable](Problem::MemberUnreachable), the hand-off ends after [`Config::loss_timeout`].
    /// If no member takes the data, the instance asks its seeds once more, and then reports [`Problem::LastMember`] or
    /// [`Problem::NotHandedOff`].
    pub fn leave(&mut self, now: Instant) {
        self.begin_leaving(now, false);
    }

    /// Works like [`leave`](Self::leave), but an instance that is cut off keeps its data until it reaches a member.
    ///
    /// It reports [`Problem::NotHandedOff`] meanwhile. Another call asks the seeds again, and `leave` ends the wait.
    pub fn hand_off(&mut self, now: Instant) {
        self.begin_leaving(now, true);
    }

    /// Works like [`leave`](Self::leave), if no caller waits for the result. A shutdown of the node does this itself.
    ///
    /// A shutdown waits for the end. If the hand-off or the last snapshot fails, the node reports
    /// [`Undelivered`](septa_core::node::Event::Undelivered).
    pub fn leave_unattended(&mut self, now: Instant) {
        if !self.has_left && !mem::replace(&mut self.is_unattended, true) {
            self.leave(now);
        }
    }

    fn begin_leaving(&mut self, now: Instant, awaits_successor: bool) {
        self.wake(now);
        self.awaits_successor = awaits_successor;
        if self.loss.is_some() && !self.members.is_out() {
            self.members.reset_search();
            self.set_loss(now, None);
        }
        if !mem::replace(&mut self.is_leaving, true) {
            self.members.advance(now, Status::Leaving);
            self.state.leave();
        }
        if !self.has_left {
            self.save_for_leaving(now);
        }
        self.settle(now);
    }

    /// Whether [`leave`](Self::leave) is complete.
    pub fn has_left(&self) -> bool {
        self.has_left
    }

    /// Returns the current problems.
    pub fn problems(&self) -> Vec<Problem> {
        self.problems.clone()
    }

    /// Returns the current sizes and counters.
    pub fn stats(&self) -> Stats {
        Stats { members: self.members.stats(), state: self.state.stats(), cache: self.cache.stats() }
    }

    /// Returns this instance's copy of the state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Sets a key of the state here at once, and on the other members soon.
    ///
    /// # Errors
    /// See [`state::Error`]. Nothing has changed.
    pub fn set_state(&mut self, now: Instant, key: &str, value: &[u8]) -> Result<(), state::Error> {
        self.check_membership()?;
        self.state.set(now, &mut self.clock, key, value)?;
        self.save_soon(now);
        self.review_quota(now);
        Ok(())
    }

    /// Deletes a key of the state here at once, and on the other members soon.
    ///
    /// # Errors
    /// See [`state::Error`]. Nothing has changed.
    pub fn delete_state(&mut self, now: Instant, key: &str) -> Result<(), state::Error> {
        self.check_membership()?;
        self.state.delete(now, &mut self.clock, key)?;
        self.save_soon(now);
        self.review_quota(now);
        Ok(())
    }

    fn check_membership(&self) -> Result<(), state::Error> {
        if self.members.is_out() { Err(state::Error::Left) } else { Ok(()) }
    }

    /// Comes before an input, so that a process that was paused does not act on what it knew before.
    fn wake(&mut self, now: Instant) {
        self.members.wake(now);
        self.apply_changes(now);
    }

    /// Comes after an input. Takes constant time in an active instance whose members have not changed.
    fn settle(&mut self, now: Instant) {
        self.apply_changes(now);
        self.exchange_clears();
        match self.local().status {
            _ if self.members.is_out() => {}
            Status::Joining if self.has_caught_up(now) => {
                self.members.advance(now, Status::Active);
                self.apply_changes(now);
                if let Some(saver) = &mut self.saver {
                    saver.report_start(&self.state, self.members.has_active_neighbour());
                }
                self.emit(Event::Ready);
            }
            Status::Leaving if self.has_handed_off(now) || (self.members.is_kept_out() && self.state.digest() == 0) => {
                self.depart(now)
            }
            _ => {}
        }
        while let Some(id) = self.cache.poll_demanded() {
            self.members.demand(now, &id);
        }
        if mem::take(&mut self.cache.has_new_partners) {
            self.choose_links(now);
        }
        self.finish_leaving();
        if self.clock.poll_change().is_some() {
            self.review_problems(now);
        }
    }

    fn choose_links(&mut self, now: Instant) {
        self.members.choose_links(now, self.cache.needed(now));
        self.apply_changes(now);
    }

    fn has_caught_up(&self, now: Instant) -> bool {
        self.saver.as_ref().is_none_or(|saver| saver.is_loaded()) && self.has_caught_up_with_members(now)
    }

    fn has_caught_up_with_members(&self, now: Instant) -> bool {
        self.members.has_status_spread(now)
            && (self.cache.is_filled() || self.members.is_held_up(now))
            && self.members.responsive().all(|peer| self.state.is_synced_with(peer))
            && self.members.has_found_cluster(now)
    }

    fn has_handed_off(&self, now: Instant) -> bool {
        self.members.has_status_spread(now)
            && (self.cache.is_handed_off() || self.members.is_held_up(now))
            && self.members.responsive().all(|peer| self.state.is_confirmed_by(peer) && self.topics.is_flushed(peer))
            && self.members.may_depart()
            && !(self.awaits_successor && (self.is_saving() || self.is_unsaved()))
    }

    fn depart(&mut self, now: Instant) {
        // A deletion is data too: without it, an older snapshot brings the key back.
        let state::Stats { keys, tombstones, .. } = self.state.stats();
        let has_data = keys > 0 || tombstones > 0 || self.cache.stats().entries > 0;
        let mut loss = None;
        if has_data && !self.members.has_successor() {
            let Some(problem) = self.members.search_successor(now) else { return };
            loss = match problem {
                Problem::LastMember if self.saver.is_some() => {
                    (self.cache.stats().entries > 0).then_some(Problem::CacheLost)
                }
                problem => Some(problem),
            };
        }
        self.set_loss(now, loss);
        if !self.awaits_successor || self.loss != Some(Problem::NotHandedOff) {
            self.members.depart(now);
            // Only now has the state stopped changing.
            self.save_for_leaving(now);
            self.apply_changes(now);
        }
    }

    fn set_loss(&mut self, now: Instant, loss: Option<Problem>) {
        if self.loss != loss {
            self.loss = loss;
            self.review_problems(now);
        }
    }

    fn finish_leaving(&mut self) {
        let is_stored = || self.saver.as_ref().zip(self.last_save).is_none_or(|(saver, flush)| saver.has_ended(flush));
        if self.is_leaving && self.members.is_done() && is_stored() && !mem::replace(&mut self.has_left, true) {
            if self.is_unattended {
                self.failure = self.failure_of_leaving();
            }
            self.emit(Event::Left);
        }
    }

    fn failure_of_leaving(&self) -> Option<UndeliveredCause> {
        if self.is_unsaved() {
            return Some(UndeliveredCause::NotSaved);
        }
        (self.loss == Some(Problem::NotHandedOff)).then_some(UndeliveredCause::NotHandedOff)
    }

    fn apply_changes(&mut self, now: Instant) {
        if self.members.is_out() {
            self.cache.handle_departure(now, &mut self.clock);
        }
        self.state.forwards = self.members.forwards();
        self.topics.forwards = self.members.forwards();
        while let Some(change) = self.members.poll_change() {
            self.apply(now, change);
        }
    }

    fn apply(&mut self, now: Instant, change: Change) {
        match change {
            Change::View => self.cache.handle_view(now, &mut self.clock, self.members.view()),
            Change::Linked { peer, id } => self.cache.handle_link(now, &mut self.clock, peer, id),
            Change::Unlinked(peer) => self.cache.handle_unlink(now, &mut self.clock, peer),
            Change::Neighbour(peer, true) => {
                self.state.handle_peer(peer);
                self.topics.handle_peer(peer);
            }
            Change::Neighbour(peer, false) => {
                self.state.handle_gone(now, &mut self.clock, peer);
                self.topics.handle_gone(peer);
            }
            Change::Member(event) => self.emit(Event::Member(event)),
        }
    }

    /// Reports a full state before the next write fails. The writes of peers wait for the next heartbeat.
    fn review_quota(&mut self, now: Instant) {
        if self.state.exhausted_quota().is_some() != self.was_state_full {
            self.review_problems(now);
        }
    }

    /// Reports each problem once when it begins, and once when it ends. The log also has each new cause.
    fn review_problems(&mut self, now: Instant) {
        let mut current = self.members.problems(now);
        current.extend(self.clock.skew().map(Problem::Clock));
        current.extend(self.saver.iter().flat_map(|saver| saver.problems()));
        let quota = self.state.exhausted_quota();
        self.was_state_full = quota.is_some();
        current.extend(quota.map(Problem::StateFull).into_iter().chain(self.loss.clone()));

        let previous = mem::take(&mut self.problems);
        let lacks = |list: &[Problem], problem: &Problem| !list.iter().any(|other| other.is_same(problem));
        let ended = previous.iter().filter(|problem| lacks(&current, problem)).cloned().map(Event::Resolved);
        let begun = current.iter().filter(|problem| lacks(&previous, problem)).cloned().map(Event::Problem);
        for event in ended.chain(begun) {
            self.emit(event);
        }
        for problem in self.causes.review(now, &current) {
            septa_core::log!(WARN, "cluster problem has another cause", problem = problem);
        }
        self.problems = current;
    }

    pub(crate) fn emit(&mut self, event: Event) {
        event.log();
        if self.events.len() >= MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(event);
    }
}
