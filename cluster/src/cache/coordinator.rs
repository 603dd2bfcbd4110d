//! Runs this instance's requests: which holders are asked, and when their responses suffice.

use alloc::{boxed::Box, vec::Vec};
use core::mem;

use septa_core::{Instant, span};

use super::{
    command::{Command, Error, Outcome, RequestId},
    config::{Bucket, MAX_BUCKET_LEN, MAX_KEY_LEN, MAX_VALUE_LEN, WriteLevel},
    link::FAILOVER_TICKS,
    message::{Found, Message, bucket_of, full_key},
    part::Cache,
    request::{Kind, Reading, Request, Round, Stage, Writing},
};
use crate::{
    clock::{Clock, Stamp},
    placement::{MemberSet, split_mix},
};

/// Ticks for which requests wait for a link on demand, which takes several round trips.
const DIAL_TICKS: u32 = 4 * FAILOVER_TICKS;
/// The same for a clear, whose dials of all members wait in line.
const CLEAR_DIAL_TICKS: u32 = 14 * FAILOVER_TICKS;

impl Cache {
    /// Starts a command. Its outcome can be ready at once.
    pub(crate) fn request(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        bucket: &Bucket,
        command: Command<'_>,
    ) -> Result<RequestId, Error> {
        let result = self.try_request(now, clock, bucket, command);
        if let Err(error) = &result {
            self.failures.count(error.code());
        }
        result
    }

    #[inline]
    fn try_request(
        &mut self,
        now: Instant,
        clock: &mut Clock,
        bucket: &Bucket,
        command: Command<'_>,
    ) -> Result<RequestId, Error> {
        let read = |load_deadline| Stage::Reading(Reading { load_deadline, ..Reading::default() });
        let (key, tag, write) = match command {
            Command::Fill { load, value } => return self.fill(now, clock, bucket, load, value).map(|()| load),
            Command::Get { key, tag } | Command::GetOrLoad { key, tag } => (key, tag, None),
            Command::Put { key, tag, value } => {
                check_len("value", value, MAX_VALUE_LEN)?;
                (key, tag, Some((Kind::Write, Some((tag, value)))))
            }
            Command::Remove { key } => (key, 0, Some((Kind::Write, None))),
            Command::Clear => ([].as_slice(), 0, Some((Kind::Clear, None))),
        };
        check_len("cache name", bucket.name.as_bytes(), MAX_BUCKET_LEN)?;
        check_len("key", key, MAX_KEY_LEN)?;

        if self.requests.len() >= self.config.max_requests {
            return Err(Error::Busy);
        }

        let stage = match write {
            Some((kind, value)) => Stage::Writing(Writing::new(now, bucket, kind, clock.stamp(now)?, value)),
            None => read(matches!(command, Command::GetOrLoad { .. }).then(|| now.saturating_add(bucket.load_timeout))),
        };
        let key = full_key(&bucket.name, key);
        let segment = self.placement.segment(&key);
        let id = RequestId(self.last_id.0.saturating_add(1));
        self.last_id = id;

        let span = span!("cache_call", "client", cache = bucket.name, operation = name(command));
        self.start(
            now,
            clock,
            id,
            Box::new(Request { key, tag, segment, began: now, deadline: now, span, round: Round::default(), stage }),
        );
        Ok(id)
    }

    /// Begins the read or write that is the request's stage.
    pub(super) fn start(&mut self, now: Instant, clock: &mut Clock, id: RequestId, mut request: Box<Request>) {
        request.began = now;
        request.deadline = now.saturating_add(self.config.request_timeout);
        request.round.restart(MemberSet::NONE);
        self.advance(now, clock, id, request);
    }

    /// Repeats all rounds, because positions have changed or a holder may have lost what it has confirmed.
    pub(super) fn restart_all(&mut self, now: Instant, clock: &mut Clock) {
        for link in self.links.iter_mut() {
            link.queued.clear();
        }
        for request in self.requests.values_mut() {
            request.round.restart(MemberSet::NONE);
        }
        self.advance_all(now, clock);
    }

