//! The request-response pattern between nodes, as one machine.
//!
//! With [`Requests::named`], all requests to a peer share one stream, on which responses arrive in any order. With
//! [`Requests::exchanges`], the mode of other libp2p protocols, each request has a stream of its own. The parts of both
//! are in [`rpc`].

mod bounded;
mod breaker;
mod calls;
mod client;
pub(crate) mod compatible;
mod error;
mod event;
mod fault;
mod options;
mod outbound;
mod peer;
pub mod rpc;
mod server;
mod setup;
mod sharing;
#[cfg(feature = "typed")]
mod typed;

use alloc::format;
use core::{fmt, mem, slice, time::Duration};

pub use breaker::CircuitBreaker;
pub use error::{Refusal, RequestError, RequestsError, RespondError, Violation};
pub use event::{Event, InboundId, OutboundId, Request};
pub use options::RequestOptions;
pub use server::DROPPED;

use self::{
    breaker::Breakers,
    client::Client,
    rpc::{ClientStats, ServerStats, answering::Mode},
    server::Server,
    setup::Setup,
};
use crate::{
    Instant, PeerId, ProtocolId,
    channel::{ChannelName, IntoMessage, Variant},
    connection::Priority,
    heap::Scale,
    machine::{AsUnmanaged, Carrier, InboundLimits, Io, Protocol, Runnable, Unmanaged},
    metrics::Metrics,
    node,
    stream_id::StreamId,
    time::earlier,
    trace::Propagator,
};

/// Requests of one protocol to and from each peer of a node. [`Host::run`](crate::Host::run) runs it, and the async
/// `Requests` is a handle to one.
///
/// A request follows its peer until its deadline. It dials, unless the application has disconnected the peer or the
/// loop's only socket is in use. It is sent again if the peer has certainly not handled it, as during a restart.
///
/// A kept peer is always waited for, and a new peer never. A peer that has been connected is waited for once: after a
/// request has waited in vain, later ones fail with their own dial until the peer connects again. A request without a
/// deadline waits for such a peer for 30 s.
/// [`set_wait_for_ready`](Self::set_wait_for_ready) chooses otherwise.
///
/// Late and duplicate responses are dropped and counted. An application that only sends requests should
/// [say so](Self::set_serving). Otherwise the requests of peers wait, within the limits, until the peers give up.
///
/// The requests of one name share a stream, so a short one waits until the long ones before it are sent. It passes
/// those of another name.
#[doc(alias("request-response", "request_response", "rpc"))]
pub struct Requests {
    setup: Setup,
    client: Client,
    server: Server,
    inbound_limits: InboundLimits,
    is_closed_reported: bool,
}

impl Requests {
    /// Creates the requests `name` for the node `local`, with the protocol ID `/septa/rpc/<name>/1.0.0`.
    ///
    /// # Errors
    /// The name or the options are not valid.
    pub fn named(local: PeerId, name: &str, options: RequestOptions) -> Result<Self, RequestsError> {
        let protocol = ChannelName::new(name)?.protocol(Variant::Requests);
        Self::new(Setup::new(local, protocol, Mode::Multiplexed, options))
    }

    /// Creates requests that each have a stream of their own.
    ///
    /// Each direction carries one message, preceded by its length as a varint, and then ends.
    ///
    /// # Errors
    /// The options are not valid.
    pub fn exchanges(local: PeerId, protocol: ProtocolId, options: RequestOptions) -> Result<Self, RequestsError> {
        Self::new(Setup::new(local, protocol, Mode::Exchange, options))
    }

    /// Works like [`exchanges`](Self::exchanges) without the length, as rust-libp2p's `cbor` and `json` codecs do.
    ///
    /// A message ends with its half of the stream. An empty response counts as [lost](RequestError::Lost), because that
    /// is how rust-libp2p omits one. Beyond 16 KiB, an arriving request counts with the maximum length towards
    /// the limit of its peer.
    ///
    /// # Errors
    /// The options are not valid.
    pub fn unprefixed_exchanges(
        local: PeerId,
        protocol: ProtocolId,
        options: RequestOptions,
    ) -> Result<Self, RequestsError> {
        Self::new(Setup { has_length_prefix: false, ..Setup::new(local, protocol, Mode::Exchange, options) })
    }

    fn new(setup: Setup) -> Result<Self, RequestsError> {
        setup.options.config.validate()?;
        Ok(Self {
            client: Client::default(),
            server: Server::new(&setup),
            setup,
            inbound_limits: InboundLimits::default(),
            is_closed_reported: false,
        })
    }

    /// Continues traces at the peers that do the same; with others, requests work as before.
    ///
    /// It adds version 1.1.0 of the protocol, and a round trip before the first request to a peer. Exchanges have no
    /// place for a trace context, so they stay as they are.
    #[must_use]
    pub fn propagate_traces(mut self, propagator: Propagator) -> Self {
        let plain = &self.setup.protocol;
        if let Some(stem) = plain.as_str().strip_suffix("/1.0.0").filter(|_| self.setup.mode == Mode::Multiplexed) {
            self.setup.tracing =
                Some((propagator, [plain.clone(), ProtocolId::from_checked(&format!("{stem}/1.1.0"))]));
        }
        self
    }

