//! Nodes that leave and restart, links that are cut, and a partition that heals.

use std::ops::Range;

use septa_core::Instant;

use crate::{
    delays::DEADLINE,
    network::{Network, Published, SECOND, Settings, size},
};

/// All times are in seconds.
const DOWNTIME: u64 = 8;
/// Long enough for each half to fill its meshes without the other.
const PARTITION: Range<u64> = 20..35;
/// How long a node must have been connected before it is owed a message.
const SETTLING: u64 = 5;
const MIN_CONNECTIONS: usize = 10;

struct Churn {
    net: Network,
    /// A node, and when it is down.
    outages: Vec<(usize, Range<u64>)>,
    /// The links that the partition has cut.
    severed: Vec<(usize, usize)>,
}

impl Churn {
    fn half_of(&self, node: usize) -> Range<usize> {
        let nodes = self.net.honest().len();
        if node < nodes / 2 { 0..nodes / 2 } else { nodes / 2..nodes }
    }

    fn draw_connected(&mut self) -> usize {
        let node = self.net.draw(self.net.honest());
        if self.net.swarm.neighbours(node).next().is_some() { node } else { self.draw_connected() }
    }

    /// Takes a tenth of the nodes down each minute, and restarts them.
    fn leave_and_return(&mut self, second: u64) {
        while self.outages.len() * 600 < self.net.honest().len() * second as usize {
            let node = self.draw_connected();
            self.net.swarm.set_online(node, false);
            self.outages.push((node, second..second + DOWNTIME));
        }
        self.outages.iter().filter(|(_, down)| down.end == second).for_each(|(node, _)| self.net.restart(*node));
    }

    /// Cuts a link of one node in twenty.
    fn cut_links(&mut self) {
        for _ in 0..self.net.honest().len() / 20 {
            let node = self.draw_connected();
            let neighbours = Vec::from_iter(self.net.swarm.neighbours(node));
            let other = neighbours[self.net.draw(0..neighbours.len())];
            self.net.swarm.disconnect(node, other);
        }
    }

    fn split_and_heal(&mut self, second: u64) {
        if second == PARTITION.start {
            let half = self.half_of(0);
            let links = half.clone().flat_map(|node| self.net.swarm.neighbours(node).map(move |other| (node, other)));
            self.severed = links.filter(|(_, other)| !half.contains(other)).collect();
            self.severed.iter().for_each(|(node, other)| self.net.swarm.disconnect(*node, *other));
        } else if second == PARTITION.end {
            self.severed.iter().for_each(|(node, other)| self.net.swarm.connect(*node, *other));
        }
    }

    /// Replaces lost connections, as discovery does.
    fn redial(&mut self, second: u64) {
        for node in self.net.honest() {
            let reachable = if PARTITION.contains(&second) { self.half_of(node) } else { self.net.honest() };
            for _ in self.net.swarm.neighbours(node).count()..MIN_CONNECTIONS {
                let other = self.net.draw_stranger(node, reachable.clone()).unwrap();
                self.net.swarm.connect(node, other);
            }
        }
    }

    fn is_owed(&self, message: Published, receiver: usize) -> bool {
        let second = message.at.saturating_duration_since(Instant::EPOCH).as_secs();
        let excuses = |gap: &Range<u64>| gap.start <= second + DEADLINE.as_secs() && second < gap.end + SETTLING;
        let is_down = self.outages.iter().any(|(node, down)| *node == receiver && excuses(down));
        // Messages in transit are lost with their author.
        let is_orphan = self.outages.iter().any(|(node, down)| *node == message.author && down.start == second + 1);
        let is_apart = excuses(&PARTITION) && !self.half_of(message.author).contains(&receiver);
        second >= SETTLING && !is_down && !is_orphan && !is_apart
    }
}

#[test]
fn a_node_that_was_connected_for_5_s_gets_each_message_within_4_s() {
    let (nodes, seconds) = size((100, 60), (1000, 120));
    let net = Network::new(Settings::default(), nodes, []);
    let mut churn = Churn { net, outages: Vec::new(), severed: Vec::new() };
    churn.net.connect_honest(MIN_CONNECTIONS);
    for second in 0..seconds {
        churn.leave_and_return(second);
        churn.cut_links();
        churn.split_and_heal(second);
        churn.redial(second);
        // The next faults strike while this message spreads.
        churn.net.run(SECOND * 9 / 10);
        let restarted = churn.outages.iter().find(|(_, down)| down.end == second).map(|(node, _)| *node);
        let author = restarted.filter(|_| second % 2 == 1).unwrap_or_else(|| churn.draw_connected());
        churn.net.publish(author);
        churn.net.run(SECOND / 10);
    }
    assert!(churn.net.finish().missed() > nodes, "the partition had no effect");
    let delays = churn.net.delays(|message, receiver| churn.is_owed(message, receiver));
    println!("churn, {nodes} nodes, {} outages: {delays}", churn.outages.len());
    assert_eq!(delays.missed(), 0);
    assert!(delays.percentile(99) < SECOND / 2, "the meshes have decayed, and messages come by gossip");
    churn.net.assert_no_honest_peer_was_penalised();
}
