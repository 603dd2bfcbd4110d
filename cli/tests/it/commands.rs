//! The output and exit code of each command.

use std::path::Path;

use serde_json::Value;

use crate::support::{ClosedPort, Folder, Listen, Reader, Running, command, json_lines, septa, stderr, stdout};

const ECHO: &str = "/test/echo/1.0.0";

#[test]
fn a_new_identity_is_private_and_never_overwritten() {
    let folder = Folder::new("identity");
    let file = folder.file("node.key");
    let made = septa(&["id", "new", "--out", &file]);
    assert!(made.status.success(), "{}", stderr(&made));
    let shown = septa(&["id", "show", &file]);
    assert_eq!(stdout(&made), stdout(&shown));
    assert!(stdout(&shown).starts_with("12D3KooW"));
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let mode = std::fs::metadata(&file).expect("the file is there").permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
    }
    let before = std::fs::read(&file).expect("the file is there");
    let again = septa(&["id", "new", "--out", &file]);
    assert_eq!(again.status.code(), Some(1));
    assert_eq!(stderr(&again).lines().count(), 1, "one line says what failed and what to try");
    assert_eq!(std::fs::read(&file).expect("the file is there"), before);
}

#[test]
fn a_file_that_is_no_identity_is_refused() {
    let folder = Folder::new("no-identity");
    let file = folder.file("junk");
    std::fs::write(&file, b"junk").expect("a file");
    for file in [file, folder.file("absent")] {
        let shown = septa(&["id", "show", &file]);
        assert_eq!(shown.status.code(), Some(1));
        assert_eq!(stderr(&shown).lines().count(), 1);
    }
}

#[test]
fn wrong_usage_exits_with_two() {
    let closed = ClosedPort::reserve();
    for args in [
        &["ping"][..],
        &["frobnicate"],
        &["ping", "not-an-address"],
        &["ping", &closed.address],
        &["echo", &closed.address, "--any-peer", "--bytes", "1", "--protocol", "ls"],
        &["demo", "--timeout", "-1"],
        &["perf", &closed.address, "--any-peer"],
        &["perf", &closed.address, "--any-peer", "--upload", "1,5M"],
        &["listen", "--peer", &closed.address],
    ] {
        let refused = septa(args);
        assert_eq!(refused.status.code(), Some(2), "{args:?}: {}", stderr(&refused));
    }
}

#[test]
fn a_peer_that_is_not_there_is_a_failure_with_a_hint() {
    let closed = ClosedPort::reserve();
    let failed = septa(&["ping", &closed.address, "--any-peer", "--json"]);
    assert_eq!(failed.status.code(), Some(1));
    assert_eq!(stderr(&failed).lines().count(), 1);
    let lines = json_lines(&stdout(&failed));
    assert_eq!(lines.len(), 1);
    assert_eq!(lines[0]["ok"], false);
    assert!(lines[0]["error"].is_string() && lines[0]["try"].is_string());
}

#[test]
fn the_demo_runs_to_its_end() {
    let demo = septa(&["demo", "--json"]);
    assert!(demo.status.success(), "{}", stderr(&demo));
    let lines = json_lines(&stdout(&demo));
    let last = lines.last().expect("a result");
    assert_eq!(last["ok"], true);
    assert_eq!(last["bytes"], 64 << 20);
    let reconnect = &last["reconnect"];
    assert_eq!(
        reconnect["events"],
        serde_json::json!([
            "connecting",
            "opened",
            "established",
            "closed",
            "backoff",
            "connecting",
            "opened",
            "established"
        ])
    );
    assert_eq!(reconnect["lost_events"], 0);
    let [backoff, back_after] = ["backoff_ms", "back_after_ms"].map(|field| reconnect[field].as_f64().expect("a time"));
    // 200 ms, spread by a quarter, and looked at a moment later.
    assert!(backoff <= 250.0, "{reconnect}");
    assert!(back_after > backoff, "{reconnect}");
}

