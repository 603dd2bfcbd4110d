//! Raft's entries and vote. Each change goes to the disk first, and reads use a copy in memory.

use std::{
    collections::BTreeMap,
    io,
    ops::RangeBounds,
    path::Path,
    sync::{Arc, Mutex},
};

use openraft::{
    LogIdOptionExt, LogState, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
    type_config::alias::{EntryOf, LogIdOf, VoteOf},
};
use septa::Disk;
use serde::{Deserialize, Serialize};

use crate::{Mistake, Types, store::no_snapshots, wal::Wal};

#[derive(Serialize, Deserialize)]
enum Change {
    Vote(VoteOf<Types>),
    Append(Vec<EntryOf<Types>>),
    Truncate { len: u64 },
}

#[derive(Default)]
struct State {
    vote: Option<VoteOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
}

impl State {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Vote(vote) => self.vote = Some(vote),
            Change::Append(entries) => {
                for entry in entries {
                    self.entries.insert(entry.log_id.index, entry);
                }
            }
            Change::Truncate { len } => self.entries.retain(|index, _| *index < len),
        }
    }
}

pub struct Log {
    wal: Wal,
    state: Arc<Mutex<State>>,
}

impl Log {
    pub async fn open(disk: Disk, folder: &Path, mistake: Option<Mistake>) -> io::Result<Self> {
        let (wal, changes) = Wal::open(disk, folder, mistake).await?;
        let mut state = State::default();
        for change in changes {
            state.apply(change);
        }
        Ok(Self { wal, state: Arc::new(Mutex::new(state)) })
    }

    async fn save(&mut self, change: Change) -> io::Result<()> {
        self.wal.append(&change).await?;
        self.state.lock().unwrap().apply(change);
        Ok(())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Reader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let state = self.state.lock().unwrap();
        let last_log_id = state.entries.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: None, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Reader {
        Reader(self.state.clone())
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.save(Change::Vote(*vote)).await
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>>,
    {
        self.save(Change::Append(entries.into_iter().collect())).await?;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.save(Change::Truncate { len: last.next_index() }).await
    }

    async fn purge(&mut self, _last: LogIdOf<Types>) -> io::Result<()> {
        Err(no_snapshots())
    }
}

pub struct Reader(Arc<Mutex<State>>);

impl RaftLogReader<Types> for Reader {
    async fn try_get_log_entries<R: RangeBounds<u64>>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>> {
        let state = self.0.lock().unwrap();
        Ok(state.entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.0.lock().unwrap().vote)
    }
}
