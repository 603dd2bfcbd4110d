//! Serves an application's socket from a thread, because a `Runtime` has no Unix sockets.
#![allow(clippy::disallowed_methods, reason = "the clients are real processes, even if the node's time is simulated")]

use std::{
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    os::{
        fd::AsFd,
        unix::net::{UnixListener, UnixStream},
    },
    path::Path,
    thread,
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, poll},
    io::Errno,
};
use septa_core::log;
use serde::Deserialize;
use serde_json::json;

use super::{
    answer::{Call, Refusal, answer},
    file::{Claim, claim},
};
use crate::Node;

/// Maximum length of a request with its line break, in bytes. Stops an endless line from filling the memory.
const MAX_REQUEST_LEN: u64 = 4096;
/// Time for a client to send its request and read the response. Stops a stuck client from locking out the others.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failure to accept, which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The one request of the program's control socket that an application answers.
#[derive(Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case")]
enum Request {
    Inspect { call: Call },
}

#[derive(Debug)]
pub(super) struct Server {
    _claim: Claim,
    /// Closing this end stops the thread.
    _stop: UnixStream,
}

impl Server {
    pub(super) fn start(node: Node, path: &Path) -> io::Result<Self> {
        let (listener, claim) = claim(path)?;
        let (stop, stopped) = UnixStream::pair()?;
        thread::Builder::new().name("septa-inspect".to_owned()).spawn(move || serve(&node, &listener, &stopped))?;
        Ok(Self { _claim: claim, _stop: stop })
    }
}

fn serve(node: &Node, listener: &UnixListener, stopped: &UnixStream) {
    let mut is_failing = false;
    loop {
        let accepted = when_ready(listener, PollFlags::IN, stopped, None, || listener.accept());
        match &accepted {
            Ok((stream, _)) => {
                // A failure concerns only this client.
                let _ = serve_client(node, Client { stream, stopped, deadline: Instant::now() + CLIENT_TIMEOUT });
            }
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return,
            Err(error) => {
                if !is_failing {
                    log!(WARN, "the inspection socket cannot accept clients; check `ulimit -n`", cause = error);
                }
                thread::sleep(ACCEPT_PAUSE);
            }
        }
        is_failing = accepted.is_err();
    }
}

fn serve_client(node: &Node, mut client: Client<'_>) -> io::Result<()> {
    client.stream.set_nonblocking(true)?;
    let mut line = Vec::new();
    BufReader::new((&mut client).take(MAX_REQUEST_LEN)).read_until(b'\n', &mut line)?;
    // The client gave up while it waited, and has told its user that the command failed.
    if matches!(client.stream.read(&mut [0]), Ok(0)) {
        return Ok(());
    }
    let response = match serde_json::from_slice(&line) {
        Ok(Request::Inspect { call }) if line.ends_with(b"\n") => answer(node, call, None),
        _ => Err(Refusal {
            error: "this is the socket of an application, which answers only inspect, ban and unban".to_owned(),
            hint: "run septa inspect, or use the socket of septa node",
            code: "unsupported",
        }),
    };
    let response = response.unwrap_or_else(
        |Refusal { error, hint, code }| json!({ "ok": false, "error": error, "try": hint, "code": code, "retriable": false }),
    );
    client.write_all(format!("{response}\n").as_bytes())
}

/// A stream that blocks until the deadline at most.
struct Client<'a> {
    stream: &'a UnixStream,
    stopped: &'a UnixStream,
    deadline: Instant,
}

impl Read for Client<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        when_ready(self.stream, PollFlags::IN, self.stopped, Some(self.deadline), || self.stream.read(buffer))
    }
}

impl Write for Client<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        when_ready(self.stream, PollFlags::OUT, self.stopped, Some(self.deadline), || self.stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Runs `attempt` when the socket is ready. Fails with `BrokenPipe` once the server is dropped.
fn when_ready<T>(
    socket: &impl AsFd,
    flags: PollFlags,
    stopped: &UnixStream,
    deadline: Option<Instant>,
    mut attempt: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    loop {
        let left = deadline.map(|deadline| deadline.checked_duration_since(Instant::now()).ok_or(ErrorKind::TimedOut));
        let left = left.transpose()?.and_then(|left| left.try_into().ok());
        let mut sockets = [PollFd::new(stopped, PollFlags::IN), PollFd::new(socket, flags)];
        match poll(&mut sockets, left.as_ref()) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let [stop, _] = sockets;
        if !stop.revents().is_empty() {
            return Err(ErrorKind::BrokenPipe.into());
        }
        match attempt() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            outcome => return outcome,
        }
    }
}
