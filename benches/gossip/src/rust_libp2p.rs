//! rust-libp2p on tokio, with no other protocol than gossipsub and without peer scoring.

use std::time::Duration;

use futures::StreamExt as _;
use libp2p::{
    Multiaddr, SwarmBuilder,
    gossipsub::{Behaviour, ConfigBuilder, Event, IdentTopic, MessageAuthenticity},
    identity::Keypair,
    noise,
    swarm::{SwarmEvent, behaviour::toggle::Toggle, dial_opts::DialOpts},
    tcp, yamux,
};
use septa_race_scenarios::Failure;
use tokio::sync::{mpsc, oneshot};

use crate::implementation::{Census, Implementation, LOOPBACK, TIMEOUT, topic};

type Swarm = libp2p::Swarm<Toggle<Behaviour>>;
type Command = Box<dyn FnOnce(&mut Swarm) + Send>;

/// The handle of a swarm that runs in a task.
pub(crate) struct RustLibp2p(mpsc::Sender<Command>);

impl RustLibp2p {
    async fn with<T: Send + 'static>(&self, work: impl FnOnce(&mut Swarm) -> T + Send + 'static) -> Result<T, Failure> {
        let (reply, answer) = oneshot::channel();
        self.0.send(Box::new(|swarm| drop(reply.send(work(swarm))))).await.map_err(|_| "the swarm has stopped")?;
        Ok(answer.await?)
    }
}

fn gossip(key: Keypair, topics: usize) -> Result<Behaviour, Failure> {
    // By default the first heartbeat, which fills the mesh, comes after 5 s.
    let config = ConfigBuilder::default().heartbeat_initial_delay(Duration::ZERO).build()?;
    let mut gossip = Behaviour::new(MessageAuthenticity::Signed(key), config)?;
    for number in 0..topics {
        gossip.subscribe(&IdentTopic::new(topic(number)))?;
    }
    Ok(gossip)
}

impl Implementation for RustLibp2p {
    const NAME: &str = "rust-libp2p";

    async fn start(topics: usize, on_message: impl Fn() + Send + 'static) -> Result<(Self, String), Failure> {
        let key = Keypair::generate_ed25519();
        let gossip = (topics > 0).then(|| gossip(key.clone(), topics)).transpose()?;
        let mut swarm = SwarmBuilder::with_existing_identity(key)
            .with_tokio()
            .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, yamux::Config::default)?
            .with_behaviour(|_| Toggle::from(gossip))?
            .with_swarm_config(|swarm| swarm.with_idle_connection_timeout(TIMEOUT))
            .build();
        swarm.listen_on(LOOPBACK.parse()?)?;
        let address = match swarm.select_next_some().await {
            SwarmEvent::NewListenAddr { address, .. } => format!("{address}/p2p/{}", swarm.local_peer_id()),
            other => return Err(format!("cannot listen: {other:?}").into()),
        };
        let (commands, mut inbox) = mpsc::channel::<Command>(1);
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    Some(command) = inbox.recv() => command(&mut swarm),
                    event = swarm.select_next_some() => match event {
                        SwarmEvent::Behaviour(Event::Message { .. }) => on_message(),
                        SwarmEvent::OutgoingConnectionError { error, .. } => break eprintln!("error: {error}"),
                        _ => {}
                    },
                }
            }
        });
        Ok((Self(commands), address))
    }

    async fn dial(&self, address: &str) -> Result<(), Failure> {
        let dial = DialOpts::unknown_peer_id().address(address.parse::<Multiaddr>()?);
        // From the listening port, a dial can collide with an earlier connection to a reused port.
        Ok(self.with(|swarm| swarm.dial(dial.allocate_new_port().build())).await??)
    }

    async fn publish(&self, data: &[u8]) -> Result<(), Failure> {
        let (topic, data) = (IdentTopic::new(topic(0)), data.to_vec());
        let outcome = self.with(|swarm| Some(swarm.behaviour_mut().as_mut()?.publish(topic, data))).await?;
        outcome.ok_or("the node runs no gossip")??;
        Ok(())
    }

    async fn census(&self) -> Result<Census, Failure> {
        self.with(|swarm| {
            let gossip = swarm.behaviour().as_ref();
            Census {
                peers: swarm.connected_peers().count(),
                subscriptions: gossip.map_or(0, |gossip| gossip.all_peers().map(|(_, topics)| topics.len()).sum()),
                mesh: gossip.map_or(0, |gossip| gossip.mesh_peers(&IdentTopic::new(topic(0)).hash()).count()),
            }
        })
        .await
    }
}