    /// Sets whether peers can send requests. Default: true.
    ///
    /// With false, the node only calls the protocol. Identify does not list it, and a peer's request is refused as not
    /// handled. A Septa peer sends that request again until its deadline, in case this node begins to serve.
    pub fn set_serving(&mut self, is_serving: bool) {
        self.server.set_serving(is_serving);
    }

    /// Limits how fast peers can ask. Only the application knows what a request costs. Default: no rates.
    pub fn set_inbound_limits(&mut self, limits: InboundLimits) {
        self.inbound_limits = limits;
        self.server.limits = limits.resolve(self.setup.options.priority);
        if self.server.limits.is_some() {
            self.server.stop_sharing();
        }
    }

    /// States how many requests the application can work on at once; 0 counts as 1. Further ones wait, and peers take turns.
    ///
    /// It replaces [`RequestOptions::max_answering_in_all`], and has no reserve. Once the requests of a peer expire while
    /// they wait, those that could not be answered in time are refused early, with the code `overloaded`.
    #[doc(alias("concurrency", "max_concurrent_requests", "load shedding"))]
    pub fn set_max_handlers(&mut self, max: usize) {
        let max = max.max(1);
        self.setup.max_handlers = Some(max);
        self.server.set_max_handlers(max);
    }

    /// Gives each peer a circuit breaker, or none. It forgets earlier timeouts. Default: none.
    pub fn set_circuit_breaker(&mut self, breaker: Option<CircuitBreaker>) {
        self.client.calls.breakers = breaker.map(Breakers::new);
    }

    /// Returns the span `serve_request` of a request that was taken. Work on the request inside it.
    #[cfg(feature = "tracing")]
    pub fn span(&self, id: InboundId) -> tracing::Span {
        self.server.span(id)
    }

    /// The protocol ID of the streams.
    pub fn protocol(&self) -> &ProtocolId {
        &self.setup.protocol
    }

    /// Sends a request to a peer. Exactly one [`Event::Response`] follows, unless the request is cancelled first.
    ///
    /// `timeout` covers everything: the wait for room, for a connection, for the stream and for the response. When the
    /// limits are reached, requests wait in order.
    ///
    /// # Errors
    /// See [`RequestError`]. Nothing was sent, and no event follows.
    #[doc(alias = "send_request")]
    pub fn request<'m>(
        &mut self,
        now: Instant,
        peer: PeerId,
        body: impl IntoMessage<'m>,
        timeout: Duration,
    ) -> Result<OutboundId, RequestError> {
        self.client.request(&self.setup, peer, body.into_message().payload(), (now, timeout), false)
    }

    /// Works like [`request`](Self::request), but also dials a peer that the application has disconnected.
    ///
    /// If no dial succeeds before the deadline, the error is [`Unreachable`](RequestError::Unreachable).
    #[doc(hidden)]
    pub fn connect_and_request<'m>(
        &mut self,
        now: Instant,
        peer: PeerId,
        body: impl IntoMessage<'m>,
        timeout: Duration,
    ) -> Result<OutboundId, RequestError> {
        self.client.request(&self.setup, peer, body.into_message().payload(), (now, timeout), true)
    }

    /// Chooses whether a request waits for a peer that is away or shutting down. Use it before the next poll.
    ///
    /// With true, the request waits until its deadline. With false, it fails with its own dial. A cause that will not
    /// pass, such as a wrong key, ends it either way. Does nothing if the request has ended.
    pub fn set_wait_for_ready(&mut self, id: OutboundId, wait_for_ready: bool) {
        self.client.set_wait_for_ready(id, wait_for_ready);
    }

    /// Cancels a request, and tells the peer if it was sent. Does nothing if it has ended.
    pub fn cancel(&mut self, id: OutboundId) {
        self.client.cancel(id);
    }

    /// Takes the next request of any peer; peers take turns. After `None`, [`Event::Incoming`] follows.
    ///
    /// [Answer](Self::respond) or [refuse](Self::refuse) each, even if it is cancelled. Until then it counts towards
    /// the limits on the requests that the application holds.
    pub fn next_request(&mut self) -> Option<Request> {
        self.server.next_request(&self.setup)
    }

    /// Answers a request. The response is queued, and sent as the peer reads it.
    ///
    /// # Errors
    /// See [`RespondError`]. The request has ended all the same.
    #[doc(alias = "send_response")]
    pub fn respond<'m>(&mut self, id: InboundId, body: impl IntoMessage<'m>) -> Result<(), RespondError> {
        self.server.answer(id, Ok(body.into_message().payload()))
    }

    /// Refuses a request. With [`exchanges`](Self::exchanges) the peer does not learn the reason: the stream is reset.
    ///
    /// # Errors
    /// See [`RespondError`]. The request has ended all the same.
    pub fn refuse(&mut self, id: InboundId, reason: &str) -> Result<(), RespondError> {
        self.server.answer(id, Err(reason))
    }

    /// Whether the response to a request is no longer awaited.
    pub fn is_cancelled(&self, id: InboundId) -> bool {
        !self.server.is_awaited(id)
    }

    /// Counts the active requests to a peer, and the past ones on the current stream. `None` if no request is active
    /// and no stream is open.
    pub fn stats(&self, peer: &PeerId) -> Option<ClientStats> {
        self.client.stats(&self.setup, peer)
    }

    /// Counts the requests of a peer on its current streams. `None` if it has no stream.
    ///
    /// Requests that the application has taken count as being answered; others as waiting. With
    /// [`exchanges`](Self::exchanges) only these two are counted.
    pub fn answering_stats(&self, peer: &PeerId) -> Option<ServerStats> {
        self.server.stats(peer)
    }

    /// Number of requests that the application has taken and not answered.
    pub fn answering(&self) -> usize {
        self.server.answering()
    }

    /// Whether several requests are under way, so that their output is better sent in one round.
    #[doc(hidden)]
    pub fn is_busy(&self) -> bool {
        !self.server.has_urgent_answer && (self.client.calls.open.len() > 1 || self.answering() > 0)
    }

    /// Closes both sides. [`Event::Closed`] follows. A shutdown of the node does this once all requests are answered.
    ///
    /// Active requests fail, and peers are told that they are cancelled. Responses already given are still sent, and
    /// [reported](crate::node::Event::Undelivered) if the peer reads nothing for 10 s. Unanswered requests are refused.
    pub fn close(&mut self) {
        if !self.is_closed() {
            self.server.report_cut_calls(self.client.calls.open.values().map(|call| call.peer));
            self.client.close(&self.setup);
            self.server.close();
        }
    }

    /// Whether no more requests are sent or taken.
    pub fn is_closed(&self) -> bool {
        self.client.is_closed()
    }
}

