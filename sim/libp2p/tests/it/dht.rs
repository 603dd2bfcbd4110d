//! Stock Kademlia beside Septa's under the standard faults.

use std::{collections::BTreeSet, time::Duration};

use septa::{
    dht::{Dht, Key},
    sim::{Context, Test},
};
use tokio::time::sleep;

use crate::{
    line::{HOSTS, RECOVERY, keep_neighbours},
    v0_56, v0_57,
};

pub(crate) const PROTOCOL: &str = "/mixed/kad/1.0.0";
/// The pause between the queries of a host.
pub(crate) const INTERVAL: Duration = Duration::from_secs(20);
/// The key that all hosts provide while faults strike.
pub(crate) const EARLY_KEY: &[u8] = b"early";
/// The key that all hosts provide once, after the faults.
pub(crate) const LATE_KEY: &[u8] = b"late";

/// The number of hosts whose queries have all succeeded.
#[derive(Default)]
struct Finished(usize);

pub(crate) fn finish(cx: &Context) {
    cx.shared(|finished: &mut Finished| finished.0 += 1);
}

/// Fails unless `found` has the peer IDs of all other hosts.
pub(crate) fn require_all(cx: &Context, role: &str, found: impl IntoIterator<Item: ToString>) -> septa::Result<()> {
    let found = BTreeSet::from_iter(found.into_iter().map(|peer| peer.to_string()));
    for name in HOSTS {
        if name != cx.name() && !found.contains(&cx.peer_id(name).to_string()) {
            return Err(format!("a {role} is missing: {name}").into());
        }
    }
    Ok(())
}

async fn septa_host(cx: Context) -> septa::Result<()> {
    let dht = Dht::join(cx.node(), PROTOCOL)?;
    keep_neighbours(&cx)?;

    let early = Key::new(EARLY_KEY)?;
    let query_during_faults = async {
        loop {
            sleep(INTERVAL).await;
            // Any query can fail while faults strike.
            let _ = dht.provide(early.clone()).await;
        }
    };
    tokio::select! {
        () = cx.chaos() => {}
        () = query_during_faults => {}
    }
    sleep(RECOVERY).await;

    let late = Key::new(LATE_KEY)?;
    dht.provide(late.clone()).await?;
    sleep(INTERVAL).await;

    let closest = dht.closest(late.clone()).await?;
    require_all(&cx, "server", closest.iter().map(|contact| contact.id))?;
    let providers = dht.find_holders(late, HOSTS.len()).await?;
    require_all(&cx, "provider", providers.iter().map(|contact| contact.id))?;

    finish(&cx);
    std::future::pending().await
}

async fn judge(cx: Context) -> septa::Result<()> {
    cx.chaos().await;
    while cx.shared(|finished: &mut Finished| finished.0) < HOSTS.len() {
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

#[test]
fn after_the_faults_every_host_finds_all_servers_and_providers() {
    Test::new()
        .host("septa-a", septa_host)
        .host("rust-56", v0_56::programs::dht)
        .host("septa-b", septa_host)
        .host("rust-57", v0_57::programs::dht)
        .host("septa-c", septa_host)
        .observer("judge", judge)
        .check(0..20);
}
