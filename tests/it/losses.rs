//! No loss is silent and no report is false, whatever a program does with the handles of channels and streams.

use std::time::Duration;

use septa::{
    Event, Format, Node, Result, Stream,
    sim::{Context, LinkOptions, Test, Transport},
};
use septa_driver::node::{Subscription, UndeliveredCause as Cause};

const SECOND: Duration = Duration::from_secs(1);
const PROTOCOL: &str = "/test/1";
/// The code with which a shutdown closes its connections.
const SHUTDOWN_CODE: u32 = 0x1006;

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
    each_clone_learns_of_a_loss_once
    reopened_channels_deliver_in_order
    a_drop_without_finish_is_reported_only_if_it_cuts_data_off
    a_dropped_download_ends_soon
    an_upload_outlives_its_handle_however_much_the_peer_responds
    a_failure_of_the_peer_is_reported_after_all_data_has_left
    an_upload_that_the_peer_drops_is_reported_only_if_it_is_unread
    a_reset_of_a_held_stream_is_reported_unless_a_read_has_returned_it
    a_response_is_reported_only_if_the_close_of_its_peer_overtakes_it
    a_reset_that_crosses_the_close_of_the_peer_is_no_loss
    the_flush_of_a_reopened_channel_covers_the_closed_one
    a_loss_that_no_flush_has_returned_fails_that_of_the_next_channel
    an_upload_that_crosses_the_drop_of_the_peer_is_reported
    a_drop_that_arrives_with_the_agreement_on_the_protocol_is_reported
    a_refusal_of_written_data_is_reported_unless_a_call_has_returned_it
    neither_unread_input_nor_a_close_hides_the_rejection_of_an_upload
    a_close_under_uploads_that_were_read_is_no_loss
    a_close_under_an_unread_upload_is_reported
    many_uploads_that_were_read_do_not_hide_an_unread_one
    an_upload_that_is_never_accepted_fails_the_shutdown
    the_receiver_reports_an_unaccepted_upload_whose_sender_has_left
    an_upload_that_is_dropped_after_its_sender_has_left_is_reported_only_if_it_is_unread
    a_handler_that_succeeds_without_reading_or_responding_is_reported
}

fn with_server<F>(transports: &'static [Transport], case: fn(Context, Node) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    Test::new()
        .faults([])
        .setup(|sim| sim.set_link(LinkOptions { latency: Duration::from_millis(10), ..LinkOptions::default() }))
        .listen_on(transports)
        .host("server", |cx| async move {
            cx.shared(|server: &mut Option<Node>| *server = Some(cx.node().clone()));
            Ok(())
        })
        .client("client", move |cx| async move {
            cx.sleep(SECOND).await;
            let server = cx.shared(Option::<Node>::take).unwrap();
            let peer = cx.node().keep(cx.address("server"))?;
            cx.node().connect(peer).await?;
            case(cx, server).await
        })
        .check(0..2);
}

async fn losses(cx: &Context, events: &mut Subscription) -> Vec<Cause> {
    cx.sleep(2 * SECOND).await;
    let cause = |event| if let Event::Undelivered(report) = event { Some(report.cause) } else { None };
    std::iter::from_fn(|| events.try_next()).filter_map(cause).collect()
}

/// Returns both ends of a stream on which the client has sent a byte.
async fn stream(cx: &Context, server: &Node) -> Result<(Stream, Stream)> {
    let mut incoming = server.accept(septa::ProtocolId::from_static(PROTOCOL))?;
    let mut near = cx.node().open(server.peer_id(), PROTOCOL).await?;
    near.send(b"?").await?;
    let mut far = incoming.next().await.unwrap().stream;
    far.read_chunk().await?;
    near.negotiated().await?;
    Ok((near, far))
}

