//! `septa listen --peer` as a person or a script uses it: real processes that are killed and come back.
#![cfg(unix)]

use std::{
    io::{BufRead, BufReader, Lines},
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
};

use serde_json::Value;

use crate::support::{ClosedPort, Folder, signal};

/// More than enough for anything that a test waits for, in seconds: a process that hangs ends with an error.
const DEADLINE: &str = "60";

/// A running `septa listen`, which does not outlive its test.
struct Listen {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Listen {
    fn start(args: &[&str]) -> Self {
        let mut child = Command::new(env!("CARGO_BIN_EXE_septa"))
            .args(["listen", "--timeout", DEADLINE])
            .args(args)
            .stdout(Stdio::piped())
            .spawn()
            .expect("the binary runs");
        let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        Self { child, lines }
    }

    fn line(&mut self) -> String {
        self.lines.next().expect("the listener ended too early").expect("output is text")
    }

    /// What follows the next line that starts so.
    fn after(&mut self, start: &str) -> String {
        loop {
            if let Some(rest) = self.line().strip_prefix(start) {
                return rest.to_owned();
            }
        }
    }

    /// The next change of a state.
    fn state(&mut self) -> Value {
        loop {
            let line = self.line();
            if line.starts_with('{') {
                let event: Value = serde_json::from_str(&line).expect("one JSON object per line");
                if event["event"] == "state" {
                    return event;
                }
            }
        }
    }

    /// The states up to the first one that is `wanted`, which comes last.
    fn states_until(&mut self, wanted: &str) -> Vec<Value> {
        let mut states = vec![self.state()];
        while states.last().is_none_or(|state| state["state"] != wanted) {
            states.push(self.state());
        }
        states
    }

    /// Sends SIGKILL and waits until the process is gone.
    fn kill(mut self) {
        self.child.kill().expect("the process is ours");
        self.child.wait().expect("the process is ours");
    }

    /// Sends SIGTERM and waits until the process has ended well.
    fn terminate(mut self) {
        signal(self.child.id(), "TERM");
        assert!(self.child.wait().expect("the process is ours").success());
    }
}

impl Drop for Listen {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A listener with a peer that keeps it and has talked to it.
struct Kept {
    folder: Folder,
    identity: String,
    listener: Listen,
    dialer: Listen,
    address: String,
}

impl Kept {
    fn new(name: &str) -> Self {
        let folder = Folder::new(name);
        let identity = folder.identity("listener.key");
        let mut listener = Listen::start(&["--identity", &identity]);
        let address = listener.after("LISTENING ");
        let mut dialer = Listen::start(&["--peer", &address]);
        // It says nothing of listening: with --peer alone it only dials.
        let first: Value = serde_json::from_str(&dialer.line()).expect("a state is a JSON line");
        assert_eq!((&first["event"], &first["state"]), (&Value::from("state"), &Value::from("connecting")));
        let states = dialer.states_until("established");
        assert_eq!(states.len(), 1, "nothing between connecting and established: {states:?}");
        // The listener has answered, so that its end cannot be taken for a refusal.
        dialer.after("identified ");
        Self { folder, identity, listener, dialer, address }
    }

