//! A topic of a node under test.

use std::{sync::Arc, time::Duration};

use septa_core::Multiaddr;
use septa_mesh::{
    discovery, exchange,
    gossip::{self, Verdict},
    topics::{Event, Mesh, Message, TopicOptions},
};

use super::{
    hosted::Hosted,
    node::{Inner, Subject},
};
use crate::world::{LONG, identity};

const NAME: &str = "news";

type Validator = fn(&[u8]) -> Verdict;

pub(in crate::nodes) enum Topic {
    Async(septa_driver::mesh::Topic),
    /// It validates only while a caller receives.
    Host(Hosted<Mesh>, Option<Validator>),
}

impl Subject {
    /// Starts a mesh that finds its peers from `bootstrap`, and subscribes.
    pub(in crate::nodes) fn subscribe(&self, bootstrap: Option<Multiaddr>, validator: Option<Validator>) -> Topic {
        // A busy machine must not look like a slow validator.
        let config = gossip::Config { validation_timeout: LONG, ..gossip::Config::default() };
        // A response leads to two dials at most, and the next one would take half a minute.
        let exchange_config = exchange::Config { interval: Duration::from_secs(1), ..exchange::Config::default() };
        match &self.inner {
            Inner::Async { node, .. } => {
                let builder = septa_driver::mesh::Mesh::builder(node).gossip(config).exchange_config(exchange_config);
                let mesh = builder.bootstrap(bootstrap).build().unwrap();
                let options = validator.into_iter().fold(septa_driver::mesh::TopicOptions::new(), |options, judge| {
                    options.validator(move |message| judge(&message.data))
                });
                Topic::Async(mesh.subscribe_with(NAME, options).unwrap())
            }
            Inner::Host { embedded, .. } => {
                let discovery = discovery::Config { exchange_config, ..discovery::Config::default() };
                let builder = Mesh::builder().gossip(config).discovery(discovery).bootstrap(bootstrap);
                let identity = Arc::new(identity(self.number));
                let hosted = Hosted::run(embedded, |host, now| {
                    builder.run_on(host, now, self.runtime.unix_time(), identity).unwrap()
                });
                let options = TopicOptions::new().validate(usize::from(validator.is_some()));
                hosted.with(|mesh, now| mesh.subscribe_with(now, NAME, options)).unwrap();
                Topic::Host(hosted, validator)
            }
        }
    }
}

impl Subject {
    /// Starts a mesh that finds its peers by mDNS, and subscribes.
    pub(in crate::nodes) fn subscribe_nearby(&self) -> Topic {
        match &self.inner {
            Inner::Async { node, .. } => Topic::Async(
                septa_driver::mesh::Mesh::builder(node).mdns(true).build().unwrap().subscribe(NAME).unwrap(),
            ),
            Inner::Host { embedded, .. } => {
                let (builder, identity) = (Mesh::builder().mdns(true), Arc::new(identity(self.number)));
                let hosted = Hosted::run(embedded, |host, now| {
                    builder.run_on(host, now, self.runtime.unix_time(), identity).unwrap()
                });
                hosted.with(|mesh, now| mesh.subscribe_with(now, NAME, TopicOptions::new())).unwrap();
                Topic::Host(hosted, None)
            }
        }
    }
}

impl Topic {
    pub(in crate::nodes) async fn wait_for_peers(&self, count: usize) {
        match self {
            Self::Async(topic) => topic.wait_for_peers(count).await.unwrap(),
            Self::Host(hosted, _) => {
                while !hosted.with(|mesh, _| mesh.wait_for_peers(NAME, count)).unwrap() {
                    hosted.event(|event| matches!(event, Event::Peers(_)).then_some(())).await;
                }
            }
        }
    }

    /// Returns the number of peers that the message was sent to.
    pub(in crate::nodes) async fn publish(&self, data: &[u8]) -> usize {
        match self {
            Self::Async(topic) => topic.publish(data).await.unwrap(),
            Self::Host(hosted, _) => hosted.with(|mesh, now| mesh.publish(now, NAME, data)).unwrap(),
        }
    }

    pub(in crate::nodes) fn try_recv(&self) -> Option<Message> {
        match self {
            Self::Async(topic) => topic.try_recv().ok()?,
            Self::Host(hosted, _) => hosted.with(|mesh, _| mesh.try_next(NAME)).ok()?,
        }
    }

    pub(in crate::nodes) async fn recv(&self) -> Message {
        match self {
            Self::Async(topic) => topic.recv().await.unwrap(),
            Self::Host(hosted, validator) => loop {
                let verdict = hosted.event(|event| match event {
                    Event::Validate { ticket, message, .. } => Some(Some((*ticket, validator.unwrap()(&message.data)))),
                    Event::Readable(_) => Some(None),
                    _ => None,
                });
                match verdict.await {
                    Some((ticket, verdict)) => assert!(hosted.with(|mesh, now| mesh.judge(now, ticket, verdict))),
                    None => return hosted.with(|mesh, _| mesh.try_next(NAME)).unwrap().unwrap(),
                }
            },
        }
    }
}
