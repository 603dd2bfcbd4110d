//! A loop of calls that never wait lets other tasks run. The clock is real, because work takes no simulated time.

use std::{
    future::poll_fn,
    pin::pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa::{Channel, Format, Node, ProtocolId, Result};

const CALLS: usize = 60;

async fn pair() -> Result<(Node, Node)> {
    let server = septa::start().await?;
    let client = septa::start().await?;
    let peer = client.keep(&server.bind("tcp://127.0.0.1:0").await?)?;
    client.connect(peer).await?;
    Ok((server, client))
}

#[allow(clippy::disallowed_methods, reason = "the work must block its thread")]
fn work() {
    std::thread::sleep(Duration::from_millis(1));
}

async fn assert_yields<T>(mut call: impl AsyncFnMut() -> T) {
    let other = tokio::spawn(async {});
    for _ in 0..CALLS {
        call().await;
        work();
    }
    assert!(other.is_finished(), "no other task has run");
}

async fn backlog(server: &Node, client: &Node) -> Result<Channel> {
    let inbox = server.channel("jobs")?;
    let outbox = client.channel("jobs")?;
    for _ in 0..CALLS {
        outbox.try_send(server.peer_id(), "1")?;
    }
    while inbox.totals().1.messages < CALLS {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(inbox)
}

#[tokio::test]
async fn receiving_yields() -> Result<()> {
    let (server, client) = pair().await?;
    let inbox = backlog(&server, &client).await?;
    assert_yields(async || inbox.recv().await.unwrap()).await;
    Ok(())
}

#[tokio::test]
async fn receiving_typed_messages_yields() -> Result<()> {
    let (server, client) = pair().await?;
    let inbox = backlog(&server, &client).await?.typed::<u8>(Format::Json);
    assert_yields(async || inbox.recv().await.unwrap()).await;
    Ok(())
}

#[tokio::test]
async fn a_single_poll_without_a_task_finds_every_message() -> Result<()> {
    let (server, client) = pair().await?;
    let inbox = backlog(&server, &client).await?;
    for _ in 0..CALLS {
        assert!(pin!(inbox.recv()).poll(&mut Context::from_waker(Waker::noop())).is_ready());
        work();
    }
    Ok(())
}

#[tokio::test]
async fn sending_yields_and_keeps_the_order_of_first_polls() -> Result<()> {
    let (server, client) = pair().await?;
    let inbox = server.typed_channel::<usize>("jobs", Format::Json)?;
    let outbox = client.typed_channel("jobs", Format::Json)?;

    let mut pending = Vec::new();
    for number in 0..CALLS {
        let mut send = Box::pin(outbox.send(server.peer_id(), &number));
        if poll_fn(|cx| Poll::Ready(send.as_mut().poll(cx))).await.is_pending() {
            pending.push(send);
        }
        work();
    }
    assert!(!pending.is_empty(), "no send has yielded");

    poll_fn(|cx| {
        for index in (0..pending.len()).rev() {
            if pending[index].as_mut().poll(cx).is_ready() {
                drop(pending.remove(index));
            }
        }
        if pending.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    for number in 0..CALLS {
        assert_eq!(inbox.recv().await.unwrap().1, number);
    }
    Ok(())
}

#[tokio::test]
async fn a_stream_yields() -> Result<()> {
    let (server, client) = pair().await?;
    let mut incoming = server.accept(ProtocolId::from_static("/test/1"))?;
    let mut near = client.open(server.peer_id(), "/test/1").await?;
    assert_yields(async || near.send(b"!").await.unwrap()).await;
    near.finish()?;

    let mut far = incoming.next().await.unwrap().stream;
    far.read_all(CALLS).await?;
    assert_yields(async || far.read_chunk().await.unwrap()).await;
    Ok(())
}

#[tokio::test]
async fn broadcasting_and_flushing_yield() -> Result<()> {
    let (server, client) = pair().await?;
    let outbox = client.channel("jobs")?;
    assert_yields(async || outbox.flush(server.peer_id()).await.unwrap()).await;
    assert_yields(async || outbox.broadcast([server.peer_id()], "1", Duration::MAX, 1).await).await;
    Ok(())
}

#[tokio::test]
async fn accepting_and_taking_events_yield() -> Result<()> {
    let server = septa::start().await?;
    let mut incoming = server.accept(ProtocolId::from_static("/test/1"))?;
    let mut events = server.events();
    server.shutdown_gracefully(Duration::ZERO).await?;

    assert_yields(async || incoming.next().await).await;
    assert_yields(async || events.next().await).await;
    Ok(())
}
