//! Typed channels and requests between two nodes.

use std::{
    assert_matches,
    collections::BTreeMap,
    future::{pending, ready},
    sync::{Condvar, Mutex},
    time::Duration,
};

use anyhow::Context as _;
use septa::{
    Bytes, Event, Format, InboundLimits, Node, ProtocolId, Rate, RequestError, RequestOptions, Result,
    error::Refusal,
    sim::{Context, Test},
};
use serde::Deserialize;

const MIB: usize = 1024 * 1024;
const SECOND: Duration = Duration::from_secs(1);

/// Runs `test` with the node of a server, which the client has only begun to dial.
pub(crate) fn with_server<F>(test: fn(Context, Node) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    with_server_in(Test::new(), test);
}

/// Works like [`with_server`], with the settings of `base`.
pub(crate) fn with_server_in<F>(base: Test, test: fn(Context, Node) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    base.faults([])
        .host("server", |cx| async move {
            cx.shared(|server: &mut Option<Node>| *server = Some(cx.node().clone()));
            Ok(())
        })
        .client("client", move |cx| async move {
            cx.sleep(SECOND).await;
            let server = cx.shared(Option::<Node>::take).unwrap();
            cx.node().keep(cx.address("server"))?;
            test(cx, server).await
        })
        .check(0..1);
}

/// Subscribes now. The future returns the reports of undecodable and undelivered messages since then.
fn reports<'a>(cx: &'a Context, node: &Node) -> impl Future<Output = Vec<String>> + use<'a> {
    let mut events = node.events();
    async move {
        let mut reports = Vec::new();
        while let Ok(Some(event)) = cx.timeout(SECOND, events.next()).await {
            match event {
                Event::Undecodable { error, .. } => reports.push(error.to_string()),
                Event::Undelivered(report) => reports.push(report.cause.to_string()),
                _ => {}
            }
        }
        reports
    }
}

#[test]
fn five_hundred_requests_at_once_are_served_224_at_a_time() {
    with_server(|cx, server| async move {
        let clock = cx.clone();
        server.typed_requests("/length/1", Format::Cbor)?.serve(move |_peer, text: String| {
            let cx = clock.clone();
            async move {
                cx.shared(|(running, most): &mut (u32, u32)| {
                    *running += 1;
                    *most = u32::max(*most, *running);
                });
                cx.sleep(SECOND / 2).await;
                cx.shared(|(running, _): &mut (u32, u32)| *running -= 1);
                text.len()
            }
        });

        let length = cx.node().typed_requests::<String, usize>("/length/1", Format::Cbor)?;
        let mut tasks = Vec::new();
        for len in 0..500 {
            let response = length.request(server.peer_id(), &"x".repeat(len));
            tasks.push(cx.spawn(async move {
                assert_eq!(response.await?, len);
                Ok(())
            }));
        }
        for task in tasks {
            task.await;
        }
        assert_eq!(cx.shared(|counts: &mut (u32, u32)| *counts), (0, 224));
        Ok(())
    });
}

#[test]
fn both_ends_learn_of_a_mismatched_request_and_the_server_goes_on() {
    with_server(|cx, server| async move {
        for (is_named, cause) in [(false, "another type or format"), (true, "expected u32, found text")] {
            let open = |node: &Node| match is_named {
                true => node.requests("echo", RequestOptions::default()).unwrap().typed(Format::Cbor),
                false => node.typed_requests::<u32, u32>("/echo/1", Format::Cbor).unwrap(),
            };
            let reports = reports(&cx, &server);
            let served = open(&server);
            cx.spawn(async move {
                while let Some((number, responder)) = served.next().await {
                    responder.respond(&number);
                }
                Ok(())
            });

            let echo = open(cx.node());
            let wrong_request = echo.untyped().clone().typed::<&str, u32>(Format::Cbor);
            for _ in 0..2 {
                let error = wrong_request.request(server.peer_id(), &"one").await.unwrap_err();
                assert_eq!(error.code(), "undecodable");
                assert!(error.to_string().contains(cause), "{error}");
                // A named request has only a reason, which any handler can give.
                assert_eq!(error.is_unhandled(), !is_named);
            }
            assert_eq!(reports.await, ["CBOR: expected u32, found text"]);

            let wrong_response = echo.untyped().clone().typed::<u32, String>(Format::Cbor);
            assert_eq!(wrong_response.request(server.peer_id(), &1).await.unwrap_err().code(), "undecodable");
            assert_eq!(echo.request(server.peer_id(), &1).await?, 1);
        }
        Ok(())
    });
}

