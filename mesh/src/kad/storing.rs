//! The server's side of values: runs each request against the store, whose results can come later.

use alloc::collections::{BTreeMap, VecDeque};
use core::{cmp::Ordering, task::Poll};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    machine::{Inquiry, Reply},
    metrics::Metrics,
    shares::{Share, Shares},
};

use super::{
    Kademlia, Key, Mode, QueryId, Record, StoreId,
    memory_store::MemoryStore,
    pending::HARD_DEADLINE,
    wire::{self, Kind},
};

/// Maximum number of requests that wait for the application's store. Stops a crowd from filling memory.
const MAX_JOBS: usize = 512;
/// Beyond this number of them, each peer gets only one. Stops a few peers from taking all places.
const SHARED_JOBS: usize = 256;
/// Maximum number of those from one peer.
const MAX_JOBS_PER_PEER: usize = 32;

#[derive(Debug)]
pub(super) struct Storing {
    pub(super) memory: MemoryStore,
    /// The oldest first.
    jobs: BTreeMap<StoreId, Job>,
    shares: Shares<PeerId>,
    /// Only the peers that have a job.
    by_peer: BTreeMap<PeerId, Share>,
    last_id: u64,
    /// [`Reply::Never`] is a refusal.
    pub(super) replies: VecDeque<(Inquiry, Reply)>,
}

#[derive(Debug)]
struct Job {
    key: Key,
    from: PeerId,
    deadline: Instant,
    task: Task,
}

#[derive(Debug)]
enum Task {
    PeerGet(Inquiry),
    OwnGet(QueryId),
    /// The put of a peer has its request, and the response that confirms it.
    Put {
        record: Record,
        stage: Stage,
        echo: Option<(Inquiry, Bytes)>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    /// Waits for earlier puts of the key. Otherwise two could each beat the old value, and the worse be written last.
    Queued,
    Reading,
    Writing,
}

impl Default for Storing {
    fn default() -> Self {
        Self {
            memory: MemoryStore::default(),
            jobs: BTreeMap::new(),
            shares: Shares::new(SHARED_JOBS).with_reserve(1, MAX_JOBS),
            by_peer: BTreeMap::new(),
            last_id: 0,
            replies: VecDeque::new(),
        }
    }
}

impl Storing {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.jobs.values().take(1).map(|job| job.deadline).chain(self.memory.next_expiry()).min()
    }

    /// Counts the requests that wait for the application's store, or whose replies were not taken yet.
    pub(super) fn pending(&self) -> usize {
        self.jobs.len().saturating_add(self.replies.len())
    }

    /// Adds a job. `None` at a limit.
    fn add(&mut self, now: Instant, from: PeerId, key: &Key, task: Task) -> Option<StoreId> {
        let empty = Share::default();
        let share = self.by_peer.get(&from).unwrap_or(&empty);
        if share.held() >= MAX_JOBS_PER_PEER || !self.shares.has_room(share) {
            return None;
        }

        self.shares.charge(self.by_peer.entry(from).or_default(), 1);
        self.last_id = self.last_id.wrapping_add(1);
        let id = StoreId(self.last_id);
        self.jobs.insert(id, Job { key: key.clone(), from, deadline: now.saturating_add(HARD_DEADLINE), task });
        Some(id)
    }

    fn remove(&mut self, id: StoreId) -> Option<Job> {
        let job = self.jobs.remove(&id)?;
        if let Some(share) = self.by_peer.get_mut(&job.from) {
            self.shares.refund(share, 1);
            if share.held() == 0 {
                self.by_peer.remove(&job.from);
            }
        }
        Some(job)
    }

    /// Returns the oldest put of `key` if it has not begun, and counts it as reading.
    fn next_put(&mut self, key: &Key) -> Option<StoreId> {
        let (id, stage) = self.jobs.iter_mut().find_map(|(id, job)| match &mut job.task {
            Task::Put { stage, .. } if job.key == *key => Some((*id, stage)),
            _ => None,
        })?;
        if *stage != Stage::Queued {
            return None;
        }
        *stage = Stage::Reading;
        Some(id)
    }

