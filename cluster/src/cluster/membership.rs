//! Starts an instance, and decides whether it has joined and whether it has left.

use alloc::{collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use core::time::Duration;

use septa_core::{
    Host, Instant, InvalidConfig, PeerId, Seed,
    group::{self, Gate},
    host::Running,
};

use super::{
    error::{Error, LeaveError, StartError},
    options::{ClusterOptions, Store},
    refusals::Refusals,
};
use crate::{
    Event, Instance, Problem, SubscriptionId,
    cache::{Outcome, RequestId},
    snapshots::{SnapshotStore, StoreCall},
};

/// Time for which a joining instance waits for a problem to pass. Seeds can start later, and resolvers cache a miss.
const JOIN_WAIT: Duration = Duration::from_secs(60);
/// Minimum time between two reviews of the refused peers. Keeps them off the path of a request.
const REVIEW_INTERVAL: Duration = Duration::from_millis(100);

/// An [`Instance`] that admits only peers with the cluster's key, and whose values have [types](super::Tag).
///
/// [`ClusterOptions::run_on`] starts one on a host. The async `Cluster` runs the same machine. It keeps working while
/// its output is not taken; only the oldest events about members and problems are lost then.
#[derive(Debug)]
pub struct Cluster {
    pub(super) gate: Gate<Instance>,
    refusals: Refusals,
    next_review: Instant,
    pub(super) joining: Wait,
    pub(super) leaving: Wait,
    leave_timeout: Duration,
    /// Whether the instance stays while it is cut off.
    keeps_data: bool,
    store: Option<Store>,
}

/// The wait for a result.
#[derive(Default, Debug)]
pub(super) struct Wait {
    /// `None` once it has passed, or the result was reported.
    pub(super) deadline: Option<Instant>,
    has_timed_out: bool,
    is_unreported: bool,
}

/// The output of a [`Cluster`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Output {
    /// Something has changed in the cluster.
    Event(Event),
    /// A [request](Cluster::request) to a cache has ended.
    Outcome(RequestId, Outcome),
    /// The first result of [`Cluster::joined`].
    Joined(Result<(), Vec<Problem>>),
    /// The first result of [`Cluster::left`] after [`leave`](Cluster::leave) or [`hand_off`](Cluster::hand_off).
    Left(Result<(), LeaveError>),
    /// [Run](StoreCall::run) this call on the [store](Cluster::store), and pass its reply to [`Instance::handle_store`].
    Store(StoreCall),
    /// This subscription has new events. Call [`Instance::poll_topic`] until there is none.
    Topic(SubscriptionId),
}

impl ClusterOptions {
    /// Joins the cluster with a host. [`Output::Joined`] follows. `unix_time` is the wall clock at `now`.
    ///
    /// The host must [announce](Host::announce) its listeners, because members pass the addresses on.
    ///
    /// A shutdown of the host leaves the cluster. Go on running each [`Output::Store`] until the host has shut down.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn run_on(self, host: &mut Host, now: Instant, unix_time: Duration) -> Result<Running<Cluster>, StartError> {
        let (local, seed) = host.id_and_seed()?;
        Ok(host.run(now, Cluster::new(self, local, seed, now, unix_time)?)?)
    }
}

impl Cluster {
    /// Creates an instance for the node `local`. `unix_time` is the wall clock at `now`.
    ///
    /// # Errors
    /// The options are invalid.
    pub fn new(
        options: ClusterOptions,
        local: PeerId,
        seed: Seed,
        now: Instant,
        unix_time: Duration,
    ) -> Result<Self, InvalidConfig> {
        let group = options.group();
        let require_snapshot = options.require_snapshot;
        let ClusterOptions { config, leave_timeout, start_alone, own_addrs, sizing, snapshots: store, .. } = options;
        let mut instance = Instance::new(group.name(), local, config, seed, now, unix_time)?;
        instance.set_size(now, sizing.max_members, sizing.owners)?;
        instance.mark_snapshots(&group);
        if store.is_some() {
            instance.enable_snapshots(now);
        }
        if require_snapshot {
            instance.require_snapshot();
        }

        if start_alone {
            instance.start_alone();
        }
        for addr in &own_addrs {
            instance.add_own_addr(addr);
        }

        #[allow(clippy::expect_used, reason = "no input can change the name")]
        let gate = Gate::new(instance, Some(group)).expect("the protocol's name is a short constant");
        Ok(Self {
            gate,
            refusals: Refusals::default(),
            next_review: now,
            joining: Wait::until(now.saturating_add(JOIN_WAIT)),
            leaving: Wait::default(),
            leave_timeout,
            keeps_data: false,
            store,
        })
    }

    /// Returns the instance, for its members, readiness and statistics.
    pub fn instance(&self) -> &Instance {
        self.gate.inner()
    }

    /// Returns the instance, to [set its wall clock](Instance::set_wall_clock) or to end requests.
    pub fn instance_mut(&mut self) -> &mut Instance {
        self.gate.inner_mut()
    }

    /// Returns the store of [snapshots](ClusterOptions::snapshots).
    pub fn store(&self) -> Option<Arc<dyn SnapshotStore>> {
        self.store.clone().map(|store| store.0)
    }

    /// Returns the current problems, including peers with a wrong key.
    pub fn problems(&self) -> Vec<Problem> {
        self.refusals.problems().chain(self.instance().problems()).collect()
    }

