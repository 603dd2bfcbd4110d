//! A caller chooses whether to wait for a server that is away.

use std::time::Duration;

use septa::{Format, Node, NodeConfig, sim::Test};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn calls_wait_for_a_stopped_server_as_they_are_told() {
    Test::new()
        .faults([])
        .host("server", |cx| async move {
            cx.node().typed_requests("/job/1", Format::Json)?.serve(|_peer, (): ()| async {});
            cx.node().serve("/feed/1", |_peer, _stream| async { Ok(()) })?;
            Ok(())
        })
        .client("client", |cx| async move {
            let node = cx.node().clone();
            let server = node.keep(cx.address("server"))?;
            let jobs = node.typed_requests::<(), ()>("/job/1", Format::Json)?.with_timeout(100 * SECOND);
            jobs.request(server, &()).await?;
            cx.kill("server").await;
            cx.sleep(SECOND).await;

            let at_once = jobs.with_wait_for_ready(false);
            assert!(cx.timeout(SECOND, at_once.request(server, &())).await?.unwrap_err().is_unhandled());
            assert!(cx.timeout(SECOND, at_once.untyped().request(server, "null", 100 * SECOND)).await?.is_err());
            assert!(cx.timeout(SECOND, node.open_with_wait_for_ready(server, "/feed/1", false)).await?.is_err());

            let open = cx.spawn(async move {
                node.open_with_wait_for_ready(server, "/feed/1", true).await?.finish()?;
                Ok(())
            });
            cx.sleep(60 * SECOND).await;
            cx.restart("server").await;
            open.await;
            Ok(())
        })
        .check(0..1);
}

#[tokio::test]
async fn a_call_that_does_not_wait_for_a_full_server_names_the_limits() -> septa::Result<()> {
    let config = NodeConfig { max_per_prefix: 1, ..NodeConfig::default() };
    let server = septa::start_node(Node::builder(septa::new_identity()?).config(config)).await?;
    let address = server.bind("/ip4/127.0.0.1/tcp/0").await?;
    let first = septa::start().await?;
    first.connect_to(&address).await?;

    let second = septa::start().await?;
    let connected = second.connect_to(&address).await.unwrap_err().to_string();
    let opened = second.open_with_wait_for_ready(&address, "/feed/1", false).await.unwrap_err().to_string();
    for error in [connected, opened] {
        assert!(error.contains("at its limit or rate of connections"), "{error}");
    }
    Ok(())
}
