//! What the program tells people: on a terminal, about what they typed, and about what peers say.

use std::{
    io::{Read, Write},
    net::{TcpListener, UdpSocket},
    process::Stdio,
};

use septa_core::{Identity, ProtocolId};
use septa_driver::Node;

use crate::support::{ClosedPort, Listen, command, json_lines, septa, stderr, stdout};

#[test]
fn addresses_and_times_are_taken_as_people_type_them() {
    let mut listen = Listen::start(&["--listen", "localhost:0,", "tcp://127.0.0.1:0", "--timeout", "1", "day"]);
    let second = listen.lines.line();
    let port = listen.parts().0.rsplit('/').next().expect("a port");
    for typed in [port, &format!(":{port}"), &format!("localhost:{port}"), &second] {
        let pinged = septa(&["ping", typed, "--any-peer", "--count", "1", "--timeout", "1m30s"]);
        assert!(pinged.status.success(), "{typed}: {}", stderr(&pinged));
    }
}

#[test]
fn an_address_of_another_transport_is_refused_at_once() {
    let peer = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";
    let (tcp, udp) = (ClosedPort::reserve(), UdpSocket::bind("127.0.0.1:0").expect("a free port"));
    let udp = format!("/ip4/127.0.0.1/udp/{}", udp.local_addr().expect("it is bound").port());
    for transport in [format!("/dns4/localhost/tcp/{}/https", tcp.number), format!("{udp}/quic"), udp] {
        let refused = septa(&["listen", "--peer", &format!("{transport}/p2p/{peer}")]);
        assert_eq!(refused.status.code(), Some(2), "{}", stderr(&refused));
    }
}

#[test]
fn control_characters_on_the_command_line_stay_text() {
    for args in [&["ping", "\x1b[31m"][..], &["id", "show", "/\x1b[31m\n"], &["\u{9b}31m"]] {
        let errors = stderr(&septa(args));
        assert!(!errors.is_empty() && !errors.contains(['\x1b', '\u{9b}']), "{errors:?}");
        assert!(errors.contains(r"\u{"), "{errors}");
    }
}

#[test]
fn somebody_else_is_named_with_the_address_that_accepts_them() {
    let listen = Listen::start(&[]);
    let (bare, _) = listen.parts();
    let expected = "12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5";
    let refused = septa(&["ping", &format!("{bare}/p2p/{expected}")]);
    assert_eq!(refused.status.code(), Some(1));
    let errors = stderr(&refused);
    assert!(errors.starts_with(&format!("septa: another peer answered at {bare}: ")), "{errors}");
    assert!(errors.trim_end().ends_with(&format!("use {}", listen.address)), "{errors}");
    let address = errors.split_whitespace().last().expect("an address");
    assert!(septa(&["ping", address, "--count", "1"]).status.success());
}

#[test]
fn a_host_that_speaks_something_else_is_named_with_a_hint_that_fits() {
    // A node of a private network sends bytes that look random; a web server answers in words.
    for (answer, words) in [(&[0x4c; 24][..], "a private network"), (b"HTTP/1.1 400 Bad Request\r\n\r\n", "HTTP")] {
        let host = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = host.local_addr().expect("it is bound").port();
        let address = format!("/ip4/127.0.0.1/tcp/{port}");
        let mut ping = command(&["ping", &address, "--any-peer", "--timeout", "20"]);
        let ping = ping.stderr(Stdio::piped()).spawn().expect("the binary runs");
        let (mut socket, _) = host.accept().expect("septa dials");
        socket.write_all(answer).expect("it reads");
        let _ = socket.read(&mut [0; 1024]);
        let errors = stderr(&ping.wait_with_output().expect("it ends"));
        assert!(errors.contains(words), "{errors}");
        assert!(errors.contains("check that a libp2p node listens on that port"), "{errors}");
    }
}

#[test]
fn sizes_and_times_have_units() {
    let listen = Listen::start(&["--perf", "--echo", "/echo", "--timeout", "1h"]);
    let perf = ["perf", &listen.address, "--upload", "1.5M", "--download", "16KiB", "--timeout", "1m", "--json"];
    let report = &json_lines(&stdout(&septa(&perf)))[0];
    assert_eq!((report["upload_bytes"].as_u64(), report["download_bytes"].as_u64()), (Some(3 << 19), Some(16 << 10)));
    let echo = ["echo", &listen.address, "--protocol", "/echo", "--bytes", "64k", "--timeout", "1m", "--json"];
    assert_eq!(json_lines(&stdout(&septa(&echo)))[0]["bytes"], 64 << 10);
    let sim = septa(&["sim", "--scenario", "nat", "--seeds", "0..1", "--minutes", "30s"]);
    assert!(sim.status.success(), "{}", stderr(&sim));
}

