use std::time::Duration;

use septa_core::testing::{hosts::Net, hosts::peer, providers};
use septa_core::{connection, node};

use crate::Counter;

#[test]
fn on_hosts() {
    let mut net = Net::new(2, 1, &node::Config::default(), &connection::Config::default(), &providers()[0]);
    net.keep(0, 1);
    let [first, second] = [0, 1].map(|host| net.hosts[host].run(net.now, Counter::default()).unwrap());
    net.hosts[0][first].increase(peer(0));
    assert!(net.run(Duration::from_secs(5), |net| net.hosts[1][second].total() == 1));
}
