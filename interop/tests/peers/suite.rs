//! The node for libp2p's interop suite, in both roles, with the variables that the suite sets.

use std::assert_matches;

use tokio::process::Command;

use crate::{
    netns::{isolated, server},
    peer::{on, output},
};

fn node(is_dialer: bool, transport: &str, security: Option<&str>) -> Command {
    let program = Command::new(env!("CARGO_BIN_EXE_suite-node"));
    // From another host, a loopback address would not do.
    let mut node = if is_dialer { program } else { on("left", &program) };
    node.envs([("REDIS_ADDR", "10.1.0.1:6379"), ("LISTENER_IP", "0.0.0.0"), ("TRANSPORT", transport)]);
    node.env("IS_DIALER", is_dialer.to_string()).env("TEST_KEY", "a5b50d5e");
    node.envs(security.into_iter().flat_map(|security| [("SECURE_CHANNEL", security), ("MUXER", "yamux")]));
    node
}

/// Waits for an address in the list, and leaves it there.
async fn pushed_addr() -> String {
    let list = "a5b50d5e_listener_multiaddr";
    let addr = output(Command::new("redis-cli").args(["BRPOPLPUSH", list, list, "0"])).await.unwrap();
    String::from_utf8(addr).unwrap()
}

#[tokio::test]
async fn each_combination_reports_its_latency() {
    isolated(async {
        let _redis = server(Command::new("redis-server").args(["--save", "", "--protected-mode", "no"]), 6379).await;
        for (transport, security, after_port, secured) in [
            ("tcp", Some("noise"), "p2p", "(Noise"),
            ("tcp", Some("tls"), "p2p", "(Tls"),
            ("ws", Some("noise"), "ws", "(Noise"),
            ("ws", Some("tls"), "ws", "(Tls"),
            ("quic-v1", None, "quic-v1", "(Quic"),
        ] {
            let mut listener = node(false, transport, security).spawn().unwrap();
            let addr = pushed_addr().await;
            assert!(addr.starts_with("/ip4/10.1.0.2/") && addr.split('/').nth(5) == Some(after_port), "{addr}");

            let dialer = node(true, transport, security).output().await.unwrap();
            let [yaml, log] = [dialer.stdout, dialer.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
            assert!(dialer.status.success() && log.contains(secured), "{addr}: {log}");
            let times: Vec<f64> = yaml.split_whitespace().filter_map(|word| word.parse().ok()).collect();
            assert_matches!(times[..], [total, ping] if total > ping && ping > 0.0, "{yaml}");
            let form = yaml.replace(char::is_numeric, "");
            assert_eq!(form, "latency:\n  handshake_plus_one_rtt: .\n  ping_rtt: .\n  unit: ms\n");
            assert_eq!(listener.try_wait().unwrap(), None);
        }

        let _listener = node(false, "tcp", Some("noise")).spawn().unwrap();
        let error = output(&mut node(true, "tcp", Some("tls"))).await.unwrap_err();
        assert!(error.contains("no security protocol in common"), "{error}");
        let error = output(node(true, "tcp", Some("noise")).env("MUXER", "mplex")).await.unwrap_err();
        assert_eq!(error, "error: MUXER=mplex is not supported\n");
    })
    .await;
}
