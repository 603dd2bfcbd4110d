//! Changes at the end of a file.

use std::ops::Range;

use septa_core::node::{Changes, KnownPeer};

use super::*;

/// Peers of the snapshot that have changed, one that is new, a ban that is new and one that is lifted.
fn changes(note: u8) -> Changes {
    let mut known = snapshot(30).peers;
    known.iter_mut().for_each(|known| _ = known.metadata.insert("note".to_owned(), vec![note]));
    let ban = BanRecord {
        subject: peer(201).into(),
        reason: BanReason::Manual,
        offences: 0,
        saved: later(),
        phase: BanPhase::ForEver,
    };
    let mut changes = Changes::default();
    (changes.passed, changes.saved) = (Duration::from_secs(60), later());
    changes.peers = vec![known[1].clone(), known[29].clone()];
    changes.removed_peers = vec![peer(2)];
    (changes.bans, changes.removed_bans) = (vec![ban], vec![peer(200).into()]);
    changes
}

fn later() -> WallTime {
    WALL.saturating_add(Duration::from_secs(60))
}

fn applied(snapshot: &Snapshot, changes: &Changes) -> Snapshot {
    let mut snapshot = snapshot.clone();
    snapshot.apply(changes);
    snapshot
}

/// The operations that `opened` takes on a whole file.
const OPENING: usize = 4;

fn opened(path: &Path, disk: FailingDisk) -> FileStorage {
    let storage = FileStorage::open_on(path.to_path_buf(), Box::new(disk)).unwrap();
    storage.recover().unwrap();
    storage
}

#[test]
fn changes_are_appended_and_loaded_with_the_snapshot() {
    let (_directory, path) = directory();
    let storage = FileStorage::open(&path).unwrap();
    assert_eq!(storage.store_changes(&changes(1)), Ok(Update::SnapshotNeeded), "there is no snapshot");
    storage.store(&snapshot(5)).unwrap();
    let whole = fs::read(&path).unwrap();
    assert_eq!(storage.store_changes(&changes(1)), Ok(Update::Stored));
    assert!(fs::read(&path).unwrap().starts_with(&whole));
    drop(storage);

    let expected = applied(&snapshot(5), &changes(1));
    assert_eq!(expected.bans[1].phase, BanPhase::Running { rest: Duration::from_secs(540) });
    let storage = FileStorage::open(&path).unwrap();
    assert_eq!(storage.load(), Ok(Loaded::Snapshot(Box::new(expected.clone()))));
    // The next process goes on where this one was.
    assert_eq!(storage.store_changes(&changes(2)), Ok(Update::Stored));
    assert_eq!(storage.load(), Ok(Loaded::Snapshot(Box::new(applied(&expected, &changes(2))))));
}

#[test]
fn bytes_written_stay_in_proportion_to_what_changes() {
    const ROUNDS: u64 = 3000;
    let (_directory, path) = directory();
    let disk = FailingDisk::default();
    let storage = FileStorage::open_on(path.clone(), Box::new(disk.clone())).unwrap();
    // As many peers as a node keeps.
    let known = snapshot(1).peers.remove(0);
    let many = |range: Range<u32>| {
        range.map(|number| {
            let [_, a, b, c] = number.to_be_bytes();
            KnownPeer { peer: PeerId::from_bytes(&[0, 3, a, b, c]).unwrap(), ..known.clone() }
        })
    };
    let full = Snapshot { peers: many(0..100_000).collect(), bans: Vec::new() };
    storage.store(&full).unwrap();
    let base = disk.written();
    assert_eq!(base, fs::metadata(&path).unwrap().len());

    let mut change = Changes::default();
    change.peers = many(7..8).collect();
    for _ in 0..ROUNDS {
        assert_eq!(storage.store_changes(&change), Ok(Update::Stored));
    }
    let written = disk.written() - base;
    assert!(written < ROUNDS * 500, "{written} bytes for {ROUNDS} changes of a peer");

    // The file does not grow without end: it is written anew when it has doubled.
    change.peers = full.peers[..50_000].to_vec();
    let mut snapshots = 0;
    for _ in 0..10 {
        if storage.store_changes(&change) == Ok(Update::SnapshotNeeded) {
            storage.store(&full).unwrap();
            snapshots += 1;
        }
        assert!(fs::metadata(&path).unwrap().len() <= 2 * base);
    }
    assert!((2..=5).contains(&snapshots), "{snapshots}");
}

