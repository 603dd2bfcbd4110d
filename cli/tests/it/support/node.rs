//! A running `septa node`.

use std::{
    env,
    fmt::Debug,
    fs::{self, File},
    process::{Command, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;

use super::{DEADLINE, Folder, Reader, Running, command, json_lines, septa, stderr, stdout};

/// Repeats `attempt` until it succeeds. Fails with its last error after [`DEADLINE`].
#[track_caller]
pub(crate) fn eventually<T, E: Debug>(what: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let start = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(start.elapsed() < DEADLINE, "timed out waiting for {what}: {error:?}"),
        }
        thread::sleep((start.elapsed() / 4).clamp(Duration::from_millis(10), Duration::from_millis(250)));
    }
}

/// Runs a command that should end, such as a node that refuses to start. Otherwise it is killed after [`DEADLINE`].
pub(crate) fn refused(command: &mut Command) -> Output {
    let ((out, stdout), (err, stderr)) = (Reader::new(), Reader::new());
    let status = Running::start(command.stdout(stdout).stderr(stderr)).wait();
    // The command holds the pipes open.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    Output { status, stdout: out.rest().into(), stderr: err.rest().into() }
}

impl Folder {
    /// Creates a folder whose path is short enough for sockets, wherever the checkout is.
    pub(crate) fn for_sockets(name: &str) -> Self {
        Self::inside(&env::temp_dir(), &format!("septa-{name}"))
    }

    /// Creates a cluster key and returns its path.
    pub(crate) fn key(&self, name: &str) -> String {
        let file = self.file(name);
        assert!(septa(&["key", "new", "--out", &file]).status.success());
        file
    }
}

/// A `septa node` with a socket. Its output goes to a file, which a failing test prints.
pub(crate) struct Node {
    pub(crate) process: Running,
    pub(crate) socket: String,
    pub(crate) address: String,
    log: String,
}

impl Node {
    /// Starts a node with the socket `NAME.sock`, and waits until it listens.
    pub(crate) fn start(folder: &Folder, name: &str, args: &[&str]) -> Self {
        Self::spawn(folder, name, command(&["node", "--socket", &folder.file(&format!("{name}.sock"))]).args(args))
    }

    /// Works like [`start`](Self::start), with a command that sets the socket itself.
    pub(crate) fn spawn(folder: &Folder, name: &str, command: &mut Command) -> Self {
        let [socket, log] = ["sock", "log"].map(|ending| folder.file(&format!("{name}.{ending}")));
        let file = File::create(&log).expect("a log file");
        let process = Running::start(command.stdout(file.try_clone().expect("a log file")).stderr(file));
        let mut node = Self { process, socket, address: String::new(), log };
        node.address = node.after("LISTENING ");
        node
    }

    pub(crate) fn peer(&self) -> &str {
        self.address.split_once("/p2p/").expect("the address names the peer").1
    }

    /// Returns all that the node has printed so far, on both outputs.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Waits until the node has printed `text`, and returns the rest of that line.
    #[track_caller]
    pub(crate) fn after(&self, text: &str) -> String {
        let find = || Some(self.log().split_once(text)?.1.split_once('\n')?.0.to_owned());
        eventually(text, || find().ok_or(&self.log))
    }

    /// Runs a command against this node.
    pub(crate) fn run(&self, args: &[&str]) -> Output {
        septa(&[args, &["--socket", &self.socket]].concat())
    }

    /// Repeats a command with `--json` until it succeeds, and returns its object.
    #[track_caller]
    pub(crate) fn ask(&self, args: &[&str]) -> Value {
        eventually(&args.join(" "), || {
            let output = self.run(&[args, &["--json"]].concat());
            if output.status.success() { Ok(json_lines(&stdout(&output)).remove(0)) } else { Err(stderr(&output)) }
        })
    }

    /// Sends SIGSTOP, and waits until every thread has stopped.
    #[cfg(target_os = "linux")]
    pub(crate) fn pause(&self) {
        self.process.signal("STOP");
        eventually("the pause", || {
            let threads = fs::read_dir(format!("/proc/{}/task", self.process.0.id())).expect("the process is ours");
            let mut stats = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("stat")).ok());
            stats.find(|stat| !stat.contains(") T ")).map_or(Ok(()), Err)
        });
    }

    /// Sends SIGTERM, and waits for a graceful end.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.process.signal("TERM");
        assert_eq!(self.process.wait().code(), Some(0), "{}", self.log);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("--- {}\n{}", self.log, self.log());
        }
    }
}
