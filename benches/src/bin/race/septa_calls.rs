//! Typed requests between two nodes of Septa on tokio, as the guide shows them.

use std::{marker::PhantomData, sync::Arc};

use septa_core::{Format, Identity, PeerId};
use septa_driver::{
    Node, Runtime as _,
    requests::{RequestOptions, TypedRequests},
};
use septa_race_scenarios::{Calls, Failure, Job, Server};
use septa_tokio::TokioRuntime;

use crate::septa::{Setup, for_crowd};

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

impl<S: Setup, const IS_NAMED: bool> Calls for SeptaCalls<S, IS_NAMED> {
    async fn listen(server: Arc<Server>) -> Result<String, Failure> {
        let (node, requests) = Self::start()?;
        requests.serve(move |_peer, job| std::future::ready(server.mirror(job)));
        Ok(node.bind(S::listen_addr()).await?.to_string())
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
