//! The handshake inside QUIC, for `septa-quic`. It is not for applications, and can change in any release.

use std::{net::Ipv4Addr, sync::Arc};

pub use rustls::quic::{HeaderProtectionKey, Keys, PacketKey, PacketKeySet};
use rustls::{
    Side,
    quic::{ClientConnection, Connection, KeyChange, ServerConnection, Space, Version},
};
use septa_core::{
    ExpectedPeer, Identity, Role, Seed,
    crypto::Provider,
    quic::Event,
    tls::{Error, MAX_HANDSHAKE_LEN},
};

use crate::{
    Tls,
    config::Setup,
    crypto::{AES, Lent},
    handshake::{CHANNEL_BINDING, failed, suite},
};

/// QUIC between two Septa nodes, which use their extensions. Other implementations skip the name.
const ALPN_SEPTA: &[u8] = b"libp2p+receipts";
const ALPN: [&[u8]; 2] = [ALPN_SEPTA, b"libp2p"];

/// The identity and the cryptography of `tls`.
pub fn parts(tls: &Tls) -> (&Arc<Identity>, &Arc<dyn Provider>) {
    (&tls.identity, &tls.provider)
}

/// Derives the keys of the first packets, which anybody can do.
pub fn initial_keys(provider: &Arc<dyn Provider>, role: Role, connection_id: &[u8]) -> Keys {
    let side = if role == Role::Dialer { Side::Client } else { Side::Server };
    let mut lent = Some(Lent::new(provider.clone(), Seed::from_bytes([0; 32])));
    Lent::during(&mut lent, || Keys::initial(Version::V1, &AES, &crate::crypto::Aead::Aes128Gcm, connection_id, side))
}

/// One end of a handshake, and afterwards the source of new keys.
pub struct Handshake {
    connection: Connection,
    setup: Setup,
    lent: Option<Lent>,
    /// The keys under which the next input arrives.
    space: Space,
    next_secrets: Option<rustls::quic::Secrets>,
    /// What earlier input has left of [`MAX_HANDSHAKE_LEN`].
    budget: usize,
}

impl Handshake {
    /// Starts a handshake that carries QUIC's transport `parameters`.
    ///
    /// # Errors
    /// rustls has refused the configuration.
    pub fn start(
        tls: &Tls,
        role: Role,
        expected: ExpectedPeer,
        parameters: Vec<u8>,
        seed: Seed,
    ) -> Result<Self, Error> {
        let (setup, mut lent) = (tls.setup(expected), Some(Lent::new(tls.provider.clone(), seed)));
        let connection = Lent::during(&mut lent, || match role {
            Role::Dialer => {
                let (config, name) = (Arc::new(setup.client(&ALPN)?), Ipv4Addr::UNSPECIFIED.into());
                ClientConnection::new(config, Version::V1, name, parameters).map(Connection::from)
            }
            Role::Listener => {
                ServerConnection::new(Arc::new(setup.server(&ALPN)?), Version::V1, parameters).map(Into::into)
            }
        });
        let connection = connection.map_err(|error| failed(&error))?;
        Ok(Self { connection, setup, lent, space: Space::Initial, next_secrets: None, budget: MAX_HANDSHAKE_LEN })
    }

    /// Processes input.
    ///
    /// # Errors
    /// The handshake has failed, with the alert for the peer if there is one.
    pub fn read(&mut self, data: &[u8]) -> Result<(), (Error, Option<u8>)> {
        self.budget = self.budget.checked_sub(data.len()).ok_or((Error::HandshakeTooLong, None))?;
        Lent::during(&mut self.lent, || self.connection.read_hs_in_space(data, self.space)).map_err(|error| {
            (self.setup.verifier.refusal().unwrap_or_else(|| failed(&error)), self.connection.alert().map(u8::from))
        })?;
        if !self.connection.is_handshaking() {
            self.space = Space::ApplicationData;
        }
        Ok(())
    }

    /// Appends output to `out`. Returns new keys if later output needs them.
    pub fn write(&mut self, out: &mut Vec<u8>) -> Option<Keys> {
        match Lent::during(&mut self.lent, || self.connection.write_hs(out))? {
            KeyChange::Handshake { keys } => {
                self.space = Space::Handshake;
                Some(keys)
            }
            KeyChange::OneRtt { keys, next } => {
                self.next_secrets = Some(next);
                Some(keys)
            }
        }
    }

    /// Derives the keys that follow the next key update.
    pub fn next_keys(&mut self) -> Option<PacketKeySet> {
        let secrets = self.next_secrets.as_mut()?;
        Some(Lent::during(&mut self.lent, || secrets.next_packet_keys()))
    }

    /// Whether it is still running.
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// The peer's transport parameters, once they have arrived.
    pub fn parameters(&self) -> Option<&[u8]> {
        self.connection.quic_transport_parameters()
    }

    /// The result, if the peer is authenticated.
    pub fn secured(&self) -> Option<Event> {
        Some(Event::Secured {
            public_key: Box::new(self.setup.verifier.authenticated()?),
            has_own_certificate: **self.connection.peer_certificates()?.first()? == *self.setup.certificate.as_der(),
            channel_binding: self.connection.export_keying_material([0; 32], CHANNEL_BINDING, Some(&[])).ok()?,
            suite: suite(&self.connection)?,
            is_septa: self.connection.alpn_protocol() == Some(ALPN_SEPTA),
        })
    }
}
