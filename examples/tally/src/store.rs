//! The database: all votes, and an outbox of those that a peer has yet to confirm.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use rusqlite::Connection;
use septa::PeerId;
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{Mutex, watch},
    task::spawn_blocking,
};

const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS votes (choice, id, PRIMARY KEY (choice, id)) WITHOUT ROWID;
    CREATE TABLE IF NOT EXISTS outbox (peer, choice, id, PRIMARY KEY (peer, choice, id)) WITHOUT ROWID;";

/// The maximum number of votes in one request to a peer.
const MAX_BATCH: u32 = 100;

/// Equal votes count once, so a client can send one again, to any server.
#[derive(Clone, Serialize, Deserialize)]
pub struct Vote {
    pub choice: String,
    pub id: String,
}

/// The number of votes for each choice.
pub type Totals = BTreeMap<String, u32>;

/// Clones share one connection.
#[derive(Clone)]
pub struct Store {
    connection: Arc<Mutex<Connection>>,
    queued: watch::Sender<()>,
}

impl Store {
    pub fn open(path: &Path, synchronous: &str) -> septa::Result<Self> {
        let connection = Connection::open(path)?;
        // `pragma_update` stops at the first row, and so misses the error of the commit that follows it.
        connection.pragma(None, "journal_mode", "WAL", |_| Ok(()))?;
        connection.pragma_update(None, "synchronous", synchronous)?;
        connection.execute_batch(SCHEMA)?;
        // A killed process can leave a commit that is visible but not synced. A retry of that vote writes nothing, so
        // it would be confirmed without any sync.
        connection.pragma_update(None, "wal_checkpoint", "FULL")?;

        Ok(Self { connection: Arc::new(Mutex::new(connection)), queued: watch::Sender::new(()) })
    }

    /// Stores votes and queues them for the peers in `forward_to`, in one transaction.
    pub async fn insert(&self, votes: Vec<Vote>, forward_to: Vec<PeerId>) -> septa::Result<()> {
        let queued = self.queued.clone();
        self.with_connection(move |connection| {
            let transaction = connection.transaction()?;
            for Vote { choice, id } in &votes {
                transaction.execute("INSERT OR IGNORE INTO votes VALUES (?, ?)", (choice, id))?;
                for peer in &forward_to {
                    let row = (peer.to_string(), choice, id);
                    transaction.execute("INSERT OR IGNORE INTO outbox VALUES (?, ?, ?)", row)?;
                }
            }
            transaction.commit()?;

            // Not after the `await`, because axum drops a handler whose client has disconnected.
            if !forward_to.is_empty() {
                queued.send_replace(());
            }
            Ok(())
        })
        .await
    }

    pub async fn totals(&self) -> septa::Result<Totals> {
        self.with_connection(|connection| {
            let mut query = connection.prepare("SELECT choice, count(*) FROM votes GROUP BY choice")?;
            query.query_map((), |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
        })
        .await
    }

    /// Returns a receiver that sees a change whenever votes are queued.
    pub fn watch_outbox(&self) -> watch::Receiver<()> {
        self.queued.subscribe()
    }

    /// Returns a batch of the votes that are queued for a peer.
    pub async fn outbox(&self, peer: PeerId) -> septa::Result<Vec<Vote>> {
        self.with_connection(move |connection| {
            let mut query = connection.prepare("SELECT choice, id FROM outbox WHERE peer = ? LIMIT ?")?;
            let parameters = (peer.to_string(), MAX_BATCH);
            query.query_map(parameters, |row| Ok(Vote { choice: row.get(0)?, id: row.get(1)? }))?.collect()
        })
        .await
    }

    /// Removes votes from the outbox of a peer.
    pub async fn mark_delivered(&self, peer: PeerId, votes: Vec<Vote>) -> septa::Result<()> {
        self.with_connection(move |connection| {
            let transaction = connection.transaction()?;
            for Vote { choice, id } in &votes {
                let row = (peer.to_string(), choice, id);
                transaction.execute("DELETE FROM outbox WHERE peer = ? AND choice = ? AND id = ?", row)?;
            }
            transaction.commit()
        })
        .await
    }

    /// Runs `work` on a thread that can block.
    async fn with_connection<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> septa::Result<T> {
        let mut connection = self.connection.clone().lock_owned().await;
        Ok(spawn_blocking(move || work(&mut connection)).await??)
    }
}
