//! Handlers during a shutdown, and calls under load.

use std::{future::pending, iter::from_fn, net::SocketAddr, time::Duration};

use septa::{
    Event, Format, Node, ProtocolId, RequestOptions, Stream, UndeliveredCause,
    sim::{Context, LinkOptions, Test, Transport},
    types::UdpBind,
};

use crate::typed::{with_server, with_server_in};

const SECOND: Duration = Duration::from_secs(1);

/// Makes a handle serve, so that the requests of peers wait until a test takes them.
async fn serving<Q, R>(requests: septa::TypedRequests<Q, R>) -> septa::TypedRequests<Q, R> {
    tokio::select! {
        biased;
        _ = requests.untyped().next() => panic!("no peer has sent a request"),
        () = async {} => {}
    }
    requests
}

#[test]
fn a_handler_outlives_its_caller_and_is_reported_if_a_shutdown_cuts_it_off() {
    with_server(|cx, server| async move {
        server.typed_requests::<(), ()>("/wait/1", Format::Json)?.serve(|_peer, ()| pending());
        let wait = cx.node().typed_requests::<(), ()>("/wait/1", Format::Json)?;
        assert!(!wait.request(server.peer_id(), &()).await.unwrap_err().is_unhandled());

        let error = server.shutdown_gracefully(5 * SECOND).await.unwrap_err();
        assert_eq!(error.undelivered[0].cause, UndeliveredCause::Unanswered);
        Ok(())
    });
}

#[test]
fn a_handler_that_misses_the_deadline_causes_no_report_for_other_clients() {
    fn test(transports: &'static [Transport], done_at: Duration) -> Test {
        let call = |cx: Context, done_at: Duration| async move {
            let jobs = cx.node().typed_requests::<Duration, ()>("/job/1", Format::Json)?;
            let _ = jobs.request(cx.node().keep(cx.address("server"))?, &done_at).await;
            Ok(())
        };
        Test::new()
            .faults([])
            .setup(|sim| sim.set_link(LinkOptions { latency: Duration::from_millis(5), ..LinkOptions::default() }))
            .listen_on(transports)
            .host("slow", move |cx| call(cx, 100 * SECOND))
            .host("quick", move |cx| call(cx, done_at))
            .client("server", |cx| async move {
                let clock = cx.clone();
                let start = cx.now();
                cx.node().typed_requests("/job/1", Format::Json)?.serve(move |_peer, done_at: Duration| {
                    let work = done_at.saturating_sub(clock.now().saturating_duration_since(start));
                    let clock = clock.clone();
                    async move { clock.sleep(work).await }
                });
                cx.sleep(SECOND).await;

                let error = cx.node().shutdown_gracefully(2 * SECOND).await.unwrap_err();
                let reports = Vec::from_iter(error.undelivered.iter().map(|report| (report.peer, report.cause)));
                assert_eq!(reports, [(Some(cx.peer_id("slow")), UndeliveredCause::Unanswered)]);
                Ok(())
            })
    }

    for transports in [&[Transport::Tcp], &[Transport::Quic]] {
        for millis in [0, 1500, 2500, 2950] {
            test(transports, Duration::from_millis(millis)).check(0..1);
        }
    }
}

#[test]
fn a_long_poll_learns_of_the_shutdown_and_answers() {
    with_server(|cx, server| async move {
        let node = server.clone();
        server.typed_requests("/poll/1", Format::Json)?.serve(move |_peer, (): ()| {
            let node = node.clone();
            async move { node.shutting_down().await }
        });
        let poll = cx.node().typed_requests::<(), ()>("/poll/1", Format::Json)?.request(server.peer_id(), &());
        let poll = cx.spawn(async { Ok(poll.await?) });
        cx.sleep(3 * SECOND).await;

        cx.timeout(3 * SECOND, server.shutdown_gracefully(60 * SECOND)).await??;
        poll.await;
        Ok(())
    });
}

