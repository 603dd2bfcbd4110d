//! The bytes and seconds that a relay with the default limits gives to a circuit.

use futures_util::future::join;
use septa_contract::world::pattern;
use septa_driver::{Stream, nat::RelayConfig};

use super::{Internet, LATENCY, SECOND, by_hand::Client};

const BYTES: usize = 128 * 1024;

async fn circuit(internet: &Internet) -> [Stream; 2] {
    let relay = internet.relay(RelayConfig::default()).await;
    let source = Client::new(internet, &relay, |node| node).await;
    source.circuit_to(&mut Client::new(internet, &relay, |node| node).await).await
}

/// Returns all input, and whether it has ended gracefully.
async fn read_all(stream: &mut Stream) -> (Vec<u8>, bool) {
    let mut all = Vec::new();
    loop {
        match stream.read_chunk().await {
            Ok(Some(chunk)) => all.extend_from_slice(&chunk),
            end => return (all, end.is_ok()),
        }
    }
}

#[test]
fn each_direction_carries_exactly_its_limit() {
    for (seed, len) in (0..).zip([BYTES - 1, BYTES, BYTES + 1, 8 * BYTES]) {
        for is_from_target in [false, true] {
            Internet::run_seeded(seed, async |internet| {
                let mut ends = circuit(internet).await;
                ends.rotate_left(is_from_target.into());
                let ([mut writer, mut reader], data) = (ends, pattern(len));
                // The other direction has a budget of its own.
                reader.send(&pattern(BYTES)).await.unwrap();
                reader.finish().unwrap();
                assert!(read_all(&mut writer).await == (pattern(BYTES), true));

                let writing = async { writer.send(&data).await.and_then(|()| writer.finish()) };
                let (_, (arrived, has_finished)) = join(writing, read_all(&mut reader)).await;
                assert_eq!((arrived.len(), has_finished), (len.min(BYTES), len <= BYTES), "{len} bytes");
                assert!(data.starts_with(&arrived));
            });
        }
    }
}

#[test]
fn a_circuit_lasts_exactly_two_minutes() {
    Internet::run(async |internet| {
        let [mut source, mut target] = circuit(internet).await;
        // The relay began to count when it sent the status, which has just arrived.
        let end = internet.now().saturating_add(120 * SECOND - LATENCY);
        let margin = SECOND / 1000;
        let writing = async {
            internet.sleep(end.saturating_duration_since(internet.now()) - LATENCY - margin).await;
            source.send(b"in time").await.unwrap();
            internet.sleep(2 * margin).await;
            source.send(b"too late").await.unwrap();
            read_all(&mut source).await
        };
        let (at_source, at_target) = join(writing, read_all(&mut target)).await;
        assert_eq!((at_source, at_target), ((vec![], false), (b"in time".to_vec(), false)));
        assert_eq!(internet.since(end), LATENCY);
    });
}