async fn each_clone_learns_of_a_loss_once(cx: Context, server: Node) -> Result<()> {
    let peer = server.peer_id();
    let inbox = server.channel("jobs")?;
    let first = cx.node().channel("jobs")?;
    let second = first.clone();
    first.send(peer, "one").await?;
    second.send(peer, "two").await?;
    cx.sleep(2 * SECOND).await;
    inbox.close();

    assert!(first.flush(peer).await.is_err());
    assert_eq!(second.clone().flush(peer).await, Ok(()), "it is younger than the loss");
    assert_eq!(second.flush(peer).await.map_err(|loss| loss.messages), Err(2));
    assert_eq!((first.flush(peer).await, second.flush(peer).await), (Ok(()), Ok(())));
    Ok(())
}

async fn reopened_channels_deliver_in_order(cx: Context, server: Node) -> Result<()> {
    let inbox = server.typed_channel::<u32>("news", Format::Cbor)?;
    for number in 0..40_u32 {
        let news = cx.node().typed_channel("news", Format::Cbor)?;
        news.send(server.peer_id(), &number).await?;
    }
    for number in 0..40 {
        assert_eq!(cx.timeout(3 * SECOND, inbox.recv()).await?.unwrap().1, number);
    }
    Ok(())
}

async fn a_drop_without_finish_is_reported_only_if_it_cuts_data_off(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    let cases = [(10, true, false, 0), (10, false, false, 1), (400_000, false, true, 0), (400_000, false, false, 1)];
    for (len, is_answered, is_reset, reports) in cases {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.send(&vec![7; len]).await?;
        cx.sleep(3 * SECOND).await;
        if is_answered {
            far.send(b"!").await?;
            near.read_chunk().await?;
        }
        if is_reset {
            near.reset(0);
        }
        drop(near);

        assert_eq!(losses(&cx, &mut events).await.len(), reports, "{len} bytes, answered: {is_answered}");
        if len == 10 {
            assert_eq!(far.read_chunk().await?.unwrap().len(), len);
        }
    }
    Ok(())
}

async fn a_dropped_download_ends_soon(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    for has_begun in [true, false] {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.finish()?;
        if has_begun {
            far.send(b"start").await?;
        }
        assert_eq!(cx.timeout(SECOND, near.read_chunk()).await.is_ok(), has_begun);
        drop(near);

        far.send(&[0; 64 * 1024]).await?;
        cx.sleep(2 * SECOND).await;
        far.send(b"!").await?;
        cx.sleep(SECOND).await;
        assert!(far.send(b"!").await.is_err());
    }
    assert_eq!(losses(&cx, &mut events).await, []);
    Ok(())
}

async fn an_upload_outlives_its_handle_however_much_the_peer_responds(cx: Context, server: Node) -> Result<()> {
    for (len, reads) in [(10, false), (10_000, true)] {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.send(&vec![7; len]).await?;
        near.finish()?;
        far.send(b"progress").await?;
        if reads {
            near.read_chunk().await?;
        }
        drop(near);

        far.send(&vec![0; 100_000]).await?;
        cx.sleep(3 * SECOND).await;
        far.send(b"progress").await?;
        assert_eq!(far.read_all(len).await?.len(), len);
    }
    Ok(())
}

async fn a_failure_of_the_peer_is_reported_after_all_data_has_left(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    // Code 0 is how a peer drops a stream that it has read.
    for (code, expected) in [(0, &[][..]), (7, &[Cause::Broken])] {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.send(b"upload").await?;
        near.finish()?;
        drop(near);
        cx.sleep(SECOND).await;
        far.reset(code);
        assert_eq!(losses(&cx, &mut events).await, expected);
    }
    Ok(())
}

async fn an_upload_that_the_peer_drops_is_reported_only_if_it_is_unread(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    for (is_read, expected) in [(true, &[][..]), (false, &[Cause::Broken])] {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.send(b"upload").await?;
        near.finish()?;
        drop(near);
        cx.sleep(SECOND).await;

        if is_read {
            far.read_chunk().await?;
        }
        drop(far);
        assert_eq!(losses(&cx, &mut events).await, expected);
    }
    Ok(())
}

