//! The servers, which work on jobs and restart in turn, and the clients, which call them steadily.

use std::{
    collections::BTreeSet,
    future::poll_fn,
    sync::{Arc, Mutex},
    task::Poll,
    time::Duration,
};

use septa_core::{
    Instant, PeerId, SeedStream,
    node::{Undelivered, UndeliveredCause},
};
use septa_driver::runtime::Timer;

use super::{
    ledger::Ledger,
    on_driver::OnDriver,
    on_host::OnHost,
    scheduler::{Fallible, Output, Scheduler, Setup},
};
use crate::{
    Boot,
    suite::{
        coverage,
        security::Security,
        setup::{self, PORT, draw, identity, lock},
    },
};

/// The first places are those of the servers.
pub(super) const SERVERS: usize = 3;

const REPORTED: &str = "a shutdown reports the requests that it cuts off";
const CLEAN: &str = "a shutdown in a deployment reports no loss";

/// A call can wait for another's job and a restart, and still has time for its own job.
const MAX_JOB_MILLIS: u64 = 2500;
const MAX_DOWNTIME_MILLIS: u64 = 1500;
const DEADLINE: Duration = Duration::from_secs(30);
/// Enough typed calls at once to move the later ones to a shared stream.
const BURST_LEN: usize = 48;
const BURST_RARITY: u64 = 40;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The network is sound, and shutdowns have enough time.
    Deploying,
    /// Nothing new begins.
    Resting,
    /// Faults strike, and some shutdowns have too little time.
    Faulty,
    /// Applications shut down for good.
    Ending,
}

/// The state that the applications of a run share with its checks.
pub(super) struct World {
    pub(super) servers: usize,
    pub(super) phase: Mutex<Phase>,
    /// The number of restarts so far, which decides whose turn it is.
    pub(super) restarts: Mutex<usize>,
    pub(super) ledger: Ledger,
    pub(super) shares_stream: bool,
    /// Without them a server is usually idle, and closes its connections at once.
    pub(super) has_long_calls: bool,
    pub(super) security: Security,
}

impl World {
    fn phase(&self) -> Phase {
        *lock(&self.phase)
    }
}

pub(super) async fn run(world: Arc<World>, place: usize, boot: Boot) {
    while world.phase() != Phase::Ending {
        let mut application = match Application::start(&world, place, &boot).await {
            Ok(application) => application,
            Err(error) => return world.ledger.referee.blame("a node starts", error.to_string()),
        };
        application.run().await;
        let downtime = application.draw_millis(MAX_DOWNTIME_MILLIS);
        drop(application);

        boot.runtime.sleep(downtime).await;
        *lock(&world.restarts) += 1;
    }
}

/// One life of a node.
struct Application<'a> {
    world: &'a World,
    place: usize,
    boot: &'a Boot,
    node: Box<dyn Scheduler>,
    /// Empty on a server.
    servers: Vec<PeerId>,
    rng: SeedStream,
    timer: Box<dyn Timer>,
    /// The running jobs by their ends, each with its call.
    jobs: BTreeSet<(Instant, usize)>,
    is_shutting_down: bool,
}

impl<'a> Application<'a> {
    async fn start(world: &'a World, place: usize, boot: &'a Boot) -> Fallible<Self> {
        let transport = world.security.transport;
        let known = if place < world.servers { 0 } else { world.servers };
        let setup = Setup {
            runtime: boot.runtime.clone(),
            identity: identity(place),
            listen: (transport, (boot.ip, PORT).into()),
            connection: world.security.config(),
            shares_stream: world.shares_stream,
            servers: (0..known).map(|server| (identity(server).peer_id(), setup::addr(transport, server))).collect(),
        };
        let servers = setup.servers.iter().map(|(peer, _)| *peer).collect();

        let mut rng = boot.runtime.seed().public_stream();
        let node: Box<dyn Scheduler> = if draw(&mut rng, 2) == 0 {
            boot.journal.note("starts on the driver");
            Box::new(OnDriver::start(setup).await?)
        } else {
            boot.journal.note("starts on a host");
            Box::new(OnHost::start(setup).await?)
        };
        let timer = boot.runtime.timer();
        Ok(Self { world, place, boot, node, servers, rng, timer, jobs: BTreeSet::new(), is_shutting_down: false })
    }