#[test]
fn a_refusal_that_a_handler_passes_on_does_not_count_as_unhandled() {
    with_server(|cx, server| async move {
        server.typed_requests::<u32, ()>("/store/1", Format::Cbor)?.serve(|_peer, _| ready(()));
        let store = cx.node().typed_requests::<&str, ()>("/store/1", Format::Cbor)?;
        let original = store.request(server.peer_id(), &"one").await.unwrap_err();
        let RequestError::Refused { why: Refusal::Reason(reason), .. } = original else { panic!("{original}") };

        let incoming = server.requests("proxy", RequestOptions::default())?;
        cx.spawn(async move { Ok(incoming.next().await.unwrap().refuse(&reason)?) });
        let proxy = cx.node().requests("proxy", RequestOptions::default())?;
        let error = proxy.request(server.peer_id(), "one", SECOND).await.unwrap_err();
        assert_eq!((error.code(), error.is_unhandled()), ("undecodable", false));
        Ok(())
    });
}

#[test]
fn the_errors_for_different_limits_of_length_name_that_limit() {
    with_server(|cx, server| async move {
        let with_limit = |len| {
            let mut options = RequestOptions::default();
            options.config.max_message_len = len;
            options
        };
        for (name, near, far) in [("request", 1000, 100), ("response", 100, 1000)] {
            let protocol = ProtocolId::new(&format!("/{name}/1"))?;
            let served = server.unprefixed_exchanges(protocol.clone(), with_limit(far))?;
            served.typed(Format::Json).serve(|_peer, _: String| ready("x".repeat(500)));

            let calls = cx.node().unprefixed_exchanges(protocol, with_limit(near))?.typed::<_, String>(Format::Json);
            let error = calls.request(server.peer_id(), &"x".repeat(near / 2)).await.unwrap_err();
            let text = error.to_string();
            assert!(text.contains("max_message_len") && !text.contains("broke"), "{text}");
        }
        Ok(())
    });
}

#[test]
fn a_client_above_the_total_rate_is_told_of_the_overload_and_not_banned() {
    with_server(|cx, server| async move {
        let served = server.typed_requests::<(), ()>("/job/1", Format::Json)?;
        served.untyped().set_inbound_limits(InboundLimits::default().total(Rate::per_second(1)));
        served.serve(|_peer, ()| ready(()));

        let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;
        let mut refused = 0;
        for _ in 0..100 {
            if let Err(error) = jobs.request(server.peer_id(), &()).await {
                assert_eq!(error.code(), "overloaded", "{error}");
                assert!(error.to_string().contains("overloaded"), "{error}");
                refused += 1;
            }
            cx.sleep(SECOND / 5).await;
        }
        assert!((70..90).contains(&refused), "{refused}");
        Ok(())
    });
}

#[test]
fn a_patient_call_is_sent_again_when_a_server_refuses_it_for_the_timeouts_of_others() {
    with_server(|cx, server| async move {
        let served = server.typed_requests::<(), ()>("/job/1", Format::Json)?;
        served.set_max_handlers(1);
        let jobs = cx.node().typed_requests::<(), ()>("/job/1", Format::Json)?;
        let first = jobs.with_timeout(60 * SECOND).request(server.peer_id(), &());
        cx.spawn(async move { Ok(first.await?) });
        let (_, running) = served.next().await.unwrap();

        for _ in 0..5 {
            assert!(jobs.with_timeout(SECOND).request(server.peer_id(), &()).await.is_err());
        }
        let (patient, ()) = tokio::join!(jobs.with_timeout(60 * SECOND).request(server.peer_id(), &()), async {
            cx.sleep(3 * SECOND).await;
            running.respond(&());
            served.serve(|_peer, ()| ready(()));
        });
        Ok(patient?)
    });
}

