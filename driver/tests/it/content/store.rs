//! What a store keeps, evicts and remembers.

use super::*;

#[test]
fn the_least_recently_used_goes_first_and_publications_stay() {
    let row = Row::new(2);
    let (alice, mut bob) = (row.without_store(0), row.with_store(1, 400));
    let own = row.run(bob.add(row.write("own", 100)).copy()).unwrap();
    fs::remove_file(row.at("own")).unwrap();
    let ids = [0, 1, 2, 3, 4].map(|byte| row.run(alice.add_bytes(vec![byte; 100])).unwrap());
    let keep = |bob: &Content, n: usize| row.run(bob.fetch(ids[n]).keep()).map(drop).unwrap();
    let kept = |bob: &Content| (0..5).filter(|&n| bob.has(ids[n])).collect::<Vec<_>>();
    [0, 1, 2, 0, 3].into_iter().for_each(|n| keep(&bob, n));
    assert_eq!((kept(&bob), bob.stored_bytes()), (vec![0, 2, 3], 400));

    // Serving is a use, and the order survives a restart.
    alice.remove_bytes(ids[2]);
    row.run(alice.fetch(ids[2]).bytes()).unwrap();
    row.run(bob.shutdown());
    bob = row.with_store(1, 400);
    keep(&bob, 4);
    keep(&bob, 1);
    let too_large = row.run(alice.add_bytes(vec![0; 301])).unwrap();
    assert_fails!(row.run(bob.fetch(too_large).keep()), ContentError::NoRoom(301));
    assert_eq!(kept(&bob), [1, 2, 4]);

    row.run(bob.shutdown());
    bob = row.with_store(1, 0);
    bob.remove_bytes(own);
    assert_eq!((kept(&bob), row.run(alice.fetch(own).bytes()).unwrap().len()), (vec![], 100));
    row.run(bob.remove(own)).unwrap();
    assert_eq!(row.names("store"), ["septa-store", "septa-store.lock"]);
}

#[test]
fn a_partial_download_counts_and_is_evicted_only_when_idle() {
    let row = Row::slow(2);
    let (alice, bob) = (row.without_store(0), row.with_store(1, 30 * PIECE));
    let first = row.run(alice.add(row.write("first", 30 * PIECE))).unwrap();
    let second = row.run(bob.add_bytes("x")).unwrap();
    let mut running = Box::pin(bob.fetch(first).keep());
    assert!(row.run_for(SECOND, &mut running).is_none());
    assert_fails!(row.run(bob.fetch(second).keep()), ContentError::NoRoom(1));
    drop(running);
    row.run(bob.shutdown());
    let bob = row.with_store(1, 30 * PIECE);
    assert_eq!((bob.has(first), bob.stored_bytes()), (false, 30 * PIECE));
    row.run(bob.add(row.write("own", 1)).copy()).unwrap();
    assert_eq!((bob.stored_bytes(), row.names("store").len()), (1, 4));
}

#[test]
fn added_paths_are_remembered_but_neither_copied_nor_deleted() {
    let row = Row::new(2);
    let (alice, bob) = (row.with_store(0, 0), row.without_store(1));
    let outdated = row.run(alice.add(row.write("file", 7))).unwrap();
    let deleted = row.run(alice.add(row.write("deleted", 7))).unwrap();
    let added = row.samples(2).map(|source| (row.run(alice.add(&source)).unwrap(), source));
    row.run(alice.shutdown());
    fs::remove_file(row.at("deleted")).unwrap();
    let alice = row.with_store(0, 0);
    assert_eq!((alice.has(outdated), alice.has(deleted), row.names("store").len()), (false, false, 4));
    for (id, source) in added {
        row.run(bob.fetch(id).save(row.at("to/copy"))).unwrap();
        row.run(alice.remove(id)).unwrap();
        row.take_copy(&source);
    }
}

#[test]
fn only_an_unchanged_file_is_read() {
    let row = Row::new(1);
    let (files, paths) = (row.without_store(0), row.samples(2));
    let [file, folder] = paths.each_ref().map(|path| row.run(files.add(path)).unwrap());
    assert!(row.run(files.read(file)).unwrap() == fs::read(&paths[0]).unwrap());
    assert_fails!(row.run(files.read(folder)), ContentError::IsFolder(_));
    damage(&paths[0]);
    assert_fails!(row.run(files.read(file)), ContentError::Changed(_));
    assert_fails!(row.run(files.read(file)), ContentError::NotHeld(_));
}

#[test]
fn a_store_has_one_user_and_one_version() {
    let row = Row::new(2);
    let (first, open) = (row.with_store(0, 0), || row.run(Content::open(&row.nodes[1], row.at("store"))));
    assert_fails!(open(), ContentError::InUse(_));
    drop(first);
    row.simulation.run_for(SECOND).unwrap();
    fs::write(row.at("store/septa-store"), "septa content store 2\n").unwrap();
    assert_fails!(open(), ContentError::UnknownStore(_));
}

