//! Frequent typed requests share a stream, and behave as they do on streams of their own.

use std::{future::poll_fn, iter::from_fn, pin::pin, task::Poll, time::Duration};

use septa::{
    Bytes, Event, Format, InboundLimits, Node, PeerId, Rate, RequestError, RequestOptions, Result, TypedRequests,
    sim::{Context, LinkOptions, Test, Transport},
};
use serde::{Deserialize, Serialize};

use crate::typed::with_server_in;

const MIB: usize = 1024 * 1024;
const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
enum Job {
    Get { len: usize, after: Duration },
    Put(Bytes),
    Drop,
}

const SHORT: Job = Job::Get { len: 1, after: Duration::ZERO };

fn data(len: usize) -> Bytes {
    Bytes::from((0..251).collect::<Vec<u8>>().repeat(len / 251 + 1)).slice(..len)
}

async fn expect_data(call: impl Future<Output = Result<Bytes, RequestError>>, len: usize) -> Result<()> {
    assert!(call.await? == data(len));
    Ok(())
}

/// Runs `test` on a line of 1 MB/s.
fn on_a_line<F: Future<Output = Result<()>> + Send + 'static>(test: fn(Context, Node) -> F) {
    let link =
        LinkOptions { latency: MILLI, bandwidth: Some(1_000_000), capacity: 32 * 1024, ..LinkOptions::default() };
    with_server_in(Test::new().setup(move |sim| sim.set_link(link)), test);
}

struct Pair {
    client: Node,
    peer: PeerId,
    jobs: TypedRequests<Job, Bytes>,
    served: TypedRequests<Job, Bytes>,
}

impl Pair {
    fn new(cx: &Context, server: &Node, options: RequestOptions) -> Result<Self> {
        let served = server.typed_requests_with("/job/1", Format::Cbor, options.clone())?;
        cx.spawn(serve(cx.clone(), served.clone()));

        let options = RequestOptions { max_peers: options.max_peers, ..RequestOptions::default() };
        let jobs = cx.node().typed_requests_with("/job/1", Format::Cbor, options)?.with_timeout(60 * SECOND);
        Ok(Self { client: cx.node().clone(), peer: server.peer_id(), jobs, served })
    }

    async fn sharing(cx: &Context, server: &Node) -> Result<Self> {
        let pair = Self::new(cx, server, RequestOptions::default())?;
        assert!(pair.warm_up().await?);
        Ok(pair)
    }

    /// Makes many calls, and returns whether the next has needed no stream.
    async fn warm_up(&self) -> Result<bool> {
        for _ in 0..70 {
            self.jobs.request(self.peer, &SHORT).await?;
        }
        let before = self.streams_opened();
        self.jobs.request(self.peer, &SHORT).await?;
        Ok(self.streams_opened() == before)
    }

    fn streams_opened(&self) -> u64 {
        self.client.connection(&self.peer).unwrap().stats().streams_opened
    }
}

async fn serve(cx: Context, jobs: TypedRequests<Job, Bytes>) -> Result<()> {
    while let Some((job, responder)) = jobs.next().await {
        let timer = cx.clone();
        cx.spawn(async move {
            match job {
                Job::Get { len, after } => {
                    timer.sleep(after).await;
                    responder.respond(&data(len));
                }
                Job::Put(bytes) => _ = responder.respond(&bytes),
                Job::Drop => {}
            }
            Ok(())
        });
    }
    Ok(())
}

#[test]
fn a_lone_call_on_the_shared_stream_is_sent_without_a_turn_of_another_task() {
    on_a_line(|cx, server| async move {
        let client = cx.node();
        let calls = client.typed_requests::<u8, u8>("/echo/1", Format::Cbor)?;
        let served = server.typed_requests::<u8, u8>("/echo/1", Format::Cbor)?;
        let sent = |from: &Node, to: &Node| from.connection(&to.peer_id()).unwrap().stats().bytes_sent;

        for number in 0..10 {
            let (response, ()) = tokio::join!(calls.request(server.peer_id(), &number), async {
                let (request, responder) = served.next().await.unwrap();
                responder.respond(&request);
            });
            response?;
        }
        cx.sleep(10 * MILLI).await;

        let before = sent(client, &server);
        let mut call = pin!(calls.request(server.peer_id(), &10));
        assert!(poll_fn(|cx| Poll::Ready(call.as_mut().poll(cx))).await.is_pending());
        assert!(sent(client, &server) > before);

        let (request, responder) = served.next().await.unwrap();
        let before = sent(&server, client);
        responder.respond(&request);
        assert!(sent(&server, client) > before);
        assert_eq!(call.await?, 10);
        Ok(())
    });
}