#[test]
fn a_shutdown_waits_for_an_upload_that_flows() {
    with_server(|cx, server| async move {
        server.serve("/upload/1", |_peer, mut stream| async move {
            let upload = stream.read_all(100).await?;
            Ok(stream.send(&upload).await?)
        })?;

        let mut stream = cx.node().open(server.peer_id(), "/upload/1").await?;
        let shutdown = cx.spawn(async move { Ok(server.shutdown_gracefully(60 * SECOND).await?) });

        for _ in 0..8 {
            stream.send(b"x").await?;
            cx.sleep(SECOND).await;
        }
        stream.finish()?;
        assert_eq!(stream.read_all(100).await?.len(), 8);
        cx.timeout(3 * SECOND, shutdown).await?;
        Ok(())
    });
}

#[test]
fn an_upload_that_pauses_is_awaited_or_reported() {
    async fn check(cx: Context, server: Node, deadline: Duration) -> septa::Result<()> {
        const PAUSE: Duration = Duration::from_secs(20);
        let mut incoming = server.accept(ProtocolId::from_static("/upload/1"))?;
        cx.spawn(async move {
            let mut stream = incoming.next().await.unwrap().stream;
            // It hides errors, so that only the node can report the cut.
            if let Ok(upload) = stream.read_all(100).await {
                let _ = stream.send(&upload).await.and_then(|()| stream.finish());
            }
            Ok(())
        });
        let mut stream = cx.node().open(server.peer_id(), "/upload/1").await?;
        stream.send(b"first").await?;
        cx.sleep(SECOND).await;

        let upload = async {
            cx.sleep(PAUSE).await;
            stream.send(b"second").await.and_then(|()| stream.finish()).is_ok() && stream.read_all(100).await.is_ok()
        };
        let (is_stored, shutdown) = tokio::join!(upload, server.shutdown_gracefully(deadline));
        assert_eq!([is_stored, shutdown.is_ok()], [PAUSE < deadline; 2]);
        Ok(())
    }

    for transports in [&[Transport::Tcp], &[Transport::Quic]] {
        with_server_in(Test::new().listen_on(transports), |cx, server| check(cx, server, 60 * SECOND));
        with_server_in(Test::new().listen_on(transports), |cx, server| check(cx, server, 10 * SECOND));
    }
}

#[test]
fn a_shutdown_waits_for_a_download_whose_handler_also_reads() {
    with_server(|cx, server| async move {
        let clock = cx.clone();
        server.serve("/download/1", move |_peer, mut stream| {
            let clock = clock.clone();
            async move {
                for _ in 0..8 {
                    stream.send(b"x").await?;
                    // The client can ask for an early end.
                    if clock.timeout(3 * SECOND / 2, stream.read_chunk()).await.is_ok() {
                        break;
                    }
                }
                Ok(())
            }
        })?;
        let mut stream = cx.node().open(server.peer_id(), "/download/1").await?;
        cx.sleep(4 * SECOND).await;

        let (download, shutdown) = tokio::join!(stream.read_all(8), server.shutdown_gracefully(60 * SECOND));
        assert_eq!(download?.len(), 8);
        Ok(shutdown?)
    });
}

#[test]
fn a_stream_that_its_handler_has_passed_on_is_awaited_or_reported() {
    async fn check(cx: Context, server: Node, delay: Duration, ends: bool) -> septa::Result<()> {
        let clock = cx.clone();
        server.serve("/job/1", move |_peer, mut stream| {
            let task = clock.clone();
            clock.spawn(async move {
                task.sleep(delay).await;
                let _ = stream.send(b"done").await.and_then(|()| stream.finish());
                Ok(())
            });
            async { Ok(()) }
        })?;
        let mut stream = cx.node().open(server.peer_id(), "/job/1").await?;
        stream.finish()?;
        cx.sleep(SECOND).await;

        let (response, shutdown) = tokio::join!(stream.read_all(4), server.shutdown_gracefully(10 * SECOND));
        assert_eq!([response.is_ok(), shutdown.is_ok()], [ends; 2]);
        Ok(())
    }
    with_server(|cx, server| check(cx, server, 5 * SECOND, true));
    with_server(|cx, server| check(cx, server, 20 * SECOND, false));
}