    /// Repeats what a member was asked, because its link has begun or ended.
    pub(super) fn restart_with(&mut self, now: Instant, clock: &mut Clock, member: usize) {
        if !self.is_sparse() {
            return self.restart_all(now, clock);
        }

        // Links come and go all the time here, so the other requests and responses must stand.
        let rest = !MemberSet::of([member]);
        let mut involved = Vec::new();
        for (id, request) in self.requests.iter_mut().filter(|(_, it)| it.round.asked.contains(member)) {
            request.round.asked = request.round.asked & rest;
            request.round.answered = request.round.answered & rest;
            involved.push(*id);
        }

        for id in involved {
            self.resume(now, clock, id);
        }
    }

    /// Fails the running reads and writes. Must come before the links end, or this instance alone would answer them.
    pub(crate) fn handle_departure(&mut self, now: Instant, clock: &mut Clock) {
        if !mem::replace(&mut self.is_out, true) {
            self.advance_all(now, clock);
        }
    }

    pub(super) fn advance_all(&mut self, now: Instant, clock: &mut Clock) {
        for id in self.requests.keys().copied().collect::<Vec<_>>() {
            self.resume(now, clock, id);
        }
    }

    fn resume(&mut self, now: Instant, clock: &mut Clock, id: RequestId) {
        if let Some(request) = self.requests.remove(&id) {
            self.advance(now, clock, id, request);
        }
    }

    /// Takes a request as far as it can go now, and keeps it unless it has ended.
    pub(super) fn advance(&mut self, now: Instant, clock: &mut Clock, id: RequestId, mut request: Box<Request>) {
        let is_complete = match request.stage {
            _ if self.is_out => false,
            Stage::Reading(_) => self.advance_read(now, clock, id, &mut request),
            Stage::Writing(_) => self.advance_write(now, clock, id, &mut request),
            Stage::Waiting(_) | Stage::Loading(_) => false,
        };

        let outcome = match &mut request.stage {
            Stage::Loading(_) => None,
            Stage::Reading(_) if self.is_out => Some(Outcome::Failed(Error::Left)),
            Stage::Waiting(_) if now < request.deadline => None,
            _ if !is_complete && !self.is_out && now < request.deadline => None,
            Stage::Reading(reading) => {
                let reading = mem::take(reading);
                self.read_times.observe(now.saturating_duration_since(request.began));
                self.end_read(id, &mut request, reading, is_complete)
            }
            Stage::Waiting(reading) => {
                let outcome = reading.value.take().map_or(Outcome::Failed(Error::LoadTimedOut), Outcome::Value);
                self.stop_waiting(id, &request);
                Some(outcome)
            }
            &mut Stage::Writing(Writing { kind: Kind::Fill(_), is_checked, .. }) => {
                self.end_load(now, clock, &request, is_checked);
                Some(Outcome::Done)
            }
            Stage::Writing(Writing { exceeded: Some(limit), .. }) => {
                Some(Outcome::Failed(Error::TooLarge { max_bytes: limit.get() }))
            }
            &mut Stage::Writing(Writing { kind: Kind::Write, level, .. }) if is_complete => {
                Some(self.check_level(&request, level).map_or_else(Outcome::Failed, |()| Outcome::Done))
            }
            Stage::Writing(_) => Some(if is_complete { Outcome::Done } else { Outcome::Failed(Error::Unavailable) }),
        };
        if let Some(outcome) = outcome {
            if matches!(request.stage, Stage::Writing(_)) {
                self.write_times.observe(now.saturating_duration_since(request.began));
            }

            request.span.end(match &outcome {
                Outcome::Failed(error) => {
                    let code = error.code();
                    self.failures.count(code);
                    Err(code)
                }
                Outcome::Value(_) => Ok("hit"),
                Outcome::Miss => Ok("miss"),
                Outcome::Load { .. } | Outcome::Done => Ok("ok"),
            });
            self.outcomes.push_back((id, outcome));
        } else {
            self.requests.insert(id, request);
            self.start_timer(now);
        }
    }

