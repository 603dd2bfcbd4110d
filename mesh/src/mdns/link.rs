//! When to ask and to answer on one network, and whether multicast works there.

use alloc::{string::String, vec::Vec};
use core::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use septa_core::{Instant, PeerId, SeedStream, multiaddr::Transport};

use super::{
    config::TTL,
    interface::Network,
    packet::{self, Contents},
    service::Service,
};

/// Minimum time between two queries or two answers. Stops a flood of queries from being amplified.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time between two queries. An address outlives two lost answers.
const MAX_INTERVAL: Duration = Duration::from_secs(30);
/// Time after which a failed socket is tried again.
const RETRY: Duration = Duration::from_secs(2);
/// Number of consecutive queries without any received packet at which multicast counts as blocked.
const MAX_UNHEARD: u8 = 4;

/// Why multicast works on no network.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// No interface has a usable address.
    #[error("no network has multicast (loopback and tunnels have none); {}", self.advice())]
    NoInterface,
    /// A socket could not be opened or used.
    #[error("multicast fails on {ip}: {cause}; {}", self.advice())]
    Socket {
        /// The address of the interface.
        ip: IpAddr,
        /// The error of the system.
        cause: String,
    },
    /// Not even the node's own packets come back.
    #[error("no multicast arrives on {ip}; {}", self.advice())]
    Blocked {
        /// The address of the interface.
        ip: IpAddr,
    },
}

septa_core::error_hints!(Problem {
    Self::NoInterface => "join a network, or give a peer's address",
    Self::Socket { .. } => "allow UDP port 5353, or give a peer's address",
    Self::Blocked { .. } => "allow UDP port 5353 in the firewall, or give a peer's address",
});

/// The state of one socket.
#[derive(Debug)]
pub(super) struct LinkState {
    pub(super) network: Network,
    pub(super) announced: Vec<(Transport, SocketAddr)>,
    name: u128,
    since: Instant,
    next_query: Instant,
    answer: Paced,
    services: Paced,
    error: Option<String>,
    has_heard: bool,
    unheard_queries: u8,
}

impl LinkState {
    pub(super) fn new(now: Instant, network: Network) -> Self {
        Self {
            network,
            announced: Vec::new(),
            name: 0,
            since: now,
            next_query: now,
            answer: Paced::IDLE,
            services: Paced::IDLE,
            error: None,
            has_heard: false,
            unheard_queries: 0,
        }
    }

    pub(super) fn set_listeners(&mut self, now: Instant, [tcp, quic]: [&[SocketAddr]; 2], rng: &mut SeedStream) {
        let of = |transport, listeners| self.network.listen_addrs(listeners).into_iter().map(move |at| (transport, at));
        let addrs: Vec<_> = of(Transport::Tcp, tcp).chain(of(Transport::Quic, quic)).take(super::MAX_ADDRS).collect();
        if addrs != self.announced {
            self.announced = addrs;
            // go ignores further answers under a name that it knows.
            let mut name = [0; 16];
            rng.fill(&mut name);
            self.name = u128::from_be_bytes(name);
            self.answer.request(now, rng);
        }
    }

    pub(super) fn handle_packet(&mut self, now: Instant, contents: &Contents, rng: &mut SeedStream) {
        self.has_heard = true;
        self.unheard_queries = 0;
        if contents.asks_for_peers {
            self.answer.request(now, rng);
        }
        if contents.replaces_query {
            self.postpone_query(now, rng);
        }
        if contents.asks_for_services {
            self.services.request(now, rng);
        }
    }

    pub(super) fn handle_io(&mut self, now: Instant, result: Result<(), String>) {
        self.error = result.err();
        if self.error.is_some() {
            self.has_heard = false;
            self.unheard_queries = 0;
            self.since = now;
            self.next_query = now.saturating_add(RETRY);
        }
    }

    /// Waiting for as long as the link has existed doubles the interval (RFC 6762, section 5.2).
    fn postpone_query(&mut self, now: Instant, rng: &mut SeedStream) {
        let interval = now.saturating_duration_since(self.since).clamp(MIN_INTERVAL, MAX_INTERVAL);
        self.next_query = now.saturating_add(interval).saturating_add(jitter(rng));
    }

    pub(super) fn poll_packet(
        &mut self,
        now: Instant,
        service: &Service,
        local: PeerId,
        rng: &mut SeedStream,
    ) -> Option<Vec<u8>> {
        if self.next_query <= now {
            self.postpone_query(now, rng);
            self.unheard_queries = self.unheard_queries.saturating_add(1);
            // A node answers its own query, so that the others learn of it.
            self.answer.request(now, rng);
            return packet::query(service);
        }
        if self.services.take(now) && !self.announced.is_empty() {
            return packet::services(service);
        }
        self.answer.take(now).then(|| packet::answer(service, self.name, local, &self.announced, TTL))?
    }

    pub(super) fn goodbye(&self, service: &Service, local: PeerId) -> Option<Vec<u8>> {
        packet::answer(service, self.name, local, &self.announced, Duration::ZERO)
    }

    pub(super) fn deadline(&self) -> Instant {
        self.next_query.min(self.answer.due).min(self.services.due)
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        let ip = self.network.source.ip;
        let failed = self.error.clone().map(|cause| Problem::Socket { ip, cause });
        failed.or((self.unheard_queries >= MAX_UNHEARD).then_some(Problem::Blocked { ip }))
    }

    /// A new link neither works nor has a problem.
    pub(super) fn works(&self) -> bool {
        self.has_heard && self.problem().is_none()
    }
}

/// A response that is delayed at random and sent at most once a second (RFC 6762, section 6).
#[derive(Debug)]
struct Paced {
    due: Instant,
    earliest: Instant,
}

impl Paced {
    const IDLE: Self = Self { due: Instant::NEVER, earliest: Instant::EPOCH };

    fn request(&mut self, now: Instant, rng: &mut SeedStream) {
        if self.due == Instant::NEVER {
            self.due = now.saturating_add(jitter(rng)).max(self.earliest);
        }
    }

    fn take(&mut self, now: Instant) -> bool {
        let is_due = self.due <= now;
        if is_due {
            *self = Self { due: Instant::NEVER, earliest: now.saturating_add(MIN_INTERVAL) };
        }
        is_due
    }
}

/// From 20 to 120 ms.
fn jitter(rng: &mut SeedStream) -> Duration {
    Duration::from_micros((rng.next_u64() % 100_000).saturating_add(20_000))
}