#[test]
fn a_protocol_whose_handle_was_dropped_before_the_shutdown_is_not_called_unsupported() {
    with_server(|cx, server| async move {
        server.serve("/busy/1", |_peer, stream| async move {
            let _stream = stream;
            pending().await
        })?;
        let _busy = cx.node().open(server.peer_id(), "/busy/1").await?;
        drop(serving(server.typed_requests::<(), ()>("/job/1", Format::Json)?).await);
        let peer = server.peer_id();
        let shutdown = cx.spawn(async move {
            assert!(server.shutdown_gracefully(30 * SECOND).await.is_err());
            Ok(())
        });
        cx.sleep(SECOND).await;

        let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;
        assert!(jobs.request(peer, &()).await.unwrap_err().is_retriable());
        shutdown.await;
        Ok(())
    });
}

#[test]
fn requests_that_wait_for_room_do_not_run_into_the_read_timeout() {
    with_server(|cx, server| async move {
        let protocol = ProtocolId::from_static("/job/1");
        let little_room = RequestOptions { max_received_bytes: 1, ..RequestOptions::default() };
        let incoming = serving(server.unprefixed_exchanges(protocol, little_room)?.typed::<u8, u8>(Format::Json)).await;
        let jobs = cx.node().typed_requests::<u8, u8>("/job/1", Format::Json)?.with_timeout(100 * SECOND);

        let mut calls = Vec::new();
        for number in 0..3 {
            let call = jobs.request(server.peer_id(), &number);
            calls.push(cx.spawn(async { Ok(call.await.map(drop)?) }));
        }
        for _ in 0..3 {
            cx.sleep(25 * SECOND).await;
            let (number, responder) = incoming.next().await.unwrap();
            responder.respond(&number);
        }
        for call in calls {
            call.await;
        }
        Ok(())
    });
}

#[test]
fn calls_beyond_the_room_of_a_server_with_lower_limits_wait() {
    with_server(|cx, server| async move {
        let mut as_released = RequestOptions::default();
        as_released.config.max_answering = 64;
        let incoming = server.unprefixed_exchanges(ProtocolId::from_static("/job/1"), as_released)?;
        let clock = cx.clone();
        incoming.typed::<(), ()>(Format::Json).serve(move |_peer, ()| {
            let clock = clock.clone();
            async move { clock.sleep(SECOND).await }
        });

        let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;
        let mut calls = Vec::new();
        for _ in 0..200 {
            let call = jobs.request(server.peer_id(), &());
            calls.push(cx.spawn(async { Ok(call.await?) }));
        }
        for call in calls {
            call.await;
        }
        Ok(())
    });
}

#[test]
fn queued_calls_are_not_sent_in_the_moment_before_their_deadline() {
    with_server(|cx, server| async move {
        let _never_taken = serving(server.typed_requests::<(), ()>("/job/1", Format::Json)?).await;
        let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;

        let mut calls = Vec::new();
        for _ in 0..500 {
            let call = jobs.request(server.peer_id(), &());
            let task = cx.clone();
            calls.push(cx.spawn(async move {
                let began = task.now();
                let error = call.await.unwrap_err();
                assert!(task.now().saturating_duration_since(began) >= 10 * SECOND);
                task.shared(|in_doubt: &mut usize| *in_doubt += usize::from(!error.is_unhandled()));
                Ok(())
            }));
            cx.sleep(Duration::from_micros(500)).await;
        }
        for call in calls {
            call.await;
        }
        assert_eq!(cx.shared(|in_doubt: &mut usize| *in_doubt), 224);
        Ok(())
    });
}

