//! The state machine. It lives in memory, and Raft rebuilds it from the log after a restart.

use std::{
    collections::HashMap,
    fmt, io,
    sync::{Arc, Mutex},
};

use futures_util::{Stream, TryStreamExt};
use openraft::{
    EntryPayload, RaftSnapshotBuilder, StoredMembership,
    storage::{EntryResponder, RaftStateMachine},
    type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf},
};
use serde::{Deserialize, Serialize};

use crate::{Mistake, Types};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Write {
    /// Identifies the client.
    pub session: u64,
    /// Counts the writes of the session, from 1.
    pub sequence: u64,
    pub key: String,
    pub value: String,
    /// If set, the write happens only if the key has this value.
    pub expected: Option<String>,
}

impl Write {
    pub fn size(&self) -> usize {
        self.key.len() + self.value.len() + self.expected.as_ref().map_or(0, String::len)
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} = {:?}", self.key, self.value)
    }
}

/// The last write of a client.
struct Session {
    sequence: u64,
    was_written: bool,
}

#[derive(Default)]
struct State {
    values: HashMap<String, String>,
    sessions: HashMap<u64, Session>,
    applied: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
}

#[derive(Clone)]
pub struct Store {
    state: Arc<Mutex<State>>,
    mistake: Option<Mistake>,
}

impl Store {
    pub fn new(mistake: Option<Mistake>) -> Self {
        Self { state: Arc::default(), mistake }
    }

    pub fn get(&self, key: &str) -> Option<String> {
        self.state.lock().unwrap().values.get(key).cloned()
    }

    /// Returns whether the entry has set a value.
    fn apply_entry(&self, entry: EntryOf<Types>) -> bool {
        let mut state = self.state.lock().unwrap();
        state.applied = Some(entry.log_id);

        match entry.payload {
            EntryPayload::Normal(write) => self.apply_write(&mut state, write),
            EntryPayload::Membership(members) => {
                state.membership = StoredMembership::new(state.applied, members);
                false
            }
            EntryPayload::Blank => false,
        }
    }

    fn apply_write(&self, state: &mut State, write: Write) -> bool {
        // A retried write can be in the log twice. Its second copy only repeats the result of the first.
        if let Some(last) = state.sessions.get(&write.session)
            && write.sequence <= last.sequence
            && self.mistake != Some(Mistake::NoDeduplication)
        {
            return last.was_written;
        }

        let was_written = write.expected.is_none_or(|expected| state.values.get(&write.key) == Some(&expected));
        if was_written {
            state.values.insert(write.key, write.value);
        }
        state.sessions.insert(write.session, Session { sequence: write.sequence, was_written });
        was_written
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let state = self.state.lock().unwrap();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let was_written = self.apply_entry(entry);
            if let Some(responder) = responder {
                responder.send(was_written);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, _meta: &SnapshotMetaOf<Types>, _data: ()) -> io::Result<()> {
        Err(no_snapshots())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<Types> for Store {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        Err(no_snapshots())
    }
}

/// The error of the calls that openraft does not make with `SnapshotPolicy::Never`.
pub fn no_snapshots() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "this store takes no snapshots")
}
