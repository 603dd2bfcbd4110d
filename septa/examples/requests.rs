//! A key-value server with typed requests, and its client.
//!
//! Run it with `cargo run -p septa --example requests`.

use std::collections::BTreeMap;

use septa::{Format, TypedRequests};
use serde::{Deserialize, Serialize};

const PROTOCOL: &str = "/example/store/1";
/// Any peer can send requests, so the store needs a limit.
const MAX_KEYS: usize = 100;

#[derive(Serialize, Deserialize, Debug)]
enum Request {
    Put { key: String, value: u64 },
    Get { key: String },
}

#[derive(Serialize, Deserialize, Debug)]
enum Response {
    Stored,
    Full,
    Value(Option<u64>),
}

/// The handler does no I/O, so `septa::fuzz` can test it alone.
fn handle(store: &mut BTreeMap<String, u64>, request: Request) -> Response {
    match request {
        Request::Put { key, .. } if store.len() == MAX_KEYS && !store.contains_key(&key) => Response::Full,
        Request::Put { key, value } => {
            store.insert(key, value);
            Response::Stored
        }
        Request::Get { key } => Response::Value(store.get(&key).copied()),
    }
}

async fn serve(requests: TypedRequests<Request, Response>) {
    let mut store = BTreeMap::new();
    while let Some((request, responder)) = requests.next().await {
        let response = handle(&mut store, request);
        responder.respond(&response);
    }
}

#[tokio::main]
async fn main() -> septa::Result<()> {
    let server = septa::start().await?;
    tokio::spawn(serve(server.typed_requests(PROTOCOL, Format::Cbor)?));
    let address = server.bind("127.0.0.1:0").await?;

    let client = septa::start().await?;
    let store = client.typed_requests::<Request, Response>(PROTOCOL, Format::Cbor)?;
    let peer = client.keep(&address)?;

    let requests = [
        Request::Put { key: "apples".into(), value: 3 },
        Request::Get { key: "apples".into() },
        Request::Get { key: "pears".into() },
    ];
    for request in requests {
        let response = store.request(peer, &request).await?;
        println!("{request:?} -> {response:?}");
    }
    Ok(())
}
