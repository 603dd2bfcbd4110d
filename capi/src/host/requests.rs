//! Requests to peers, and from them.

use std::time::Duration;

use septa_core::{
    host,
    requests::{Event, InboundId, RequestOptions, Requests, RequestsError, rpc::MAX_REASON_LEN},
};

use super::{
    Host, Running,
    mailboxes::{Key, Kind, message, unknown},
};
use crate::{Error, ErrorKind, Message, Output, Result, parse_peer};

impl Host {
    /// Returns the handle of the requests called `name`, which the first call begins to serve.
    ///
    /// A name such as `/add/1` is the protocol of Rust's `typed_requests`.
    pub fn requests(&mut self, now: u64, name: &str) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let local = running.identity.peer_id();
        let mut options = RequestOptions::default();
        options.config.max_message_len = running.max_message_len;

        let requests = if name.starts_with('/') {
            Requests::typed_with(local, name, options)
        } else {
            Requests::named(local, name, options)
        };
        let requests = requests.map_err(|error| match error {
            RequestsError::Name(_) => ErrorKind::Invalid
                .because("a name of requests has 1 to 64 of A-Z, a-z, 0-9, '_' and '-', or begins with '/'"),
            error => ErrorKind::Invalid.because(error),
        })?;
        running.name(requests.protocol().clone(), |core| Ok(Kind::Requests(core.run(now, requests)?)))
    }

    /// States how many requests of this name the program works on at once, at least 1.
    ///
    /// A request counts from [`receive`](Self::receive) until its handle is closed. Further ones wait, and peers take turns.
    pub fn set_max_handlers(&mut self, requests: u64, max: usize) -> Result<()> {
        let running = self.running()?;
        let Some(Kind::Requests(requests)) = running.kind(requests) else { return Err(unknown("name of requests")) };
        if max == 0 {
            return Err(ErrorKind::Invalid.because("max_handlers must be at least 1"));
        }

        running.core[requests].set_max_handlers(max);
        Ok(())
    }

    /// Sets whether peers can send the requests of this name; see [`Requests::set_serving`].
    ///
    /// # Errors
    /// The handle is not that of a name of requests.
    pub fn set_serving(&mut self, requests: u64, is_serving: bool) -> Result<()> {
        let running = self.running()?;
        let Some(Kind::Requests(requests)) = running.kind(requests) else { return Err(unknown("name of requests")) };
        running.core[requests].set_serving(is_serving);
        Ok(())
    }

    /// Sends a request. Returns a handle from which to [receive](Self::receive) the response, and which must be
    /// [closed](Self::close).
    ///
    /// It dials a peer that the host knows, unless the program has disconnected it or its only socket is in use.
    pub fn request(&mut self, now: u64, requests: u64, peer: &str, data: &[u8], timeout: Duration) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let requests = running.requests_with_room(requests)?;
        let peer = parse_peer(peer)?;
        let id = running.core[requests].request(now, peer, data, timeout)?;
        Ok(running.add_mailbox(Kind::Outbound(requests, id, peer)))
    }

    /// Works like [`request`](Self::request), but also stores the address, and names the cause of failed dials.
    ///
    pub fn connect_and_request(
        &mut self,
        now: u64,
        requests: u64,
        address: &str,
        data: &[u8],
        timeout: Duration,
    ) -> Result<u64> {
        let (running, now) = self.at(now)?;
        let requests = running.requests_with_room(requests)?;
        let peer = running.remember(address)?;
        let id = running.core[requests].connect_and_request(now, peer, data, timeout)?;
        Ok(running.add_mailbox(Kind::Outbound(requests, id, peer)))
    }

    /// Chooses whether a call waits for a peer that is away or shutting down. Use it before the next poll.
    ///
    /// `call` is the handle of a [request](Self::request) or of [`connect_and_open`](Self::connect_and_open). With true,
    /// it waits until its timeout, or until it is closed. With false, it fails with its own dial.
    pub fn set_wait_for_ready(&mut self, call: u64, wait_for_ready: bool) -> Result<()> {
        let running = self.running()?;
        match running.kind(call) {
            Some(Kind::Outbound(requests, id, _)) => running.core[requests].set_wait_for_ready(id, wait_for_ready),
            _ if running.streams.contains_key(&call) => running.set_wait_of_opening(call, wait_for_ready),
            _ => return Err(unknown("request or stream")),
        }
        Ok(())
    }

    /// Answers the request of a peer. Its handle is closed, even if this fails.
    pub fn respond(&mut self, request: u64, data: &[u8]) -> Result<()> {
        self.answer(request, |requests, id| {
            if data.is_empty() && !requests.carries_empty_responses() {
                requests.refuse(id, "")?;
                return Err(
                    ErrorKind::Invalid.because("a typed response cannot be empty; send an encoded value, such as null")
                );
            }
            Ok(requests.respond(id, data)?)
        })
    }

    /// Refuses the request of a peer, and tells it why in up to 1,024 bytes. Its handle is closed, even if this fails.
    pub fn refuse(&mut self, request: u64, reason: &str) -> Result<()> {
        let end = (0..=MAX_REASON_LEN).rfind(|end| reason.is_char_boundary(*end)).unwrap_or(0);
        self.answer(request, |requests, id| Ok(requests.refuse(id, &reason[..end])?))
    }

    fn answer(&mut self, request: u64, answer: impl FnOnce(&mut Requests, InboundId) -> Result<()>) -> Result<()> {
        let running = self.running()?;
        let Some(Kind::Inbound(requests, id)) = running.kind(request) else { return Err(unknown("request of a peer")) };
        running.mailboxes.remove(request);
        answer(&mut running.core[requests], id)
    }
}

impl Running {
    /// Returns the requests with this handle, if a further request can get a handle.
    fn requests_with_room(&self, handle: u64) -> Result<host::Running<Requests>> {
        let Some(Kind::Requests(requests)) = self.kind(handle) else { return Err(unknown("name of requests")) };
        if self.mailboxes.len() >= self.max_held_streams {
            return Err(ErrorKind::Limit.because("max_held_streams is reached; close requests that have ended"));
        }
        Ok(requests)
    }

    pub(super) fn next_request(&mut self, requests: host::Running<Requests>) -> Result<Option<Message>> {
        let Some(next) = self.core[requests].next_request() else {
            let is_closed = self.core[requests].is_closed();
            return if is_closed { Err(ErrorKind::Ended.because("the requests are closed")) } else { Ok(None) };
        };
        Ok(Some(Message { request: next.id.0, ..message(next.peer, next.body) }))
    }

    pub(super) fn handle_requests(&mut self, requests: host::Running<Requests>, event: Event) -> Option<Output> {
        match event {
            Event::Incoming => self.mailboxes.receivable(&Key::Machine(requests.id())),
            Event::Response { id, result } => {
                let key = Key::Outbound(requests.id(), id.0);
                let (_, mailbox) = self.mailboxes.find(&key)?;
                let Kind::Outbound(.., peer) = mailbox.kind else { return None };
                mailbox.next = Some(result.map(|data| message(peer, data)).map_err(Error::from));
                self.mailboxes.receivable(&key)
            }
            Event::Cancelled(id) => {
                let (request, mailbox) = self.mailboxes.find(&Key::Inbound(requests.id(), id.0))?;
                Some(Output::Cancelled { request, user: mailbox.user })
            }
            _ => None,
        }
    }
}
