//! The description of a test, and its form as a scenario.

use std::{
    env,
    ffi::OsString,
    fmt,
    num::NonZeroU32,
    ops::Range,
    panic::Location,
    path::PathBuf,
    process::Termination,
    sync::Arc,
    thread,
    time::{Duration, SystemTime},
};

use septa_core::{AnyError, multiaddr::Transport};
use septa_driver::NodeBuilder;
use septa_sim_engine::{
    Crypto, Failed, Menu, Run, Scenario, Simulation, check, check_storage_with, plan::FaultKind, sandbox::Sandbox,
};

use super::{
    chaos::Chaos,
    context::{Configure, Context},
    diagnosis,
    member::{self, Member, Members, Program, Role, Supervision},
    review,
};
use crate::{
    exit::report_of,
    isolated::STEP_TIMEOUT,
    platform::{self, Isolation},
    profile::CommandLine,
};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);
/// Some seeds have links that carry a few bytes in each step, so a few megabytes take millions of steps.
const MAX_STEPS: u64 = 20_000_000;
/// The affinity of a thread is one word.
const MAX_CORES: usize = 64;

type Setup = Box<dyn Fn(&Simulation) + Send + Sync>;

/// A test of named hosts and clients, which run ordinary tokio programs in virtual time while faults strike.
///
/// ```
/// # use septa_sim_tokio::Test;
/// Test::new()
///     .host("server", |_cx| async { Ok(()) })
///     .client("client", |cx| async move {
///         let server = cx.address("server");
///         cx.node().connect_to(&server).await?;
///         cx.chaos().await;
///         cx.node().connect_to(&server).await?.ping().await?;
///         Ok(())
///     })
///     .check(0..3);
/// ```
///
/// Each seed is one run, which has these phases:
///
/// 1. The programs start. Dials wait for the first 100 ms, so a server can read its disk, listen and register its
///    protocols in time. The order of the hosts and clients has no effect.
/// 2. The faults begin when the first program calls [`Context::chaos`] or [`Context::chaos_for`].
/// 3. The faults end, and the run passes once all clients have returned `Ok`.
///
/// An error or a panic of any program fails the run. Shrinking regards two errors as the same bug if their texts agree
/// up to the first colon, apart from digits.
///
/// # Processes
///
/// Each run has a process of its own, so the test function does not see what a program does to captured values. Check them
/// in a client. The hosts of one run share its statics.
///
/// To create those processes, the test program starts once more and repeats the test function up to its first run. So create
/// the test on the thread of a `#[test]` function or of `main`, and let the code before it do the same each time.
#[must_use = "a test runs only when `check` is called"]
pub struct Test {
    name: String,
    members: Members,
    chaos: Chaos,
    required_points: &'static [&'static str],
    timeout: Duration,
    transports: &'static [Transport],
    configure: Configure,
    supervision: Supervision,
    real_files: Vec<PathBuf>,
    cores: Option<u8>,
    /// The time since 1970.
    date: Option<Duration>,
    setups: Vec<Setup>,
    step_timeout: Duration,
    isolation: Isolation,
}

impl Test {
    /// Creates a test without hosts, with the name of the `#[test]` function that calls this.
    pub fn new() -> Self {
        Self::named(thread::current().name().unwrap_or_default())
    }

    /// Creates a test with a name for its output and its files, and for `--scenario` of [`main`](septa_sim_engine::main()).
    pub fn named(name: &str) -> Self {
        // A plan holds the name as one word.
        let name = if name.is_empty() { "test".to_owned() } else { name.replace(char::is_whitespace, "-") };
        Self {
            name,
            members: Members::default(),
            chaos: Chaos::default(),
            required_points: &[],
            timeout: DEFAULT_TIMEOUT,
            transports: &[Transport::Tcp],
            configure: Arc::new(|_, builder| builder),
            supervision: Supervision::default(),
            real_files: Vec::new(),
            cores: None,
            date: None,
            setups: Vec::new(),
            step_timeout: STEP_TIMEOUT,
            isolation: Isolation::new(STEP_TIMEOUT),
        }
    }