#[test]
fn an_open_and_a_channel_that_wait_long_at_the_stream_limit_are_reported_once_and_go_on() {
    with_server(|cx, server| async move {
        server.serve("/tunnel/1", |_peer, mut stream| async move { Ok(stream.read_all(0).await.map(drop)?) })?;
        let mut held = Vec::new();
        while let Ok(stream) = cx.timeout(SECOND, cx.node().open(server.peer_id(), "/tunnel/1")).await {
            held.push(stream?);
        }

        let mut events = cx.node().events();
        let near = cx.node().channel("news")?;
        let far = server.channel("news")?;
        near.send(server.peer_id(), "hello").await?;

        let release = async {
            cx.sleep(45 * SECOND).await;
            held.clear();
        };
        let open = cx.node().open(server.peer_id(), "/tunnel/1");
        let flush = async {
            assert!(cx.timeout(40 * SECOND, near.flush(server.peer_id())).await.is_err());
        };
        let (opened, (), _, ()) = tokio::join!(open, flush, far.recv(), release);
        opened?;

        let texts = from_fn(|| events.try_next()).map(|event| event.to_string());
        let reports = Vec::from_iter(texts.filter(|text| text.contains("max_streams")));
        assert_eq!(reports.len(), 2, "{reports:?}");
        Ok(())
    });
}

#[test]
fn a_successor_listens_on_quic_once_the_old_process_has_ended() {
    async fn check(cx: Context, overlap: Duration, takes_port: bool) -> septa::Result<()> {
        let listeners = cx.node().listen_addrs().len();
        let socket = SocketAddr::from(([0, 0, 0, 0], 5000));
        let old_process = cx.runtime().bind_udp(UdpBind::unicast(socket)).await?;

        let mut events = cx.node().events();
        cx.node().bind(socket).await?;
        cx.sleep(overlap).await;
        drop(old_process);
        cx.sleep(2 * SECOND).await;

        assert_eq!(from_fn(|| events.try_next()).any(|event| matches!(event, Event::Recovered { .. })), takes_port);
        assert_eq!(cx.node().listen_addrs().len(), listeners + 1 + usize::from(takes_port));
        Ok(())
    }
    let base = || Test::new().listen_on(&[Transport::Tcp, Transport::Quic]).timeout(1000 * SECOND);
    with_server_in(base(), |cx, _| check(cx, 590 * SECOND, true));
    with_server_in(base(), |cx, _| check(cx, 610 * SECOND, false));
}

#[test]
fn a_flush_names_a_denial_and_a_wrong_key() {
    with_server(|cx, server| async move {
        server.ban(cx.node().peer_id(), None)?;
        let old_peer = septa::Identity::from_ed25519_seed([77; 32]).peer_id();
        let socket = cx.address("server").socket_addr().unwrap();
        cx.node().keep(format!("{socket}/p2p/{old_peer}"))?;

        let news = cx.node().channel("news")?;
        for (peer, cause) in [(server.peer_id(), UndeliveredCause::Denied), (old_peer, UndeliveredCause::WrongPeer)] {
            news.send(peer, "hello").await?;
            let report = cx.timeout(10 * SECOND, news.flush(peer)).await?.unwrap_err();
            assert_eq!((report.cause, report.is_queued), (cause, true));
        }
        Ok(())
    });
}

/// Answers one upload in a task of its own, after 10 s of work.
fn accept_job(cx: &Context, server: &Node) -> septa::Result<()> {
    let mut incoming = server.accept(ProtocolId::from_static("/job/1"))?;
    let clock = cx.clone();
    cx.spawn(async move {
        let mut stream = incoming.next().await.unwrap().stream;
        if let Ok(upload) = stream.read_all(100).await {
            clock.sleep(10 * SECOND).await;
            let _ = stream.send(&upload).await.and_then(|()| stream.finish());
        }
        Ok(())
    });
    Ok(())
}

#[test]
fn a_shutdown_waits_for_the_task_of_an_accepted_stream() {
    with_server(|cx, server| async move {
        accept_job(&cx, &server)?;
        let mut stream = cx.node().open(server.peer_id(), "/job/1").await?;
        let shutdown = cx.spawn(async move { Ok(server.shutdown_gracefully(60 * SECOND).await?) });

        for _ in 0..8 {
            stream.send(b"x").await?;
            cx.sleep(SECOND).await;
        }
        stream.finish()?;
        assert_eq!(stream.read_all(100).await?.len(), 8);
        cx.timeout(3 * SECOND, shutdown).await?;
        Ok(())
    });
}

