//! What long sessions on streams need: cancellation, confirmation, two halves, and a server that restarts slowly.

use std::{collections::BTreeSet, future::pending, time::Duration};

use septa::{
    Bytes, Event, Format, Node, ProtocolId, Stream, TypedStream, UndeliveredCause,
    sim::{Context, Test, Transport},
};

use crate::{graceful::on_both_transports, typed::with_server_in};

const SECOND: Duration = Duration::from_secs(1);
/// More than a connection has at once.
const MANY_STREAMS: usize = 300;

/// Counts the handlers that are alive.
struct Alive(Context);

impl Alive {
    fn new(cx: &Context) -> Self {
        cx.shared(|count: &mut usize| *count += 1);
        Self(cx.clone())
    }

    fn count(cx: &Context) -> usize {
        cx.shared(|count: &mut usize| *count)
    }
}

impl Drop for Alive {
    fn drop(&mut self) {
        self.0.shared(|count: &mut usize| *count -= 1);
    }
}

async fn feed(alive: Alive, mut stream: Stream, awaits_cancellation: bool) -> septa::Result<()> {
    stream.send(b"7").await?;
    if awaits_cancellation {
        stream.cancelled().await
    } else {
        pending().await
    }
    drop(alive);
    Ok(())
}

/// Takes the first value of the feed, and leaves.
async fn subscribe(cx: &Context, server: &Node, is_finished: bool) -> septa::Result<()> {
    let mut stream = cx.timeout(SECOND, cx.node().open(server.peer_id(), "/feed/1")).await??;
    stream.send(b"key").await?;
    if is_finished {
        stream.finish()?;
    }
    stream.read_chunk().await?;
    Ok(())
}

/// Subscribes now. The future returns the reports since then.
fn reports(cx: &Context, node: &Node) -> impl Future<Output = Vec<(String, UndeliveredCause)>> + use<> {
    let (cx, mut events) = (cx.clone(), node.events());
    async move {
        let mut reports = Vec::new();
        while let Ok(Some(event)) = cx.timeout(SECOND, events.next()).await {
            if let Event::Undelivered(report) = event {
                reports.push((report.protocol.unwrap().to_string(), report.cause));
            }
        }
        reports
    }
}

#[test]
fn subscriptions_that_have_ended_free_their_places_although_their_handlers_run() {
    on_both_transports(|cx, server| async move {
        let counter = cx.clone();
        server.serve("/feed/1", move |_peer, stream| feed(Alive::new(&counter), stream, false))?;
        for is_finished in [true, false] {
            for _ in 0..MANY_STREAMS {
                subscribe(&cx, &server, is_finished).await?;
            }
        }
        assert_eq!(Alive::count(&cx), 2 * MANY_STREAMS);
        Ok(())
    });
}

#[test]
fn a_handler_learns_at_once_that_its_caller_is_gone_or_is_dropped_then() {
    async fn leave(cx: Context, server: Node, is_dropped: bool) -> septa::Result<()> {
        let counter = cx.clone();
        let handler = move |_peer, stream| feed(Alive::new(&counter), stream, !is_dropped);
        if is_dropped {
            server.serve_with_cancellation("/feed/1", handler)?
        } else {
            server.serve("/feed/1", handler)?
        }

        let mut staying = cx.node().open(server.peer_id(), "/feed/1").await?;
        staying.finish()?;
        subscribe(&cx, &server, true).await?;
        subscribe(&cx, &server, false).await?;
        cx.sleep(SECOND).await;
        assert_eq!(Alive::count(&cx), 1);

        cx.node().disconnect(server.peer_id())?;
        cx.sleep(3 * SECOND).await;
        assert_eq!(Alive::count(&cx), 0);
        Ok(())
    }
    on_both_transports(|cx, server| leave(cx, server, false));
    on_both_transports(|cx, server| leave(cx, server, true));
}

