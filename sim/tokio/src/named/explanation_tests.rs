//! What the explanation of a failure shows of real nodes.

use std::time::Duration;

use septa_core::{AnyError, Format, multiaddr::Transport};
use septa_sim_engine::{
    check_with,
    plan::{FaultKind, Plan},
    play, play_explained, play_recorded,
};
use serde::{Deserialize, Serialize};

use super::{Context, Test, tests::assert_contains};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Payment {
    id: u64,
    coins: u64,
}

#[derive(Serialize, Deserialize)]
struct Receipt {
    balance: u64,
}

/// Books a repeated payment again.
async fn bank(cx: Context) -> Result<(), AnyError> {
    let payments = cx.node().typed_requests::<Payment, Receipt>("/pay/1", Format::Cbor)?;
    let mut balance = 0;
    while let Some((payment, responder)) = payments.next().await {
        balance += payment.coins;
        cx.note(&format!("booked payment {}", payment.id));
        responder.respond(&Receipt { balance });
    }
    Ok(())
}

async fn customer(cx: Context) -> Result<(), AnyError> {
    let payments = cx.node().typed_requests::<Payment, Receipt>("/pay/1", Format::Cbor)?;
    let bank = cx.node().keep(cx.address("bank"))?;
    let mut id = 0;
    while cx.chaos_for(5 * SECOND).await {
        id += 1;
        let Receipt { balance } = loop {
            match payments.request(bank, &Payment { id, coins: 10 }).await {
                Ok(receipt) => break receipt,
                Err(_) => cx.note(&format!("no receipt for payment {id}, trying again")),
            }
            cx.sleep(SECOND).await;
        };
        if balance != 10 * id {
            return Err(format!("wrong balance: {balance} instead of {}", 10 * id).into());
        }
    }
    Ok(())
}

fn payments() -> Test {
    Test::named("payments").host("bank", bank).client("customer", customer)
}

/// Sends these messages on a channel, and then panics.
fn sending(messages: &'static [&'static str]) -> Test {
    Test::new()
        .faults([])
        .host("server", |cx| async move {
            let channel = cx.node().typed_channel::<String>("chat", Format::Json)?;
            while let Some((_, message)) = channel.recv().await {
                cx.note(&message);
            }
            Ok(())
        })
        .client("client", move |cx| async move {
            let channel = cx.node().typed_channel::<String>("chat", Format::Json)?;
            let server = cx.node().keep(cx.address("server"))?;
            for message in messages {
                channel.send(server, &(*message).to_owned()).await?;
            }
            cx.sleep(SECOND).await;
            panic!("on purpose");
        })
}

/// The screenshot in the README shows the page that this test leaves.
#[test]
fn a_check_shows_the_last_messages_and_log_lines() {
    let failure = check_with(0..100, &payments().faults([FaultKind::Reset]), |_| None, &|_| {}).unwrap_err();
    println!("{failure}");
    assert_contains(&failure, "customer -> bank: /pay/1 {id: ");
    assert_contains(&failure, "bank: booked payment");
    assert!(!failure.contains("/ipfs/"), "{failure}");
}

#[test]
fn a_lost_response_is_shown_as_lost() {
    let plan: Plan = "link read=random:9 write=random:9\nheal 99s\nat 7s for 60s stall 1>2".parse().unwrap();
    for transports in [&[Transport::Tcp], &[Transport::WebSocket]] {
        let test = payments().listen_on(transports);
        let (outcome, explanation) = play_explained(&test, &plan, "");
        assert_eq!(outcome, play(&test, &plan));
        assert_contains(&explanation.text, "customer -> bank: /pay/1 {id: 2, coins: 10}");
        assert_contains(&explanation.html, "<em>lost</em> <i>/pay/1</i> {balance: 20}");
        assert_contains(&explanation.html, "<div class=\"row lost\" data-group=\"/pay/1\"");
        assert_contains(&explanation.html, "Failed: <b>an error</b> at customer");
        assert!(!explanation.html.contains("Some traffic is not shown"));
    }

    let (_, explanation) = play_explained(&payments().listen_on(&[Transport::Quic]), &Plan::calm(0), "");
    assert_contains(&explanation.html, "Some traffic is not shown");
}

