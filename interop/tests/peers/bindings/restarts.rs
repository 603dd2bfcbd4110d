//! A server's process restarts under steady calls, between Rust and Python. No call fails, and none is handled twice.

use std::{pin::pin, process::Stdio, time::Duration};

use septa_driver::{Node, requests::RequestOptions};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    task::JoinSet,
    time::timeout,
};

use super::{ANSWER, python};
use crate::cli::program;

/// On a loopback IP that no other test uses, so that the port stays free during a restart.
const LISTEN: [&str; 2] = ["/ip4/127.77.0.1/tcp/0", "/ip4/127.77.0.1/udp/0/quic-v1"];

fn python_jobs() -> Command {
    python("interop/tests/peers/bindings/jobs.py")
}

fn spawn(command: &mut Command) -> Child {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap()
}

struct Server<'a> {
    command: &'a dyn Fn() -> Command,
    folder: TempDir,
    address: String,
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    /// The jobs of all its processes.
    handled: Vec<usize>,
}

impl<'a> Server<'a> {
    async fn start(command: &'a dyn Fn() -> Command, listen: &str, folder: TempDir) -> Self {
        let mut child = spawn(command().arg(listen).arg(folder.path().join("key")));
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let first = timeout(ANSWER, lines.next_line()).await.unwrap().unwrap().unwrap();
        let address = first.strip_prefix("listening on ").unwrap().to_owned();
        Self { command, folder, address, child, lines, handled: Vec::new() }
    }

    /// Restarts twice, each time with a long job running.
    async fn deploy(mut self) -> Self {
        for _ in 0..2 {
            for _ in 0..15 {
                assert!(self.read_job().await);
            }
            self.stop().await;
            let (listen, _) = self.address.split_once("/p2p/").unwrap();
            self = Self { handled: self.handled, ..Self::start(self.command, listen, self.folder).await };
        }
        self
    }

    /// False at the end of the output.
    async fn read_job(&mut self) -> bool {
        let Some(line) = timeout(ANSWER, self.lines.next_line()).await.unwrap().unwrap() else { return false };
        self.handled.push(line.strip_prefix("job ").unwrap().parse().unwrap());
        true
    }

    async fn stop(&mut self) {
        drop(self.child.stdin.take());
        while self.read_job().await {}
        assert!(self.child.wait().await.unwrap().success());
    }

    async fn check_each_was_handled_once(mut self, count: usize) {
        self.stop().await;
        self.handled.sort_unstable();
        assert_eq!(self.handled, Vec::from_iter(0..count));
    }
}

#[tokio::test]
async fn python_calls_a_rust_server() {
    let path = program("SEPTA_JOB_SERVER", &["-p", "septa-tests", "--example", "job_server"]).await;
    let rust_server = || Command::new(&path);
    for listen in LISTEN {
        let server = Server::start(&rust_server, listen, TempDir::new().unwrap()).await;
        let mut client = spawn(python_jobs().arg(&server.address));
        let server = server.deploy().await;

        drop(client.stdin.take());
        let output = timeout(ANSWER, client.wait_with_output()).await.unwrap().unwrap();
        assert!(output.status.success(), "{output:?}");
        server.check_each_was_handled_once(String::from_utf8_lossy(&output.stdout).trim().parse().unwrap()).await;
    }
}

#[tokio::test]
async fn rust_calls_a_python_server() {
    for listen in LISTEN {
        let server = Server::start(&python_jobs, listen, TempDir::new().unwrap()).await;
        let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
        let jobs = node.requests("jobs", RequestOptions::default()).unwrap();
        let peer = node.keep(&server.address).unwrap();

        let mut calls = JoinSet::new();
        let mut deployment = pin!(server.deploy());
        let server = loop {
            let jobs = jobs.clone();
            let number = calls.len().to_string();
            calls.spawn(async move { assert_eq!(jobs.request(peer, number.as_str(), ANSWER).await.unwrap(), number) });
            if let Ok(server) = timeout(Duration::from_millis(20), &mut deployment).await {
                break server;
            }
        };
        server.check_each_was_handled_once(calls.join_all().await.len()).await;
    }
}