    /// Adds a host that runs a whole program, such as a `#[tokio::main]` function. It needs 64-bit Linux with glibc.
    ///
    /// `main` gets a thread of its own. Its threads, sockets and files are simulated, and every kind of fault can strike
    /// it, `SIGTERM` too. After a fault it starts again, with the same name, IP address and disk.
    ///
    /// The process ends when `main` returns or a thread calls [`exit`](std::process::exit). Its threads then stop without
    /// destructors, and its sockets close. An exit code other than 0 fails the run, except with
    /// [`restart_on_exit`](Self::restart_on_exit).
    ///
    /// Others reach it only where it listens; see [`Context::address_at`]. The first key file that
    /// `septa::load_or_create_identity` creates for it has the [peer ID](Context::peer_id) that the test knows. Any other
    /// key is new. A test with a process always uses real ciphers.
    ///
    /// Unlike real processes, all hosts share their statics, and a restart does not reset them. Only arguments,
    /// variables, signal handlers, the panic hook and the global logger are separate. So a global pool or event loop, as of rayon or smol, serves only
    /// one start of one host. The test warns if a run changes a static of your workspace.
    ///
    /// # Panics
    /// Panics if the name is in use.
    #[track_caller]
    pub fn process<T>(self, name: &str, main: impl Fn(Context) -> T + Send + Sync + 'static) -> Self
    where
        T: Termination + 'static,
    {
        self.add(Role::Host, name, Program::Main(Arc::new(move |cx| report_of(main(cx)))))
    }

    /// Adds a host, which every kind of fault can strike. The run does not wait for its program.
    ///
    /// The program starts its own node, or uses [`Context::node`]. Its tasks keep running after it has returned `Ok`. If it
    /// has started neither a node nor a task by then, the host gets that node.
    ///
    /// A crash drops all tasks, and the program starts again with the same identity, address and disk. The simulated DNS
    /// resolves the name to the host.
    ///
    /// # Panics
    /// Panics if the name is in use.
    #[track_caller]
    pub fn host<F>(self, name: &str, program: impl Fn(Context) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), AnyError>> + 'static,
    {
        self.add(Role::Host, name, Program::of_future(program))
    }

    /// Adds a client, whose program must return for the run to pass.
    ///
    /// Faults strike its connections. It never crashes or pauses, and its clocks and its disk work, so that it can
    /// remember what it has done and judge the outcome.
    ///
    /// # Panics
    /// Panics if the name is in use.
    #[track_caller]
    pub fn client<F>(self, name: &str, program: impl Fn(Context) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), AnyError>> + 'static,
    {
        self.add(Role::Client, name, Program::of_future(program))
    }

    /// Adds a [client](Self::client) at which no fault is aimed, because it only checks [shared](Context::shared) state.
    ///
    /// # Panics
    /// Panics if the name is in use.
    #[track_caller]
    pub fn observer<F>(self, name: &str, program: impl Fn(Context) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), AnyError>> + 'static,
    {
        self.add(Role::Observer, name, Program::of_future(program))
    }

    #[track_caller]
    fn add(mut self, role: Role, name: &str, program: Program) -> Self {
        let command = CommandLine::default();
        self.members.add(Member { role, name: name.to_owned(), program, command, added_at: Location::caller() });
        self.changed()
    }

    /// Adds arguments to a [process](Self::process), which `std::env::args` returns after the program's name. Default: none.
    ///
    /// # Panics
    /// Panics if no process with this name was added.
    #[track_caller]
    pub fn args(mut self, process: &str, arguments: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.members.command_of(process).arguments.extend(arguments.into_iter().map(Into::into));
        self.changed()
    }

    /// Sets an environment variable of a [process](Self::process). Each start has its own copy of those of the test.
    ///
    /// # Panics
    /// Panics if no process with this name was added.
    #[track_caller]
    pub fn env(mut self, process: &str, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.members.command_of(process).variables.push((name.into(), value.into()));
        self.changed()
    }

    /// Sets the number of cores that each host reports, on Linux. One thread runs at a time anyway. Default: 2.
    ///
    /// # Panics
    /// Panics unless it is from 1 to 64.
    #[track_caller]
    pub fn cores(mut self, count: usize) -> Self {
        assert!((1..=MAX_CORES).contains(&count), "a host can have from 1 to {MAX_CORES} cores, not {count}");
        self.cores = Some(count as u8);
        self.changed()
    }

    /// Sets the date at which each run begins, in whole seconds. Default: the start of 2020.
    ///
    /// Choose one at which your certificates are valid. With `SystemTime::now()`, a seed does not replay.
    #[doc(alias = "calendar")]
    pub fn date(mut self, date: SystemTime) -> Self {
        self.date = Some(date.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
        self.changed()
    }

    /// Starts each [process](Self::process) again one second after it exits, with any code, as a service manager does.
    ///
    /// A shutdown must still succeed. After `SIGTERM`, a code other than 0 or 143 fails the run, unless the process has
    /// found its disk full since it started.
    ///
    /// Default: a process stays down after the code 0, and any other code fails the run.
    #[doc(alias = "systemd")]
    pub fn restart_on_exit(mut self) -> Self {
        self.supervision.restarts_on_exit = true;
        self.changed()
    }

    /// Lets the tokio tasks and the threads of hosts and processes panic. Default: any panic fails the run.
    ///
    /// A panic of a client, or of the program of a [host](Self::host) itself, still fails the run. A process whose `main`
    /// panics exits with the code 101.
    pub fn allow_panics(mut self) -> Self {
        self.supervision.allows_panics = true;
        self.changed()
    }

    /// Copies real files, or folders with their content, to the disk of each [process](Self::process). Default: none.
    ///
    /// A process finds a copy under the given path, whether that is absolute or relative. It can change the copy, but
    /// never the real file. Time zones, the system's certificates and shared libraries can be read without this.
    ///
    /// Each call adds paths. A run fails if one cannot be read, or if they do not fit on the disk.
    pub fn real_files(mut self, paths: impl IntoIterator<Item = impl Into<PathBuf>>) -> Self {
        self.real_files.extend(paths.into_iter().map(Into::into));
        self.changed()
    }

    /// Sets the kinds of faults; `[]` turns them off. Default: those of [`Menu::standard`].
    ///
    /// If the test has a [process](Self::process), the default also has `Kill` and `Terminate`, and for datagrams
    /// `Loss`, `Repeat` and `Reorder`.
    ///
    /// A check of 20 seeds or more fails if a kind that is named here never has an effect. A shorter check warns.
    /// [`FaultKind::paths`] as a whole only warns, since some of its kinds need TCP and others UDP.
    /// `Crash` means the same as `Reboot`, since a host keeps its identity and its disk.
    pub fn faults(mut self, kinds: impl IntoIterator<Item = FaultKind>) -> Self {
        let keeping_disk = |kind| if kind == FaultKind::Crash { FaultKind::Reboot } else { kind };
        self.chaos.kinds = Some(kinds.into_iter().map(keeping_disk).collect());
        self.changed()
    }

    /// Sets how long faults strike. Make it at least three times your longest timeout. Default: 3 minutes.
    pub fn chaos_length(mut self, length: Duration) -> Self {
        self.chaos.length = Some(length);
        self.changed()
    }

    /// Heals only a majority of these hosts when the faults end. Default: all hosts heal.
    ///
    /// The [others](Context::minority) stay down or cut off until a program calls [`Context::heal`]. The clients must
    /// get their work done without them. Name at least three hosts.
    #[doc(alias = "liveness")]
    #[doc(alias = "quorum")]
    pub fn heal_majority_of(mut self, hosts: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.chaos.voters = Some(hosts.into_iter().map(|name| name.as_ref().to_owned()).collect());
        self.changed()
    }

    /// Names the `sometimes!` points that must hold, and the fail points that must fire, in at least one run.
    ///
    /// A check of 20 seeds or more fails if one never does. Other points only get a warning.
    pub fn must_reach(mut self, points: &'static [&'static str]) -> Self {
        self.required_points = points;
        self.changed()
    }

    /// Sets the virtual time that clients can take before the faults, and again after them. Default: 10 minutes.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self.changed()
    }

