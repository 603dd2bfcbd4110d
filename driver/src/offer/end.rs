//! The parts that a sender and a receiver have in common.

use std::{fmt, future::poll_fn, ops::ControlFlow, pin::pin, task::Poll};

use septa_core::{Instant, group::ExchangeGate, machine::Carrier};
use septa_mesh::{
    bootstrap, discovery,
    folder::{ItemKind, Manifest},
    hash::Kind,
    mdns,
    offer::{Code, PROTOCOL},
};

use crate::{
    blocking::Blocking,
    calls::Call,
    content::{Content, ContentError},
    machine::{Exchange, Observer, Protocol, Running},
    mesh::discovery::Discovery,
    node::{AcceptError, Node},
    waiters::Woken,
};

/// A machine and content, both closed by one code. Dropping it stops them.
pub(super) struct End<M: Exchange> {
    pub(super) node: Node,
    pub(super) content: Content,
    pub(super) gate: Running<ExchangeGate<M>>,
    mdns: Option<Discovery>,
}

impl<M: Exchange<Event: Send> + Send + 'static> End<M> {
    pub(super) async fn open(node: &Node, code: &Code, new: impl FnOnce(Instant) -> M) -> Result<Self, ContentError> {
        let _call = node.begin_call(PROTOCOL).map_err(|_| AcceptError::ShutDown)?;
        let code = code.clone();
        let group = Blocking::new(&**node.runtime(), move || code.group()).done().await.ok_or(ContentError::Closed)?;
        let content = Content::builder(node).group(group.clone()).open().await?;
        let gate = ExchangeGate::new(new(node.runtime().now()), Some(group))?;
        let gate = node.run_observed(gate, Some(Box::new(Discard)))?;
        Ok(Self { node: node.clone(), content, gate, mdns: None })
    }

    /// Makes the node's shutdown wait until the result is dropped.
    pub(super) fn begin_call(&self) -> Result<Call, ContentError> {
        let protocol = self.gate.without_waking(|gate, _| gate.protocols()[0].clone());
        self.node.begin_call(protocol).map_err(|_| ContentError::Closed)
    }

    pub(super) fn start_mdns(&mut self) {
        // Any of the peers can be the other end.
        let mdns_config = mdns::Config { max_connected: usize::MAX, ..mdns::Config::default() };
        let bootstrap_config = bootstrap::Config { min_peers: 0, ..bootstrap::Config::default() };
        let config =
            discovery::Config { bootstrap_config, exchange: false, mdns: true, mdns_config, ..Default::default() };
        // It serves no protocol, so it fails only on a node that was shut down.
        self.mdns = Discovery::start(&self.node, config, None).ok();
    }

    pub(super) fn mdns_problem(&self) -> Option<String> {
        self.mdns.as_ref()?.problems().pop()
    }

    /// Calls `command`, which must leave the machine nothing to send.
    pub(super) fn with<T>(&self, command: impl FnOnce(&mut M) -> T) -> T {
        self.gate.without_waking(|gate, _| command(gate.inner_mut()))
    }

    /// Waits until `take` returns something.
    pub(super) async fn wait<T>(&self, take: impl Fn(&M) -> Option<T>) -> Result<T, ContentError> {
        let mut taken = None;
        let waiting = self.gate.until(|gate| {
            taken = take(gate.inner());
            taken.is_some()
        });
        waiting.await;
        taken.ok_or(ContentError::Closed)
    }
}

impl<M: Exchange> fmt::Debug for End<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("End").field("node", &self.node.peer_id()).finish_non_exhaustive()
    }
}

/// Takes the gate's reports of strangers, which would otherwise stop the machine.
struct Discard;

impl<M: Protocol> Observer<M> for Discard {
    fn before_turn(&mut self, _: &mut M, _: Instant) {}

    fn after_turn(&mut self, carrier: &mut Carrier<M>, _: Instant, _: &mut Woken) -> ControlFlow<()> {
        while carrier.poll_event().is_some() {}
        ControlFlow::Continue(())
    }
}

/// Returns the output of the future that ends first.
pub(super) async fn race<T>(preferred: impl Future<Output = T>, other: impl Future<Output = T>) -> T {
    let mut preferred = pin!(preferred);
    let mut other = pin!(other);
    poll_fn(|cx| match preferred.as_mut().poll(cx) {
        Poll::Pending => other.as_mut().poll(cx),
        ready => ready,
    })
    .await
}

/// The kind that the user sees. A folder that has no listing travels as content of the kind `File`.
pub(super) fn root_kind(manifest: &Manifest) -> Kind {
    if manifest.items()[0].kind == ItemKind::Folder { Kind::Folder } else { Kind::File }
}
