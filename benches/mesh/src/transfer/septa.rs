//! Septa's content, with its defaults.

use std::{
    io,
    time::{Duration, Instant},
};

use septa_driver::content::Content;
use septa_race_scenarios::Failure;
use septa_tokio::{Multiaddr, Node, PeerId};

pub(super) async fn serve(node: &Node, address: &Multiaddr, store: &str, file: &str) -> Result<(), Failure> {
    let files = Content::open(node, store).await?;
    println!("{address} {}", files.add(file).await?);
    io::read_to_string(io::stdin())?;
    Ok(())
}

pub(super) async fn fetch(node: &Node, peer: PeerId, id: &str, store: &str, file: &str) -> Result<Duration, Failure> {
    let files = Content::open(node, store).await?;
    let start = Instant::now();
    files.fetch(id.parse()?).from(peer).save(file).await?;
    Ok(start.elapsed())
}
