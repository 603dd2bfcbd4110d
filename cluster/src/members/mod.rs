//! Finds the other members, stays linked to them, and notices when one is gone.
//!
//! Each member alone writes its record. Each heartbeat lists the sender's view, and how long ago the sender heard each
//! member. The receiver answers with the records that the sender lacks.
//!
//! No message declares another member lost. Each instance decides that for itself, so one that is slow or hears
//! nothing cannot remove a member from the views of the others.
//!
//! Above 64 members the cluster is sparse: [`neighbours`] chooses the links, and [`pulse`] is their heartbeat.

mod dialing;
mod event;
mod failure_detector;
mod lifecycle;
mod links;
mod message;
mod neighbours;
mod pulse;
mod reachability;
mod records;
mod roster;
mod seeds;
mod size;
mod split;
#[cfg(test)]
mod tests;

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;

pub use event::{MemberEvent, MemberStats};
use septa_core::{
    Instant, PeerId,
    machine::{Peer, Wish},
};

use crate::{
    config::{Config, Sizing},
    problem::Problem,
    view::{MAX_MEMBERS, MAX_VIEW, Member, Status, View},
    wire::Writer,
};
use lifecycle::FIRST_START_HEARTBEATS;
use links::MemberLink;
use message::Record;
use reachability::{DIAL_BACK_INTERVAL, Reachability};
use roster::{Entry, Roster};
use seeds::Seeds;
use size::Census;
use split::SplitDetector;

/// Time after which a problem that shows only in single moments counts as resolved.
const INCIDENT_LIFETIME: Duration = Duration::from_secs(60);
/// Time for which a sparse cluster collects changes for its next view, each of which costs a new placement.
const VIEW_DELAY: Duration = Duration::from_millis(100);

/// News for the other parts. A link ends before its member leaves the view, and begins after it has entered.
#[derive(Debug)]
pub(crate) enum Change {
    View,
    Linked {
        peer: Peer,
        id: PeerId,
    },
    /// Whether a link is now that of a neighbour.
    Neighbour(Peer, bool),
    Unlinked(Peer),
    Member(MemberEvent),
}

#[derive(Debug)]
pub(crate) struct Members {
    config: Config,
    local: Record,
    roster: Roster,
    census: Census,
    view: View,
    /// When the view takes the changes of the roster, and their events.
    next_view: Option<Instant>,
    unpublished: Vec<MemberEvent>,
    /// The size of the largest full mesh: [`MAX_MEMBERS`], unless a fuzz target has lowered it.
    pub(crate) max_mesh: usize,
    /// The size above `max_mesh` that a peer has reported, and until when that counts.
    reported: Option<(usize, Instant)>,
    sparse_since: Instant,
    forwards_until: Option<Instant>,
    /// The number of members that are tried as neighbours, in each direction of each ring.
    reach: [[usize; 2]; neighbours::RINGS],
    is_search_due: bool,
    /// When this instance revises its record, so that members without a link to it learn its new address.
    next_revision: Option<Instant>,
    seeds: Seeds,
    /// One for each peer of the carrier.
    links: BTreeMap<Peer, MemberLink>,
    next_heartbeat: Instant,
    /// The earliest time at which this instance starts a cluster.
    first_start: Instant,
    join_deadline: Instant,
    /// Whether it becomes ready at the join deadline even if it cannot tell that there are no others.
    starts_alone: bool,
    /// Until then, a peer with another name or key counts as present.
    refusing_until: Instant,
    /// The end of the last member's search for a successor.
    search_deadline: Option<Instant>,
    split: SplitDetector,
    reachability: Reachability,
    next_dial_back: Instant,
    status_since: Instant,
    /// The failure detector is off until then, since the silence of others can be due to a pause of this instance.
    detector_paused_until: Instant,
    /// Whether the last heartbeat found a member overdue, and left the decision to the next.
    is_loss_pending: bool,
    /// Whether any peer has ever taken this run as a member.
    was_admitted: bool,
    /// Whether another running instance has kept this identity.
    is_displaced: bool,
    /// At most [`MAX_MEMBERS`], each with its end.
    incidents: Vec<(Problem, Instant)>,
    stats: MemberStats,
    // The next three are emptied after each input.
    writable: BTreeSet<Peer>,
    commands: VecDeque<Wish>,
    changes: VecDeque<Change>,
    writer: Writer,
}

