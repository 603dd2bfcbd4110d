//! The helper that all applications share: a node that is connected to the others, JSON messages, and safe files.

use std::{
    io::{self, ErrorKind},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::future::join_all;
use septa_core::{Instant, SeedStream};
use septa_driver::{
    Disk,
    prelude::{Channel, Identity, Intent, Multiaddr, Node, PeerId, Received, Request, Requests, Runtime},
};
use septa_sim::{Boot, Referee, Simulation};
use serde::{Serialize, de::DeserializeOwned};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// How long a request waits for its response.
const REQUEST_TIMEOUT: Duration = SECOND;

/// The addresses of all hosts, and their link to the scenario.
pub(crate) struct Shared {
    pub(crate) has_users: AtomicBool,
    pub(crate) progress: AtomicU32,
    members: Vec<(PeerId, Multiaddr)>,
    referee: Referee,
    promise: &'static str,
}

impl Shared {
    pub(crate) fn new(simulation: &Simulation, hosts: u32, promise: &'static str) -> Self {
        let member = |number: u32| {
            (identity(number).peer_id(), Multiaddr::from_socket_addr((simulation.ip(number), 4001).into()))
        };
        let members = (1..=hosts).map(member).collect();
        Self { has_users: true.into(), progress: 0.into(), members, referee: simulation.referee(), promise }
    }
}

/// One life of a host, from its start to its crash.
pub(crate) struct Host {
    /// Hosts are numbered from 1.
    pub(crate) number: u32,
    pub(crate) restarts: u32,
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) disk: Disk,
    channel: Channel,
    requests: Requests,
    rng: Mutex<SeedStream>,
    shared: Arc<Shared>,
}

impl Host {
    /// Starts a node with the default options, which keeps a connection to every other host.
    pub(crate) async fn start(number: u32, boot: Boot, shared: Arc<Shared>) -> Self {
        let Boot { runtime, restarts, .. } = boot;
        let (_, addr) = &shared.members[number as usize - 1];
        let node = Node::builder(identity(number)).build(runtime.clone()).expect("the defaults are valid");
        let channel = node.channel("zoo").expect("it is opened once");
        let requests = node.requests("zoo", Default::default()).expect("it is opened once");
        node.listen(addr).await.expect("the port is free");
        for (peer, addr) in shared.members.iter().filter(|(_, other)| other != addr) {
            node.add_peer(*peer, std::slice::from_ref(addr), Intent::Persistent).expect("it can be dialed");
        }
        let (disk, rng) = (Disk::new(runtime.clone()), Mutex::new(runtime.seed().public_stream()));
        Self { number, restarts, runtime, disk, channel, requests, rng, shared }
    }

    pub(crate) fn others(&self) -> Vec<u32> {
        (1..=self.shared.members.len() as u32).filter(|number| *number != self.number).collect()
    }

    fn peer(&self, number: u32) -> PeerId {
        self.shared.members[number as usize - 1].0
    }

    pub(crate) fn random(&self, below: u64) -> u64 {
        self.rng.lock().unwrap().next_u64() % below
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        self.runtime.sleep(duration).await;
    }

    /// Returns the time on the monotonic clock that is `duration` from now.
    pub(crate) fn after(&self, duration: Duration) -> Instant {
        self.runtime.now().saturating_add(duration)
    }

    /// Returns the time until `deadline`, or zero if it has passed.
    pub(crate) fn until(&self, deadline: Instant) -> Duration {
        deadline.saturating_duration_since(self.runtime.now())
    }

    /// Queues a message on the channel, for each of `hosts`. Delivery is at most once.
    pub(crate) fn send(&self, hosts: &[u32], message: &impl Serialize) {
        let body = encode(message);
        for host in hosts {
            let _ = self.channel.try_send(self.peer(*host), body.clone());
        }
    }

    /// Waits for the next message on the channel. Returns `None` at the deadline.
    pub(crate) async fn receive<M: DeserializeOwned>(&self, deadline: Instant) -> Option<M> {
        loop {
            let received = self.runtime.timeout(self.until(deadline), self.channel.recv()).await.ok()?;
            if let Received::Message { body, .. } = received.expect("the channel stays open") {
                return Some(decode(&body));
            }
        }
    }

    /// Sends a request. Without a response, the other host may or may not have acted on it.
    pub(crate) async fn ask<R: DeserializeOwned>(&self, host: u32, request: &impl Serialize) -> Option<R> {
        let response = self.requests.request(self.peer(host), encode(request), REQUEST_TIMEOUT).await;
        response.ok().map(|body| decode(&body))
    }

    /// Sends a request to all of `hosts` at once. Returns the responses that arrive in time.
    pub(crate) async fn ask_all<R: DeserializeOwned>(&self, hosts: &[u32], request: &impl Serialize) -> Vec<R> {
        join_all(hosts.iter().map(|host| self.ask(*host, request))).await.into_iter().flatten().collect()
    }

    /// Repeats a request until it gets a response.
    pub(crate) async fn insist<R: DeserializeOwned>(&self, host: u32, request: &impl Serialize) -> R {
        loop {
            if let Some(response) = self.ask(host, request).await {
                return response;
            }
            self.sleep(SECOND / 2).await;
        }
    }

    /// Waits for the next request of any host.
    pub(crate) async fn next_request<M: DeserializeOwned>(&self) -> (M, Reply) {
        let request = self.requests.next().await.expect("the node keeps running");
        (decode(request.body()), Reply(request))
    }

    /// Replaces a file atomically, and returns once that survives a crash. Waits while the disk is full.
    pub(crate) async fn save(&self, name: &str, value: &impl Serialize) {
        while self.try_save(name, encode(value)).await.is_err() {
            self.sleep(SECOND).await;
        }
    }

    async fn try_save(&self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        let temporary = format!("{name}.new");
        self.disk.write(&temporary, bytes).await?;
        self.disk.sync(&temporary).await?;
        self.disk.rename(&temporary, name).await?;
        self.disk.sync(".").await
    }

    /// Returns the value that was [saved](Self::save) last, or the default.
    pub(crate) async fn load<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        self.read(name).await.map(|text| decode(text.as_bytes())).unwrap_or_default()
    }

    /// Returns the text of a file, or `None` if there is no such file.
    pub(crate) async fn read(&self, name: &str) -> Option<String> {
        match self.disk.read(name).await {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => Some(String::from_utf8_lossy(&read.expect("the disk can be read")).into_owned()),
        }
    }

    /// False once the faults have ended. A workload that checks it stops then, so that replicas can converge.
    pub(crate) fn has_users(&self) -> bool {
        self.shared.has_users.load(Relaxed)
    }

    /// Tells the scenario that the application has done a step of useful work.
    pub(crate) fn progress(&self) {
        self.shared.progress.fetch_add(1, Relaxed);
    }

    /// Fails the run, because the promise of the application is broken.
    pub(crate) fn blame(&self, why: String) {
        self.shared.referee.blame(self.shared.promise, format!("host {}: {why}", self.number));
    }
}

/// The way back to the sender of a request. Dropping it refuses the request.
pub(crate) struct Reply(Request);

impl Reply {
    pub(crate) fn send(self, response: &impl Serialize) {
        // The sender may have given up.
        let _ = self.0.respond(encode(response));
    }
}

/// The key of a host follows from its number, so that all hosts know each other from the start.
fn identity(number: u32) -> Identity {
    Identity::from_ed25519_seed([number as u8; 32])
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the value has a JSON form")
}

/// All hosts run the same program. An application with untrusted peers must not panic here.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    serde_json::from_slice(bytes).expect("this program encoded it")
}
