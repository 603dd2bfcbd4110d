//! Typed requests between two nodes of Septa on tokio, as the guide shows them.

use std::{marker::PhantomData, sync::Arc};

use septa_core::{Format, Identity, PeerId, node::Config};
use septa_driver::{
    Node, Runtime as _,
    requests::{RequestOptions, TypedRequests},
};
use septa_race_scenarios::{CROWD, Calls, Failure, Job, Server};
use septa_tokio::TokioRuntime;

use crate::septa::Setup;

/// With `IS_NAMED`, it uses `requests(..).typed(..)` in place of `typed_requests`.
pub(crate) struct SeptaCalls<S, const IS_NAMED: bool> {
    requests: TypedRequests<Job, Job>,
    server: PeerId,
    setup: PhantomData<S>,
}

impl<S: Setup, const IS_NAMED: bool> SeptaCalls<S, IS_NAMED> {
    fn start() -> Result<(Node, TypedRequests<Job, Job>), Failure> {
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let node = septa_tokio::build_node(S::node(Node::builder(identity).config(for_crowd())))?;
        let requests = if IS_NAMED {
            node.requests("race", RequestOptions::default())?.typed(Format::Cbor)
        } else {
            node.typed_requests("/race/1", Format::Cbor)?
        };
        Ok((node, requests))
    }
}

/// Admits a crowd that comes from one address.
fn for_crowd() -> Config {
    let max = 2 * CROWD;
    let mut config = Config { max_connections: max, max_inbound: max, max_per_prefix: max as u32, ..Config::default() };
    for rates in [&mut config.connect_rates, &mut config.handshake_rates] {
        rates.prefix.burst = max as u32;
        rates.overall.burst = max as u32;
    }
    config
}

impl<S: Setup, const IS_NAMED: bool> Calls for SeptaCalls<S, IS_NAMED> {
    async fn listen(server: Arc<Server>) -> Result<String, Failure> {
        let (node, requests) = Self::start()?;
        requests.serve(move |_peer, job| std::future::ready(server.mirror(job)));
        Ok(node.listen(&S::listen_addr().parse()?).await?.to_string())
    }

    async fn dial(address: &str) -> Result<Self, Failure> {
        let (node, requests) = Self::start()?;
        let server = node.connect_to(&address.parse()?).await?.peer_id();
        Ok(Self { requests, server, setup: PhantomData })
    }

    async fn call(&self, job: Job) -> Result<Job, Failure> {
        Ok(self.requests.request(self.server, &job).await?)
    }
}
