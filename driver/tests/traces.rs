//! Spans, as OpenTelemetry exports them. A program of its own, because it sets the global subscriber.

use std::{assert_matches, cell::RefCell, sync::Once, time::Duration};

use futures_util::future::join;
use opentelemetry::trace::{SpanId, Status, TracerProvider};
use opentelemetry_sdk::{
    error::OTelSdkResult,
    trace::{SdkTracerProvider, Span, SpanData, SpanProcessor},
};
use septa_core::{Identity, Multiaddr, trace::Propagator};
use septa_driver::{
    Node,
    cluster::{self, CacheOptions, Cluster, ClusterOptions},
    content::{Content, ContentId},
    dht::{self, Dht},
    requests::RequestOptions,
};
use septa_sim::Simulation;
use tracing::{Instrument, info_span};
use tracing_subscriber::layer::SubscriberExt;

const LONG: Duration = Duration::from_secs(30);
const SECRET: &str = "swordfish";

thread_local! {
    /// A simulation runs on the thread of its test.
    static ENDED: RefCell<Vec<SpanData>> = const { RefCell::new(Vec::new()) };
}

#[derive(Debug)]
struct Recorder;

impl SpanProcessor for Recorder {
    fn on_start(&self, _: &mut Span, _: &opentelemetry::Context) {}

