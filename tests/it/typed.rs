//! Typed channels and requests between two nodes.

use std::{
    collections::BTreeMap,
    future::{pending, ready},
    time::Duration,
};

use septa::{
    Event, Format, Node, RequestOptions, Result,
    sim::{Context, Test},
};

const MIB: usize = 1024 * 1024;
const SECOND: Duration = Duration::from_secs(1);

/// Runs `test` with the node of a server, which the client has only begun to dial.
pub(crate) fn with_server<F>(test: fn(Context, Node) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    Test::new()
        .faults([])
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
            }
            assert_eq!(reports.await, ["CBOR: expected u32, found text"]);

            let wrong_response = echo.untyped().clone().typed::<u32, String>(Format::Cbor);
            assert_eq!(wrong_response.request(server.peer_id(), &1).await.unwrap_err().code(), "undecodable");
            assert_eq!(echo.request(server.peer_id(), &1).await?, 1);
        }
        Ok(())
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

    server.shutdown(SECOND).await;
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

        cx.timeout(5 * SECOND, server.shutdown_checked(60 * SECOND)).await??;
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
