//! Offers with a hostile manifest, and ends that know no manifests, as those of commit 50724da2.

use std::os::unix::fs::symlink;

use futures_util::future::join;
use septa_core::group::ExchangeGate;
use septa_driver::offer::{Code, Config, Destination, Difference, OfferError, Receiving, Saved, Sending, Stage};
use septa_mesh::{
    folder::{Item, ItemKind, MAX_FILES, Manifest},
    offer::Sender,
};

use super::*;

fn code() -> Code {
    "k7f3q-9qmx2".parse().unwrap()
}

/// Offers `data` with these bytes as its manifest, and receives it inside `to`.
fn receive(row: &Row, manifest: Vec<u8>, data: &[u8]) -> Result<Saved, OfferError> {
    let (node, group) = (&row.nodes[0], code().group());
    let content = row.open(0, |builder| builder.group(group.clone()));
    let mut sender = Sender::new(node.runtime().now(), "gift");
    let size = manifest.len() as u64;
    sender.set_manifest(row.run(content.add_bytes(manifest)).unwrap(), size);
    sender.set_stage(Stage::Ready { id: row.run(content.add_bytes(data.to_vec())).unwrap(), size: data.len() as u64 });
    let _running = node.run(ExchangeGate::new(sender, Some(group)).unwrap()).unwrap();
    let receiving = row.run(Receiving::open(&row.nodes[1], &code(), None, Config::default())).unwrap();
    row.run(receiving.receive(Destination::Inside(&row.at("to"))))
}

fn manifest(items: &[(&str, ItemKind)]) -> Vec<u8> {
    let item = |(path, kind): &(&str, ItemKind)| Item {
        path: path.as_bytes().into(),
        kind: kind.clone(),
        mode: 0o777,
        modified: (1, 0),
    };
    Manifest::new("gift".into(), [("", ItemKind::Folder)].iter().chain(items).map(item).collect()).unwrap().encode()
}

const FILE: ItemKind = ItemKind::File { size: 4, holes: 0 };

/// Everything about `outside` that a write, a `chmod` or a `touch` would change.
fn state(row: &Row) -> impl PartialEq + std::fmt::Debug + use<> {
    let stamp = |path| fs::metadata(row.at(path)).map(|it| (it.permissions(), it.modified().unwrap())).unwrap();
    (snapshot(&row.at("outside")), stamp("outside"), stamp("outside/victim"), row.names(""))
}

#[test]
fn a_hostile_manifest_writes_nothing_outside() {
    // A valid manifest in which some bytes are replaced.
    let paths = [("ln_victim", "ln/victim"), ("ln_victim", "ln/../../"), (".x", ".."), (".x", "/x")];
    for (old, new) in paths.into_iter().chain([("gift", "../x"), ("gift", "/tmp")]) {
        let row = Row::new(2);
        row.write("outside/victim", 4);
        fs::create_dir(row.at("to")).unwrap();
        let link = ItemKind::Link(row.at("outside").into_os_string().into_encoded_bytes());
        let mut bytes = manifest(&[(".x", ItemKind::Folder), (".x/victim", FILE), ("ln", link), ("ln_victim", FILE)]);
        while let Some(at) = bytes.windows(old.len() + 1).position(|it| it[0] < 10 && &it[1..] == old.as_bytes()) {
            bytes[at + 1..][..new.len()].copy_from_slice(new.as_bytes());
        }
        let before = state(&row);
        assert_fails!(receive(&row, bytes, b"evilevil"), OfferError::Content(ContentError::Listing(_)));
        assert_eq!((state(&row), row.names("to")), (before, Vec::new()), "{new}");
    }
}

#[test]
fn no_link_is_followed_of_this_offer_or_of_an_earlier_attempt() {
    let row = Row::new(2);
    let (victim, outside) = (row.write("outside/victim", 4), row.at("outside"));
    let earlier = row.at("to/.septa-0.part");
    fs::create_dir_all(earlier.join("data")).unwrap();
    fs::write(earlier.join("name"), "gift").unwrap();
    for (name, target) in [("file", &victim), ("folder", &outside), ("é", &outside)] {
        symlink(target, earlier.join("data").join(name)).unwrap();
    }
    let link = |target: &Path| ItemKind::Link(target.as_os_str().as_encoded_bytes().into());
    let items = [
        ("FOLDER", link(&outside)),
        ("file", FILE),
        ("folder", ItemKind::Folder),
        ("folder/victim", FILE),
        ("link", link(&victim)),
        ("é", ItemKind::Folder),
        ("é/victim", FILE),
    ];
    let before = state(&row);
    receive(&row, manifest(&items), b"evilevilevil").unwrap();
    assert_eq!((state(&row), row.names("to")), (before, vec!["gift".to_owned()]));
    assert_eq!(fs::read(row.at("to/gift/é/victim")).unwrap(), b"evil");
}

#[test]
fn a_manifest_must_account_for_each_byte() {
    for data in [&b"evi"[..], b"evil!"] {
        let result = receive(&Row::new(2), manifest(&[("file", FILE)]), data);
        assert_fails!(result, OfferError::Content(ContentError::Listing(_)));
    }
}

#[test]
fn a_name_that_the_file_system_refuses_is_replaced_and_reported() {
    let (row, long) = (Row::new(2), "語".repeat(100) + ".txt");
    let saved = receive(&row, manifest(&[(&long, FILE)]), b"text").unwrap();
    let [Difference::Renamed { name, path }] = &saved.differences[..] else { panic!("{saved:?}") };
    assert_eq!((name, path.extension().unwrap(), fs::read(path).unwrap()), (&long, "txt".as_ref(), b"text".into()));
}

#[test]
fn a_folder_beyond_the_limits_of_a_listing_is_sent() {
    let row = Row::new(2);
    let deep = format!("folder/{}file", "a-long-name-of-a-folder/".repeat(100));
    row.write(&deep, 10);
    // Creating so many takes long, and hard links are cheaper. A file system limits those of one file.
    for number in 0..=if is_full_run() { MAX_FILES } else { 0 } {
        let first = row.at(&format!("folder/{}", number - number % 10_000));
        fs::hard_link(&first, row.at(&format!("folder/{number}"))).or_else(|_| fs::write(first, "x")).unwrap();
    }
    let sending = row.run(Sending::open(&row.nodes[0], &code(), "folder")).unwrap();
    let receiving = row.run(Receiving::open(&row.nodes[1], &code(), None, Config::default())).unwrap();
    let (sent, saved) = row.run(join(sending.send(row.at("folder")), receiving.save(row.at("to/copy"))));
    assert_eq!(sent.unwrap(), saved.unwrap());
    row.take_copy(&row.at("folder"));
}