#[test]
fn an_accepted_stream_that_misses_the_deadline_is_reported() {
    with_server(|cx, server| async move {
        accept_job(&cx, &server)?;
        let mut stream = cx.node().open(server.peer_id(), "/job/1").await?;
        stream.finish()?;
        cx.sleep(SECOND).await;

        let error = server.shutdown_gracefully(5 * SECOND).await.unwrap_err();
        assert_eq!(error.undelivered[0].peer, Some(cx.node().peer_id()));
        assert_eq!(error.undelivered[0].cause, UndeliveredCause::StillOpen);
        Ok(())
    });
}

#[test]
fn a_stream_that_its_task_has_not_read_yet_is_awaited_or_reported() {
    async fn check(cx: Context, server: Node, delay: Duration, is_awaited: bool) -> septa::Result<()> {
        let mut incoming = server.accept(ProtocolId::from_static("/job/1"))?;
        let mut near = cx.node().open(server.peer_id(), "/job/1").await?;
        near.finish()?;

        let mut far = incoming.next().await.unwrap().stream;
        let clock = cx.clone();
        cx.spawn(async move {
            clock.sleep(delay).await;
            let _ = far.read_all(0).await;
            clock.sleep(10 * SECOND).await;
            let _ = far.finish();
            Ok(())
        });

        assert_eq!(server.shutdown_gracefully(60 * SECOND).await.is_ok(), is_awaited);
        assert_eq!(near.read_all(0).await.is_ok(), is_awaited);
        Ok(())
    }
    with_server(|cx, server| check(cx, server, 40 * SECOND, true));
    with_server(|cx, server| check(cx, server, 70 * SECOND, false));
}

/// Returns the client's and the server's end of an upload that this task has read to its end.
async fn read_upload(cx: &Context, server: &Node) -> septa::Result<(Stream, Stream)> {
    let mut incoming = server.accept(ProtocolId::from_static("/once/1"))?;
    let mut near = cx.node().open(server.peer_id(), "/once/1").await?;
    near.send(b"job").await?;
    near.finish()?;

    let mut far = incoming.next().await.unwrap().stream;
    far.read_all(3).await?;
    Ok((near, far))
}

#[test]
fn work_in_the_task_of_a_shutdown_ends_or_is_reported() {
    async fn check(cx: Context, server: Node, work: Duration, deadline: Duration, ends: bool) -> septa::Result<()> {
        let (mut near, mut far) = read_upload(&cx, &server).await?;
        let job = async {
            cx.sleep(work).await;
            far.send(b"done").await.and_then(|()| far.finish())
        };

        let mut events = server.events();
        let (job, shutdown, response) = tokio::join!(job, server.shutdown_gracefully(deadline), near.read_all(4));
        let is_reported = from_fn(|| events.try_next()).any(|event| matches!(event, Event::Undelivered(_)));
        assert_eq!([job.is_ok(), shutdown.is_ok(), !is_reported, response.is_ok()], [ends; 4]);
        Ok(())
    }
    with_server(|cx, server| check(cx, server, 10 * SECOND, 5 * SECOND, false));
    with_server_in(Test::new().listen_on(&[Transport::Quic]), |cx, server| {
        check(cx, server, 10 * SECOND, 5 * SECOND, false)
    });
    with_server(|cx, server| check(cx, server, 33 * SECOND, Duration::MAX, true));
}

#[test]
fn a_shutdown_awaits_or_reports_work_whose_caller_reads_later() {
    async fn check(cx: Context, server: Node, deadline: Duration, ends: bool) -> septa::Result<()> {
        let mut incoming = server.accept(ProtocolId::from_static("/once/1"))?;
        let mut near = cx.node().open(server.peer_id(), "/once/1").await?;
        near.send(b"job").await?;
        near.finish()?;
        let mut far = incoming.next().await.unwrap().stream;
        far.read_all(3).await?;

        let job = async {
            cx.sleep(40 * SECOND).await;
            let _ = far.send(b"done").await.and_then(|()| far.finish());
            near.read_all(4).await
        };
        let (response, shutdown) = tokio::join!(job, server.shutdown_gracefully(deadline));
        assert_eq!([response.is_ok(), shutdown.is_ok()], [ends; 2]);
        Ok(())
    }
    with_server(|cx, server| check(cx, server, 5 * SECOND, false));
    with_server_in(Test::new().listen_on(&[Transport::Quic]), |cx, server| check(cx, server, 5 * SECOND, false));
    with_server(|cx, server| check(cx, server, 60 * SECOND, true));
}

