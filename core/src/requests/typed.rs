//! Requests and responses that are serde types.

use alloc::{format, vec::Vec};
use core::time::Duration;

use serde::{Serialize, de::DeserializeOwned};

use super::{
    InboundId, OutboundId, Request, RequestError, RequestOptions, Requests, RequestsError, RespondError,
    fault::{Fault, UNDECODABLE_REASON, UNSENDABLE_REASON},
};
use crate::{Format, FormatError, Instant, PeerId, channel::message::TooLong, requests::rpc::MAX_REASON_LEN};

impl Requests {
    /// Creates requests with the framing and the limits of rust-libp2p's `cbor` and `json` codecs.
    ///
    /// They are [unprefixed exchanges](Self::unprefixed_exchanges) with requests of up to 1 MiB and responses of up to
    /// 10 MiB. A client calls [`request_as`](Self::request_as).
    /// A server does this after each [`Event::Incoming`](super::Event::Incoming):
    ///
    /// ```
    /// # use septa_core::{Format, requests::Requests};
    /// fn add(requests: &mut Requests) {
    ///     while let Some(((a, b), request)) = requests.next_request_as::<(u32, u32)>(Format::Cbor) {
    ///         // The peer may have cancelled the request, which is harmless.
    ///         let _ = requests.respond_as(Format::Cbor, request.id, &a.checked_add(b));
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// The protocol ID is not valid.
    pub fn typed(local: PeerId, protocol: impl AsRef<str>) -> Result<Self, RequestsError> {
        Self::typed_with(local, protocol, RequestOptions::default())
    }

    /// Works like [`request`](Self::request), and encodes the request. Pass the response to [`Format::decode`].
    ///
    /// # Errors
    /// See [`RequestError`]. Nothing was sent.
    pub fn request_as(
        &mut self,
        now: Instant,
        format: Format,
        peer: PeerId,
        request: &(impl Serialize + ?Sized),
        timeout: Duration,
    ) -> Result<OutboundId, RequestError> {
        let body = format.encode(request).map_err(RequestError::Unencodable)?;
        self.request(now, peer, body, timeout)
    }

    /// Works like [`next_request`](Self::next_request), and decodes the body.
    ///
    /// A request that is not a `Q` is refused and skipped. Its sender gets an error with the code `undecodable`, and
    /// this node reports [`Undecodable`](crate::node::Event::Undecodable).
    pub fn next_request_as<Q: DeserializeOwned>(&mut self, format: Format) -> Option<(Q, Request)> {
        loop {
            let request = self.next_request()?;
            match format.decode(&request.body) {
                Ok(value) => return Some((value, request)),
                Err(error) => self.refuse_undecodable(request.id, error),
            }
        }
    }

    /// Works like [`respond`](Self::respond), and encodes the response.
    ///
    /// # Errors
    /// See [`RespondError`]. If the response is too long or cannot be encoded, the peer is told so, and this node reports
    /// [`Undelivered`](crate::node::Event::Undelivered).
    pub fn respond_as(&mut self, format: Format, id: InboundId, response: &impl Serialize) -> Result<(), RespondError> {
        self.respond_encoded(id, format.encode(response))
    }
}

/// For a scheduler that encodes and decodes without holding its lock.
#[doc(hidden)]
impl Requests {
    /// Refuses and reports a request that [`Format::decode`] has failed on.
    pub fn refuse_undecodable(&mut self, id: InboundId, error: FormatError) {
        let detailed = format!("{UNDECODABLE_REASON} from {error}");
        let reason = if detailed.len() <= MAX_REASON_LEN { &detailed } else { UNDECODABLE_REASON };
        self.server.set_fault(id, Fault::Undecodable(error));
        // Fails harmlessly if the request was cancelled.
        let _ = self.refuse(id, reason);
    }

    /// Works like [`respond_as`](Self::respond_as), with the result of [`Format::encode`].
    pub fn respond_encoded(&mut self, id: InboundId, body: Result<Vec<u8>, FormatError>) -> Result<(), RespondError> {
        let max = self.setup.max_response_len;
        let error = match body {
            Ok(body) if body.len() <= max => return self.respond(id, body),
            Ok(body) => RespondError::TooLong(TooLong { len: body.len(), max }),
            Err(error) => {
                crate::log!(DEBUG, "unencodable response", protocol = self.setup.protocol, reason = error);
                RespondError::Unencodable
            }
        };
        self.server.set_fault(id, Fault::Unsendable);
        self.refuse(id, UNSENDABLE_REASON)?;
        Err(error)
    }
}
