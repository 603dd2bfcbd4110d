//! Two connections that use TLS records. The handshake is rustls's work, so fixed secrets stand in for it.

use std::sync::Arc;

use septa_core::{
    ExpectedPeer, ProtocolId, Role, Seed,
    connection::DialSecurity,
    crypto::RustCrypto,
    noise::Credentials,
    testing::identity,
    tls::{CipherSuite, Error, Finished, Handshake, Handshaker, TrafficSecret},
};

use crate::Ends;

/// Connects two nodes that serve `protocol`.
pub fn ends(protocol: ProtocolId) -> Ends {
    let credentials = [1, 2].map(|number| {
        let noise = Credentials::new(&identity(number), Arc::new(RustCrypto), Seed::from_bytes([number; 32]));
        Arc::new(noise.with_tls(Arc::new(Fixed { own: number, has_sent: false })))
    });
    Ends::with(credentials, DialSecurity::TlsOrNoise, protocol)
}

/// Sends one empty record, and finishes with the peer's.
#[derive(Clone, Debug)]
struct Fixed {
    own: u8,
    has_sent: bool,
}

impl Handshaker for Fixed {
    fn start(&self, _: Role, _: ExpectedPeer, _: &[&[u8]], _: Seed) -> Box<dyn Handshake> {
        Box::new(self.clone())
    }
}

impl Handshake for Fixed {
    fn handle_record(&mut self, _: &[u8]) -> Result<Option<Finished>, Error> {
        let peer = 3 - self.own;
        Ok(Some(Finished {
            public_key: identity(peer).public_key().clone(),
            has_own_certificate: false,
            alpn: None,
            channel_binding: [0; 32],
            suite: CipherSuite::ChaCha20Poly1305,
            sending: TrafficSecret::from_bytes(&[self.own; 32]),
            receiving: TrafficSecret::from_bytes(&[peer; 32]),
        }))
    }

    fn drain_into(&mut self, out: &mut Vec<u8>) {
        if !std::mem::replace(&mut self.has_sent, true) {
            out.extend([22, 3, 3, 0, 0]);
        }
    }
}
