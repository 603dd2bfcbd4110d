//! Schedules the [`Services`] of each connection.

use alloc::{boxed::Box, string::String};
use core::{net::IpAddr, time::Duration};

use super::{Event, Host, Output, PingError, slots::index_of};
use crate::{
    Connection, ConnectionId, Identity, Instant, PeerId, Seed,
    connection::{self, OpenError, ReadError, WriteError},
    entry_point::EntryPoint,
    node::Path,
    protocol::{
        identify::{EncodeError, Info, Listener, Omitted, RemoteInfo},
        ping,
    },
    services::{self, Failure, Profile, Services},
    sync::Arc,
};

/// The state of ping and identify that all connections share.
#[derive(Debug)]
pub(super) struct Builtins {
    pub(super) seeds: Seed,
    /// The information that identify sends, with the addresses of the listeners.
    pub(super) info: Info,
    /// The protocol version of information that has none.
    pub(super) protocol_version: Option<String>,
    pub(super) profile: Profile,
    /// `None` if perf is not served.
    perf: Option<Perf>,
    /// A time of the host, and the Unix time at that moment.
    clock: (Instant, Duration),
}

/// How a host serves perf, which takes 64 KiB of zeros in the binary.
#[derive(Clone, Copy, Debug)]
pub(super) struct Perf {
    pub(super) max_download: u64,
    pub(super) accept: EntryPoint<AcceptPerf>,
}

type AcceptPerf = fn(&mut Services, &mut Connection, Instant, connection::StreamId, u64);

impl Builtins {
    pub(super) fn new(seeds: Seed) -> Self {
        Self {
            seeds,
            info: Info::default(),
            protocol_version: None,
            profile: Profile::default(),
            perf: None,
            clock: (Instant::EPOCH, Duration::ZERO),
        }
    }
}

impl Host {
    /// Measures the round-trip time to a connected peer. [`Event::Pinged`] follows.
    ///
    /// If a ping to the peer is under way, no second one is sent: one event answers both calls.
    ///
    /// # Errors
    /// No stream can be opened, and no event follows.
    pub fn ping(&mut self, now: Instant, peer: &PeerId) -> Result<ConnectionId, PingError> {
        self.advance(now);
        let now = self.now;
        let seed = self.builtins.as_mut().ok_or(PingError::Bare)?.seeds.child("ping");
        let id = self.node.connection_to(peer).filter(|id| self.slots.get(*id).is_some()).ok_or(OpenError::NotOpen)?;
        self.with_services(index_of(id), |services, connection| services.ping(connection, now, seed))
            .ok_or(OpenError::NotOpen)??;
        Ok(id)
    }

    /// Serves [perf](crate::protocol::perf), with downloads of at most `max_download` bytes. A bare host does not.
    ///
    /// This lets any peer use up the bandwidth. To measure, use a [`Measurement`](services::Measurement).
    pub fn serve_perf(&mut self, now: Instant, max_download: u64) {
        if let Some(builtins) = &mut self.builtins {
            builtins.perf = Some(Perf { max_download, accept: EntryPoint(Services::accept_perf) });
        }
        self.serve(now, &self.config.protocols.clone());
    }

    pub(super) fn served_perf(&self) -> Option<Perf> {
        self.builtins.as_ref()?.perf
    }

    /// Sets the information that identify sends from now on: addresses, versions and the signed record.
    ///
    /// The host fills in the public key, the observed address and the protocols that it serves, and pushes any change
    /// to connected peers. In place of `0.0.0.0` or `::`, a peer is told the IP at which it has reached this machine.
    /// A [bare](Self::bare) host sends nothing. Returns the parts that peers would not read.
    ///
    /// # Errors
    /// The versions are too long. Nothing has changed.
    #[doc(alias = "identify_push")]
    pub fn announce(&mut self, mut info: Info) -> Result<Omitted, EncodeError> {
        if let Some(builtins) = &self.builtins {
            info.protocol_version = info.protocol_version.or_else(|| builtins.protocol_version.clone());
            info.listen_addrs.retain(|addr| !builtins.profile.hides(addr));
        }

        let public_key = Some(self.credentials.public_key().clone());
        let listed = self.config.protocols.iter().filter(|it| it.is_listed() && !self.is_unannounced(it));
        let protocols = listed.cloned().collect();
        let info = Info { public_key, protocols, ..info };
        let (_, omitted) = Listener::with_omissions(&info)?;
        if !info.listen_addrs.is_empty() {
            self.node.note_several_sockets();
        }
        if let Some(builtins) = self.builtins.as_mut().filter(|builtins| builtins.info != info) {
            builtins.info = info;
            self.wake_machines();
            self.push_info();
        }
        Ok(omitted)
    }

    /// Signs the [announced](Self::announce) addresses from now on, and again when they change. Peer exchange passes on
    /// only nodes that do.
    ///
    /// `unix_time` is the time since 1970 at `now`. It numbers the records, so that peers prefer them to those of an
    /// earlier process. Returns false, and changes nothing, if `identity` is not that of the node or the host is bare.
    #[must_use]
    pub fn sign_addrs(&mut self, now: Instant, unix_time: Duration, identity: Arc<Identity>) -> bool {
        self.advance(now);
        let Some(builtins) = self.builtins.as_mut().filter(|_| identity.peer_id() == self.credentials.peer_id()) else {
            return false;
        };
        builtins.clock = (now, unix_time);
        builtins.profile.sign_with(identity, self.credentials.provider().clone());
        self.push_info();
        true
    }

