//! Building blocks for adapters, which implement [`Runtime`](crate::Runtime) on an async runtime.
//!
//! Each adapter uses those that its runtime does not provide. All of them access the operating system, so in this
//! crate only the module `mio` uses them.

mod build;
mod congestion;
mod connect;
mod identity;
mod interfaces;
mod listen;
mod offload;
mod route;
mod sockets;
mod system;
mod timer;
#[cfg(feature = "dns")]
mod txt;
mod udp;
mod unsent;
mod write_last;

pub use build::start;
pub use build::{BuildError, build_node, start_node};
pub use congestion::set_congestion;
pub use connect::{connect_from, share_port};
pub use identity::{
    IdentityError, is_readable_by_others, load_identity, load_or_create_identity, new_identity, save_identity,
};
pub use interfaces::interfaces;
#[cfg(feature = "mio")]
pub(crate) use interfaces::list as list_interfaces;
pub use listen::listen;
pub use offload::{Offload, UdpIo};
pub use route::default_route;
pub use septa_tls::has_aes_instructions;
pub use sockets::{AcceptByFuture, socket, tcp_socket};
pub use system::{MonotonicClock, OsSeeds, new_seed, unix_time};
pub use timer::SleepTimer;
#[cfg(feature = "dns")]
pub use txt::resolve_txt;
pub use udp::{bind_udp, udp_socket, udp_socket_for};
pub use unsent::UnsentLimit;
pub use write_last::write_last;

pub use crate::simulated::{SimulatedHost, replace_simulated_host};
