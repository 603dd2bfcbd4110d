//! A shutdown fails for each earlier loss that the application has not seen, and a node without handles ends by itself.

use std::{collections::BTreeSet, time::Duration};

use septa::{
    Event, Node, PeerId, ProtocolId, Result, Stream, UndeliveredCause,
    sim::{Context, LinkOptions, Test, Transport},
};

const SECOND: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(30);
const UPLOAD: ProtocolId = ProtocolId::from_static("/upload/1");

/// Makes a test of each case, which gets the context of a client and the node of its server.
macro_rules! cases {
    ($($case:ident)*) => {
        mod tcp {
            $(#[test] fn $case() { super::with_server(&[super::Transport::Tcp], super::$case) })*
        }
        mod quic {
            $(#[test] fn $case() { super::with_server(&[super::Transport::Quic], super::$case) })*
        }
    };
}

cases! {
    lost_messages_fail_the_shutdown_unless_the_application_knows
    a_subscription_that_is_unread_or_late_excuses_no_loss
    a_flush_excuses_only_the_losses_before_it
    an_abandoned_upload_fails_the_shutdown_and_a_reset_one_does_not
    a_broken_upload_fails_the_shutdown_unless_the_application_knows
    the_error_of_one_upload_does_not_excuse_another
    a_response_that_arrives_with_the_close_is_no_loss
    a_lost_response_does_not_fail_a_later_shutdown
    a_busy_reader_of_a_dropped_channel_is_no_loss
    a_shutdown_waits_for_a_ping
    a_node_ends_with_its_last_object
    a_dropped_channel_keeps_its_node_until_it_has_delivered
    a_server_outlives_its_handle
}

fn with_server<F>(transports: &'static [Transport], case: fn(Context, Node) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    Test::new()
        .faults([])
        .timeout(1000 * SECOND)
        .setup(|sim| sim.set_link(LinkOptions { latency: Duration::from_millis(10), ..LinkOptions::default() }))
        .listen_on(transports)
        .host("server", |cx| async move {
            cx.shared(|server: &mut Option<Node>| *server = Some(cx.node().clone()));
            Ok(())
        })
        .client("client", move |cx| async move {
            cx.sleep(SECOND).await;
            let server = cx.shared(Option::<Node>::take).unwrap();
            case(cx, server).await
        })
        .check(0..2);
}

/// Starts a node that does not listen, and connects it to the server.
async fn client(cx: &Context) -> Result<Node> {
    let node = septa::start_node(Node::builder(septa::new_identity()?)).await?;
    node.connect(node.keep(cx.address("server"))?).await?;
    Ok(node)
}

/// Sends two messages that the server's application never takes.
async fn lose_messages(cx: &Context, jobs: &septa::Channel, server: &Node) -> Result<()> {
    let inbox = server.channel("jobs")?;
    jobs.send(server.peer_id(), "one").await?;
    jobs.send(server.peer_id(), "two").await?;
    cx.sleep(5 * SECOND).await;
    inbox.close();
    cx.sleep(2 * SECOND).await;
    Ok(())
}

/// Opens a stream and writes a part of an upload, which reaches the server's node.
async fn upload(cx: &Context, node: &Node, server: &Node) -> Result<Stream> {
    let mut stream = node.open(server.peer_id(), UPLOAD).await?;
    stream.send(b"the first part").await?;
    cx.sleep(SECOND).await;
    Ok(stream)
}

/// Serves uploads, and responds to none.
fn serve_uploads(server: &Node) -> Result<()> {
    Ok(server.serve(UPLOAD, |_, mut stream| async move { Ok(stream.read_all(100).await.map(drop)?) })?)
}

async fn lost_messages_fail_the_shutdown_unless_the_application_knows(cx: Context, server: Node) -> Result<()> {
    for way in ["none", "flush", "event", "all returned", "one returned"] {
        let node = client(&cx).await?;
        let mut events = node.events();
        let jobs = node.channel("jobs")?;
        lose_messages(&cx, &jobs, &server).await?;

        match way {
            "flush" => drop(jobs.flush(server.peer_id()).await.unwrap_err()),
            "event" => while events.try_next().is_some() {},
            "all returned" => while jobs.take_returned().is_some() {},
            "one returned" => drop(jobs.take_returned().unwrap()),
            _ => {}
        }
        let protocols = node.shutdown_gracefully(DEADLINE).await.err().map(|error| error.protocols);
        let is_unseen = matches!(way, "none" | "one returned");
        assert_eq!(protocols, is_unseen.then(|| vec![jobs.protocol().clone()]), "{way}");
    }
    Ok(())
}

async fn a_subscription_that_is_unread_or_late_excuses_no_loss(cx: Context, server: Node) -> Result<()> {
    let node = client(&cx).await?;
    let jobs = node.channel("jobs")?;
    let _unread = node.events();
    lose_messages(&cx, &jobs, &server).await?;
    let mut late = node.events();
    lose_messages(&cx, &jobs, &server).await?;

    let reports = std::iter::from_fn(|| late.try_next()).filter(Event::is_loss).count();
    assert_eq!(reports, 1);
    node.shutdown_gracefully(DEADLINE).await.unwrap_err();
    Ok(())
}

async fn a_flush_excuses_only_the_losses_before_it(cx: Context, server: Node) -> Result<()> {
    let node = client(&cx).await?;
    let jobs = node.channel("jobs")?;
    lose_messages(&cx, &jobs, &server).await?;
    jobs.flush(server.peer_id()).await.unwrap_err();
    lose_messages(&cx, &jobs, &server).await?;
    drop(jobs);

    let error = node.shutdown_gracefully(DEADLINE).await.unwrap_err();
    assert_eq!(Vec::from_iter(error.undelivered.iter().map(|report| report.messages)), [2]);
    Ok(())
}

async fn an_abandoned_upload_fails_the_shutdown_and_a_reset_one_does_not(cx: Context, server: Node) -> Result<()> {
    serve_uploads(&server)?;
    for is_reset in [false, true] {
        let node = client(&cx).await?;
        let mut stream = upload(&cx, &node, &server).await?;
        if is_reset {
            stream.reset(0);
        }
        drop(stream);
        cx.sleep(SECOND).await;

        let cause = node.shutdown_gracefully(DEADLINE).await.err().map(|error| error.undelivered[0].cause);
        assert_eq!(cause, (!is_reset).then_some(UndeliveredCause::Unfinished));
    }
    Ok(())
}

async fn a_broken_upload_fails_the_shutdown_unless_the_application_knows(cx: Context, server: Node) -> Result<()> {
    serve_uploads(&server)?;
    for way in ["held", "dropped", "write", "finish", "waiting read", "event"] {
        let node = client(&cx).await?;
        let mut events = node.events();
        let mut stream = upload(&cx, &node, &server).await?;
        server.disconnect(node.peer_id())?;
        if way != "waiting read" {
            cx.sleep(20 * SECOND).await;
        }

        match way {
            "write" => drop(stream.send(b"more").await.unwrap_err()),
            "finish" => drop(stream.finish().unwrap_err()),
            "waiting read" => drop(stream.read_all(100).await.unwrap_err()),
            "event" => while events.try_next().is_some() {},
            _ => {}
        }
        let _held = (way == "held").then_some(stream);
        let result = node.shutdown_gracefully(DEADLINE).await;
        assert_eq!(result.is_err(), matches!(way, "held" | "dropped"), "{way}: {result:?}");
    }
    Ok(())
}

async fn the_error_of_one_upload_does_not_excuse_another(cx: Context, server: Node) -> Result<()> {
    serve_uploads(&server)?;
    let node = client(&cx).await?;
    let mut seen = upload(&cx, &node, &server).await?;
    let unseen = upload(&cx, &node, &server).await?;
    server.disconnect(node.peer_id())?;
    cx.sleep(20 * SECOND).await;

    seen.send(b"more").await.unwrap_err();
    seen.finish().unwrap_err();
    drop((seen, unseen));
    assert_eq!(node.shutdown_gracefully(DEADLINE).await.unwrap_err().protocols, [UPLOAD]);
    Ok(())
}

async fn a_response_that_arrives_with_the_close_is_no_loss(cx: Context, server: Node) -> Result<()> {
    let mut incoming = server.accept(UPLOAD)?;
    let node = client(&cx).await?;
    let mut stream = upload(&cx, &node, &server).await?;
    let mut far = incoming.next().await.unwrap().stream;
    far.read_chunk().await?;
    far.send(b"thanks").await?;
    far.finish()?;
    server.disconnect(node.peer_id())?;
    cx.sleep(20 * SECOND).await;

    assert_eq!(stream.read_all(100).await?, "thanks");
    drop(stream);
    Ok(node.shutdown_gracefully(DEADLINE).await?)
}

async fn a_lost_response_does_not_fail_a_later_shutdown(cx: Context, server: Node) -> Result<()> {
    let mut incoming = server.accept(UPLOAD)?;
    let mut unread = server.events();
    let node = client(&cx).await?;
    let _stream = upload(&cx, &node, &server).await?;
    let mut far = incoming.next().await.unwrap().stream;
    far.read_chunk().await?;

    cx.isolate("client").await;
    far.send(b"thanks").await?;
    far.finish()?;
    drop(far);
    cx.sleep(200 * SECOND).await;

    server.shutdown_gracefully(DEADLINE).await?;
    assert!(std::iter::from_fn(|| unread.try_next()).any(|event| event.is_loss()));
    Ok(())
}

async fn a_busy_reader_of_a_dropped_channel_is_no_loss(cx: Context, server: Node) -> Result<()> {
    let inbox = server.channel("jobs")?;
    let node = client(&cx).await?;
    node.channel("jobs")?.send(server.peer_id(), "one").await?;
    cx.sleep(60 * SECOND).await;

    assert!(inbox.recv().await.is_some());
    Ok(node.shutdown_gracefully(DEADLINE).await?)
}

async fn a_shutdown_waits_for_a_ping(cx: Context, server: Node) -> Result<()> {
    for deadline in [DEADLINE, Duration::from_millis(1)] {
        let node = client(&cx).await?;
        let connection = node.connection(&server.peer_id()).unwrap();
        let (ping, shutdown) = tokio::join!(connection.ping(), node.shutdown_gracefully(deadline));
        assert_eq!([ping.is_ok(), shutdown.is_ok()], [deadline == DEADLINE; 2]);
    }
    Ok(())
}

async fn a_node_ends_with_its_last_object(cx: Context, server: Node) -> Result<()> {
    let mut incoming = server.accept(UPLOAD)?;
    for kind in ["clone", "stream", "direct stream", "connection", "channel", "requests", "events", "accept"] {
        let node = client(&cx).await?;
        let object: Box<dyn Send> = match kind {
            "clone" => Box::new(node.clone()),
            "stream" => Box::new((node.open(server.peer_id(), UPLOAD).await?, incoming.next().await)),
            "direct stream" => Box::new(node.open_stream(&server.peer_id(), &[UPLOAD]).await?),
            "connection" => Box::new(node.connection(&server.peer_id()).unwrap()),
            "channel" => Box::new(node.channel("jobs")?),
            "requests" => Box::new(node.typed_requests::<u32, u32>("/double/1", septa::Format::Cbor)?),
            "events" => Box::new(node.events()),
            _ => Box::new(node.accept(UPLOAD)?),
        };
        // These start machines of the node's own, which are no handles.
        node.open(server.peer_id(), "/unknown/1").await.unwrap_err();
        node.reachability().await;
        let peer = node.peer_id();
        drop(node);

        cx.sleep(20 * SECOND).await;
        assert_eq!(server.connected_peers(), [peer], "{kind}");
        drop(object);
        cx.sleep(20 * SECOND).await;
        assert_eq!(server.connected_peers(), [], "{kind}");
    }
    Ok(())
}

async fn a_dropped_channel_keeps_its_node_until_it_has_delivered(cx: Context, server: Node) -> Result<()> {
    let inbox = server.channel("jobs")?;
    cx.isolate("client").await;
    let node = septa::start_node(Node::builder(septa::new_identity()?)).await?;
    node.channel("jobs")?.send(node.keep(cx.address("server"))?, "one").await?;
    drop(node);
    cx.sleep(5 * SECOND).await;
    cx.reconnect("client").await;

    assert!(cx.timeout(100 * SECOND, inbox.recv()).await?.is_some());
    cx.sleep(20 * SECOND).await;
    assert_eq!(server.connected_peers(), []);
    Ok(())
}

async fn a_server_outlives_its_handle(cx: Context, server: Node) -> Result<()> {
    let serving = client(&cx).await?;
    serve_uploads(&serving)?;
    let listening = client(&cx).await?;
    listening.bind("tcp://0.0.0.0:0").await?;
    let peers = BTreeSet::from([serving.peer_id(), listening.peer_id()]);
    drop((serving, listening));

    cx.sleep(20 * SECOND).await;
    assert_eq!(BTreeSet::from_iter(server.connected_peers()), peers);
    Ok(())
}

#[test]
fn a_burst_of_losses_names_4096_peers_and_counts_the_rest() {
    const CHANNELS: usize = 2;
    const PEERS_EACH: usize = 3000;

    let test = Test::new().faults([]).timeout(1000 * SECOND).client("sender", |cx| async move {
        let mut events = cx.node().events();
        let mut channels = Vec::new();
        let mut key = cx.node().peer_id().as_bytes().to_vec();
        for number in 0..CHANNELS * PEERS_EACH {
            if number % PEERS_EACH == 0 {
                channels.push(cx.node().channel(&format!("orders{number}"))?);
            }
            key[10..18].copy_from_slice(&(number as u64).to_be_bytes());
            channels[number / PEERS_EACH].try_send(PeerId::from_bytes(&key)?, "restart")?;
        }
        cx.sleep(700 * SECOND).await;

        let mut named = BTreeSet::new();
        let mut counted = 0;
        for event in std::iter::from_fn(|| events.try_next()).filter(Event::is_loss) {
            let Event::Undelivered(report) = event else { continue };
            match report.peer {
                Some(peer) => _ = named.insert(peer),
                None => counted += report.messages as usize,
            }
        }
        assert!(named.len() >= 4096 && counted > 0, "{} named, {counted} counted", named.len());
        assert_eq!(named.len() + counted, CHANNELS * PEERS_EACH);
        Ok(cx.node().shutdown_gracefully(DEADLINE).await?)
    });
    test.check(0..1);
}
