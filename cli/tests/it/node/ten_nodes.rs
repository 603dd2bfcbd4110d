//! Ten nodes are killed, paused, restarted and replaced while clients read and write.

use super::{
    fleet::{Fleet, stop_all, wait_for_members},
    load::{Nodes, under_load},
};

/// Ten nodes, and one more during a replacement.
const SLOTS: usize = 11;
const SEEDS: &[usize] = &[0, 1, 2, 3];

#[test]
fn ten_nodes_lose_nothing_through_kills_pauses_and_a_rolling_update() {
    let fleet = &Fleet::new("ten", SLOTS);
    let identities: Vec<_> = (0..10).map(|slot| fleet.folder.identity(&format!("{slot}.id"))).collect();
    let start = |slot: usize, seeds| fleet.start(slot, seeds, &["--identity", &identities[slot]]);
    let mut nodes: Nodes = (0..10).map(|slot| (slot, start(slot, &[0]))).collect();
    wait_for_members(nodes.values());

    under_load(fleet, |clients| {
        println!("a node is killed, and returns with empty memory before it is missed");
        clients.kill(&mut nodes, 5);
        clients.wait_for_writes();
        nodes.insert(5, start(5, SEEDS));

        println!("the first seed is killed and stays away; once its copies are restored, another node is killed");
        clients.kill(&mut nodes, 0);
        clients.kill(&mut nodes, 6);
        nodes.extend([0, 6].map(|slot| (slot, start(slot, SEEDS))));
        clients.check(&nodes, 2);

        println!("a node is paused briefly, and another until it is lost");
        nodes[&7].pause();
        clients.wait_for_writes();
        nodes[&7].process.signal("CONT");
        clients.check(&nodes, 2);
        nodes[&8].pause();
        wait_for_members(nodes.iter().filter(|(slot, _)| **slot != 8).map(|(_, node)| node));
        clients.wait_for_writes();
        nodes[&8].process.signal("CONT");
        clients.check(&nodes, 2);

        println!("every node is replaced, in turn as a Deployment and as a StatefulSet does it");
        let mut spare = 10;
        for slot in 0..10 {
            let mut old = nodes.remove(&slot).unwrap();
            if slot % 2 == 0 {
                nodes.insert(spare, fleet.join(spare, SEEDS, &[]));
                old.stop();
                spare = slot;
            } else {
                old.stop();
                nodes.entry(slot).or_insert(start(slot, SEEDS)).after("READY");
            }
            clients.wait_for_writes();
        }
        clients.check(&nodes, 2);
    });
    stop_all(nodes.into_values());
}