    fn on_end(&self, span: SpanData) {
        ENDED.with_borrow_mut(|ended| ended.push(span));
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

/// Starts two nodes, each of which propagates traces or not.
fn start(propagates: [bool; 2]) -> (Simulation, [Node; 2]) {
    static SUBSCRIBER: Once = Once::new();
    SUBSCRIBER.call_once(|| {
        let tracer = SdkTracerProvider::builder().with_span_processor(Recorder).build().tracer("test");
        let subscriber = tracing_subscriber::registry().with(tracing_opentelemetry::layer().with_tracer(tracer));
        tracing::subscriber::set_global_default(subscriber).unwrap();
    });
    let simulation = Simulation::new(1);
    let mut number = 0;
    let nodes = propagates.map(|propagates| {
        number += 1;
        let builder = Node::builder(Identity::from_ed25519_seed([number; 32]));
        let builder = if propagates { builder.propagate_traces(Propagator::opentelemetry()) } else { builder };
        let node = builder.build(simulation.host("node")).unwrap();
        let addr = Multiaddr::from_socket_addr((simulation.ip(number.into()), 4001).into());
        simulation.block_on(node.bind(&addr)).unwrap().unwrap();
        node
    });
    ENDED.take();
    (simulation, nodes)
}

/// Runs `work` in a span called `job`, and returns the spans that have ended since the last call.
fn job(simulation: &Simulation, work: impl Future<Output = ()>) -> Vec<SpanData> {
    simulation.block_on(work.instrument(info_span!("job"))).unwrap();
    let spans = ENDED.take();
    assert!(!format!("{spans:?}").contains(SECRET));
    spans
}

/// The names of a span and its ancestors, with their outcomes.
fn lineage(spans: &[SpanData], name: &str) -> String {
    let (mut span, mut line) = (spans.iter().rfind(|span| span.name == name), Vec::new());
    while let Some(current) = span {
        let outcome = current.attributes.iter().find(|attribute| attribute.key.as_str() == "outcome");
        line.push(outcome.map_or(current.name.to_string(), |outcome| format!("{}:{}", current.name, outcome.value)));
        let is_parent = |parent: &&SpanData| {
            (parent.span_context.trace_id(), parent.span_context.span_id())
                == (current.span_context.trace_id(), current.parent_span_id)
        };
        span = spans.iter().find(is_parent);
        assert_eq!(span.is_none(), current.parent_span_id == SpanId::INVALID, "{} lacks its parent", current.name);
    }
    line.join(" < ")
}

fn connect(simulation: &Simulation, [alice, bob]: &[Node; 2]) -> Vec<SpanData> {
    job(simulation, async { drop(alice.connect_to(&bob.listen_addrs()[0]).await.unwrap()) })
}

#[test]
fn a_dial_holds_its_handshake_and_tells_why_it_failed() {
    let (simulation, nodes) = start([false; 2]);
    let mut spans = connect(&simulation, &nodes);
    spans.retain(|span| !format!("{:?}", span.attributes).contains("inbound"));
    assert_eq!(lineage(&spans, "handshake"), "handshake:ok < dial:ok < job");
    let spans = job(&simulation, async { drop(nodes[0].dial_addr(&"/ip4/10.0.0.2/tcp/1".parse().unwrap()).await) });
    assert_eq!(lineage(&spans, "dial"), "dial:connection_refused < job");
    assert_matches!(spans.iter().find(|span| span.name == "dial").unwrap().status, Status::Error { .. });
    // Those of identify.
    assert_eq!(
        lineage(&job(&simulation, simulation.sleep(LONG)).into_iter().chain(spans).collect::<Vec<_>>(), "stream"),
        "stream"
    );
}

#[test]
fn a_request_continues_its_trace_only_if_both_ends_propagate() {
    for propagates in [[true, true], [true, false], [false, true]] {
        let (simulation, nodes) = start(propagates);
        let [near, far] = nodes.each_ref().map(|node| node.requests("sum", RequestOptions::default()).unwrap());
        connect(&simulation, &nodes);
        for _ in 0..2 {
            let answer = async {
                let request = far.next().await.unwrap();
                request.span().in_scope(|| drop(info_span!("work")));
                request.respond(SECRET).unwrap();
            };
            let ask = async { assert_eq!(near.request(nodes[1].peer_id(), SECRET, LONG).await.unwrap(), SECRET) };
            let spans = job(&simulation, async { join(ask, answer).await.0 });
            let caller = if propagates == [true; 2] { " < request:ok < job" } else { "" };
            assert_eq!(lineage(&spans, "work"), format!("work < serve_request:ok{caller}"));
            assert_eq!(lineage(&spans, "request"), "request:ok < job");
        }
    }
}

#[test]
fn a_traced_request_to_a_peer_without_the_protocol_fails_at_once() {
    let (simulation, nodes) = start([true; 2]);
    let near = nodes[0].requests("sum", RequestOptions::default()).unwrap();
    connect(&simulation, &nodes);
    let spans = job(&simulation, async { drop(near.request(nodes[1].peer_id(), "", LONG).await) });
    assert_eq!(lineage(&spans, "request"), "request:unsupported < job");
}

#[test]
fn a_cache_call_continues_its_trace_at_the_other_owner() {
    let (simulation, nodes) = start([true; 2]);
    let options = || ClusterOptions::new("shop", cluster::Key::from_bytes([7; 32])).seeds(nodes[0].listen_addrs());
    let members = nodes.each_ref().map(|node| simulation.block_on(Cluster::join(node, options())).unwrap().unwrap());
    let cache = members[1].cache("prices", CacheOptions::default()).unwrap();
    let spans = job(&simulation, async { cache.put(SECRET, SECRET).await.unwrap() });
    assert_eq!(lineage(&spans, "serve_cache_call"), "serve_cache_call:ok < cache_call:ok < job");
}

#[test]
fn a_lookup_and_a_fetch_are_children_of_their_caller() {
    let (simulation, nodes) = start([false; 2]);
    let config = dht::Config { mode: dht::Mode::Server, ..dht::Config::new("test").unwrap() };
    let dhts = nodes.each_ref().map(|node| Dht::with_config(node, config.clone()).unwrap());
    let [near, far] = nodes.each_ref().map(|node| simulation.block_on(Content::builder(node).open()).unwrap().unwrap());
    connect(&simulation, &nodes);
    let spans = job(&simulation, async {
        dhts[0].closest(dht::Key::sha256(SECRET.as_bytes())).await.unwrap();
        near.fetch(far.add_bytes(SECRET).await.unwrap()).bytes().await.unwrap();
    });
    assert_eq!([lineage(&spans, "lookup"), lineage(&spans, "fetch")], ["lookup:ok < job", "fetch:ok < job"]);
    assert!(!format!("{spans:?}").contains(&ContentId::of(SECRET.as_bytes()).to_string()));
}
