//! Remembers who has served a protocol, so that calls wait for a restarted server that listens before it serves.

use core::time::Duration;

use crate::{ConnectionId, Instant, collections::OrdMap};

/// The most servers that a machine remembers. The one that has answered longest ago gives way.
const MAX_SERVERS: usize = 1024;
/// How long a server can lack the protocol. Bounds the delay of calls to one that has dropped it, if each is cancelled.
const MAX_LACK: Duration = Duration::from_secs(60);

/// The servers that have answered calls, each named by a `K`.
pub(crate) struct Served<K> {
    servers: OrdMap<K, Server>,
    /// True on a host with a bounded heap, which has no room for this.
    pub(crate) is_off: bool,
}

struct Server {
    /// Where and when it has last answered.
    answered: (ConnectionId, Instant),
    lacks_since: Option<Instant>,
}

impl<K: Ord + Clone> Served<K> {
    pub(crate) fn handle_success(&mut self, key: K, connection: ConnectionId, now: Instant) {
        let latest = Server { answered: (connection, now), lacks_since: None };
        match self.servers.get_mut(&key) {
            Some(server) => *server = latest,
            None if self.is_off => {}
            None => _ = self.servers.insert(key, latest),
        }

        if self.servers.len() > MAX_SERVERS {
            let oldest = self.servers.iter().min_by_key(|(_, server)| server.answered.1).map(|(key, _)| key.clone());
            if let Some(oldest) = oldest {
                self.servers.remove(&oldest);
            }
        }
    }

    /// Handles a refusal of the protocol. Returns whether the server is expected to serve it soon.
    ///
    /// On the connection on which it has answered, it has stopped serving by its own choice.
    pub(crate) fn handle_refusal(&mut self, key: &K, connection: ConnectionId, now: Instant) -> bool {
        let Some(server) = self.servers.get_mut(key) else { return false };
        let lack = now.saturating_duration_since(*server.lacks_since.get_or_insert(now));
        server.answered.0 != connection && lack < MAX_LACK
    }

    /// Notes that a call has waited in vain, so that later ones do not.
    pub(crate) fn forget(&mut self, key: &K) {
        self.servers.remove(key);
    }
}

impl<K> Default for Served<K> {
    fn default() -> Self {
        Self { servers: OrdMap::new(), is_off: false }
    }
}
