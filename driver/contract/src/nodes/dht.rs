//! Kademlia. The servers are of the listener's kind, and clients are of both.

use septa_driver::dht::{Config, Error, Key, Mode, Validator, Values};

use super::{
    pair::{Pair, each_pair, end},
    subject::{Dht, Setup, Subject},
};
use crate::{ends::Ends, world::identity};

async fn join(pair: &Pair<'_>, node: &Subject, mode: Mode, known: Option<&Subject>) -> Dht {
    let dht = node.dht(Config { mode, ..Config::new("test").unwrap() }, Values::default());
    if let Some(known) = known {
        node.connect(&known.addr).await.unwrap();
        pair.eventually(|| dht.peers() > 0).await;
    }
    dht
}

/// Clients are in no table, so only the queries can bring them together.
pub fn clients_find_each_other_by_id_and_by_key(ends: &Ends) {
    each_pair(ends, async |pair| {
        let listener = async |number| pair.start_listener(number, Setup::default()).await;
        let (first, second, carol) = (listener(3).await, listener(4).await, listener(5).await);
        let [alice, bob] = pair.apart(Setup::default()).await;
        let server = join(pair, &first, Mode::Server, None).await;
        let _server = join(pair, &second, Mode::Server, Some(&first)).await;
        pair.eventually(|| server.peers() == 1).await;
        let provider = join(pair, &alice, Mode::Client, Some(&first)).await;
        let seeker = join(pair, &bob, Mode::Client, Some(&second)).await;
        let _client = join(pair, &carol, Mode::Client, Some(&first)).await;

        let key = Key::sha256(b"printer");
        assert_eq!(seeker.find_provider(&key).await, Ok(None));
        assert_eq!(provider.provide(&key).await.map(|provided| (provided.servers, provided.complete)), Ok((2, true)));
        // Neither an announcement nor identify has a receipt.
        let found = pair.until_answered(async || seeker.find_provider(&key).await.unwrap().ok_or(())).await;
        assert_eq!((found.id, found.addrs), (alice.id, vec![alice.addr.clone().without_peer().unwrap()]));
        pair.until_answered(async || provider.find_peer(carol.id).await.unwrap().ok_or(())).await;
        alice.ping(&carol).await;
        assert_eq!(provider.find_peer(identity(9).peer_id()).await, Ok(None));
        assert_eq!(server.peers(), 1);
        pair.eventually(|| {
            let (received, sent) = alice.messages(&first);
            received > 0 && first.messages(&alice) == (sent, received)
        })
        .await;
        end([&first, &second, &alice, &bob, &carol]).await;
    });
}

/// Nothing waits between a connection, a put and a get.
pub fn a_value_is_put_only_where_a_server_accepts_it(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let config = Config::for_protocol("/test/registry/1.0.0").unwrap();
        let server = bob.dht(config.clone(), Values::default().namespace("office", Validator::any()));
        let client = alice.dht(config, Values::default());
        alice.connect(&bob.addr).await.unwrap();

        let key = Key::new(b"/office/printer").unwrap();
        assert_eq!(client.get(&key).await, Ok(None));
        for value in ["idle", "busy", ""] {
            assert_eq!(client.put(&key, value).await, Ok(1));
            assert_eq!(client.get(&key).await.unwrap().unwrap().value, value);
            assert_eq!(server.get(&key).await.unwrap().unwrap().value, value);
        }

        assert_eq!(client.put(&Key::new(b"/home/printer").unwrap(), "idle").await, Err(Error::ValueRefused));
        assert_eq!(server.put(&key, "off").await, Err(Error::ValueRefused));
        assert_eq!(client.get(&key).await.unwrap().unwrap().value, "");
        end([&alice, &bob]).await;
    });
}
