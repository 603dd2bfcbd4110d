//! The program of each host: uses one channel after another, and enters what happens in the ledger.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use septa_core::{
    Instant, PeerId,
    channel::Received,
    node::{Undelivered, UndeliveredCause as Cause},
};
use septa_driver::runtime::Timer;

use super::{
    habits::{Action, Habits},
    scheduler::{Fallible, Output, Scheduler, Setup},
    world::{LeftBehind, Life, Phase, World},
};
use crate::{
    Boot,
    suite::{
        coverage,
        flows::FlowId,
        setup::{self, PORT, identity, lock},
    },
};

const CAUSE: &str = "messages are given up only for a true cause";
const DEADLINE: &str = "a shutdown ends by its deadline";
const FLUSH_ENDS: &str = "no flush outlives its channel";

/// The pause between the application's own dials.
const DIAL_PAUSE: Duration = Duration::from_secs(1);
/// Above this number of undelivered bytes, the application sends no further burst. It bounds the time to recover.
const MAX_BACKLOG: usize = 300_000;

pub(super) async fn run(world: Arc<World>, place: usize, boot: Boot) {
    let mut habits = Habits::new(boot.runtime.seed().public_stream());
    while world.phase() != Phase::Ending {
        if let Err(error) = run_node(&world, place, &boot, &mut habits).await {
            return world.referee.blame("a node starts", error.to_string());
        }
        boot.runtime.sleep(habits.pause()).await;
    }
}

/// Runs a node until it has shut down.
async fn run_node(world: &World, place: usize, boot: &Boot, habits: &mut Habits) -> Fallible<()> {
    let kind = habits.scheduler();
    boot.journal.note(&format!("starts on {kind:?}"));
    let setup = Setup {
        runtime: boot.runtime.clone(),
        identity: identity(place),
        transport: world.security.transport,
        addr: (boot.ip, PORT).into(),
        connection: world.security.config(),
        options: habits.options.clone(),
    };
    let mut node = kind.start(setup).await?;
    loop {
        let mut application = Application::new(world, place, boot, habits, &mut *node);
        poll_fn(|cx| application.poll(cx)).await;
        if application.deadline.is_some() {
            return Ok(());
        }
        node.reopen(habits.options.clone())?;
    }
}

/// One life of a channel.
struct Application<'a> {
    world: &'a World,
    place: usize,
    boot: &'a Boot,
    habits: &'a mut Habits,
    node: &'a mut dyn Scheduler,
    partners: Vec<Partner>,
    timer: Box<dyn Timer>,
    opened_at: Instant,
    acts_at: Option<Instant>,
    /// The end of the work on the last message.
    reads_at: Option<Instant>,
    /// The deadline of the shutdown, once it has begun.
    deadline: Option<Instant>,
    has_lost_messages: bool,
}

struct Partner {
    place: usize,
    flow: FlowId,
    /// Its channel at the time when this one was opened.
    first_life: Life,
    /// Set at the start and by a disconnect, until it is connected. After that, only a backlog dials it.
    dials_at: Option<Instant>,
    /// The mark of the running flush.
    flush: Option<usize>,
}

impl<'a> Application<'a> {
    fn new(
        world: &'a World,
        place: usize,
        boot: &'a Boot,
        habits: &'a mut Habits,
        node: &'a mut dyn Scheduler,
    ) -> Self {
        let now = boot.runtime.now();
        let last = world.life(place);
        // The first life counts as open from the start of the run.
        let life = last.number + u32::from(!last.is_open || boot.restarts > 0);
        lock(&world.lives)[place] = Life { number: life, is_open: true };
        node.set_at_least_once(habits.is_at_least_once);

        let mut partners = Vec::new();
        for other in (0..world.peers.len()).filter(|other| *other != place) {
            let flow = FlowId { place: place as u32, life, to: world.peers[other] };
            lock(&world.flows).of(flow).is_at_least_once = habits.is_at_least_once;
            partners.push(Partner {
                place: other,
                flow,
                first_life: world.life(other),
                dials_at: Some(now),
                flush: None,
            });
        }
        let timer = boot.runtime.timer();
        Self {
            world,
            place,
            boot,
            habits,
            node,
            partners,
            timer,
            opened_at: now,
            acts_at: Some(now),
            reads_at: None,
            deadline: None,
            has_lost_messages: false,
        }
    }

