//! redb and SQLite, each behind a server that must never hand out a ticket number twice.

use std::{
    fs::{self, File},
    io::Write,
    mem,
    net::TcpListener,
    time::Duration,
};

use redb::{
    BackendError, Database, DatabaseError, Durability, ReadableTableMetadata, StorageBackend, StorageError,
    TableDefinition, backends::FileBackend,
};
use septa::sim::{Context, FaultKind, Test};
use tokio::{io::AsyncReadExt, net::TcpStream};

use super::workload::{CHAOS_LENGTH, repeat};
use crate::checks::{assert_found, assert_replays};

const LOST: &str = "a committed ticket is lost";
const TICKETS: TableDefinition<u64, &[u8]> = TableDefinition::new("tickets");
/// Stored with each ticket, so that pages split and commits write several of them.
const PAYLOAD: &[u8] = &[0xa5; 1500];

/// Stores the next ticket, and returns its number.
type Tickets = Box<dyn FnMut() -> septa::Result<u64>>;

/// The server exits at any error of its database, and recovers it at the next start.
fn tickets(server: fn() -> septa::Result<()>) -> Test {
    let test = Test::new().chaos_length(CHAOS_LENGTH).restart_on_exit();
    test.process("server", move |_| server()).client("client", client)
}

fn serve(mut next_ticket: Tickets) -> septa::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7000")?;
    loop {
        let (mut stream, _) = listener.accept()?;
        let ticket = next_ticket()?;
        // The client may have given up.
        let _ = stream.write_all(&ticket.to_be_bytes());
    }
}

async fn client(cx: Context) -> septa::Result<()> {
    let mut latest = 0;
    repeat(&cx, async || {
        let ticket = TcpStream::connect("server:7000").await?.read_u64().await?;
        assert!(ticket > latest, "{LOST}: {ticket} follows {latest}");
        latest = ticket;
        Ok(())
    })
    .await
}

/// Creates the database in one step, because redb refuses a file that it has half created.
fn redb_file() -> septa::Result<FileBackend> {
    if !fs::exists("tickets.redb")? {
        File::create("new.redb")?;
        Database::create("new.redb")?;
        fs::rename("new.redb", "tickets.redb")?;
    }
    File::open(".")?.sync_all()?;
    Ok(FileBackend::new(File::options().read(true).write(true).open("tickets.redb")?))
}

fn open_redb() -> septa::Result<Database> {
    Ok(Database::builder().create_with_backend(redb_file()?)?)
}

fn open_unsynced_redb() -> septa::Result<Database> {
    let backend = Unsynced(redb_file()?);
    let opened = Database::builder().create_with_backend(backend);
    if let Err(DatabaseError::Storage(StorageError::Corrupted(why))) = &opened {
        panic!("{LOST}: {why}");
    }
    Ok(opened?)
}

/// Writes each commit to the file, unlike `Durability::None`, but never syncs it.
#[derive(Debug)]
struct Unsynced(FileBackend);

impl StorageBackend for Unsynced {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.0.write(offset, data)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }
}

fn serve_redb(database: Database, durability: Durability) -> septa::Result<()> {
    serve(of_redb(database, durability))
}

fn of_redb(database: Database, durability: Durability) -> Tickets {
    Box::new(move || {
        let mut transaction = database.begin_write()?;
        transaction.set_durability(durability)?;
        let mut table = transaction.open_table(TICKETS)?;
        let ticket = table.len()? + 1;
        table.insert(ticket, PAYLOAD)?;
        drop(table);
        transaction.commit()?;
        Ok(ticket)
    })
}

fn serve_sqlite(journal_mode: &str, synchronous: &str) -> septa::Result<()> {
    serve(of_sqlite(journal_mode, synchronous)?)
}

fn of_sqlite(journal_mode: &str, synchronous: &str) -> septa::Result<Tickets> {
    let connection = rusqlite::Connection::open("tickets.db")?;
    // `pragma_update` stops at the first row, and so misses the error of the commit that follows it.
    connection.pragma(None, "journal_mode", journal_mode, |_| Ok(()))?;
    connection.pragma_update(None, "synchronous", synchronous)?;
    // The default is more pages than a run writes.
    connection.pragma_update(None, "wal_autocheckpoint", 8)?;
    connection.execute("CREATE TABLE IF NOT EXISTS tickets (payload)", ())?;

    let integrity: String = connection.query_one("PRAGMA integrity_check", (), |row| row.get(0))?;
    // The check reports a failed read as damage, so a panic would blame SQLite for the disk's error.
    if integrity != "ok" {
        return Err(format!("the integrity check has failed: {integrity}").into());
    }

    Ok(Box::new(move || {
        connection.execute("INSERT INTO tickets VALUES (?)", [PAYLOAD])?;
        Ok(connection.last_insert_rowid().try_into()?)
    }))
}

/// Takes a few tickets after each start, and exits.
fn search(open: fn() -> septa::Result<Tickets>) {
    let test = Test::new().process("server", move |cx| -> septa::Result<()> {
        let mut next_ticket = open()?;
        for _ in 0..6 {
            let ticket = next_ticket()?;
            let latest = cx.shared(|latest: &mut u64| mem::replace(latest, ticket));
            assert!(ticket > latest, "{LOST}: {ticket} follows {latest}");
        }
        Ok(())
    });
    let test = test.faults([]).observer("judge", async |cx| {
        cx.sleep(Duration::from_secs(10)).await;
        Ok(())
    });
    test.check_storage();
}

#[test]
fn redb_passes_the_search() {
    search(|| Ok(of_redb(open_redb()?, Durability::Immediate)));
}

#[test]
fn sqlite_passes_the_search() {
    search(|| of_sqlite("DELETE", "EXTRA"));
    search(|| of_sqlite("WAL", "FULL"));
}

fn assert_durable(server: fn() -> septa::Result<()>) {
    assert_replays(|| tickets(server));
    tickets(server).check(0..20);
}

#[test]
fn redb_passes_and_replays() {
    assert_durable(|| serve_redb(open_redb()?, Durability::Immediate));
}

#[test]
fn finds_redb_without_durable_commits() {
    assert_found(&tickets(|| serve_redb(open_redb()?, Durability::None)), LOST);
}

#[test]
fn finds_redb_without_syncs_only_by_a_power_loss() {
    let server = || serve_redb(open_unsynced_redb()?, Durability::Immediate);
    assert_found(&tickets(server), LOST);
    tickets(server).faults([FaultKind::Kill]).check(0..4);
}

#[test]
fn sqlite_with_a_journal_passes_and_replays() {
    // Deleting the journal is the commit, and only `EXTRA` syncs the folder after that.
    assert_durable(|| serve_sqlite("DELETE", "EXTRA"));
}

#[test]
fn sqlite_with_a_wal_passes_and_replays() {
    assert_durable(|| serve_sqlite("WAL", "FULL"));
}
