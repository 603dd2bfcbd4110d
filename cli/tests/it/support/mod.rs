//! Processes of the `septa` program, for tests that use it as a person or a script does.
#![cfg_attr(not(unix), allow(dead_code, reason = "many tests need Unix"))]
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads")]

#[cfg(target_os = "linux")]
pub(crate) mod cable;
pub(crate) mod chat;
#[cfg(unix)]
pub(crate) mod node;
pub(crate) mod relay;
#[cfg(unix)]
pub(crate) mod terminal;

use std::{
    io::{BufRead, BufReader, PipeReader, PipeWriter, Read, Write, pipe},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use serde_json::Value;
use tokio::net::TcpSocket;

/// More than enough for anything that a test waits for. A process that hangs is killed, and its test fails.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// The variable that names the home folder of the user.
pub(crate) const HOME: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_septa");

/// Returns the program of the release, which `.ci/run released-tests` builds.
pub(crate) fn released_program() -> String {
    std::env::var("SEPTA_RELEASED_PROGRAM").expect("SEPTA_RELEASED_PROGRAM names the program of the release")
}

pub(crate) fn command(args: &[&str]) -> Command {
    command_of(PROGRAM, args)
}

/// Works like [`command`], for another program or version. It inherits none of the user's settings and cloud keys.
pub(crate) fn command_of(program: &str, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    // No home folder can be created there, so a test cannot reach the user's by mistake.
    command.args(args).env(HOME, if cfg!(windows) { "NUL" } else { "/dev/null" });
    for (name, _) in std::env::vars_os()
        .filter(|(name, _)| ["SEPTA_", "OTEL_", "AWS_"].iter().any(|start| name.to_string_lossy().starts_with(start)))
    {
        command.env_remove(name);
    }
    command
}

/// Runs the program to its end.
pub(crate) fn septa(args: &[&str]) -> Output {
    command(args).output().expect("the binary runs")
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("output is text")
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("errors are text")
}

pub(crate) fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("each line is one JSON value")).collect()
}

/// Sends a signal, and returns whether the process exists. Small systems have no `kill` but that of their shell.
pub(crate) fn signal(pid: u32, name: &str) -> bool {
    Command::new("sh").args(["-c", &format!("kill -{name} {pid}")]).status().expect("the shell runs").success()
}

/// A process that does not outlive its test.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().expect("the binary runs"))
    }

    /// Sends a signal, such as `TERM`.
    pub(crate) fn signal(&self, name: &str) {
        let is_sent = signal(self.0.id(), name);
        assert!(is_sent, "the process is gone");
    }

    /// Stops the process, and waits until each of its threads has stopped.
    #[cfg(target_os = "linux")]
    pub(crate) fn pause(&self) {
        self.signal("STOP");
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.0.id())).expect("the process is ours");
        for status in threads.flatten().map(|thread| thread.path().join("status")) {
            while std::fs::read_to_string(&status).is_ok_and(|status| !status.contains("State:\tT")) {
                thread::yield_now();
            }
        }
    }

    /// Whether the process has a TCP socket open.
    #[cfg(target_os = "linux")]
    pub(crate) fn has_tcp_socket(&self) -> bool {
        let table = std::fs::read_to_string(format!("/proc/{}/net/tcp", self.0.id())).expect("the process is ours");
        let mut inodes = table.lines().filter_map(|line| line.split_whitespace().nth(9));
        let sockets = self.socket_names();
        inodes.any(|inode| sockets.contains(&format!("socket:[{inode}]")))
    }

    /// The number of sockets that the process has open.
    #[cfg(target_os = "linux")]
    pub(crate) fn sockets(&self) -> usize {
        self.socket_names().len()
    }

    #[cfg(target_os = "linux")]
    fn socket_names(&self) -> Vec<String> {
        let descriptors = std::fs::read_dir(format!("/proc/{}/fd", self.0.id())).expect("the process is ours");
        let targets = descriptors.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
        targets.map(|target| target.to_string_lossy().into_owned()).filter(|name| name.starts_with("socket:")).collect()
    }

    /// The resident memory, in KiB.
    #[cfg(all(target_os = "linux", feature = "ssh"))]
    pub(crate) fn memory(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.0.id())).expect("the process is ours");
        let mut words = status.split_whitespace().skip_while(|word| *word != "RssAnon:");
        words.nth(1).and_then(|kib| kib.parse().ok()).expect("it has memory")
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.0.try_wait().expect("the process is ours").is_none()
    }

    /// Waits until the process ends by itself. One that does not is killed after [`DEADLINE`], and then has no exit code.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        let (ended, is_over) = mpsc::channel::<()>();
        let pid = self.0.id();
        let watchdog = thread::spawn(move || {
            if is_over.recv_timeout(DEADLINE) == Err(mpsc::RecvTimeoutError::Timeout) {
                if cfg!(windows) {
                    let _ = Command::new("taskkill").args(["/F", "/PID", &pid.to_string()]).status();
                } else {
                    signal(pid, "KILL");
                }
            }
        });
        let status = self.0.wait().expect("the process is ours");
        drop(ended);
        watchdog.join().expect("it waits");
        status
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// An output of a process.
pub(crate) struct Reader(BufReader<PipeReader>);

