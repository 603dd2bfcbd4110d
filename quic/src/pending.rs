//! Connections that wait for the node's verdict.

use std::{net::SocketAddr, sync::Arc};

use quinn_proto::Incoming;
use septa_core::{
    Identity, Instant,
    connection::CloseReason,
    quic::{self, Setup},
};
use septa_tls::{Tls, quic::parts};

use crate::{
    config,
    congestion::Congestion,
    connection::{Connection, reason_of},
    endpoint::Shared,
    handshake::Starter,
};

pub(crate) struct Dialing {
    pub(crate) shared: Arc<Shared>,
    pub(crate) remote: SocketAddr,
    pub(crate) guest: Option<Arc<Identity>>,
}

impl quic::Pending for Dialing {
    fn ends(&self) -> (SocketAddr, SocketAddr) {
        (self.shared.socket, self.remote)
    }

    fn start(self: Box<Self>, now: Instant, mut setup: Setup<'_>) -> Result<Box<dyn quic::Connection>, CloseReason> {
        let Self { shared, remote, guest } = *self;
        let tls = match guest {
            Some(guest) => Arc::new(Tls::new(guest, parts(&shared.tls).1.clone(), setup.seed.child("guest"))),
            None => shared.tls.clone(),
        };
        let starter = Starter::new(tls, setup.expected, setup.seed.child("handshake"));
        let congestion = Congestion::new(setup.congestion);
        let config = config::client(starter.clone(), config::transport(setup.config, congestion.clone()), setup.seed);
        let mut state = shared.lock();
        let started = state.quinn.connect(shared.clock.to_std(now), config, remote, "");
        let (handle, quinn) = started.map_err(|error| CloseReason::Failed { cause: error.to_string() })?;
        state.routes.insert(handle, setup.key);
        drop(state);
        Ok(Box::new(Connection::new(shared, handle, quinn, (starter, congestion), false, setup.config)))
    }
}

pub(crate) struct Accepting {
    shared: Arc<Shared>,
    ends: (SocketAddr, SocketAddr),
    /// `None` once it has started.
    incoming: Option<Incoming>,
}

impl Accepting {
    pub(crate) fn new(shared: Arc<Shared>, incoming: Incoming) -> Self {
        let local = SocketAddr::new(incoming.local_ip().unwrap_or(shared.socket.ip()), shared.socket.port());
        Self { shared, ends: (local, incoming.remote_address()), incoming: Some(incoming) }
    }
}

impl quic::Pending for Accepting {
    fn ends(&self) -> (SocketAddr, SocketAddr) {
        self.ends
    }

    fn start(mut self: Box<Self>, now: Instant, setup: Setup<'_>) -> Result<Box<dyn quic::Connection>, CloseReason> {
        let (shared, incoming) = (self.shared.clone(), self.incoming.take().ok_or(CloseReason::Io)?);
        let starter = Starter::new(shared.tls.clone(), setup.expected, setup.seed);
        let mut config = (*shared.server).clone();
        let congestion = Congestion::new(setup.congestion);
        (config.crypto, config.transport) = (starter.clone(), config::transport(setup.config, congestion.clone()));
        let (is_unproven, mut reply, mut state) = (!incoming.remote_address_validated(), Vec::new(), shared.lock());
        match state.quinn.accept(incoming, shared.clock.to_std(now), &mut reply, Some(Arc::new(config))) {
            Ok((handle, quinn)) => {
                state.routes.insert(handle, setup.key);
                drop(state);
                Ok(Box::new(Connection::new(shared, handle, quinn, (starter, congestion), is_unproven, setup.config)))
            }
            Err(failed) => {
                if let Some(transmit) = &failed.response {
                    shared.reply(&mut state, transmit, reply);
                }
                Err(reason_of(failed.cause, &starter))
            }
        }
    }
}

impl Drop for Accepting {
    fn drop(&mut self) {
        let Some(incoming) = self.incoming.take() else { return };
        let (state, mut reply) = (&mut *self.shared.lock(), Vec::new());
        let transmit = state.quinn.refuse(incoming, &mut reply);
        self.shared.reply(state, &transmit, reply);
    }
}
