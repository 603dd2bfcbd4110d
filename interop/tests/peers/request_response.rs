//! rust-libp2p's request-response with its `json` codec, whose messages have no length prefix.

use std::{collections::VecDeque, slice};

use bytes::Bytes;
use futures::StreamExt as _;
use libp2p::{StreamProtocol, Swarm, SwarmBuilder, noise, swarm::SwarmEvent, tcp, yamux};
use libp2p_request_response::{Config, Event, Message, ProtocolSupport, json};
use septa_core::{Instant, PeerId, ProtocolId};
use septa_driver::{
    Node,
    machine::{Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation},
    requests::{RequestError, RequestOptions},
};
use tokio::{sync::oneshot, time::timeout};

use crate::peer::ANSWER;

const NAME: &str = "/septa-interop/json/1.0.0";
/// The limit of a message at Septa's end. It is more than the initial window of a stream.
const MAX_LEN: usize = 300_000;

/// A JSON string of `len` bytes.
fn text(len: usize) -> Bytes {
    format!(r#""{}""#, "x".repeat(len - 2)).into()
}

/// Starts a peer that asks `node` once, and reports the length of the response.
///
/// It answers a number with a JSON string of that length, and omits the response to 0.
async fn rust_peer(node: &Node) -> (PeerId, oneshot::Receiver<usize>) {
    let protocols = [(StreamProtocol::new(NAME), ProtocolSupport::Full)];
    let mut swarm: Swarm<json::Behaviour<usize, String>> = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|_| json::Behaviour::new(protocols, Config::default().with_request_timeout(ANSWER)))
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(ANSWER))
        .build();
    let addr = node.listen(&"/ip4/127.0.0.1/tcp/0".parse().unwrap()).await.unwrap();
    swarm.dial(addr.to_string().parse::<libp2p::Multiaddr>().unwrap()).unwrap();
    let (id, (sender, response)) = (swarm.local_peer_id().to_string().parse().unwrap(), oneshot::channel());
    let mut sender = Some(sender);
    tokio::spawn(async move {
        loop {
            match swarm.select_next_some().await {
                SwarmEvent::ConnectionEstablished { peer_id, .. } => {
                    _ = swarm.behaviour_mut().send_request(&peer_id, 9)
                }
                SwarmEvent::Behaviour(Event::Message { message, .. }) => match message {
                    Message::Request { request: 0, .. } => {}
                    Message::Request { request, channel, .. } => {
                        swarm.behaviour_mut().send_response(channel, "x".repeat(request - 2)).unwrap();
                    }
                    Message::Response { response, .. } => sender.take().unwrap().send(response.len() + 2).unwrap(),
                },
                SwarmEvent::Behaviour(Event::OutboundFailure { error, .. }) => panic!("{error}"),
                _ => {}
            }
        }
    });
    (id, response)
}

fn node() -> Node {
    septa_tokio::build_node(Node::builder(septa_tokio::new_identity().unwrap())).unwrap()
}

#[tokio::test]
async fn exchanges_ask_and_answer() {
    let (node, mut options) = (node(), RequestOptions::default());
    options.config.max_message_len = MAX_LEN;
    let requests = node.unprefixed_exchanges(ProtocolId::from_static(NAME), options).unwrap();
    let (peer, response) = rust_peer(&node).await;
    let request = timeout(ANSWER, requests.next()).await.unwrap().unwrap();
    assert_eq!(&request.body()[..], b"9");
    request.respond(text(MAX_LEN)).unwrap();
    assert_eq!(response.await, Ok(MAX_LEN));

    let ask = async |len: usize| requests.request(peer, len.to_string().as_bytes(), ANSWER).await;
    assert!(ask(MAX_LEN).await.unwrap() == text(MAX_LEN));
    assert!(matches!(ask(0).await, Err(RequestError::Lost { .. })));
    assert!(matches!(ask(MAX_LEN + 1).await, Err(RequestError::Violation { .. })));
}

struct Machine {
    protocol: ProtocolId,
    unasked: VecDeque<Question>,
    responses: VecDeque<Result<Bytes, Failure>>,
}

impl Protocol for Machine {
    type Event = Result<Bytes, Failure>;

    fn protocols(&self) -> &[ProtocolId] {
        slice::from_ref(&self.protocol)
    }

    fn limits(&self) -> Limits {
        Limits { max_answer_len: MAX_LEN, ..Limits::default() }
    }

    fn poll_event(&mut self) -> Option<Self::Event> {
        self.responses.pop_front()
    }
}

impl Exchange for Machine {
    fn has_length_prefix(&self) -> bool {
        false
    }

    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        self.unasked.pop_front()
    }

    fn handle_answer(&mut self, _: Instant, _: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        self.responses.push_back(response);
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        (request == "9").then(|| Reply::Now(text(MAX_LEN))).ok_or(Violation)
    }
}

#[tokio::test]
async fn a_machine_asks_and_answers() {
    let (node, (unasked, responses)) = (node(), Default::default());
    let running = node.run(Machine { protocol: ProtocolId::from_static(NAME), unasked, responses }).unwrap();
    let (to, response) = rust_peer(&node).await;
    assert_eq!(response.await, Ok(MAX_LEN));
    for (len, expected) in
        [(MAX_LEN, Ok(text(MAX_LEN))), (0, Err(Failure::Closed)), (MAX_LEN + 1, Err(Failure::Violation))]
    {
        let request = Question { id: 0, to, body: len.to_string().into(), timeout: ANSWER };
        running.with(|machine, _| machine.unasked.push_back(request));
        assert!(running.next().await == Some(expected), "{len}");
    }
}
