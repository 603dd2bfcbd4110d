//! The options of requests.

use core::time::Duration;

use crate::{
    connection::Priority,
    requests::rpc::{Config, answering::Limits},
};

/// Limits and settings of requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestOptions {
    /// The limits for each stream of requests.
    ///
    /// With [`exchanges`](super::Requests::exchanges), `max_pending`, `max_waiting` and `max_answering` apply to each peer,
    /// and the watermarks and the limits of held requests have no effect.
    ///
    /// In both modes the application holds at most `max_answering` requests of a peer. This includes cancelled ones
    /// that it has not dropped, so a peer cannot occupy it by sending and cancelling requests without end. Default:
    /// [`Config::default`].
    pub config: Config,
    /// The share of the connection's bandwidth that the streams get. Default: [`Priority::Normal`].
    pub priority: Priority,
    /// Maximum number of peers with active requests or an open stream of requests to them. Stops an application that
    /// sends requests to every peer it meets from filling memory. Default: 4096.
    pub max_peers: usize,
    /// Maximum number of requests that the application has taken and not answered, of all peers. Further ones wait, and
    /// peers take turns. Stops many peers together from occupying the application when none of them does so alone.
    ///
    /// Unless you lower it, each peer can have four requests beyond it, up to 4,096 more in all. For a limit without that
    /// reserve, call [`set_max_handlers`](super::Requests::set_max_handlers). Default: 1024.
    #[doc(alias = "max_inbound_requests_in_all")]
    pub max_answering_in_all: usize,
    /// Maximum number of request bytes that wait for the application, for each stream. With
    /// [`exchanges`](super::Requests::exchanges), the limit is for each peer, and a request counts once 16 KiB of it
    /// have arrived. The request that reaches the limit is still accepted. Stops a peer that sends requests faster than the
    /// application takes them.
    ///
    /// At the limit, up to [`Config::max_held_bytes`] more are read, so that cancellations among them take effect. They
    /// count only towards the total. The rest stays in the stream's window. Default: 1 MiB.
    pub max_received_bytes: usize,
    /// Maximum number of request bytes that wait for the application, of all streams together. Stops many peers at once
    /// from filling memory.
    ///
    /// At the limit, the peer with the fewest bytes is read next. A peer with less than 1/4096 of the limit is read at
    /// once, up to twice the limit in all. Half-received requests count with the bytes that have arrived, and can take as
    /// much as the limit again to be finished. Default: 64 MiB.
    pub max_received_bytes_in_all: usize,
    /// Maximum number of a peer's streams that wait unread, beyond `max_answering`. Further ones are reset. Applies to
    /// [`exchanges`](super::Requests::exchanges) only. Stops a peer from filling memory with streams. A peer with the same
    /// options never exceeds this: its callers wait instead. Over QUIC, further streams wait too. Default: 64.
    pub max_waiting_streams: usize,
    /// How long a request can take to arrive completely, once there is room for it. Also how long the peer can go
    /// without reading any of its response. Applies to [`exchanges`](super::Requests::exchanges) only. Stops a peer that
    /// occupies slots without sending a request or reading its response. For a request it starts again, at most 29
    /// times, while 4 KiB have arrived in it. Default: 10 s.
    pub read_timeout: Duration,
}

impl Default for RequestOptions {
    fn default() -> Self {
        let limits = Limits::default();
        Self {
            config: Config::default(),
            priority: Priority::default(),
            max_peers: 4096,
            max_answering_in_all: limits.max_answering_in_all,
            max_received_bytes: limits.max_received_bytes,
            max_received_bytes_in_all: limits.max_received_bytes_in_all,
            max_waiting_streams: limits.max_waiting_streams,
            read_timeout: limits.read_timeout,
        }
    }
}

impl RequestOptions {
    pub(super) fn limits(&self) -> Limits {
        Limits {
            max_answering_in_all: self.max_answering_in_all,
            max_received_bytes: self.max_received_bytes,
            max_received_bytes_in_all: self.max_received_bytes_in_all,
            max_waiting_streams: self.max_waiting_streams,
            read_timeout: self.read_timeout,
        }
    }
}
