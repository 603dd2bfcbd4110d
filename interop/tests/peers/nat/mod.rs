//! Relays, hole punching and AutoNAT through real NATs. Each case runs in a network of its own; see `lab/run`.

mod private;
mod program;
mod quic;
mod routers;
mod stock;
mod tunnel;
mod websocket;

use std::{env, time::Duration};

use tokio::{process::Command, time::Instant};

use crate::{
    netns::rerun,
    peer::{Peer, Program},
    transport::{TRANSPORT, Transport, transport},
};

const RELAY_IP: &str = "192.0.0.101";

/// Runs the current test again between routers of these kinds, where it runs `case`.
async fn between(kinds: [&str; 2], case: impl Future<Output = ()>) {
    rerun(&mut lab(kinds), case).await;
}

fn lab(kinds: [&str; 2]) -> Command {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/lab/run"));
    // Otherwise a punch over TCP could be what succeeds.
    command.args(kinds).envs((TRANSPORT.get() == Transport::Quic).then_some(("NO_TCP", "1")));
    command
}

/// Checks the time since `start` only with `INTEROP_NAT_FULL`, because it depends on the load of the machine.
fn within(seconds: u64, start: Instant) {
    let time = start.elapsed();
    println!("measured: {:.2} s", time.as_secs_f64());
    assert!(!is_full() || time <= Duration::from_secs(seconds), "it took {time:?}");
}

fn is_full() -> bool {
    env::var_os("INTEROP_NAT_FULL").is_some()
}

/// Starts a relay, and returns it with its address.
async fn relay(program: Program, options: &str) -> (Peer, String) {
    let relay = Peer::start_in_lab("relay", program, 1, &format!("nat relay {options}")).await;
    let addr = format!("/ip4/{RELAY_IP}/{}/p2p/{}", transport(4001), relay.id());
    (relay, addr)
}

/// Starts a peer with a reservation, and returns it with its address through the relay.
async fn listener(host: &'static str, program: Program, relay: &str, options: &str) -> (Peer, String) {
    let mut listener = Peer::start_in_lab(host, program, 2, &format!("nat {relay} {options}")).await;
    // Stock peers are ready only when they have it.
    if program == Program::Septa {
        listener.ask("reserved").await;
    }
    let addr = format!("{relay}/p2p-circuit/p2p/{}", listener.id());
    (listener, addr)
}

/// Starts a peer that knows no relay.
async fn dialer(host: &'static str, program: Program, options: &str) -> Peer {
    Peer::start_in_lab(host, program, 3, &format!("nat {options}")).await
}

/// Checks that a stream carries `length` bytes there and back.
async fn echoes(from: &mut Peer, to: &Peer, length: usize) {
    assert_eq!(from.ask(&format!("exchange {} echo {length} 1 1", to.id())).await, length.to_string());
}
