//! Finds an actor of kameo on the local network, and asks it to add a number. It uses nothing of kameo or rust-libp2p.

use std::{env, time::Duration};

use cbor4ii::core::Value;
use septa::{
    Format, PeerId,
    dht::{Config, Dht, Key, Mode},
    topics::Mesh,
};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

/// The message of the actor.
#[derive(Serialize)]
struct Add {
    amount: i64,
}

/// kameo's envelope is CBOR, and the message in it is MessagePack.
#[derive(Serialize, Deserialize)]
enum Request {
    Ask {
        actor_id: ByteBuf,
        actor_remote_id: String,
        message_remote_id: String,
        payload: Vec<u8>,
        mailbox_timeout: Option<Duration>,
        reply_timeout: Option<Duration>,
        immediate: bool,
    },
}

#[derive(Serialize, Deserialize)]
enum Response {
    Ask(Result<Vec<u8>, Value>),
}

struct Actor {
    peer: PeerId,
    id: ByteBuf,
    type_name: String,
}

#[tokio::main]
async fn main() -> septa::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, amount] = &arguments[..] else { return Err("usage: ask ACTOR NUMBER".into()) };
    let add = Add { amount: amount.parse()? };

    let node = septa::start().await?;
    let config = Config { mode: Mode::Client, ..Config::for_protocol("/kameo/registry/1.0.0")? };
    let registry = Dht::with_config(&node, config)?;
    let messaging = node.typed_requests::<Request, Response>("/kameo/messaging/1.0.0", Format::Cbor)?;
    let _discovery = Mesh::builder(&node).mdns(true).build()?;

    let actor = find(&registry, name).await?;
    let request = Request::Ask {
        actor_id: actor.id,
        actor_remote_id: actor.type_name,
        message_remote_id: "add".to_owned(),
        payload: rmp_serde::to_vec_named(&add)?,
        mailbox_timeout: None,
        reply_timeout: None,
        immediate: false,
    };
    let Response::Ask(outcome) = messaging.request(actor.peer, &request).await?;
    let reply = outcome.map_err(|error| format!("the actor has failed: {error:?}"))?;

    println!("the total is {}", rmp_serde::from_slice::<i64>(&reply)?);
    Ok(())
}

/// A node provides the name of its actor, and describes the actor in a value.
async fn find(registry: &Dht, name: &str) -> septa::Result<Actor> {
    let providers = registry.find_holders(Key::new(name.as_bytes())?, 1).await?;
    let peer = providers.first().ok_or("no actor has this name")?.id;

    let key = Key::new(format!("{name}:meta:{peer}").as_bytes())?;
    let record = registry.get(key).await?.ok_or("the actor has no registration")?;
    Ok(parse_registration(peer, &record.value).ok_or("the actor's registration is malformed")?)
}

/// The value has the length of the peer id, the actor's id (a number and that peer id), and the name of its type.
fn parse_registration(peer: PeerId, value: &[u8]) -> Option<Actor> {
    let (peer_id_len, rest) = value.split_first()?;
    let (id, type_name) = rest.split_at_checked(size_of::<u64>() + usize::from(*peer_id_len))?;
    Some(Actor { peer, id: ByteBuf::from(id), type_name: str::from_utf8(type_name).ok()?.to_owned() })
}
