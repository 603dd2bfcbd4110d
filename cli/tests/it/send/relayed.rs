//! Transfers whose sender is reached through a relay.

use std::{assert_matches, fs};

use super::ends::{End, Folders, LOOPBACK, MIB};
use crate::support::{Reader, Running, command, relay::Relay, septa, stdout};

#[test]
fn the_one_line_of_a_sender_with_a_relay_gets_the_files() {
    // Far more than the relay carries, so the files take the direct connection.
    let folders = Folders::new("send-relayed", MIB);
    let (relay, (mut lines, stdout)) = (Relay::start(&folders.0, &[]), Reader::new());
    let words = ["send", &folders.0.file("from/trip"), "--relay", &relay.address];
    let (errors, stderr) = Reader::new();
    let mut sender = Running::start(command(&words).args(LOOPBACK).stdout(stdout).stderr(stderr));
    let pasted = lines.after("  echo ").replace(" | septa recv", "");
    let words: Vec<&str> = pasted.split(' ').collect();
    assert_matches!(words[..], [_code, address] if address.starts_with(&relay.circuit("")), "{pasted}");

    folders.recv(&words).succeeds();
    folders.assert_equal();
    assert_eq!(sender.wait().code(), Some(0));
    let rest = lines.rest();
    assert!(!rest.contains("septa recv"), "{rest}");
    assert_eq!(errors.rest(), "");
}

#[test]
fn a_receiver_that_comes_through_a_relay_learns_that_the_files_have_changed() {
    let folders = Folders::new("send-relayed-changed", MIB);
    // Several, because the sender's response races with the move to a direct connection.
    let keys = [1, 2, 3, 4].map(|number| folders.0.file(&format!("{number}.key")));
    let peers = keys.each_ref().map(|key| stdout(&septa(&["id", "new", "--out", key])));
    let peers = peers.iter().map(|text| text.split_whitespace().find(|word| word.starts_with("12D3")).unwrap());
    // Only a relay without limits carries the offer itself.
    let relay = Relay::start(&folders.0, &peers.flat_map(|peer| ["--allow", peer]).collect::<Vec<_>>());
    let senders = keys.each_ref().map(|key| {
        let words = [&["send", "trip", "--relay", &relay.address, "--identity", key][..], &LOOPBACK].concat();
        End::start(command(&words), &folders.0.file("from"))
    });
    let offers = senders.each_ref().map(|sender| (sender.offered(), sender.event("ready")).0);
    fs::write(folders.0.file("from/trip/new"), "late").unwrap();
    for [code, address] in offers {
        folders.recv(&[&code, &address, "--timeout", "10"]).fails_with("files have changed");
    }
    senders.into_iter().for_each(|sender| sender.fails_with("has changed"));
}
