//! The machine's side of the contract for protocols.

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    connection::Tracking,
    machine::{Arrival, Exchange, Failure, InboundLimits, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    metrics::Metrics,
    node::Rate,
    protocol::identify::RemoteInfo,
};

use super::{
    Event, FetchError, PROTOCOL, Requester, Transfers,
    blinding::{Proof, blind},
    fetch::{Fetch, MAX_PROBES, Open},
    wire::{Header, MAX_ANSWER_LEN, MAX_QUESTION_LEN, Query},
};
use crate::hash::PIECE_SIZE;

/// Streams beyond those that the configuration accounts for. They carry maps, refusals and counts of copies.
const SPARE_STREAMS: usize = 32;

impl Protocol for Transfers {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROTOCOL] }
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn limits(&self) -> Limits {
        let uploads = self.config.max_answers_per_peer.saturating_add(self.config.max_waiting_per_peer);
        let probes = self.config.max_fetches.saturating_mul(MAX_PROBES);
        Limits {
            max_message_len: MAX_QUESTION_LEN,
            max_answer_len: MAX_ANSWER_LEN,
            bulk_answers: true,
            max_outbound: probes
                .saturating_add(self.config.max_bytes_in_flight / PIECE_SIZE)
                .saturating_add(SPARE_STREAMS),
            max_inbound: self.config.max_answers.saturating_add(4096),
            max_inbound_per_peer: uploads.saturating_add(SPARE_STREAMS),
            inbound_timeout: self.config.answer_timeout,
            ..Limits::default()
        }
    }

    /// More than any line carries in pieces. It stops a flood of requests that cost no upload.
    fn inbound_limits(&self) -> InboundLimits {
        InboundLimits::default().per_peer(Rate::per_second(50_000)).total(Rate::per_second(200_000)).waits(true)
    }

    fn collect_metrics(&self, _: Instant, metrics: &mut Metrics) {
        let held = self.contents.len().saturating_sub(self.fetches.len());
        metrics.add("septa_content_held", "Files and folders that this node has and serves.", &[], held);
        metrics.add("septa_content_fetches_running", "Fetches that are running.", &[], self.fetches.len());
        for (outcome, count) in self.outcomes.with(&["ok", "failed"]) {
            metrics.add("septa_content_fetches_total", "Fetches that have ended.", &[("outcome", outcome)], count);
        }
        for (direction, bytes) in [("in", self.fetched), ("out", self.served)] {
            let help = "Bytes of the pieces that were fetched and verified, and of those that were served.";
            metrics.add("septa_content_bytes_total", help, &[("direction", direction)], bytes);
        }
    }

    fn handle_connected(&mut self, _: Instant, connection_info: &Arrival) {
        self.neighbours.insert(connection_info);
        for fetch in self.fetches.values_mut() {
            fetch.sources.add_neighbour(connection_info.id);
        }
    }

    fn handle_identified(&mut self, _: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.neighbours.identify(peer, info.addrs());
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.neighbours.remove(peer);
        for fetch in self.fetches.values_mut() {
            fetch.sources.remove_neighbour(peer);
            fetch.lose(now, *peer, Some(Failure::Disconnected));
        }
    }

    fn handle_draining(&mut self, _: Instant) {
        self.is_draining = true;
    }

    fn handle_shutdown(&mut self, _: Instant) {
        self.is_closed = true;
        while let Some(&id) = self.fetches.keys().next() {
            self.fail(id, FetchError::Closed);
        }
    }

    fn pending_calls(&self) -> usize {
        self.fetches.len()
    }

    fn pending_work(&self) -> usize {
        self.uploads.pending()
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.commands.pop_front()
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.fetches.values().map(Fetch::poll_timeout).chain(self.copy_counter.poll_timeout()).min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.copy_counter.handle_timeout(now);
        self.expire(now);
    }
}

impl Exchange for Transfers {
    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        let (requester, open) = match self.ask(now) {
            Some(open) => (Requester::Fetch, open),
            None => {
                let open = self.copy_counter.ask(now)?;
                let knows_id = self.contents.get(&open.query.content).is_some_and(|it| it.crowd.contains(&open.peer));
                (Requester::CopyCounter, Open { is_blinded: !knows_id, ..open })
            }
        };

        let mut query = open.query;
        if open.is_blinded {
            query.proof = Some(Proof::new(&query.content, &self.local, &open.peer));
            query.content = blind(&query.content);
        }
        let id = self.next_serial();
        self.open.insert(id, (requester, open));
        Some(Question { id, to: open.peer, body: query.encode(), timeout: open.timeout })
    }

    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        let Some((requester, open)) = self.open.remove(&id) else { return Ok(()) };
        self.in_flight = self.in_flight.saturating_sub(open.layout.is_some().into());
        let response = response.and_then(|response| {
            let (header, data) = Header::decode(&response).map_err(|_| Failure::Violation)?;
            if open.is_blinded && header.proof != Some(Proof::new(&open.query.content, &open.peer, &self.local)) {
                return Ok((Header::default(), Bytes::new()));
            }
            Ok((header, response.slice_ref(data)))
        });
        let verdict = if matches!(response, Err(Failure::Violation)) { Err(Violation) } else { Ok(()) };
        match requester {
            Requester::Fetch if self.is_current(&open.query.content, id) => self.take_response(now, &open, response),
            Requester::Fetch => {}
            Requester::CopyCounter => {
                let has_copy = response.is_ok_and(|(header, _)| header.layout.is_some() && header.map.is_none());
                self.copy_counter.record(open.query.content, open.peer, has_copy);
            }
        }
        verdict
    }

    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        request_id: Inquiry,
        body: Bytes,
    ) -> Result<Reply, Violation> {
        let mut query = Query::decode(&body)?;
        if self.refuses_requests() {
            return Ok(Reply::Never);
        }

        if let Some(proof) = query.proof {
            match self.unblinded.get(&query.content) {
                Some(id) if proof == Proof::new(id, from, &self.local) => query.content = *id,
                _ => return Ok(Reply::Now(Header::default().encode().into())),
            }
        }
        Ok(self.serve(now, *from, request_id, query))
    }

    /// Any response would be a statement about the content. After a reset, the peer asks others and tries again later.
    fn is_refused(&self, _: Inquiry) -> bool {
        self.refuses_requests()
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        loop {
            let (request_id, response) = self.replies.pop_front()?;
            if self.uploads.awaited(request_id).is_some() {
                return Some((request_id, Reply::Now(response)));
            }
            self.end_upload(request_id);
        }
    }

    fn handle_abandoned(&mut self, _: Instant, request_id: Inquiry) {
        self.uploads.abandon(&self.config, request_id);
    }

    fn handle_sent(&mut self, _: Instant, request_id: Inquiry) {
        self.end_upload(request_id);
    }
}