async fn a_reset_of_a_held_stream_is_reported_unless_a_read_has_returned_it(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    for (reads, expected) in [(true, &[][..]), (false, &[Cause::Broken])] {
        let (mut near, far) = stream(&cx, &server).await?;
        near.send(b"upload").await?;
        near.finish()?;
        cx.sleep(SECOND).await;
        drop(far);
        cx.sleep(SECOND).await;

        if reads {
            assert_eq!(near.read_chunk().await, Err(septa::ReadError::Reset(0)));
        }
        drop(near);
        assert_eq!(losses(&cx, &mut events).await, expected);
    }
    Ok(())
}

async fn a_response_is_reported_only_if_the_close_of_its_peer_overtakes_it(cx: Context, server: Node) -> Result<()> {
    let mut events = server.events();
    for (is_finished, is_overtaken) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.finish()?;
        far.read_all(0).await?;
        far.send(b"first").await?;
        near.read_chunk().await?;
        assert!(cx.timeout(3 * SECOND, near.read_chunk()).await.is_err());

        if is_overtaken {
            cx.node().disconnect(server.peer_id())?;
        }
        far.send(b"second").await?;
        if is_finished {
            far.finish()?;
            drop(far);
        }
        assert_eq!(near.read_chunk().await.is_err(), is_overtaken);
        cx.node().disconnect(server.peer_id())?;

        assert_eq!(losses(&cx, &mut events).await.len(), usize::from(is_overtaken), "finished: {is_finished}");
    }
    Ok(())
}

async fn a_reset_that_crosses_the_close_of_the_peer_is_no_loss(cx: Context, server: Node) -> Result<()> {
    let mut events = server.events();
    let (_waiting, mut cancelled) = stream(&cx, &server).await?;
    let (mut near, mut far) = stream(&cx, &server).await?;
    cx.sleep(40 * SECOND).await;
    far.send(b"done").await?;
    far.finish()?;
    drop(far);
    near.read_all(4).await?;

    cx.node().disconnect(server.peer_id())?;
    cancelled.reset(0);
    assert_eq!(losses(&cx, &mut events).await, []);
    Ok(())
}

async fn the_flush_of_a_reopened_channel_covers_the_closed_one(cx: Context, server: Node) -> Result<()> {
    let peer = server.peer_id();
    let inbox = server.channel("news")?;
    cx.node().channel("news")?.send(peer, "taken").await?;

    let second = cx.node().channel("news")?;
    assert!(cx.timeout(SECOND, second.flush(peer)).await.is_err());
    inbox.recv().await.unwrap();
    second.flush(peer).await?;

    second.send(peer, "lost").await?;
    drop(second);
    let third = cx.node().channel("news")?;
    cx.sleep(SECOND).await;
    inbox.close();
    cx.sleep(30 * SECOND).await;
    assert_eq!(third.flush(peer).await.map_err(|loss| loss.messages), Err(1));
    assert_eq!(third.flush(peer).await, Ok(()));
    Ok(())
}

async fn a_loss_that_no_flush_has_returned_fails_that_of_the_next_channel(cx: Context, server: Node) -> Result<()> {
    let peer = server.peer_id();
    for (is_held, is_flushed) in [(false, false), (false, true), (true, false), (true, true)] {
        let first = cx.node().channel("unserved")?;
        first.send(peer, "lost").await?;
        first.close();
        cx.sleep(30 * SECOND).await;
        if is_flushed {
            first.flush(peer).await.unwrap_err();
        }
        let _first = is_held.then_some(first);
        assert_eq!(cx.node().channel("other")?.flush(peer).await, Ok(()));
        drop(cx.node().channel("unserved")?);

        let next = cx.node().channel("unserved")?;
        let expected = if is_flushed { Ok(()) } else { Err(1) };
        for clone in [next.clone(), next] {
            assert_eq!(clone.flush(peer).await.map_err(|loss| loss.messages), expected);
            assert_eq!(clone.flush(peer).await, Ok(()));
        }
    }
    Ok(())
}

async fn an_upload_that_crosses_the_drop_of_the_peer_is_reported(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    for is_greeted in [false, true] {
        for rest in [0, 10, 1 << 16] {
            let (mut near, mut far) = stream(&cx, &server).await?;
            if is_greeted {
                far.send(b"go on").await?;
                near.read_chunk().await?;
                cx.sleep(SECOND).await;
            }

            drop(far);
            near.send(&vec![7; rest]).await?;
            near.finish()?;
            drop(near);
            let reports = losses(&cx, &mut events).await;
            assert_eq!(reports.is_empty(), rest == 0, "{rest} bytes, greeted: {is_greeted}");
        }
    }
    Ok(())
}

