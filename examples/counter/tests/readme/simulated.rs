use septa_sim::{Failed, Menu, Run, Scenario, plan::FaultKind::{Partition, Reset}};
use septa_tokio::{Identity, Multiaddr, Node};
struct Stale; // In a test: `septa_sim::check(0..100, &Stale)`.
impl Scenario for Stale {
    fn name(&self) -> &str { "stale" }
    fn nodes(&self) -> u32 { 2 }
    fn menu(&self, _: u32) -> Menu {
        let (faults, pairs) = (vec![Partition, Reset], vec![(1.try_into().unwrap(), 2.try_into().unwrap())]);
        Menu { length: std::time::Duration::from_secs(60), faults, pairs, most: 8, ..Menu::calm() }
    }
    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let sim = &run.simulation;
        let [a, b] = [1, 2].map(|n| Node::builder(Identity::from_ed25519_seed([n; 32])).build(sim.host("n")).unwrap());
        let address = sim.block_on(a.listen(&Multiaddr::from_socket_addr((sim.ip(1), 4001).into())))?.unwrap();
        let connection = sim.block_on(b.connect_to(&address))?.unwrap();
        run.chaos()?;
        assert!(sim.block_on(connection.ping())?.is_ok(), "stale handle"); // The bug: it keeps the old connection.
        Ok(())
    }
}
