//! Races of content, the DHT and search. `benches/README.md` defines them.

mod lookup;
mod options;
mod process;
mod search;
mod transfer;

use std::{env, process::ExitCode};

use septa_race_scenarios::Failure;
use tokio::runtime::Builder;

use crate::options::{Options, USAGE};

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let Err(failure) = run(&arguments.iter().map(String::as_str).collect::<Vec<_>>()) else { return ExitCode::SUCCESS };
    eprintln!("error: {failure}");
    ExitCode::FAILURE
}

fn run(arguments: &[&str]) -> Result<(), Failure> {
    if let ["nodes", variant] = arguments {
        return Builder::new_current_thread().enable_all().build()?.block_on(lookup::host(variant));
    }
    Builder::new_multi_thread().worker_threads(2).enable_all().build()?.block_on(async {
        match arguments {
            ["transfer", variant, store, file, ticket @ ..] => {
                transfer::end(variant, store, file, ticket.first().copied()).await?;
            }
            ["--help" | "-h"] => println!("{USAGE}"),
            _ => race(&Options::parse(arguments).ok_or(USAGE)?).await?,
        }
        Ok(())
    })
}

async fn race(options: &Options) -> Result<(), Failure> {
    if options.wants("content") {
        transfer::race(options).await?;
    }
    if options.wants("dht") {
        lookup::race(options).await?;
    }
    if options.wants("values") {
        lookup::values::race(options).await?;
    }
    if options.wants("search") {
        search::measure(options)?;
    }
    Ok(())
}
