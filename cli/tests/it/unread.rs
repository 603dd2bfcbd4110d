//! An output that nobody reads, or that its reader has closed, is no matter for the node.
#![cfg(unix)]

use std::io::{BufRead, BufReader, Write};

use crate::support::{Folder, Listen, Reader, Running, command, fill, json_lines, septa, stderr, terminal};

const ECHO: &str = "/test/echo/1.0.0";

/// What a listener does for its peers it does whether anybody reads its output or not.
fn serves(address: &str) {
    for args in [
        &["echo", address, "--protocol", ECHO, "--bytes", "1000", "--streams", "100", "--timeout", "20"][..],
        &["ping", address, "--count", "1", "--timeout", "20"],
    ] {
        let served = septa(args);
        assert!(served.status.success(), "{}", stderr(&served));
    }
}

#[test]
fn a_listener_whose_output_is_not_read_serves_its_peers_and_obeys_sigterm() {
    let (mut lines, stdout, writer) = Reader::with_writer();
    let mut process = Running::start(command(&["listen", "--echo", ECHO]).stdout(stdout));
    let address = lines.after("LISTENING ");
    fill(writer);
    serves(&address);
    process.signal("TERM");
    assert_eq!(process.wait().code(), Some(0));
}

#[test]
fn a_listener_on_a_stopped_terminal_serves_its_peers_and_obeys_sigterm() {
    let (mut keyboard, output) = terminal::open();
    let mut process = Running::start(command(&["listen", "--echo", ECHO]).stdout(output));
    let mut lines = BufReader::new(keyboard.try_clone().expect("a descriptor")).lines();
    let address = loop {
        let line = lines.next().expect("the listener says where it is").expect("output is text");
        if let Some(address) = line.trim().strip_prefix("septa ping ") {
            break address.to_owned();
        }
    };
    // Ctrl-S.
    keyboard.write_all(b"\x13").expect("the terminal takes it");
    serves(&address);
    process.signal("TERM");
    assert_eq!(process.wait().code(), Some(0));
}

/// It has written more than a pipe and the queue hold before anybody reads.
#[test]
fn lines_that_do_not_fit_are_counted_and_the_result_is_not_among_them() {
    const PINGS: usize = 4_000;
    let mut listen = Listen::start(&[]);
    let (lines, output) = Reader::new();
    let count = PINGS.to_string();
    let args = ["ping", &listen.address, "--count", &count, "--interval", "0", "--json"];
    let mut process = Running::start(command(&args).stdout(output));
    listen.lines.after("disconnected ");
    let lines = json_lines(&lines.rest());
    let pings = lines.iter().filter(|line| line["event"] == "ping").count();
    let dropped = lines.iter().filter_map(|line| line["lines"].as_u64()).sum::<u64>();
    assert!(dropped > 0, "everything fitted");
    assert_eq!(pings + dropped as usize, PINGS);
    let result = lines.last().expect("a result");
    assert_eq!((&result["ok"], result["count"].as_u64()), (&true.into(), Some(PINGS as u64)));
    assert_eq!(process.wait().code(), Some(0));
}

#[test]
fn warnings_that_are_not_read_hold_up_nothing() {
    let (folder, listen) = (Folder::new("unread-warnings"), Listen::start(&[]));
    let ((_unread, stderr, writer), (mut lines, stdout)) = (Reader::with_writer(), Reader::new());
    fill(writer);
    let args = ["ping", &listen.address, "--count", "1", "--keylog", &folder.file("keys"), "--json"];
    let mut process = Running::start(command(&args).stdout(stdout).stderr(stderr));
    assert!(lines.line().contains("rtt_ms"));
    assert!(lines.line().contains("median_ms"));
    process.signal("TERM");
    assert_eq!(process.wait().code(), Some(0));
}

#[test]
fn a_closed_pipe_ends_every_command_quietly() {
    let listen = Listen::start(&[]);
    let endless = "18446744073709551615";
    for args in [
        &["ping", &listen.address, "--count", endless, "--interval", "0"][..],
        &["sim", "--scenario", "nat", "--seeds", &format!("0..{endless}"), "--json"],
    ] {
        let ((errors, stderr), (mut lines, stdout)) = (Reader::new(), Reader::new());
        let mut process = Running::start(command(args).stdout(stdout).stderr(stderr));
        lines.line();
        drop(lines);
        assert_eq!(process.wait().code(), Some(0), "{args:?}");
        assert_eq!(errors.rest(), "", "{args:?}");
    }
    // A listener finds out when it has something to say.
    let Listen { mut process, lines, address } = listen;
    drop(lines);
    septa(&["ping", &address, "--count", "1"]);
    assert_eq!(process.wait().code(), Some(0));
}

#[cfg(target_os = "linux")]
#[test]
fn an_output_on_a_full_disk_is_a_failure() {
    for options in [&[][..], &["--json"]] {
        let full = std::fs::File::options().write(true).open("/dev/full").expect("a device");
        let output = command(&[&["sim", "--list"], options].concat()).stdout(full).output().expect("it runs");
        assert_eq!(output.status.code(), Some(1));
        assert!(stderr(&output).contains("No space left on device"), "{}", stderr(&output));
    }
}