    /// Sets the real CPU time that a host can use without waiting, before the run fails as hung. Default: 10 s.
    ///
    /// A host that is blocked in a real system call, or stopped by a debugger, gets 30 s more.
    pub fn step_timeout(mut self, timeout: Duration) -> Self {
        self.step_timeout = timeout;
        self.changed()
    }

    /// Sets the transports, of which each seed draws one for all addresses. Default: TCP.
    ///
    /// QUIC needs the feature `quic`. [`Scenario::transports`] describes its faults.
    pub fn listen_on(mut self, transports: &'static [Transport]) -> Self {
        self.transports = transports;
        self.changed()
    }

    /// Changes the settings of each [`Context::node`] before it starts. [`Context::name`] tells whose it is.
    ///
    /// Several calls apply in their order.
    pub fn configure(mut self, change: impl Fn(&Context, NodeBuilder) -> NodeBuilder + Send + Sync + 'static) -> Self {
        let earlier = self.configure;
        self.configure = Arc::new(move |cx, builder| change(cx, earlier(cx, builder)));
        self.changed()
    }

    /// Sets how a failure shows messages that are not text, JSON or CBOR.
    ///
    /// `describe` receives the protocol and the bytes of a message, and returns `None` to keep the default. See
    /// [`Simulation::describe_messages`].
    pub fn describe_messages(self, describe: impl Fn(&str, &[u8]) -> Option<String> + Send + Sync + 'static) -> Self {
        let describe = Arc::new(describe);
        self.setup(move |simulation| {
            let describe = describe.clone();
            simulation.describe_messages(move |protocol, bytes| describe(protocol, bytes));
        })
    }

