//! A line of hosts in which Septa and rust-libp2p alternate, so that each relays for the other.

use std::time::Duration;

use septa::sim::Context;

pub(crate) const HOSTS: [&str; 5] = ["septa-a", "rust-56", "septa-b", "rust-57", "septa-c"];

/// The time after the faults in which dead connections are noticed and backoffs end.
pub(crate) const RECOVERY: Duration = Duration::from_secs(120);

pub(crate) fn neighbours(cx: &Context) -> Vec<&'static str> {
    let own = HOSTS.iter().position(|name| *name == cx.name()).expect("it is in the line");
    (0..HOSTS.len()).filter(|index| index.abs_diff(own) == 1).map(|index| HOSTS[index]).collect()
}

pub(crate) fn keep_neighbours(cx: &Context) -> septa::Result<()> {
    for name in neighbours(cx) {
        cx.node().keep(cx.address(name))?;
    }
    Ok(())
}
