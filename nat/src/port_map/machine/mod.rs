//! The machine's interface, and when its rounds begin and end.
//!
//! A round looks up the route, finds the router unless it is known, removes the mappings of closed listeners, asks for
//! the external IP, and maps each port. Repeating it renews the leases that are due, and repairs whatever has changed.

mod mappings;
mod renewals;
mod search;

use alloc::{collections::VecDeque, string::String, vec::Vec};
use core::{
    mem,
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4},
    time::Duration,
};

use septa_core::{Instant, Multiaddr, Seed, SeedStream, multiaddr::Transport};

use self::renewals::Renewals;
use super::{
    error::PortMapError,
    exchange::{Action, Exchange},
    http::Url,
    message::{Mapping, Port, Request},
    nat_pmp,
    route::DefaultRoute,
    upnp,
};
use crate::{addresses::MAX_LISTENERS, public::is_public, socket::Socket};

/// How long a [shutdown](PortMapper::shutdown) waits for the router to remove the mappings.
pub const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between rounds, and so the time until a router's restart or new IP is noticed.
const REFRESH: Duration = Duration::from_secs(20);
/// Pause after the first round that fails; it doubles up to [`REFRESH`]. Also stops a tiny lease from causing a flood.
const MIN_PAUSE: Duration = Duration::from_secs(1);

/// An event of a [`PortMapper`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Pass the current public addresses to [`Nat::set_mapped_addrs`](crate::Nat::set_mapped_addrs).
    Mapped(Vec<Multiaddr>),
    /// At least one port is not mapped, or not removed. Emitted once, although the machine keeps trying.
    Failing(PortMapError),
    /// The failure has ended.
    Recovered,
}

/// Keeps the ports of a node's IPv4 listeners forwarded by its router; see the [module](crate::port_map).
#[derive(Debug)]
#[doc(alias("upnp", "igd", "nat-pmp"))]
pub struct PortMapper {
    now: Instant,
    rng: SeedStream,
    listeners: Vec<Socket>,
    /// The last list of the machine's IPv4 addresses.
    interfaces: Option<Vec<IpAddr>>,
    route: Option<DefaultRoute>,
    router: Option<Router>,
    /// The mappings that the router may hold. Removals go first, so there are at most [`MAX_LISTENERS`].
    mappings: Vec<Mapping>,
    renewals: Renewals,
    step: Step,
    round: Round,
    exchange: Exchange,
    retry_pause: Duration,
    shutdown_deadline: Option<Instant>,
    /// The listeners that the last round has mapped, with their public addresses.
    mapped: Vec<(Socket, Multiaddr)>,
    error: Option<PortMapError>,
    /// Whether a round has ended since the listeners changed.
    is_settled: bool,
    /// Whether [`Event::Mapped`] is due.
    has_news: bool,
    has_reported_error: bool,
}

#[derive(Debug)]
enum Router {
    NatPmp(SocketAddrV4),
    Upnp(upnp::Service),
}

#[derive(Debug)]
enum Step {
    Idle { until: Option<Instant> },
    FindRoute,
    Search,
    Describe(Url),
    Request(Request),
}

#[derive(Default, Debug)]
struct Round {
    /// The responders that were tried, each with the usual port of its protocol.
    tried: Vec<SocketAddrV4>,
    /// The descriptions that were requested. A responder has one for each of its root devices.
    locations: Vec<Url>,
    /// The services of the last responder that were not tried yet.
    services: VecDeque<upnp::Service>,
    external_ip: Option<Ipv4Addr>,
    /// The ports that were granted or refused.
    done: Vec<Port>,
    /// The external ports that were refused for the current port.
    refused: VecDeque<u16>,
    /// Whether those ports are being tried again, with a permanent lease.
    forces_permanent: bool,
    error: Option<PortMapError>,
}

impl PortMapper {
    /// Creates a machine, which is idle until it has listeners.
    pub fn new(mut seed: Seed) -> Self {
        Self {
            now: Instant::EPOCH,
            rng: seed.public_stream(),
            listeners: Vec::new(),
            interfaces: None,
            route: None,
            router: None,
            mappings: Vec::new(),
            renewals: Renewals::default(),
            step: Step::Idle { until: None },
            round: Round::default(),
            exchange: Exchange::default(),
            retry_pause: MIN_PAUSE,
            shutdown_deadline: None,
            mapped: Vec::new(),
            error: None,
            is_settled: true,
            has_news: false,
            has_reported_error: false,
        }
    }