#[test]
fn a_listener_is_pinged_identified_and_echoes() {
    let mut listen = Listen::start(&["--echo", ECHO]);
    let address = listen.address.clone();

    let ping = septa(&["ping", &address, "--count", "2", "--interval", "0", "--json"]);
    assert!(ping.status.success(), "{}", stderr(&ping));
    assert_eq!(json_lines(&stdout(&ping)).len(), 3);
    assert!(json_lines(&stdout(&ping))[0]["rtt_ms"].as_f64().is_some_and(|rtt| rtt > 0.0));
    assert!(listen.lines.after("connected").contains("12D3KooW"));
    listen.lines.after("disconnected");

    let identify = septa(&["identify", &address, "--json"]);
    assert!(identify.status.success(), "{}", stderr(&identify));
    let info = &json_lines(&stdout(&identify))[0];
    assert!(address.ends_with(info["peer"].as_str().expect("a peer id")));
    assert!(info["protocols"].as_array().expect("a list").iter().any(|protocol| protocol == ECHO));

    assert_eq!(info["addresses_signed"], true);
    let (bare, _) = address.split_once("/p2p/").expect("the address names the peer");
    assert_eq!(info["listen_addresses"], serde_json::json!([bare]));

    let args = ["echo", &address, "--protocol", ECHO, "--bytes", "1000001", "--streams", "3", "--json"];
    let echo = septa(&args);
    assert!(echo.status.success(), "{}", stderr(&echo));
    let report = &json_lines(&stdout(&echo))[0];
    assert_eq!((&report["ok"], &report["bytes"]), (&Value::from(true), &Value::from(1_000_001)));
    assert!(report["MBps"].as_f64().is_some_and(|rate| rate > 0.0));
    let counts: u64 = (0..3)
        .map(|_| {
            let line = listen.lines.after("echo finished");
            let count = line.split_whitespace().rev().nth(1).expect("a byte count");
            count.parse::<u64>().expect("a number")
        })
        .sum();
    assert_eq!(counts, 1_000_001);
}

#[test]
fn perf_sends_and_gets_back_what_it_was_told() {
    let listen = Listen::start(&["--perf"]);
    let args = ["perf", &listen.address, "--upload", "3M", "--download", "100k", "--json"];
    let perf = septa(&args);
    assert!(perf.status.success(), "{}", stderr(&perf));
    let lines = json_lines(&stdout(&perf));
    assert_eq!(lines.len(), 1);
    let report = &lines[0];
    assert_eq!(report["ok"], true);
    assert_eq!((&report["upload_bytes"], &report["download_bytes"]), (&Value::from(3 << 20), &Value::from(100 << 10)));
    for field in ["upload_seconds", "upload_MBps", "download_seconds", "download_MBps"] {
        assert!(report[field].as_f64().is_some_and(|number| number > 0.0), "{field} of {report}");
    }
    let text = septa(&["perf", &listen.address, "--download", "1"]);
    assert!(stdout(&text).starts_with("received 1 bytes in "), "{}", stdout(&text));
    assert_eq!(stdout(&text).lines().count(), 1);
}

#[test]
fn perf_tells_how_far_it_is_while_it_goes_on() {
    let listen = Listen::start(&["--perf"]);
    // More than can be sent in the two seconds that it is watched.
    let args = ["perf", &listen.address, "--upload", "1000G", "--verbose", "--json"];
    let (mut lines, stdout) = Reader::new();
    let mut perf = Running::start(command(&args).stdout(stdout));
    let mut last = 0;
    for second in 1..=2 {
        let line = lines.line();
        let progress: Value = serde_json::from_str(&line).expect("each line is one JSON value");
        assert_eq!((&progress["event"], &progress["seconds"]), (&Value::from("progress"), &Value::from(second)));
        let uploaded = progress["uploaded"].as_u64().expect("a byte count");
        assert!(uploaded >= last && progress["MBps"].is_f64(), "{line}");
        last = uploaded;
    }
    assert!(last > 0, "nothing moved in two seconds");
    assert!(perf.is_running(), "it still runs");
}