    fn end_put(&mut self, id: StoreId, is_stored: bool) {
        if let Some(Job { task: Task::Put { echo: Some((request, echo)), .. }, .. }) = self.remove(id) {
            self.replies.push_back((request, if is_stored { Reply::Now(echo) } else { Reply::Never }));
        }
    }

    /// Returns the reply to the request that has just been passed to the store.
    fn take_reply(&mut self, request: Inquiry) -> Reply {
        let index = self.replies.iter().rposition(|(id, _)| *id == request);
        index.and_then(|index| self.replies.remove(index)).map_or(Reply::Later, |(_, reply)| reply)
    }
}

impl Kademlia {
    /// Passes the result of a pending [`Store::read`](super::Store::read). One that comes too late is ignored.
    pub fn finish_read(&mut self, now: Instant, id: StoreId, record: Option<Record>) {
        let Some(key) = self.storing.jobs.get(&id).map(|job| job.key.clone()) else { return };
        self.handle_read(now, id, record);
        self.run_puts(now, &key);
        self.advance(now);
    }

    /// Passes the result of a pending [`Store::write`](super::Store::write). One that comes too late is ignored.
    pub fn finish_write(&mut self, now: Instant, id: StoreId, is_stored: bool) {
        if let Some(Job { key, task: Task::Put { stage: Stage::Writing, .. }, .. }) = self.storing.jobs.get(&id) {
            let key = key.clone();
            self.storing.end_put(id, is_stored);
            self.run_puts(now, &key);
        }
    }

    /// Handles a `GET_VALUE`. `None` refuses it.
    pub(super) fn serve_get(&mut self, now: Instant, from: PeerId, request: Inquiry, key: &[u8]) -> Option<Reply> {
        let Some(key) = Key::new(key).ok().filter(|key| self.stores(key)) else {
            return Some(Reply::Now(self.name_peers(from, Kind::GetValue, key, None)));
        };
        let id = self.storing.add(now, from, &key, Task::PeerGet(request))?;
        self.read(now, id, &key);
        Some(self.storing.take_reply(request))
    }

    /// Handles a `PUT_VALUE`. `None` refuses it.
    pub(super) fn serve_put(
        &mut self,
        now: Instant,
        from: PeerId,
        request: Inquiry,
        key: &[u8],
        encoded: Option<&[u8]>,
    ) -> Option<Reply> {
        let key = Key::new(key).ok()?;
        let validator = self.values.validator(&key)?;
        let record = Record::decode(encoded?, now, self.values.lifetime)?;
        if record.key != key || !self.values.call(false, || (validator.can_put)(&key, &from)) {
            return None;
        }
        self.values.check_value(&key, &record.value).ok()?;

        let echo = Some((request, wire::encode_put(key.as_bytes(), encoded?)));
        self.storing.add(now, from, &key, Task::Put { record, stage: Stage::Queued, echo })?;
        self.run_puts(now, &key);
        Some(self.storing.take_reply(request))
    }

    /// Passes this node's own copy of `key`, or its lack, to a get.
    pub(super) fn read_own_copy(&mut self, now: Instant, query: QueryId, key: &Key) {
        if self.stores(key)
            && let Some(id) = self.storing.add(now, self.local.id, key, Task::OwnGet(query))
        {
            self.read(now, id, key);
        } else {
            self.handle_own_copy(query, None);
        }
    }

    /// Stores a valid record on this node, if it is a server for its key.
    pub(super) fn write_own_copy(&mut self, now: Instant, record: Record) {
        let key = record.key.clone();
        if self.stores(&key) {
            self.storing.add(now, self.local.id, &key, Task::Put { record, stage: Stage::Queued, echo: None });
            self.run_puts(now, &key);
        }
    }

    /// Deletes expired values, and refuses the requests that the store has not finished in time.
    pub(super) fn expire_values(&mut self, now: Instant) {
        self.storing.memory.expire(now, &self.values);
        while let Some((&oldest, _)) = self.storing.jobs.first_key_value().filter(|(_, job)| job.deadline <= now)
            && let Some(job) = self.storing.remove(oldest)
        {
            self.fail_task(now, job.task);
            self.run_puts(now, &job.key);
        }
    }

