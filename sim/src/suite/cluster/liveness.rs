//! Conditions that must hold again once there are no more faults.

use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

use septa_core::{multiaddr::Transport, node::PeerState};
use septa_driver::{Node, node::PeerInfo};

use super::{ALONE_KEYS, Cluster};
use crate::{
    Failed,
    suite::{
        exchange::{self, EXCHANGE},
        setup::{lock, other_end},
        waiting::within,
    },
};

/// Time for pings in both directions on each connection, and for the timeout of unanswered ones.
const PINGED: Duration = Duration::from_secs(40);
/// Length of an exchange without other traffic, less than half a window, and the time that it can take.
const ALONE: u64 = 60_000;
const ALONE_TAKES: Duration = Duration::from_secs(5);
/// How long the cluster rests at the end.
const REST: Duration = Duration::from_secs(60);
/// Time for a dial to find that another peer has the address.
const FUTILE_DIAL: Duration = Duration::from_secs(10);

impl Cluster<'_> {
    /// Checks liveness with [`reconnect`](Self::reconnect), [`quiesce`](Self::quiesce) and
    /// [`shut_down`](Self::shut_down).
    pub(in crate::suite) fn settle(&self) -> Result<(), Failed> {
        self.reconnect()?;
        self.quiesce()?;
        self.shut_down()
    }

    /// Checks that partners get exactly one connection, and that exchanges over it succeed.
    pub(in crate::suite) fn reconnect(&self) -> Result<(), Failed> {
        self.shared.is_healed.store(true, Ordering::Relaxed);
        let bound = self.shared.options.reconnect_bound(self.shared.hides_ends, self.shared.hangs);
        self.run.eventually("one connection to each wanted peer", bound, || self.all_are_settled())?;
        // Data that was in transit when the last fault ended has arrived.
        self.exchanges_succeed(bound)?;
        if self.shared.is_tampered {
            // Changed data that was not yet read is detected when the next ping arrives.
            self.run.simulation.run_for(PINGED)?;
        } else if self.shared.hides_ends && self.shared.options.has_short_timeouts() {
            // Answers that a fault delayed may have arrived too late.
            self.run.simulation.run_for(self.shared.options.silence_timeout())?;
        }
        self.run.eventually("one connection to each wanted peer", bound, || self.all_are_settled())?;
        self.shared.is_stable.store(true, Ordering::Relaxed);
        self.exchanges_succeed(bound)
    }

    fn exchanges_succeed(&self, bound: Duration) -> Result<(), Failed> {
        let options = &self.shared.options;
        let before = lock(&self.shared.finished).clone();
        self.run.eventually("exchanges succeed", bound + options.longest_exchange(options.exchange_bytes), || {
            let finished = lock(&self.shared.finished);
            match self.pairs().find(|pair| finished.get(pair) <= before.get(pair)) {
                Some((one, other)) => Err(format!("none from node {} to node {} succeeded", one + 1, other + 1)),
                None => Ok(()),
            }
        })
    }

    /// Stops all new activity and checks that current activity ends.
    pub(in crate::suite) fn quiesce(&self) -> Result<(), Failed> {
        self.shared.is_quiet.store(true, Ordering::Relaxed);
        self.run.eventually("all exchanges end", Duration::from_secs(60), || {
            match self.shared.in_flight.load(Ordering::Relaxed) {
                0 => Ok(()),
                count => Err(format!("{count} are under way")),
            }
        })?;
        self.run.eventually("all streams end", Duration::from_secs(60), || self.streams_are_over())?;
        self.run
            .eventually("no unwanted connection remains", Duration::from_secs(60), || self.nothing_else_is_left())?;
        // Long enough for a forgotten timer to fire.
        self.run.simulation.run_for(REST)?;
        if self.shared.options.seeks_peers {
            self.run.eventually("a dial for a departed peer ends", FUTILE_DIAL, || self.nothing_else_is_left())?;
        }
        let left = self.nothing_else_is_left();
        left.map_err(|why| Failed::Unmet { wish: "no unwanted connection is made".to_owned(), why })?;
        self.all_are_settled()
            .map_err(|why| Failed::Unmet { wish: "one connection per peer after settling".to_owned(), why })?;
        self.memory_returns("idle memory returns", self.shared.options.lasting_streams > 0)?;
        self.exchange_alone()
    }

    /// Checks that no received data is held and, unless streams continue, that all windows have their initial size.
    pub(super) fn memory_returns(&self, wish: &str, may_be_lent: bool) -> Result<(), Failed> {
        let pool = &self.shared.options.connection.yamux.memory;
        self.run.eventually(wish, Duration::from_secs(1), || match (pool.used(), pool.lent()) {
            (0, lent) if lent == 0 || may_be_lent => Ok(()),
            (used, lent) => Err(format!("{used} bytes are used, {lent} lent")),
        })
    }

    /// Checks that without other activity to wake tasks, exchanges take no longer than the links require.
    fn exchange_alone(&self) -> Result<(), Failed> {
        let wish = "an exchange on an idle cluster is quick";
        if !self.shared.options.pause.is_zero() {
            return Ok(());
        }
        for place in 0..self.hosts.len() {
            let Some((_, other)) = self.pairs().find(|(one, _)| *one == place) else { continue };
            let (Some(node), Some(peer)) = (self.node(place), self.node(other).map(|node| node.peer_id())) else {
                continue;
            };
            let exchange = async {
                let mut stream = node.open_stream(&peer, &[EXCHANGE]).await?;
                // The answer to the proposal would also wake a task.
                stream.negotiated().await?;
                node.runtime().sleep(Duration::from_secs(1)).await;
                exchange::send(&mut stream, ALONE_KEYS | place as u64, ALONE, &self.shared.referee).await
            };
            let outcome = self.run.simulation.block_on(within(&**node.runtime(), ALONE_TAKES, exchange))?;
            let why = match outcome {
                Some(Ok(())) => continue,
                Some(Err(error)) => error.to_string(),
                None => format!("it takes longer than {ALONE_TAKES:?}"),
            };
            let why = format!("{ALONE} bytes from {} to {peer}: {why}", node.peer_id());
            return Err(Failed::Unmet { wish: wish.to_owned(), why });
        }
        Ok(())
    }

    pub(super) fn pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        self.shared.options.edges.iter().copied()
    }

    fn all_are_settled(&self) -> Result<(), String> {
        self.pairs().try_for_each(|pair| self.is_settled(pair))
    }

    /// Checks that both ends have exactly one connection, and that it is the same.
    fn is_settled(&self, (one, other): (usize, usize)) -> Result<(), String> {
        let names = format!("nodes {} and {}", one + 1, other + 1);
        let (Some(a), Some(b)) = (self.node(one), self.node(other)) else {
            return Err(format!("{names}: one is down"));
        };
        let ends = [(&a, b.peer_id()), (&b, a.peer_id())].map(|(node, peer)| {
            let info = node.peer_info(&peer).ok_or_else(|| format!("{names}: unknown"))?;
            match info {
                PeerInfo { state: PeerState::Established, ref connections, .. } if connections.len() == 1 => Ok(info),
                PeerInfo { state, connections, .. } => {
                    Err(format!("{names}: {state:?}, {} connections", connections.len()))
                }
            }
        });
        // Over QUIC, all connections of two nodes have the same ports, and those can change.
        let binding = |node: &Node, other: &Node| node.connection(&other.peer_id())?.channel_binding();
        let is_same_over_quic = (self.run.transport == Transport::Quic).then(|| binding(&a, &b) == binding(&b, &a));
        let [a, b] = ends;
        let (a, b) = (a?, b?);
        let (a, b) = (&a.connections[0], &b.connections[0]);
        let is_same = is_same_over_quic.unwrap_or((&a.local, &a.remote) == (&b.remote, &b.local));
        if is_same { Ok(()) } else { Err(format!("{names}: two connections")) }
    }

    /// Checks that each node is connected to its partners and guests, and to no other peer.
    fn nothing_else_is_left(&self) -> Result<(), String> {
        for (place, node) in (0..self.hosts.len()).filter_map(|place| Some((place, self.node(place)?))) {
            let partners: BTreeSet<usize> = self.pairs().filter_map(|pair| other_end(pair, place)).collect();
            let (stats, wanted) = (node.stats(), partners.len() + self.shared.options.extra_connections);
            if (stats.connections, stats.pending_inbound, stats.dialing) != (wanted, 0, 0) {
                return Err(format!("node {} has {} connections of {wanted}: {stats:?}", place + 1, stats.connections));
            }
        }
        Ok(())
    }

    fn streams_are_over(&self) -> Result<(), String> {
        for node in (0..self.hosts.len()).filter_map(|place| self.node(place)) {
            for peer in node.known_peers() {
                let streams = node.connection(&peer).map_or(0, |connection| connection.stats().streams);
                // Ping and identify can each keep one stream open for a while.
                if streams > 2 + self.shared.options.lasting_streams {
                    return Err(format!("{} has {streams} streams to {peer}", node.peer_id()));
                }
            }
        }
        Ok(())
    }
}
