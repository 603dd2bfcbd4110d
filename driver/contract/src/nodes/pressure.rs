//! Backpressure from stalled and slow readers.

use bytes::Bytes;
use futures_util::{FutureExt, future::join};
use septa_core::{
    connection::{ReadError, codes},
    protocol::perf::Progress,
};

use super::{
    pair::{each_pair, end},
    streams::{exchange, stream},
    subject::{Setup, Stream, Subject},
};
use crate::{ends::Ends, world::pattern};

/// More bytes than an unread stream accepts.
const MUCH: usize = 3 * 1024 * 1024;
/// An unread stream accepts at least the peer's window.
const WINDOW: usize = 256 * 1024;
/// An unread stream accepts at most the peer's window and the local send queue.
const MOST: usize = 1024 * 1024;
/// A QUIC stream starts with a larger window.
const MOST_OVER_QUIC: usize = MOST + septa_core::quic::STREAM_WINDOW as usize - WINDOW;

/// Round trips without progress after which a writer is taken to be stopped.
const QUIET: usize = 5;

/// Writes until the stream blocks: a window was sent, and then several round trips pass without progress.
///
/// Returns the data that is left.
pub(super) async fn fill(from: &Subject, to: &Subject, stream: &mut Stream) -> Bytes {
    let (mut data, mut quiet) = (Bytes::from(pattern(MUCH)), 0);
    while quiet < QUIET || MUCH - data.len() < WINDOW {
        let before = data.len();
        // Dropping the write loses nothing.
        assert_eq!(stream.write_chunk(&mut data).now_or_never(), None, "the stream takes everything");
        from.ping(to).await;
        quiet = if data.len() < before { 0 } else { quiet + 1 };
    }
    let taken = MUCH - data.len();
    let most = if to.addr.transport() == Some(septa_core::multiaddr::Transport::Quic) { MOST_OVER_QUIC } else { MOST };
    assert!(taken <= most, "{taken} bytes were taken and not read");
    data
}

async fn write_rest(stream: &mut Stream, mut rest: Bytes) {
    stream.write_chunk(&mut rest).await.unwrap();
    stream.finish();
}

/// A stream accepts data up to its windows, and more only when the peer reads.
pub fn a_writer_stops_at_the_windows_and_goes_on_when_the_reader_does(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let (mut stream, mut inbound) = stream(&alice, &bob).await;
        let rest = fill(&alice, &bob, &mut stream).await;
        let ((), received) = join(write_rest(&mut stream, rest), inbound.read_to_end()).await;
        assert!(received == pattern(MUCH));
        drop((stream, inbound));
        end([&alice, &bob]).await;
    });
}

/// A full stream does not block others, and a slow reader receives everything.
pub fn a_slow_reader_holds_up_nobody_else(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let (mut slow, mut inbound) = stream(&alice, &bob).await;
        let rest = fill(&alice, &bob, &mut slow).await;
        exchange(&alice, &bob, &pattern(MOST)).await;
        let read = async {
            let mut received = Vec::new();
            for max in 1..200 {
                received.extend(inbound.read_up_to(max).await.unwrap().unwrap());
                bob.ping(&alice).await;
            }
            received.extend(inbound.read_to_end().await);
            received
        };
        let ((), received) = join(write_rest(&mut slow, rest), read).await;
        assert!(received == pattern(MUCH));
        drop((slow, inbound));
        end([&alice, &bob]).await;
    });
}

/// Perf transfers every byte both ways, and a longer download than the server allows is refused.
pub fn perf_moves_more_than_a_window_up_to_its_limit(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup { perf: Some(700_000), ..Setup::default() }).await;
        assert_eq!(alice.perf(&bob, 600_001, 700_000).await, Ok(Progress { uploaded: 600_001, downloaded: 700_000 }));
        assert_eq!(alice.perf(&bob, 0, 700_001).await, Err(ReadError::Reset(codes::stream::RESOURCE_LIMIT)));
        end([&alice, &bob]).await;
    });
}