    /// Handles the current addresses of the machine. Call it about once a second.
    ///
    /// Connections that have [lost their address](crate::node::Node::handle_interfaces) fail and are dialed again, and
    /// peers are told the new one. They also learn further addresses of a listener on `0.0.0.0` or `::`, to fall back on.
    pub fn handle_interfaces(&mut self, now: Instant, ips: &[IpAddr]) {
        self.advance(now);
        if self.builtins.as_mut().is_some_and(|builtins| builtins.profile.handle_interfaces(now, ips)) {
            self.push_info();
        }
        for (id, cause) in self.node_mut().handle_interfaces(now, ips) {
            self.handle_failure(now, id, &cause);
        }
    }

    /// Handles the end of a sleep in which the clock of `now` has stood still, as the monotonic one usually does.
    ///
    /// Compare the clock with the calendar once a second and before each round of calls. Call this if the calendar has
    /// gained more than 10 s. See [`Node::handle_wake`](crate::node::Node::handle_wake).
    #[doc(alias("suspend", "resume", "sleep"))]
    pub fn handle_wake(&mut self, now: Instant) {
        self.advance(now);
        self.node_mut().handle_wake(now);
    }

    /// Returns the identify information of a connection's peer, or `None` if it has sent none yet.
    #[doc(alias = "identify")]
    pub fn remote_info(&self, id: ConnectionId) -> Option<&RemoteInfo> {
        self.services(id)?.remote()
    }

    pub(super) fn services(&self, id: ConnectionId) -> Option<&Services> {
        self.slots.get(id)?.services.as_deref()
    }

    /// Tells the peers of all connections that identify has changed.
    pub(super) fn push_info(&mut self) {
        for id in self.slots.connections() {
            // Without services, nothing was sent to the peer yet. It gets the new state when it asks.
            if let Some(entry) = self.touch(id)
                && let Some(services) = &mut entry.services
            {
                services.push(&entry.connection);
            }
        }
    }

    /// Calls `f` with a connection and its services, queues the connection for the next poll, and handles their events.
    #[cold]
    pub(super) fn with_services<T>(
        &mut self,
        index: u32,
        f: impl FnOnce(&mut Services, &mut Connection) -> T,
    ) -> Option<T> {
        let entry = self.slots.at(index)?;
        entry.enqueue(&mut self.queue);
        let result = f(entry.services.get_or_insert_with(Box::default), &mut entry.connection);
        while let Some(event) = self.slots.at(index).and_then(|entry| entry.services.as_mut()?.poll_event()) {
            if let Some(event) = self.handle_service_event(index, event) {
                self.push(Output::Event(event));
            }
        }
        Some(result)
    }

    fn handle_service_event(&mut self, index: u32, event: services::Event) -> Option<Event> {
        let entry = self.slots.at(index)?;
        let now = self.now;
        let connection = entry.id;
        let peer = entry.connection.peer()?;
        let is_open = entry.connection.is_open();

        match event {
            services::Event::Describe(stream) => {
                let message = self.describe(connection);
                let entry = self.slots.at(index)?;
                entry.services.as_mut()?.handle_description(&mut entry.connection, now, stream, message);
                None
            }
            services::Event::Pinged(outcome) => {
                Some(Event::Pinged { peer, connection, outcome: outcome.map_err(ping_error) })
            }
            services::Event::Identified(Ok(received)) | services::Event::Pushed(received) => {
                self.node_mut().identified(now, connection, &received);
                Some(Event::Identified { peer, connection })
            }
            services::Event::Identified(Err(_)) => is_open.then_some(Event::IdentifyFailed { peer, connection }),
        }
    }

    fn describe(&mut self, connection: ConnectionId) -> Option<Listener> {
        let Builtins { info, profile, clock, .. } = &mut **self.builtins.as_mut()?;
        let node = &self.node;
        let endpoints = node.endpoints(connection)?;
        let slots = &self.slots;
        let local_ip = |id| Some(node.endpoints(id)?.local.socket()?.1.ip());
        let in_use = || slots.connections().into_iter().filter_map(local_ip).collect();
        let unix_time = clock.1.saturating_add(self.now.saturating_duration_since(clock.0));
        let is_direct = node.path(connection) == Some(Path::Direct);
        let ends = (&endpoints.local, is_direct.then_some(&endpoints.remote));
        profile.encode(self.now, unix_time, info.clone(), ends, in_use).map(|(message, _)| message)
    }
}

fn ping_error(failure: Failure<ping::Error>) -> PingError {
    match failure {
        Failure::Open(OpenError::ConnectionLost(_))
        | Failure::Read(ReadError::ConnectionLost(_))
        | Failure::Write(WriteError::ConnectionLost(_)) => PingError::Closed,
        Failure::Open(error) => error.into(),
        Failure::Read(ReadError::Refused(reason)) => PingError::Refused(reason),
        Failure::Read(_) | Failure::Write(_) => ping::Error::UnexpectedEof.into(),
        Failure::Protocol(error) => error.into(),
    }
}