// On tokio, whose ciphers are faster.
#[tokio::test]
async fn a_request_can_have_1_mib_and_a_response_10() -> Result<()> {
    /// Returns text that has `len` bytes as CBOR.
    fn text(len: usize) -> String {
        "x".repeat(len - 5)
    }

    let server = septa::start().await?;
    let mut events = server.events();
    let served = server.typed_requests("/text/1", Format::Cbor)?;
    served.serve(|_peer, request: String| async move { text(10 * MIB + usize::from(request.is_empty())) });

    let node = septa::start().await?;
    let peer = node.keep(server.bind("127.0.0.1:0").await?)?;
    let client = node.typed_requests::<String, String>("/text/1", Format::Cbor)?.with_timeout(300 * SECOND);
    assert!(client.request(peer, &text(MIB)).await? == text(10 * MIB));
    assert_eq!(client.request(peer, &text(MIB + 1)).await.unwrap_err().code(), "too_long");

    let error = client.request(peer, &String::new()).await.unwrap_err();
    assert!(error.to_string().contains("the response is too long"), "{error}");

    server.shutdown_gracefully(SECOND).await?;
    while let Some(event) = events.next().await {
        if matches!(event, Event::Undelivered(report) if report.to_string().contains("the response is too long")) {
            return Ok(());
        }
    }
    Err("the server has reported nothing".into())
}

#[test]
fn a_cancelled_handler_delays_neither_its_client_nor_a_shutdown() {
    with_server(|cx, server| async move {
        server.typed_requests::<(), ()>("/wait/1", Format::Json)?.with_cancellation().serve(|_peer, ()| pending());
        let wait = cx.node().typed_requests::<(), ()>("/wait/1", Format::Json)?;
        let response = cx.timeout(11 * SECOND, wait.request(server.peer_id(), &())).await?;
        assert_eq!(response.unwrap_err().code(), "timed_out");

        cx.timeout(5 * SECOND, server.shutdown_gracefully(60 * SECOND)).await??;
        Ok(())
    });
}

#[test]
fn both_ends_learn_of_a_mismatched_message_and_the_channel_goes_on() {
    with_server(|cx, server| async move {
        let peer = server.peer_id();
        let sender = cx.node().peer_id();
        let reports = reports(&cx, &server);
        let inbox = server.typed_channel::<u32>("numbers", Format::Json)?;
        let receiver = cx.spawn(async move {
            assert_eq!(inbox.recv().await, Some((sender, 7)));
            Ok(())
        });

        let numbers = cx.node().typed_channel::<i32>("numbers", Format::Json)?;
        numbers.send(peer, &-1).await?;
        let error = numbers.flush(peer).await.unwrap_err();
        assert!(error.to_string().contains("has rejected a message"), "{error}");
        assert_eq!(reports.await, ["JSON: invalid value: integer `-1`, expected u32 at line 1 column 2"]);

        let maps = numbers.untyped().clone().typed(Format::Json);
        assert_eq!(maps.try_send(peer, &BTreeMap::from([((), ())])).unwrap_err().code(), "unencodable");

        numbers.send(peer, &7).await?;
        numbers.flush(peer).await?;
        receiver.await;
        Ok(())
    });
}

// On tokio, because any panic fails a simulated test.
#[tokio::test]
async fn a_panic_of_the_handler_refuses_only_its_request() -> Result<()> {
    let server = septa::start().await?;
    server.typed_requests("/divide/1", Format::Cbor)?.serve(|_peer, divisor: u8| ready(6 / divisor));

    let client = septa::start().await?;
    let divide = client.typed_requests::<u8, u8>("/divide/1", Format::Cbor)?;
    let peer = client.keep(server.bind("127.0.0.1:0").await?)?;
    assert_eq!(divide.request(peer, &0).await.unwrap_err().code(), "refused");
    assert_eq!(divide.request(peer, &2).await?, 3);
    Ok(())
}

#[test]
fn a_request_dials_its_peer_and_tells_why_that_has_failed() {
    with_server(|cx, server| async move {
        server.typed_requests("/same/1", Format::Cbor)?.serve(|_peer, number: u8| ready(number));
        let same = cx.node().typed_requests::<u8, u8>("/same/1", Format::Cbor)?;

        cx.node().disconnect(server.peer_id())?;
        cx.sleep(SECOND).await;
        assert_eq!(same.request(server.peer_id(), &7).await?, 7);

        // As after a restart of the server with a new key.
        let old_peer = septa::Identity::from_ed25519_seed([77; 32]).peer_id();
        let socket = cx.address("server").socket_addr().unwrap();
        cx.node().keep(format!("{socket}/p2p/{old_peer}"))?;
        let error = same.request(old_peer, &7).await.unwrap_err();
        assert!(error.to_string().contains(&format!("found {}", server.peer_id())), "{error}");
        Ok(())
    });
}

