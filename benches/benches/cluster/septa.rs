//! A cluster of this process and two others, with default settings.

use std::{env, io, process::Command, time::Duration};

use septa_core::{Identity, Multiaddr};
use septa_driver::{
    Node, Runtime as _,
    cluster::{self, Cache, CacheOptions, Cluster, ClusterOptions, Status},
};
use septa_race_scenarios::Failure;
use septa_tokio::TokioRuntime;

use crate::{
    process::Process,
    trace::{Key, VALUE, key},
};

pub(crate) struct Members {
    pub(crate) cache: Cache,
    cluster: Cluster,
    _node: Node,
    _others: [Process; 2],
}

impl Members {
    pub(crate) async fn start() -> Result<Self, Failure> {
        let (node, cluster, address) = join(None).await?;
        let start = || Process::start(Command::new(env::current_exe()?).args(["--member", &address.to_string()]));
        let others = [start()?, start()?];
        while cluster.members().iter().filter(|member| member.status == Status::Active).count() < 3 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(Self { cache: cluster.cache("bench", CacheOptions::default())?, cluster, _node: node, _others: others })
    }

    /// Writes keys until `count` of them have left no entry in this process, and returns those.
    pub(crate) async fn put_remote_keys(&self, count: usize) -> Result<Vec<Key>, Failure> {
        let mut remote = Vec::new();
        for key in (0..).map(key) {
            let before = self.cluster.stats().cache.entries;
            self.cache.put(key, VALUE.as_slice()).await?;
            if self.cluster.stats().cache.entries == before {
                remote.push(key);
            }
            if remote.len() == count {
                break;
            }
        }
        Ok(remote)
    }

    /// Fails if a member was lost, because this process then owns every key.
    pub(crate) fn check_nothing_moved_here(&self) -> Result<(), Failure> {
        if self.cluster.members().len() == 3 { Ok(()) } else { Err("a member was lost".into()) }
    }
}

/// Runs a member until the parent process closes its standard input.
pub(crate) async fn serve(seed: &str) -> Result<(), Failure> {
    let _member = join(Some(seed.parse()?)).await?;
    tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await??;
    Ok(())
}

async fn join(seed: Option<Multiaddr>) -> Result<(Node, Cluster, Multiaddr), Failure> {
    let node = septa_tokio::build_node(Node::builder(Identity::generate(TokioRuntime::current()?.seed())))?;
    let address = node.bind("/ip4/127.0.0.1/tcp/0").await?;
    let cluster =
        Cluster::join(&node, ClusterOptions::new("bench", cluster::Key::from_bytes([7; 32])).seeds(seed)).await?;
    Ok((node, cluster, address))
}
