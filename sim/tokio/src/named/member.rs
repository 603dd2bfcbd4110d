//! Starts the hosts and clients of a test.

use std::{
    collections::BTreeMap,
    panic::Location,
    path::PathBuf,
    pin::Pin,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use send_wrapper::SendWrapper;
use septa_core::{AnyError, Identity};
use septa_sim_engine::{Boot, Control, Run};

use super::{
    context::{Common, Configure, Context, PORT},
    paced::paced,
    progress::Progress,
    shared::Shared,
};
use crate::{
    exit::{Exit, Report},
    hints,
    host::Host,
    platform,
    profile::{CommandLine, Profile},
};

/// The time from an exit to the next start. It keeps a process that always fails from flooding the run.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// In a search, a process that fails once more after this many failures in a row has not recovered.
const MAX_FAILED_STARTS: u32 = 2;

const ARGUMENTS: &str = "\
exit code 2 often means wrong arguments. A process has only those that `Test::args` gives it.";

type LocalFuture = Pin<Box<dyn Future<Output = Result<(), AnyError>>>>;

#[derive(Clone)]
pub(super) enum Program {
    /// It runs as a task, with a runtime of tokio that the simulator provides.
    Task(Arc<dyn Fn(Context) -> LocalFuture + Send + Sync>),
    /// It runs on the main thread of a process.
    Main(Arc<dyn Fn(Context) -> Report + Send + Sync>),
}

impl Program {
    pub(super) fn of_future<F>(program: impl Fn(Context) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), AnyError>> + 'static,
    {
        Self::Task(Arc::new(move |cx| Box::pin(program(cx))))
    }
}

/// The failures of hosts that do not fail the run.
#[derive(Clone, Copy, Default)]
pub(super) struct Supervision {
    pub(super) restarts_on_exit: bool,
    pub(super) allows_panics: bool,
}

/// Members are numbered in this order, so that the targets of each kind of fault are the first ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Host,
    Client,
    Observer,
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) role: Role,
    pub(super) name: String,
    pub(super) program: Program,
    pub(super) command: CommandLine,
    pub(super) added_at: &'static Location<'static>,
}

impl Member {
    pub(super) fn is_process(&self) -> bool {
        matches!(self.program, Program::Main(_))
    }

    fn profile(&self, all: &[Self], supervision: Supervision, real_files: &[PathBuf]) -> Profile {
        Profile {
            is_process: self.is_process(),
            allows_panics: supervision.allows_panics && self.role == Role::Host,
            has_siblings: self.is_process() && all.iter().any(|other| other.is_process() && other.name != self.name),
            real_files: real_files.to_vec(),
            command: self.command.clone(),
            ..Profile::default()
        }
    }
}

/// The members of a test, sorted by role and name.
#[derive(Default)]
pub(super) struct Members(Vec<Member>);

impl Members {
    #[track_caller]
    pub(super) fn add(&mut self, new: Member) {
        let is_taken = self.0.iter().any(|member| member.name == new.name);
        assert!(!is_taken, "the test already has a host or a client named {:?}", new.name);

        let index = self.0.partition_point(|member| (member.role, &member.name) < (new.role, &new.name));
        self.0.insert(index, new);
    }

    pub(super) fn all(&self) -> &[Member] {
        &self.0
    }

    #[track_caller]
    pub(super) fn command_of(&mut self, name: &str) -> &mut CommandLine {
        match self.0.iter_mut().find(|member| member.name == name && member.is_process()) {
            Some(process) => &mut process.command,
            None => panic!("the test has no process named {name:?}; add it first, with `process` and not `host`"),
        }
    }

    pub(super) fn count(&self, role: Role) -> usize {
        self.0.iter().filter(|member| member.role == role).count()
    }

    /// Returns the number of members at which faults can aim.
    pub(super) fn targets(&self) -> u32 {
        u32::try_from(self.count(Role::Host) + self.count(Role::Client)).unwrap_or(u32::MAX)
    }

    pub(super) fn has_process(&self) -> bool {
        self.0.iter().any(Member::is_process)
    }
}

