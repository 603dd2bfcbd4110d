//! Transfers with an address, and without mDNS.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    os::unix::fs::{FileExt, symlink},
};

use super::ends::{End, Folders, LOOPBACK, MIB, Stalled};
use crate::{
    formats::unpack,
    support::{ClosedPort, Listen, PROGRAM, Running, command, command_of, released_program, terminal},
};

#[test]
fn each_mistake_gets_one_line_and_leaves_the_code_valid() {
    let folders = Folders::new("send-mistakes", MIB);
    folders.send("trap").fails_with("cannot read \"trap\"");
    let (sender, closed, stranger) = (folders.send("trip/empty/.."), ClosedPort::reserve(), Listen::start(&[]));
    let [code, address] = &sender.offered();
    for (args, cause) in [
        (&["00000-00000", address][..], "wrong code"),
        (&[&code[1..], address], "this has 9"),
        (&[code, "127.0.0.1"], "with the port"),
        (&[code, "localhost"], "with the port"),
        (&[code, &closed.address], "cannot be reached"),
        (&[code, &stranger.address], "offers nothing"),
        (&[code], &format!("echo {code} | septa recv HOST:PORT")),
    ] {
        folders.recv(args).fails_with(cause);
    }
    let typed = code.to_uppercase().replace('0', "O").replace('1', "l");
    let saved = folders.recv(&[address, &typed[..5], &typed[6..]]).succeeds();
    assert!(saved["files"] == 3 && saved["id"].is_string() && saved["id"] == sender.succeeds()["id"], "{saved}");
    folders.assert_equal();
}

#[test]
fn the_code_comes_before_the_hash_and_a_terminal_shows_the_bar() {
    let folders = Folders::new("send-early", 0);
    // Sparse, and far too large to be hashed during the test.
    File::create(folders.0.file("from/trip/film")).unwrap().set_len(1 << 41).unwrap();
    let sender = folders.send("trip");
    let [code, address] = &sender.offered();
    let (screen, stdout) = terminal::open();
    let watcher =
        Running::start(command(&["recv", code, address, "-o", &folders.0.file("seen")]).args(LOOPBACK).stdout(stdout));
    let frames = BufReader::new(&screen).split(b'\r').map(|frame| String::from_utf8(frame.unwrap()).unwrap());
    assert!(
        frames
            .take(600)
            .any(|frame| ["hashing [", "% of 2.20 TB", "B/s", " left"].iter().all(|part| frame.contains(part)))
    );
    drop(watcher);

    let receiver = folders.recv(&[code, address]);
    receiver.event("found");
    sender.process.signal("INT");
    sender.fails_with("interrupted");
    receiver.fails_with("the sender has left");
}

#[test]
fn existing_and_hidden_names_need_another_destination() {
    let folders = Folders::new("send-names", 5);
    symlink("elsewhere", folders.0.file("to/film")).unwrap();
    for (name, cause, out, path) in
        [("film", "exists already", "new/", "new/film"), (".hidden", "hidden name", ".seen", ".seen")]
    {
        let sender = folders.send(&format!("trip/{name}"));
        let [code, address] = &sender.offered();
        folders.recv(&[code, address]).fails_with(cause);
        assert_eq!(folders.recv(&[code, address, "--out", out]).succeeds()["path"], path);
        let read = |path: String| fs::read(folders.0.file(&path)).unwrap();
        assert_eq!(read(format!("to/{path}")), read(format!("from/trip/{name}")));
    }
    assert_eq!(fs::read_dir(folders.0.file("to")).unwrap().count(), 3);
}

#[test]
fn a_file_that_appears_meanwhile_is_not_overwritten() {
    let folders = Folders::new("send-race", 16 * MIB);
    let stalled = Stalled::new(&folders, &[]);
    fs::write(folders.0.file("to/trip"), "mine").unwrap();
    stalled.link.send(()).unwrap();
    stalled.receiver.fails_with("exists already");
    assert_eq!(fs::read(folders.0.file("to/trip")).unwrap(), b"mine");
}

#[test]
fn a_transfer_continues_after_a_cut() {
    let folders = Folders::new("send-cut", 16 * MIB);
    let stalled = Stalled::new(&folders, &[]);
    drop(stalled.link);
    stalled.receiver.succeeds();
    stalled.sender.succeeds();
    folders.assert_equal();
}

