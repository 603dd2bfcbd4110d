//! Identity files that are made, found, cut off and shown to others.

use std::{assert_matches, sync::Barrier};

use tempfile::TempDir;

use super::*;
use crate::disk::failing::FailingDisk;

fn directory() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("node.key");
    (directory, path)
}

fn names(directory: &TempDir) -> Vec<String> {
    let entries = fs::read_dir(directory.path()).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn identity() -> Identity {
    Identity::from_ed25519_seed([7; 32])
}

#[test]
fn new_identities_differ_and_a_file_keeps_one() {
    assert_ne!(new_identity().unwrap().peer_id(), new_identity().unwrap().peer_id());
    let (directory, path) = directory();
    let made = load_or_create_identity(&path).unwrap();
    assert_eq!(load_or_create_identity(&path).unwrap().peer_id(), made.peer_id());
    assert_eq!(fs::read(&path).unwrap(), *made.to_protobuf());
    assert_eq!(names(&directory), ["node.key"]);
}

#[test]
fn processes_that_begin_at_once_get_the_same_identity() {
    let (directory, path) = directory();
    let barrier = Barrier::new(8);
    let ids: Vec<_> = std::thread::scope(|scope| {
        let make = || {
            barrier.wait();
            load_or_create_identity(&path).unwrap().peer_id()
        };
        let threads: Vec<_> = (0..8).map(|_| scope.spawn(make)).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    assert_eq!(names(&directory), ["node.key"]);
}

#[test]
fn a_file_that_exists_is_never_changed() {
    let (directory, path) = directory();
    for content in [&b""[..], b"-----BEGIN PRIVATE KEY-----\n", &[0; 5000]] {
        fs::write(&path, content).unwrap();
        assert_matches!(save_identity(&path, &identity()), Err(IdentityError::Exists { .. }));
        let refused = load_or_create_identity(&path).unwrap_err();
        assert_matches!(refused, IdentityError::Invalid { .. } | IdentityError::TooLarge { .. }, "{refused}");
        assert_eq!((fs::read(&path).unwrap().as_slice(), names(&directory)), (content, vec!["node.key".to_owned()]));
    }
}

#[cfg(unix)]
#[test]
fn only_this_user_can_read_a_new_key_and_one_that_others_can_read_is_told() {
    use std::os::unix::fs::PermissionsExt;
    let (_directory, path) = directory();
    save_identity(&path, &identity()).unwrap();
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    for (mode, is_readable) in [(0o600, false), (0o640, true), (0o604, true), (0o622, false), (0o400, false)] {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        assert_eq!(is_readable_by_others(&path).unwrap(), is_readable, "{mode:o}");
    }
}

/// What storing a key does where there are links.
const STEPS: [&str; 6] = ["create", "write", "sync", "link", "remove", "sync directory"];

#[test]
fn wherever_the_machine_stops_the_key_is_whole_or_not_there() {
    let (_directory, path) = directory();
    let disk = FailingDisk::default();
    save_on(&disk, &path, &identity()).unwrap();
    assert_eq!(disk.done(), STEPS);
    for (at, step) in STEPS.into_iter().enumerate() {
        for written in [0, 1, 67, 68] {
            let (directory, path) = directory();
            fs::write(directory.path().join("node.key.my-own.tmp"), "").unwrap();
            save_on(&FailingDisk::new(at, written, None), &path, &identity()).unwrap_err();
            // The name is given once the key is on the disk.
            assert_eq!(path.exists(), at > 3, "{step}");
            assert_eq!(load_or_create_identity(&path).unwrap().peer_id() == identity().peer_id(), at > 3);
            assert_eq!(names(&directory), ["node.key", "node.key.my-own.tmp"], "{step}");
        }
    }
}

#[test]
fn a_key_that_cannot_be_written_leaves_nothing_and_says_why() {
    for at in 0..3 {
        let (directory, path) = directory();
        let full = FailingDisk::new(at, 5, Some(ErrorKind::StorageFull));
        let error = save_on(&full, &path, &identity()).unwrap_err();
        assert_matches!(&error, IdentityError::Write { error, .. } if error.kind() == ErrorKind::StorageFull);
        assert_eq!(names(&directory), Vec::<String>::new());
    }
}

#[test]
fn without_links_a_key_is_written_whole_all_the_same() {
    let (directory, path) = directory();
    let disk = FailingDisk::new(3, 0, Some(ErrorKind::Unsupported));
    save_on(&disk, &path, &identity()).unwrap();
    assert_eq!(disk.done(), ["create", "write", "sync", "link", "create", "rename", "remove", "sync directory"]);
    assert_eq!(load_identity(&path).unwrap().peer_id(), identity().peer_id());
    assert_eq!(names(&directory), ["node.key"]);
}
