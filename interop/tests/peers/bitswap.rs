//! The example `bitswap` fetches blocks from Kubo and Helia, and serves them blocks.

use std::{fs, path::PathBuf, process::Stdio};

use tempfile::NamedTempFile;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
    time::timeout,
};

use crate::{
    cli,
    netns::isolated_with,
    peer::{ANSWER, output},
};

const VARIABLE: &str = "SEPTA_BITSWAP";
/// Up to the largest block of the specification.
const SIZES: [usize; 3] = [1, 70_000, 2 << 20];
/// The block "hello world", which no node of these tests has.
const ABSENT: &str = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";

async fn example() -> PathBuf {
    cli::program(VARIABLE, &["-p", "bitswap"]).await
}

/// Builds the example first, as nothing can be downloaded in the namespace.
async fn isolated(case: impl Future<Output = ()>) {
    isolated_with(&[(VARIABLE, &example().await)], case).await;
}

async fn get(addr: &str, cid: &str) -> Result<Vec<u8>, String> {
    output(Command::new(example().await).args(["get", addr, cid])).await
}

struct Block {
    data: Vec<u8>,
    file: NamedTempFile,
}

impl Block {
    fn new(size: usize) -> Self {
        let block = Self { data: (1..=251).cycle().take(size).collect(), file: NamedTempFile::new().unwrap() };
        fs::write(block.path(), &block.data).unwrap();
        block
    }

    fn path(&self) -> &str {
        self.file.path().to_str().unwrap()
    }

    /// Returns the running example, the block's CID and the example's address.
    async fn serve(&self) -> (Child, String, String) {
        let mut command = Command::new(example().await);
        let mut child = command.args(["serve", self.path()]).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let line = timeout(ANSWER, lines.next_line()).await.unwrap().unwrap().expect("the example has ended");
        let (cid, addr) = line.strip_prefix("serving ").unwrap().split_once(" on ").unwrap();
        (child, cid.to_owned(), addr.to_owned())
    }
}

mod kubo {
    use super::*;
    use crate::kubo::Kubo;

    #[tokio::test]
    async fn the_example_fetches() {
        isolated(async {
            let kubo = Kubo::start().await;
            let addr = kubo.line(&["id", "--format", "<addrs>"]).await;
            for block in SIZES.map(Block::new) {
                let cid = kubo.line(&["block", "put", block.path()]).await;
                assert!(get(&addr, &cid).await.unwrap() == block.data);
            }
            let version_0 = kubo.line(&["add", "--quiet", "--cid-version=0", Block::new(100).path()]).await;
            assert_eq!(get(&addr, &version_0).await.unwrap(), kubo.bytes(&["block", "get", &version_0]).await);
            assert_eq!(get(&addr, ABSENT).await.unwrap_err(), "error: the peer does not have the block\n");
        })
        .await;
    }

    #[tokio::test]
    async fn the_example_serves() {
        isolated(async {
            let kubo = Kubo::start().await;
            for block in SIZES.map(Block::new) {
                let (_example, cid, addr) = block.serve().await;
                kubo.line(&["swarm", "connect", &addr]).await;
                assert!(kubo.bytes(&["block", "get", &cid]).await == block.data);
            }
        })
        .await;
    }
}

mod helia {
    use super::*;
    use crate::peer::{Peer, Program};

    #[tokio::test]
    async fn the_example_fetches() {
        isolated(async {
            let mut helia = Peer::start(Program::Helia, 0).await;
            for block in SIZES.map(Block::new) {
                let cid = helia.ask(&format!("put {}", block.path())).await;
                assert!(get(&helia.addr, &cid).await.unwrap() == block.data);
            }
            assert_eq!(get(&helia.addr, ABSENT).await.unwrap_err(), "error: the peer does not have the block\n");
        })
        .await;
    }

    #[tokio::test]
    async fn the_example_serves() {
        isolated(async {
            let mut helia = Peer::start(Program::Helia, 0).await;
            for block in SIZES.map(Block::new) {
                let ((_example, cid, addr), copy) = (block.serve().await, Block::new(0));
                helia.ask(&format!("dial {addr}")).await;
                helia.ask(&format!("get {cid} {}", copy.path())).await;
                assert!(fs::read(copy.path()).unwrap() == block.data);
            }
        })
        .await;
    }
}
