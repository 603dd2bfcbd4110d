//! The datagrams that wait for each connection of an endpoint.
//!
//! Connections take them when their scheduler runs them, so that several threads can decrypt.

use std::{collections::BTreeMap, mem, net::IpAddr};

use quinn_proto::{ConnectionEvent, ConnectionHandle};
use septa_core::quic::Datagrams;

/// Maximum number of bytes that wait for one connection; further datagrams are dropped, as a full socket would. Stops a
/// peer that sends faster than its connection runs.
pub(crate) const MAX_QUEUED: usize = 4 * 1024 * 1024;
/// The same for all connections of a socket together.
pub(crate) const MAX_QUEUED_IN_ALL: usize = 32 * 1024 * 1024;

#[derive(Default)]
pub(crate) struct Routes {
    routes: BTreeMap<ConnectionHandle, Route>,
    queued: usize,
}

struct Route {
    key: u64,
    queue: Queue,
}

#[derive(Default)]
pub(crate) struct Queue {
    pub(crate) datagrams: Vec<Received>,
    pub(crate) len: usize,
}

/// A datagram that is not authenticated yet.
pub(crate) struct Received {
    pub(crate) event: ConnectionEvent,
    pub(crate) from: IpAddr,
    /// `None` if the socket does not report it.
    pub(crate) to: Option<IpAddr>,
}

impl Queue {
    fn memory(&self) -> usize {
        self.len + self.datagrams.len() * size_of::<Received>()
    }
}

impl Routes {
    pub(crate) fn insert(&mut self, handle: ConnectionHandle, key: u64) {
        self.routes.insert(handle, Route { key, queue: Queue::default() });
    }

    pub(crate) fn remove(&mut self, handle: ConnectionHandle) {
        self.take(handle);
        self.routes.remove(&handle);
    }

    /// Queues a datagram of `len` bytes. Returns the connection's key if it is the first that waits.
    pub(crate) fn push(
        &mut self,
        handle: ConnectionHandle,
        datagram: ConnectionEvent,
        len: usize,
        from: &Datagrams,
    ) -> Option<u64> {
        let Route { key, queue } = self.routes.get_mut(&handle)?;
        let memory = len + size_of::<Received>();
        if queue.memory() + memory > MAX_QUEUED || self.queued + memory > MAX_QUEUED_IN_ALL {
            return None;
        }

        self.queued += memory;
        queue.len += len;
        queue.datagrams.push(Received { event: datagram, from: from.remote.ip(), to: from.local_ip });
        (queue.datagrams.len() == 1).then_some(*key)
    }

    pub(crate) fn take(&mut self, handle: ConnectionHandle) -> Queue {
        let queue = self.routes.get_mut(&handle).map(|route| mem::take(&mut route.queue)).unwrap_or_default();
        self.queued -= queue.memory();
        queue
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use septa_core::{
        ExpectedPeer, Instant, Seed,
        crypto::RustCrypto,
        quic::{EndpointEvent, Setup},
    };

    use super::*;
    use crate::{Quic, testing::socket};

    /// Only a scheduler that runs connections apart from their socket lets datagrams wait.
    #[test]
    fn waiting_datagrams_are_limited_for_each_connection_and_in_all() {
        let (now, seed) = (Instant::EPOCH, || Seed::from_bytes([1; 32]));
        let endpoint =
            Quic::new(Arc::new(septa_tls::testing::tls(1, Arc::new(RustCrypto))), seed()).endpoint(socket(0));
        let mut connections = Vec::from_iter((0..=MAX_QUEUED_IN_ALL / MAX_QUEUED).map(|key| {
            let setup = Setup {
                key: key as u64,
                expected: ExpectedPeer::Any,
                seed: seed(),
                config: &Default::default(),
                congestion: None,
            };
            let (mut connection, mut out) = (endpoint.dial(socket(1), None).start(now, setup).unwrap(), [0; 1452]);
            connection.poll_transmit(now, &mut out).unwrap();
            // A short header for the source id of the first packet.
            let mut data = [0x40; 1400];
            data[1..9].copy_from_slice(&out[15..23]);
            for _ in 0..MAX_QUEUED / data.len() + 10 {
                endpoint.handle_datagrams(now, &Datagrams::new(socket(0), socket(1), data.len()), &data);
            }
            connection
        }));
        assert!(matches!(endpoint.poll_event(), Some(EndpointEvent::Received(0))));
        let lens = Vec::from_iter(connections.iter_mut().map(|connection| connection.handle_datagrams(now)));
        let (last, full) = lens.split_last().unwrap();
        assert!(full.iter().all(|len| (MAX_QUEUED * 3 / 4..=MAX_QUEUED).contains(len)) && *last < 20_000, "{lens:?}");
    }
}
