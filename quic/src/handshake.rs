//! The TLS handshake of libp2p, as quinn asks for it.

use std::{
    any::Any,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use quinn_proto::{
    ConnectError, ConnectionId, Side, TransportError, TransportErrorCode,
    crypto::{self, ExportKeyingMaterialError, KeyPair, Keys, UnsupportedVersion},
    transport_parameters::TransportParameters,
};
use septa_core::{ExpectedPeer, Role, Seed, crypto::Provider, tls};
use septa_tls::{
    Tls,
    quic::{Handshake, initial_keys, parts},
};

use crate::{
    keys,
    stream_windows::{self, Withheld},
};

/// Starts the handshake of one connection.
pub(crate) struct Starter {
    tls: Arc<Tls>,
    expected: ExpectedPeer,
    seed: Mutex<Seed>,
    /// Why the handshake has failed at this end. quinn would keep only a text.
    pub(crate) failure: OnceLock<tls::Error>,
    /// Shared with the keys that the handshake yields.
    pub(crate) withheld: Arc<Withheld>,
}

impl Starter {
    pub(crate) fn new(tls: Arc<Tls>, expected: ExpectedPeer, seed: Seed) -> Arc<Self> {
        Arc::new(Self { tls, expected, seed: Mutex::new(seed), failure: OnceLock::new(), withheld: Arc::default() })
    }

    fn provider(&self) -> &Arc<dyn Provider> {
        parts(&self.tls).1
    }

    fn start(self: Arc<Self>, role: Role, parameters: &TransportParameters) -> Box<Session> {
        let (seed, mut encoded) = (self.seed.lock().unwrap_or_else(PoisonError::into_inner).child("tls"), Vec::new());
        parameters.write(&mut encoded);
        stream_windows::lower_initial(&mut encoded);
        let handshake = Handshake::start(&self.tls, role, self.expected, encoded, seed);
        Box::new(Session { starter: self, role, handshake })
    }
}

impl crypto::ClientConfig for Starter {
    fn start_session(
        self: Arc<Self>,
        _version: u32,
        _name: &str,
        parameters: &TransportParameters,
    ) -> Result<Box<dyn crypto::Session>, ConnectError> {
        Ok(self.start(Role::Dialer, parameters))
    }
}

// The endpoint lets only version 1 get here.
impl crypto::ServerConfig for Starter {
    fn initial_keys(&self, _version: u32, id: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        Ok(keys::of_packets(initial_keys(self.provider(), Role::Listener, id), &self.withheld))
    }

    fn retry_tag(&self, _version: u32, first: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        keys::retry_tag(&**self.provider(), first, &[packet])
    }

    fn start_session(self: Arc<Self>, _version: u32, parameters: &TransportParameters) -> Box<dyn crypto::Session> {
        self.start(Role::Listener, parameters)
    }
}

struct Session {
    starter: Arc<Starter>,
    role: Role,
    /// An error means that rustls has refused the configuration. The first input reports it.
    handshake: Result<Handshake, tls::Error>,
}

impl crypto::Session for Session {
    fn initial_keys(&self, id: &ConnectionId, _: Side) -> Keys {
        keys::of_packets(initial_keys(self.starter.provider(), self.role, id), &self.starter.withheld)
    }

    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        None
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        Some(Box::new(self.handshake.as_ref().ok()?.secured()?))
    }

    fn early_crypto(&self) -> Option<(Box<dyn crypto::HeaderKey>, Box<dyn crypto::PacketKey>)> {
        None
    }

    fn early_data_accepted(&self) -> Option<bool> {
        Some(false)
    }

    fn is_handshaking(&self) -> bool {
        self.handshake.as_ref().map_or(true, Handshake::is_handshaking)
    }

    fn read_handshake(&mut self, data: &[u8]) -> Result<bool, TransportError> {
        let read = self.handshake.as_mut().map_err(|error| (error.clone(), None)).and_then(|it| it.read(data));
        read.map(|()| false).map_err(|(error, alert)| {
            self.starter.failure.get_or_init(|| error);
            // The reason stays empty. It could name the peer that this end expects.
            let code = alert.map_or(TransportErrorCode::PROTOCOL_VIOLATION, TransportErrorCode::crypto);
            TransportError { code, frame: None, reason: String::new() }
        })
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        let side = if self.role == Role::Dialer { Side::Client } else { Side::Server };
        let encoded = self.handshake.as_ref().ok().and_then(Handshake::parameters);
        Ok(encoded.map(|mut encoded| TransportParameters::read(side, &mut encoded)).transpose()?)
    }

    fn write_handshake(&mut self, out: &mut Vec<u8>) -> Option<Keys> {
        self.handshake.as_mut().ok()?.write(out).map(|new| keys::of_packets(new, &self.starter.withheld))
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn crypto::PacketKey>>> {
        self.handshake.as_mut().ok()?.next_keys().map(|new| keys::of_payloads(new, &self.starter.withheld))
    }

    fn is_valid_retry(&self, first: &ConnectionId, header: &[u8], payload: &[u8]) -> bool {
        let Some((token, tag)) = payload.split_last_chunk() else { return false };
        keys::retry_tag(&**self.starter.provider(), first, &[header, token]) == *tag
    }

    fn export_keying_material(&self, _: &mut [u8], _: &[u8], _: &[u8]) -> Result<(), ExportKeyingMaterialError> {
        Err(ExportKeyingMaterialError)
    }
}
