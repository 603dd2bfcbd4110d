//! The settings of quinn. Every default that would ask the system for randomness or time is replaced.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use quinn_proto::{
    ClientConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, NoneTokenStore, ServerConfig, TransportConfig,
    VarInt,
};
use septa_core::{
    Seed, SeedStream,
    quic::{BASE_WINDOW, MAX_STREAM_WINDOW},
    yamux,
};

use crate::{
    clock::Clock,
    congestion::Congestion,
    handshake::Starter,
    keys::{ResetKey, TokenKey},
    send_window,
};

/// Maximum number of first packets that wait for the scheduler's verdict; further ones are dropped. Stops a flood from
/// filling memory.
pub(crate) const MAX_INCOMING: usize = 256;
/// Maximum number of bytes that can follow such a packet before the verdict. For all of them, that is 4 MiB.
const MAX_INCOMING_LEN: u64 = 16 * 1024;
/// rust-libp2p gives a connection up after 10 s of silence.
const MAX_KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The first packet is repeated after three times this. The usual second would outlast a hole punch.
const INITIAL_RTT: Duration = Duration::from_millis(100);

pub(crate) const CONNECTION_ID_LEN: usize = 8;
pub(crate) const VERSION: u32 = 1;

pub(crate) fn endpoint(reset_key: ResetKey, seed: Seed) -> EndpointConfig {
    let (mut config, seed) = (EndpointConfig::new(Arc::new(reset_key)), Mutex::new(seed));
    config
        .supported_versions(vec![VERSION])
        .cid_generator(move || Box::new(Ids(seed.lock().unwrap_or_else(PoisonError::into_inner).public_stream())));
    config
}

/// The limits of a connection.
pub(crate) fn transport(limits: &yamux::Config, congestion: Arc<Congestion>) -> Arc<TransportConfig> {
    let streams = u32::try_from(limits.max_streams).unwrap_or(u32::MAX).min(1 << 16);
    let keep_alive = limits.keep_alive;
    let mut config = TransportConfig::default();
    config
        .max_concurrent_bidi_streams(streams.into())
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .datagram_receive_buffer_size(None)
        .stream_receive_window(limits.max_window.min(MAX_STREAM_WINDOW).into())
        .receive_window(VarInt::from_u32(BASE_WINDOW as u32))
        .send_window(send_window::MARGIN)
        .keep_alive_interval(keep_alive.map(|pings| pings.interval.min(MAX_KEEP_ALIVE)))
        .max_idle_timeout(keep_alive.and_then(|pings| pings.interval.saturating_add(pings.timeout).try_into().ok()))
        .initial_rtt(INITIAL_RTT)
        .congestion_controller_factory(congestion)
        // It would tell observers the round-trip time.
        .allow_spin(false);
    Arc::new(config)
}

pub(crate) fn server(starter: Arc<Starter>, token_key: TokenKey, clock: Arc<Clock>) -> ServerConfig {
    let mut config = ServerConfig::new(starter, Arc::new(token_key));
    config
        .max_incoming(MAX_INCOMING)
        .incoming_buffer_size(MAX_INCOMING_LEN)
        .incoming_buffer_size_total(MAX_INCOMING_LEN * MAX_INCOMING as u64)
        .time_source(clock);
    config
}

pub(crate) fn client(starter: Arc<Starter>, transport: Arc<TransportConfig>, mut seed: Seed) -> ClientConfig {
    let (mut config, first_id) = (ClientConfig::new(starter), Ids(seed.public_stream()).generate_cid());
    config
        .transport_config(transport)
        .token_store(Arc::new(NoneTokenStore))
        .initial_dst_cid_provider(Arc::new(move || first_id));
    config
}

struct Ids(SeedStream);

impl ConnectionIdGenerator for Ids {
    fn generate_cid(&mut self) -> ConnectionId {
        let mut id = [0; CONNECTION_ID_LEN];
        self.0.fill(&mut id);
        ConnectionId::new(&id)
    }

    fn cid_len(&self) -> usize {
        CONNECTION_ID_LEN
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}
