//! The DHT. Each query has a handle, from which the program receives its results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    host::{self, MachineId},
};
use septa_mesh::kad::{
    self, Config, Contact, Event, Kademlia, Mode, Outcome, QueryError, QueryId, Target, Validator, Values,
};

use super::{
    Host, Running,
    machines::Phase,
    mailboxes::{Key, Kind, message, unknown},
};
use crate::{Error, ErrorKind, Message, Output, Result, parse_peer};

type Dht = host::Running<Kademlia>;

/// A host's part in a DHT.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DhtMode {
    /// Responds to peers, and stores their provider records and any values outside `/pk/` and `/ipns/`.
    Server,
    /// The same, but refuses values.
    NoValues,
    /// Only sends requests.
    Client,
}

/// The queries that the program has not closed. `max_held_streams` bounds them.
#[derive(Default)]
pub(super) struct Queries {
    by_handle: BTreeMap<u64, Query>,
    /// The networks for which the program waits for [`Output::Sendable`].
    blocked: BTreeSet<MachineId>,
}

enum Query {
    Running(Goal, Outcome),
    Finished(Result<VecDeque<Message>>),
}

enum Goal {
    Find,
    Provide(kad::Key),
    Put,
    Get,
}

impl Host {
    /// Returns the handle of a DHT, which the first call joins in that `mode`.
    ///
    /// `network` is a name such as `office`, or a protocol that ends in a version, such as `/kameo/registry/1.0.0`.
    pub fn dht(&mut self, now: u64, network: &str, mode: DhtMode) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let mut config = parse_network(network)?;
        if mode == DhtMode::Client {
            config.mode = Mode::Client;
        }
        let values = if mode == DhtMode::Server { unverified_values() } else { Values::default() };
        running.name(config.protocol.clone(), |core| Ok(Kind::Dht(config.run_with_values(core, now, values)?)))
    }

    /// Starts a query that stores a value. Its result is an empty message, if `quorum` other servers have the value.
    ///
    /// Each query has a handle from which to [receive](Self::receive), and which must be [closed](Self::close). If
    /// starting one is blocked, [`Output::Sendable`] follows.
    pub fn dht_put(&mut self, now: u64, dht: u64, key: &[u8], value: &[u8], quorum: usize) -> Result<u64> {
        let key = parse_key(key)?;
        self.start_query(now, dht, Goal::Put, |machine, now| {
            machine.put(now, key, Bytes::copy_from_slice(value), quorum)
        })
    }

    /// Starts a query whose result is the value of `key`, if it has one. A `quorum` of 0 asks all closest servers.
    pub fn dht_get(&mut self, now: u64, dht: u64, key: &[u8], quorum: usize) -> Result<u64> {
        let key = parse_key(key)?;
        self.start_query(now, dht, Goal::Get, |machine, now| machine.get(now, key, (quorum > 0).then_some(quorum)))
    }

    /// Starts a query that announces this host as a provider of `key`. Its result is an empty message.
    pub fn dht_provide(&mut self, now: u64, dht: u64, key: &[u8]) -> Result<u64> {
        let key = parse_key(key)?;
        self.start_query(now, dht, Goal::Provide(key.clone()), |machine, now| Ok(machine.provide(now, key)?))
    }

    /// Starts a query with a result for each of up to `enough` providers. Spaces separate the addresses in its data.
    pub fn dht_find_providers(&mut self, now: u64, dht: u64, key: &[u8], enough: usize) -> Result<u64> {
        let target = Target::Providers(parse_key(key)?);
        self.start_query(now, dht, Goal::Find, |machine, now| Ok(machine.find(now, target, enough)?))
    }

    /// Starts a query that finds a peer and connects to it. Its result is like that for a provider.
    pub fn dht_find_peer(&mut self, now: u64, dht: u64, peer: &str) -> Result<u64> {
        let target = Target::Peer(parse_peer(peer)?);
        self.start_query(now, dht, Goal::Find, |machine, now| Ok(machine.find(now, target, 1)?))
    }

    /// Stops renewing the value and the provider record of `key`. Servers keep them until they expire.
    pub fn dht_withdraw(&mut self, dht: u64, key: &[u8]) -> Result<()> {
        let key = parse_key(key)?;
        let running = self.running()?;
        let dht = running.dht(dht)?;
        running.core[dht].withdraw(&key);
        running.core[dht].unpublish(&key);
        Ok(())
    }

    /// Takes all results of a query at once, in the way of [`receive`](Self::receive).
    pub fn dht_results(&mut self, query: u64) -> Result<Vec<Message>> {
        let Some(Kind::Query(..)) = self.running()?.kind(query) else { return Err(unknown("query")) };
        let mut results = Vec::new();
        loop {
            match self.receive(query) {
                Ok(result) => results.push(result),
                Err(error) if error.kind() == ErrorKind::Ended => return Ok(results),
                Err(error) => return Err(error),
            }
        }
    }

    fn start_query(
        &mut self,
        now: u64,
        dht: u64,
        goal: Goal,
        start: impl FnOnce(&mut Kademlia, Instant) -> std::result::Result<QueryId, QueryError>,
    ) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let dht = running.dht(dht)?;
        running.check_not_stopping()?;
        if running.mailboxes.len() >= running.max_held_streams {
            return Err(ErrorKind::Limit.because("max_held_streams is reached; close queries that have ended"));
        }
        if !running.core[dht].can_query() {
            running.queries.blocked.insert(dht.id());
            return Err(ErrorKind::Blocked.into());
        }

        let id = start(&mut running.core[dht], now).map_err(query_error)?;
        let handle = running.add_mailbox(Kind::Query(dht, id));
        running.queries.by_handle.insert(handle, Query::Running(goal, Outcome::default()));
        Ok(handle)
    }
}