/// Adds the members to the simulation of a run.
pub(super) fn boot_all(
    run: &Run<'_>,
    members: &[Member],
    configure: &Configure,
    supervision: Supervision,
    real_files: &[PathBuf],
) -> Arc<Common> {
    let simulation = &run.simulation;
    simulation.forward_port(PORT);
    let mut keys = Vec::new();
    let mut peers = BTreeMap::new();
    for (number, member) in (1..).zip(members) {
        let key = simulation.draw_seed(&member.name).secret_stream().next_key();
        let peer = Identity::from_ed25519_seed(key).peer_id();
        let ip = simulation.ip(number);
        simulation.add_name(&member.name, vec![ip]);
        peers.insert(member.name.clone(), (peer, ip));
        keys.push(key);
        member.profile(members, supervision, real_files).declare(&member.name);
        if member.is_process() {
            simulation.mark_process(number);
        }
    }

    let clients = members.iter().filter(|member| member.role != Role::Host).map(|member| member.name.clone());
    let names = members.iter().map(|member| member.name.clone());
    let progress = Progress::new(names.collect(), clients.collect(), simulation.referee());
    let shared = Arc::new(Shared::default());
    let roster = members.iter().map(|member| (member.name.clone(), member.role == Role::Host)).collect();
    let common = Arc::new(Common {
        peers,
        roster,
        transport: run.transport,
        looked_up: Mutex::default(),
        configure: configure.clone(),
        progress,
        shared: Arc::downgrade(&shared),
    });

    for (member, key) in members.iter().zip(keys) {
        let launcher = Arc::new(Launcher {
            member: member.clone(),
            key,
            supervision,
            common: common.clone(),
            _shared: shared.clone(),
        });
        simulation.boot(&member.name, move |boot| launcher.clone().live(boot));
    }
    common
}

/// Starts a member, at the beginning of a run and after each crash.
struct Launcher {
    member: Member,
    key: [u8; 32],
    supervision: Supervision,
    common: Arc<Common>,
    /// Keeps the shared values until the simulation has dropped its tasks.
    _shared: Arc<Shared>,
}

impl Launcher {
    async fn live(self: Arc<Self>, boot: Boot) {
        let host = Host::current().expect("a scenario that plays a `Test` must be wrapped in `Isolated`");
        host.set_identity(&Identity::from_ed25519_seed(self.key));
        let control = boot.control();
        let cx = Context::new(host.clone(), boot, self.common.clone());

        match self.member.program.clone() {
            Program::Task(program) => {
                // As in `#[tokio::main]`, the future stays on one thread.
                let future = SendWrapper::new(program(cx.clone()));
                run_task(&cx, &control, future).await;
            }
            Program::Main(main) => {
                cx.progress().record_start(cx.name());
                let of_main = cx.clone();
                let service =
                    Service { cx: cx.clone(), host, control, is_restarted: self.supervision.restarts_on_exit };
                platform::start_process(Box::new(move || main(of_main)), Box::new(move |exit| service.exited(&exit)));
            }
        }
        // The context holds the node, which must outlive the program.
        std::future::pending().await
    }
}

async fn run_task(cx: &Context, control: &Control, program: SendWrapper<LocalFuture>) {
    match paced(&*cx.runtime(), program).await {
        Ok(()) => cx.record_return(),
        Err(error) if control.has_met_disk_error() => {
            return control.exit(&format!("ends after an error of its disk: {error}"), Some(RESTART_DELAY));
        }
        Err(error) => cx.fail(error),
    }
    if cx.is_empty() {
        cx.node();
    }
}

/// Watches one life of a process, as a service manager does.
struct Service {
    cx: Context,
    host: Arc<Host>,
    control: Control,
    is_restarted: bool,
}

impl Service {
    fn exited(&self, exit: &Exit) {
        if exit.suggests_wrong_usage() {
            hints::add(ARGUMENTS.to_owned());
        }
        if let Err(hint) = self.accept(exit) {
            return self.cx.fail(format!("{exit}\nhint: {hint}"));
        }
        if exit.is_success() && self.cx.restarts() == 0 && self.host.age().is_zero() {
            self.host.profile.has_exited_at_once.store(true, Ordering::Relaxed);
        }
        let is_excused = !exit.is_success() && self.control.has_met_disk_error();
        self.cx.progress().record_exit(self.cx.name(), exit, is_excused);
        self.control.exit(&exit.summary(), (self.is_restarted || is_excused).then_some(RESTART_DELAY));
    }

    /// Returns a hint for the user if this exit fails the run.
    fn accept(&self, exit: &Exit) -> Result<(), &'static str> {
        let is_shutting_down = self.host.is_shutting_down.load(Ordering::Relaxed);
        if exit.is_success() || (is_shutting_down && exit.reports_sigterm()) || self.control.has_met_disk_error() {
            return Ok(());
        }
        // No program can save its state on a full disk.
        if is_shutting_down && !self.host.has_met_disk_fault.load(Ordering::Relaxed) {
            return Err(
                "it failed after SIGTERM. If that is expected, let the closure of `Test::process` return `Ok` for it.",
            );
        }
        if self.control.is_searched() && self.cx.progress().failures_in_a_row(self.cx.name()) >= MAX_FAILED_STARTS {
            return Err("it has failed in each start since the fault, so it does not recover.");
        }
        if !self.is_restarted {
            return Err("if the program is meant to exit and start again, use `Test::restart_on_exit`.");
        }
        Ok(())
    }
}
