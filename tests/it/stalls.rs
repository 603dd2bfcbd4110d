//! Requests of an async node whose process does not run for a while.

use std::{num::NonZeroU32, time::Duration};

use septa::{
    Format, Node, RequestOptions, Result, TypedRequests,
    sim::{Context, Test, Transport},
};
use septa_sim_engine::plan::{Fault, Timed};

const SECOND: Duration = Duration::from_secs(1);
const PAUSE_AT: Duration = Duration::from_secs(5);

type Echo = TypedRequests<u32, u32>;

fn echo(node: &Node, is_named: bool) -> Result<Echo> {
    if is_named {
        Ok(node.requests("echo", RequestOptions::default())?.typed(Format::Cbor))
    } else {
        Ok(node.typed_requests("/echo/1", Format::Cbor)?)
    }
}

/// Runs `program` after a first request, on a host that pauses at [`PAUSE_AT`]. The server takes a second to respond.
fn with_pause<F>(length: Duration, program: fn(Context, Echo) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let pause = Timed { at: PAUSE_AT, length, fault: Fault::Pause { host: NonZeroU32::MIN } };
    for transports in [&[Transport::Tcp], &[Transport::Quic]] {
        for is_named in [false, true] {
            let faults = [pause.clone()];
            Test::new()
                .faults([])
                .setup(move |simulation| simulation.play(&faults).unwrap())
                .listen_on(transports)
                .host("caller", move |cx| async move {
                    let echo = echo(cx.node(), is_named)?;
                    echo.request(cx.node().keep(cx.address("server"))?, &1).await?;
                    program(cx.clone(), echo).await?;
                    cx.shared(|has_ended: &mut bool| *has_ended = true);
                    Ok(())
                })
                .client("server", move |cx| async move {
                    let clock = cx.clone();
                    echo(cx.node(), is_named)?.serve(move |_peer, number| {
                        let clock = clock.clone();
                        async move {
                            clock.sleep(SECOND).await;
                            number
                        }
                    });
                    cx.sleep(length + 30 * SECOND).await;
                    assert!(cx.shared(|has_ended: &mut bool| *has_ended));
                    Ok(())
                })
                .check(0..4);
        }
    }
}

#[test]
fn the_first_request_after_a_long_pause_takes_a_new_connection() {
    with_pause(60 * SECOND, |cx, echo| async move {
        cx.sleep(PAUSE_AT).await;
        assert_eq!(echo.request(cx.peer_id("server"), &2).await?, 2);
        Ok(())
    });
}

#[test]
fn a_response_that_arrives_during_a_pause_is_no_timeout() {
    with_pause(12 * SECOND, |cx, echo| async move {
        cx.sleep(PAUSE_AT - 3 * SECOND / 2).await;
        assert_eq!(echo.with_timeout(2 * SECOND).request(cx.peer_id("server"), &2).await?, 2);
        Ok(())
    });
}
