//! The rate of a fetch between real nodes, with their Yamux windows, in virtual time.
//!
//! `SEPTA_SWARM=full` times 1 GiB from the first question on. Otherwise the content is short, and only its second half
//! is timed.
//!
//! `SEPTA_SWARM=full cargo test -p septa-sim --test it content::one -- --nocapture` prints the rate.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use septa_core::{Identity, Multiaddr};
use septa_driver::{Node, content::Content};
use septa_sim::{FastCrypto, LinkOptions, Simulation};

/// In bytes per second.
const GIGABIT: u64 = 125_000_000;
const ROUND_TRIP: Duration = Duration::from_millis(100);

#[test]
fn one_provider_fills_a_long_link() {
    let is_full = crate::is_full();
    let (size, untimed): (u64, u64) = if is_full { (1 << 30, 0) } else { (96 << 20, 48 << 20) };
    let simulation = Simulation::new(0);
    // As much as TCP keeps in flight on such a link.
    let capacity = (GIGABIT as f64 * ROUND_TRIP.as_secs_f64()) as usize;
    let latency = ROUND_TRIP / 2;
    simulation.set_link(LinkOptions { capacity, latency, bandwidth: Some(GIGABIT), ..LinkOptions::default() });
    simulation.set_provider(Arc::new(FastCrypto));
    let [provider, fetcher] = [1, 2].map(|number| {
        let host = simulation.host(&format!("node {number}"));
        Node::builder(Identity::from_ed25519_seed([number; 32])).build(host).unwrap()
    });
    let measure = async {
        let (held, bytes) = (Content::builder(&provider).open().await.unwrap(), Bytes::from(vec![7; size as usize]));
        let id = held.add_bytes(bytes.clone()).await.unwrap();
        let files = Content::builder(&fetcher).open().await.unwrap();
        let addr = provider.bind(&Multiaddr::from_socket_addr((simulation.ip(1), 4001).into())).await.unwrap();
        fetcher.connect_to(&addr).await.unwrap();

        let clock = fetcher.runtime();
        let (mut began, mut skipped) = (clock.now(), 0);
        let fetch = files.fetch(id).max_size(size).progress(|progress| {
            if (1..=untimed).contains(&progress.done) {
                (began, skipped) = (clock.now(), progress.done);
            }
        });
        assert!(fetch.bytes().await.unwrap() == bytes);
        (size - skipped) as f64 / clock.now().saturating_duration_since(began).as_secs_f64()
    };
    let share = simulation.block_on(measure).unwrap() / GIGABIT as f64;
    println!("{} MiB at 1 Gbit/s, round trip {ROUND_TRIP:?}: {share:.3} of the link", size >> 20);
    assert!(share >= 0.8);
}