impl Reader {
    pub(crate) fn new() -> (Self, Stdio) {
        let (reader, writer) = pipe().expect("a pipe");
        (Self(BufReader::new(reader)), writer.into())
    }

    /// Also returns another way into the pipe, to [fill](fill) it.
    pub(crate) fn with_writer() -> (Self, Stdio, PipeWriter) {
        let (reader, writer) = pipe().expect("a pipe");
        let end = writer.try_clone().expect("a pipe");
        (Self(BufReader::new(reader)), end.into(), writer)
    }

    pub(crate) fn line(&mut self) -> String {
        let mut line = String::new();
        assert!(self.0.read_line(&mut line).expect("output is text") > 0, "the output has ended");
        line.trim_end().to_owned()
    }

    /// Skips to the next line that begins with `start`, and returns the rest of it.
    pub(crate) fn after(&mut self, start: &str) -> String {
        loop {
            if let Some(rest) = self.line().strip_prefix(start) {
                return rest.to_owned();
            }
        }
    }

    /// Reads to the end.
    pub(crate) fn rest(mut self) -> String {
        let mut rest = String::new();
        self.0.read_to_string(&mut rest).expect("output is text");
        rest
    }
}

/// Keeps a pipe full.
pub(crate) fn fill(mut pipe: PipeWriter) {
    thread::spawn(move || while pipe.write_all(&[b'\n'; 4096]).is_ok() {});
}

/// A running `septa listen`.
pub(crate) struct Listen {
    pub(crate) process: Running,
    pub(crate) lines: Reader,
    pub(crate) address: String,
}

impl Listen {
    pub(crate) fn start(args: &[&str]) -> Self {
        let (mut lines, stdout) = Reader::new();
        let process = Running::start(command(&["listen"]).args(args).stdout(stdout));
        let address = lines.after("LISTENING ");
        Self { process, lines, address }
    }

    /// The address without the peer id, and the peer id.
    pub(crate) fn parts(&self) -> (&str, &str) {
        self.address.split_once("/p2p/").expect("the address names the peer")
    }
}

/// A loopback port that accepts no connections. It stays bound, so that no other program can listen on it.
pub(crate) struct ClosedPort {
    pub(crate) number: u16,
    pub(crate) address: String,
    _socket: TcpSocket,
}

impl ClosedPort {
    pub(crate) fn reserve() -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        let number = socket.local_addr().expect("it is bound").port();
        Self { number, address: format!("/ip4/127.0.0.1/tcp/{number}"), _socket: socket }
    }
}

/// A folder of its own for each test, removed afterwards.
pub(crate) struct Folder(PathBuf);

impl Folder {
    pub(crate) fn new(name: &str) -> Self {
        Self::inside(Path::new(env!("CARGO_TARGET_TMPDIR")), name)
    }

    fn inside(parent: &Path, name: &str) -> Self {
        let folder = parent.join(format!("{name}-{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder for the test");
        Self(folder)
    }

    pub(crate) fn file(&self, name: &str) -> String {
        self.0.join(name).to_str().expect("a plain path").to_owned()
    }

    /// Creates an identity file and returns its path.
    pub(crate) fn identity(&self, name: &str) -> String {
        let file = self.file(name);
        assert!(septa(&["id", "new", "--out", &file]).status.success());
        file
    }

    /// Makes a named pipe.
    pub(crate) fn fifo(&self, name: &str) -> String {
        let file = self.file(name);
        assert!(Command::new("mkfifo").arg(&file).status().expect("mkfifo runs").success());
        file
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