    /// Calls `setup` in each run before the programs start, for example to raise the step limit or to add DNS records.
    pub fn setup(mut self, setup: impl Fn(&Simulation) + Send + Sync + 'static) -> Self {
        self.setups.push(Box::new(setup));
        self.changed()
    }

    /// Runs the test with each of these seeds, as [`check`](septa_sim_engine::check()) does.
    ///
    /// # Panics
    /// Panics if a seed fails, with the error, the fewest faults that cause it, and a command that replays the run.
    ///
    /// Also panics if the test would prove nothing: it has no client, never starts its faults, or asks for faults that
    /// cannot strike.
    #[track_caller]
    pub fn check(&self, seeds: Range<u64>) {
        if let Err(mistake) = self.validate() {
            panic!("{}: {mistake}", self.name);
        }
        check(seeds, self);
    }

    /// Searches for the bugs of a program that stores data, by stopping and failing its calls on files.
    ///
    /// A run without faults groups the calls of each host by their kind, their file and their calling code. Further runs
    /// then cut the power at each group, rare ones first, with each telling choice of unsynced changes that survive. They
    /// fail each group with `EIO` and `ENOSPC`, and do all this again within the recoveries. No other fault strikes.
    ///
    /// The program must check after each start that it has what it has [confirmed](Context::shared). It may exit with an
    /// error after a failed call, and is then started again. These faults strike from the first start until those of
    /// [`check`](Self::check) would end, so clients must expect them from the beginning.
    ///
    /// `SEPTA_MINUTES` limits the search, `SEPTA_SHARD` splits it, and `SEPTA_SEEDS` repeats it with other orders of
    /// threads. It prints how many groups it has tried, and how many are left.
    ///
    /// # Panics
    /// Panics as `check` does, and if no host uses its disk.
    #[track_caller]
    #[doc(alias("crash_consistency", "ALICE", "EIO"))]
    pub fn check_storage(&self) {
        if let Err(failure) = self.search_storage(|name| env::var(name).ok(), None) {
            panic!("{failure}");
        }
    }

    pub(crate) fn search_storage(
        &self,
        environment: impl Fn(&str) -> Option<String>,
        tell: Option<&dyn Fn(&str)>,
    ) -> Result<(), String> {
        self.validate().map_err(|mistake| format!("{}: {mistake}", self.name))?;
        check_storage_with(self.chaos.length(), self, environment, tell)
    }

