//! Ping and identify, which every node serves, and perf.
//!
//! [`Host`](crate::Host) and the async driver keep [`Services`] for each connection, and one [`Profile`]. Only another
//! scheduler needs these types.

mod identify;
mod interfaces;
mod perf;
mod ping;
mod profile;
mod task;
#[cfg(test)]
mod tests;

use alloc::{boxed::Box, collections::VecDeque};
use core::{mem, time::Duration};

pub use perf::{Measured, Measurement};
pub use profile::{Profile, Traversal};

#[doc(inline)]
pub use crate::protocol::identify::{Info, RemoteInfo};
use crate::{
    Connection, Instant, ProtocolId, Role, Seed,
    collections::OrdMap,
    connection::{self, OpenError, ReadError, RefuseReason, StreamId, Tracking, WriteError, codes},
    protocol::{
        self,
        identify::{Listener, PushOutcome, PushSchedule, Received, Ticket},
    },
    room,
    time::earlier,
};
use identify::{InfoReceiver, InfoSender};
use perf::Serve;
use ping::Ping;
use task::{Done, Task};

/// The protocols that [`Services`] answer.
pub const PROTOCOLS: [ProtocolId; 3] =
    [protocol::ping::PROTOCOL, protocol::identify::PROTOCOL, protocol::identify::PUSH_PROTOCOL];

/// Maximum number of inbound identify streams at the same time on one connection; further ones are reset. Stops a peer
/// that opens many from making this node hold a response for each.
const MAX_IDENTIFY_STREAMS: usize = 10;

/// First and longest pause before a failed identify query is repeated. Stops a peer that fails each from causing a flood.
const IDENTIFY_PAUSE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(600));

/// Ping and identify on one connection: answers the peer, and asks it.
///
/// Offer it every inbound stream, and every event that [concerns](Self::concerns) it. After any call, take its
/// [events](Self::poll_event) and those of the connection, and check its [deadline](Self::poll_timeout).
#[derive(Debug, Default)]
pub struct Services {
    /// Boxed, because an idle connection has none.
    work: Option<Box<Work>>,
    remote: Option<Box<RemoteInfo>>,
    push: PushSchedule,
    identify_failures: u8,
}

#[derive(Debug, Default)]
struct Work {
    /// Bounded by the limit of each kind.
    tasks: OrdMap<StreamId, Task>,
    /// Tasks that wait until a stream can be opened, at most one of each kind.
    unopened: VecDeque<Task>,
    /// At most one for each task that there was after the last was taken.
    events: VecDeque<Event>,
    /// When a failed identify query is repeated.
    identify_at: Option<Instant>,
}

/// An output of [`Services`].
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// A stream waits for this node's [description](Profile::describe). Pass it to [`Services::handle_description`].
    Describe(StreamId),
    /// The [ping](Services::ping) has ended.
    Pinged(Result<Duration, Failure<protocol::ping::Error>>),
    /// The [query](Services::identify) has ended. Pass a response to [`Node::identified`](crate::node::Node::identified).
    Identified(Result<Box<Received>, Failure<protocol::identify::Error>>),
    /// The peer has pushed a change. Pass it to the node, too.
    Pushed(Box<Received>),
}

/// Why a ping, an identify query or a [`Measurement`] has failed.
#[derive(Clone, Debug)]
pub enum Failure<E> {
    /// No stream could be opened.
    Open(OpenError),
    /// The stream was refused, or failed while reading.
    Read(ReadError),
    /// The stream failed while writing.
    Write(WriteError),
    /// The response is wrong or missing.
    Protocol(E),
}

impl Services {
    /// The peer's identify information, if it has sent any.
    pub fn remote(&self) -> Option<&RemoteInfo> {
        self.remote.as_deref().filter(|remote| remote.revision() > 0)
    }

    /// Whether the peer has refused a query or failed to respond, while the connection was open.
    pub fn has_identify_failed(&self) -> bool {
        self.identify_failures > 0
    }