    /// Where the listener listens, without its peer id.
    fn bare_address(&self) -> String {
        let (bare, _) = self.address.split_once("/p2p/").expect("the address names the peer");
        bare.to_owned()
    }
}

/// The delay that a backoff announces, in milliseconds; checks that it is the one after `failures` earlier failures.
fn delay(backoff: &Value, failures: u32) -> u64 {
    assert_eq!(backoff["state"], "backoff", "{backoff}");
    let delay = backoff["retry_in_ms"].as_u64().expect("a backoff says how long it is");
    // 1 s, doubled each time, and up to a quarter more.
    let most = (1250 << failures) + 1;
    assert!(delay <= most, "{backoff}");
    delay
}

#[test]
fn a_listener_that_was_killed_is_found_again_within_the_backoff() {
    let kept = Kept::new("killed");
    let bare = kept.bare_address();
    let Kept { folder, identity, listener, mut dialer, address } = kept;
    listener.kill();
    let lost = dialer.state();
    delay(&lost, 0);

    let mut listener = Listen::start(&["--identity", &identity, "--listen", &bare]);
    assert_eq!(listener.after("LISTENING "), address);
    // An attempt that came before the listener was back is told, with its cause, and the next delay is longer.
    let states = dialer.states_until("established");
    let (mut failures, mut connecting) = (0, 0);
    for state in &states {
        assert!(address.ends_with(state["peer"].as_str().expect("a peer id")));
        match state["state"].as_str().expect("a name") {
            "backoff" => {
                failures += 1;
                delay(state, failures);
                assert_eq!(state["failed"][0]["error"], "the other end refused");
                assert_eq!(state["failed"][0]["address"], bare.as_str());
            }
            "connecting" => connecting += 1,
            name => assert_eq!(name, "established"),
        }
    }
    assert_eq!(connecting, failures + 1, "one attempt after each delay: {states:?}");
    assert!(listener.after("connected ").starts_with("12D3KooW"));
    dialer.terminate();
    drop(folder);
}

#[test]
fn somebody_else_on_the_port_of_a_kept_peer_is_refused() {
    let kept = Kept::new("impostor");
    let bare = kept.bare_address();
    let Kept { folder, listener, mut dialer, address, .. } = kept;
    let other = folder.identity("other.key");
    listener.kill();
    delay(&dialer.state(), 0);
    let mut impostor = Listen::start(&["--identity", &other, "--listen", &bare]);
    let found = impostor.after("LISTENING ");

    let (_, expected) = address.split_once("/p2p/").expect("the address names the peer");
    let (_, found) = found.split_once("/p2p/").expect("the address names the peer");
    let cause = format!("expected peer {expected}, found {found}");
    let mut refused = 0;
    while refused < 2 {
        let state = dialer.state();
        assert_ne!(state["state"], "established", "an impostor was taken for the peer");
        assert_eq!(state["peer"], expected);
        let causes = state["failed"].as_array().cloned().unwrap_or_default();
        let is_wrong_peer = |failed: &Value| failed["error"].as_str().is_some_and(|error| error.contains(&cause));
        refused += causes.iter().filter(|failed| is_wrong_peer(failed)).count();
    }
}

#[test]
fn a_book_keeps_peers_between_runs() {
    let folder = Folder::new("book");
    let book = folder.file("book.json");
    let mut listener = Listen::start(&[]);
    let address = listener.after("LISTENING ");
    let mut dialer = Listen::start(&["--book", &book, "--peer", &address, "--json"]);
    dialer.states_until("established");
    dialer.terminate();

    let mut dialer = Listen::start(&["--book", &book]);
    let states = dialer.states_until("established");
    assert!(address.ends_with(states[0]["peer"].as_str().expect("a peer id")));
    // The first dial starts with the node, and its events are printed all the same.
    assert_eq!(Vec::from_iter(states.iter().map(|state| &state["state"])), ["connecting", "established"]);
    dialer.after("identified ");
    dialer.terminate();

    // What cannot be read is not lost, and the node says so.
    std::fs::write(&book, "{\"version\": 1,").expect("the folder can be written");
    let mut begun_anew = Listen::start(&["--book", &book]);
    let said = begun_anew.after("the book could not be read ");
    assert!(said.contains(&book), "{said}");
    begun_anew.after("LISTENING ");
}

#[test]
fn a_damaged_line_of_a_book_is_named_and_costs_no_other_peer() {
    let folder = Folder::new("damaged");
    let book = folder.file("book");
    let mut listener = Listen::start(&[]);
    let address = listener.after("LISTENING ");
    let mut dialer = Listen::start(&["--book", &book, "--peer", &address]);
    dialer.states_until("established");
    dialer.terminate();

    let text = std::fs::read_to_string(&book).expect("a book");
    let (version, rest) = text.split_once('\n').expect("lines");
    std::fs::write(&book, format!("{version}\n{{\"peer\": 12D3KooW}}\n{rest}")).expect("the folder can be written");
    let mut dialer = Listen::start(&["--book", &book]);
    let said = dialer.after("a part of the book could not be read ");
    assert!(said.contains("line 2"), "{said}");
    dialer.states_until("established");
}

#[test]
fn a_book_that_cannot_be_stored_is_reported_and_fails_the_program() {
    let (folder, closed) = (Folder::new("gone"), ClosedPort::reserve());
    let peer = format!("{}/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5", closed.address);
    let inner = folder.file("inner");
    std::fs::create_dir(&inner).expect("a folder");
    let mut child = Command::new(env!("CARGO_BIN_EXE_septa"))
        .args(["listen", "--timeout", DEADLINE, "--peer", &peer])
        .args(["--book", &format!("{inner}/book")])
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary runs");
    let mut errors = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    // The lock is made when the book is opened.
    while !Path::new(&format!("{inner}/book.lock")).exists() {
        std::thread::yield_now();
    }
    std::fs::remove_dir_all(&inner).expect("the folder is ours");
    let failing = errors.next().expect("it is told").expect("text");
    assert!(failing.contains("does not work") && failing.contains("No such file or directory"), "{failing}");
    signal(child.id(), "TERM");
    assert_eq!(child.wait().expect("the process is ours").code(), Some(1));
}
