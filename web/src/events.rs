//! The outputs of a host as fields of text: a kind, a subject, and the details.

use std::fmt::Display;

use septa_capi::{Error, Event, Output, PeerId};

use crate::exchange::{error_fields, fields};

/// Writes the fields of an output, or none if the package has no use for it.
pub(crate) fn describe(output: Output) {
    match output {
        Output::Event(event) => describe_event(event),
        Output::ConnectUrl { socket, url } => fields(&[&"connect", &socket, &url]),
        Output::Dialed { address, outcome: Ok(peer) } => fields(&[&"dial", &address, &peer]),
        Output::Dialed { address, outcome: Err(error) } => failure("dial", &address, &error),
        Output::Receivable { handle, .. } => fields(&[&"readable", &handle]),
        Output::Sendable { handle, peer: None, .. } => fields(&[&"writable", &handle]),
        Output::Sendable { peer: Some(peer), .. } => fields(&[&"room", &peer]),
        Output::Dropped { peer, error, .. } => {
            fields(&[&"dropped", optional(&peer), &error, &error.messages().unwrap_or(0), &error.is_queued()]);
        }
        Output::Cancelled { request, .. } => fields(&[&"cancelled", &request]),
        Output::Reserved => fields(&[&"reserved", &""]),
        Output::Failing { part, cause } => fields(&[&"failing", &part, &cause]),
        Output::Recovered { part } => fields(&[&"recovered", &part]),
        _ => {}
    }
}

fn describe_event(event: Event) {
    match event {
        Event::Send { socket, len, .. } => fields(&[&"send", &socket, &len]),
        Event::Shutdown { socket, .. } => fields(&[&"shutdown", &socket]),
        Event::Close { socket, .. } => fields(&[&"close", &socket]),
        Event::Opened { peer, remote, .. } => fields(&[&"opened", &peer, &remote]),
        Event::Closed { peer: Some(peer), was_open: true, reason, .. } => fields(&[&"closed", &peer, &reason]),
        Event::DialFailed { peer, error, .. } => fields(&[&"dialFailed", &peer, &error]),
        Event::Stopped => fields(&[&"stopped", &""]),
        Event::Identified { peer, agent, .. } => fields(&[&"identified", &peer, &agent]),
        Event::OpenUnblocked { peer, .. } => fields(&[&"room", &peer]),
        Event::Pong { peer, outcome: Ok(time), .. } => fields(&[&"pong", &peer, &(time.as_micros() as u64)]),
        Event::Pong { peer, outcome: Err(error), .. } => failure("pong", &peer, &error),
        Event::Accepted { stream, peer, protocol, .. } => fields(&[&"accepted", &stream, &peer, &protocol]),
        Event::Readable { stream, .. } => fields(&[&"readable", &stream]),
        Event::Negotiated { stream, .. } => fields(&[&"readable", &stream]),
        Event::StreamRefused { stream, error, .. } => failure("readable", &stream, &error),
        Event::Writable { stream, .. } => fields(&[&"writable", &stream]),
        Event::Connect { .. } | Event::Resolve { .. } | Event::Closed { .. } | Event::PeerDenied { .. } => {}
    }
}

/// Fails the calls that wait for an output of this kind and subject.
fn failure(kind: &str, subject: &dyn Display, error: &Error) {
    fields(&[&"failure", subject, &kind]);
    error_fields(error);
}

fn optional(peer: &Option<PeerId>) -> &dyn Display {
    peer.as_ref().map_or(&"", |peer| peer)
}