impl fmt::Debug for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Requests").field("protocol", self.protocol()).finish_non_exhaustive()
    }
}

impl Runnable<AsUnmanaged> for Requests {
    fn into_carrier(self) -> Carrier<Self> {
        Carrier::unmanaged(self)
    }
}

impl Protocol for Requests {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        self.setup.tracing.as_ref().map_or(slice::from_ref(&self.setup.protocol), |(_, both)| both)
    }

    fn served(&self) -> &[ProtocolId] {
        self.setup.sharing.as_ref().map_or(self.protocols(), |both| both)
    }

    fn is_announced(&self) -> bool {
        self.server.is_serving
    }

    fn inbound_limits(&self) -> InboundLimits {
        self.inbound_limits
    }

    fn priority(&self) -> Priority {
        self.setup.options.priority
    }

    fn pending_calls(&self) -> usize {
        self.client.calls.open.len()
    }

    fn drop_banned(&mut self, node: &node::Node) {
        self.server.drop_banned(node);
    }

    fn collect_metrics(&self, _: Instant, metrics: &mut Metrics) {
        let protocol = ("protocol", self.protocol().as_str());
        self.client.calls.collect_metrics(protocol, metrics);
        self.server.collect_metrics(protocol, metrics);
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.client.poll_event().or_else(|| self.server.poll_event()).or_else(|| {
            let is_done = self.is_closed() && self.client.is_empty() && self.server.is_empty();
            (is_done && !mem::replace(&mut self.is_closed_reported, true)).then_some(Event::Closed)
        })
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.client.poll_timeout(), self.server.poll_timeout())
    }
}

impl Unmanaged for Requests {
    fn has_event(&self) -> bool {
        self.client.has_event() || self.server.has_event() || (self.is_closed() && !self.is_closed_reported)
    }

    fn handle_accepted(&mut self, io: &mut Io<'_>, peer: PeerId, stream: StreamId) {
        self.server.accept(io, &self.setup, peer, stream);
    }

    fn handle_ready(&mut self, stream: StreamId) -> bool {
        self.client.handle_ready(stream) || self.server.handle_ready(stream)
    }

    fn handle_change(&mut self, peer: Option<PeerId>) {
        self.client.handle_change(peer);
    }

    fn handle_node_event(&mut self, peer: PeerId, event: &node::Event) {
        self.client.handle_node_event(peer, event);
    }

    fn drain(&mut self) {
        self.server.drain();
    }

    fn work(&self) -> Option<usize> {
        Some(if self.is_closed() { 0 } else { self.answering() })
    }

    fn drive(&mut self, io: &mut Io<'_>) {
        self.server.drive(io, &self.setup);
        self.client.drive(io, &self.setup);
    }

    fn close(&mut self) {
        self.close();
    }

    fn bound_heap(&mut self, scale: Scale) -> usize {
        self.client.calls.served.is_off = true;
        self.lower_limits(scale)
    }

    fn backlog(&self) -> usize {
        self.server.backlog()
    }

    fn release_all(&mut self, io: &mut Io<'_>) {
        self.server.release_all(io, &self.setup);
    }

    #[cfg(feature = "fuzzer")]
    fn has_length_prefix(&self) -> bool {
        self.setup.has_length_prefix
    }
}