#[test]
fn a_broken_connection_reports_the_unconfirmed_output_of_a_dropped_handler_and_of_frequent_calls() {
    with_server_in(Test::new().listen_on(&[Transport::Tcp]), |cx, server| async move {
        let counter = cx.clone();
        server.serve_with_cancellation("/feed/1", move |_peer, stream| feed(Alive::new(&counter), stream, false))?;
        server.typed_requests::<(), ()>("/job/1", Format::Json)?.serve(|_peer, ()| async {});
        let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;
        for _ in 0..10 {
            jobs.request(server.peer_id(), &()).await?;
        }
        let mut stream = cx.node().open(server.peer_id(), "/feed/1").await?;
        stream.read_chunk().await?;

        let reports = reports(&cx, &server);
        cx.isolate("server").await;
        cx.sleep(60 * SECOND).await;
        let protocols = BTreeSet::from_iter(reports.await.into_iter().map(|(protocol, _)| protocol));
        assert_eq!(Vec::from_iter(protocols), ["/feed/1", "/job/1"]);
        Ok(())
    });
}

#[test]
fn a_server_can_finish_after_its_caller_has_left_with_the_whole_response() {
    on_both_transports(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/feed/1"))?;
        let clock = cx.clone();
        let served = cx.spawn(async move {
            let mut stream = incoming.next().await.unwrap().stream;
            stream.send(b"7").await?;
            clock.sleep(SECOND).await;
            Ok(stream.finish()?)
        });
        subscribe(&cx, &server, true).await?;
        served.await;
        Ok(())
    });
}

#[test]
fn a_caller_that_gives_up_a_long_response_causes_no_report() {
    on_both_transports(|cx, server| async move {
        let reports = reports(&cx, &server);
        let served = server.typed_requests::<(), Bytes>("/image/1", Format::Cbor)?;
        let images = cx.node().typed_requests::<(), Bytes>("/image/1", Format::Cbor)?;
        for millis in [0, 1, 5, 20, 100] {
            let mut call = Box::pin(images.request(server.peer_id(), &()));
            let ((), responder) = tokio::select! {
                biased;
                _ = &mut call => unreachable!("nobody has responded"),
                request = served.next() => request.unwrap(),
            };
            responder.respond(&vec![0; 800_000].into());
            cx.sleep(Duration::from_millis(millis)).await;
        }
        assert_eq!(reports.await, []);
        Ok(())
    });
}

#[test]
fn a_confirmation_waits_for_the_data_and_a_later_drop_is_still_reported() {
    on_both_transports(|cx, server| async move {
        let reports = reports(&cx, cx.node());
        let mut incoming = server.accept(ProtocolId::from_static("/upload/1"))?;
        let mut stream = cx.node().open(server.peer_id(), "/upload/1").await?;
        let mut inbound = incoming.next().await.unwrap().stream;
        stream.send(b"first").await?;
        cx.timeout(SECOND, stream.confirmed()).await??;
        assert_eq!(cx.timeout(Duration::ZERO, inbound.read_chunk()).await??.unwrap(), "first");

        stream.send(b"second").await?;
        stream.finish()?;
        cx.timeout(SECOND, stream.confirmed()).await??;
        drop(stream);
        drop(inbound);
        assert_eq!(reports.await, [("/upload/1".into(), UndeliveredCause::Unread)]);
        Ok(())
    });
}

#[test]
fn data_that_the_peer_never_takes_is_not_confirmed() {
    on_both_transports(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/upload/1"))?;
        let mut stream = cx.node().open(server.peer_id(), "/upload/1").await?;
        let mut inbound = incoming.next().await.unwrap().stream;
        while cx.timeout(SECOND, stream.send(&[0; 60_000])).await.is_ok() {}
        assert!(cx.timeout(60 * SECOND, stream.confirmed()).await.is_err());

        inbound.reset(5);
        assert!(cx.timeout(SECOND, stream.confirmed()).await?.is_err());
        Ok(())
    });
}

#[test]
fn both_ends_of_a_split_stream_send_much_at_once() {
    async fn exchange(stream: TypedStream<Bytes, Bytes>) -> septa::Result<()> {
        const PARTS: usize = 6;
        let (mut sender, mut receiver) = stream.split();
        let send = async {
            for _ in 0..PARTS {
                sender.send(&vec![0; 250_000].into()).await?;
            }
            Ok::<_, septa::Error>(sender.finish()?)
        };
        let receive = async {
            let mut count = 0;
            while receiver.recv().await?.is_some() {
                count += 1;
            }
            Ok::<_, septa::Error>(count)
        };
        assert_eq!(tokio::try_join!(send, receive)?, ((), PARTS));
        Ok(())
    }

    on_both_transports(|cx, server| async move {
        server.serve("/sync/1", |_peer, stream| exchange(stream.typed(Format::Cbor)))?;
        exchange(cx.node().open(server.peer_id(), "/sync/1").await?.typed(Format::Cbor)).await
    });
}