    /// Takes over an accepted stream of one of the [`PROTOCOLS`], unless the peer has too many: then it waits or is reset.
    pub fn accept(&mut self, connection: &mut Connection, now: Instant, id: StreamId) {
        let (task, max) = match connection.stream(id).protocol() {
            Some(name) if *name == protocol::ping::PROTOCOL => {
                (Task::Echo(Box::default()), protocol::ping::MAX_INBOUND_STREAMS)
            }
            Some(name) if *name == protocol::identify::PROTOCOL => {
                (Task::Answer(InfoSender::default()), MAX_IDENTIFY_STREAMS)
            }
            _ => (Task::ReceivePush(InfoReceiver::new(self.ticket())), protocol::identify::MAX_INBOUND_PUSHES),
        };
        self.admit(connection, now, id, task, max);
    }

    /// Takes over an accepted stream of [perf](protocol::perf), unless the peer has too many: then it waits or is reset.
    ///
    /// A request for more than `max_download` bytes is refused.
    pub fn accept_perf(&mut self, connection: &mut Connection, now: Instant, id: StreamId, max_download: u64) {
        self.admit(connection, now, id, Task::Perf(Serve::new(max_download, now)), protocol::perf::MAX_INBOUND_STREAMS);
    }

    fn admit(&mut self, connection: &mut Connection, now: Instant, id: StreamId, task: Task, max: usize) {
        if self.tasks().filter(|other| mem::discriminant(*other) == mem::discriminant(&task)).count() < max {
            self.begin(connection, now, id, task);
        } else if !connection.stream(id).defer() {
            task::give_up(connection, id, Some(codes::stream::RESOURCE_LIMIT));
        }
    }

    /// Measures a round trip, unless that is under way. [`Event::Pinged`] follows.
    ///
    /// Pings share one stream, because rust-libp2p resets the first when a second arrives.
    ///
    /// # Errors
    /// The connection takes no streams, and no event follows.
    pub fn ping(&mut self, connection: &mut Connection, now: Instant, seed: Seed) -> Result<(), OpenError> {
        if !self.tasks().any(|task| matches!(task, Task::Ping(_))) {
            let id = open(connection, now, protocol::ping::PROTOCOL)?;
            self.begin_or_wait(connection, now, id, Task::Ping(Ping::new(seed)));
            return Ok(());
        }
        let kept = self.work.iter_mut().flat_map(|work| &mut work.tasks).find_map(|(id, task)| match task {
            Task::Ping(ping) => Some((*id, ping)),
            _ => None,
        });
        if let Some((id, ping)) = kept {
            ping.ask_again();
            self.advance(connection, now, id);
        }
        Ok(())
    }

    /// Whether an [`Event::Pinged`] is still to come.
    pub(crate) fn is_pinging(&self) -> bool {
        self.tasks().any(|task| matches!(task, Task::Ping(ping) if ping.is_wanted()))
    }

    /// Asks the peer to identify itself, unless that is under way. [`Event::Identified`] follows.
    ///
    /// There is one query at a time, because js-libp2p resets a second stream. Until the peer has identified itself, a
    /// failed query is repeated with backoff, unless the peer lacks the protocol.
    pub fn identify(&mut self, connection: &mut Connection, now: Instant) {
        self.cancel_retry();
        if !self.tasks().any(|task| matches!(task, Task::Ask(_))) {
            // Drawn before the query is sent, so that pushes from here on count as newer than the response.
            let task = Task::Ask(InfoReceiver::new(self.ticket()));
            self.open_or_fail(connection, now, task);
        }
    }

    /// Pushes this node's description. False if there will be no push: the connection is not open, or the peer does not
    /// support it.
    ///
    /// A push waits for the minimum interval since the last one, and for the end of the peer's queries. A failed push is
    /// repeated with backoff, at most eight times.
    pub fn push(&mut self, connection: &Connection) -> bool {
        // A peer whose connection is not open yet gets the new state when it asks.
        if !connection.is_open() {
            return false;
        }
        // It starts at the next timeout, so that changes which are made together leave together.
        self.push.changed();
        !self.push.is_unsupported()
    }

    /// Sends the description that [`Event::Describe`] has asked for. Without one, the stream is reset.
    pub fn handle_description(
        &mut self,
        connection: &mut Connection,
        now: Instant,
        id: StreamId,
        message: Option<Listener>,
    ) {
        if let Some(Task::Answer(tell) | Task::Push(tell)) = self.work.as_mut().and_then(|work| work.tasks.get_mut(&id))
        {
            tell.set(message);
            self.advance(connection, now, id);
        }
    }

