//! One file from one holder, between two processes.
//!
//! Each variant is a program with the arguments `STORE FILE [TICKET]`. Without a ticket, it serves the file and prints
//! one. With a ticket, it connects, fetches the file and prints the seconds since it was connected.

mod septa;
mod stream;

use std::{
    env,
    fs::File,
    io::{Read as _, Write as _},
    path::Path,
};

use septa_driver::Node;
use septa_race_scenarios::{Failure, ratios, summary};
use tokio::process::Command;

use crate::{
    options::Options,
    process::{Process, role},
};

const MIB: usize = 1 << 20;
const SEPTA: &str = "septa";
const STREAM: &str = "stream";
const FILE_STREAM: &str = "file-stream";
const IROH: &str = "iroh-blobs";
/// The variable that names the program of `benches/iroh`.
const IROH_RACE: &str = "IROH_RACE";

/// Runs one end of a variant of Septa.
pub(crate) async fn end(variant: &str, store: &str, file: &str, ticket: Option<&str>) -> Result<(), Failure> {
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity()?))?;
    let Some(ticket) = ticket else {
        let address = node.bind("/ip4/127.0.0.1/tcp/0").await?;
        return match variant {
            SEPTA => septa::serve(&node, &address, store, file).await,
            _ => stream::serve(&node, &address, file, variant == FILE_STREAM).await,
        };
    };
    let (address, item) = ticket.split_once(' ').ok_or("a ticket has two words")?;
    let peer = node.connect_to(&address.parse()?).await?.peer_id();
    let time = match variant {
        SEPTA => septa::fetch(&node, peer, item, store, file).await?,
        _ => stream::fetch(&node, peer, item.parse()?, (variant == FILE_STREAM).then_some(file)).await?,
    };
    println!("{}", time.as_secs_f64());
    Ok(())
}

pub(crate) async fn race(options: &Options) -> Result<(), Failure> {
    let mebibytes = if options.smoke { 3 } else { 1024 };
    let folder = tempfile::tempdir_in(&options.dir)?;
    let source = folder.path().join("source");
    let mut file = File::create(&source)?;
    blocks(mebibytes).try_for_each(|block| file.write_all(&block))?;
    file.sync_all()?;

    let mut variants = Vec::new();
    for name in [SEPTA, STREAM, FILE_STREAM].into_iter().chain(env::var_os(IROH_RACE).map(|_| IROH)) {
        let mut holder = Process::start(command(name)?.arg(folder.path().join(name)).arg(&source))?;
        variants.push(Variant { name, ticket: holder.read().await?, _holder: holder, rates: Vec::new() });
    }
    let count = variants.len();
    // The first round warms up the page cache, and is not counted. Each round begins with another variant.
    for round in 0..=options.rounds {
        for turn in round..round + count {
            let variant = &mut variants[turn % count];
            let seconds = variant.fetch(folder.path(), mebibytes).await;
            let seconds = seconds.map_err(|failure| format!("{}: {failure}", variant.name))?;
            variant.rates.extend((round > 0).then_some((mebibytes * MIB) as f64 / 1e6 / seconds));
        }
    }
    println!("\ncontent: {mebibytes} MiB in {}\n{:<14}{:<32}septa / this", options.dir.display(), "", "MB/s");
    for Variant { name, rates, .. } in &variants {
        println!("{name:<14}{:<32}{}", summary(rates), summary(&ratios(&variants[0].rates, rates)));
    }
    Ok(())
}

struct Variant {
    name: &'static str,
    _holder: Process,
    ticket: String,
    rates: Vec<f64>,
}

impl Variant {
    /// Returns the seconds that a new process needs, after comparing each byte that it saved.
    async fn fetch(&self, folder: &Path, mebibytes: usize) -> Result<f64, Failure> {
        let folder = tempfile::tempdir_in(folder)?;
        let [store, copy] = ["store", "copy"].map(|name| folder.path().join(name));
        let mut fetcher = Process::start(command(self.name)?.arg(store).arg(&copy).arg(&self.ticket))?;
        let seconds = fetcher.read().await?.parse()?;
        fetcher.kill().await?;
        if self.name != STREAM {
            let (mut copy, mut buffer) = (File::open(copy)?, vec![0; MIB]);
            let same = blocks(mebibytes).all(|block| copy.read_exact(&mut buffer).is_ok() && buffer == block);
            if !same || copy.read(&mut buffer)? > 0 {
                return Err("the copy differs from the source".into());
            }
        }
        Ok(seconds)
    }
}

fn command(variant: &str) -> Result<Command, Failure> {
    if variant == IROH {
        return Ok(Command::new(env::var(IROH_RACE)?));
    }
    let mut command = role("transfer")?;
    command.arg(variant);
    Ok(command)
}

/// The file's bytes, which neither repeat nor compress.
fn blocks(mebibytes: usize) -> impl Iterator<Item = Vec<u8>> {
    let mut noise = blake3::Hasher::new().finalize_xof();
    (0..mebibytes).map(move |_| {
        let mut block = vec![0; MIB];
        noise.fill(&mut block);
        block
    })
}
