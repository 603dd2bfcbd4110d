//! Runs the world of the contract suite in the simulator, under varying conditions.

use std::{fmt, ops::Deref, sync::Arc};

use septa_contract::world;
use septa_core::Multiaddr;
use septa_driver::NodeBuilder;
use septa_sim::{Cut, LinkOptions, Order, Simulation};

pub(crate) use septa_contract::world::{ECHO, OTHER, echo, next_connection, pattern, read_to_end};
pub(crate) use septa_core::connection::codes::connection::NO_ERROR;

/// The streams that a node opens by itself on a new connection: it asks the peer to identify itself.
pub(crate) const AT_CONNECT: u64 = 1;

/// The parameters that tests vary. None of them must change what an application observes.
#[derive(Clone, Copy)]
pub(crate) struct Conditions {
    pub(crate) seed: u64,
    pub(crate) order: Order,
    pub(crate) link: LinkOptions,
}

impl Conditions {
    pub(crate) fn simulation(self) -> Arc<Simulation> {
        let simulation = Arc::new(Simulation::with_order(self.seed, self.order));
        simulation.set_link(self.link);
        simulation
    }
}

impl fmt::Debug for Conditions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}, {:?}, {:?}", self.seed, self.order, self.link)
    }
}

/// Seeds, both task orders and several cuts.
pub(crate) fn conditions(seeds: u64) -> impl Iterator<Item = Conditions> {
    let cuts = [(Cut::Whole, 64 * 1024), (Cut::Fixed(1), 700), (Cut::Fixed(37), 100), (Cut::Random(5000), 9000)];
    (0..seeds).flat_map(move |seed| {
        [Order::Fifo, Order::Seeded].into_iter().map(move |order| {
            let (cut, capacity) = cuts[(seed % cuts.len() as u64) as usize];
            let link = LinkOptions { read_cut: cut, write_cut: cut, capacity, ..LinkOptions::default() };
            Conditions { seed, order, link }
        })
    })
}

/// The default link, with tasks run in order.
pub(crate) fn calm() -> Conditions {
    Conditions { seed: 1, order: Order::Fifo, link: LinkOptions::default() }
}

/// A [`world::World`] with the simulation that runs it.
pub(crate) struct World {
    pub(crate) simulation: Arc<Simulation>,
    nodes: world::World,
}

impl World {
    pub(crate) fn new(conditions: Conditions) -> Self {
        Self::with(conditions, |builder| builder, |builder| builder)
    }

    pub(crate) fn with(
        conditions: Conditions,
        alice: impl FnOnce(NodeBuilder) -> NodeBuilder,
        bob: impl FnOnce(NodeBuilder) -> NodeBuilder,
    ) -> Self {
        let simulation = conditions.simulation();
        let hosts = [simulation.host("alice"), simulation.host("bob")];
        let bob_addr = Multiaddr::from_socket_addr((simulation.ip(2), 4001).into());
        Self { simulation, nodes: world::World::on(hosts, bob_addr, alice, bob) }
    }

    /// Runs `future` to its end; panics of tasks are failures.
    pub(crate) fn run<T>(&self, future: impl Future<Output = T>) -> T {
        let result = self.simulation.block_on(future);
        assert_eq!(self.simulation.take_panics(), []);
        result.unwrap()
    }

    /// Shuts both ends down and checks that nothing is left.
    pub(crate) fn end(self) {
        self.run(self.nodes.end());
    }
}

impl Deref for World {
    type Target = world::World;

    fn deref(&self) -> &Self::Target {
        &self.nodes
    }
}
