//! The server's command line.

use std::path::Path;

use septa::ToMultiaddr;
use tally::Config;

const USAGE: &str = "expected one of
  tally init FOLDER
  tally serve FOLDER HTTP_ADDRESS SERVER_ADDRESS...";

fn main() -> septa::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

    match arguments.as_slice() {
        ["init", folder] => {
            std::fs::create_dir_all(folder)?;
            println!("{}", tally::identity(Path::new(folder))?.peer_id());
            Ok(())
        }
        ["serve", folder, http, servers @ ..] => {
            let servers = servers.iter().map(ToMultiaddr::to_multiaddr).collect::<Result<_, _>>()?;
            tally::run(Config::new(folder, http.parse()?, servers))
        }
        _ => Err(USAGE.into()),
    }
}