#[test]
fn wherever_the_machine_stops_each_entry_is_whole_or_not_there() {
    let (_directory, path) = directory();
    let old = snapshot(5);
    FileStorage::open(&path).unwrap().store(&old).unwrap();
    let before = fs::read(&path).unwrap();
    let new = applied(&old, &changes(1));
    opened(&path, FailingDisk::default()).store_changes(&changes(1)).unwrap();
    let len = fs::read(&path).unwrap().len() - before.len();
    for written in (0..len).step_by(7).chain([len - 1, len]) {
        fs::write(&path, &before).unwrap();
        // After opening the file again.
        let failed = opened(&path, FailingDisk::new(OPENING + 1, written, None)).store_changes(&changes(1));
        assert!(failed.is_err());
        let storage = FileStorage::open(&path).unwrap();
        let found = storage.recover().unwrap();
        assert_eq!(found.damage, None, "{written}");
        for peer in &found.snapshot.peers {
            assert!(old.peers.contains(peer) || new.peers.contains(peer), "{written}: {peer:?}");
        }
        assert!(found.snapshot.peers.len() >= 4 && found.snapshot.bans.len() >= 2, "{written}");
        assert!(written < len || found.snapshot == new);
        // What follows is not joined to half a line.
        if storage.store_changes(&changes(2)) == Ok(Update::SnapshotNeeded) {
            storage.store(&applied(&found.snapshot, &changes(2))).unwrap();
        }
        assert_eq!(storage.load(), Ok(Loaded::Snapshot(Box::new(applied(&found.snapshot, &changes(2))))), "{written}");
    }
}

#[test]
fn a_full_disk_leaves_the_file_as_it_was_and_changes_follow_when_there_is_room() {
    let (_directory, path) = directory();
    FileStorage::open(&path).unwrap().store(&snapshot(5)).unwrap();
    let before = fs::read(&path).unwrap();
    for at in OPENING..OPENING + 3 {
        fs::write(&path, &before).unwrap();
        let storage = opened(&path, FailingDisk::new(at, 100, Some(io::ErrorKind::StorageFull)));
        let failed = storage.store_changes(&changes(1)).unwrap_err();
        assert_eq!(failed, StorageError::DiskFull { path: path.clone() });
        assert!(failed.to_string().contains("No space left on device"), "{failed}");
        assert_eq!(fs::read(&path).unwrap(), before);
        assert_eq!(storage.store_changes(&changes(1)), Ok(Update::Stored));
        assert_eq!(storage.load(), Ok(Loaded::Snapshot(Box::new(applied(&snapshot(5), &changes(1))))));
    }
}

#[test]
fn without_room_for_a_snapshot_changes_are_stored_all_the_same() {
    let (_directory, path) = directory();
    FileStorage::open(&path).unwrap().store(&snapshot(5)).unwrap();
    let mut large = changes(1);
    large.peers[0].metadata.insert("large".to_owned(), vec![0; 60_000]);
    // Removing, creating and writing the temporary file.
    let storage = opened(&path, FailingDisk::new(OPENING + 2, 0, Some(io::ErrorKind::StorageFull)));
    assert_eq!(storage.store_changes(&large), Ok(Update::SnapshotNeeded));
    assert!(storage.store(&snapshot(6)).is_err());
    assert_eq!(storage.store_changes(&changes(1)), Ok(Update::Stored));
}

#[test]
fn changes_follow_only_a_file_that_is_on_the_disk_with_its_name() {
    let (_directory, path) = directory();
    FileStorage::open(&path).unwrap().store(&snapshot(5)).unwrap();
    let disk = FailingDisk::default();
    opened(&path, disk.clone());
    assert_eq!(disk.done(), ["remove", "append", "sync", "sync directory"]);

    for at in 1..OPENING {
        let storage = opened(&path, FailingDisk::new(at, 0, Some(io::ErrorKind::Other)));
        assert_eq!(storage.store_changes(&changes(1)), Ok(Update::SnapshotNeeded));
    }
}

#[test]
fn a_file_that_another_program_has_touched_is_written_whole() {
    let (directory, path) = directory();
    let storage = FileStorage::open(&path).unwrap();
    let edits: [(&str, &dyn Fn()); 3] = [
        ("edited", &|| fs::write(&path, "{\"version\":2}\n").unwrap()),
        ("deleted", &|| fs::remove_file(&path).unwrap()),
        ("replaced", &|| {
            let other = directory.path().join("other");
            fs::copy(&path, &other).unwrap();
            File::options().write(true).open(&other).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
            fs::rename(other, &path).unwrap();
        }),
    ];
    for (name, edit) in edits {
        storage.store(&snapshot(5)).unwrap();
        edit();
        assert_eq!(storage.store_changes(&changes(1)), Ok(Update::SnapshotNeeded), "{name}");
        storage.store(&snapshot(5)).unwrap();
        assert_eq!(storage.store_changes(&changes(1)), Ok(Update::Stored), "{name}");
    }
}
