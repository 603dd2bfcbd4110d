use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use septa::{
    Bytes, Instant, PeerId, ProtocolId,
    protocol::{Arrival, Exchange, Failure, Inquiry, Protocol, Question, Reply, Role, Violation},
};

#[derive(Default)]
pub(crate) struct Heights {
    own: Bytes,
    unasked: BTreeSet<PeerId>,
    /// The peers of the open requests, by the request's id.
    asked: BTreeMap<u64, PeerId>,
    last_id: u64,
    events: VecDeque<(PeerId, u64)>,
}

impl Heights {
    pub(crate) fn new(own: u64) -> Self {
        Self { own: Bytes::copy_from_slice(&own.to_be_bytes()), ..Self::default() }
    }

    fn receive(&mut self, peer: PeerId, message: &[u8]) -> Result<(), Violation> {
        let bytes = message.try_into().map_err(|_| Violation)?;
        self.events.push_back((peer, u64::from_be_bytes(bytes)));
        Ok(())
    }
}

impl Protocol for Heights {
    type Event = (PeerId, u64);

    fn protocols(&self) -> &[ProtocolId] {
        const { &[ProtocolId::from_static("/height/1")] }
    }

    fn handle_connected(&mut self, _: Instant, peer: &Arrival) {
        if peer.role == Role::Dialer {
            self.unasked.insert(peer.id);
        }
    }

    fn handle_disconnected(&mut self, _: Instant, peer: &PeerId) {
        self.unasked.remove(peer);
    }

    fn poll_event(&mut self) -> Option<(PeerId, u64)> {
        self.events.pop_front()
    }
}

impl Exchange for Heights {
    fn has_length_prefix(&self) -> bool {
        false
    }

    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        let peer = self.unasked.pop_first()?;
        self.last_id += 1;
        self.asked.insert(self.last_id, peer);
        Some(Question { id: self.last_id, to: peer, body: self.own.clone(), timeout: Duration::from_secs(10) })
    }

    fn handle_answer(&mut self, _: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        match (self.asked.remove(&id), response) {
            (Some(peer), Ok(response)) => self.receive(peer, &response),
            _ => Ok(()),
        }
    }

    fn handle_question(&mut self, _: Instant, from: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        self.receive(*from, &request)?;
        Ok(Reply::Now(self.own.clone()))
    }
}
