//! Closes an exchange to peers that have not proved a group's key.

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use bytes::Bytes;

use super::{
    Event, Group, Refusal,
    gate::{GREETING_LEN, rename},
};
use crate::{
    Instant, InvalidProtocolId, PeerId, ProtocolId, Role,
    collections::{OrdMap, OrdSet},
    machine::{Arrival, Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation},
    time::earlier,
};

/// Length of the part of a request that precedes the inner one.
const HEADER_LEN: usize = GREETING_LEN + 1;
/// Length of a response of the gate itself.
const OWN_RESPONSE_LEN: usize = 32 + GREETING_LEN;
/// Time until a request is repeated. After simultaneous dials, the two ends briefly use different connections.
const RETRY: Duration = Duration::from_millis(100);

/// An [`Exchange`] that asks and answers only the members of a [`Group`].
///
/// To the inner machine, a stranger is a connected peer that does not speak its protocol: requests to it are not sent,
/// and fail with [`Failure::Unsupported`]. The first requests on a connection wait a round trip for the peer's proof.
///
/// A greeting is the channel binding and the proof, or zeros before the connection exists. Each request begins with
/// one. Then comes either 0, which asks for the peer's greeting, or 1 and the inner request. The inner machine's
/// responses pass unchanged. All other requests are answered with the requester's binding and a greeting.
#[derive(Debug)]
pub struct ExchangeGate<M> {
    inner: M,
    group: Option<Group>,
    protocols: Vec<ProtocolId>,
    served: Vec<ProtocolId>,
    /// The connected peers. Like the following tables, it is empty without a group.
    links: OrdMap<PeerId, GatedPeer>,
    /// At most `max_outbound` inner requests. Each is ready, paused, or has one request with the carrier.
    open: OrdMap<u64, Open>,
    next_key: u64,
    ready: VecDeque<u64>,
    paused: OrdSet<(Instant, u64)>,
    /// Unreported verdicts. Each needs a message, and the carrier stops those while events wait.
    verdicts: VecDeque<(PeerId, Result<(), Refusal>)>,
}

#[derive(Debug)]
struct GatedPeer {
    binding: [u8; 32],
    role: Role,
    greeting: Vec<u8>,
    /// The verdict on the peer's latest proof.
    verdict: Option<Result<(), Refusal>>,
}

#[derive(Debug)]
struct Open {
    request: Question,
    deadline: Instant,
    /// The binding with which the inner request has left; `None` while only a greeting was asked for.
    sent_with: Option<[u8; 32]>,
}

impl<M: Exchange> ExchangeGate<M> {
    /// Closes `inner` to peers outside `group`. Without a group the gate changes nothing, not even protocol names.
    ///
    /// # Errors
    /// A protocol name is too long with the [`PROTOCOL_PREFIX`](super::PROTOCOL_PREFIX).
    pub fn new(inner: M, group: Option<Group>) -> Result<Self, InvalidProtocolId> {
        let protocols = rename(inner.protocols(), group.as_ref())?;
        let served = rename(inner.served(), group.as_ref())?;
        Ok(Self {
            inner,
            group,
            protocols,
            served,
            links: OrdMap::new(),
            open: OrdMap::new(),
            next_key: 0,
            ready: VecDeque::new(),
            paused: OrdSet::new(),
            verdicts: VecDeque::new(),
        })
    }

    /// Returns the inner machine.
    pub fn inner(&self) -> &M {
        &self.inner
    }

    /// Returns the inner machine, for its commands.
    pub fn inner_mut(&mut self) -> &mut M {
        &mut self.inner
    }

    /// Returns the group, if the machine is closed.
    pub fn group(&self) -> Option<&Group> {
        self.group.as_ref()
    }

    /// Returns the connected peers whose latest proof was refused, each with the reason.
    pub fn refused(&self) -> impl Iterator<Item = (PeerId, Refusal)> {
        self.links.iter().filter_map(|(peer, link)| Some((*peer, link.verdict?.err()?)))
    }

    /// Checks a peer's greeting. `None` if it was not made for the connection that this end uses.
    fn judge(&mut self, peer: &PeerId, greeting: &[u8]) -> Option<Result<(), Refusal>> {
        let group = self.group.as_ref()?;
        let link = self.links.get_mut(peer)?;
        let verdict = group.verify(&link.binding, link.role, greeting.strip_prefix(&link.binding)?);
        if matches!(link.verdict.replace(verdict), Some(Err(_))) != verdict.is_err() {
            self.verdicts.push_back((*peer, verdict));
        }
        Some(verdict)
    }

    fn take_inner_request(&mut self, now: Instant) -> Option<u64> {
        if self.open.len() >= self.inner.limits().max_outbound {
            return None;
        }
        let request = self.inner.poll_question(now)?;
        let key = self.next_key;
        self.next_key = key.wrapping_add(1);
        self.open.insert(key, Open { deadline: now.saturating_add(request.timeout), request, sent_with: None });
        Some(key)
    }

    fn finish(&mut self, now: Instant, key: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        self.open.remove(&key).map_or(Ok(()), |open| self.inner.handle_answer(now, open.request.id, response))
    }

    /// Ends a request without a response, so that the inner machine cannot blame the peer for one.
    fn fail(&mut self, now: Instant, key: u64, failure: Failure) -> Result<(), Violation> {
        let _ = self.finish(now, key, Err(failure));
        if failure == Failure::Violation { Err(Violation) } else { Ok(()) }
    }
}