impl Members {
    /// Creates a joiner. `run` must be random.
    pub(crate) fn new(id: PeerId, config: Config, run: u64, now: Instant, unix_time: Duration) -> Self {
        // The wall clock usually exceeds the incarnation of the previous run, without any storage.
        let incarnation = u64::try_from(unix_time.as_micros()).unwrap_or_default();
        let zone = config.zone.clone();
        let version = config.version.clone();
        let meta = config.meta.clone();
        let member = Member { peer: id, incarnation, status: Status::Joining, zone, version, meta };
        let sizing = Sizing::default();
        let local = Record { member, run, revision: 0, supersedes: 0, has_left: false, sizing, pulses: 0 };

        Self {
            view: View::new([local.member.clone()]),
            census: Census::of([&local]),
            local,
            next_view: None,
            unpublished: Vec::new(),
            max_mesh: MAX_MEMBERS,
            reported: None,
            sparse_since: now,
            forwards_until: None,
            reach: Default::default(),
            is_search_due: false,
            next_revision: None,
            roster: Roster::default(),
            seeds: Seeds::new(&config.seeds),
            links: BTreeMap::new(),
            next_heartbeat: now,
            first_start: now.saturating_add(config.beat_interval.saturating_mul(FIRST_START_HEARTBEATS)),
            join_deadline: now.saturating_add(config.join_timeout),
            starts_alone: config.join_timeout < Config::default().join_timeout,
            refusing_until: now,
            search_deadline: None,
            split: SplitDetector::default(),
            reachability: Reachability::Unknown,
            next_dial_back: now.saturating_add(DIAL_BACK_INTERVAL),
            status_since: now,
            detector_paused_until: now,
            is_loss_pending: false,
            was_admitted: false,
            is_displaced: false,
            incidents: Vec::new(),
            stats: MemberStats::default(),
            writable: BTreeSet::new(),
            commands: VecDeque::new(),
            changes: VecDeque::new(),
            writer: Writer::default(),
            config,
        }
    }

    pub(crate) fn local(&self) -> &Member {
        &self.local.member
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn view(&self) -> &View {
        &self.view
    }

    /// Returns the runs of the other members.
    pub(crate) fn runs(&self) -> impl Iterator<Item = u64> {
        self.roster.members().map(|entry| entry.record.run)
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.view.members().len() == 1
    }

    pub(crate) fn is_linked(&self, id: &PeerId) -> bool {
        self.roster.get(id).is_some_and(|entry| entry.link.is_some())
    }

    /// Returns the links of neighbours on which both ends hear each other.
    pub(crate) fn responsive(&self) -> impl Iterator<Item = Peer> {
        self.links.iter().filter(|(_, link)| link.is_responsive()).map(|(peer, _)| *peer)
    }

    pub(crate) fn stats(&self) -> MemberStats {
        let linked = self.roster.members().filter(|entry| entry.link.is_some()).count();
        MemberStats { members: self.view.members().len(), linked, ..self.stats }
    }

    pub(crate) fn problems(&self, now: Instant) -> Vec<Problem> {
        if self.is_out() {
            return self.is_displaced.then_some(Problem::IdentityTaken).into_iter().collect();
        }
        let mut of_seeds = self.seeds.twin();
        if self.is_alone() && now >= self.join_deadline {
            of_seeds = of_seeds
                .or_else(|| self.seeds.stranger(&self.roster))
                .or_else(|| self.seeds.failure(self.may_run_alone(now)));
        }
        let undialable = match self.reachability {
            Reachability::Failed(peer) => Some(Problem::Undialable { peer }),
            Reachability::Unknown | Reachability::Confirmed => None,
        };
        self.unreachable(now)
            .map(|peer| Problem::MemberUnreachable { peer })
            .chain(undialable)
            .chain(self.split.problem(self.view.members().len()))
            .chain(of_seeds)
            .chain(self.incidents.iter().map(|(problem, _)| problem.clone()))
            .collect()
    }

    fn unreachable(&self, now: Instant) -> impl Iterator<Item = PeerId> {
        // A member that has crashed is lost before this.
        let timeout = self.config.loss_timeout.saturating_mul(2);
        let unlinked = self.roster.wanted().filter(|entry| entry.link.is_none());
        unlinked.filter(move |entry| entry.unlinked_since.saturating_add(timeout) <= now).map(Entry::id)
    }

    pub(crate) fn poll_wish(&mut self) -> Option<Wish> {
        self.commands.pop_front()
    }

    pub(crate) fn poll_change(&mut self) -> Option<Change> {
        self.changes.pop_front()
    }

    fn note(&mut self, now: Instant, problem: Problem) {
        self.incidents.retain(|(known, _)| *known != problem);
        if self.incidents.len() < MAX_MEMBERS {
            self.incidents.push((problem, now.saturating_add(INCIDENT_LIFETIME)));
        }
    }

    /// Rebuilds the view after the changes that `events` describe.
    fn publish(&mut self, now: Instant, events: impl IntoIterator<Item = MemberEvent>) {
        self.publish_soon(now, events);
        self.rebuild_view();
    }

    fn publish_soon(&mut self, now: Instant, events: impl IntoIterator<Item = MemberEvent>) {
        self.census = Census::of(self.roster.members().map(|entry| &entry.record).chain([&self.local]));
        for event in events {
            self.stats.count(&event);
            self.split.handle_event(&event, self.census.members);
            self.unpublished.push(event);
        }
        self.review_size(now);
        self.next_view.get_or_insert(now.saturating_add(VIEW_DELAY));
        if !self.roster.is_sparse || self.unpublished.len() >= MAX_VIEW {
            self.rebuild_view();
        }
    }

    fn rebuild_view(&mut self) {
        if self.next_view.take().is_some() {
            let others = self.roster.members().map(|entry| &entry.record.member);
            self.view = View::with_owners(others.chain([&self.local.member]).cloned(), self.census.owners)
                .with_max_mesh(self.max_mesh);
            self.changes.push_back(Change::View);
            self.changes.extend(self.unpublished.drain(..).map(Change::Member));
        }
    }
}
