//! `--port-map` against miniupnpd. `.ci/run port-map` provides the lab, whose home `a` has only UPnP, and `b` NAT-PMP.

use std::{
    env, fs,
    process::{Command, Stdio},
};

use crate::support::{Folder, PROGRAM, Reader, Running, command_of, stderr, stdout};

/// The homes, with the public addresses of their routers.
const HOMES: [(&str, &str); 2] = [("a", "11.0.0.110"), ("b", "11.0.0.120")];

fn on(host: &str, program: &str, args: &[&str]) -> Command {
    assert!(env::var_os("SEPTA_LAB").is_some(), "run this test under interop/lab/run upnp nat-pmp");
    let mut command = command_of("nsenter", &[&format!("--net=/run/netns/{host}"), program]);
    command.args(args);
    command
}

fn run(host: &str, program: &str, args: &[&str]) -> String {
    let output = on(host, program, args).output().unwrap();
    assert!(output.status.success(), "{args:?}: {}", stderr(&output));
    stdout(&output)
}

/// Starts the program, which ends by itself if a test waits in vain. Returns both of its outputs as one.
fn start(host: &str, args: &[&str]) -> (Running, Reader) {
    let (lines, output, errors) = Reader::with_writer();
    let mut command = on(host, "timeout", &["--foreground", "60", PROGRAM]);
    (Running::start(command.args(args).stdin(Stdio::piped()).stdout(output).stderr(errors)), lines)
}

/// Returns the next word of the output that contains `ip`.
fn address_with(ip: &str, lines: &mut Reader) -> String {
    loop {
        let line = lines.line();
        assert!(!line.contains("port mapping"), "{line}");
        if let Some(word) = line.split_whitespace().find(|word| word.contains(ip)) {
            return word.to_owned();
        }
    }
}

fn stop(mut process: Running) {
    process.signal("TERM");
    let status = process.wait();
    assert!(status.success(), "{status}");
}

/// Counts the router's rules that forward to `target`.
fn mappings(home: &str, target: &str) -> usize {
    let rules = run(&format!("nat-{home}"), "nft", &["list", "chain", "inet", "filter", "prerouting_miniupnpd"]);
    rules.lines().filter(|rule| rule.ends_with(target)).count()
}

#[test]
#[ignore = "asks the router: run it under interop/lab/run upnp nat-pmp"]
fn two_machines_with_the_same_port_are_reached_over_tcp_and_quic_until_they_stop() {
    for (home, ip) in HOMES {
        let mut listeners = Vec::new();
        for host in [home, &format!("{home}2")] {
            let args = ["listen", "--port-map", "--listen", "tcp://0.0.0.0:4001,quic://0.0.0.0:4001"];
            let (process, mut lines) = start(host, &args);
            for transport in ["(TCP)", "(QUIC)"] {
                let address = address_with(ip, &mut lines);
                assert_eq!(address.contains("/4001/"), host == home, "{address}");
                let pings = run("relay", PROGRAM, &["ping", &address, "--count", "1"]);
                assert!(pings.contains(transport), "{pings}");
            }
            listeners.push((process, lines));
        }
        assert_eq!(mappings(home, ":4001"), 4);

        for (process, lines) in listeners {
            stop(process);
            let rest = lines.rest();
            assert!(!rest.contains("port mapping"), "{rest}");
        }
        assert_eq!(mappings(home, ":4001"), 0);
    }
}

#[test]
#[ignore = "asks the router: run it under interop/lab/run upnp nat-pmp"]
fn the_first_line_of_send_works_in_another_home() {
    let folder = Folder::new("port-map-send");
    fs::write(folder.file("sent"), "hello").unwrap();
    let (mut sender, mut lines) = start("a", &["send", &folder.file("sent"), "--port-map"]);

    let line = lines.after("  echo ").replace(" | septa recv", "");
    let received = folder.file("received");
    let mut args = vec!["recv", "--port-map", "--out", &received];
    args.extend(line.split(' '));
    run("b", PROGRAM, &args);

    assert_eq!(fs::read_to_string(received).unwrap(), "hello");
    let status = sender.wait();
    assert!(status.success(), "{status}");
}

#[test]
#[ignore = "asks the router: run it under interop/lab/run upnp nat-pmp"]
fn each_listening_command_prints_a_public_address_that_works() {
    let folder = Folder::for_sockets("port-map");
    fs::write(folder.file("node.toml"), "port-map = true").unwrap();
    let [(home, ip), _] = HOMES;

    for args in [
        &["listen", "--port-map"][..],
        &["chat", "--port-map", "--no-mdns"],
        &["relay", "--port-map", "--listen", "0.0.0.0:0", "--identity", &folder.file("relay.key")],
        &["dht", "provide", "name:a", "--network", "lab", "--port-map", "--no-mdns"],
        &["node", "--port-map", "--home", &folder.file("home"), "--no-mdns"],
        &["node", "--config", &folder.file("node.toml"), "--socket", &folder.file("node.sock")],
    ] {
        let (process, mut lines) = start(home, args);
        let address = address_with(ip, &mut lines);
        run("relay", PROGRAM, &["ping", &address, "--count", "1"]);
        stop(process);
    }
}

#[test]
#[ignore = "asks the router: run it under interop/lab/run upnp nat-pmp"]
fn nothing_is_mapped_without_the_flag_and_a_failure_is_a_warning() {
    let (_listener, mut lines) = start("b", &["listen", "--listen", "0.0.0.0:4002"]);
    lines.after("LISTENING ");

    // This host has no default route.
    let output = on("relay", PROGRAM, &["listen", "--port-map", "--timeout", "0.1"]).output().unwrap();
    let warnings = stderr(&output);
    assert!(output.status.success() && warnings.contains("port mapping does not work: no IPv4 route"), "{warnings}");
    assert_eq!(mappings("b", ":4002"), 0);
}