async fn a_drop_that_arrives_with_the_agreement_on_the_protocol_is_reported(cx: Context, server: Node) -> Result<()> {
    let protocol = septa::ProtocolId::from_static(PROTOCOL);
    let mut incoming = server.accept(protocol.clone())?;
    let mut events = cx.node().events();
    cx.sleep(SECOND).await;

    for (is_read, expected) in [(false, &[Cause::Broken][..]), (true, &[])] {
        let mut near = cx.node().open_stream(&server.peer_id(), std::slice::from_ref(&protocol)).await?;
        near.send(b"upload").await?;
        near.finish()?;
        drop(near);

        let mut far = incoming.next().await.unwrap().stream;
        if is_read {
            far.read_all(6).await?;
        }
        drop(far);
        assert_eq!(losses(&cx, &mut events).await, expected, "read: {is_read}");
    }
    Ok(())
}

async fn a_refusal_of_written_data_is_reported_unless_a_call_has_returned_it(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    for call in ["read", "send", "negotiated", "none"] {
        let mut near = cx.node().open_stream(&server.peer_id(), &[septa::ProtocolId::from_static(PROTOCOL)]).await?;
        near.send(b"upload").await?;
        near.finish()?;
        cx.sleep(SECOND).await;

        match call {
            "read" => assert!(near.read_chunk().await.is_err()),
            "send" => assert!(near.send(b"more").await.is_err()),
            "negotiated" => assert!(near.negotiated().await.is_err()),
            _ => {}
        }
        drop(near);
        assert_eq!(losses(&cx, &mut events).await.len(), usize::from(call == "none"), "{call}");
    }
    Ok(())
}

async fn neither_unread_input_nor_a_close_hides_the_rejection_of_an_upload(cx: Context, server: Node) -> Result<()> {
    let mut events = cx.node().events();
    for is_closed in [false, true] {
        let (mut near, mut far) = stream(&cx, &server).await?;
        near.send(b"upload").await?;
        near.finish()?;
        far.send(b"progress").await?;
        cx.sleep(SECOND).await;
        drop(far);
        cx.sleep(SECOND).await;

        if is_closed {
            cx.node().disconnect(server.peer_id())?;
        } else {
            drop(near);
        }
        assert_eq!(losses(&cx, &mut events).await, [Cause::Broken], "closed: {is_closed}");
    }
    Ok(())
}

/// Closes the connection as a shutdown does while the server holds finished uploads, and returns the client's reports.
async fn close_under_uploads(cx: &Context, server: &Node, are_read: &[bool]) -> Result<Vec<Cause>> {
    let mut events = cx.node().events();
    let mut held = Vec::new();
    for (number, is_read) in are_read.iter().enumerate() {
        let (mut near, mut far) = stream(cx, server).await?;
        near.send(b"upload").await?;
        near.finish()?;
        if *is_read {
            far.read_all(6).await?;
        }
        held.push(far);
        // The client drops every other stream.
        if number % 2 == 1 {
            held.push(near);
        }
    }

    cx.sleep(SECOND / 10).await;
    server.connection(&cx.node().peer_id()).unwrap().close(SHUTDOWN_CODE);
    Ok(losses(cx, &mut events).await)
}

async fn a_close_under_uploads_that_were_read_is_no_loss(cx: Context, server: Node) -> Result<()> {
    assert_eq!(close_under_uploads(&cx, &server, &[true; 31]).await?, []);
    Ok(())
}

async fn a_close_under_an_unread_upload_is_reported(cx: Context, server: Node) -> Result<()> {
    assert_eq!(close_under_uploads(&cx, &server, &[true, false]).await?, [Cause::Broken]);
    Ok(())
}

