//! Kubo's daemon, without bootstrap peers, relays, discovery, port mapping or telemetry.

use std::{fs, path::Path, process::Stdio};

use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
    time::timeout,
};

use crate::peer::{ANSWER, output};

/// A running daemon. It ends when it is dropped.
pub(crate) struct Kubo {
    daemon: Child,
    home: TempDir,
}

impl Kubo {
    /// Starts a daemon that speaks only Noise. By default it dials with TLS.
    pub(crate) async fn start() -> Self {
        Self::start_after(&["config --json Swarm.Transports.Security.TLS false"], "none").await
    }

    /// Starts a daemon with Kubo's default security protocols.
    pub(crate) async fn start_with_tls() -> Self {
        Self::start_after(&[], "none").await
    }

    /// Starts a daemon that runs its DHTs, and is a server of `ipfs/lan`.
    pub(crate) async fn start_with_dht() -> Self {
        Self::start_after(&[], "dht").await
    }

    /// Starts a daemon that listens only on QUIC, runs its DHTs, and has a key of this type.
    pub(crate) async fn start_on_quic(key_type: &str) -> Self {
        let quic = r#"config --json Addresses.Swarm ["/ip4/127.0.0.1/udp/0/quic-v1"]"#;
        Self::start_after(&[quic, &format!("key rotate --oldkey old --type {key_type}")], "dht").await
    }

    /// Starts a daemon that listens only on `/ws`, and has the command `p2p`.
    pub(crate) async fn start_on_websocket() -> Self {
        let websocket = r#"config --json Addresses.Swarm ["/ip4/127.0.0.1/tcp/0/ws"]"#;
        Self::start_after(&[websocket, "config --bool Experimental.Libp2pStreamMounting true"], "none").await
    }

    /// Starts a daemon that runs its DHTs in the private network of this `swarm.key`.
    pub(crate) async fn start_in_swarm(key: &str) -> Self {
        let home = TempDir::new().unwrap();
        fs::create_dir(home.path().join(".ipfs")).unwrap();
        fs::write(home.path().join(".ipfs/swarm.key"), key).unwrap();
        Self::start_in(home, &[], "dht").await
    }

    /// Ends the daemon, and waits until it has gone.
    pub(crate) async fn stop(mut self) {
        self.daemon.kill().await.unwrap();
    }

    async fn start_after(further_steps: &[&str], routing: &str) -> Self {
        Self::start_in(TempDir::new().unwrap(), further_steps, routing).await
    }

    async fn start_in(home: TempDir, further_steps: &[&str], routing: &str) -> Self {
        // The profile `test` listens on free ports of loopback, and switches off mDNS and port mapping.
        let steps = ["init --profile test,autoconf-off,announce-off", "config --bool Swarm.RelayClient.Enabled false"];
        for step in steps.iter().chain(further_steps) {
            output(ipfs(home.path()).args(step.split(' '))).await.unwrap();
        }
        let mut daemon =
            ipfs(home.path()).args(["daemon", "--routing", routing]).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(daemon.stdout.as_mut().unwrap()).lines();
        let ready = async { while lines.next_line().await.unwrap().expect("Kubo has ended") != "Daemon is ready" {} };
        timeout(ANSWER, ready).await.expect("Kubo does not start");
        Self { daemon, home }
    }

    /// Returns the output of a command of `ipfs`.
    pub(crate) async fn bytes(&self, arguments: &[&str]) -> Vec<u8> {
        self.try_run(arguments).await.unwrap()
    }

    /// Works like [`bytes`](Self::bytes), or returns the error that the command prints.
    pub(crate) async fn try_run(&self, arguments: &[&str]) -> Result<Vec<u8>, String> {
        output(ipfs(self.home.path()).args(arguments)).await
    }

    /// Returns the first line that a command of `ipfs` prints.
    pub(crate) async fn line(&self, arguments: &[&str]) -> String {
        String::from_utf8(self.bytes(arguments).await).unwrap().lines().next().unwrap().to_owned()
    }
}

fn ipfs(home: &Path) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/target/peers/kubo/bin/ipfs"));
    command.env_clear().env("HOME", home).env("IPFS_TELEMETRY", "off").kill_on_drop(true);
    command
}