#[test]
fn a_huge_file_in_the_store_is_named_with_its_limit() {
    let row = Row::new(1);
    fs::create_dir(row.at("store")).unwrap();
    for (name, limit) in [("septa-store".to_owned(), 4096), (format!("{}.record", ContentId::of(b"")), 529 << 20)] {
        let path = row.at("store").join(&name);
        fs::File::create(&path).unwrap().set_len(limit + 1).unwrap();
        let error = row.run(Content::open(&row.nodes[0], row.at("store"))).unwrap_err().to_string();
        assert!(error.contains(&name) && error.contains(&format!("longer than {limit} bytes")), "{error}");
        assert!(error.ends_with("move it away"), "{error}");
        fs::remove_file(path).unwrap();
    }
}

#[test]
fn damage_in_the_store_costs_only_the_bad_pieces() {
    let row = Row::new(2);
    let (alice, mut bob) = (row.without_store(0), row.with_store(1, u64::MAX));
    let id = row.run(alice.add(row.write("file", 2 * PIECE + 1))).unwrap();
    row.run(bob.fetch(id).keep()).unwrap();
    damage(&row.at(&format!("store/{id}.data")));
    assert_fails!(row.run(bob.sha256(id)), ContentError::Changed(_));
    row.run(bob.fetch(id).keep()).unwrap();
    let path = row.at(&format!("store/{id}.record"));
    let record = fs::read(&path).unwrap();
    for at in 0..record.len() {
        for damaged in [record[..at].to_vec(), [&record[..at], &[!record[at]], &record[at + 1..]].concat()] {
            row.run(bob.shutdown());
            fs::write(&path, damaged).unwrap();
            bob = row.with_store(1, u64::MAX);
            row.run(bob.fetch(id).keep()).unwrap();
        }
    }
    assert!(alice.served_bytes(id) < 4 * PIECE);
    assert_eq!(row.run(bob.sha256(id)).unwrap(), row.run(alice.sha256(id)).unwrap());
}

#[test]
fn a_store_of_version_1_opens() {
    let row = Row::new(1);
    fs::create_dir(row.at("store")).unwrap();
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/store-1")).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), row.at("store").join(file.file_name())).unwrap();
    }
    let (files, [_, folder]) = (row.with_store(0, 0), row.samples(0));
    // The only bytes of the folder in the sample.
    fs::write(folder.join("ü/run"), b"folder/\xc3\xbc/run\x00\x9e\x3c\xda\x78\x17\xb5").unwrap();
    // FIPS 180-2, appendix B.1.
    assert_eq!(row.run(files.sha256(ContentId::of(b"abc"))).unwrap()[..4], [0xba, 0x78, 0x16, 0xbf]);
    row.run(files.fetch(row.run(files.id_of(&folder)).unwrap()).save(row.at("to/copy"))).unwrap();
    row.take_copy(&folder);
}

/// The samples' paths are replaced, because a record whose file is gone is dropped.
#[test]
fn records_of_version_1_that_name_the_users_files_open() {
    const PATH_AT: usize = 22;
    let row = Row::new(1);
    fs::create_dir_all(row.at("folder/empty")).unwrap();
    fs::write(row.at("folder/notes"), "rain").unwrap();
    fs::write(row.at("file"), "abc").unwrap();
    fs::create_dir(row.at("store")).unwrap();
    let mut samples = Vec::new();
    for (name, record) in [
        ("file", &include_bytes!("../../data/file-1.record")[..]),
        ("folder", include_bytes!("../../data/folder-1.record")),
    ] {
        let field = |path: &str| [&(path.len() as u32).to_be_bytes(), path.as_bytes()].concat();
        let (path, rest) = (row.at(name), record[PATH_AT..].strip_prefix(&*field(&format!("/tmp/sample/{name}"))));
        let id = row.run(row.without_store(0).id_of(&path)).unwrap();
        let moved = [&record[..PATH_AT], &field(path.to_str().unwrap()), rest.unwrap()].concat();
        fs::write(row.at(&format!("store/{id}.record")), moved).unwrap();
        samples.push((id, path));
    }
    let files = row.with_store(0, 0);
    for (id, path) in samples {
        row.run(files.fetch(id).save(row.at("to/copy"))).unwrap();
        row.take_copy(&path);
    }
}

#[test]
fn a_store_that_a_group_has_used_needs_a_group() {
    let row = Row::new(1);
    let group = septa_core::group::Group::new("team", septa_core::group::Key::from_bytes([1; 32]));
    let closed = || row.open(0, |builder| builder.store(row.at("store")).group(group.clone()));
    row.run(closed().shutdown());

    let Err(ContentError::ClosedStore(marker)) = row.run(Content::open(&row.nodes[0], row.at("store"))) else {
        panic!("the store has opened to everybody");
    };
    row.run(closed().shutdown());

    fs::remove_file(marker).unwrap();
    assert!(row.with_store(0, 100).group().is_none());
}

#[test]
fn fetched_bytes_belong_only_to_the_caller() {
    let row = Row::new(2);
    let alice = row.without_store(0);
    let bob = row.without_store(1);
    let id = row.run(alice.add_bytes(vec![7; 600_000])).unwrap();

    let bytes = row.run(bob.fetch(id).bytes()).unwrap();
    assert!(!bob.has(id) && bytes.is_unique() && bytes.len() == 600_000);
    assert!(row.run(alice.fetch(id).bytes()).is_ok() && alice.has(id));
}