#[test]
fn the_shared_stream_is_not_announced_and_ends_when_idle_without_a_report() {
    on_a_line(|cx, server| async move {
        let mut events = [server.events(), cx.node().events()];
        let pair = Pair::sharing(&cx, &server).await?;
        let identified = cx.node().connect(pair.peer).await?.identify().await?;
        assert!(!format!("{identified:?}").contains("shared"));

        cx.sleep(3 * SECOND).await;
        assert_eq!(pair.jobs.untyped().stats(&pair.peer), None);
        assert_eq!(pair.served.untyped().answering_stats(&cx.node().peer_id()), None);

        assert!(pair.warm_up().await?);
        cx.timeout(SECOND, cx.node().shutdown_gracefully(10 * SECOND)).await??;
        cx.timeout(SECOND, server.shutdown_gracefully(10 * SECOND)).await??;
        for event in events.iter_mut().flat_map(|events| from_fn(|| events.try_next())) {
            assert!(!matches!(event, Event::Undelivered(_) | Event::Unread { .. }), "{event}");
        }
        Ok(())
    });
}

#[test]
fn five_calls_a_second_share_a_stream_and_one_does_not() {
    on_a_line(|cx, server| async move {
        let pair = Pair::new(&cx, &server, RequestOptions::default())?;
        pair.jobs.request(pair.peer, &SHORT).await?;
        for (pause, expected) in [(SECOND, 20..=25), (200 * MILLI, 1..=10)] {
            cx.sleep(2 * SECOND).await;
            let before = pair.streams_opened();
            for _ in 0..20 {
                pair.jobs.request(pair.peer, &SHORT).await?;
                cx.sleep(pause).await;
            }
            let opened = pair.streams_opened() - before;
            assert!(expected.contains(&opened), "{opened} streams with pauses of {pause:?}");
        }
        Ok(())
    });
}

#[test]
fn a_long_response_holds_up_no_short_one() {
    on_a_line(|cx, server| async move {
        let Pair { peer, jobs, .. } = Pair::sharing(&cx, &server).await?;
        let long = jobs.request(peer, &Job::Get { len: MIB, after: Duration::ZERO });
        let long = cx.spawn(expect_data(long, MIB));

        cx.timeout(250 * MILLI, jobs.request(peer, &Job::Get { len: 1, after: 100 * MILLI })).await??;
        cx.timeout(200 * MILLI, jobs.request(peer, &SHORT)).await??;
        long.await;
        Ok(())
    });
}

#[test]
fn bodies_around_the_length_of_a_part_arrive_whole() {
    on_a_line(|cx, server| async move {
        let Pair { peer, jobs, .. } = Pair::sharing(&cx, &server).await?;
        let mut calls = Vec::new();
        for len in [16_376, 16_377, 16_381, 16_382, 32_765, 32_766] {
            for job in [Job::Get { len, after: Duration::ZERO }, Job::Put(data(len))] {
                let call = jobs.request(peer, &job);
                calls.push(cx.spawn(expect_data(call, len)));
            }
        }
        for call in calls {
            call.await;
        }
        Ok(())
    });
}

#[test]
fn errors_are_those_of_exchanges() {
    on_a_line(|cx, server| async move {
        let pair = Pair::new(&cx, &server, RequestOptions::default())?;
        let errors = || async {
            [
                pair.jobs.request(pair.peer, &Job::Drop).await.unwrap_err(),
                pair.jobs.request(pair.peer, &Job::Get { len: 10 * MIB, after: Duration::ZERO }).await.unwrap_err(),
                pair.jobs.untyped().request(pair.peer, "no job", SECOND).await.unwrap_err(),
                pair.jobs.request(pair.peer, &Job::Drop).await.unwrap_err(),
                pair.jobs
                    .with_timeout(SECOND)
                    .request(pair.peer, &Job::Get { len: 1, after: 2 * SECOND })
                    .await
                    .unwrap_err(),
            ]
        };
        let of_exchanges = errors().await;

        assert!(pair.warm_up().await?);
        let streams = pair.streams_opened();
        assert_eq!(errors().await, of_exchanges);
        assert_eq!(pair.streams_opened(), streams);
        Ok(())
    });
}

