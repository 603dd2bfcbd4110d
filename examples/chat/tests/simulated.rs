//! The chat on a simulated network that breaks down again and again.

use std::{
    num::NonZeroU32,
    slice,
    sync::{Arc, Mutex},
    time::Duration,
};

use chat::Chat;
use septa_sim::{Failed, Menu, Run, Scenario, check, plan::FaultKind};
use septa_tokio::{Identity, Intent, Multiaddr, Node};

/// Bob says a number each second. Alice must hear them in order, and hear him again once the network is repaired.
struct Counting;

impl Scenario for Counting {
    fn name(&self) -> &str {
        "counting"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn menu(&self, _: u32) -> Menu {
        let [alice, bob] = [1, 2].map(|number| NonZeroU32::new(number).unwrap());
        Menu {
            length: Duration::from_secs(60),
            faults: vec![FaultKind::Partition, FaultKind::Reset],
            most: 3,
            pairs: vec![(alice, bob)],
            ..Menu::calm()
        }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        // Time, seeds and addresses come from the simulation, so each run of a seed is the same.
        let node = |name, seed| {
            let builder = Node::builder(Identity::from_ed25519_seed([seed; 32]));
            builder.build(run.simulation.host(name)).expect("the defaults are valid")
        };
        let (alice, bob) = (node("alice", 1), node("bob", 2));
        let address = Multiaddr::from_socket_addr((run.simulation.ip(1), 4001).into());
        let heard = Arc::new(Mutex::new(Vec::<u64>::new()));

        bob.add_peer(alice.peer_id(), slice::from_ref(&address), Intent::Persistent)
            .expect("the address can be dialed");
        let numbers = heard.clone();
        run.simulation.spawn("alice", async move {
            alice.listen(&address).await.expect("the port is free");
            let chat = Chat::join(alice).expect("she joins once");
            while let Some((_, line)) = chat.hear().await {
                numbers.lock().unwrap().push(line.parse().expect("bob says numbers"));
            }
        });
        run.simulation.spawn("bob", async move {
            let chat = Chat::join(bob.clone()).expect("he joins once");
            for number in 0_u64.. {
                chat.say(&number.to_string()).await;
                bob.runtime().sleep(Duration::from_secs(1)).await;
            }
        });

        // The faults strike, and then the network is repaired.
        run.chaos()?;
        let before = heard.lock().unwrap().len();
        run.eventually("alice hears bob again", Duration::from_secs(60), || {
            let count = heard.lock().unwrap().len() - before;
            if count >= 3 { Ok(()) } else { Err(format!("she heard {count} of 3 numbers")) }
        })?;
        let heard = heard.lock().unwrap();
        assert!(heard.is_sorted_by(|one, next| one < next), "doubled or out of order: {heard:?}");
        Ok(())
    }
}

#[test]
fn they_hear_each_other_again_after_every_fault() {
    check(0..50, &Counting);
}
