//! One handshake: feeds records to rustls and collects the result.

use std::{net::Ipv4Addr, sync::Arc};

use rustls::{ClientConnection, CommonState, Connection, ServerConnection};
use septa_core::{
    Role,
    tls::{Alert, CipherSuite, Error, Finished, Handshake},
};

use crate::{config::Setup, crypto::Lent};

/// The label of the `tls-exporter` channel binding (RFC 9266).
pub(crate) const CHANNEL_BINDING: &[u8] = b"EXPORTER-Channel-Binding";

pub(crate) struct Running {
    /// An error means that rustls refused the configuration. The first record reports it.
    connection: Result<Connection, rustls::Error>,
    setup: Setup,
    lent: Option<Lent>,
}

impl Running {
    pub(crate) fn start(role: Role, setup: Setup, alpn: &[&[u8]], lent: Lent) -> Self {
        let mut lent = Some(lent);
        let connection = Lent::during(&mut lent, || match role {
            // libp2p has no server names. rustls requires one, and never sends an IP address.
            Role::Dialer => {
                ClientConnection::new(Arc::new(setup.client(alpn)?), Ipv4Addr::UNSPECIFIED.into()).map(Into::into)
            }
            Role::Listener => ServerConnection::new(Arc::new(setup.server(alpn)?)).map(Into::into),
        });
        Self { connection, setup, lent }
    }
}

impl Handshake for Running {
    fn handle_record(&mut self, mut record: &[u8]) -> Result<Option<Finished>, Error> {
        let connection = self.connection.as_mut().map_err(|error| failed(error))?;
        // rustls takes a long record in parts.
        while !record.is_empty() {
            if connection.read_tls(&mut record).map_err(|error| failed(&error))? == 0 {
                return Err(Alert::CLOSE_NOTIFY.into());
            }
            match Lent::during(&mut self.lent, || connection.process_new_packets()) {
                Ok(_) => {}
                Err(rustls::Error::AlertReceived(alert)) => return Err(Alert(alert.into()).into()),
                Err(error) => return Err(self.setup.verifier.refusal().unwrap_or_else(|| failed(&error))),
            }
        }
        if connection.is_handshaking() {
            return Ok(None);
        }
        finished(connection, &self.setup).map(Some).ok_or_else(|| failed(&"it ended without an authenticated peer"))
    }

    fn drain_into(&mut self, out: &mut Vec<u8>) {
        if let Ok(connection) = &mut self.connection {
            while connection.wants_write() && connection.write_tls(out).is_ok_and(|written| written > 0) {}
        }
    }
}

fn finished(connection: &Connection, setup: &Setup) -> Option<Finished> {
    let (client, server) = setup.secrets.take()?;
    let (sending, receiving) = match connection {
        Connection::Client(_) => (client, server),
        Connection::Server(_) => (server, client),
    };
    Some(Finished {
        public_key: setup.verifier.authenticated()?,
        has_own_certificate: **connection.peer_certificates()?.first()? == *setup.certificate.as_der(),
        alpn: connection.alpn_protocol().map(<[u8]>::to_vec),
        channel_binding: connection.export_keying_material([0; 32], CHANNEL_BINDING, Some(&[])).ok()?,
        suite: suite(connection)?,
        sending,
        receiving,
    })
}

pub(crate) fn suite(connection: &CommonState) -> Option<CipherSuite> {
    match connection.negotiated_cipher_suite()?.suite() {
        rustls::CipherSuite::TLS13_AES_128_GCM_SHA256 => Some(CipherSuite::Aes128Gcm),
        rustls::CipherSuite::TLS13_CHACHA20_POLY1305_SHA256 => Some(CipherSuite::ChaCha20Poly1305),
        _ => None,
    }
}

pub(crate) fn failed(cause: &dyn std::fmt::Display) -> Error {
    Error::Handshake(cause.to_string())
}
