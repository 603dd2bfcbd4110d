//! A numbered host that exchanges JSON messages with the others, and reports to the judge of its test.

use std::time::Duration;

use futures_util::future::join_all;
use septa::{Channel, Instant, PeerId, Received, Request, RequestOptions, Requests, sim::Context};
use serde::{Serialize, de::DeserializeOwned};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// How long a request waits for its response.
const REQUEST_TIMEOUT: Duration = SECOND;

/// The state that the hosts share with the judge.
#[derive(Default)]
pub(crate) struct Workload {
    pub(crate) has_ended: bool,
    /// The steps of useful work that the application has done.
    pub(crate) steps: u32,
}

/// One life of a host, from its start to its crash.
pub(crate) struct Host {
    pub(crate) cx: Context,
    /// Hosts are numbered from 1.
    pub(crate) number: u32,
    pub(crate) others: Vec<u32>,
    promise: &'static str,
    channel: Channel,
    requests: Requests,
}

impl Host {
    /// Opens the protocols of the zoo, and keeps a connection to every other host.
    pub(crate) fn start(cx: Context, number: u32, hosts: u32, promise: &'static str) -> septa::Result<Self> {
        let channel = cx.node().channel("zoo")?;
        let requests = cx.node().requests("zoo", RequestOptions::default())?;

        let others: Vec<u32> = (1..=hosts).filter(|other| *other != number).collect();
        for other in &others {
            cx.node().keep(cx.address(&name_of(*other)))?;
        }
        Ok(Self { cx, number, others, promise, channel, requests })
    }

    fn peer(&self, number: u32) -> PeerId {
        self.cx.peer_id(&name_of(number))
    }

    /// Returns the time on the monotonic clock that is `duration` from now.
    pub(crate) fn after(&self, duration: Duration) -> Instant {
        self.cx.now().saturating_add(duration)
    }

    /// Returns the time until `deadline`, or zero if it has passed.
    pub(crate) fn until(&self, deadline: Instant) -> Duration {
        deadline.saturating_duration_since(self.cx.now())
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
            let received = self.cx.timeout(self.until(deadline), self.channel.recv()).await.ok()?;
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
        let responses = join_all(hosts.iter().map(|host| self.ask(*host, request))).await;
        responses.into_iter().flatten().collect()
    }

    /// Repeats a request until it gets a response.
    pub(crate) async fn insist<R: DeserializeOwned>(&self, host: u32, request: &impl Serialize) -> R {
        loop {
            if let Some(response) = self.ask(host, request).await {
                return response;
            }
            self.cx.sleep(SECOND / 2).await;
        }
    }

    /// Waits for the next request of any host.
    pub(crate) async fn next_request<M: DeserializeOwned>(&self) -> (M, Reply) {
        let request = self.requests.next().await.expect("the node keeps running");
        (decode(request.body()), Reply(request))
    }

    /// False once the faults have ended. A workload that checks it stops then, so that replicas can converge.
    pub(crate) fn has_users(&self) -> bool {
        self.cx.shared(|workload: &mut Workload| !workload.has_ended)
    }

    /// Tells the judge that the application has done a step of useful work.
    pub(crate) fn progress(&self) {
        self.cx.shared(|workload: &mut Workload| workload.steps += 1);
    }

    /// Fails the run, because the promise of the application is broken.
    pub(crate) fn blame(&self, why: String) {
        self.cx.fail(format!("{}: {why}", self.promise));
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

pub(crate) fn name_of(number: u32) -> String {
    format!("host-{number}")
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the value has a JSON form")
}

/// All hosts run the same program. An application with untrusted peers must not panic here.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    serde_json::from_slice(bytes).expect("this program encoded it")
}
