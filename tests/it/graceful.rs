//! A graceful shutdown waits for all declared work, and reports what its deadline cuts off.

use std::{future::pending, time::Duration};

use septa::{
    Format, Node, ProtocolId,
    sim::{Context, Test, Transport},
};

use crate::typed::with_server_in;

const SECOND: Duration = Duration::from_secs(1);
/// A long pause, which a shutdown must not take for the end of the work.
const LONG: Duration = Duration::from_secs(50);
const ENOUGH: Duration = Duration::from_secs(120);

/// Runs `test` with the node of a server, over TCP and over QUIC.
pub(crate) fn on_both_transports<F>(test: fn(Context, Node) -> F)
where
    F: Future<Output = septa::Result<()>> + Send + 'static,
{
    with_server_in(Test::new().listen_on(&[Transport::Tcp]), test);
    with_server_in(Test::new().listen_on(&[Transport::Quic]), test);
}

async fn fails<T, E>(call: impl Future<Output = Result<T, E>>) -> septa::Result<()> {
    assert!(call.await.is_err());
    Ok(())
}

fn names(protocols: &[ProtocolId]) -> Vec<&str> {
    protocols.iter().map(ProtocolId::as_str).collect()
}

#[test]
fn it_waits_for_a_handler_that_reads_while_it_works() {
    on_both_transports(|cx, server| async move {
        let clock = cx.clone();
        server.serve("/job/1", move |_peer, stream| {
            let clock = clock.clone();
            async move {
                let mut stream = stream.typed::<u8, ()>(Format::Cbor);
                assert!(clock.timeout(LONG, stream.recv()).await.is_err());
                Ok(stream.send(&7).await?)
            }
        })?;
        let mut stream = cx.node().open(server.peer_id(), "/job/1").await?.typed::<(), u8>(Format::Cbor);

        server.shutdown_gracefully(ENOUGH).await?;
        assert_eq!(stream.recv().await?, Some(7));
        Ok(())
    });
}

#[test]
fn it_waits_for_calls_of_other_tasks() {
    on_both_transports(|cx, server| async move {
        let clock = cx.clone();
        server.typed_requests("/job/1", Format::Json)?.serve(move |_peer, ()| {
            let clock = clock.clone();
            async move { clock.sleep(5 * SECOND).await }
        });
        let call = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?.request(server.peer_id(), &());
        let call = cx.spawn(async move { Ok(call.await?) });
        cx.sleep(SECOND).await;

        cx.node().shutdown_gracefully(ENOUGH).await?;
        call.await;
        Ok(())
    });
}

#[test]
fn it_waits_for_an_upload_that_pauses() {
    on_both_transports(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/upload/1"))?;
        let mut stream = cx.node().open(server.peer_id(), "/upload/1").await?;
        stream.send(b"a").await?;
        let clock = cx.clone();
        let _upload = cx.spawn(async move {
            clock.sleep(LONG).await;
            Ok(stream.finish()?)
        });
        cx.sleep(SECOND).await;

        cx.node().shutdown_gracefully(ENOUGH).await?;
        assert_eq!(incoming.next().await.unwrap().stream.read_all(10).await?, "a");
        Ok(())
    });
}

#[test]
fn a_stream_that_has_ended_is_no_work_although_it_is_held() {
    on_both_transports(|cx, server| async move {
        server.serve("/hello/1", |_peer, mut stream| async move { Ok(stream.send(b"hello").await?) })?;
        let mut stream = cx.node().open(server.peer_id(), "/hello/1").await?;
        stream.finish()?;
        stream.read_all(10).await?;

        cx.timeout(2 * SECOND, cx.node().shutdown_gracefully(ENOUGH)).await??;
        Ok(())
    });
}