    /// Sets the node's listeners. Those on `0.0.0.0` or on the address of the default route are mapped.
    pub fn set_listen_addrs(&mut self, now: Instant, addrs: &[Multiaddr]) {
        let listeners = addrs.iter().filter_map(Socket::of).filter(|listener| listener.addr.port() != 0);
        let listeners = listeners.take(MAX_LISTENERS);
        if self.shutdown_deadline.is_some() || listeners.clone().eq(self.listeners.iter().copied()) {
            return;
        }

        self.now = now;
        self.listeners = listeners.collect();
        self.mapped.retain(|(listener, _)| self.listeners.contains(listener));
        self.is_settled = false;
        self.has_news = true;
        // A running search skips the responders that have failed, although they may hold a mapping to remove.
        if matches!(self.step, Step::Idle { .. } | Step::Search) || self.has_no_work() {
            self.begin_round();
        }
    }

    /// Handles the current addresses of the machine. Without it, a move is noticed only at the next check.
    pub fn handle_interfaces(&mut self, now: Instant, ips: &[IpAddr]) {
        let ips: Vec<IpAddr> = ips.iter().copied().filter(IpAddr::is_ipv4).collect();
        let Some(before) = self.interfaces.replace(ips.clone()) else { return };
        if before == ips || self.shutdown_deadline.is_some() || self.has_no_work() {
            return;
        }

        let local = self.route.map(|route| IpAddr::from(route.local));
        let has_moved = local.is_some_and(|local| before.contains(&local) && !ips.contains(&local));
        if has_moved {
            // The router forwards these ports to the lost address.
            self.mapped.clear();
            self.is_settled = false;
            self.has_news = true;
        }

        // The route can appear a moment after its address.
        self.retry_pause = MIN_PAUSE;
        self.now = now;
        if has_moved || matches!(self.step, Step::Idle { .. }) {
            self.begin_round();
        }
    }

    /// Removes the mappings, within [`REMOVAL_TIMEOUT`]. Drive the machine until it [is shut down](Self::is_shut_down).
    ///
    /// Close the node's connections first, because a router can cut those of a mapping that is removed.
    pub fn shutdown(&mut self, now: Instant) {
        self.set_listen_addrs(now, &[]);
        self.shutdown_deadline.get_or_insert(now.saturating_add(REMOVAL_TIMEOUT));
    }

    /// Whether a [shutdown](Self::shutdown) has ended.
    pub fn is_shut_down(&self) -> bool {
        self.shutdown_deadline.is_some() && matches!(self.step, Step::Idle { .. })
    }

    /// The public addresses, or why there is none. The list is empty if the machine's own address is public.
    ///
    /// `None` until the current listeners were tried, and the events were taken.
    pub fn mapped_addrs(&self) -> Option<Result<Vec<Multiaddr>, PortMapError>> {
        match &self.error {
            _ if self.shutdown_deadline.is_some() => Some(Err(PortMapError::Off)),
            _ if !self.is_settled || self.has_news => None,
            _ if self.listeners.is_empty() => Some(Err(PortMapError::NoListener)),
            Some(error) if self.mapped.is_empty() => Some(Err(error.clone())),
            _ => Some(Ok(self.public_addrs())),
        }
    }

    /// Handles the result of [`Action::FindRoute`].
    pub fn handle_route(&mut self, now: Instant, route: Result<DefaultRoute, String>) {
        self.now = now;
        if !matches!(self.step, Step::FindRoute) {
            return;
        }
        let route = match route {
            Ok(route) => route,
            Err(cause) => return self.fail_round(PortMapError::NoRoute(cause)),
        };

        // Routers let only its own address remove a mapping, so those of another network are left to expire.
        if self.route != Some(route) {
            self.route = Some(route);
            self.router = None;
            self.mappings.clear();
        }
        self.next_request();
    }

    /// Handles a datagram that the socket of [`Action::Send`] has received.
    pub fn handle_datagram(&mut self, now: Instant, from: SocketAddr, data: &[u8]) {
        self.now = now;
        match (&self.step, &self.router, from) {
            _ if !self.exchange.takes_input() => {}
            (Step::Search, _, SocketAddr::V4(from)) => self.handle_responder(from, data),
            (&Step::Request(request), Some(Router::NatPmp(router)), SocketAddr::V4(from)) if from == *router => {
                if let Some(response) = nat_pmp::decode(request, data) {
                    if let (Request::ExternalIp, Some(uptime)) = (request, nat_pmp::decode_uptime(data)) {
                        self.renewals.handle_uptime(now, uptime);
                    }
                    self.handle_response(request, response);
                }
            }
            _ => {}
        }
    }

    /// Handles input from the connection of [`Action::Connect`]. Empty `data` is its end.
    pub fn handle_recv(&mut self, now: Instant, data: &[u8]) {
        self.now = now;
        if !self.exchange.takes_input() {
            return;
        }

        match (self.exchange.handle_recv(data), &self.step) {
            (Err(error), _) => self.fail_step(error),
            (Ok(Some(response)), Step::Describe(location)) => {
                self.round.services = upnp::decode_services(&response.body, location).into();
                self.next_router();
            }
            (Ok(Some(response)), &Step::Request(request)) => match upnp::decode(request, &response) {
                Some(response) => self.handle_response(request, response),
                None => self.fail_step(PortMapError::invalid_response()),
            },
            _ => {}
        }
    }

