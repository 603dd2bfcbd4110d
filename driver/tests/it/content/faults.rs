//! Crashes, cuts, full disks and files that change.

use std::{
    io,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};

use super::*;

/// Opens the store on a disk that is full from change number `at` on. Nothing can clean up, so this is also a crash.
fn failing(row: &Row, at: usize, keep: u64) -> (Result<Content, ContentError>, impl Fn() -> bool) {
    let changes = Arc::new(AtomicUsize::new(0));
    let counter = changes.clone();
    let faults =
        move |_: &Path| (counter.fetch_add(1, Relaxed) < at).then_some(()).ok_or(io::ErrorKind::StorageFull.into());
    let builder = Content::builder(&row.nodes[1]).store(row.at("store")).keep(keep).disk_faults(faults);
    (row.run(builder.open()), move || changes.load(Relaxed) > at)
}

#[test]
fn a_crash_at_any_write_leaves_the_right_bytes_or_none() {
    let row = Row::new(2);
    let alice = row.without_store(0);
    let (evicted, own) = (row.run(alice.add_bytes(pattern(PIECE_SIZE))).unwrap(), row.write("own", 5));
    for source in row.samples(2) {
        let (id, copy) = (row.run(alice.add(&source)).unwrap(), row.at("to/copy"));
        let mut unsynced = 0;
        for at in 0.. {
            let ((bob, has_crashed), mut published) = (failing(&row, at, 3 * PIECE), None);
            let result = row.run(async {
                let bob = bob.clone()?;
                published = Some(bob.add(&own).copy().await?);
                bob.fetch(evicted).keep().await?;
                bob.fetch(id).save(&copy).await?;
                bob.fetch(id).keep().await
            });
            match &result {
                Ok(_) | Err(ContentError::DiskFull(_)) => {}
                Err(error) => {
                    assert!(copy.exists() && error.to_string().contains("power loss"), "{at}: {error}");
                    unsynced += 1;
                }
            }
            assert!(!copy.exists() || snapshot(&copy) == snapshot(&source), "{at}");
            bob.iter().for_each(|bob| row.run(bob.shutdown()));

            let bob = row.with_store(1, 3 * PIECE);
            for held in [id, evicted].into_iter().filter(|&id| bob.has(id)).chain(published) {
                row.run(bob.sha256(held)).unwrap();
            }
            let _ = fs::rename(&copy, row.at("store/moved"));
            row.run(bob.fetch(id).keep()).unwrap();
            row.run(bob.fetch(id).save(&copy)).unwrap();
            row.take_copy(&source);
            row.run(bob.shutdown());
            fs::remove_dir_all(row.at("store")).unwrap();
            if !has_crashed() {
                assert!(result.is_ok() && at > 30, "{at}");
                assert!(unsynced > 0, "a failed sync of the name was never reported");
                break;
            }
        }
    }
}

#[test]
fn a_fetch_resumes_after_a_shutdown_and_replaces_torn_pieces() {
    for (sample, data) in [(0, "data"), (1, "data/big/data")] {
        let row = Row::slow(3);
        let [first, provider, second] = [0, 1, 2].map(|node| row.without_store(node));
        let source = &row.samples(30)[sample];
        let (id, copy) = (row.run(provider.add(source)).unwrap(), row.at("to/copy"));
        let (mut before, mut resumed) = (0, 0);
        let result = row.interrupt(first.fetch(id).progress(|now| before = now.done).save(&copy), || {
            assert_fails!(row.run(second.fetch(id).save(&copy)), ContentError::InUse(_));
            row.simulation.run_for(SECOND).unwrap();
            let _ = row.run(row.nodes[0].shutdown_gracefully(Duration::ZERO));
        });
        assert_fails!(result, ContentError::Closed);
        assert!(!copy.exists() && before > 7 * PIECE, "{before}");

        let partial = row.at(&format!("to/.septa-{id:.32}.part/{data}"));
        let mut bytes = fs::read(&partial).unwrap();
        let written = PIECE_SIZE + bytes[PIECE_SIZE..].iter().position(|&byte| byte != 0).unwrap();
        bytes[written] = 0;
        fs::write(partial, bytes).unwrap();
        row.run(second.fetch(id).progress(|now| resumed = now.resumed).save(&copy)).unwrap();
        assert!((before - 3 * PIECE..=before - PIECE).contains(&resumed), "{before} {resumed}");
        row.take_copy(source);
    }
}

#[test]
fn a_fetch_outlasts_a_cut_and_names_a_provider_that_left() {
    let row = Row::slow(2);
    let [alice, bob] = [0, 1].map(|node| row.without_store(node));
    let [file, folder] = row.samples(20).map(|source| row.run(alice.add(source)).unwrap());
    row.interrupt(bob.fetch(file).save(row.at("to/copy")), || row.simulation.reset_connections()).unwrap();
    row.take_copy(&row.at("file"));
    let result = row.interrupt(bob.fetch(folder).save(row.at("to/copy")), || {
        drop(row.run(row.nodes[0].shutdown_gracefully(Duration::ZERO)))
    });
    assert_fails!(result, ContentError::Fetch(FetchError::ProviderLeft(_)));
}

#[test]
fn a_partial_download_that_is_deleted_is_not_completed_with_holes() {
    for (sample, deleted) in [(0, ""), (0, "/data"), (1, ""), (1, "/data/big/data")] {
        let row = Row::slow(2);
        let [alice, bob] = [0, 1].map(|node| row.without_store(node));
        let source = &row.samples(20)[sample];
        let (id, copy) = (row.run(alice.add(source)).unwrap(), row.at("to/copy"));
        let deleted = row.at(&format!("to/.septa-{id:.32}.part{deleted}"));
        let delete = || fs::remove_dir_all(&deleted).or_else(|_| fs::remove_file(&deleted)).unwrap();
        assert_fails!(row.interrupt(bob.fetch(id).save(&copy), delete), ContentError::Io { .. });
        row.run(bob.fetch(id).save(&copy)).unwrap();
        row.take_copy(source);
    }
}

#[test]
fn a_changed_source_is_withdrawn_until_it_is_added_again() {
    let changes: [fn(&Path); 3] =
        [damage, |path| fs::write(path, "short").unwrap(), |path| fs::remove_file(path).unwrap()];
    for change in changes {
        let row = Row::new(2);
        let [alice, bob] = [0, 1].map(|node| row.without_store(node));
        let id = row.run(alice.add(row.write("file", 5 * PIECE))).unwrap();
        change(&row.at("file"));
        assert_fails!(row.run(bob.fetch(id).save(row.at("to/copy"))), ContentError::Fetch(FetchError::Withdrawn(_)));
        row.run(alice.lost(id)).unwrap();
        row.run(alice.add(row.write("file", 5 * PIECE))).unwrap();
        row.run(bob.fetch(id).save(row.at("first"))).unwrap();
        // Bob notices the change of his own copy, and asks Alice.
        change(&row.at("first"));
        row.run(bob.fetch(id).save(row.at("to/copy"))).unwrap();
        row.take_copy(&row.at("file"));
    }
}
