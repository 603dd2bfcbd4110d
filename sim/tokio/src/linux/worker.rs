//! The process from which all runs of a scenario are forked, so that they begin in the same state.

use std::{
    io::{self, Read, Write},
    net::Shutdown,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
    process::Child,
    sync::Mutex,
    time::Duration,
};

use rustix::process::{Pid, WaitOptions, waitpid};
use septa_sim_engine::Scenario;

use super::{
    debugger, hashers,
    origin::{Assignment, Origin},
    statics, supervisor,
    wire::{self, Death, Files, Ready, Request},
};
use crate::logs::warn;

/// How long a worker can take to reach its scenario. It could wait for a lock that its own test holds.
const START_TIMEOUT: Duration = Duration::from_secs(300);

const HOW_IT_STARTS: &str = "\
To give each run a process, the simulator starts this program again and repeats the test function up to here. So create \
the test on the thread of its `#[test]` function or of `main`, and let the code before it do the same each time.";

const RANDOM_START: &str = "\
the code before this test draws random numbers. The runs see other ones than the test function, and a seed may not \
replay. Draw them within a host";

/// The test's handle of a worker.
pub(super) struct Worker {
    process: Child,
    socket: UnixStream,
}

impl Worker {
    pub(super) fn start(origin: &Origin, name: &str) -> io::Result<Self> {
        let mut assignment = origin.assignment();
        let started = Self::start_with(origin, name, &assignment);
        if started.is_ok() || assignment.earlier_results.is_empty() {
            return started;
        }
        // The test may need more of an earlier check than its result, such as the files that it has saved.
        assignment.earlier_results.clear();
        Self::start_with(origin, name, &assignment)
    }

    fn start_with(origin: &Origin, name: &str, assignment: &Assignment) -> io::Result<Self> {
        let Some(mut command) = origin.command() else {
            return Err(io::Error::other(format!("it was created on a thread without a name. {HOW_IT_STARTS}")));
        };
        let (socket, far_end) = UnixStream::pair()?;
        socket.set_read_timeout(Some(START_TIMEOUT))?;
        let file = wire::file_in_memory()?;
        wire::write(&file, assignment)?;
        wire::send_descriptors(&socket, &[file.as_fd()])?;

        let printed = wire::file_in_memory()?;
        command.stdin(OwnedFd::from(far_end)).stdout(printed.try_clone()?).stderr(printed.try_clone()?);
        // The lines of a logger go into a web page.
        command.env("NO_COLOR", "1").env_remove(debugger::VARIABLE);
        // Some hashers take their seed from addresses.
        septa_sim_libc::disable_address_randomization(&mut command);
        let mut worker = Self { process: command.spawn()?, socket };
        // It holds the far end, which must close if the worker dies.
        drop(command);

        if let Ok(ready) = wire::read::<Ready>(&worker.socket)
            && ready.name == name
        {
            if ready.has_drawn_randomness {
                warn(name, RANDOM_START);
            }
            return Ok(worker);
        }
        let _ = worker.process.kill();
        let printed = wire::text_of(&printed)?;
        Err(io::Error::other(format!("a second process did not reach it. {HOW_IT_STARTS} It printed:\n{printed}")))
    }

    /// Waits for one run. Several threads can call this at once.
    pub(super) fn run(&self, request: &Request) -> io::Result<(Files, Option<Death>)> {
        let (socket, far_end) = UnixStream::pair()?;
        let answer = wire::file_in_memory()?;
        let printed = wire::file_in_memory()?;
        let export = wire::file_in_memory()?;
        wire::send_descriptors(&self.socket, &[far_end.as_fd(), answer.as_fd(), printed.as_fd(), export.as_fd()])?;
        drop(far_end);

        wire::write(&socket, request)?;
        socket.shutdown(Shutdown::Write)?;
        if let Some(command) = &request.debugger {
            let mut pid = [0; 4];
            (&socket).read_exact(&mut pid)?;
            debugger::attach(command, i32::from_ne_bytes(pid))?;
        }
        let report: Result<Option<Death>, String> = wire::read(&socket)
            .map_err(|_| io::Error::other("the system has refused or killed a process that the run needs"))?;
        Ok((Files { answer, printed, export }, report.map_err(io::Error::other)?))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.socket.shutdown(Shutdown::Both);
        let _ = self.process.wait();
    }
}

/// Forks the runs that the test asks for, and then ends this process.
pub(super) fn serve(scenario: &dyn Scenario) -> ! {
    // All threads of a campaign arrive here.
    static SERVING: Mutex<()> = Mutex::new(());
    let _only_one = SERVING.lock();

    hashers::seed().expect("the system allows another thread");
    statics::prepare();
    let socket = announce(scenario.name()).expect("the test waits for its worker");
    let mut supervisors = Vec::new();
    while let Some([report, answer, printed, export]) = wire::receive_descriptors(&socket) {
        let files = Files { answer: answer.into(), printed: printed.into(), export: export.into() };
        // After a failure, the test finds its socket closed.
        let forked = septa_sim_libc::fork(|| supervisor::main(scenario, &report.into(), &files));
        supervisors.extend(forked.ok().and_then(Pid::from_raw));
        supervisors.retain(|pid| matches!(waitpid(Some(*pid), WaitOptions::NOHANG), Ok(None)));
    }
    // Only then does their CPU time count for the test, as `time` shows it.
    for pid in supervisors {
        let _ = waitpid(Some(pid), WaitOptions::empty());
    }
    septa_sim_libc::exit(0)
}

fn announce(name: &str) -> io::Result<UnixStream> {
    // Each run would inherit an unfinished line.
    io::stdout().flush()?;
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let ready = Ready { name: name.to_owned(), has_drawn_randomness: septa_sim_libc::has_drawn_randomness() };
    wire::write(&socket, &ready)?;
    socket.shutdown(Shutdown::Write)?;
    Ok(socket)
}
