//! Calls with rust-libp2p's request-response and its `cbor` codec. The server answers in the swarm's task.

use std::{collections::HashMap, sync::Arc};

use futures::StreamExt as _;
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm, SwarmBuilder, noise, swarm::SwarmEvent, tcp, yamux};
use libp2p_request_response::{Config, Event, Message, ProtocolSupport, cbor::Behaviour};
use septa_race_scenarios::{Calls, Failure, Job, Server, local_ip};
use tokio::sync::{mpsc, oneshot};

type Jobs = Swarm<Behaviour<Job, Job>>;
type Call = (Job, oneshot::Sender<Job>);

pub(crate) struct RequestResponse(mpsc::UnboundedSender<Call>);

impl Calls for RequestResponse {
    async fn listen(server: Arc<Server>) -> Result<String, Failure> {
        let mut swarm = swarm()?;
        swarm.listen_on(format!("/ip4/{}/tcp/0", local_ip()).parse()?)?;
        loop {
            if let SwarmEvent::NewListenAddr { address, .. } = swarm.select_next_some().await {
                tokio::spawn(serve(swarm, server));
                return Ok(address.to_string());
            }
        }
    }

    async fn dial(address: &str) -> Result<Self, Failure> {
        let mut swarm = swarm()?;
        swarm.dial(address.parse::<Multiaddr>()?)?;
        let server = loop {
            match swarm.select_next_some().await {
                SwarmEvent::ConnectionEstablished { peer_id, .. } => break peer_id,
                SwarmEvent::OutgoingConnectionError { error, .. } => return Err(error.into()),
                _ => {}
            }
        };

        let (sender, calls) = mpsc::unbounded_channel();
        tokio::spawn(forward(swarm, server, calls));
        Ok(Self(sender))
    }

    async fn call(&self, job: Job) -> Result<Job, Failure> {
        let (sender, response) = oneshot::channel();
        self.0.send((job, sender))?;
        Ok(response.await?)
    }
}

fn swarm() -> Result<Jobs, Failure> {
    let protocols = [(StreamProtocol::new("/race/1"), ProtocolSupport::Full)];
    // Streams that are closing count too, so 64 callers can exceed the default of 100.
    let config = Config::default().with_max_concurrent_streams(256);
    let builder = SwarmBuilder::with_new_identity().with_tokio();
    let builder = builder.with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?;
    Ok(builder.with_behaviour(|_| Behaviour::new(protocols, config))?.build())
}

async fn serve(mut swarm: Jobs, server: Arc<Server>) {
    while let Some(event) = swarm.next().await {
        if let SwarmEvent::Behaviour(Event::Message { message: Message::Request { request, channel, .. }, .. }) = event
            && swarm.behaviour_mut().send_response(channel, server.mirror(request)).is_err()
        {
            server.failed("a response was not sent");
        }
    }
}

/// Passes calls to the swarm, and responses back. A failure ends it, and with it all calls.
async fn forward(mut swarm: Jobs, server: PeerId, mut calls: mpsc::UnboundedReceiver<Call>) {
    let mut pending = HashMap::new();
    loop {
        let event = tokio::select! {
            Some((job, caller)) = calls.recv() => {
                pending.insert(swarm.behaviour_mut().send_request(&server, job), caller);
                continue;
            }
            event = swarm.select_next_some() => event,
        };
        match event {
            SwarmEvent::Behaviour(Event::Message { message: Message::Response { request_id, response }, .. }) => {
                if let Some(caller) = pending.remove(&request_id) {
                    let _ = caller.send(response);
                }
            }
            SwarmEvent::Behaviour(Event::OutboundFailure { error, .. }) => return eprintln!("client: {error}"),
            _ => {}
        }
    }
}
