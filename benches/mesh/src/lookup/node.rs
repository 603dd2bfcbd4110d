//! A node of either DHT, and the process that runs some of them on one thread.

use std::{
    io,
    time::{Duration, Instant},
};

use futures::future::{try_join, try_join_all};
use septa_driver::dht::Key;
use septa_race_scenarios::Failure;
use tokio::{task::spawn_blocking, time::sleep};

pub(super) const LOOPBACK: &str = "/ip4/127.0.0.1/tcp/0";
pub(super) const PROTOCOL: &str = "/race/kad/1.0.0";

/// The time between the lookups of two nodes of a process, so that they wait for peers rather than for a core.
pub(super) const SPACING: Duration = Duration::from_millis(200);
/// The time between the gets of two nodes of a process, so that a short get does not share the cores with a long one.
pub(super) const GET_SPACING: Duration = Duration::from_millis(500);

/// A server of the DHT. Peers and addresses are text.
pub(super) trait Node {
    /// Puts the peer at `address` into the table.
    async fn join(&self, address: &str) -> Result<(), Failure>;
    async fn provide(&self, key: Key) -> Result<(), Failure>;
    async fn closest(&self, key: Key) -> Result<Vec<String>, Failure>;
    /// Returns as soon as a holder is known.
    async fn holders(&self, key: Key) -> Result<Vec<String>, Failure>;
    async fn put(&self, key: Key, value: &str) -> Result<(), Failure>;
    /// Returns the value, or nothing if it has fewer copies than `quorum`.
    async fn get(&self, key: Key, quorum: Option<usize>) -> Result<Vec<String>, Failure>;
}

pub(super) fn id_of(address: &str) -> &str {
    address.rsplit('/').next().unwrap_or(address)
}

/// Executes commands until standard input ends. `start` returns a new node and its address.
pub(super) async fn obey<N: Node>(start: impl AsyncFn() -> Result<(N, String), Failure>) -> Result<(), Failure> {
    let mut nodes = Vec::new();
    while let Some(line) = spawn_blocking(|| io::stdin().lines().next()).await?.transpose()? {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["start", ref known @ ..] => {
                let (node, address) = start().await?;
                for known in known {
                    node.join(known).await?;
                    node.closest(id_of(&address).parse::<septa_core::PeerId>()?.into()).await?;
                }
                nodes.push(node);
                println!("{address}");
            }
            ["provide", node, name] => {
                nodes[node.parse::<usize>()?].provide(Key::sha256(name.as_bytes())).await?;
                println!();
            }
            ["find", ref names @ ..] => {
                let lookups = nodes.iter().zip(names).zip(0..).map(|((node, name), turn)| async move {
                    sleep(SPACING * turn).await;
                    let key = Key::sha256(name.as_bytes());
                    try_join(timed(node.holders(key.clone())), timed(node.closest(key))).await
                });
                try_join_all(lookups).await?.iter().for_each(|(holders, closest)| println!("{holders}\n{closest}"));
            }
            ["put", node, name] => {
                nodes[node.parse::<usize>()?].put(Key::sha256(name.as_bytes()), name).await?;
                println!();
            }
            ["get", ref names_and_quorums @ ..] => {
                let gets =
                    nodes.iter().zip(names_and_quorums.chunks(2)).zip(0..).map(|((node, get), turn)| async move {
                        sleep(GET_SPACING * turn).await;
                        timed(node.get(Key::sha256(get[0].as_bytes()), get[1].parse().ok())).await
                    });
                println!("{}", try_join_all(gets).await?.join("\n"));
            }
            ["hang"] => {
                println!();
                // This blocks the only thread. The sockets stay open, and nothing answers on them.
                io::read_to_string(io::stdin())?;
            }
            _ => return Err(format!("unknown command: {line}").into()),
        }
    }
    Ok(())
}

/// Returns the microseconds that a lookup takes, followed by its results.
async fn timed(lookup: impl Future<Output = Result<Vec<String>, Failure>>) -> Result<String, Failure> {
    let start = Instant::now();
    let peers = lookup.await?;
    Ok(format!("{} {}", start.elapsed().as_micros(), peers.join(" ")))
}
