//! A process ends when it is told to, whatever it waits for, and says first what it knows.
#![cfg(unix)]

use std::fs::OpenOptions;

use serde_json::Value;

use crate::support::{Folder, Listen, Reader, Running, chat::Chat, command, json_lines, septa, stderr, stdout};

/// An identity that is never read to its end: the disk hangs.
struct HangingDisk {
    process: Running,
    _folder: Folder,
    _file: std::fs::File,
}

impl HangingDisk {
    fn new(name: &str) -> Self {
        let folder = Folder::new(name);
        let identity = folder.fifo("node.key");
        let process = Running::start(&mut command(&["listen", "--identity", &identity]));
        // Returns when the program reads.
        let file = OpenOptions::new().write(true).open(identity).expect("the pipe is ours");
        Self { process, _folder: folder, _file: file }
    }
}

#[test]
fn a_second_signal_ends_the_process_at_once() {
    let mut hanging = HangingDisk::new("second-signal");
    hanging.process.signal("TERM");
    hanging.process.signal("INT");
    // The code of the second one: the process has not waited until the grace of the first was over.
    assert_eq!(hanging.process.wait().code(), Some(130));
}

#[test]
fn one_signal_ends_a_process_whose_disk_hangs() {
    let mut hanging = HangingDisk::new("one-signal");
    hanging.process.signal("TERM");
    assert_eq!(hanging.process.wait().code(), Some(143));
}

/// glibc looks up names without a dot in the file that `HOSTALIASES` names, before it asks anybody.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn a_resolver_that_hangs_keeps_no_process_from_ending() {
    let folder = Folder::new("resolver");
    let aliases = folder.fifo("aliases");
    for (timeout, is_told) in [("60", true), ("0.5", false)] {
        let (errors, stderr) = Reader::new();
        let args = ["ping", "/dns4/invalid/tcp/1", "--any-peer", "--timeout", timeout];
        let mut process = Running::start(command(&args).env("HOSTALIASES", &aliases).stderr(stderr));
        let _resolver = OpenOptions::new().write(true).open(&aliases).expect("the pipe is ours");
        if is_told {
            process.signal("INT");
        }
        assert_eq!(process.wait().code(), Some(1));
        let expected = if is_told { "septa: interrupted; " } else { "septa: not done within 0.5 s; " };
        let errors = errors.rest();
        assert!(errors.starts_with(expected), "{errors}");
    }
}

#[test]
fn pings_that_run_out_of_time_have_statistics() {
    let listen = Listen::start(&[]);
    let args = ["ping", &listen.address, "--count", "1000", "--interval", "0.2", "--timeout", "1", "--json"];
    let ping = septa(&args);
    assert_eq!(ping.status.code(), Some(1));
    let lines = json_lines(&stdout(&ping));
    let [.., statistics, failure] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!(statistics["event"], "statistics");
    assert!(statistics["count"].as_u64().is_some_and(|count| (2..=6).contains(&count)), "{statistics}");
    assert_eq!(failure["error"], "not done within 1 s");
}

#[test]
fn pings_that_are_interrupted_have_statistics() {
    let listen = Listen::start(&[]);
    let (mut lines, stdout) = Reader::new();
    let args = ["ping", &listen.address, "--count", "1000", "--interval", "60", "--json"];
    let mut process = Running::start(command(&args).stdout(stdout));
    lines.line();
    process.signal("INT");
    assert_eq!(process.wait().code(), Some(1));
    let [statistics, failure] = &json_lines(&lines.rest())[..] else { panic!("two lines") };
    assert_eq!((&statistics["event"], &statistics["count"]), (&Value::from("statistics"), &Value::from(1)));
    assert!(statistics["median_ms"].as_f64().is_some_and(|median| median > 0.0));
    assert_eq!((&failure["ok"], &failure["error"]), (&Value::from(false), &Value::from("interrupted")));
}