    pub(super) fn collect_store_metrics(&self, metrics: &mut Metrics) {
        let labels = [("protocol", self.config.protocol.as_str())];
        let memory = &self.storing.memory;
        metrics.add("septa_dht_values", "Values in the built-in store.", &labels, memory.len());
        metrics.add("septa_dht_value_bytes", "Room that those values take in the store.", &labels, memory.bytes);
    }

    /// Refuses a request for which the store has no result.
    fn fail_task(&mut self, now: Instant, task: Task) {
        match task {
            Task::PeerGet(request) | Task::Put { echo: Some((request, _)), .. } => {
                self.storing.replies.push_back((request, Reply::Never));
            }
            Task::OwnGet(query) => {
                self.handle_missed_copy(now, query);
                self.handle_own_copy(query, None);
            }
            Task::Put { echo: None, .. } => {}
        }
    }

    fn stores(&self, key: &Key) -> bool {
        self.config.mode == Mode::Server && self.values.validator(key).is_some()
    }

    fn run_puts(&mut self, now: Instant, key: &Key) {
        while let Some(id) = self.storing.next_put(key) {
            self.read(now, id, key);
        }
    }

    fn read(&mut self, now: Instant, id: StoreId, key: &Key) {
        let result = match &mut self.values.store {
            Some(store) => self.values.guard.call(|| store.read(now, id, key)),
            None => Some(Poll::Ready(self.storing.memory.get(key).cloned())),
        };
        match result {
            Some(Poll::Ready(record)) => self.handle_read(now, id, record),
            Some(Poll::Pending) => {}
            // If a panic counted as a missing record, a worse value could replace the stored one.
            None => {
                if let Some(job) = self.storing.remove(id) {
                    self.fail_task(now, job.task);
                }
            }
        }
    }

    fn write(&mut self, now: Instant, id: StoreId, from: PeerId, record: Record) {
        let result = match &mut self.values.store {
            Some(store) => self.values.guard.call(|| store.write(now, id, from, record)).unwrap_or(Poll::Ready(false)),
            None => Poll::Ready(self.storing.memory.put(&self.values, from, record)),
        };
        if let Poll::Ready(is_stored) = result {
            self.storing.end_put(id, is_stored);
        }
    }

    fn handle_read(&mut self, now: Instant, id: StoreId, stored: Option<Record>) {
        let Some(job) = self.storing.jobs.get_mut(&id) else { return };
        let from = job.from;
        let key = job.key.clone();
        let stored = stored.filter(|record| record.expires > now && record.key == key);

        match &mut job.task {
            &mut Task::PeerGet(request) => {
                self.storing.remove(id);
                let record = stored.map(|record| record.encode(now));
                let response = self.name_peers(from, Kind::GetValue, key.as_bytes(), record.as_deref());
                self.storing.replies.push_back((request, Reply::Now(response)));
            }
            &mut Task::OwnGet(query) => {
                self.storing.remove(id);
                self.handle_own_copy(query, stored);
            }
            Task::Put { record, stage: stage @ Stage::Reading, .. } => {
                *stage = Stage::Writing;
                let record = record.clone();
                match self.select(from, record, stored) {
                    Some(record) => self.write(now, id, from, record),
                    None => self.storing.end_put(id, false),
                }
            }
            Task::Put { .. } => {}
        }
    }

    /// Returns the record to write when `from` sends a `new` one. `None` if the old one has to stay.
    fn select(&self, from: PeerId, new: Record, old: Option<Record>) -> Option<Record> {
        let Some(old) = old else { return Some(new) };
        if old.value == new.value {
            // Otherwise any peer could delete a signed value, by sending it again with a lifetime of a second.
            // Sending a value again never shortens its life.
            return Some(Record { expires: old.expires.max(new.expires), ..old });
        }
        // A value can have a date of its own, as in IPNS.
        if self.values.check_value(&old.key, &old.value).is_err() {
            return Some(new);
        }

        // A repair, or the hourly replication of rust-libp2p, must not undo a later put.
        let is_older_copy = new.publisher.is_some_and(|publisher| publisher != from) && new.expires <= old.expires;
        match self.values.compare(&new.key, &new.value, &old.value) {
            Ordering::Less => None,
            Ordering::Equal if is_older_copy => None,
            Ordering::Equal | Ordering::Greater => Some(new),
        }
    }
}
