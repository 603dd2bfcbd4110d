//! Asks the router to forward the node's ports, by UPnP IGD or NAT-PMP.
//!
//! An async node does this with `NodeBuilder::port_mapping`, and an `EventLoop` with `map_ports`. In your own loop, run
//! a [`PortMapper`] beside the host and its [`Nat`](crate::Nat). It needs one socket at a time:
//!
//! ```
//! use septa_core::{Host, Instant, host::Running};
//! use septa_nat::{
//!     Nat,
//!     port_map::{Action, DefaultRoute, PortMapper},
//! };
//!
//! /// Runs before the loop polls the host. The loop also wakes at `mapper.poll_timeout()`.
//! fn drive(mapper: &mut PortMapper, host: &mut Host, nat: Running<Nat>, now: Instant, route: DefaultRoute) {
//!     mapper.handle_timeout(now);
//!     while let Some(action) = mapper.poll_on(host, nat, now) {
//!         match action {
//!             Action::FindRoute => mapper.handle_route(now, Ok(route)),
//!             Action::Send { local, to, data } => { /* send by UDP; responses go to `handle_datagram` */ }
//!             Action::Connect { to, data } => { /* send by TCP; the response goes to `handle_recv` */ }
//!             Action::Close => { /* close the socket */ }
//!         }
//!     }
//! }
//! ```

mod error;
mod exchange;
pub(crate) mod http;
mod machine;
pub(crate) mod message;
pub(crate) mod nat_pmp;
mod route;
pub(crate) mod upnp;

pub use error::PortMapError;
pub use exchange::Action;
pub use machine::{Event, PortMapper, REMOVAL_TIMEOUT};
pub use route::DefaultRoute;