fn greeting(link: Option<&GatedPeer>) -> &[u8] {
    match link {
        Some(link) => &link.greeting,
        None => &[0; GREETING_LEN],
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the inner machine's method")]
impl<M: Exchange> Exchange for ExchangeGate<M> {
    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        if self.group.is_none() {
            return self.inner.poll_question(now);
        }
        let key = self.ready.pop_front().or_else(|| self.take_inner_request(now))?;
        let Open { request, deadline, sent_with } = self.open.get_mut(&key)?;
        let link = self.links.get(&request.to);
        *sent_with = link.filter(|link| link.verdict == Some(Ok(()))).map(|link| link.binding);
        let body = match sent_with {
            Some(_) => [greeting(link), &[1], &request.body].concat(),
            None => [greeting(link), &[0]].concat(),
        };
        Some(Question { id: key, to: request.to, body: body.into(), timeout: deadline.saturating_duration_since(now) })
    }

    fn handle_answer(&mut self, now: Instant, key: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        if self.group.is_none() {
            return self.inner.handle_answer(now, key, response);
        }
        let Some(open) = self.open.get(&key) else { return Ok(()) };
        let peer = open.request.to;
        let deadline = open.deadline;
        let sent_with = open.sent_with;
        let response = match response {
            Ok(response) => response,
            Err(failure) => return self.fail(now, key, failure),
        };

        if response.len() != OWN_RESPONSE_LEN || sent_with.is_some_and(|binding| !response.starts_with(&binding)) {
            // The carrier's limit can be higher, to let proofs pass.
            let is_valid = sent_with.is_some() && response.len() <= self.inner.limits().max_answer_len;
            return if is_valid {
                self.finish(now, key, Ok(response))
            } else {
                self.fail(now, key, Failure::Violation)
            };
        }

        let retry = now.saturating_add(RETRY);
        match self.judge(&peer, response.get(32..).unwrap_or_default()) {
            Some(Err(_)) => return self.fail(now, key, Failure::Unsupported),
            Some(Ok(())) if sent_with.is_none() => self.ready.push_back(key),
            _ if retry < deadline => _ = self.paused.insert((retry, key)),
            _ => return self.fail(now, key, Failure::TimedOut),
        }
        Ok(())
    }

    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        request_id: Inquiry,
        request: Bytes,
    ) -> Result<Reply, Violation> {
        if self.group.is_none() {
            return self.inner.handle_question(now, from, request_id, request);
        }
        let (theirs, has_inner) = match request.split_at_checked(GREETING_LEN) {
            Some((theirs, [0])) => (theirs, false),
            Some((theirs, [1, ..])) => (theirs, true),
            _ => return Err(Violation),
        };
        if self.judge(from, theirs) == Some(Ok(())) && has_inner {
            return self.inner.handle_question(now, from, request_id, request.slice(HEADER_LEN..));
        }
        Ok(Reply::Now([theirs.get(..32).unwrap_or_default(), greeting(self.links.get(from))].concat().into()))
    }

    fn has_length_prefix(&self) -> bool {
        self.inner.has_length_prefix()
    }

    fn truncates_up_to(&self) -> usize {
        self.inner.truncates_up_to()
    }

    fn is_refused(&self, request_id: Inquiry) -> bool {
        self.inner.is_refused(request_id)
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        self.inner.poll_reply()
    }

    fn handle_abandoned(&mut self, now: Instant, request_id: Inquiry) {
        self.inner.handle_abandoned(now, request_id);
    }

    fn handle_sent(&mut self, now: Instant, request_id: Inquiry) {
        self.inner.handle_sent(now, request_id);
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide the inner machine's method")]
impl<M: Exchange> Protocol for ExchangeGate<M> {
    type Event = Event<M::Event>;

    crate::forward_protocol!(inner: handle_identified handle_moving handle_shutdown collect_metrics drop_banned);

    fn protocols(&self) -> &[ProtocolId] {
        &self.protocols
    }

    fn served(&self) -> &[ProtocolId] {
        &self.served
    }

    fn limits(&self) -> Limits {
        let mut limits = self.inner.limits();
        if self.group.is_some() {
            limits.max_message_len = limits.max_message_len.saturating_add(HEADER_LEN);
            limits.max_answer_len = limits.max_answer_len.max(OWN_RESPONSE_LEN);
        }
        limits
    }

    fn handle_connected(&mut self, now: Instant, connection_info: &Arrival) {
        if let Some(group) = &self.group {
            let binding = connection_info.channel_binding;
            let role = connection_info.role;
            let greeting = [binding.as_slice(), &group.prove(&binding, role)].concat();
            self.links.insert(connection_info.id, GatedPeer { binding, role, greeting, verdict: None });
        }
        self.inner.handle_connected(now, connection_info);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.links.remove(peer);
        self.inner.handle_disconnected(now, peer);
    }

    fn poll_event(&mut self) -> Option<Self::Event> {
        match self.verdicts.pop_front() {
            Some((peer, Ok(()))) => Some(Event::Admitted { peer }),
            Some((peer, Err(reason))) => Some(Event::Refused { peer, reason }),
            None => self.inner.poll_event().map(Event::Inner),
        }
    }

    fn bounds_events(&self) -> bool {
        // Any stranger causes a verdict.
        self.group.is_none() && self.inner.bounds_events()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.paused.first().map(|(retry, _)| *retry), self.inner.poll_timeout())
    }

    fn handle_timeout(&mut self, now: Instant) {
        while let Some((_, key)) = self.paused.first().copied().filter(|(retry, _)| *retry <= now) {
            self.paused.pop_first();
            self.ready.push_back(key);
        }
        if self.inner.poll_timeout().is_some_and(|deadline| deadline <= now) {
            self.inner.handle_timeout(now);
        }
    }
}
