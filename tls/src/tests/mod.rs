//! Connections with TLS, in memory and in virtual time.

mod handshakes;
mod oracle;
mod transfers;

use std::{sync::Arc, time::Duration};

use septa_core::{
    Connection, ExpectedPeer, Instant, Link, ProtocolId, Seed,
    connection::{CloseReason, Config, DialSecurity, ProtocolError, Security, StreamId, TRANSMIT_BUFFER},
    crypto::AwsLc,
    noise::Credentials,
    testing::{Cuts, End, Pair, identity},
    tls::{Alert, CertificateError, CipherSuite, Error},
};

use crate::testing::credentials;

const ECHO: ProtocolId = ProtocolId::from_static("/echo");
const LATENCY: Duration = Duration::from_millis(10);
const AES: Security = Security::Tls(CipherSuite::Aes128Gcm);
const CHACHA: Security = Security::Tls(CipherSuite::ChaCha20Poly1305);

/// Identity 1 dials identity 2 with TLS and AES.
struct Ends {
    dialer: Arc<Credentials>,
    listener: Arc<Credentials>,
    config: Config,
    expected: ExpectedPeer,
    cuts: Cuts,
    seed: u8,
}

fn with_aes(number: u8) -> Arc<Credentials> {
    credentials(number, Arc::new(AwsLc), |tls| tls.aes_instructions(true))
}

fn config(dial_security: DialSecurity) -> Config {
    let mut config = Config { dial_security, protocols: [ECHO].into_iter().collect(), ..Config::default() };
    Arc::make_mut(&mut config.yamux).keep_alive = None;
    config
}

fn ends() -> Ends {
    let (config, expected) = (config(DialSecurity::Tls), ExpectedPeer::Exactly(identity(2).peer_id()));
    Ends { dialer: with_aes(1), listener: with_aes(2), config, expected, cuts: Cuts::Whole, seed: 0 }
}

impl Ends {
    fn join(self) -> Pair {
        let (now, config, mut seed) = (Instant::EPOCH, Arc::new(self.config), Seed::from_bytes([self.seed; 32]));
        let dialer =
            Connection::new(Link::dialer(self.expected, seed.child("dialer")), config.clone(), self.dialer, now);
        let listener = Connection::new(Link::listener(seed), config, self.listener, now);
        Pair::join(dialer, listener, now, LATENCY, self.cuts)
    }

    /// Runs until nothing is left to do.
    fn run(self) -> Pair {
        let mut pair = self.join();
        pair.run_for(Duration::from_secs(2));
        pair
    }
}

fn failed(error: impl Into<Error>) -> Option<CloseReason> {
    Some(CloseReason::Protocol(ProtocolError::Tls(error.into())))
}

fn reasons(pair: &mut Pair) -> [Option<CloseReason>; 2] {
    End::BOTH.map(|end| pair.connection(end).close_reason().cloned())
}

fn read_all(connection: &mut Connection, id: StreamId) -> Vec<u8> {
    let (mut all, mut buffer) = (Vec::new(), [0; 4096]);
    while let Ok(len @ 1..) = connection.stream(id).read(&mut buffer) {
        all.extend_from_slice(&buffer[..len]);
    }
    all
}

fn pseudo_random(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    Seed::from_bytes([5; 32]).public_stream().fill(&mut bytes);
    bytes
}