#[test]
fn a_request_that_a_reset_cuts_short_is_shown_as_lost() {
    let plan = "heal 11s\nat 7s reset 1-2 after=5".parse().unwrap();
    assert_contains(&play_explained(&payments(), &plan, "").1.text, "customer -> bank (lost): /pay/1 {id: 2, ");
}

#[test]
fn a_reset_is_shown_when_it_strikes() {
    let test = payments();
    let plan = "heal 11s\nat 7s reset 1-2 after=5".parse().unwrap();
    let text = play_explained(&test, &plan, "").1.text;
    let line = text.lines().find(|line| line.contains("reset bank <-> customer")).unwrap();
    assert!(line.trim_start().starts_with("10."), "{text}");

    let (_, report) = play_recorded(&test, &plan, "");
    assert_eq!(report.faults[0].from.saturating_duration_since(report.begin).as_secs(), 10);
}

#[test]
fn a_formatter_describes_the_messages_that_it_knows() {
    let test = sending(&["known", "unknown", "fatal"]).describe_messages(|protocol, bytes| {
        assert_ne!(bytes, b"\"fatal\"");
        (bytes == b"\"known\"").then(|| format!("a greeting of {protocol}"))
    });
    let (_, explanation) = play_explained(&test, &Plan::calm(0), "");
    for part in ["a greeting of /septa/channel/chat/2.0.0", "2.0.0 \"unknown\"", "2.0.0 \"fatal\""] {
        assert_contains(&explanation.text, part);
    }
    assert_eq!(explanation.text.matches(" -> ").count(), 3, "receipts are not shown: {}", explanation.text);
    assert_contains(&explanation.html, "Failed: <b>a panic</b> at client");
}

#[test]
fn messages_and_log_lines_stay_text_and_the_terminal_gets_few() {
    let (_, explanation) = play_explained(&sending(&["<img src=x>\u{1b}[31m\u{202e}"; 20]), &Plan::calm(0), "");
    assert!(!explanation.html.contains("<img"));
    assert!(!explanation.html.contains(['\u{1b}', '\u{202e}']));
    assert!(!explanation.text.contains(['\u{1b}', '\u{202e}']));
    // The panic is the twelfth log line.
    assert_eq!(explanation.text.matches("server: <img").count(), 11);
    assert_eq!(explanation.text.matches("client -> server").count(), 6);
}

#[test]
fn a_request_of_several_frames_is_one_message() {
    let test = Test::new().faults([]).host("bank", bank).client("client", |cx| async move {
        let requests = cx.node().typed_requests::<String, Receipt>("/pay/1", Format::Json)?;
        requests.request(cx.node().keep(cx.address("bank"))?, &"x".repeat(40_000)).await?;
        Ok(())
    });
    let (_, explanation) = play_explained(&test, &Plan::calm(0), "");
    assert_contains(&explanation.text, "client -> bank: /pay/1 40002 bytes: ");
    assert_contains(&explanation.text, "bank -> client: /pay/1 (resets the stream)");
}

#[test]
fn a_flood_is_named_with_its_hosts_and_protocol() {
    let test = Test::new().faults([]).host("bank", bank).client("client", |cx| async move {
        let payments = cx.node().typed_requests::<Payment, Receipt>("/pay/1", Format::Cbor)?;
        let bank = cx.node().keep(cx.address("bank"))?;
        loop {
            payments.request(bank, &Payment { id: 1, coins: 1 }).await?;
        }
    });
    let test = test.setup(|simulation| simulation.set_max_steps(10_000));
    let (_, explanation) = play_explained(&test, &Plan::calm(0), "");
    assert_contains(&explanation.text, "a flood of messages: the last 1000 were sent at one instant");
    assert_contains(&explanation.text, " 500  client -> bank  /pay/1\n");
    assert_contains(&explanation.html, "a flood of messages");
}
