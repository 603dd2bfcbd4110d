//! The control socket, over which other commands talk to a running `septa node`.
//!
//! A connection carries one [`Request`] and its response, each a line of JSON. The response is what `--json` prints.
//! Lines with [events](crate::packages::Event) can precede the response to a call for packages, or to a follower.

#[cfg(unix)]
mod client;
mod follow;
mod handler;
#[cfg(unix)]
mod json_cost;
mod request;
#[cfg(unix)]
mod server;
#[cfg(unix)]
mod socket;
#[cfg(not(unix))]
mod unsupported;

pub(crate) use handler::Target;
pub(crate) use request::{MAX_REQUEST_LEN, Outcome, Request};
#[cfg(not(unix))]
pub(crate) use unsupported::{Server, Socket, ask, converse};
#[cfg(unix)]
pub(crate) use {
    client::{ask, converse},
    server::Server,
    socket::Socket,
};
