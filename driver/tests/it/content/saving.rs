//! What arrives at the destination, and what never does.

use std::{assert_matches, os::unix::fs::symlink};

use septa_driver::content::{Kind, ListingError, folder};
use septa_mesh::hash::HashList;

use super::*;

#[test]
fn every_size_around_a_piece_arrives_with_its_progress() {
    let row = Row::slow(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    for size in [0, 1, 65_536, 65_537, PIECE - 1, PIECE, PIECE + 1, 2 * PIECE, 33 * PIECE + 1] {
        let (source, mut hashed, mut fetched) = (row.write("file", size), Vec::new(), Vec::new());
        let id = row.run(alice.add(&source).progress(|now| hashed.push(now))).unwrap();
        assert_eq!(id, ContentId::of(&fs::read(&source).unwrap()));
        let info = row.run(bob.fetch(id).progress(|now| fetched.push(now)).save(row.at("to/copy"))).unwrap();
        assert_eq!((info.kind, info.size, info.files), (Kind::File, size, 1));
        for reports in [hashed, fetched] {
            assert!(reports.is_sorted_by_key(|now| now.done) && (size < 33 * PIECE || reports.len() > 2));
            assert_eq!(reports.last().map(|now| (now.done, now.total, now.resumed)), Some((size, size, 0)));
        }
        row.take_copy(&source);
    }
}

#[test]
fn folders_arrive_from_empty_to_a_listing_of_several_pieces() {
    let row = Row::new(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    fs::create_dir(row.at("many")).unwrap();
    for count in [0, 1, if is_full_run() { folder::MAX_FILES } else { 4000 }] {
        (0..count as u64).for_each(|n| drop(row.write(&format!("many/{}/{n:0140}", n % 97), n % 400)));
        let id = row.run(alice.add(row.at("many"))).unwrap();
        let info = row.run(bob.fetch(id).save(row.at("to/copy/"))).unwrap();
        assert_eq!((info.kind, info.files), (Kind::Folder, count));
        assert_eq!(row.run(bob.id_of(row.at("to/copy"))).unwrap(), id);
        row.take_copy(&row.at("many"));
    }
}

#[test]
fn a_file_with_the_bytes_of_a_folder_stays_a_file() {
    let row = Row::new(2);
    let (alice, bob) = (row.with_store(0, 0), row.without_store(1));
    for pieces in [0, 2] {
        let folder = row.run(alice.add(&row.samples(pieces)[1]).copy()).unwrap();
        let source = row.at(&format!("store/{folder}.data"));
        let file = row.run(alice.add(&source)).unwrap();
        row.run(bob.fetch(file).save(row.at("to/copy"))).unwrap();
        row.take_copy(&source);
        assert_fails!(row.run(bob.fetch(folder).bytes()), ContentError::IsFolder(_));
    }
}

#[test]
fn nothing_is_overwritten_even_if_it_appears_during_the_fetch() {
    let row = Row::slow(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    for source in row.samples(20) {
        let (id, taken) = (row.run(alice.add(&source)).unwrap(), row.at("to/taken"));
        // A plain rename would replace both.
        let take = || if source.is_dir() { fs::create_dir(&taken) } else { fs::write(&taken, "mine") }.unwrap();
        assert_fails!(row.interrupt(bob.fetch(id).save(&taken), take), ContentError::Exists(_));
        assert!(fs::remove_dir(&taken).is_ok() || fs::read(&taken).unwrap() == b"mine");
        let _ = fs::remove_file(&taken);

        symlink(row.at("nowhere"), &taken).unwrap();
        let served = alice.served_bytes(id);
        for path in ["to/taken", "to/taken/", "to", "file"] {
            assert_fails!(row.run(bob.fetch(id).save(row.at(path))), ContentError::Exists(_));
        }
        fs::remove_file(taken).unwrap();
        row.run(bob.fetch(id).save(row.at("to/copy"))).unwrap();
        assert!(alice.served_bytes(id) - served <= 2 * PIECE);
        row.take_copy(&source);
    }
}

#[test]
fn links_and_strays_in_a_partial_download_lead_nowhere() {
    let row = Row::new(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    let [file, folder] = row.samples(2).map(|source| row.run(alice.add(source)).unwrap());
    let (victim, before) = (row.write("outside/data", 9), snapshot(&row.at("outside")));
    let partial = |id: ContentId, path: &str| format!("to/.septa-{id:.32}.part{path}");
    row.write(&partial(folder, "/data/stray/file"), 1);
    row.write(&partial(folder, "/data/ü/run"), 99);
    symlink(row.at("outside"), row.at(&partial(folder, "/data/big"))).unwrap();
    row.run(bob.fetch(folder).save(row.at("to/copy"))).unwrap();
    row.take_copy(&row.at("folder"));
    for (target, link) in [(row.at("outside"), ""), (victim, "/data")] {
        let link = row.at(&partial(file, link));
        fs::create_dir_all(link.parent().unwrap()).unwrap();
        symlink(target, &link).unwrap();
        assert_fails!(row.run(bob.fetch(file).save(row.at("to/copy"))), ContentError::Io { .. });
        fs::remove_file(link).unwrap();
    }
    assert_eq!(snapshot(&row.at("outside")), before);
}

#[test]
fn a_hostile_listing_writes_nothing() {
    let row = Row::new(2);
    let bob = row.without_store(1);
    fs::create_dir(row.at("store")).unwrap();
    for (len, size, path) in [(23, 1, b"../../x"), (23, 2, b"too big"), (23, 0, b"smaller"), (99, 1, b"cut off")] {
        let bytes = [&[1, 0, 0, 0, len, 0][..], &u64::to_be_bytes(size), &[0, 7], path, b"!"].concat();
        let id = HashList::of(Kind::Folder, &bytes).unwrap().id();
        let record = [&[0; 8][..], &[1, 1], &24u64.to_be_bytes(), &[0; 8], id.as_bytes()].concat();
        fs::write(row.at(&format!("store/{id}.record")), record).unwrap();
        fs::write(row.at(&format!("store/{id}.data")), bytes).unwrap();
        let mallory = row.with_store(0, 0);
        assert_fails!(row.run(bob.fetch(id).save(row.at("to/copy"))), ContentError::Listing(_));
        assert!(row.names("to").is_empty());
        row.run(mallory.shutdown());
    }
}

#[test]
fn adding_names_the_file_that_it_refuses() {
    let row = Row::new(1);
    let files = row.without_store(0);
    let error = |path: &str| row.run(files.add(row.at(path))).unwrap_err();
    symlink(row.write("linked/file", 1), row.at("linked/shortcut")).unwrap();
    assert_matches!(error("linked"), ContentError::Unsupported { path, .. } if path.ends_with("shortcut"));
    assert_eq!(row.run(files.add(row.at("linked/shortcut"))).unwrap(), ContentId::of(b"l"));
    row.write("odd/a\x1b[2J", 1);
    assert_matches!(error("odd"), ContentError::Listing(ListingError::Path(..)));
    assert!(error("odd").to_string().contains(r"a\u{1b}[2J") && error("missing").to_string().contains("missing"));
    assert_fails!(row.run(files.add(row.at("linked/file")).copy()), ContentError::NoStore);
    for len in [9, 11] {
        let adding = files.add(row.write("log", 10));
        let log = fs::File::options().write(true).open(row.at("log")).unwrap();
        assert_fails!(row.run(adding.progress(|_| log.set_len(len).unwrap())), ContentError::Changed(_));
    }
}
