//! Carries Raft's messages between the servers, as Septa's typed requests.

use std::collections::BTreeSet;

use openraft::{
    EmptyNode, RaftNetworkFactory, RaftNetworkV2,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendError, VoteRequest, VoteResponse},
    type_config::alias::{LogIdOf, SnapshotOf, VoteOf},
};
use septa::{Format, Node, PeerId, TypedRequests};

use crate::{Raft, Types, store::no_snapshots};

/// The form of [`AppendResult`] that serde can encode.
type AppendResponse = Result<Option<LogIdOf<Types>>, StreamAppendError<Types>>;

#[derive(Clone)]
pub struct Network {
    appends: TypedRequests<AppendEntriesRequest<Types>, AppendResponse>,
    votes: TypedRequests<VoteRequest<Types>, VoteResponse<Types>>,
}

impl Network {
    pub fn new(node: &Node) -> septa::Result<Self> {
        let appends = node.typed_requests("/raft/append/1", Format::Cbor)?;
        let votes = node.typed_requests("/raft/vote/1", Format::Cbor)?;
        Ok(Self { appends, votes })
    }

    /// Passes the requests of `members` to Raft. Those of other peers are dropped, which refuses them.
    pub async fn serve(&self, raft: &Raft, members: &BTreeSet<PeerId>) -> septa::Result<()> {
        loop {
            tokio::select! {
                            Some((request, responder)) = self.appends.next() => {
                                if members.contains(&responder.peer()) {
                                    let result = raft.append_entries(request).await?;
            responder.respond(&result.map_err(Into::into));
                                }
                            }
                            Some((request, responder)) = self.votes.next() => {
                                if members.contains(&responder.peer()) {
                                    responder.respond(&raft.vote(request).await?);
                                }
                            }
                            else => return Ok(()),
                        }
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, id: PeerId, _node: &EmptyNode) -> Peer {
        Peer { id, network: self.clone() }
    }
}

pub struct Peer {
    id: PeerId,
    network: Network,
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let response = self.network.appends.request(self.id, &request).await;
        let result = response.map_err(|error| Unreachable::new(&error))?;
        Ok(result.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let response = self.network.votes.request(self.id, &request).await;
        response.map_err(|error| Unreachable::new(&error).into())
    }

    async fn full_snapshot(
        &mut self,
        _vote: VoteOf<Types>,
        _snapshot: SnapshotOf<Types, ()>,
        _cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(Unreachable::new(&no_snapshots()).into())
    }
}
