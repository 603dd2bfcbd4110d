//! Counts votes on several servers. Each takes votes over HTTP, keeps them in SQLite, and forwards them with Septa.

mod http;
mod peers;
mod server;
mod store;

pub use peers::Peers;
pub use server::{Config, Server, identity, run};
pub use store::{Store, Totals, Vote};