#[test]
fn the_format_is_also_checked_after_an_untyped_message() {
    with_server(|cx, server| async move {
        let inbox = server.typed_channel::<i64>("numbers", Format::Cbor)?;
        let numbers = cx.node().typed_channel::<i64>("numbers", Format::Json)?;
        numbers.untyped().send(server.peer_id(), [1]).await?;
        cx.sleep(3 * SECOND).await;
        numbers.send(server.peer_id(), &5).await?;
        cx.sleep(3 * SECOND).await;

        assert_eq!(inbox.recv().await.unwrap().1, 1);
        assert!(cx.timeout(5 * SECOND, inbox.recv()).await.is_err());
        assert_eq!(numbers.untyped().take_returned().unwrap().body, "5");
        Ok(())
    });
}

#[test]
fn a_message_in_another_format_is_handed_back_and_never_misread() {
    with_server(|cx, server| async move {
        let reports = reports(&cx, &server);
        let inbox = server.typed_channel::<i64>("/numbers/1.0.0", Format::Cbor)?;
        let numbers = cx.node().typed_channel::<i64>("/numbers/1.0.0", Format::Json)?;
        numbers.send(server.peer_id(), &5).await?;

        assert!(cx.timeout(5 * SECOND, inbox.recv()).await.is_err());
        assert!(reports.await[0].contains("another format"));
        assert!(!numbers.flush(server.peer_id()).await.unwrap_err().is_in_doubt);
        assert_eq!(numbers.untyped().take_returned().unwrap().body, "5");
        Ok(())
    });
}

// On tokio, because any panic fails a simulated test.
#[tokio::test]
async fn a_panic_in_decoding_fails_only_its_message() -> Result<()> {
    #[derive(Debug, Deserialize)]
    #[serde(from = "u8")]
    struct Quotient(u8);

    impl From<u8> for Quotient {
        fn from(divisor: u8) -> Self {
            Self(6 / divisor)
        }
    }

    let server = septa::start().await?;
    let inbox = server.typed_channel::<Quotient>("divisors", Format::Cbor)?;
    let client = septa::start().await?;
    let peer = client.keep(server.bind("127.0.0.1:0").await?)?;
    // Bytes, as the bindings send them.
    let divisors = client.channel("divisors")?;
    for divisor in [0, 2] {
        divisors.send(peer, vec![divisor]).await?;
    }

    assert_matches!(inbox.recv().await, Some((_, Quotient(3))));
    assert_eq!(divisors.flush(peer).await.unwrap_err().messages, 1);
    assert_eq!(divisors.take_returned().unwrap().body, vec![0]);
    Ok(())
}

// On tokio, because a decoder that waits holds its thread.
#[tokio::test]
async fn the_messages_of_two_peers_are_decoded_at_the_same_time() -> Result<()> {
    static DECODERS: Mutex<usize> = Mutex::new(0);
    static HAS_CHANGED: Condvar = Condvar::new();

    /// Whether its decoder has met another.
    #[derive(Debug, Deserialize)]
    #[serde(from = "u8")]
    struct Meeting(bool);

    impl From<u8> for Meeting {
        fn from(_: u8) -> Self {
            let mut decoders = DECODERS.lock().unwrap();
            *decoders += 1;
            HAS_CHANGED.notify_all();
            let (decoders, _) = HAS_CHANGED.wait_timeout_while(decoders, 30 * SECOND, |count| *count < 2).unwrap();
            Self(*decoders == 2)
        }
    }

    let server = septa::start().await?;
    let address = server.bind("127.0.0.1:0").await?;
    let inbox = server.typed_channel::<Meeting>("meetings", Format::Cbor)?;
    let mut clients = Vec::new();
    let mut receivers = Vec::new();
    for _ in 0..2 {
        let client = septa::start().await?;
        let meetings = client.typed_channel::<u8>("meetings", Format::Cbor)?;
        meetings.send(client.keep(&address)?, &1).await?;
        clients.push((client, meetings));

        let inbox = inbox.clone();
        let runtime = tokio::runtime::Handle::current();
        receivers.push(tokio::task::spawn_blocking(move || runtime.block_on(inbox.recv())));
    }

    for receiver in receivers {
        assert_matches!(receiver.await?, Some((_, Meeting(true))));
    }
    Ok(())
}

