//! Checks that the visitors have filled the tables. Otherwise the jobs would prove nothing.

use septa_core::PeerId;
use septa_driver::dht::{Error, Key};

use super::{
    app::{App, Fallible, popular_key},
    network::{Network, OLD_CLIENT, OLD_SERVER},
    scale::Scale,
};
use crate::Failed;

/// Called after the rolling restart, with the visitors of the day.
pub(super) fn check_full(network: &Network<'_>, departed: &[PeerId]) -> Result<(), Failed> {
    network.expect("the tables are full", async {
        if network.day == 1 {
            check_dht(network).await?;
        }
        if network.day > network.scale.days / 3 {
            for old in &network.old {
                check_node(old, network.scale, departed)?;
            }
        }
        Ok(())
    })
}

fn check_node(old: &App, scale: Scale, departed: &[PeerId]) -> Fallible {
    let queues = departed.iter().filter(|peer| old.channel.stats(peer).is_some()).count();
    check_count("queues of departed peers", queues, scale.entries)?;
    check_count("peers in the address book", old.node.stats().known_peers, scale.node().book.max_peers)?;

    // A full table of authors forgets half of them. Each visitor was an author, so fewer entries show that it was full.
    let authors = old.mesh.inspect(|gossip| gossip.memory().authors);
    if !(scale.entries / 2..=scale.entries).contains(&authors) {
        return Err(format!("{authors} authors, with a limit of {}", scale.entries).into());
    }
    Ok(())
}

async fn check_dht(network: &Network<'_>) -> Fallible {
    let server = &network.old[OLD_SERVER];
    let client = &network.old[OLD_CLIENT];

    // The other servers have lost their provider records in the restart.
    let providers = server.dht.find_holders(popular_key(), network.scale.visitors()).await?;
    check_count("providers of one key", providers.len(), network.scale.entries)?;

    let stored = client.dht.put_to(Key::sha256(b"one too many"), "value", &[server.id()], 1).await;
    if !matches!(stored, Err(Error::ValueRefused)) {
        return Err(format!("a put to a full store has returned {stored:?}").into());
    }
    Ok(())
}

fn check_count(entries: &str, count: usize, limit: usize) -> Fallible {
    if count != limit {
        return Err(format!("{count} {entries}, with a limit of {limit}").into());
    }
    Ok(())
}