    /// Handles a socket that cannot be opened, or a connection that has failed.
    pub fn handle_socket_error(&mut self, now: Instant, cause: String) {
        self.now = now;
        if self.exchange.takes_input() {
            self.fail_step(PortMapError::Failed(cause));
        }
    }

    /// Does the work that is due. It can be called at any time.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.now = now;
        if self.poll_timeout().is_none_or(|deadline| now < deadline) {
            return;
        }

        match self.step {
            Step::Idle { .. } => self.begin_round(),
            _ if self.shutdown_deadline.is_some_and(|deadline| deadline <= now) => self.end_round(),
            _ if !self.exchange.has_timed_out(now) => self.exchange.resend_if_due(now),
            Step::FindRoute => self.fail_round(PortMapError::NoRoute("the lookup has timed out".into())),
            Step::Search => self.fail_search(),
            _ => self.fail_step(PortMapError::Failed("it did not respond in time".into())),
        }
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    pub fn poll_timeout(&self) -> Option<Instant> {
        match self.step {
            Step::Idle { until } => until.filter(|_| self.shutdown_deadline.is_none()),
            _ => self.exchange.poll_timeout().into_iter().chain(self.shutdown_deadline).min(),
        }
    }

    /// Returns the next I/O to carry out.
    pub fn poll_action(&mut self) -> Option<Action> {
        self.exchange.poll_action()
    }

    /// Returns the next event.
    pub fn poll_event(&mut self) -> Option<Event> {
        // A failure that ends with the last listener is no recovery.
        let is_failing = self.error.is_some() || (self.has_reported_error && self.listeners.is_empty());
        if self.is_settled && is_failing != self.has_reported_error {
            self.has_reported_error = is_failing;
            return Some(self.error.clone().map_or(Event::Recovered, Event::Failing));
        }
        if mem::take(&mut self.has_news) { Some(Event::Mapped(self.public_addrs())) } else { None }
    }

    fn public_addrs(&self) -> Vec<Multiaddr> {
        self.mapped.iter().map(|(_, public)| public.clone()).collect()
    }

    fn has_no_work(&self) -> bool {
        self.mappings.is_empty() && self.listeners.iter().all(|own| !own.is_ipv4() || own.ip().is_loopback())
    }

    /// The port to map for a listener, if it needs one.
    fn port_of(&self, listener: &Socket) -> Option<Port> {
        let local = self.route?.local;
        let faces_router = listener.ip() == local || listener.ip() == Ipv4Addr::UNSPECIFIED;
        let addr = SocketAddrV4::new(local, listener.addr.port());
        let port = Port { is_udp: listener.transport == Transport::Quic, addr };
        (faces_router && !is_public(local.into())).then_some(port)
    }

    fn begin_round(&mut self) {
        self.round = Round::default();
        if self.has_no_work() { self.end_round() } else { self.begin_step(Step::FindRoute, &[Action::FindRoute]) }
    }

    fn begin_step(&mut self, step: Step, actions: &[Action]) {
        self.step = step;
        self.exchange.begin(self.now, actions);
    }

    fn fail_round(&mut self, error: PortMapError) {
        self.round.error.get_or_insert(error);
        self.end_round();
    }

    /// Publishes the round's result, and schedules the next.
    fn end_round(&mut self) {
        let round = mem::take(&mut self.round);
        let with_public_addr = |listener: &Socket| {
            let mapping = self.mapping_of(self.port_of(listener)?)?;
            Some((*listener, listener.transport.at((round.external_ip?, mapping.external).into())))
        };
        self.mapped = self.listeners.iter().filter_map(with_public_addr).collect();

        let is_public = self.route.is_some_and(|route| is_public(route.local.into()));
        self.error = if self.listeners.is_empty() {
            self.mappings.first().map(|left| PortMapError::NotRemoved(left.external)).or(round.error)
        } else if self.mapped.is_empty() && !is_public {
            round.error.or(Some(PortMapError::NoListener))
        } else {
            round.error
        };
        self.is_settled = true;
        self.has_news = true;

        let next_renewal = round.done.iter().filter_map(|port| self.renewals.time_of(*port)).min();
        let mut pause = next_renewal.map_or(REFRESH, |time| time.saturating_duration_since(self.now));
        if self.error.is_some() {
            pause = pause.min(self.retry_pause);
            self.retry_pause = self.retry_pause.saturating_mul(2);
        } else {
            self.retry_pause = MIN_PAUSE;
        }
        let next_round = self.now.saturating_add(pause.clamp(MIN_PAUSE, REFRESH));
        self.step = Step::Idle { until: (!self.has_no_work()).then_some(next_round) };
        self.exchange.end();
    }
}
