//! The store as real processes, with sockets on loopback and real files.

use std::{net::TcpListener, process::Stdio};

use tempfile::TempDir;
use tokio::process::{Child, Command};

struct Cluster {
    folder: TempDir,
    addresses: Vec<String>,
}

impl Cluster {
    async fn init(names: &[&str]) -> septa::Result<Self> {
        let mut cluster = Self { folder: TempDir::new()?, addresses: Vec::new() };
        let mut addresses = Vec::new();
        // The listeners stay open until the end, so that the ports differ.
        let mut listeners = Vec::new();
        for name in names {
            let id = cluster.run(&["init", name]).await?;
            let listener = TcpListener::bind("127.0.0.1:0")?;
            addresses.push(format!("/ip4/127.0.0.1/tcp/{}/p2p/{id}", listener.local_addr()?.port()));
            listeners.push(listener);
        }
        cluster.addresses = addresses;
        Ok(cluster)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_raft"));
        command.args(arguments).args(&self.addresses).current_dir(&self.folder).kill_on_drop(true);
        command
    }

    fn serve(&self, name: &str) -> std::io::Result<Child> {
        self.command(&["serve", name]).stdout(Stdio::null()).spawn()
    }

    async fn run(&self, arguments: &[&str]) -> septa::Result<String> {
        let output = self.command(arguments).output().await?;
        if !output.status.success() {
            return Err(String::from_utf8(output.stderr)?.into());
        }
        Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
    }
}

#[tokio::test]
async fn a_write_survives_killed_servers() -> septa::Result<()> {
    let cluster = Cluster::init(&["a", "b", "c"]).await?;
    let mut a = cluster.serve("a")?;
    let mut b = cluster.serve("b")?;
    cluster.run(&["put", "colour", "red"]).await?;

    // The value can then only come from the disk of `a`.
    a.kill().await?;
    b.kill().await?;
    let _a = cluster.serve("a")?;
    let _c = cluster.serve("c")?;
    assert_eq!(cluster.run(&["get", "colour"]).await?, "red");

    cluster.run(&["put", "colour", "green"]).await?;
    assert_eq!(cluster.run(&["get", "colour"]).await?, "green");
    Ok(())
}

#[tokio::test]
async fn a_write_beyond_the_limit_is_refused() -> septa::Result<()> {
    let cluster = Cluster::init(&["a"]).await?;
    let _a = cluster.serve("a")?;

    cluster.run(&["put", "k", &"v".repeat(4095)]).await?;
    let error = cluster.run(&["put", "k", &"v".repeat(4096)]).await.unwrap_err();
    assert!(error.to_string().contains("exceed 4096 bytes"), "{error}");
    Ok(())
}