async fn many_uploads_that_were_read_do_not_hide_an_unread_one(cx: Context, server: Node) -> Result<()> {
    let mut are_read = [true; 50];
    are_read[34] = false;
    assert_eq!(close_under_uploads(&cx, &server, &are_read).await?, [Cause::Broken]);
    Ok(())
}

async fn upload(cx: &Context, server: &Node) -> Result<()> {
    let mut stream = cx.node().open(server.peer_id(), PROTOCOL).await?;
    stream.send(b"upload").await?;
    Ok(stream.finish()?)
}

fn count_unread(events: &mut Subscription) -> usize {
    std::iter::from_fn(|| events.try_next()).filter(|event| matches!(event, Event::Unread { .. })).count()
}

async fn an_upload_that_is_never_accepted_fails_the_shutdown(cx: Context, server: Node) -> Result<()> {
    let _incoming = server.accept(septa::ProtocolId::from_static(PROTOCOL))?;
    upload(&cx, &server).await?;
    cx.sleep(SECOND).await;

    let error = server.shutdown_gracefully(5 * SECOND).await.unwrap_err();
    assert_eq!(error.protocols, [septa::ProtocolId::from_static(PROTOCOL)]);
    assert_eq!(error.undelivered[0].peer, Some(cx.node().peer_id()));
    Ok(())
}

async fn the_receiver_reports_an_unaccepted_upload_whose_sender_has_left(cx: Context, server: Node) -> Result<()> {
    let mut events = server.events();
    for (disconnects, shuts_down) in [(false, false), (true, false), (true, true)] {
        let incoming = server.accept(septa::ProtocolId::from_static(PROTOCOL))?;
        upload(&cx, &server).await?;
        if disconnects {
            cx.node().disconnect(server.peer_id())?;
        }
        // Long enough for the sender to forget the stream.
        cx.sleep(60 * SECOND).await;

        if shuts_down {
            server.shutdown_gracefully(5 * SECOND).await.unwrap_err();
        }
        drop(incoming);
        assert_eq!(count_unread(&mut events), 1, "disconnects: {disconnects}, shuts down: {shuts_down}");
    }
    Ok(())
}

async fn an_upload_that_is_dropped_after_its_sender_has_left_is_reported_only_if_it_is_unread(
    cx: Context,
    server: Node,
) -> Result<()> {
    let mut events = server.events();
    let mut incoming = server.accept(septa::ProtocolId::from_static(PROTOCOL))?;
    for disconnects in [false, true] {
        for call in ["none", "read", "reset", "stop"] {
            upload(&cx, &server).await?;
            let mut far = incoming.next().await.unwrap().stream;
            if disconnects {
                cx.node().disconnect(server.peer_id())?;
            }
            cx.sleep(60 * SECOND).await;

            match call {
                "read" => assert_eq!(far.read_chunk().await?.unwrap(), "upload"),
                "reset" => far.reset(0),
                "stop" => far.stop(0),
                _ => {}
            }
            drop(far);
            assert_eq!(count_unread(&mut events), usize::from(call == "none"), "{call}, disconnects: {disconnects}");
        }
    }
    Ok(())
}

async fn a_handler_that_succeeds_without_reading_or_responding_is_reported(cx: Context, server: Node) -> Result<()> {
    let mut events = server.events();
    for (protocol, upload, expected) in
        [("/at-once", "x", 1), ("/later", "x", 1), ("/empty", "", 0), ("/reads", "x", 0), ("/responds", "x", 0)]
    {
        let clock = cx.clone();
        server.serve(protocol, move |_, mut far| {
            let clock = clock.clone();
            async move {
                match protocol {
                    "/later" => clock.sleep(SECOND).await,
                    "/reads" => assert!(far.read_chunk().await?.is_some()),
                    "/responds" => far.send(b"no").await?,
                    _ => {}
                }
                Ok(())
            }
        })?;

        let mut near = cx.node().open(server.peer_id(), protocol).await?;
        near.send(upload.as_bytes()).await?;
        near.finish()?;
        cx.sleep(2 * SECOND).await;
        assert_eq!(count_unread(&mut events), expected, "{protocol}");
    }
    Ok(())
}
