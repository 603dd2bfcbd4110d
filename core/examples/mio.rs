//! A node in an event loop of one's own: one thread, non-blocking sockets, and `mio` to wait for them.
//!
//! ```text
//! cargo run --release -p septa-core --example mio
//! ```
//!
//! Three hosts talk over TCP: one listens, and two keep a connection to it, lose it, return by themselves, and leave
//! gracefully. Their application is in `application/`, which the example `blocking_node` runs too. The sockets are in
//! `event_loop/`.
//!
//! For an echo between two processes, give one the argument `listen` and the other `dial ADDRESS BYTES COUNT`.
#![allow(clippy::disallowed_methods, reason = "an example is the boundary where clocks and threads are real")]
#![allow(clippy::arithmetic_side_effects, clippy::indexing_slicing, reason = "only on lengths that it has checked")]
#![allow(clippy::expect_used, clippy::panic, reason = "an example that goes wrong must not pass")]

mod application;
mod event_loop;

use septa_core::host::Event;

use crate::event_loop::{EventLoop, system};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    application::run(|clock, mut host, application, listener| {
        let mut sockets = EventLoop::new(clock, Some(listener))?;
        loop {
            match sockets.next_event(&mut host) {
                Some(Event::ShutDown) => return Ok(()),
                Some(event) => application.handle(&mut host, sockets.now(), event),
                None => sockets.wait(&mut host)?,
            }
        }
    })
}