#[test]
fn the_error_names_the_protocol_of_each_kind_of_work() {
    on_both_transports(|cx, server| async move {
        let client = cx.node();
        server.serve("/handler/1", |_peer, mut stream| async move {
            stream.reset(1);
            pending().await
        })?;
        server.typed_requests::<(), ()>("/request/1", Format::Json)?.serve(|_peer, ()| pending());
        client.typed_requests::<(), ()>("/call/1", Format::Json)?.serve(|_peer, ()| pending());
        let _incoming = client.accept(ProtocolId::from_static("/stream/1"))?;

        client.open(server.peer_id(), "/handler/1").await?;
        let _held = server.open(client.peer_id(), "/stream/1").await?;
        for (node, peer, protocol) in [(client, &server, "/request/1"), (&server, client, "/call/1")] {
            let call = node.typed_requests::<(), ()>(protocol, Format::Json)?.with_timeout(ENOUGH);
            let call = call.request(peer.peer_id(), &());
            let _call = cx.spawn(fails(call));
        }
        let absent = septa::Identity::from_ed25519_seed([9; 32]).peer_id();
        let opener = server.clone();
        let _open = cx.spawn(fails(async move { opener.open_with_wait_for_ready(absent, "/open/1", true).await }));
        cx.sleep(SECOND).await;

        let start = cx.now();
        let error = server.shutdown_gracefully(LONG).await.unwrap_err();
        assert_eq!(cx.now().saturating_duration_since(start).as_secs(), LONG.as_secs());
        assert_eq!(names(&error.protocols), ["/call/1", "/handler/1", "/open/1", "/request/1", "/stream/1"]);
        Ok(())
    });
}

#[test]
fn it_waits_for_the_slow_reader_of_a_channel() {
    on_both_transports(|cx, server| async move {
        let inbox = server.typed_channel::<u8>("news", Format::Json)?;
        let news = cx.node().typed_channel::<u8>("news", Format::Json)?;
        news.send(server.peer_id(), &1).await?;
        let clock = cx.clone();
        let _reader = cx.spawn(async move {
            clock.sleep(LONG).await;
            inbox.recv().await;
            clock.sleep(SECOND).await;
            Ok(())
        });

        Ok(cx.node().shutdown_gracefully(ENOUGH).await?)
    });
}

#[test]
fn a_handler_can_begin_it_and_still_respond() {
    on_both_transports(|cx, server| async move {
        let node = server.clone();
        server.typed_requests("/quit/1", Format::Json)?.serve(move |_peer, ()| {
            node.begin_shutdown(ENOUGH);
            async { 7 }
        });
        let quit = cx.node().typed_requests::<(), u8>("/quit/1", Format::Json)?;
        assert_eq!(quit.request(server.peer_id(), &()).await?, 7);

        cx.timeout(2 * SECOND, server.shutdown_gracefully(ENOUGH)).await??;
        Ok(())
    });
}

#[test]
fn a_handler_that_awaits_a_shutdown_is_not_waited_for() {
    async fn quit(cx: Context, node: Node) {
        node.shutdown_gracefully(ENOUGH).await.unwrap();
        cx.shared(|has_returned: &mut bool| *has_returned = true);
    }

    async fn call(cx: Context, server: Node, is_stream: bool) -> septa::Result<()> {
        let (clock, node) = (cx.clone(), server.clone());
        let handler = move || quit(clock.clone(), node.clone());
        if is_stream {
            server.serve("/quit/1", move |_peer, mut stream| {
                let quit = handler();
                async move {
                    stream.send(b"bye").await?;
                    quit.await;
                    Ok(())
                }
            })?;
            let mut stream = cx.node().open(server.peer_id(), "/quit/1").await?;
            assert_eq!(stream.read_chunk().await?.unwrap(), "bye");
        } else {
            server.typed_requests("/quit/1", Format::Json)?.serve(move |_peer, ()| handler());
            let requests = cx.node().typed_requests::<(), ()>("/quit/1", Format::Json)?;
            assert!(!requests.request(server.peer_id(), &()).await.unwrap_err().is_unhandled());
        }

        cx.sleep(3 * SECOND).await;
        assert!(cx.shared(|has_returned: &mut bool| *has_returned));
        Ok(())
    }
    on_both_transports(|cx, server| call(cx, server, true));
    on_both_transports(|cx, server| call(cx, server, false));
}