    /// Runs the node until it has shut down.
    async fn run(&mut self) {
        let mut acts_at = self.next_act();
        loop {
            let job_ends_at = self.jobs.first().map_or(Instant::NEVER, |(end, _)| *end);
            match self.next_output(acts_at.min(job_ends_at)).await {
                Some(Output::Request(call)) => self.begin_job(call),
                Some(Output::Response(call, result)) => self.world.ledger.end(call, result),
                Some(Output::ShutDown(reports)) => return self.check_shutdown(&reports),
                None if job_ends_at <= acts_at => self.end_job(),
                None => {
                    self.act();
                    acts_at = self.next_act();
                }
            }
        }
    }

    /// `None` at `deadline`.
    async fn next_output(&mut self, deadline: Instant) -> Option<Output> {
        self.timer.reset(Some(deadline));
        poll_fn(|cx| match self.node.poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => self.timer.poll_expired(cx).map(|()| None),
        })
        .await
    }

    fn next_act(&mut self) -> Instant {
        let pause = match (self.servers.is_empty(), self.world.phase()) {
            (true, _) => Duration::from_secs(2) + self.draw_millis(2000),
            (false, Phase::Deploying) => self.draw_millis(100),
            (false, _) => self.draw_millis(500),
        };
        self.boot.runtime.now().saturating_add(pause)
    }

    /// Makes a call, or restarts if it is this server's turn.
    fn act(&mut self) {
        let phase = self.world.phase();
        let has_turn = *lock(&self.world.restarts) % self.world.servers == self.place;
        if self.is_shutting_down || phase == Phase::Resting {
            return;
        }

        if has_turn || phase == Phase::Ending {
            let deadline = if phase == Phase::Faulty { self.draw_millis(MAX_JOB_MILLIS) } else { DEADLINE };
            self.boot.journal.note(&format!("shuts down with {} jobs, within {deadline:?}", self.jobs.len()));
            self.is_shutting_down = true;
            self.node.shutdown(deadline);
        } else if let Some(server) = self.servers.get(draw(&mut self.rng, self.servers.len() as u64) as usize) {
            let is_burst = !self.world.shares_stream && draw(&mut self.rng, BURST_RARITY) == 0;
            for _ in 0..if is_burst { BURST_LEN } else { 1 } {
                let call = self.world.ledger.begin(phase == Phase::Deploying);
                self.node.request(*server, call);
            }
        }
    }

    fn begin_job(&mut self, call: usize) {
        self.world.ledger.handle(call);
        let is_long = self.world.has_long_calls && draw(&mut self.rng, 4) == 0;
        let length = self.draw_millis(if is_long { MAX_JOB_MILLIS } else { 3 });
        self.jobs.insert((self.boot.runtime.now().saturating_add(length), call));
    }

    fn end_job(&mut self) {
        if let Some((_, call)) = self.jobs.pop_first() {
            self.node.respond(call);
        }
        if self.is_shutting_down {
            self.world.ledger.coverage.note(coverage::WORK_DRAINED);
        }
    }

    fn check_shutdown(&self, reports: &[Undelivered]) {
        let ledger = &self.world.ledger;
        if let (Phase::Deploying, Some(report)) = (self.world.phase(), reports.first()) {
            ledger.referee.blame(CLEAN, report.to_string());
        }

        let unanswered = reports.iter().filter(|report| report.cause == UndeliveredCause::Unanswered);
        let reported: u64 = unanswered.map(|report| report.messages).sum();
        if reported < self.jobs.len() as u64 {
            ledger.referee.blame(REPORTED, format!("{reported} of {}", self.jobs.len()));
        }
        if reported > 0 {
            ledger.coverage.note(coverage::WORK_CUT_OFF);
        }
    }

    fn draw_millis(&mut self, below: u64) -> Duration {
        Duration::from_millis(draw(&mut self.rng, below))
    }
}