    /// A test can be changed after it was played. The processes that have played it know only its old form.
    fn changed(mut self) -> Self {
        self.isolation = Isolation::new(self.step_timeout);
        self
    }

    /// Finds the mistakes that need no run.
    fn validate(&self) -> Result<(), String> {
        crate::rust_libp2p::check_patch()?;
        if self.members.count(Role::Host) == self.members.all().len() {
            return Err("the test has no client, so nothing decides whether a run passes; add a `.client`".to_owned());
        }
        if self.transports.is_empty() {
            return Err("`listen_on` needs a transport".to_owned());
        }
        self.validate_processes()?;
        self.chaos.validate(&self.members)
    }

    fn validate_processes(&self) -> Result<(), String> {
        if self.members.has_process() && !platform::HAS_PROCESSES {
            return Err("`Test::process` needs 64-bit Linux with glibc. Run the test there, or use `.host`".to_owned());
        }
        if self.supervision.restarts_on_exit && !self.members.has_process() {
            return Err("`restart_on_exit` needs a `.process`, since a `.host` never exits".to_owned());
        }
        Ok(())
    }
}

impl Scenario for Test {
    fn name(&self) -> &str {
        &self.name
    }

    fn nodes(&self) -> u32 {
        self.members.targets()
    }

    fn max_nodes(&self) -> u32 {
        self.nodes()
    }

    fn host_names(&self) -> Vec<&str> {
        self.members.all().iter().map(|member| member.name.as_str()).collect()
    }

    fn menu(&self, _nodes: u32) -> Menu {
        self.chaos.menu(&self.members)
    }

    fn varies_menu(&self) -> bool {
        true
    }

    fn voters(&self, _nodes: u32) -> Vec<u32> {
        self.chaos.voters(&self.members)
    }

    fn coverage(&self) -> &'static [&'static str] {
        self.required_points
    }

    fn requires_effect(&self, kind: FaultKind, _menu: &Menu) -> bool {
        self.chaos.requires_effect(kind)
    }

    fn transports(&self) -> &'static [Transport] {
        self.transports
    }

    fn sandbox(&self) -> Option<&dyn Sandbox> {
        Some(&self.isolation)
    }

    fn processes(&self) -> Vec<NonZeroU32> {
        let numbered = (1..).filter_map(NonZeroU32::new).zip(self.members.all());
        numbered.filter(|(_, member)| member.is_process()).map(|(number, _)| number).collect()
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let invalid = |why| Failed::Unmet { wish: "the test is valid".to_owned(), why };
        self.validate().map_err(invalid)?;
        if run.nodes != self.nodes() {
            return Err(invalid(format!("its hosts have names, so their number cannot be changed to {}", run.nodes)));
        }

        if self.members.has_process() {
            platform::check_processes().map_err(invalid)?;
            // A program chooses its own ciphers, whatever a plan asks for, and the nodes of clients must match them.
            run.simulation.set_provider(Crypto::Real.provider());
        }
        if let Some(count) = self.cores {
            platform::set_cores(count);
        }
        if let Some(date) = self.date {
            run.simulation.set_date(date);
        }
        run.simulation.set_max_steps(MAX_STEPS);
        run.simulation.stop_at_standstill();

        let common = member::boot_all(run, self.members.all(), &self.configure, self.supervision, &self.real_files);
        for setup in &self.setups {
            setup(&run.simulation);
        }
        common
            .progress
            .drive(run, self.timeout)
            .map_err(|failed| diagnosis::explain(failed, self.members.all(), &common))?;

        if self.chaos.must_be_played() && !common.progress.chaos_requested.is_set() {
            return Err(Failed::Unmet {
                wish: "the faults are played".to_owned(),
                why: "a client must call `cx.chaos().await`, or the test must have `.faults([])`".to_owned(),
            });
        }
        review::review_pass(&run.simulation, &common);
        Ok(())
    }
}

impl Default for Test {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Test").field("name", &self.name).field("hosts", &self.host_names()).finish_non_exhaustive()
    }
}