#[test]
fn it_waits_for_a_blocked_writer_that_also_reads() {
    on_both_transports(|cx, server| async move {
        const PARTS: usize = 6;
        server.serve("/download/1", |_peer, stream| async move {
            let (mut sender, mut receiver) = stream.typed::<septa::Bytes, ()>(Format::Cbor).split();
            let send = async {
                for _ in 0..PARTS {
                    sender.send(&vec![0; 500_000].into()).await?;
                }
                Ok(())
            };
            tokio::select! {
                biased;
                result = send => result,
                _ = receiver.recv() => Err("the caller has left".into()),
            }
        })?;
        let mut stream = cx.node().open(server.peer_id(), "/download/1").await?.typed::<(), septa::Bytes>(Format::Cbor);
        let shutdown = cx.spawn(async move { Ok(server.shutdown_gracefully(ENOUGH).await?) });

        for _ in 0..PARTS {
            cx.sleep(4 * SECOND).await;
            stream.recv().await?.unwrap();
        }
        shutdown.await;
        Ok(())
    });
}

#[test]
fn it_waits_for_a_response_that_has_outlived_its_connection_or_reports_it() {
    async fn end_before_read(cx: Context, server: Node, is_read: bool) -> septa::Result<()> {
        server.serve("/job/1", |_peer, mut stream| async move { Ok(stream.send(b"result").await?) })?;
        let mut stream = cx.node().open(server.peer_id(), "/job/1").await?;
        stream.finish()?;
        server.shutdown_gracefully(ENOUGH).await?;
        cx.sleep(LONG).await;

        let node = cx.node().clone();
        let mut shutdown = Box::pin(node.shutdown_gracefully(ENOUGH));
        assert!(cx.timeout(LONG, &mut shutdown).await.is_err());
        if is_read {
            assert_eq!(stream.read_all(10).await?, "result");
            cx.timeout(SECOND, shutdown).await??;
        } else {
            assert_eq!(names(&shutdown.await.unwrap_err().protocols), ["/job/1"]);
        }
        Ok(())
    }
    on_both_transports(|cx, server| end_before_read(cx, server, true));
    on_both_transports(|cx, server| end_before_read(cx, server, false));
}

#[test]
fn the_text_of_the_error_names_a_few_losses_and_counts_the_rest() {
    on_both_transports(|cx, server| async move {
        let mut streams = Vec::new();
        for number in 0..10 {
            let protocol = format!("/job/{number}");
            server.serve(protocol.as_str(), |_peer, stream| async move {
                let _held = stream;
                pending().await
            })?;
            streams.push(cx.node().open(server.peer_id(), protocol).await?);
        }

        let error = cx.node().shutdown_gracefully(SECOND).await.unwrap_err();
        assert_eq!(error.undelivered.len(), 10);
        assert!(error.to_string().contains("further losses: 6"), "{error}");
        Ok(())
    });
}

#[test]
fn data_that_a_deadline_leaves_unread_fails_a_shutdown_although_no_receipt_is_sent() {
    on_both_transports(|cx, server| async move {
        let upload = ProtocolId::from_static("/upload/1");
        let _never_accepted = server.accept(upload.clone())?;
        let _never_read = server.channel("jobs")?;
        let mut stream = cx.node().open(server.peer_id(), upload.as_str()).await?;
        stream.send(b"file").await?;
        stream.finish()?;
        drop(stream);
        let jobs = cx.node().channel("jobs")?;
        jobs.send(server.peer_id(), b"job").await?;
        cx.sleep(SECOND).await;

        let of_server = server.shutdown_gracefully(SECOND).await.unwrap_err();
        assert!(of_server.to_string().contains(upload.as_str()), "{of_server}");
        let of_client = cx.node().shutdown_gracefully(ENOUGH).await.unwrap_err();
        assert!(of_client.to_string().contains("jobs"), "{of_client}");
        Ok(())
    });
}
