//! The DHT of a node under test.

use septa_core::PeerId;
use septa_mesh::kad::{Config, Contact, Kademlia, Key, Outcome, Provided, QueryError, QueryId, Record, Target, Values};

use super::{
    hosted::Hosted,
    node::{Inner, Subject},
};

pub(in crate::nodes) enum Dht {
    Async(septa_driver::dht::Dht),
    Host(Hosted<Kademlia>),
}

impl Subject {
    pub(in crate::nodes) fn dht(&self, config: Config, values: Values) -> Dht {
        match &self.inner {
            Inner::Async { node, .. } => Dht::Async(septa_driver::dht::Dht::with_values(node, config, values).unwrap()),
            Inner::Host { embedded, .. } => {
                Dht::Host(Hosted::run(embedded, |host, now| config.run_with_values(host, now, values).unwrap()))
            }
        }
    }
}

impl Dht {
    /// The size of the routing table.
    pub(in crate::nodes) fn peers(&self) -> usize {
        match self {
            Self::Async(dht) => dht.peers().len(),
            Self::Host(hosted) => hosted.with(|dht, _| dht.peers().len()),
        }
    }

    pub(in crate::nodes) async fn find_peer(&self, peer: PeerId) -> Result<Option<Contact>, QueryError> {
        match self {
            Self::Async(dht) => dht.find_peer(peer).await,
            Self::Host(hosted) => Ok(find(hosted, Target::Peer(peer)).await?.pop()),
        }
    }

    pub(in crate::nodes) async fn find_provider(&self, key: &Key) -> Result<Option<Contact>, QueryError> {
        match self {
            Self::Async(dht) => Ok(dht.find_holders(key.clone(), 1).await?.pop()),
            Self::Host(hosted) => Ok(find(hosted, Target::Providers(key.clone())).await?.pop()),
        }
    }

    pub(in crate::nodes) async fn put(&self, key: &Key, value: &'static str) -> Result<usize, QueryError> {
        match self {
            Self::Async(dht) => dht.put(key.clone(), value).await,
            Self::Host(hosted) => {
                let query = hosted.with(|dht, now| dht.put(now, key.clone(), value, 1))?;
                outcome(hosted, query).await;
                hosted.with(|dht, _| dht.take_put(query).unwrap())
            }
        }
    }

    pub(in crate::nodes) async fn get(&self, key: &Key) -> Result<Option<Record>, QueryError> {
        match self {
            Self::Async(dht) => dht.get(key.clone()).await,
            Self::Host(hosted) => {
                let query = hosted.with(|dht, now| dht.get(now, key.clone(), None))?;
                outcome(hosted, query).await;
                hosted.with(|dht, _| dht.take_get(query).unwrap())
            }
        }
    }

    pub(in crate::nodes) async fn provide(&self, key: &Key) -> Result<Provided, QueryError> {
        match self {
            Self::Async(dht) => dht.provide(key.clone()).await,
            Self::Host(hosted) => {
                let outcome = outcome(hosted, hosted.with(|dht, now| dht.provide(now, key.clone()))?).await;
                hosted.with(|dht, _| outcome.provided(dht, key))
            }
        }
    }
}

async fn find(hosted: &Hosted<Kademlia>, target: Target) -> Result<Vec<Contact>, QueryError> {
    let outcome = outcome(hosted, hosted.with(|dht, now| dht.find(now, target, 1))?).await;
    hosted.with(|dht, _| outcome.found(dht))
}

async fn outcome(hosted: &Hosted<Kademlia>, query: QueryId) -> Outcome {
    let mut outcome = Outcome::default();
    while !outcome.is_finished() {
        outcome.handle(hosted.event(|event| (event.query() == query).then(|| event.clone())).await);
    }
    outcome
}
