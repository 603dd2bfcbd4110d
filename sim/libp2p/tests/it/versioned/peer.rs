//! A `Swarm` that stays connected to its neighbours, as an application's would.

#![allow(unreachable_code, reason = "in what `NetworkBehaviour` derives")]

use std::{pin::pin, time::Duration};

use futures::StreamExt;
use septa::sim::Context;
use tokio::time::Interval;

use super::{
    sim,
    stock::{
        Swarm, SwarmBuilder, Transport,
        core::upgrade::Version,
        gossipsub, identify,
        kad::{self, store::MemoryStore},
        noise, ping,
        swarm::{NetworkBehaviour, SwarmEvent, behaviour::toggle::Toggle, dial_opts::DialOpts},
        yamux,
    },
};
use crate::line::neighbours;

const REDIAL_INTERVAL: Duration = Duration::from_secs(5);
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) type Kademlia = kad::Behaviour<MemoryStore>;

pub(crate) fn new_swarm<B: NetworkBehaviour>(cx: &Context, behaviour: B) -> septa::Result<Swarm<B>> {
    let key = sim::keypair(cx);
    let transport = sim::transport(cx)
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(&key)?)
        .multiplex(yamux::Config::default());

    let swarm = SwarmBuilder::with_existing_identity(key)
        .with_tokio()
        .with_other_transport(|_| transport)?
        .with_behaviour(|_| behaviour)?
        .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_TIMEOUT))
        .build();
    Ok(swarm)
}

#[derive(NetworkBehaviour)]
#[behaviour(prelude = "super::stock::swarm::derive_prelude")]
pub(super) struct Stack {
    gossip: Toggle<gossipsub::Behaviour>,
    kad: Toggle<Kademlia>,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
}

pub(super) struct Peer {
    cx: Context,
    swarm: Swarm<Stack>,
    redials: Interval,
}

impl Peer {
    pub(super) fn new(
        cx: &Context,
        gossip: Option<gossipsub::Behaviour>,
        kad: Option<Kademlia>,
    ) -> septa::Result<Self> {
        let identify = identify::Behaviour::new(identify::Config::new("mixed".to_owned(), sim::keypair(cx).public()));
        let stack = Stack { gossip: gossip.into(), kad: kad.into(), identify, ping: ping::Behaviour::default() };
        let mut swarm = new_swarm(cx, stack)?;
        // With 0.0.0.0 it would announce 127.0.0.1, where the other stock host reaches itself and gives the dial up.
        swarm.listen_on(sim::address(cx, cx.name()))?;
        swarm.add_external_address(sim::address(cx, cx.name()));
        Ok(Self { cx: cx.clone(), swarm, redials: tokio::time::interval(REDIAL_INTERVAL) })
    }

    pub(super) fn gossip(&mut self) -> &mut gossipsub::Behaviour {
        self.swarm.behaviour_mut().gossip.as_mut().expect("the peer has gossipsub")
    }

    pub(super) fn kad(&mut self) -> &mut Kademlia {
        self.swarm.behaviour_mut().kad.as_mut().expect("the peer has Kademlia")
    }

    /// Runs the swarm, and ignores its events, until `future` is ready.
    pub(super) async fn run_until<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                output = &mut future => return output,
                _ = self.next() => {}
            }
        }
    }

    pub(super) async fn next(&mut self) -> StackEvent {
        loop {
            tokio::select! {
                _ = self.redials.tick() => self.dial_neighbours(),
                event = self.swarm.select_next_some() => {
                    if let SwarmEvent::Behaviour(event) = event {
                        self.maintain(&event);
                        return event;
                    }
                }
            }
        }
    }

    fn dial_neighbours(&mut self) {
        for name in neighbours(&self.cx) {
            let peer = DialOpts::peer_id(sim::peer_id(&self.cx, name));
            // The swarm refuses if the peer is connected or being dialed.
            let _ = self.swarm.dial(peer.addresses(vec![sim::address(&self.cx, name)]).build());
        }
    }

    /// rust-libp2p leaves it to the application to close dead connections and to fill the routing table.
    fn maintain(&mut self, event: &StackEvent) {
        match event {
            StackEvent::Ping(ping) if ping.result.is_err() => {
                self.swarm.close_connection(ping.connection);
            }
            StackEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
                let Some(kad) = self.swarm.behaviour_mut().kad.as_mut() else { return };
                for address in &info.listen_addrs {
                    kad.add_address(peer_id, address.clone());
                }
            }
            _ => {}
        }
    }
}