    /// Returns success while the instance [is ready](Instance::is_ready), and `None` while it may still become so.
    ///
    /// # Errors
    /// The problems that keep it out until an operator acts, or that have kept it alone for a minute. It keeps trying
    /// until it is stopped.
    pub fn joined(&self) -> Option<Result<(), Vec<Problem>>> {
        if self.instance().is_ready() {
            return Some(Ok(()));
        }
        let problems = self.problems();
        (self.joining.has_timed_out || problems.iter().any(prevents_joining)).then_some(Err(problems))
    }

    /// Sets one of this instance's labels, and tells all members.
    ///
    /// # Errors
    /// The labels would be too large. Nothing has changed.
    pub fn set_meta(&mut self, now: Instant, key: String, value: String) -> Result<(), Error> {
        self.change_meta(now, |meta| _ = meta.insert(key, value))
    }

    /// Removes one of this instance's labels, and tells all members.
    pub fn remove_meta(&mut self, now: Instant, key: &str) {
        // Fewer labels are never too large.
        let _ = self.change_meta(now, |meta| _ = meta.remove(key));
    }

    /// Begins to hand this instance's data to the other members. [`Output::Left`] follows; stop the machine then.
    pub fn leave(&mut self, now: Instant) {
        self.instance_mut().leave(now);
        self.leaving = Wait::until(now.saturating_add(self.leave_timeout));
        self.keeps_data = false;
    }

    /// Works like [`leave`](Self::leave), but the instance keeps its data if that fails, and leaves once it can.
    pub fn hand_off(&mut self, now: Instant) {
        self.instance_mut().hand_off(now);
        self.leaving = Wait::until(now.saturating_add(self.leave_timeout));
        self.keeps_data = true;
    }

    /// Returns the result of the latest [`leave`](Self::leave) or [`hand_off`](Self::hand_off), once there is one.
    ///
    /// # Errors
    /// See [`LeaveError`]. The hand-off goes on until the machine is stopped.
    pub fn left(&self) -> Option<Result<(), LeaveError>> {
        let has_left = self.instance().has_left();
        let has_timed_out = self.leaving.has_timed_out;
        if self.instance().is_unsaved() || (has_timed_out && self.instance().is_saving()) {
            return (has_left || has_timed_out || self.keeps_data).then_some(Err(LeaveError::NotSaved));
        }
        if self.instance().problems().contains(&Problem::NotHandedOff) {
            return (has_left || has_timed_out || self.keeps_data).then_some(Err(LeaveError::CutOff));
        }
        has_left.then_some(Ok(())).or(has_timed_out.then_some(Err(LeaveError::TimedOut)))
    }

    fn change_meta(&mut self, now: Instant, change: impl FnOnce(&mut BTreeMap<String, String>)) -> Result<(), Error> {
        let mut meta = self.instance().local().meta.clone();
        change(&mut meta);
        Ok(self.instance_mut().set_meta(now, meta)?)
    }

    /// Returns a result of joining or leaving that has not been reported.
    pub(super) fn poll_result(&mut self) -> Option<Output> {
        if self.joining.is_unreported
            && let Some(result) = self.joined()
        {
            self.joining.is_unreported = false;
            self.joining.deadline = None;
            return Some(Output::Joined(result));
        }

        let result = self.leaving.is_unreported.then(|| self.left())??;
        self.leaving.is_unreported = false;
        self.leaving.deadline = None;
        Some(Output::Left(result))
    }

    pub(super) fn handle_deadlines(&mut self, now: Instant) {
        if self.joining.deadline.take_if(|deadline| *deadline <= now).is_some() && !self.instance().is_ready() {
            // With other members it is catching up, which takes as long as their data needs.
            let is_alone = self.instance().members().len() <= 1;
            self.joining.has_timed_out =
                self.problems().iter().any(|it| is_alone || matches!(it, Problem::SnapshotStore { .. }));
            self.joining.deadline = (!self.joining.has_timed_out).then(|| now.saturating_add(JOIN_WAIT));
        }
        self.leaving.has_timed_out |= self.leaving.deadline.take_if(|deadline| *deadline <= now).is_some();
    }

    /// Comes before an input. Renews the refusals of peers that are still connected, and ends the others.
    pub(super) fn review_refusals(&mut self, now: Instant) {
        if self.next_review <= now {
            self.next_review = now.saturating_add(REVIEW_INTERVAL);
            for (peer, reason) in Vec::from_iter(self.gate.refused()) {
                self.refusals.note(now, peer, reason, self.gate.inner_mut());
            }
            self.refusals.resolve(now, self.gate.inner_mut());
        }
    }

    /// Comes after an input. The gate does not bound its verdicts.
    pub(super) fn take_verdicts(&mut self, now: Instant) {
        while let Some(verdict) = self.gate.poll_verdict() {
            if let group::Event::Refused { peer, reason } = verdict {
                self.refusals.note(now, peer, reason, self.gate.inner_mut());
            }
        }
    }
}

impl Wait {
    fn until(deadline: Instant) -> Self {
        Self { deadline: Some(deadline), has_timed_out: false, is_unreported: true }
    }
}

/// Whether an instance that is not ready will stay so until an operator acts.
fn prevents_joining(problem: &Problem) -> bool {
    matches!(
        problem,
        Problem::NotAdmitted { .. }
            | Problem::SeedSharesIdentity { .. }
            | Problem::IdentityTaken
            | Problem::Full
            | Problem::UnusableSnapshot { .. }
    )
}