#[test]
fn a_cancelled_send_leaves_no_part_of_its_value() {
    on_both_transports(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/log/1"))?;
        let mut stream = cx.node().open(server.peer_id(), "/log/1").await?.typed::<Bytes, ()>(Format::Cbor);
        let mut sent = 0;
        while let Ok(result) = cx.timeout(SECOND, stream.send(&vec![0; 100_003].into())).await {
            result?;
            sent += 1;
        }
        stream.untyped_mut().finish()?;

        let mut inbound = incoming.next().await.unwrap().stream.typed::<(), Bytes>(Format::Cbor);
        for _ in 0..sent {
            inbound.recv().await?.unwrap();
        }
        assert_eq!(inbound.recv().await?, None);
        Ok(())
    });
}

#[test]
fn calls_wait_once_for_a_restarted_server_that_listens_before_it_serves() {
    async fn start(cx: &Context, transport: Transport) -> septa::Result<(Node, septa::Multiaddr)> {
        let node = Node::builder(septa::Identity::from_ed25519_seed([9; 32])).build(cx.node().runtime().clone())?;
        let address = node.bind(transport.at(([127, 0, 0, 1], 5000).into())).await?;
        Ok((node, address))
    }

    fn serve(node: &Node) -> septa::Result<()> {
        node.typed_requests::<(), ()>("/get/1", Format::Json)?.serve(|_peer, ()| async {});
        Ok(node.serve("/stream/1", |_peer, _stream| async { Ok(()) })?)
    }

    async fn restart(cx: Context, transport: Transport) -> septa::Result<()> {
        let (server, address) = start(&cx, transport).await?;
        serve(&server)?;
        let peer = cx.node().keep(&address)?;
        let get = cx.node().typed_requests::<(), ()>("/get/1", Format::Json)?;
        let call = async || {
            let (response, stream) = tokio::join!(get.request(peer, &()), cx.node().open(peer, "/stream/1"));
            (response.is_ok(), stream.is_ok())
        };
        assert_eq!(call().await, (true, true));

        server.shutdown_gracefully(SECOND).await?;
        let (server, _) = start(&cx, transport).await?;
        let serve_late = async {
            cx.sleep(8 * SECOND).await;
            serve(&server)
        };
        assert_eq!(tokio::join!(call(), serve_late).0, (true, true));

        server.shutdown_gracefully(SECOND).await?;
        let _without_protocols = start(&cx, transport).await?;
        assert_eq!(call().await, (false, false));
        assert_eq!(cx.timeout(SECOND, call()).await?, (false, false));
        Ok(())
    }

    for transport in [Transport::Tcp, Transport::Quic] {
        Test::new().faults([]).client("client", move |cx| restart(cx, transport)).check(0..1);
    }
}

#[test]
fn a_handler_that_only_writes_ends_soon_after_its_caller_has_left() {
    on_both_transports(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/price/1"))?;
        let mut near = cx.node().open(server.peer_id(), "/price/1").await?;
        near.finish()?;
        let mut far = incoming.next().await.unwrap().stream;
        far.send(b"7").await?;
        near.read_chunk().await?;
        drop(near);

        far.cancelled().await;
        far.send(b"8").await?;
        assert!(far.confirmed().await.is_err());
        cx.sleep(10 * SECOND).await;
        assert!(far.send(b"9").await.is_err());
        Ok(())
    });
}

#[test]
fn a_sender_that_is_dropped_unfinished_ends_the_wait_of_both_ends() {
    on_both_transports(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/sum/1"))?;
        let stream = cx.node().open(server.peer_id(), "/sum/1").await?;
        let (mut sender, mut receiver) = stream.typed::<u8, u8>(Format::Cbor).split();
        let mut far = incoming.next().await.unwrap().stream.typed::<u8, u8>(Format::Cbor);
        let sum = cx.spawn(async move {
            assert_eq!(receiver.recv().await, Err(septa::TypedStreamError::Unfinished));
            Ok(())
        });

        sender.send(&1).await?;
        assert_eq!(far.recv().await?, Some(1));
        drop(sender);
        sum.await;
        assert!(far.recv().await.is_err());
        Ok(())
    });
}
