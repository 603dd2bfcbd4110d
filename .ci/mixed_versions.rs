//! One end of a conversation between the release and the tree. The step `mixed-versions` builds it against both.
//!
//! It listens at `$LISTEN` and prints its address. Given that of the other end, it dials. Both ends check what they get.
//! With `--cfg traced`, it sends a trace context wherever it can.
#![allow(unexpected_cfgs)]

use std::{assert_matches, env, error::Error, time::Duration};

use septa_core::{ProtocolId, connection::ReadError};
use septa_driver::{
    Node,
    channel::{ChannelOptions, CompressionLevel, Received},
    cluster::{CacheOptions, Cluster, ClusterOptions, Key},
    node::{Event, IncomingStreams},
    requests::{RequestError, RequestOptions, Requests},
};

const LONG: Duration = Duration::from_secs(60);
const DROP: ProtocolId = ProtocolId::from_static("/test/drop/1");
const LENS: [usize; 6] = [0, 1, 128, 20_000, 300_000, 5];

fn main() -> Result<(), Box<dyn Error>> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(converse())
}

async fn converse() -> Result<(), Box<dyn Error>> {
    let seed = env::args().nth(1).map(|addr| addr.parse()).transpose()?;
    let builder = Node::builder(septa_driver::adapter::new_identity()?);
    #[cfg(traced)]
    let builder = {
        use septa_core::trace::{Propagator, TraceContext};
        tracing::subscriber::set_global_default(tracing_subscriber::registry())?;
        let context = |_: &_| Some(TraceContext { trace_id: [1; 16], parent_id: [2; 8], flags: 1 });
        builder.propagate_traces(Propagator::new(context, |_, _| panic!("the other end sends no context")))
    };
    let node = septa_tokio::build_node(builder)?;
    let compressed = ChannelOptions { compression: Some(CompressionLevel::new(1)?), ..ChannelOptions::default() };
    let channels = [
        node.channel("plain")?,
        node.channel_with("compressed", compressed)?,
        node.shared_channel(ProtocolId::new("/test/shared/1")?, ChannelOptions::default())?,
        node.one_way_channel(ProtocolId::new("/test/one-way/1")?, ChannelOptions::default())?,
    ];
    let requests = [
        node.requests("length", RequestOptions::default())?,
        node.exchanges(ProtocolId::new("/test/length/1")?, RequestOptions::default())?,
    ];
    requests.iter().for_each(|requests| drop(tokio::spawn(answer(requests.clone()))));
    tokio::spawn(drop_streams(node.accept(DROP)?));
    let mut events = node.events();
    let addr = node.bind(env::var("LISTEN")?.as_str()).await?;
    let options = ClusterOptions::new("shop", Key::from_bytes([7; 32])).seeds(seed.clone());
    let cluster = Cluster::join(&node, options).await?;
    println!("{addr}");
    let peer = loop {
        if let Event::Opened { peer, .. } = events.next().await.ok_or("the node has ended")? {
            break peer;
        }
    };

    let is_dialer = seed.is_some();
    for channel in &channels {
        for is_sending in [is_dialer, !is_dialer] {
            for (number, len) in (0..).zip(LENS) {
                if is_sending {
                    channel.send(peer, vec![number; len]).await?;
                } else {
                    let is_next = matches!(channel.recv().await, Some(Received::Message { body, .. }) if body == vec![number; len]);
                    assert!(is_next, "message {number} of {}", channel.protocol());
                }
            }
        }
    }

    for requests in &requests {
        for len in LENS {
            assert_eq!(requests.request(peer, vec![0; len], LONG).await?, len.to_string());
        }
        let refused = requests.request(peer, b"refuse", LONG).await;
        assert_matches!(refused, Err(RequestError::Refused { .. }));
    }

    for len in [1, 100_000] {
        let mut stream = node.open_stream(&peer, &[DROP]).await?;
        stream.negotiated().await?;
        // The reset can come before the last write.
        let _ = stream.send(&vec![0; len]).await;
        assert_eq!(stream.read_chunk().await, Err(ReadError::Reset(0)));
    }

    let (state, cache) = (cluster.state(), cluster.cache("prices", CacheOptions::default())?);
    let (own, other) = (node.peer_id().to_string(), peer.to_string());
    cache.put(&own, &vec![7_u64, 8]).await?;
    state.set(&own, &7_u64)?;
    until(|| format!("{:?}", state.get::<u64>(&other)).contains("Some(7)")).await;
    assert_eq!(cache.get(&other).await?, Some(vec![7_u64, 8]));
    if is_dialer {
        until(|| format!("{:?}", state.get::<String>("listener")).contains("done")).await;
        cluster.leave().await?;
    } else {
        state.set("listener", "done")?;
        until(|| cluster.members().len() == 1).await;
        assert_eq!((cluster.stats().members.lost, cache.get(&other).await?), (0, Some(vec![7_u64, 8])));
    }
    if let Err(error) = node.shutdown_gracefully(LONG).await {
        // The release sends no receipt on a one-way channel, so the messages are in doubt if it has left first.
        let mut losses = error.undelivered.iter();
        assert!(
            losses.all(|loss| loss.is_in_doubt && loss.protocol.as_ref() == Some(channels[3].protocol())),
            "{error}"
        );
    }
    Ok(())
}

async fn answer(requests: Requests) {
    while let Some(request) = requests.next().await {
        let len = request.body().len().to_string();
        let _ = if request.body() == "refuse" { request.refuse("no") } else { request.respond(len.as_bytes()) };
    }
}

async fn drop_streams(mut incoming: IncomingStreams) {
    while let Some(mut inbound) = incoming.next().await {
        let _ = inbound.stream.read_chunk().await;
    }
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
