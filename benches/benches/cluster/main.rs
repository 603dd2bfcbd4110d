//! Compares the cluster's store with `quick_cache` and `moka`, and its remote gets with Redis.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

mod local;
mod process;
mod redis;
mod remote;
mod septa;
mod stores;
mod table;
mod trace;

use std::path::PathBuf;

use clap::{Parser, ValueEnum};
use septa_race_scenarios::Failure;

use crate::trace::Trace;

/// Compares Septa's cache with quick_cache, moka and Redis. benches/README.md explains the rows.
#[derive(Parser)]
struct Arguments {
    /// Absolute paths of traces in the ARC format [default: a synthetic trace]
    #[arg(long, num_args = 1..)]
    traces: Vec<PathBuf>,
    /// Runs one part
    #[arg(long)]
    only: Option<Part>,
    /// Only checks that the benchmark works
    #[arg(long)]
    test: bool,
    /// Passed by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
    /// Runs a member that joins this seed.
    #[arg(long, hide = true)]
    member: Option<String>,
    /// The name filter that cargo passes to every benchmark.
    #[arg(hide = true)]
    filter: Option<String>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Part {
    Speed,
    Hits,
    Remote,
}

fn main() -> Result<(), Failure> {
    let arguments = Arguments::parse();
    // One thread in each process, as Redis has.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if let Some(seed) = arguments.member {
        return runtime.block_on(septa::serve(&seed));
    }
    if arguments.filter.is_some_and(|filter| !"cluster".contains(&filter)) {
        return Ok(());
    }
    let full = septa_benches::measures();
    let mut traces = arguments.traces.iter().map(|path| Trace::read(path)).collect::<Result<Vec<_>, _>>()?;
    if traces.is_empty() {
        traces.push(Trace::synthetic(if full { 1_000_000 } else { 5000 }));
    }
    let wanted = |part| arguments.only.is_none_or(|only| only == part);
    if wanted(Part::Remote) {
        runtime.block_on(remote::compare(full))?;
    }
    if wanted(Part::Speed) {
        local::compare_speed(full);
    }
    if wanted(Part::Hits) {
        local::compare_hits(&traces);
    }
    Ok(())
}