#[test]
fn a_typed_stream_goes_on_after_a_bad_value_and_fails_at_half_a_message() {
    with_server(|cx, server| async move {
        server.serve("/numbers/1", |_peer, stream| async move {
            let mut stream = stream.typed::<i32, Bytes>(Format::Cbor);
            let len = stream.recv().await?.unwrap().len();
            assert_eq!(stream.recv().await?, None);
            stream.send(&-1).await?;
            stream.send(&len.try_into()?).await?;
            Ok(stream.untyped_mut().send(&[2, 0]).await?)
        })?;

        let mut stream = cx.node().open(server.peer_id(), "/numbers/1").await?.typed::<Bytes, usize>(Format::Cbor);
        assert!(stream.send(&vec![0; MIB - 4].into()).await.is_err());
        stream.send(&vec![0; MIB - 5].into()).await?;
        stream.finish()?;

        assert!(stream.recv().await.unwrap_err().to_string().contains("cannot be decoded"));
        assert_eq!(stream.recv().await?, Some(MIB - 5));
        assert!(stream.recv().await.unwrap_err().to_string().contains("no valid message"));
        Ok(())
    });
}

#[test]
fn the_error_for_a_long_vector_names_the_type_that_fits() {
    with_server(|cx, server| async move {
        server.typed_requests("/len/1", Format::Cbor)?.serve(|_peer, data: Vec<u8>| ready(data.len()));
        let mut options = RequestOptions::default();
        options.config.max_message_len = 1024;
        let vectors = cx.node().typed_requests_with::<Vec<u8>, usize>("/len/1", Format::Cbor, options)?;

        let error = vectors.request(server.peer_id(), &vec![255; 700]).await.unwrap_err();
        assert!(error.to_string().contains("septa::Bytes"), "{error}");
        let bytes = vectors.untyped().clone().typed::<Bytes, usize>(Format::Cbor);
        assert_eq!(bytes.request(server.peer_id(), &vec![255; 700].into()).await?, 700);
        Ok(())
    });
}

#[test]
fn a_handler_can_use_anyhow_and_its_event_has_the_causes() {
    fn write() -> anyhow::Result<()> {
        Err(septa::Error::from("the disk is full"))?
    }

    with_server(|cx, server| async move {
        let mut events = server.events();
        server.try_serve("/log/1", |_peer, _stream| async { write().context("cannot write the log") })?;
        let _stream = cx.node().open(server.peer_id(), "/log/1").await;
        cx.sleep(SECOND).await;

        let lines = Vec::from_iter(std::iter::from_fn(|| events.try_next()).map(|event| event.to_string()));
        assert!(lines.iter().any(|line| line.ends_with(": cannot write the log: the disk is full")), "{lines:?}");
        Ok(())
    });
}

#[test]
fn a_changed_allow_list_ends_a_connection_and_brings_it_back() {
    with_server(|cx, server| async move {
        assert_eq!(server.keep(cx.address("server"))?, server.peer_id());
        cx.node().connect(server.peer_id()).await?;

        for allowed in [vec![], vec![server.peer_id()]] {
            cx.node().set_allow_list(allowed.clone())?;
            cx.sleep(30 * SECOND).await;
            assert_eq!(server.connected_peers().len(), allowed.len());
        }
        Ok(())
    });
}

#[test]
fn values_that_a_typed_stream_has_not_returned_count_as_unread() {
    with_server(|cx, server| async move {
        let mut events = server.events();
        server.serve("/first/1", |_peer, stream| async move {
            assert_eq!(stream.typed::<(), u8>(Format::Json).recv().await?, Some(7));
            Ok(())
        })?;

        let mut stream = cx.node().open(server.peer_id(), "/first/1").await?;
        stream.send(&[1, b'7', 1, b'8']).await?;
        cx.sleep(SECOND).await;
        assert!(std::iter::from_fn(|| events.try_next()).any(|event| matches!(event, Event::Unread { .. })));
        Ok(())
    });
}
