//! rust-libp2p's request-response with its `cbor` and `json` codecs, whose messages have no length prefix.

use std::{assert_matches, collections::VecDeque, fmt::Debug, pin::pin, slice, str::FromStr};

use bytes::Bytes;
use futures::StreamExt as _;
use libp2p::{StreamProtocol, Swarm, SwarmBuilder, noise, swarm::SwarmEvent, tcp, yamux};
use libp2p_request_response::{Behaviour, Codec, Config, Event, Message, ProtocolSupport, cbor, json};
use septa_core::{Format, Instant, Multiaddr, PeerId, ProtocolId};
use septa_driver::{
    Node,
    machine::{Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation},
    requests::{RequestError, RequestOptions},
};
use serde::{Deserialize, Serialize};
use tokio::{sync::oneshot, time::timeout};

use crate::peer::ANSWER;

const NAME: &str = "/septa-interop/requests/1.0.0";
/// The limit of a message at Septa's end. It is more than the initial window of a stream.
const MAX_LEN: usize = 300_000;

/// A JSON string of `len` bytes.
fn text(len: usize) -> Bytes {
    format!(r#""{}""#, "x".repeat(len - 2)).into()
}

/// Returns a swarm with the codec `C` that has begun to dial `node`.
async fn dial<C: Codec<Protocol = StreamProtocol> + Default + Clone + Send + 'static>(
    node: &Node,
) -> Swarm<Behaviour<C>> {
    let protocols = [(StreamProtocol::new(NAME), ProtocolSupport::Full)];
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|_| Behaviour::<C>::new(protocols, Config::default().with_request_timeout(ANSWER)))
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(ANSWER))
        .build();
    let addr = node.bind("/ip4/127.0.0.1/tcp/0").await.unwrap();
    swarm.dial(addr.to_string().parse::<libp2p::Multiaddr>().unwrap()).unwrap();
    swarm
}

/// Starts a peer that asks `node` once, and reports the length of the response.
///
/// It answers a number with a JSON string of that length, and omits the response to 0.
async fn rust_peer(node: &Node) -> (PeerId, oneshot::Receiver<usize>) {
    let mut swarm: Swarm<json::Behaviour<usize, String>> = dial(node).await;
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
    septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap()
}

#[tokio::test]
async fn exchanges_ask_and_answer() {
    let (node, mut options) = (node(), RequestOptions::default());
    options.config.max_message_len = MAX_LEN;
    let requests = node.unprefixed_exchanges(ProtocolId::from_static(NAME), options).unwrap();
    let (request, (peer, response)) = tokio::join!(timeout(ANSWER, requests.next()), rust_peer(&node));
    let request = request.unwrap().unwrap();
    assert_eq!(&request.body()[..], b"9");
    request.respond(text(MAX_LEN)).unwrap();
    assert_eq!(response.await, Ok(MAX_LEN));

    let ask = async |len: usize| requests.request(peer, len.to_string().as_bytes(), ANSWER).await;
    assert!(ask(MAX_LEN).await.unwrap() == text(MAX_LEN));
    assert_matches!(ask(0).await, Err(RequestError::Lost { .. }));
    assert_matches!(ask(MAX_LEN + 1).await, Err(RequestError::Violation { .. }));
}

/// A request, and with more padding its response. Each end uses its own types for the peer and the address.
#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
struct Contact<P, A> {
    peer: P,
    address: Option<A>,
    status: Result<(), i64>,
    padding: String,
}

type RustContact = Contact<libp2p::PeerId, libp2p::Multiaddr>;
type SeptaContact = Contact<PeerId, Multiaddr>;

impl<P, A: FromStr<Err: Debug>> Contact<P, A> {
    fn new(peer: P) -> Self {
        let address = "/ip4/127.0.0.1/tcp/4001".parse().unwrap();
        Self { peer, address: Some(address), status: Err(-1), padding: String::new() }
    }

    /// The response is longer than a request can be.
    fn into_response(self) -> Self {
        Self { status: Ok(()), padding: "x".repeat(1024 * 1024), ..self }
    }
}

/// Each end sends its own contact, and checks that of the other.
async fn exchange_contacts<C>(format: Format)
where
    C: Codec<Protocol = StreamProtocol, Request = RustContact, Response = RustContact>
        + Default
        + Clone
        + Send
        + 'static,
{
    let node = node();
    let requests = node.typed_requests::<SeptaContact, SeptaContact>(NAME, format).unwrap().with_timeout(ANSWER);
    requests.serve(|peer, request| async move {
        assert_eq!(request, SeptaContact::new(peer));
        request.into_response()
    });

    let mut swarm = dial::<C>(&node).await;
    let rust_id = *swarm.local_peer_id();
    // The swarm dials only once it is polled.
    let requests = requests.with_wait_for_ready(true);
    let mut call = pin!(requests.request(rust_id.to_string().parse().unwrap(), &SeptaContact::new(node.peer_id())));
    let mut septa_response = None;
    let mut rust_response = None;
    while septa_response.is_none() || rust_response.is_none() {
        let event = tokio::select! {
            response = &mut call, if septa_response.is_none() => {
                septa_response = Some(response.unwrap());
                continue;
            }
            event = swarm.select_next_some() => event,
        };
        match event {
            SwarmEvent::ConnectionEstablished { peer_id, .. } => {
                swarm.behaviour_mut().send_request(&peer_id, RustContact::new(rust_id));
            }
            SwarmEvent::Behaviour(Event::Message { peer, message, .. }) => match message {
                Message::Request { request, channel, .. } => {
                    assert_eq!(request, RustContact::new(peer));
                    swarm.behaviour_mut().send_response(channel, request.into_response()).unwrap();
                }
                Message::Response { response, .. } => rust_response = Some(response),
            },
            SwarmEvent::Behaviour(Event::OutboundFailure { error, .. }) => panic!("{error}"),
            _ => {}
        }
    }
    assert!(septa_response == Some(SeptaContact::new(node.peer_id()).into_response()));
    assert!(rust_response == Some(RustContact::new(rust_id).into_response()));
}

#[tokio::test]
async fn typed_requests_work_with_the_cbor_codec() {
    exchange_contacts::<cbor::codec::Codec<RustContact, RustContact>>(Format::Cbor).await;
}

#[tokio::test]
async fn typed_requests_work_with_the_json_codec() {
    exchange_contacts::<json::codec::Codec<RustContact, RustContact>>(Format::Json).await;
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
