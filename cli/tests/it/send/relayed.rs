//! Transfers whose sender is reached through a relay.

use super::ends::{Folders, LOOPBACK, MIB};
use crate::support::{Reader, Running, command, relay::Relay};

#[test]
fn the_one_line_of_a_sender_with_a_relay_gets_the_files() {
    // Far more than the relay carries, so the files take the direct connection.
    let folders = Folders::new("send-relayed", MIB);
    let (relay, (mut lines, stdout)) = (Relay::start(&folders.0, &[]), Reader::new());
    let words = ["send", &folders.0.file("from/trip"), "--relay", &relay.address];
    let (errors, stderr) = Reader::new();
    let mut sender = Running::start(command(&words).args(LOOPBACK).stdout(stdout).stderr(stderr));
    let pasted = lines.after("  septa recv ");
    let words: Vec<&str> = pasted.split(' ').collect();
    assert!(matches!(words[..], [_code, address] if address.starts_with(&relay.circuit(""))), "{pasted}");

    folders.recv(&words).succeeds();
    folders.assert_equal();
    assert_eq!(sender.wait().code(), Some(0));
    let rest = lines.rest();
    assert!(!rest.contains("septa recv"), "{rest}");
    assert_eq!(errors.rest(), "");
}
