//! What the explanation of a failure shows of plain connections.

use septa_core::{Format, Identity};
use septa_driver::Node;
use septa_sim_engine::play_explained;

use super::*;

#[test]
fn it_shows_dials_first_lines_lengths_and_closes() {
    let client = |cx: Context| async move {
        let mut stream = TcpStream::connect("server:7").await?;
        for message in [&b"GET /<b> HTTP/1.1\r\nsecond line\r\n"[..], b"\x13/\x1b[2J\xff"] {
            stream.write_all(message).await?;
            stream.read_exact(&mut vec![0; message.len()]).await?;
        }
        drop(stream);
        cx.sleep(SECOND).await;
        Ok(TcpStream::connect("server:8").await.map(drop)?)
    };
    let (_, explanation) = play_explained(&pair(|_| echo(), client), &plan("link latency=10ms write=1"), "");

    let text = &explanation.text;
    assert_contains(text, "tcp/7 connected\n");
    assert_contains(text, "client -> server: tcp/7 (32 bytes) GET /<b> HTTP/1.1\n");
    assert_contains(text, "server -> client: tcp/7 (7 bytes)\n");
    assert_contains(text, "tcp/7 closed by the dialer, after 39 bytes to the listener and 39 back\n");
    assert_contains(text, "client: cannot connect to 10.0.0.1:8: connection refused\n");
    assert_contains(&explanation.html, "GET /&lt;b&gt; HTTP");
    assert!(!explanation.html.contains("Some traffic is not shown"));
}

#[tokio::main(flavor = "current_thread")]
async fn serve_requests(identity: Identity) -> Outcome {
    let node = septa_tokio::start_node(Node::builder(identity)).await?;
    node.typed_requests("/echo/1", Format::Cbor)?.serve(|_, number: u8| async move { number });
    node.bind("0.0.0.0:4001").await?;
    std::future::pending().await
}

#[test]
fn the_records_of_a_node_in_a_process_are_not_shown_as_plain_bytes() {
    let client = |cx: Context| async move {
        let echo = cx.node().typed_requests::<u8, u8>("/echo/1", Format::Cbor)?;
        let server = cx.node().keep(cx.address("server"))?;
        Err(format!("echoed {}", echo.request(server, &7).await?).into())
    };
    let test = Test::new().faults([]).process("server", |cx| serve_requests(cx.identity())).client("client", client);
    let (outcome, explanation) = play_explained(&test, &plan("crypto real\nlink write=5"), "");

    assert_contains(&outcome.result.unwrap_err().to_string(), "echoed 7");
    assert_contains(&explanation.text, "tcp/4001 connected");
    assert!(!explanation.text.contains("bytes)"), "{}", explanation.text);
    assert_contains(&explanation.html, "Some traffic is not shown");
}
