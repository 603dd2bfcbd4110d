//! The servers as real processes, with sockets on loopback and real files.

use std::{
    io,
    net::TcpListener,
    process::{Child, Command},
    time::Duration,
};

use tally::{Totals, Vote};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use crate::api::Api;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tally");

/// The folder and the addresses of one server.
struct Site {
    folder: TempDir,
    http: String,
    septa: String,
    /// Keeps other sockets from taking the ports before the first start.
    reserved: Vec<TcpListener>,
}

impl Site {
    fn init() -> septa::Result<Self> {
        let folder = TempDir::new()?;
        let id = String::from_utf8(Command::new(PROGRAM).arg("init").arg(folder.path()).output()?.stdout)?;

        let reserved = vec![TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
        let http = reserved[0].local_addr()?.to_string();
        let septa = format!("/ip4/127.0.0.1/tcp/{}/p2p/{}", reserved[1].local_addr()?.port(), id.trim_end());
        Ok(Self { folder, http, septa, reserved })
    }

    fn serve(&mut self, servers: &[String]) -> io::Result<Process> {
        self.reserved.clear();
        Command::new(PROGRAM).arg("serve").arg(self.folder.path()).arg(&self.http).args(servers).spawn().map(Process)
    }

    async fn wait_for(&self, api: &Api, expected: &Totals) -> septa::Result<()> {
        let poll = async {
            while !api.totals(&self.http).await.is_ok_and(|totals| totals == *expected) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(Duration::from_secs(60), poll).await.map_err(|_| format!("the totals are never {expected:?}").into())
    }
}

struct Process(Child);

impl Process {
    fn terminate(mut self) -> io::Result<()> {
        Command::new("sh").arg("-c").arg(format!("kill -TERM {}", self.0.id())).status()?;
        let status = self.0.wait()?;
        assert!(status.success(), "{status}");
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tokio::test]
async fn votes_reach_all_servers_after_a_restart() -> septa::Result<()> {
    let api = Api::new()?;
    let mut sites = [Site::init()?, Site::init()?, Site::init()?];
    let servers = sites.each_ref().map(|site| site.septa.clone());

    // The first server is alone, so its outbox grows to more than one batch.
    let first = &mut sites[0];
    let process = first.serve(&servers)?;
    first.wait_for(&api, &Totals::new()).await?;
    for id in 0..101 {
        api.cast(&first.http, &Vote { choice: "tea".to_owned(), id: id.to_string() }).await?;
    }
    let refused = api.cast(&first.http, &Vote { choice: "tea".to_owned(), id: "x".repeat(1024) }).await;
    assert_eq!(refused.unwrap_err().status(), Some(reqwest::StatusCode::PAYLOAD_TOO_LARGE));
    process.terminate()?;

    let mut processes = Vec::new();
    for site in &mut sites {
        processes.push(site.serve(&servers)?);
    }
    for site in &sites {
        site.wait_for(&api, &Totals::from([("tea".to_owned(), 101)])).await?;
    }
    Ok(())
}
