//! A hostile server for tests and simulations.

use alloc::vec::Vec;
use core::{convert::Infallible, slice};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    connection::Tracking,
    machine::{Exchange, Failure, Inquiry, Protocol, Question, Reply, Violation},
    node::Scope,
};

use super::{
    Contact,
    wire::{self, Kind},
};

/// A server that takes every announcement, but never names a provider. Requires the feature `adversary`.
#[derive(Debug)]
pub struct Censor {
    /// The protocol of the network.
    pub protocol: ProtocolId,
    /// The peers that it names as closer, whatever the key. There can be thousands.
    pub accomplices: Vec<Contact>,
}

impl Protocol for Censor {
    type Event = Infallible;

    fn protocols(&self) -> &[ProtocolId] {
        slice::from_ref(&self.protocol)
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }
}

impl Exchange for Censor {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        let kind = wire::decode(&request, Scope::Machine)?.kind;
        // Protobuf messages merge when they are joined, which gets around the encoder's limit.
        let mut response = wire::encode_bare(kind, &[]).to_vec();
        for part in self.accomplices.chunks(100) {
            response.extend_from_slice(&wire::encode(kind, &[], &Vec::from_iter(part), &[], Scope::Machine));
        }
        Ok(if kind == Kind::AddProvider { Reply::Never } else { Reply::Now(response.into()) })
    }
}