/// The peer is stopped, so that the goodbye takes as long as it may.
#[cfg(target_os = "linux")]
#[test]
fn what_is_known_is_said_before_the_goodbye() {
    let listen = Listen::start(&[]);
    let (mut lines, stdout) = Reader::new();
    let args = ["ping", &listen.address, "--count", "1000", "--interval", "60", "--json"];
    let mut process = Running::start(command(&args).stdout(stdout));
    lines.line();
    listen.process.pause();
    process.signal("INT");
    assert!(lines.line().contains("statistics"));
    assert!(lines.line().contains("interrupted"));
    assert!(process.has_tcp_socket(), "it has closed its connection first");
    listen.process.signal("CONT");
    assert_eq!(process.wait().code(), Some(1));
}

#[test]
fn the_median_of_two_pings_is_their_mean() {
    let listen = Listen::start(&[]);
    let ping = septa(&["ping", &listen.address, "--count", "2", "--interval", "0", "--json"]);
    let lines = json_lines(&stdout(&ping));
    let [min, median, max] = ["min_ms", "median_ms", "max_ms"].map(|name| lines[2][name].as_f64().expect("a time"));
    assert!((median - (min + max) / 2.0).abs() < 1e-5, "{}", lines[2]);
}

#[test]
fn perf_and_echo_tell_how_far_they_came_when_their_time_is_up() {
    const ECHO: &str = "/test/echo/1.0.0";
    let listen = Listen::start(&["--perf", "--echo", ECHO]);
    let perf = ["perf", &listen.address, "--upload", "1000G", "--timeout", "2"];
    let measured = septa(&perf);
    assert_eq!(measured.status.code(), Some(1));
    assert!(stderr(&measured).starts_with("septa: not done within 2 s; "), "{}", stderr(&measured));
    let text = stdout(&measured);
    assert!(text.starts_with("sent ") && text.ends_with(" MB/s\n") && text.lines().count() == 1, "{text}");

    let measured = septa(&[&perf[..], &["--download", "1000G", "--json"]].concat());
    let [figures, failure] = &json_lines(&stdout(&measured))[..] else { panic!("two lines") };
    assert_eq!((&figures["event"], &failure["ok"]), (&Value::from("measured so far"), &Value::from(false)));
    for name in ["upload_bytes", "upload_seconds", "upload_MBps"] {
        assert!(figures[name].as_f64().is_some_and(|number| number > 0.0), "{name} of {figures}");
    }
    assert_eq!((&figures["download_bytes"], figures["download_seconds"].as_f64()), (&Value::from(0), Some(0.0)));

    let echo = ["echo", &listen.address, "--protocol", ECHO, "--bytes", "1000000000000", "--timeout", "2", "--json"];
    let [compared, failure] = &json_lines(&stdout(&septa(&echo)))[..] else { panic!("two lines") };
    assert!(compared["bytes"].as_u64().is_some_and(|bytes| bytes > 0), "{compared}");
    assert_eq!(failure["ok"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_resets_an_idle_echo_instead_of_waiting_for_it() {
    let mut listen = Listen::start(&["--echo", "/echo/1"]);
    let node = septa_tokio::start().await.unwrap();
    let mut stream = node.open(node.keep(&listen.address).unwrap(), "/echo/1").await.unwrap();
    stream.send(b"x").await.unwrap();
    assert_eq!(stream.read_chunk().await.unwrap().unwrap(), "x");

    listen.process.signal("TERM");
    let rest = listen.lines.rest();
    assert_eq!(listen.process.wait().code(), Some(0));
    assert!(rest.contains(&format!("echo broken for {}: this node is shutting down", node.peer_id())), "{rest}");
    stream.read_chunk().await.unwrap_err();
}

#[test]
fn a_signal_fails_a_chat_that_reads_a_pipe_only_if_a_line_is_unconfirmed() {
    for (is_heard, code) in [(true, 0), (false, 1)] {
        let alice = Chat::start(&[]);
        let mut bob = Chat::start(&[&alice.address()]);
        bob.stderr.find(" joined");
        if !is_heard {
            alice.process.pause();
        }
        bob.write("last words\n");
        if is_heard {
            alice.stdout.find("> last words");
        } else {
            bob.stderr.find(" does not respond");
        }

        bob.process.signal("TERM");
        assert_eq!(bob.process.wait().code(), Some(code));
        assert_eq!(bob.stderr.rest().contains("septa: 1 of your lines may not have arrived"), !is_heard);
    }
}