    /// Ready once the channel has closed or the node has shut down.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let now = self.boot.runtime.now();
        self.dial(now);
        if self.acts_at.take_if(|at| *at <= now).is_some() {
            self.act(cx, now);
        }
        self.reads_at.take_if(|at| *at <= now);
        while self.reads_at.is_none() && self.read(cx) {
            let work = if self.world.phase() == Phase::Busy { self.habits.work() } else { Duration::ZERO };
            self.reads_at = (!work.is_zero()).then(|| now.saturating_add(work));
        }

        while let Poll::Ready(output) = self.node.poll(cx) {
            match output {
                Output::Returned(message) => lock(&self.world.flows).hand_back(self.local(), &message),
                Output::Report(report) => self.handle_report(now, &report),
                Output::Flushed(peer, outcome) => self.end_flush(peer, outcome.is_ok()),
                Output::Closed | Output::ShutDown => {
                    while self.read(cx) {}
                    self.end(now);
                    return Poll::Ready(());
                }
            }
        }

        let dials = self.partners.iter().filter_map(|partner| partner.dials_at);
        self.timer.reset(dials.chain(self.acts_at).chain(self.reads_at).min());
        if self.timer.poll_expired(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn local(&self) -> PeerId {
        self.world.peers[self.place]
    }

    fn dial(&mut self, now: Instant) {
        for partner in &mut self.partners {
            if partner.dials_at.take_if(|at| *at <= now).is_some()
                && !self.node.connect(partner.flow.to, setup::addr(self.world.security.transport, partner.place))
            {
                partner.dials_at = Some(now.saturating_add(DIAL_PAUSE));
            }
        }
    }

    fn act(&mut self, cx: &mut Context<'_>, now: Instant) {
        self.acts_at = Some(now.saturating_add(self.habits.pause()));
        let index = self.habits.index(self.partners.len());
        let action = match (self.world.phase(), self.partners.get(index)) {
            (Phase::Busy, Some(partner)) => {
                self.send_burst(cx, partner.flow);
                self.habits.action()
            }
            (Phase::Ending, _) => Action::Shutdown { deadline: Duration::from_secs(60) },
            _ => return,
        };

        self.boot.journal.note(&format!("{action:?}"));
        match action {
            Action::Continue => {}
            Action::Flush => self.begin_flush(index),
            Action::Disconnect { away } => {
                self.node.disconnect(self.partners[index].flow.to);
                self.partners[index].dials_at = Some(now.saturating_add(away));
            }
            Action::Close => {
                self.node.close();
                self.stop_acting();
            }
            Action::Shutdown { deadline } => {
                self.node.shutdown(deadline);
                self.deadline = Some(now.saturating_add(deadline));
                self.stop_acting();
            }
        }
    }

    fn stop_acting(&mut self) {
        self.acts_at = None;
        lock(&self.world.lives)[self.place].is_open = false;
    }

    fn send_burst(&mut self, cx: &mut Context<'_>, flow: FlowId) {
        let stats = self.node.stats();
        if stats.bytes + stats.unacknowledged_bytes > MAX_BACKLOG {
            return;
        }
        let (count, length) = self.habits.burst(self.world.max_burst);
        self.boot.journal.note(&format!("sends {count} messages of {length} bytes"));
        let mut flows = lock(&self.world.flows);
        for _ in 0..count {
            if self.node.has_room(cx, flow.to) {
                let (number, message) = flows.begin(flow, self.local(), length);
                flows.of(flow).end(number, self.node.try_send(flow.to, message));
            }
        }
    }

    /// Returns false if nothing has arrived.
    fn read(&mut self, cx: &mut Context<'_>) -> bool {
        let received = self.node.recv(cx);
        if let Some(Received::Message { peer, body, .. }) = &received {
            lock(&self.world.flows).take((self.local(), self.world.life(self.place).number), *peer, body);
        }
        received.is_some()
    }

    fn begin_flush(&mut self, index: usize) {
        let partner = &mut self.partners[index];
        if partner.flush.is_none() {
            partner.flush = Some(lock(&self.world.flows).of(partner.flow).mark());
            self.node.flush(partner.flow.to);
        }
    }

    fn end_flush(&mut self, peer: PeerId, is_ok: bool) {
        if let Some(partner) = self.partners.iter_mut().find(|partner| partner.flow.to == peer)
            && let Some(mark) = partner.flush.take()
        {
            lock(&self.world.flows).record(partner.flow, |flow| flow.end_flush(mark, is_ok));
        }
    }

    fn handle_report(&mut self, now: Instant, report: &Undelivered) {
        self.boot.journal.note(&format!("{} undelivered: {:?}", report.messages, report.cause));
        let partner = self.partners.iter().find(|partner| Some(partner.flow.to) == report.peer);
        let Some(partner) = partner.filter(|_| !report.is_queued && report.messages > 0) else { return };
        lock(&self.world.flows).of(partner.flow).reported += report.messages;
        self.has_lost_messages = true;

        if !self.is_true(now, partner, report.cause) {
            self.world.referee.blame(CAUSE, format!("node {}: {report}", self.place + 1));
        }
        match report.cause {
            Cause::Stopped => self.world.coverage.note(coverage::CUT_OFF),
            Cause::NotTaken => {
                let left = LeftBehind { flow: partner.flow, place: partner.place, receiver: partner.first_life };
                lock(&self.world.left_behind).push(left);
            }
            _ => {}
        }
    }

    /// Whether messages can be given up for this cause. While both channels are open, only `keep` can run out.
    fn is_true(&self, now: Instant, partner: &Partner, cause: Cause) -> bool {
        let is_closed = !self.world.life(self.place).is_open;
        let has_peer_ended = self.world.life(partner.place) != partner.first_life || !partner.first_life.is_open;
        match cause {
            _ if self.deadline.is_some_and(|deadline| deadline <= now) => true,
            Cause::Forgotten => has_peer_ended && !self.habits.is_at_least_once,
            Cause::PeerClosed => has_peer_ended && (is_closed || !self.habits.is_at_least_once),
            Cause::Refused => has_peer_ended && is_closed,
            Cause::NotTaken | Cause::PeerFull => is_closed,
            // A shutdown does not wait for a peer that has shut down itself.
            Cause::NotConnected if self.deadline.is_some() && has_peer_ended => true,
            Cause::NotConnected => {
                let can_have_expired = now.saturating_duration_since(self.opened_at) >= self.habits.options.keep;
                can_have_expired || (is_closed && partner.dials_at.is_some())
            }
            _ => false,
        }
    }

    fn end(&self, now: Instant) {
        let World { referee, flows, coverage, lateness, .. } = self.world;
        self.boot.journal.note("the channel has ended");
        let late = now.saturating_duration_since(self.deadline.unwrap_or(now));
        if late > *lateness {
            referee.blame(DEADLINE, format!("node {} is {late:?} late", self.place + 1));
        }
        for partner in &self.partners {
            lock(flows).record(partner.flow, |flow| flow.check_settled());
            if partner.flush.is_some() {
                referee.blame(FLUSH_ENDS, format!("{:?}", partner.flow));
            }
        }

        let stats = self.node.stats();
        if stats.requeued_messages > 0 {
            coverage.note(coverage::RESENT);
        }
        if stats.in_doubt > 0 {
            coverage.note(coverage::IN_DOUBT);
        }
        if !self.has_lost_messages && self.world.phase() == Phase::Busy {
            coverage.note(coverage::DRAINED);
        }
    }
}