#[test]
fn a_cancelled_long_response_is_sent_no_further() {
    on_a_line(|cx, server| async move {
        let Pair { peer, jobs, .. } = Pair::sharing(&cx, &server).await?;
        let long = Job::Get { len: 5 * MIB, after: Duration::ZERO };
        jobs.with_timeout(100 * MILLI).request(peer, &long).await.unwrap_err();

        cx.sleep(2 * SECOND).await;
        assert!(cx.node().connect(peer).await?.stats().bytes_received < MIB as u64 / 2);
        Ok(())
    });
}

#[test]
fn a_shutdown_delivers_a_long_response_and_turns_later_calls_away() {
    on_a_line(|cx, server| async move {
        let Pair { peer, jobs, .. } = Pair::sharing(&cx, &server).await?;
        let long = jobs.request(peer, &Job::Get { len: MIB, after: SECOND });
        let long = cx.spawn(expect_data(long, MIB));
        cx.sleep(100 * MILLI).await;

        let late = jobs.with_timeout(5 * SECOND).request(peer, &SHORT);
        let (late, shutdown) = tokio::join!(late, server.shutdown_gracefully(30 * SECOND));
        assert!(late.unwrap_err().is_unhandled());
        long.await;
        Ok(shutdown?)
    });
}

#[test]
fn a_server_with_rates_sends_its_clients_back_to_exchanges() {
    on_a_line(|cx, server| async move {
        let pair = Pair::sharing(&cx, &server).await?;
        pair.served.untyped().set_inbound_limits(InboundLimits::default().per_peer(Rate::per_second(10_000)));
        for _ in 0..2 {
            assert!(!pair.warm_up().await?);
            cx.sleep(SECOND).await;
        }
        Ok(())
    });
}

#[test]
fn a_server_with_a_low_limit_does_not_share() {
    on_a_line(|cx, server| async move {
        let mut options = RequestOptions::default();
        options.config.max_message_len = 1000;
        assert!(!Pair::new(&cx, &server, options)?.warm_up().await?);
        Ok(())
    });
}

#[test]
fn an_idle_shared_stream_takes_no_place_of_a_request_or_a_peer() {
    on_a_line(|cx, server| async move {
        let mut options = RequestOptions { max_peers: 1, ..RequestOptions::default() };
        options.config.max_answering = 1;
        let pair = Pair::new(&cx, &server, options)?;
        assert!(pair.warm_up().await?);

        let jobs = pair.jobs.with_timeout(200 * MILLI);
        jobs.request(pair.peer, &Job::Put(data(20_000))).await?;
        let other = septa::Identity::from_ed25519_seed([9; 32]).peer_id();
        assert_ne!(jobs.request(other, &SHORT).await.unwrap_err().code(), "limit_reached");
        Ok(())
    });
}

#[test]
fn a_call_that_crosses_the_close_of_its_connection_is_sent_again() {
    on_a_line(|cx, server| async move {
        let Pair { peer, jobs, .. } = Pair::sharing(&cx, &server).await?;
        server.disconnect(cx.node().peer_id())?;
        jobs.request(peer, &Job::Get { len: 1, after: SECOND }).await?;
        Ok(())
    });
}

#[test]
fn short_responses_that_fill_the_line_do_not_starve_a_long_one() {
    on_a_line(|cx, server| async move {
        let Pair { peer, jobs, .. } = Pair::sharing(&cx, &server).await?;
        let mut callers = Vec::new();
        for jobs in vec![jobs.clone(); 20] {
            callers.push(cx.spawn(async move {
                for _ in 0..10 {
                    jobs.request(peer, &Job::Get { len: 16_000, after: Duration::ZERO }).await?;
                }
                Ok(())
            }));
        }

        cx.timeout(2 * SECOND, jobs.request(peer, &Job::Get { len: 40_000, after: 100 * MILLI })).await??;
        for caller in callers {
            caller.await;
        }
        Ok(())
    });
}

#[test]
fn over_quic_each_request_keeps_its_stream() {
    with_server_in(Test::new().listen_on(&[Transport::Quic]), |cx, server| async move {
        assert!(!Pair::new(&cx, &server, RequestOptions::default())?.warm_up().await?);
        Ok(())
    });
}
