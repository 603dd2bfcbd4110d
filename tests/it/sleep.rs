//! A laptop sleeps for an hour, in which its server gives the connection up.

use std::time::Duration;

use septa::{
    Event, Format, PeerState, Result,
    sim::{Context, Test, Transport},
};
use septa_sim_engine::plan::Plan;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
/// When the plans close the lid.
const ASLEEP_AT: Duration = Duration::from_secs(208);

/// The clock stands still or jumps, and the old path resets or is silent.
const SLEEPS: [&str; 4] = [
    "at 208s for 3600s sleep 1",
    "at 208s for 3600s sleep 1\nat 209s router-restart 1",
    "at 208s for 3600s pause 1",
    "at 208s for 3600s pause 1\nat 208s for 3600s isolate 1\nat 209s router-restart 1",
];

/// Runs `program` on the laptop as soon as it has woken. It keeps the server, and `also` are further faults.
fn after_each_sleep<F>(also: &str, program: fn(Context) -> F)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    for transports in [&[Transport::Tcp], &[Transport::Quic]] {
        for sleep in SLEEPS {
            println!("{transports:?}, {sleep}");
            let plan: Plan = format!("{sleep}\n{also}").parse().unwrap();
            Test::new()
                .faults([])
                .timeout(2 * HOUR)
                .setup(move |simulation| simulation.play(&plan.faults).unwrap())
                .listen_on(transports)
                .host("laptop", move |cx| async move {
                    cx.node().keep(cx.address("server"))?;
                    cx.sleep(ASLEEP_AT + SECOND / 1000).await;
                    program(cx.clone()).await?;
                    cx.shared(|has_ended: &mut bool| *has_ended = true);
                    Ok(())
                })
                .client("server", |cx| async move {
                    cx.node()
                        .typed_requests("/echo/1", Format::Cbor)?
                        .serve(|_peer, number: u32| async move { number });
                    cx.node().serve("/shell/1", |_peer, _stream| async { Ok(()) })?;
                    cx.sleep(ASLEEP_AT + HOUR + 30 * SECOND).await;
                    assert!(cx.shared(|has_ended: &mut bool| *has_ended));
                    Ok(())
                })
                .check(0..2);
        }
    }
}

#[test]
fn the_first_request_is_answered() {
    after_each_sleep("", |cx| async move {
        let echo = cx.node().typed_requests::<u32, u32>("/echo/1", Format::Cbor)?.with_timeout(5 * SECOND);
        assert_eq!(echo.request(cx.peer_id("server"), &2).await?, 2);
        Ok(())
    });
}

#[test]
fn the_first_stream_opens() {
    after_each_sleep("", |cx| async move {
        cx.timeout(5 * SECOND, cx.node().open(cx.peer_id("server"), "/shell/1")).await??;
        Ok(())
    });
}

#[test]
fn an_idle_node_reconnects_within_5_seconds() {
    after_each_sleep("", |cx| async move {
        let mut events = cx.node().events();
        let reconnected = async { while !matches!(events.next().await, Some(Event::Opened { .. })) {} };
        Ok(cx.timeout(5 * SECOND, reconnected).await?)
    });
}

#[test]
fn no_backoff_runs_on_even_if_the_network_returns_late() {
    after_each_sleep("at 0s for 3810s isolate 2", |cx| async move {
        // The dial that was running has 10 s, and then comes the shortest backoff.
        cx.sleep(13 * SECOND).await;
        assert_eq!(cx.node().state(&cx.peer_id("server")), PeerState::Established);
        Ok(())
    });
}
