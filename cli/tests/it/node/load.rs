//! Clients that read and write while a test changes the members.
//!
//! The clients ask the sockets in turn, and take the next after an error. They never repeat a write that has succeeded,
//! so a lost key stays lost.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use serde_json::{Value, json};

use super::{
    client::send,
    fleet::{Fleet, query, wait_for_copies, wait_for_members},
};
use crate::support::node::{Node, eventually};

/// Keys written before the first fault. Among ten nodes, each of the 45 pairs of owners holds about ten.
const OLD_KEYS: usize = 450;
/// Pause between two steps of a client.
const PACE: Duration = Duration::from_millis(25);

pub(super) type Nodes = BTreeMap<usize, Node>;

/// The writes that have succeeded.
#[derive(Default)]
struct Written {
    cache: BTreeMap<String, String>,
    state: BTreeMap<String, String>,
}

pub(super) struct Clients<'a> {
    fleet: &'a Fleet,
    /// Holding the lock pauses the writer, and not the reader.
    written: Mutex<Written>,
    /// The slot that is about to be killed. Writes to the state avoid it, because they return before they are sent.
    doomed: Mutex<Option<usize>>,
    requests: AtomicUsize,
    steps: AtomicUsize,
    wrong_responses: AtomicUsize,
}

/// Writes the old keys, and then runs `scenario` beside a writer and a reader.
pub(super) fn under_load(fleet: &Fleet, scenario: impl FnOnce(&Clients)) {
    let (written, doomed, requests, steps, wrong_responses) = Default::default();
    let clients = &Clients { fleet, written, doomed, requests, steps, wrong_responses };
    (0..OLD_KEYS).for_each(|key| clients.add(&mut clients.written.lock().unwrap(), &format!("old-{key}")));

    thread::scope(|scope| {
        // The clients stop when these are dropped, also by a panic.
        let _running = [Clients::write, Clients::read].map(|act| {
            let (running, stop) = mpsc::channel::<()>();
            let steps = (0..).take_while(move |_| stop.recv_timeout(PACE) == Err(RecvTimeoutError::Timeout));
            scope.spawn(move || steps.for_each(|step| act(clients, step)));
            running
        });
        scenario(clients);
    });
    let keys = clients.written.lock().unwrap().cache.len();
    println!("{keys} keys, {:?} requests, {:?} misses or old values", clients.requests, clients.wrong_responses);
}

impl Clients<'_> {
    /// Retries a request until its response has the `expected` value.
    fn request(&self, request: Value, expected: Option<&str>) {
        let (line, mut timeout) = (request.to_string(), Duration::ZERO);
        let is_to_state = matches!(request["command"].as_str(), Some("state-set" | "state-del"));
        eventually(&line, || {
            timeout += Duration::from_millis(400);
            let mut outcome = Err(String::new());
            // One slot is always empty, which is not worth a pause.
            for _ in 0..2 {
                outcome = outcome.or_else(|_| {
                    let slot = self.requests.fetch_add(1, Relaxed) % self.fleet.slots();
                    if is_to_state && *self.doomed.lock().unwrap() == Some(slot) {
                        return Err("the node is about to be killed".to_owned());
                    }
                    send(&self.fleet.socket(slot), &line, timeout).map_err(|error| error.to_string())
                });
            }
            let response = outcome?;
            if response["value"].as_str() == expected {
                return Ok(());
            }
            self.wrong_responses.fetch_add(1, Relaxed);
            Err(response.to_string())
        });
    }

    fn get(&self, key: &str, expected: &str) {
        self.request(json!({ "command": "cache-get", "cache": "c", "key": key }), Some(expected));
    }

    fn put(&self, written: &mut Written, key: &str, value: &str) {
        let ttl = Duration::from_secs(3600);
        self.request(json!({ "command": "cache-put", "cache": "c", "key": key, "value": value, "ttl": ttl }), None);
        written.cache.insert(key.to_owned(), value.to_owned());
        self.get(key, value);
    }

    /// Adds a key to the cache and to the state, with itself as the value.
    fn add(&self, written: &mut Written, key: &str) {
        self.put(written, key, key);
        self.request(json!({ "command": "state-set", "key": key, "value": key }), None);
        written.state.insert(key.to_owned(), key.to_owned());
    }

    /// Adds a key. Now and then, overwrites an odd old key in the cache and deletes it from the state.
    fn write(&self, step: usize) {
        let mut written = self.written.lock().unwrap();
        self.add(&mut written, &format!("new-{step}"));
        if step % 4 == 2 {
            let key = format!("old-{}", step / 2 % OLD_KEYS);
            self.put(&mut written, &key, "changed");
            self.request(json!({ "command": "state-del", "key": key }), None);
            written.state.remove(&key);
        }
        self.steps.fetch_add(1, Relaxed);
    }

    /// Reads an even old key.
    fn read(&self, step: usize) {
        let key = format!("old-{}", step * 2 % OLD_KEYS);
        self.get(&key, &key);
    }

    /// Waits for further writes, so that no phase passes without any.
    pub(super) fn wait_for_writes(&self) {
        let goal = self.steps.load(Relaxed) + 5;
        eventually("writes", || (self.steps.load(Relaxed) >= goal).then_some(()).ok_or("the writer is stuck"));
    }

    /// Checks that every node has the whole state, and that every cached key has its value and a copy for each owner.
    #[track_caller]
    pub(super) fn check(&self, nodes: &Nodes, owners: usize) {
        self.wait_for_writes();
        wait_for_members(nodes.values());
        let written = self.written.lock().unwrap();
        let state: Value = written.state.iter().map(|(key, value)| json!({ "key": key, "value": value })).collect();
        for node in nodes.values() {
            let entries = || query(node, json!({ "command": "state-list", "prefix": "" }))["entries"].take();
            eventually("the whole state", || (entries() == state).then_some(()).ok_or(&node.socket));
        }
        written.cache.iter().for_each(|(key, value)| self.get(key, value));
        wait_for_copies(nodes.values(), owners * written.cache.len());
    }

    /// Kills a node while both clients run, once the cluster has recovered from the previous fault.
    #[track_caller]
    pub(super) fn kill(&self, nodes: &mut Nodes, slot: usize) {
        *self.doomed.lock().unwrap() = Some(slot);
        self.check(nodes, 2);
        self.wait_for_writes();
        nodes.remove(&slot);
        *self.doomed.lock().unwrap() = None;
    }
}
