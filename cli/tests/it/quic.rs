//! The commands over QUIC, on loopback.

use std::net::UdpSocket;

use crate::support::{Folder, HOME, Listen, Reader, Running, command, json_lines, septa, stderr, stdout};

const ECHO: &str = "/test/echo/1.0.0";
const OTHER: &str = "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA";

/// Starts a relay, and returns it with its output and its errors.
fn relay(home: &Folder, listen: &str) -> (Running, Reader, Reader) {
    let ((lines, stdout), (errors, stderr)) = (Reader::new(), Reader::new());
    let mut command = command(&["relay", "--listen", listen, "--timeout", "60"]);
    (Running::start(command.env(HOME, home.file("")).stdout(stdout).stderr(stderr)), lines, errors)
}

#[test]
fn each_command_that_dials_says_which_transport_it_used() {
    for (scheme, name) in [("", "TCP"), ("quic://", "QUIC"), ("ws://", "WebSocket")] {
        // One listener would refuse so many handshakes from one host.
        let listen = Listen::start(&["--listen", &format!("{scheme}127.0.0.1:0"), "--echo", ECHO, "--perf"]);
        let address = &listen.address;
        for words in [
            &["ping", address, "--count", "1"][..],
            &["identify", address],
            &["echo", address, "--protocol", ECHO, "--bytes", "100000", "--streams", "3"],
            &["perf", address, "--upload", "100000", "--download", "100000"],
        ] {
            let (text, json) = (septa(words), septa(&[words, &["--json"]].concat()));
            assert!(text.status.success() && stdout(&text).contains(name), "{words:?}: {text:?}");
            let lines = json_lines(&stdout(&json));
            assert!(lines.iter().any(|line| line["transport"] == name.to_lowercase()), "{words:?}: {lines:?}");
        }
    }
}

#[test]
fn a_wrong_peer_and_a_silent_port_are_explained() {
    let listen = Listen::start(&["--listen", "quic://127.0.0.1:0"]);
    let (address, id) = listen.parts();
    let error = stderr(&septa(&["ping", &format!("{address}/p2p/{OTHER}")]));
    assert!(error.contains(&format!("{id} instead of {OTHER}")) && error.contains(&listen.address), "{error}");

    // As with TCP, the wildcard stands for this machine.
    assert!(septa(&["ping", &listen.address.replace("127.0.0.1", "0.0.0.0"), "--count", "1"]).status.success());

    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = format!("quic://{}", silent.local_addr().unwrap());
    for words in [&["ping", &address, "--any-peer"][..], &["ping", &format!("{address}/p2p/{OTHER}")]] {
        let error = stderr(&septa(words));
        assert!(error.contains("let UDP pass") && error.lines().count() == 1, "{error}");
    }
}

#[test]
fn a_silent_address_of_quic_does_not_hold_up_that_of_tcp() {
    let (home, silent) = (Folder::new("quic-silent"), UdpSocket::bind("127.0.0.1:0").unwrap());
    let (_relay, mut lines, _errors) = relay(&home, "tcp://127.0.0.1:0");
    let tcp = lines.after("LISTENING ");
    let both = format!("quic://{}/p2p/{},{tcp}", silent.local_addr().unwrap(), tcp.rsplit('/').next().unwrap());
    assert!(Listen::start(&["--relay", &both, "--listen", "127.0.0.1:0"]).address.starts_with(&tcp));

    let mut keeping = Listen::start(&["--peer", &both, "--listen", "127.0.0.1:0"]);
    let mut before = std::iter::repeat_with(|| keeping.lines.line()).take_while(|line| !line.starts_with("connected"));
    assert_eq!(before.find(|line| line.contains("backoff")), None);
}

#[test]
fn mistaken_options_name_their_cause() {
    let folder = Folder::new("quic-mistakes");
    let (keys, quic) = (folder.file("keys"), "quic://127.0.0.1:0");
    for (words, advice) in [
        (&["listen", "--listen", quic, "--keylog", &keys][..], "--keylog cannot"),
        (&["chat", "--no-mdns", "--listen", quic, "--keylog", &keys], "--keylog cannot"),
        (&["relay", "--listen", "tcp://127.0.0.1:0", "--announce", "quic://127.0.0.9:7"], "nothing listens on QUIC"),
        (&["ping", "/ip4/127.0.0.1/udp/7/quic", "--any-peer"], "write /ip4/127.0.0.1/udp/7/quic-v1"),
    ] {
        let error = stderr(&septa(words));
        assert!(error.contains(advice), "{words:?}: {error}");
    }
}

#[test]
fn a_relay_joins_peers_that_reach_it_over_different_transports() {
    let home = Folder::new("quic-relay");
    let (_relay, mut lines, _errors) = relay(&home, "127.0.0.1:0");
    let [tcp, quic] = [(); 2].map(|()| lines.after("LISTENING "));
    assert!(tcp.contains("/tcp/") && quic.contains("/quic-v1/"), "{tcp} {quic}");
    for (near, far) in [(&tcp, &quic), (&quic, &tcp)] {
        let listen = Listen::start(&["--relay", far, "--listen", "127.0.0.1:0"]);
        let address = format!("{near}/p2p-circuit/p2p/{}", listen.address.rsplit('/').next().unwrap());
        let printed = stdout(&septa(&["ping", &address, "--count", "1"]));
        assert!(printed.contains("relayed by") && printed.contains(" ping 1: "), "{near}: {printed}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_relay_whose_udp_port_is_taken_says_so_and_goes_on_with_tcp() {
    // The port of TCP stays bound, so that no other test gets it.
    let (port, _taken) = std::iter::repeat_with(crate::support::ClosedPort::reserve)
        .find_map(|port| UdpSocket::bind(("127.0.0.31", port.number)).ok().map(|taken| (port, taken)))
        .unwrap();
    let home = Folder::new("quic-taken");
    let (_relay, mut lines, mut errors) = relay(&home, &format!("127.0.0.31:{}", port.number));
    assert!(errors.line().ends_with("only TCP is used there"));
    assert!(septa(&["ping", &lines.after("LISTENING "), "--count", "1"]).status.success());
}

#[test]
fn an_address_without_a_transport_also_opens_quic() {
    let folder = Folder::new("both-transports");
    assert!(septa(&["key", "new", "--out", &folder.file("key")]).status.success());
    let lines = ["listen", "dht provide name:a --network test --no-mdns", "node --cluster shop --key-file key"];
    for line in lines.into_iter().chain(cfg!(unix).then_some("node --home home")) {
        let (mut events, pipe) = Reader::new();
        let mut command = command(&Vec::from_iter(line.split(' ')));
        command.args(["--json", "--listen", "127.0.0.1:0"]).current_dir(folder.file(""));
        let _process = Running::start(command.stdout(pipe));

        assert_eq!(json_lines(&events.line())[0]["event"], "listening", "{line}");
        let added = json_lines(&events.line()).remove(0);
        assert_eq!(added["event"], "quic", "{line}");
        let reached = septa(&["identify", added["address"].as_str().unwrap(), "--json"]);
        assert_eq!(json_lines(&stdout(&reached))[0]["transport"], "quic", "{line}");
    }
}