#[test]
fn help_has_the_exit_codes() {
    let help = stdout(&septa(&["--help"]));
    for code in ["0 ", "1 ", "2 ", "130 ", "143 "] {
        assert!(help.lines().any(|line| line.trim_start().starts_with(code)), "{code}: {help}");
    }
}

#[test]
fn shells_complete_commands() {
    for shell in ["bash", "zsh", "fish", "powershell", "elvish"] {
        let script = septa(&["completions", shell]);
        assert!(script.status.success(), "{}", stderr(&script));
        for word in ["identify", "any-peer"] {
            assert!(stdout(&script).contains(word), "{word} for {shell}");
        }
    }
}

#[cfg(unix)]
#[test]
fn bash_completes_a_command() {
    let complete = r#"
        source <("$1" completions bash)
        COMP_WORDS=(septa ident) COMP_CWORD=1
        _septa septa ident septa
        echo "${COMPREPLY[@]}"
    "#;
    let completed =
        std::process::Command::new("bash").args(["-c", complete, "bash", env!("CARGO_BIN_EXE_septa")]).output();
    assert_eq!(stdout(&completed.expect("bash runs")), "identify\n");
}

/// Everything that a peer can say of itself, with a terminal's own commands in it.
#[tokio::test]
async fn no_control_character_of_a_peer_reaches_a_terminal() {
    const EVIL: &str = "evil\x1b[2J\u{9b}1m\r\nLISTENING \u{202e}";
    let seed = septa_core::Seed::from_bytes([7; 32]);
    let evil = septa_tokio::build_node(Node::builder(Identity::generate(seed)).agent_version(EVIL)).expect("a node");
    let protocol = ProtocolId::new("/evil\x1b[2J\u{9b}1m\u{202e}").expect("only newlines are forbidden");
    let _streams = evil.accept(protocol).expect("nothing serves it yet");
    let address = evil.bind("/ip4/127.0.0.1/tcp/0").await.expect("a free port");
    for json in [false, true] {
        let mut identify = command(&["identify", &address.to_string()]);
        if json {
            identify.arg("--json");
        }
        let said = tokio::task::spawn_blocking(move || stdout(&identify.output().expect("the binary runs")));
        let said = said.await.expect("it ends");
        let mut controls = said.chars().filter(|c| (c.is_control() && *c != '\n') || *c == '\u{202e}');
        assert!(controls.next().is_none() && said.contains("evil"), "{said:?}");
        assert!(!said.lines().any(|line| line.starts_with("LISTENING")), "{said}");
    }
    let mut listen = tokio::task::spawn_blocking(|| Listen::start(&[])).await.expect("it starts");
    evil.connect_to(&listen.address.parse().unwrap()).await.expect("it listens");
    let identified = tokio::task::spawn_blocking(move || listen.lines.after("identified ")).await.expect("it is said");
    assert!(!identified.contains(|c: char| c.is_control() || c == '\u{202e}'), "{identified:?}");
}

#[cfg(unix)]
#[test]
fn on_a_terminal_a_listener_speaks_to_people() {
    use std::io::{BufRead, BufReader};

    let folder = crate::support::Folder::new("people");
    let identity = folder.file("node.key");
    assert!(septa(&["id", "new", "--out", &identity]).status.success());
    let (screen, output) = crate::support::terminal::open();
    let other = Listen::start(&[]);
    let args = ["listen", "--identity", &identity, "--echo", "/echo", "--listen", "/ip4/127.0.0.1/tcp/0"];
    let mut listen = command(&args);
    let _listen = crate::support::Running::start(listen.args(["--peer", &other.address]).stdout(output));
    let mut lines = BufReader::new(screen).lines().map(|line| line.expect("output is text").trim_end().to_owned());
    let mut said = Vec::new();
    while !said.last().is_some_and(|line: &String| line.ends_with(": established")) {
        said.push(lines.next().expect("the listener goes on"));
    }
    assert!(!said.iter().any(|line| line.starts_with('{') || line.starts_with("LISTENING")), "{said:#?}");
    // What it says to type works.
    let typed = said.iter().find_map(|line| line.trim().strip_prefix("septa echo ")).expect("an invitation");
    let echoed = septa(&[&["echo"], &typed.split(' ').collect::<Vec<_>>()[..]].concat());
    assert!(echoed.status.success(), "{}", stderr(&echoed));
}
