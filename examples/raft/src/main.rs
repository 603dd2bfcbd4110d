//! The store's command line.

use std::path::Path;

use raft::Client;
use septa::{AddressError, Multiaddr, ToMultiaddr};

const USAGE: &str = "expected one of
  raft init FOLDER
  raft serve FOLDER ADDRESS...
  raft put KEY VALUE ADDRESS...
  raft get KEY ADDRESS...";

#[tokio::main]
async fn main() -> septa::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

    match arguments.as_slice() {
        ["init", folder] => {
            std::fs::create_dir_all(folder)?;
            println!("{}", raft::identity(Path::new(folder))?.peer_id());
        }
        ["serve", folder, servers @ ..] => raft::serve(Path::new(folder), &parse(servers)?, None).await?,
        ["put", key, value, servers @ ..] => {
            let mut client = Client::start(&parse(servers)?).await?;
            client.put(key, value).await?;
        }
        ["get", key, servers @ ..] => {
            let mut client = Client::start(&parse(servers)?).await?;
            let value = client.get(key).await?.ok_or("the key has no value")?;
            println!("{value}");
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

fn parse(addresses: &[&str]) -> Result<Vec<Multiaddr>, AddressError> {
    addresses.iter().map(ToMultiaddr::to_multiaddr).collect()
}