#[test]
fn perf_is_refused_by_a_listener_that_was_not_told_to_serve_it() {
    let listen = Listen::start(&[]);
    let refused = septa(&["perf", &listen.address, "--upload", "1"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        stderr(&refused).contains("does not support") && stderr(&refused).contains("--perf"),
        "{}",
        stderr(&refused)
    );
}

#[test]
fn an_unsupported_protocol_and_a_wrong_peer_are_failures() {
    let listen = Listen::start(&[]);
    let unsupported = septa(&["echo", &listen.address, "--protocol", "/nobody/serves/this", "--bytes", "10"]);
    assert_eq!(unsupported.status.code(), Some(1));
    assert!(stderr(&unsupported).contains("does not support"), "{}", stderr(&unsupported));

    let (bare, _) = listen.address.split_once("/p2p/").expect("the address names the peer");
    let other = format!("{bare}/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5");
    let wrong = septa(&["ping", &other]);
    assert_eq!(wrong.status.code(), Some(1));
    assert!(stderr(&wrong).contains("12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5"), "{}", stderr(&wrong));

    let anybody = septa(&["ping", bare, "--any-peer", "--count", "1"]);
    assert!(anybody.status.success(), "{}", stderr(&anybody));
}

#[test]
fn tls_is_proposed_on_request_and_a_listener_with_a_key_log_says_that_it_has_none() {
    let folder = Folder::new("security");
    let (both, noise_only) = (Listen::start(&[]), Listen::start(&["--keylog", &folder.file("keys")]));
    let ping = |address: &str, security| septa(&["ping", address, "--count", "1", "--security", security]);
    for output in [ping(&both.address, "TLS"), ping(&noise_only.address, "tls-or-noise")] {
        assert!(output.status.success(), "{}", stderr(&output));
    }
    let refused = stderr(&ping(&noise_only.address, "tls"));
    assert!(refused.contains("no security protocol in common") && refused.contains("tls-or-noise"), "{refused}");
    for address in [noise_only.address.as_str(), noise_only.parts().0] {
        let refused = stderr(&septa(&["identify", address, "--any-peer", "--security", "tls"]));
        assert!(refused.contains("no security protocol in common"), "{refused}");
    }

    let other = format!("{}/p2p/12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5", both.parts().0);
    let wrong = stderr(&ping(&other, "tls"));
    assert!(wrong.contains(&format!("use {}", both.address)), "{wrong}");
}

#[test]
fn a_listener_keeps_its_identity_and_listens_on_every_address() {
    let folder = Folder::new("listen");
    let file = folder.file("node.key");
    let made = septa(&["id", "new", "--out", &file]);
    let loopback = "/ip4/127.0.0.1/tcp/0";
    let mut listen = Listen::start(&["--identity", &file, "--listen", loopback, "--listen", loopback]);
    let second = listen.lines.after("LISTENING ");
    assert_ne!(listen.address, second);
    for address in [&listen.address, second.trim()] {
        assert!(address.ends_with(stdout(&made).trim()));
    }
    // The port is taken: a second listener says so at once.
    let (bare, _) = listen.address.split_once("/p2p/").expect("the address names the peer");
    let taken = septa(&["listen", "--listen", bare]);
    assert_eq!(taken.status.code(), Some(1));
}

#[test]
fn a_listener_with_a_timeout_ends_by_itself() {
    let listen = septa(&["listen", "--timeout", "0.1", "--json"]);
    assert!(listen.status.success(), "{}", stderr(&listen));
    assert_eq!(json_lines(&stdout(&listen))[0]["event"], "listening");
}

#[cfg(unix)]
#[test]
fn sigterm_closes_connections_gracefully() {
    let mut listen = Listen::start(&["--echo", ECHO]);
    let (mut lines, stdout) = Reader::new();
    let args = ["ping", &listen.address, "--count", "1000", "--interval", "0.01", "--json"];
    let mut ping = Running::start(command(&args).stdout(stdout));
    assert!(lines.line().contains("rtt_ms"));
    listen.process.signal("TERM");
    let rest = listen.lines.rest();
    assert_eq!(listen.process.wait().code(), Some(0));
    assert!(rest.contains("disconnected") && rest.contains("closed by this node"), "{rest}");
    let all = lines.rest();
    assert_eq!(ping.wait().code(), Some(1));
    // The listener said goodbye with the code of a shutdown; nothing was cut.
    assert!(all.contains("closed by the peer"), "{all}");
}

#[cfg(unix)]
#[test]
fn both_ends_can_write_down_the_keys_of_a_connection() {
    use std::os::unix::fs::PermissionsExt;

    let folder = Folder::new("keylog");
    let (ours, theirs) = (folder.file("dialer.keys"), folder.file("listener.keys"));
    // A file that others can read is closed to them, and keeps its lines.
    std::fs::write(&theirs, "# before\n").expect("the folder can be written");
    std::fs::set_permissions(&theirs, PermissionsExt::from_mode(0o644)).expect("the file is ours");
    let listener = Listen::start(&["--keylog", &theirs]);
    for round in 1..=2 {
        let ping = septa(&["ping", &listener.address, "--count", "1", "--keylog", &ours, "--json"]);
        assert!(ping.status.success(), "{}", stderr(&ping));
        assert!(stderr(&ping).starts_with("septa: warning: the keys of every connection go to"), "{}", stderr(&ping));
        assert!(stderr(&ping).contains(&ours));

        let [ours, theirs] = [&ours, &theirs].map(|file| std::fs::read_to_string(file).expect("the log was written"));
        assert_eq!(format!("# before\n{ours}"), theirs);
        let lines: Vec<&str> = ours.lines().collect();
        assert_eq!(lines.len(), round);
        for line in lines {
            assert!(line.parse::<septa_core::noise::TransportKeys>().is_ok(), "{line}");
        }
    }
    for file in [&ours, &theirs] {
        let mode = std::fs::metadata(file).expect("the log was written").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }

    // A folder is no file.
    let refused = septa(&["ping", &listener.address, "--keylog", &folder.file(".")]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(stderr(&refused).starts_with("septa: cannot open the key log"), "{}", stderr(&refused));

    let unlogged = septa(&["ping", &listener.address, "--count", "1"]);
    assert!(unlogged.status.success());
    assert_eq!(stderr(&unlogged), "");
    assert_eq!(std::fs::read_to_string(&ours).expect("the log was written").lines().count(), 2);
}

#[test]
fn a_file_that_is_not_ours_is_neither_a_book_nor_a_key_log() {
    let folder = Folder::new("foreign");
    let key = folder.file("node.key");
    assert!(septa(&["id", "new", "--out", &key]).status.success());
    let script = folder.file("script");
    std::fs::write(&script, "#!/bin/sh\necho NOISE_XX\n").expect("a file");
    for file in [&key, &script] {
        let before = std::fs::read(file).expect("the file is there");
        for option in ["--book", "--keylog"] {
            let refused = septa(&["listen", "--timeout", "0", option, file]);
            assert_eq!(refused.status.code(), Some(1), "{option} {file}");
            assert!(stderr(&refused).contains("it was left as it is; choose another"), "{}", stderr(&refused));
            assert_eq!(std::fs::read(file).expect("the file is there"), before, "{option} {file}");
        }
    }
    let names = std::fs::read_dir(folder.file(".")).expect("the folder is there").count();
    assert_eq!(names, 2, "nothing was made beside them");
}

#[test]
fn a_key_of_another_program_is_imported() {
    let folder = Folder::new("import");
    let keys = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/keys");
    let key = |name: &str| keys.join(name).to_str().expect("a plain path").to_owned();
    let config = std::fs::read_to_string(key("ipfs-config.json")).expect("the file is there");
    let config: Value = serde_json::from_str(&config).expect("JSON");
    let file = folder.file("node.key");
    let imported = septa(&["id", "import", &key("ipfs-config.json"), "--out", &file]);
    assert!(imported.status.success(), "{}", stderr(&imported));
    assert_eq!(stdout(&imported).trim(), config["Identity"]["PeerID"]);
    assert_eq!(stdout(&septa(&["id", "show", &file])), stdout(&imported));

    let taken = septa(&["id", "import", &key("ed25519.openssh"), "--out", &file]);
    assert!(stderr(&taken).contains("exists already"), "{}", stderr(&taken));
    let encrypted = septa(&["id", "import", &key("ed25519.encrypted.openssh"), "--out", &folder.file("other.key")]);
    assert_eq!(encrypted.status.code(), Some(1));
    assert!(stderr(&encrypted).contains("protected by a password; remove the password"), "{}", stderr(&encrypted));
    let piped = command(&["id", "import", "-", "--out", &folder.file("piped.key")])
        .stdin(std::fs::File::open(key("ed25519.pkcs8.pem")).expect("the file is there"))
        .output()
        .expect("the binary runs");
    assert_eq!(stdout(&piped), stdout(&imported));
}

#[cfg(unix)]
#[test]
fn a_key_that_others_can_read_gets_a_warning() {
    use std::os::unix::fs::PermissionsExt;
    let folder = Folder::new("readable");
    let file = folder.file("node.key");
    assert!(septa(&["id", "new", "--out", &file]).status.success());
    assert_eq!(stderr(&septa(&["id", "show", &file])), "");
    std::fs::set_permissions(&file, PermissionsExt::from_mode(0o644)).expect("the file is ours");
    let shown = septa(&["id", "show", &file]);
    assert!(shown.status.success());
    assert!(stderr(&shown).starts_with("septa: warning: other users can read the private key"), "{}", stderr(&shown));
}

#[test]
#[cfg(target_os = "linux")]
fn a_key_log_that_cannot_be_written_is_reported_once() {
    let folder = Folder::for_sockets("full-key-log");
    let mut listen =
        crate::support::node::Node::spawn(&folder, "a", &mut command(&["listen", "--keylog", "/dev/full"]));
    for _ in 0..3 {
        assert!(septa(&["ping", &listen.address, "--count", "1"]).status.success());
    }
    listen.stop();
    assert_eq!(listen.log().matches("cannot write to the key log").count(), 1);
}
