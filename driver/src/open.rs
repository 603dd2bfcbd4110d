//! Dials a peer and opens a stream to it, in one call. The core's [`Opener`] makes every decision.

use std::sync::OnceLock;

use septa_core::{
    PeerId, ProtocolId, ToMultiaddr,
    machine::Unreached,
    node::{DialError, DialFailure},
    opener::{Cause, OpenFailure, OpenId, OpenOutcome, Opener},
};

use crate::{
    connection::Stream,
    error::OpenStreamError,
    machine::{Effect, Handle, HandleOwner, Handled},
    node::{Node, OpenError, ReachError, ShutDown},
};

/// The opener of a node, which its first call starts. `None` if the node had shut down by then.
type Started = OnceLock<Option<HandleOwner<Opener>>>;

/// # Opening streams
impl Node {
    /// Opens a stream for `protocol` to the peer at `address`, and dials it first if it is not connected.
    ///
    /// The address ends in the peer's ID, like the one that [`bind`](Self::bind) returns. For a peer that is connected
    /// or in the address book, its [`PeerId`] is enough. So it is for a peer at one of the node's
    /// [relays](crate::NodeBuilder::relays), or in a DHT that the node has joined.
    ///
    /// A stream stays on its path. So if the peer is relayed, the call waits 2 to 5 s for a hole punch, unless the last
    /// one has failed.
    ///
    /// Returns once the peer has accepted the protocol. [`open_stream`](Self::open_stream) saves that round trip, but
    /// reports a refusal only to a later read.
    ///
    /// A peer that is shutting down or has no room for another stream is asked again for 10 s. A peer that is kept or
    /// has been connected is dialed again for as long, so the call survives its restart. Once a call has waited in vain
    /// for a peer that is not kept, later ones fail with their own dial until it connects again.
    /// [`open_with_wait_for_ready`](Self::open_with_wait_for_ready) chooses otherwise.
    ///
    /// While the connection has [`max_streams`](septa_core::connection::YamuxConfig::max_streams), calls wait in order
    /// until a stream ends. After 10 s the node reports [`LimitReached`](crate::node::Event::LimitReached). Drop the
    /// future to give up.
    ///
    /// # Errors
    /// See [`OpenError`]. No data was sent.
    pub async fn open(&self, address: impl ToMultiaddr, protocol: impl AsRef<str>) -> Result<Stream, OpenError> {
        self.open_with_choice(address, protocol, None).await
    }

    /// Works like [`open`](Self::open), and chooses whether to wait for a peer that is away or shutting down.
    ///
    /// With true, it dials until it succeeds, so give it a timeout of your own. With false, it fails with its own dial.
    /// A cause that will not pass, such as a wrong key, ends it either way.
    ///
    /// # Errors
    /// See [`OpenError`]. No data was sent.
    pub async fn open_with_wait_for_ready(
        &self,
        address: impl ToMultiaddr,
        protocol: impl AsRef<str>,
        wait_for_ready: bool,
    ) -> Result<Stream, OpenError> {
        self.open_with_choice(address, protocol, Some(wait_for_ready)).await
    }

    async fn open_with_choice(
        &self,
        address: impl ToMultiaddr,
        protocol: impl AsRef<str>,
        wait_for_ready: Option<bool>,
    ) -> Result<Stream, OpenError> {
        let protocol = ProtocolId::new(protocol.as_ref()).map_err(OpenError::InvalidProtocol)?;
        let parsed = address.to_multiaddr().map_err(OpenError::InvalidAddress)?;
        let peer = match parsed.peer_id() {
            Some(peer) if parsed.protocols().count() == 1 => peer,
            _ => {
                let (peer, address) = self.peer_at(&address).map_err(OpenError::InvalidAddress)?;
                self.remember(peer, &address).map_err(unreachable)?;
                peer
            }
        };

        let started = self.extension::<Started>();
        let opener = started.get_or_init(|| HandleOwner::run(&self.without_lease(), "opener", Opener::default()).ok());
        let opener = opener.as_ref().ok_or_else(|| unreachable(ShutDown.into()))?;

        let id = opener.with_round(|opener, _| {
            let id = opener.open(peer, protocol);
            if let Some(wait_for_ready) = wait_for_ready {
                opener.set_wait_for_ready(id, wait_for_ready);
            }
            id
        });
        let _call = Call { opener, id };
        let outcome = opener.completion(id).await;
        match outcome.result {
            Ok(id) => {
                let mut stream = opener.take_stream(id).ok_or(ShutDown)?;
                stream.lease = self.lease.clone();
                Ok(stream)
            }
            Err(failure) => Err(self.open_error(failure)),
        }
    }

    fn open_error(&self, OpenFailure { peer, cause, .. }: OpenFailure) -> OpenError {
        match cause {
            Cause::Refused(reason) => OpenError::Stream { peer, error: OpenStreamError::Refused(reason) },
            Cause::Lost(reason) => OpenError::Stream { peer, error: OpenStreamError::ConnectionLost(reason) },
            Cause::Unreached(cause) => unreachable(self.reach_error(peer, cause)),
            Cause::NotDialed => unreachable(ReachError::Ended { peer, state: self.state(&peer) }),
            Cause::Closed => unreachable(ShutDown.into()),
        }
    }

    fn reach_error(&self, peer: PeerId, cause: Unreached) -> ReachError {
        match cause {
            Unreached::NotDialed(error) => ReachError::Refused { peer, error },
            Unreached::Failed { attempts, retry_at } => {
                let retry_in = retry_at.map(|at| at.saturating_duration_since(self.runtime().now()));
                ReachError::Failed { peer, attempts, retry_in }
            }
            Unreached::Final(DialFailure::Closed(reason)) | Unreached::Busy(reason) => {
                ReachError::Lost { peer, reason: Box::new(reason) }
            }
            Unreached::Final(DialFailure::Denied(_)) => ReachError::Refused { peer, error: DialError::Banned },
            Unreached::Final(_) => match self.with_core(|core| core.only_limited_relay(&peer)) {
                Some(circuit) => ReachError::OnlyLimitedRelay { peer, relay: circuit.relay },
                None => ReachError::Ended { peer, state: self.state(&peer) },
            },
        }
    }
}

fn unreachable(error: ReachError) -> OpenError {
    OpenError::Unreachable(Box::new(error))
}

impl Handled for Opener {
    type Interest = OpenId;

    fn sort(outcome: &OpenOutcome) -> Effect<OpenId> {
        Effect::Completes(outcome.id)
    }

    fn close(&mut self) {
        self.close();
    }

    fn is_closed(&self) -> bool {
        self.is_closed()
    }
}

/// Cancels a call when its future is dropped, and gives up a stream that the future has not taken.
struct Call<'a> {
    opener: &'a Handle<Opener>,
    id: OpenId,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.opener.with(|opener| opener.cancel(self.id));
        if let Some(OpenOutcome { result: Ok(stream), .. }) = self.opener.take_event(self.id) {
            self.opener.take_stream(stream);
        }
    }
}
