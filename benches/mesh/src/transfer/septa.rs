//! Septa's content, with its defaults.

use std::{
    io,
    time::{Duration, Instant},
};

use septa_core::{Multiaddr, PeerId};
use septa_driver::{Node, content::Content};
use septa_race_scenarios::Failure;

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
