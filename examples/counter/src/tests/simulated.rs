use std::{num::NonZeroU32, time::Duration};

use septa_core::machine::Machine;
use septa_sim::{Failed, Menu, Run, Scenario, check, plan::FaultKind};
use septa_tokio::{Identity, Intent, Multiaddr, Node};

use crate::Counter;

/// Three nodes in a row count once each while faults strike. The function finds the counter in the machine `M`.
pub(super) struct Counting<M>(pub(super) fn(&mut M) -> &mut Counter);

impl<M: Machine<Event = ()> + Default + Send + 'static> Scenario for Counting<M> {
    fn name(&self) -> &str {
        "counting"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn menu(&self, _: u32) -> Menu {
        let [a, b, c] = [1, 2, 3].map(|number| NonZeroU32::new(number).unwrap());
        let (faults, pairs) = (vec![FaultKind::Partition, FaultKind::Reset], vec![(a, b), (b, c)]);
        Menu { length: Duration::from_secs(4), faults, most: 8, pairs, ..Menu::calm() }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let (counter_of, mut previous) = (self.0, None);
        let machines = [1, 2, 3].map(|number: u8| {
            let runtime = run.simulation.host(&format!("node {number}"));
            let node = Node::builder(Identity::from_ed25519_seed([number; 32])).build(runtime).unwrap();
            let address = Multiaddr::from_socket_addr((run.simulation.ip(number.into()), 4001).into());
            if let Some((peer, address)) = previous.replace((node.peer_id(), address.clone())) {
                node.add_peer(peer, &[address], Intent::Persistent).unwrap();
            }
            let machine = node.run(M::default()).unwrap();
            let handle = machine.clone();
            run.simulation.spawn("application", async move {
                node.listen(&address).await.unwrap();
                node.runtime().sleep(Duration::from_secs(number.into())).await;
                handle.with(|machine, _| counter_of(machine).increase(node.peer_id()));
            });
            machine
        });
        run.chaos()?;
        run.eventually("all nodes agree", Duration::from_secs(120), || {
            let totals = machines.each_ref().map(|machine| machine.with(|machine, _| counter_of(machine).total()));
            if totals == [3; 3] { Ok(()) } else { Err(format!("the totals are {totals:?}")) }
        })
    }
}

#[test]
fn nodes_agree_after_every_fault() {
    check(0..40, &Counting::<Counter>(|counter| counter));
}