#[test]
fn a_shutdown_remembers_the_last_64_protocols_that_are_no_longer_served() {
    with_server(|cx, server| async move {
        server.typed_requests::<(), ()>("/wait/1", Format::Json)?.serve(|_peer, ()| pending());
        let peer = server.peer_id();
        let wait = cx.node().typed_requests::<(), ()>("/wait/1", Format::Json)?;
        wait.request(peer, &()).await.unwrap_err();

        for version in 0..=64 {
            drop(server.accept(ProtocolId::new(&format!("/job/{version}"))?)?);
        }
        assert!(cx.timeout(SECOND, server.shutdown_gracefully(60 * SECOND)).await.is_err());

        for (protocol, is_forgotten) in [("/job/0", true), ("/job/1", false)] {
            let error = cx.node().open(peer, protocol).await.unwrap_err();
            assert_eq!(error.code() == "unsupported", is_forgotten, "{error}");
        }
        Ok(())
    });
}

#[test]
fn a_shutdown_at_any_moment_of_the_handshake_leaves_no_call_in_doubt() {
    for transports in [&[Transport::Tcp], &[Transport::Quic]] {
        for millis in (5..100).step_by(10) {
            Test::new()
                .faults([])
                .setup(|sim| sim.set_link(LinkOptions { latency: Duration::from_millis(10), ..LinkOptions::default() }))
                .listen_on(transports)
                .host("server", move |cx| async move {
                    cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?.serve(|_peer, ()| async {});
                    cx.sleep(SECOND + Duration::from_millis(millis)).await;
                    cx.node().shutdown_gracefully(5 * SECOND).await?;
                    Ok(())
                })
                .client("client", |cx| async move {
                    let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;
                    cx.sleep(SECOND).await;
                    if let Err(error) = jobs.request(cx.node().keep(cx.address("server"))?, &()).await {
                        assert_eq!(error.code(), "not_connected", "{error}");
                    }
                    Ok(())
                })
                .check(0..1);
        }
    }
}

#[test]
fn the_backoff_of_a_kept_peer_does_not_delay_the_report_of_its_denial() {
    Test::new()
        .faults([])
        .setup(|sim| sim.set_link(LinkOptions { latency: Duration::from_millis(1), ..LinkOptions::default() }))
        .host("server", |cx| async move { Ok(cx.node().ban(cx.peer_id("client"), None)?) })
        .client("client", |cx| async move {
            cx.sleep(SECOND).await;
            let peer = cx.node().keep(cx.address("server"))?;
            let news = cx.node().channel("news")?;
            news.send(peer, "hello").await?;

            let report = cx.timeout(SECOND, news.flush(peer)).await?.unwrap_err();
            assert_eq!(report.cause, UndeliveredCause::Denied);
            Ok(())
        })
        .check(0..4);
}

#[test]
fn a_stream_that_the_deadline_cuts_off_does_not_blame_the_network() {
    with_server(|cx, server| async move {
        let mut incoming = server.accept(ProtocolId::from_static("/once/1"))?;
        let mut near = cx.node().open(server.peer_id(), "/once/1").await?;
        near.finish()?;
        let mut far = incoming.next().await.unwrap().stream;
        far.read_all(0).await?;
        far.send(b"part").await?;

        server.shutdown_gracefully(5 * SECOND).await.unwrap_err();
        let error = far.send(b"rest").await.unwrap_err().to_string();
        assert!(error.contains("by this node"), "{error}");
        Ok(())
    });
}