impl Running {
    pub(super) fn handle_dht(&mut self, dht: Dht, event: Event) -> Option<Output> {
        let id = event.query();
        let key = Key::Query(dht.id(), id);
        let (handle, _) = self.mailboxes.find(&key)?;
        let query = self.queries.by_handle.get_mut(&handle)?;
        let Query::Running(goal, outcome) = query else { return None };
        outcome.handle(event);
        if !outcome.is_finished() {
            return None;
        }

        let results = goal.results(std::mem::take(outcome), &mut self.core[dht], id, self.identity.peer_id());
        *query = Query::Finished(results.map_err(query_error));
        self.unblock_queries(dht);
        self.mailboxes.receivable(&key)
    }

    pub(super) fn next_of_query(&mut self, handle: u64) -> Option<Result<Message>> {
        match self.queries.by_handle.get_mut(&handle)? {
            Query::Running(..) => matches!(self.phase, Phase::Stopped).then(|| Err(query_error(QueryError::Closed))),
            Query::Finished(Ok(results)) => {
                Some(results.pop_front().ok_or_else(|| ErrorKind::Ended.because("the query has no further result")))
            }
            Query::Finished(Err(error)) => Some(Err(error.clone())),
        }
    }

    pub(super) fn close_query(&mut self, handle: u64, dht: Dht, id: QueryId) {
        if let Some(Query::Running(..)) = self.queries.by_handle.remove(&handle) {
            self.core[dht].cancel(id);
            self.unblock_queries(dht);
        }
    }

    fn unblock_queries(&mut self, dht: Dht) {
        if self.queries.blocked.remove(&dht.id()) {
            self.pending.extend(self.mailboxes.sendable(&Key::Machine(dht.id()), None));
        }
    }

    fn dht(&self, handle: u64) -> Result<Dht> {
        match self.kind(handle) {
            Some(Kind::Dht(dht)) => Ok(dht),
            _ => Err(unknown("DHT")),
        }
    }
}

impl Goal {
    /// Takes the results of a finished query. Nothing proves the publisher of a value, so `local` stands for it.
    fn results(
        &self,
        outcome: Outcome,
        machine: &mut Kademlia,
        id: QueryId,
        local: PeerId,
    ) -> std::result::Result<VecDeque<Message>, QueryError> {
        let confirmation = || VecDeque::from([message(local, Bytes::new())]);
        match self {
            Self::Find => Ok(outcome.found(machine)?.iter().map(contact_message).collect()),
            Self::Provide(key) => outcome.provided(machine, key).map(|_| confirmation()),
            Self::Put => machine.take_put(id).ok_or(QueryError::Closed)?.map(|_| confirmation()),
            Self::Get => {
                let record = machine.take_get(id).ok_or(QueryError::Closed)??;
                Ok(VecDeque::from_iter(record.map(|record| message(local, record.value))))
            }
        }
    }
}

/// Peers rely on servers to verify the values of IPFS's namespaces, so this host stores none of those for them.
fn unverified_values() -> Values {
    let unstored = Validator::any().senders(|_, _| false);
    Values::any().namespace("pk", unstored.clone()).namespace("ipns", unstored)
}

fn contact_message(contact: &Contact) -> Message {
    let mut addresses: Vec<_> = contact.addrs.iter().map(|address| format!("{address}/p2p/{}", contact.id)).collect();
    // A name from a peer must neither split the list nor control a terminal.
    addresses.retain(|address| address.bytes().all(|byte| byte.is_ascii_graphic()));
    message(contact.id, addresses.join(" ").into())
}

fn parse_network(network: &str) -> Result<Config> {
    let last_part = network.strip_prefix('/').and_then(|path| path.rsplit_once('/')).map(|(_, last)| last);
    if last_part.is_some_and(|last| last.starts_with(|first: char| first.is_ascii_digit())) {
        Config::for_protocol(network).map_err(|error| ErrorKind::Invalid.because(error))
    } else {
        Config::new(network).map_err(|error| ErrorKind::Invalid.because(error))
    }
}

fn parse_key(key: &[u8]) -> Result<kad::Key> {
    kad::Key::new(key).map_err(|error| ErrorKind::Invalid.because(error))
}

/// Replaces the advice that names settings of Rust.
fn query_error(error: QueryError) -> Error {
    match error {
        QueryError::NoServers => ErrorKind::NotConnected
            .because(error),
        QueryError::Incomplete => ErrorKind::Lost.because(error),
        QueryError::Closed => ErrorKind::Denied.because("the node has shut down"),
        QueryError::Limit(_) => ErrorKind::Limit.because("this node renews too many keys; withdraw one"),
        QueryError::TooLong { max } => ErrorKind::Limit.because(format_args!("the value is longer than {max} bytes")),
        QueryError::NoAddress => ErrorKind::Refused.because(
            "this node has no address at which peers could reach it; listen, and behind a NAT announce one or use a relay",
        ),
        QueryError::ValueRefused => ErrorKind::Refused
            .because("no DHT server has accepted the value; they store no values, find it invalid, or are full"),
        _ => ErrorKind::Refused.because(error),
    }
}