    /// Counts against the configured number of owners, so that a member that is alone fails.
    fn check_level(&self, request: &Request, level: WriteLevel) -> Result<(), Error> {
        let owners = self.view.owners();
        let needed = match level {
            WriteLevel::Available => return Ok(()),
            WriteLevel::Quorum => (owners / 2).saturating_add(1),
            WriteLevel::All => owners,
        };
        let stored = (request.round.answered & self.placement.owners(request.segment)).len();
        if stored < needed { Err(Error::TooFewReplicas { stored, needed }) } else { Ok(()) }
    }

    /// Returns the owner that is asked first: this instance, or else any that is linked, or else any.
    fn first_owner(&self, id: RequestId, owners: MemberSet) -> Option<usize> {
        if owners.contains(self.this) {
            return Some(self.this);
        }
        // All owners must see reads, or one evicts the hot keys. The hash breaks up regular patterns of keys.
        let draw = |member: usize| split_mix(id.0, member as u64);
        let reachable = owners.iter().filter(|member| self.links.is_reachable(*member, self.is_sparse()));
        reachable.max_by_key(|member| (self.links.get(*member).is_some(), draw(*member)))
    }

    fn advance_read(&mut self, now: Instant, clock: &mut Clock, id: RequestId, request: &mut Request) -> bool {
        if request.round.asked.is_empty()
            && let Some(owner) = self.first_owner(id, self.placement.owners(request.segment))
        {
            self.ask_one(now, clock, id, request, owner);
            if owner != self.this {
                return false;
            }
        }
        if matches!(request.stage, Stage::Reading(Reading { is_final: true, .. })) {
            return true;
        }
        if request.round.answered.is_empty() && !self.reachable(request.round.asked).is_empty() {
            return false;
        }
        let holders = self.holders(request.segment);
        self.ask(now, clock, id, request, self.reachable(holders));
        let has_entry = matches!(&request.stage, Stage::Reading(best) if best.version != Stamp::ZERO);
        self.suffices(now, &request.round, holders) && (has_entry || self.confirms_miss(request, holders))
    }

    /// Whether enough holders have responded without an entry to conclude that the key has none.
    fn confirms_miss(&self, request: &Request, holders: MemberSet) -> bool {
        let answered = request.round.answered;
        let answered_owners = answered & self.placement.owners(request.segment);
        // A newcomer may not have heard of the true owners yet.
        if !self.was_active && !answered_owners.iter().any(|owner| self.shares_view(owner)) {
            return false;
        }

        // A leaver gets no copies, so it may never have had the segment. An owner that replaces a leaver may not have
        // it yet. So the silent holders must be too few to have all copies.
        let silent = holders & !answered & !self.joining;
        silent.is_empty() || (!answered_owners.is_empty() && silent.len() < self.view.owners())
    }

    fn end_read(
        &mut self,
        id: RequestId,
        request: &mut Request,
        mut best: Reading,
        is_complete: bool,
    ) -> Option<Outcome> {
        if !is_complete || self.replica.is_cleared(&request.key, best.version) {
            best.value = None;
        }
        let hit = best.value.take_if(|_| best.is_fresh);
        if !mem::replace(&mut best.is_counted, true) {
            let counter = if hit.is_some() { &mut self.stats.hits } else { &mut self.stats.misses };
            *counter = counter.saturating_add(1);
        }
        match (hit, best.load_deadline) {
            (Some(value), _) => Some(Outcome::Value(value)),
            (None, None) => Some(if is_complete { Outcome::Miss } else { Outcome::Failed(Error::Unavailable) }),
            (None, Some(deadline)) => {
                request.deadline = deadline;
                self.join_load(id, request, best);
                None
            }
        }
    }

