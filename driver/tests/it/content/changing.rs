//! Files that change, or misstate their size, while they are added or sent.

use std::{assert_matches, future::poll_fn, io::Write, task::Poll};

use futures_util::future::join;
use septa_driver::{
    content::Info,
    offer::{Code, Config, OfferError, Receiving, Sending, Stage},
};

use super::*;

fn append(path: &Path) {
    fs::File::options().append(true).open(path).unwrap().write_all(b"more").unwrap();
}

fn set_time(path: &Path, time: std::time::SystemTime) {
    fs::File::open(path).unwrap().set_modified(time).unwrap();
}

/// The time is set, because the clock of the file system may not have ticked since the file was written.
fn edit(path: &Path) {
    let mut file = fs::File::options().write(true).open(path).unwrap();
    file.write_all(b"?").unwrap();
    touch(path);
}

fn touch(path: &Path) {
    set_time(path, std::time::UNIX_EPOCH);
}

fn replace(path: &Path) {
    let (old, new) = (fs::metadata(path).unwrap(), path.with_extension("new"));
    fs::write(&new, vec![0; old.len() as usize]).unwrap();
    set_time(&new, old.modified().unwrap());
    fs::rename(new, path).unwrap();
}

type Change = (&'static str, &'static str, fn(&Path));

/// What is sent, the file that changes, and how.
const CHANGES: [Change; 9] = [
    ("file", "file", append),
    ("file", "file", edit),
    ("file", "file", replace),
    ("file", "file", |path| fs::write(path, "short").unwrap()),
    ("folder", "folder/big/data", append),
    ("folder", "folder/big/data", edit),
    ("folder", "folder/empty", append),
    ("folder", "folder/empty", |path| fs::remove_file(path).unwrap()),
    ("folder", "folder/new", |path| fs::write(path, "new").unwrap()),
];

/// Makes the change before the receiver comes, or once it has all pieces. Returns the results of both ends.
fn send((sent, changed, change): Change, is_late: bool) -> [Result<Info, OfferError>; 2] {
    let row = Row::slow(2);
    row.samples(5);
    let code = Code::generate(row.nodes[0].runtime().seed());
    let sending = row.run(Sending::open(&row.nodes[0], &code, sent)).unwrap();
    let receive = async {
        while !matches!(sending.offer().stage, Stage::Ready { .. }) {
            row.simulation.sleep(SECOND).await;
        }
        if !is_late {
            change(&row.at(changed));
        }
        let receiving = Receiving::open(&row.nodes[1], &code, None, Config::default()).await?;
        // Polled right after the receiver, so that the sender has not heard of the success yet.
        let late = poll_fn(|_| match is_late {
            true if !row.at("copy").exists() => Poll::Pending,
            _ => Poll::Ready(is_late.then(|| change(&row.at(changed)))),
        });
        join(receiving.save(row.at("copy")), late).await.0
    };
    row.run(join(sending.send(row.at(sent)), receive)).into()
}

#[test]
fn a_change_after_the_offer_fails_the_sender_and_a_receiver_that_comes_later() {
    for (number, change) in CHANGES.into_iter().enumerate() {
        for is_late in [false, true] {
            let [sent, saved] = send(change, is_late);
            assert_matches!(sent, Err(OfferError::Content(ContentError::Changed(_))), "{number} {is_late}: {sent:?}");
            assert_eq!(saved.is_ok(), is_late, "{number}: {saved:?}");
        }
    }
}

#[test]
fn a_permission_that_is_taken_back_is_a_change_and_the_file_is_named() {
    let restrict = |path: &Path| fs::set_permissions(path, PermissionsExt::from_mode(0o400)).unwrap();
    let [sent, saved] = send(("folder", "folder/big/data", restrict), false);
    assert!(sent.unwrap_err().to_string().contains("folder/big/data\" has changed") && saved.is_err());
}

#[test]
fn a_new_time_alone_is_no_change() {
    for is_late in [false, true] {
        let [sent, saved] = send(("folder", "folder/big/data", touch), is_late);
        assert_eq!(sent.unwrap(), saved.unwrap());
    }
}

#[test]
fn a_change_behind_the_hash_fails_adding() {
    for (added, changed, change) in CHANGES {
        let row = Row::new(1);
        row.samples(1);
        let (adding, changed) = (row.without_store(0).add(row.at(added)), row.at(changed));
        let adding = adding.progress(|progress| _ = (progress.done > 0).then(|| change(&changed)));
        assert_fails!(row.run(adding), ContentError::Changed(_));
    }
}

#[test]
fn a_file_that_has_grown_is_no_longer_served() {
    for (added, changed) in [("file", "file"), ("folder", "folder/ü/run")] {
        let row = Row::new(1);
        row.samples(1);
        let files = row.without_store(0);
        let id = row.run(files.add(row.at(added))).unwrap();
        append(&row.at(changed));
        assert_fails!(row.run(files.sha256(id)), ContentError::Changed(_));
        assert!(!files.has(id));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_file_that_misstates_its_size_is_refused() {
    let row = Row::new(1);
    let files = row.without_store(0);
    // The first is longer than its size, and the last is shorter.
    for path in ["/proc/version", "/proc/sys/kernel/random", "/sys/devices/system/cpu/online"] {
        if Path::new(path).exists() {
            let error = row.run(files.add(path)).unwrap_err().to_string();
            assert!(error.contains("not the size that the system reports"), "{error}");
        }
    }
}
