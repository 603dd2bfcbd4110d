use std::time::Duration;

use septa::{ConnectionConfig, NodeConfig};
use septa_core::testing::{hosts::Net, hosts::peer, providers};

use crate::Counter;

#[test]
fn on_hosts() -> septa::Result<()> {
    // `Net` plays the event loop, with sockets in memory.
    let mut net = Net::new(2, 1, &NodeConfig::default(), &ConnectionConfig::default(), &providers()[0]);
    net.keep(0, 1);
    let first = net.hosts[0].run(net.now, Counter::default())?;
    let second = net.hosts[1].run(net.now, Counter::default())?;

    net.hosts[0][first].increase(peer(0));
    let has_arrived = net.run(Duration::from_secs(5), |net| net.hosts[1][second].total() == 1);
    assert!(has_arrived);
    Ok(())
}