    fn advance_write(&mut self, now: Instant, clock: &mut Clock, id: RequestId, request: &mut Request) -> bool {
        // Each further pass follows a check of the version, which happens once, or has more skipped holders.
        while let Stage::Writing(Writing { kind, is_checked, .. }) = request.stage {
            let mut targets = if matches!(kind, Kind::Clear) { self.members() } else { self.holders(request.segment) };
            let is_first_fill = matches!(kind, Kind::Fill(_)) && !is_checked;
            if let Kind::Fill(miss) = kind
                && is_first_fill
            {
                let is_same = self.view.get(&miss.holder).is_some_and(|it| it.incarnation == miss.incarnation);
                targets = self.reachable(targets & MemberSet::of(self.view.index_of(&miss.holder)));
                if targets.is_empty() || !is_same {
                    return true;
                }
            }

            let reachable = self.reachable(targets);
            if request.round.asked.is_empty() {
                request.round.skipped |= targets & !reachable;
            }
            self.ask(now, clock, id, request, reachable);

            let round = &mut request.round;
            let Stage::Writing(writing) = &mut request.stage else { break };
            if is_first_fill {
                if round.answered.is_empty() || writing.overruled.is_some() {
                    return !round.answered.is_empty();
                }
                writing.is_checked = true;
                round.restart(MemberSet::NONE);
                continue;
            }

            if !self.suffices(now, round, targets) {
                break;
            }

            let skipped = round.skipped | targets & !round.answered;
            if let Some(greater) = writing.overruled.filter(|_| !is_checked) {
                clock.observe(now, greater);
                writing.version = clock.tick(now);
                writing.is_checked = true;
                if matches!(kind, Kind::Clear) {
                    self.clears.insert(bucket_of(&request.key).into(), writing.version);
                }
            } else if skipped == round.skipped {
                return writing.not_before <= Some(now);
            }
            round.restart(skipped);
        }
        false
    }

    /// Whether all of `targets` that can answer have done so. Joiners alone do not count: they may have nothing yet.
    fn suffices(&self, now: Instant, round: &Round, targets: MemberSet) -> bool {
        let missing = targets & !round.answered;
        !(round.answered & !self.joining).is_empty()
            && (missing.is_empty() || self.reachable(missing).is_empty() && !self.is_recovering(now))
    }

    fn reachable(&self, members: MemberSet) -> MemberSet {
        MemberSet::of(members.iter().filter(|it| *it == self.this || self.links.is_reachable(*it, self.is_sparse())))
    }

    /// Gives the round's message to those of `members` that have not had it.
    fn ask(&mut self, now: Instant, clock: &mut Clock, id: RequestId, request: &mut Request, members: MemberSet) {
        for member in (members & !request.round.asked).iter() {
            self.ask_one(now, clock, id, request, member);
        }
    }

    fn ask_one(&mut self, now: Instant, clock: &mut Clock, id: RequestId, request: &mut Request, member: usize) {
        request.round.asked.insert(member);
        let this = self.this;
        if member != this {
            let is_clear = matches!(request.stage, Stage::Writing(Writing { kind: Kind::Clear, .. }));
            let ticks = if is_clear { CLEAR_DIAL_TICKS } else { DIAL_TICKS };
            return self.links.send(now, member, (id, request.round.number), ticks);
        }

        let written = match request.message(now) {
            Some(Message::Read { key, tag, is_load }) => {
                let is_current = self.is_current(now, this, request.segment);
                let load = if is_load { Some(clock.tick(now)) } else { None };
                let found = self.replica.read(now, request.segment, key, tag, load);
                return request.handle_found(
                    &self.view,
                    this,
                    Found { is_final: found.is_final && is_current, ..found },
                );
            }
            Some(Message::Write(write)) => self.serve_write(now, clock, this, write),
            Some(Message::Clear { bucket, stamp }) => self.serve_clear(now, clock, bucket, stamp),
            _ => return,
        };
        request.handle_written(now, this, written);
    }
}

pub(super) fn check_len(what: &'static str, field: &[u8], max: usize) -> Result<(), Error> {
    if field.len() > max { Err(Error::TooLong { what, len: field.len(), max }) } else { Ok(()) }
}

fn name(command: Command<'_>) -> &'static str {
    match command {
        Command::Get { .. } => "get",
        Command::GetOrLoad { .. } | Command::Fill { .. } => "get_or_load",
        Command::Put { .. } => "put",
        Command::Remove { .. } => "remove",
        Command::Clear => "clear",
    }
}
