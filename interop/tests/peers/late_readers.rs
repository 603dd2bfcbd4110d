//! Septa ends its connection after an upload that the stock peer begins to read only 3 s later.

use std::time::Duration;

use septa_core::{connection::codes::connection, node::Event};
use septa_driver::{Connection, Node, Stream};
use septa_interop::{LATE, exchange::pattern};
use tokio::time::timeout;

use crate::peer::{ANSWER, Peer, Program};

/// The reader grants no credit for the first length. For the second, go-libp2p does.
const LENGTHS: [usize; 2] = [10_000, 200_000];

macro_rules! table {
    ($($peer:ident: $program:ident over $transport:ident,)*) => {$(
        mod $peer {
            use crate::{late_readers::{End, upload_and_end}, peer::Program::$program};

            crate::transport::over! { $transport:
                gets_all_after_a_shutdown: upload_and_end($program, End::Shutdown),
                gets_all_after_a_disconnect: upload_and_end($program, End::Disconnect),
                gets_all_after_a_close_with_a_code: upload_and_end($program, End::OwnCode),
                gets_all_after_an_eviction_or_septa_reports_it: upload_and_end($program, End::Eviction),
            }
        }
    )*};
}

table! {
    go: Go over Tcp,
    js: Js over Tcp,
    js2: Js2 over Tcp,
    old_go: OldGo over Tcp,
    py: Py over Tcp,
    rust: Rust over Tcp,
}

mod quic {
    table! {
        go: Go over Quic,
        rust: Rust over Quic,
    }
}

/// rust-libp2p shows even a reset as the end of the stream.
mod cut {
    macro_rules! table {
        ($($peer:ident: $program:ident,)*) => {$(
            mod $peer {
                #[tokio::test]
                async fn does_not_take_an_unfinished_upload_for_a_whole_one() {
                    crate::late_readers::cut_an_upload(crate::peer::Program::$program).await;
                }
            }
        )*};
    }

    table! {
        go: Go,
        js: Js,
        js2: Js2,
        py: Py,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Shutdown,
    Disconnect,
    OwnCode,
    /// The close of a full node, which does not wait for a slow peer.
    Eviction,
}

struct Upload {
    stock: Peer,
    node: Node,
    connection: Connection,
    stream: Stream,
}

impl Upload {
    async fn begin(program: Program, length: usize) -> Self {
        let stock = Peer::start(program, 2).await;
        let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
        let connection = node.connect_to(&stock.addr.parse().unwrap()).await.unwrap();
        let mut stream = connection.open_stream(&[LATE.as_ref().parse().unwrap()]).await.unwrap();
        stream.negotiated().await.unwrap();
        stream.send(&pattern(length)).await.unwrap();
        Self { stock, node, connection, stream }
    }
}

async fn upload_and_end(program: Program, end: End) {
    let case = async |length: usize| {
        let Upload { mut stock, node, connection, mut stream } = Upload::begin(program, length).await;
        let mut events = node.events();
        stream.finish().unwrap();
        drop(stream);

        match end {
            End::Shutdown => node.shutdown_gracefully(Duration::from_secs(30)).await.unwrap(),
            End::Disconnect => node.disconnect(connection.peer_id()).unwrap(),
            End::OwnCode => connection.close(42),
            End::Eviction => connection.close(connection::RESOURCE_LIMIT),
        }
        timeout(ANSWER, connection.closed()).await.unwrap();
        let _ = node.shutdown_gracefully(Duration::from_secs(30)).await;

        let mut is_reported = false;
        while let Some(event) = events.next().await {
            is_reported |= matches!(event, Event::Undelivered(_));
        }
        if !(end == End::Eviction && is_reported) {
            assert_eq!((stock.ask("sunk").await, is_reported), (length.to_string(), false), "{stock:?}");
        }
    };
    futures::future::join_all(LENGTHS.map(case)).await;
}

async fn cut_an_upload(program: Program) {
    let mut upload = Upload::begin(program, 1000).await;
    upload.node.disconnect(upload.connection.peer_id()).unwrap();
    let outcome = upload.stock.ask("sunk").await;
    assert!(outcome.parse::<usize>().is_err(), "{:?} has read {outcome} bytes and an end", upload.stock);
}