    /// Whether an event of the connection has to be [handled](Self::handle_event). If it is about a stream, it concerns
    /// nothing else.
    #[inline]
    pub fn concerns(&self, event: &connection::Event) -> bool {
        match (event, &self.work) {
            (connection::Event::Closed | connection::Event::Migrated, _) => true,
            (_, None) => false,
            (connection::Event::OpenUnblocked, _) => true,
            (event, Some(work)) => event.stream().is_some_and(|id| work.tasks.contains_key(&id)),
        }
    }

    /// Handles an event of the connection. At its end, everything under way fails.
    pub fn handle_event(&mut self, connection: &mut Connection, now: Instant, event: &connection::Event) {
        if let Some(id) = event.stream() {
            return self.advance(connection, now, id);
        }
        if matches!(event, connection::Event::Migrated) {
            return self.handle_migrated(connection, now);
        }
        for task in self.work.as_mut().map(|work| mem::take(&mut work.unopened)).unwrap_or_default() {
            self.open_or_fail(connection, now, task);
        }
        if let Some(reason) = connection.close_reason().filter(|_| connection.is_closed()).cloned() {
            for (id, task) in self.work.as_mut().map(|work| mem::take(&mut work.tasks)).unwrap_or_default() {
                task::give_up(connection, id, None);
                self.end(connection, now, task.fail(OpenError::ConnectionLost(reason.clone())));
            }
            self.push = PushSchedule::default();
            self.cancel_retry();
        }
        self.tidy();
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        // Called for every message, and usually there is no task.
        let Some(work) = &self.work else { return self.push.poll_due() };
        earlier(self.push.poll_due().filter(|_| !self.is_answering()), work.poll_timeout())
    }

    /// Processes everything that is due at `now`. Early, late and repeated calls are harmless.
    pub fn handle_timeout(&mut self, connection: &mut Connection, now: Instant) {
        let is_due = |(_, task): &(&StreamId, &Task)| task.poll_timeout().is_some_and(|deadline| deadline <= now);
        while let Some((&id, _)) = self.work.iter().flat_map(|work| &work.tasks).find(is_due) {
            self.advance(connection, now, id);
        }
        if !self.is_answering() && self.push.start(now) {
            self.open_or_fail(connection, now, Task::Push(InfoSender::default()));
        }
        if self.work.as_ref().and_then(|work| work.identify_at).is_some_and(|at| at <= now) {
            self.identify(connection, now);
        }
    }

    /// Returns the next event, if any.
    #[inline]
    pub fn poll_event(&mut self) -> Option<Event> {
        let event = self.work.as_mut()?.events.pop_front();
        self.tidy();
        event
    }

    /// Updates the observed address. A dialer cannot see which one its NAT has chosen, and needs it for hole punching.
    fn handle_migrated(&mut self, connection: &mut Connection, now: Instant) {
        if connection.role() == Role::Listener {
            self.push(connection);
        } else if let Some(remote) = self.remote.as_mut().filter(|remote| remote.info().observed_addr.is_some())
            && !remote.is_observation_stale()
        {
            remote.mark_observation_stale();
            self.identify(connection, now);
        }
    }

    /// Whether the peer has yet to end a query. A push waits for that.
    ///
    /// go-libp2p ends a query after it has stored the answer. It reads a push concurrently, so an older answer could
    /// replace it, and the peer would keep outdated addresses and protocols until the next change.
    fn is_answering(&self) -> bool {
        self.tasks().any(|task| matches!(task, Task::Answer(_)))
    }

    fn cancel_retry(&mut self) {
        if let Some(work) = &mut self.work {
            work.identify_at = None;
        }
    }

    fn ticket(&mut self) -> Ticket {
        self.remote.get_or_insert_default().ticket()
    }

    fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.work.iter().flat_map(|work| work.tasks.values().chain(&work.unopened))
    }

    fn open_or_fail(&mut self, connection: &mut Connection, now: Instant, task: Task) {
        match open(connection, now, task.protocol()) {
            Ok(id) => self.begin_or_wait(connection, now, id, task),
            Err(error) => self.end(connection, now, task.fail(error)),
        }
    }

    fn begin_or_wait(&mut self, connection: &mut Connection, now: Instant, id: Option<StreamId>, task: Task) {
        match id {
            Some(id) => self.begin(connection, now, id, task),
            None => self.work.get_or_insert_default().unopened.push_back(task),
        }
    }

    fn begin(&mut self, connection: &mut Connection, now: Instant, id: StreamId, task: Task) {
        connection.stream(id).set_tracking(Tracking::Untracked);
        match task {
            Task::Answer(_) | Task::Push(_) => self.report(Event::Describe(id)),
            // Nothing is sent. If the stream cannot be finished, reading it returns the error.
            Task::Ask(_) => _ = connection.stream(id).finish(),
            Task::Echo(_) | Task::ReceivePush(_) | Task::Ping(_) | Task::Perf(_) => {}
        }
        self.work.get_or_insert_default().tasks.insert(id, task);
        self.advance(connection, now, id);
    }

    /// Continues a stream that may be ready, or whose deadline has passed.
    fn advance(&mut self, connection: &mut Connection, now: Instant, id: StreamId) {
        let Some(work) = &mut self.work else { return };
        let Some(done) = work.tasks.get_mut(&id).and_then(|task| task.advance(connection, now, id)) else { return };
        // After a ping that has succeeded, the stream is kept for the next.
        if !matches!(done, Done::Pinged(Ok(_))) {
            work.tasks.remove(&id);
        }
        self.end(connection, now, done);
        self.tidy();
    }

    fn end(&mut self, connection: &mut Connection, now: Instant, done: Done) {
        match done {
            Done::Nothing => {}
            Done::Pushed(outcome) => {
                self.push.finished(outcome);
                if outcome == PushOutcome::Failed && connection.takes_streams() {
                    self.push.retry();
                }
            }
            Done::Pinged(outcome) => self.report(Event::Pinged(outcome)),
            Done::PingAgain(seed) => self.open_or_fail(connection, now, Task::Ping(Ping::new(seed))),
            Done::Asked(ticket, outcome) => {
                match &outcome {
                    Ok(received) => self.remote.get_or_insert_default().identified(ticket, received),
                    // A query also fails when the connection ends, and then the peer must not arrive.
                    Err(_) if !connection.is_open() => {}
                    Err(failure) => self.handle_failed_query(now, failure),
                }
                self.report(Event::Identified(outcome));
            }
            Done::HeardPush(ticket, received) => {
                let remote = self.remote.get_or_insert_default();
                let before = remote.revision();
                remote.pushed(ticket, &received);
                if remote.revision() != before {
                    self.report(Event::Pushed(received));
                }
            }
        }
    }

    /// Schedules another query while the peer is unknown, because without its addresses it cannot be found or redialed.
    ///
    /// The same holds after a migration, because hole punching needs the new observed address.
    fn handle_failed_query(&mut self, now: Instant, failure: &Failure<protocol::identify::Error>) {
        let (first, longest) = IDENTIFY_PAUSE;
        let pause = first.saturating_mul(2_u32.saturating_pow(self.identify_failures.into())).min(longest);
        self.identify_failures = self.identify_failures.saturating_add(1);

        let is_unsupported = matches!(failure, Failure::Read(ReadError::Refused(RefuseReason::Unsupported)));
        if !is_unsupported && self.remote().is_none_or(RemoteInfo::is_observation_stale) {
            self.work.get_or_insert_default().identify_at = Some(now.saturating_add(pause));
        }
    }

    fn report(&mut self, event: Event) {
        room::push_back(&mut self.work.get_or_insert_default().events, event);
    }

    #[inline(never)]
    fn tidy(&mut self) {
        self.work.take_if(|work| {
            work.tasks.is_empty() && work.unopened.is_empty() && work.events.is_empty() && work.identify_at.is_none()
        });
    }
}

/// Opens a stream. `None` if that has to wait for [`OpenUnblocked`](connection::Event::OpenUnblocked).
fn open(connection: &mut Connection, now: Instant, protocol: ProtocolId) -> Result<Option<StreamId>, OpenError> {
    match connection.open(now, &[protocol]) {
        Err(OpenError::Blocked) => Ok(None),
        opened => opened.map(Some),
    }
}

impl Work {
    #[inline(never)]
    fn poll_timeout(&self) -> Option<Instant> {
        self.tasks.values().filter_map(Task::poll_timeout).chain(self.identify_at).min()
    }
}
