//! Names the swarm key as a cause when a command fails that dials in the background, as one that searches by mDNS does.

use std::sync::{Arc, Mutex, PoisonError};

use septa_core::{
    Role,
    connection::{CloseReason, ProtocolError},
    hints::without_hint,
    multistream::{self, Foreign},
};
use septa_driver::{
    Node,
    node::{Event, EventFilter, EventKind},
};

use crate::{failure::Failure, output::warn};

/// The text about the latest dial that has probably failed for a swarm key.
#[derive(Default)]
pub(crate) struct KeyMismatch(Arc<Mutex<Option<String>>>);

impl KeyMismatch {
    pub(crate) fn watch(&self, node: &Node) {
        let mut events = node.subscribe(EventFilter::new().kind(EventKind::HandshakeFailed));
        let latest = self.0.clone();
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                if let Event::HandshakeFailed { role: Role::Dialer, remote, reason, .. } = event
                    && let Some(hint) = hint(&reason)
                {
                    let cause = without_hint(&reason, reason.hint().as_deref());
                    let text = format!("cannot connect to {remote}: {cause}; {hint}");
                    *latest.lock().unwrap_or_else(PoisonError::into_inner) = Some(text);
                }
            }
        });
    }

    /// Warns only beside a failure, because the nodes of other networks are normal on a local one.
    pub(crate) fn explain(&self, failure: &Failure) {
        let latest = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(text) = latest
            && failure.is_printed()
            && !failure.to_string().contains("swarm key")
        {
            warn(text);
        }
    }
}

/// The hint for a connection that has probably failed for a wrong or missing swarm key.
pub(crate) fn hint(reason: &CloseReason) -> Option<&'static str> {
    match reason {
        CloseReason::Protocol(ProtocolError::PrivateNetwork(_)) => Some("compare --swarm-key with the peer's"),
        CloseReason::Protocol(ProtocolError::Multistream(multistream::Error::NotLibp2p(Foreign::Unknown))) => {
            Some("check that a libp2p node listens on that port, or add --swarm-key FILE")
        }
        _ => None,
    }
}
