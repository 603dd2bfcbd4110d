//! A graceful shutdown beside a DHT that peers go on asking.

use std::time::Duration;

use septa::{Format, dht::Dht, sim::Test};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_late_stream_of_a_machine_is_not_taken_for_the_applications() {
    Test::new()
        .faults([])
        .client("server", |cx| async move {
            let _dht = Dht::join(cx.node(), "office")?;
            let notes = cx.node().typed_channel::<()>("notes", Format::Json)?;
            cx.sleep(5 * SECOND).await;

            // Its acknowledgement ends a stage of the shutdown, and can arrive with a stream for the DHT.
            notes.send(cx.peer_id("client"), &()).await?;
            Ok(cx.node().shutdown_gracefully(60 * SECOND).await?)
        })
        .client("client", |cx| async move {
            let notes = cx.node().typed_channel::<()>("notes", Format::Json)?;
            cx.node().keep(cx.address("server"))?;
            notes.recv().await;
            for _ in 0..100 {
                let open = cx.node().open(cx.peer_id("server"), "/office/kad/1.0.0");
                let _ = cx.timeout(Duration::from_millis(1), open).await;
            }
            cx.sleep(SECOND).await;
            Ok(())
        })
        .check(0..20);
}