#[test]
fn a_killed_receiver_resumes_with_the_same_code() {
    let folders = Folders::new("send-receiver-killed", 16 * MIB);
    let stalled = Stalled::new(&folders, &[]);
    drop((stalled.receiver, stalled.link));
    assert!(!fs::exists(folders.0.file("to/trip")).unwrap());
    assert!(folders.recv(&[&stalled.code, &stalled.address]).succeeds()["resumed_bytes"].as_u64() > Some(MIB));
    stalled.sender.succeeds();
    folders.assert_equal();
}

/// The sample has what a killed receiver has left of the folder and of its large file.
#[test]
fn unfinished_transfers_of_version_1_resume() {
    const PIECE: usize = 256 << 10;
    let (folders, film) = (Folders::new("send-version-1", 0), &b"0123456789\n".repeat(PIECE)[..8 * PIECE]);
    fs::write(folders.0.file("from/trip/film"), film).unwrap();
    unpack("unfinished-1.tar.gz", folders.0.file("to"));
    // Every piece of the sample is used, except the last, with which the sender proves the size.
    for (path, pieces) in [("trip", 4), ("trip/film", 3)] {
        let sender = folders.send(path);
        let [code, address] = &sender.offered();
        assert_eq!(folders.recv(&[code, address]).succeeds()["resumed_bytes"], pieces * PIECE, "{path}");
    }
    fs::write(folders.0.file("from/film"), film).unwrap();
    folders.assert_equal();
}

#[test]
fn a_killed_sender_is_reported_and_its_next_code_resumes() {
    let folders = Folders::new("send-sender-killed", 16 * MIB);
    let stalled = Stalled::new(&folders, &["--timeout", "10"]);
    drop((stalled.sender, stalled.link));
    stalled.receiver.fails_with("the sender has left");
    let sender = folders.send("trip");
    let [code, address] = &sender.offered();
    assert!(folders.recv(&[code, address]).succeeds()["resumed_bytes"].as_u64() > Some(MIB));
    folders.assert_equal();
}

#[test]
fn a_changed_file_ends_both_ends() {
    let folders = Folders::new("send-changed", MIB);
    let sender = folders.send("trip");
    let [code, address] = &sender.offered();
    sender.event("ready");
    File::options().write(true).open(folders.0.file("from/trip/film")).unwrap().write_all_at(b"edit", MIB / 2).unwrap();
    folders.recv(&[code, address]).fails_with("files have changed");
    sender.fails_with("has changed");
    assert!(!fs::exists(folders.0.file("to/trip")).unwrap());
}

#[test]
fn a_folder_arrives_over_quic() {
    let folders = Folders::new("send-quic", 4 * MIB);
    let start = |words: &[&str], side| {
        let options = ["--no-mdns", "--listen", "quic://127.0.0.1:0"];
        End::start(command(&[words, &options].concat()), &folders.0.file(side))
    };
    let sender = start(&["send", "trip"], "from");
    let [code, address] = &sender.offered();
    assert!(address.ends_with("/quic-v1"), "{address}");
    start(&["recv", code, address], "to").succeeds();
    sender.succeeds();
    folders.assert_equal();
}

#[cfg(target_os = "linux")]
#[test]
fn a_sender_whose_tcp_is_silent_is_found_over_quic() {
    // Another IP keeps the UDP port from other tests.
    let (folders, silent) = (Folders::new("send-silent-tcp", 5), std::net::TcpListener::bind("127.0.0.32:0").unwrap());
    let address = silent.local_addr().unwrap().to_string();
    let words = ["send", "trip", "--no-mdns", "--listen", &format!("quic://{address}")];
    let sender = End::start(command(&words), &folders.0.file("from"));
    folders.recv(&[&sender.offered()[0], &address]).succeeds();
    folders.assert_equal();
}

#[test]
#[ignore = "needs the released program: .ci/run released-tests"]
fn the_released_program_sends_and_receives() {
    let released = released_program();
    for (sending, receiving) in [(&*released, PROGRAM), (PROGRAM, &*released)] {
        println!("{sending} sends to {receiving}");
        let folders = Folders::new("send-released", MIB);
        let start = |program, args: &[&str], folder| {
            End::start(command_of(program, &[args, &LOOPBACK].concat()), &folders.0.file(folder))
        };

        let sender = start(sending, &["send", "trip"], "from");
        let [code, address] = &sender.offered();
        let receiver = start(receiving, &["recv", code, address], "to");

        receiver.until(|line| line["ok"] == true);
        sender.until(|line| line["ok"] == true);
        folders.assert_equal();
    }
}
