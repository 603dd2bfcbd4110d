//! The commands over `/ws` and `/tls/ws`. The certificates are self-signed for `localhost`, and valid until 2120.

use std::fs;

use crate::{
    monitoring::page,
    support::{
        Folder, Listen, command,
        node::{Node, eventually, refused},
        stderr,
    },
};

fn fixture(name: &str) -> String {
    format!("{}/tests/certificates/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Runs a command that trusts only `root`. Returns its error.
fn trusting(root: &str, args: &[&str]) -> Result<(), String> {
    let output = command(args).env("SSL_CERT_FILE", fixture(root)).env_remove("SSL_CERT_DIR").output().unwrap();
    if output.status.success() { Ok(()) } else { Err(stderr(&output)) }
}

fn port(address: &str) -> &str {
    address.split('/').nth(4).unwrap()
}

#[test]
fn a_dialer_verifies_the_certificate_and_names_a_wrong_transport() {
    let (cert, key, all) =
        (fixture("first.crt"), fixture("first.key"), "wss://127.0.0.1:0,ws://127.0.0.1:0,127.0.0.1:0");
    let mut listen = Listen::start(&["--listen", all, "--tls-cert", &cert, "--tls-key", &key, "--echo", "/echo"]);
    let addresses = [listen.address.clone(), listen.lines.after("LISTENING "), listen.lines.after("LISTENING ")];
    let ([wss, ws, tcp], id) = (addresses.each_ref().map(|address| port(address)), listen.parts().1);
    let echo =
        |root, to: &str| trusting(root, &["echo", &format!("{to}/p2p/{id}"), "--protocol", "/echo", "--bytes", "3M"]);
    for to in [format!("wss://localhost:{wss}/p2p"), format!("/dns4/localhost/tcp/{wss}/wss")] {
        assert_eq!(echo("first.crt", &to), Ok(()));
    }
    for (root, to, cause) in [
        ("second.crt", format!("wss://localhost:{wss}"), "issuer is unknown"),
        ("missing.crt", format!("wss://localhost:{wss}"), "no root certificates"),
        ("first.crt", format!("wss://127.0.0.1:{wss}"), "not valid for name"),
        ("first.crt", format!("wss://localhost:{ws}"), "/ws instead of /tls/ws"),
        ("first.crt", format!("ws://localhost:{wss}"), "has /tls/ws"),
        ("first.crt", format!("ws://localhost:{tcp}"), "lacks this transport"),
        ("first.crt", format!("localhost:{ws}"), "use /ws"),
    ] {
        let error = echo(root, &to).unwrap_err();
        assert!(error.contains(cause), "{to}: {error}");
    }
}

#[test]
fn a_renewed_certificate_is_picked_up_and_half_of_one_is_not() {
    let folder = Folder::for_sockets("wss");
    let [cert, key] = ["crt", "key"].map(|name| folder.file(name));
    // As a Windows editor saves it.
    let save = |name, to: &str| {
        let text = fs::read_to_string(fixture(name)).unwrap().replace('\n', "\r\n");
        fs::write(to, format!("\u{feff}{text}")).unwrap();
    };
    save("first.crt", &cert);
    save("first.key", &key);
    let node = Node::start(&folder, "node", &["--listen", "wss://localhost:0", "--tls-cert", &cert, "--tls-key", &key]);
    let ping = |root| trusting(root, &["ping", &node.address, "--count", "1"]);
    save("second.crt", &cert);
    eventually("a warning", || {
        let _ = ping("second.crt");
        Some(node.log()).filter(|log| log.contains("does not belong to")).ok_or(())
    });
    eventually("the old certificate", || ping("first.crt"));
    save("second.key", &key);
    eventually("the new certificate", || ping("second.crt"));
    node.after("new connections use");
}

#[test]
fn an_invalid_certificate_is_reported_and_fails_no_liveness_probe() {
    let folder = Folder::for_sockets("wss-dates");
    let cert = folder.file("crt");
    let key = fixture("first.key");
    // It is valid from 2119 on.
    fs::copy(fixture("future.crt"), &cert).unwrap();
    let args = ["--listen", "wss://localhost:0", "--tls-cert", &cert, "--tls-key", &key, "--http", "0"];
    let node = Node::start(&folder, "node", &args);
    node.after("is not valid yet");
    page(&node, "/health", "200", "is not valid yet");
    page(&node, "/metrics", "200", "\nsepta_certificate_expires_in_seconds 0");

    fs::copy(fixture("first.crt"), &cert).unwrap();
    node.after("recovered");
    page(&node, "/health", "200", "\"error\":null");

    fs::copy(fixture("future.crt"), &cert).unwrap();
    eventually("a warning", || {
        assert_eq!(trusting("first.crt", &["ping", &node.address, "--count", "1"]), Ok(()));
        Some(node.log()).filter(|log| log.contains("clock; the previous certificate stays in use")).ok_or(())
    });
}

#[test]
fn a_node_serves_while_a_read_of_its_certificate_hangs() {
    let folder = Folder::for_sockets("wss-hanging");
    let cert = folder.file("crt");
    let key = fixture("first.key");
    fs::copy(fixture("first.crt"), &cert).unwrap();
    let node = Node::start(&folder, "node", &["--listen", "wss://localhost:0", "--tls-cert", &cert, "--tls-key", &key]);

    fs::remove_file(&cert).unwrap();
    let status = std::process::Command::new("mkfifo").arg(&cert).status().unwrap();
    assert!(status.success());
    // This returns once the node has opened the pipe, in which it then waits for data.
    let _writer = fs::File::options().write(true).open(&cert).unwrap();

    assert_eq!(trusting("first.crt", &["ping", &node.address, "--count", "1"]), Ok(()));
}

#[test]
fn a_setting_that_cannot_work_stops_the_start() {
    let (cert, key, wss) = (fixture("first.crt"), fixture("first.key"), "--listen=wss://127.0.0.1:0");
    for (args, cause) in [
        (&[wss][..], "needs --tls-cert"),
        (&[wss, "--tls-cert", &cert], "no complete PEM private key"),
        (&[wss, "--tls-cert", &key, "--tls-key", &cert], "no complete PEM certificate"),
        (&[wss, "--tls-cert", &fixture("expired.crt"), "--tls-key", &key], "has expired"),
        (&[wss, "--tls-cert", "/dev/zero"], "no complete PEM certificate"),
        (&["--tls-cert", &cert], "needs a secure WebSocket"),
        (&["--trusted-proxy", "localhost,10.0.0.0/8"], "need a WebSocket"),
        (&["--trusted-proxy", "nginx"], "the proxy's IP"),
        (&["--allow-origin", "*.example.com"], "each site"),
    ] {
        let error = stderr(&refused(&mut command(&[&["listen"], args].concat())));
        assert!(error.contains(cause), "{args:?}: {error}");
    }
}
