//! The program against stock go-libp2p, on loopback.
//!
//! `interop/tests` has many more cases and peers, but needs a build of its own, with rust-libp2p. These few run in the gate.

use std::process::Command;

use crate::support::{
    Listen, Reader, Running,
    chat::{Chat, tag},
    command, septa, stdout,
};

const ECHO: &str = "/septa-interop/echo/1.0.0";
const DHT: [&str; 3] = ["--no-mdns", "--network", "protocol:/septa-interop/kad/1.0.0"];

/// Several times the first window of a stream.
const BYTES: usize = 2 << 20;

/// Each transport, with the Go peer's options for it: Noise, TLS, QUIC and WebSocket.
const TRANSPORTS: [(&str, &[&str]); 4] =
    [("tcp/PORT", &[]), ("tcp/PORT", &["tls"]), ("udp/PORT/quic-v1", &[]), ("tcp/PORT/ws", &[])];

/// The peer of `interop/go`. `interop/README.md` has its options and commands.
struct Go {
    process: Chat,
    address: String,
}

impl Go {
    fn start(transport: &str, options: &[&str]) -> Self {
        let mut command = Command::new(std::env::var_os("SEPTA_GO_PEER").expect("the variable names the Go peer"));
        command.args(["ed25519", "1", "0"]).args(options).env("INTEROP_TRANSPORT", transport);
        let process = Chat::run(command);
        let address = process.stdout.next().strip_prefix("ready ").expect("the Go peer listens").to_owned();
        Self { process, address }
    }

    #[track_caller]
    fn ask(&self, command: &str) -> String {
        self.process.write(&format!("{command}\n"));
        let response = self.process.stdout.next();
        let Some(result) = response.strip_prefix("ok") else { panic!("{}, `{command}`: {response}", self.address) };
        result.trim().to_owned()
    }
}

/// Repeats a check of state that changes in the background, for at least 30 s.
#[track_caller]
#[allow(clippy::disallowed_methods, reason = "the peer runs in real time")]
fn eventually(mut is_reached: impl FnMut() -> bool) {
    for _ in 0..300 {
        if is_reached() {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    panic!("the state was not reached in time");
}

#[track_caller]
fn succeeds(args: &[&str]) -> String {
    let output = septa(args);
    assert!(output.status.success(), "{args:?}: {output:?}");
    stdout(&output)
}

#[test]
#[ignore = "needs the Go peer: .ci/run go"]
fn septa_dials_over_each_transport() {
    for (transport, options) in TRANSPORTS {
        let go = Go::start(transport, options);
        let security: &[&str] = if options.contains(&"tls") { &["--security", "tls"] } else { &[] };
        let dial = |args: &[&str]| succeeds(&[args, &[&go.address], security].concat());

        dial(&["ping", "--count", "1"]);
        assert!(dial(&["identify"]).contains("septa/interop/go"), "{}", go.address);
        // The command compares the echo with the bytes that it sent.
        dial(&["echo", "--protocol", ECHO, "--bytes", &BYTES.to_string(), "--streams", "3"]);
    }
}

#[test]
#[ignore = "needs the Go peer: .ci/run go"]
fn go_dials_over_each_transport() {
    for (transport, options) in TRANSPORTS {
        let local = format!("/ip4/127.0.0.1/{}", transport.replace("PORT", "0"));
        let listen = Listen::start(&["--listen", &local, "--echo", ECHO]);
        let (_, id) = listen.parts();
        let go = Go::start(transport, options);

        go.ask(&format!("dial {}", listen.address));
        assert!(go.ask(&format!("identify {id}")).contains(ECHO), "{local}");
        go.ask(&format!("ping {id}"));
        assert_eq!(go.ask(&format!("exchange {id} echo {BYTES} 3 1")), (3 * BYTES).to_string(), "{local}");
        assert_eq!(go.ask(&format!("exchange {id} echo 1000 10 5")), "50000", "{local}");
    }
}

#[test]
#[ignore = "needs the Go peer: .ci/run go"]
fn gossip_arrives_in_both_directions() {
    let go = Go::start("tcp/PORT", &["gossip"]);
    go.ask("subscribe news");
    let chat = Chat::start(&["--topic", "news", &go.address]);
    eventually(|| !go.ask("mesh news").is_empty());

    chat.write("there\n");
    eventually(|| go.ask("received news").starts_with("there:5@"));
    go.ask("publish news back:4");
    assert_eq!(chat.stdout.next(), format!("<#{}> back", tag(&go.address)));
}

#[test]
#[ignore = "needs the Go peer: .ci/run go"]
fn a_dht_server_stores_a_value_and_a_provider() {
    let go = Go::start("tcp/PORT", &["dht", "server"]);
    let dht = |args: &[&str]| command(&[&["dht"], args, &DHT, &[&go.address]].concat());
    let printed = |args: &[&str]| stdout(&dht(args).output().unwrap());

    // go-libp2p adds a protocol to its identify response in the background, so the first one can lack the DHT.
    eventually(|| printed(&["put", "/max/key", "value"]) == "servers that store it: 1\n");
    assert_eq!(printed(&["get", "/max/key"]), "value");

    let (mut output, pipe) = Reader::new();
    let mut provide = dht(&["provide", "name:printer", "--client", "--listen", "/ip4/127.0.0.1/tcp/0"]);
    let _provider = Running::start(provide.stdout(pipe));
    let address = output.after("listening on ");
    // An announcement has no receipt.
    eventually(|| printed(&["find", "name:printer"]).contains(&address));
}
