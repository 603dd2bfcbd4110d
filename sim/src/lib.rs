//! A deterministic [`Runtime`](septa_driver::runtime::Runtime): virtual time, one thread, TCP and UDP in memory.
//!
//! A [`Simulation`] runs futures until the requested one is done. When no task can run, time jumps to the next timer.
//! If there is no timer either, the simulation reports which tasks are stalled instead of hanging. The same seed gives
//! the same schedule, the same bytes and the same [trace](Simulation::trace), on every platform.
//!
//! ```
//! use septa_sim::Simulation;
//!
//! let simulation = Simulation::new(7);
//! let host = simulation.host("alice");
//! let mut timer = host.timer();
//! timer.reset(Some(host.now().saturating_add(std::time::Duration::from_secs(3600))));
//! // An hour passes instantly.
//! simulation.block_on(std::future::poll_fn(|cx| timer.poll_expired(cx))).unwrap();
//! assert_eq!(simulation.now().as_nanos(), 3_600_000_000_000);
//! ```
//!
//! | to | use |
//! |---|---|
//! | run async code in virtual time | [`Simulation`] |
//! | test an application under random faults | [`Test`] |
//! | control every step of such a test | implement [`Scenario`], and call [`check()`] |
//! | run many seeds from a program | [`main()`]; or [`Campaign`] and [`Failure`] for output of your own |
//! | write faults by hand, or replay them | [`plan`], [`play()`] |
//! | inspect a run | [`play_recorded`] for a timeline, [`play_exported`] for every event |
//! | put hosts behind NATs | [`Simulation::add_router`], [`Simulation::make_public`] |
//! | simulate nodes without the async driver | [`direct`] |
//!
//! The default feature `scenarios` adds Septa's own scenarios, and with them every protocol. The feature `quic` adds only
//! QUIC. A protocol that is turned on in `septa-driver` needs no feature here.
#![forbid(unsafe_code)]

mod acceptor;
mod campaign;
mod check;
mod clock;
mod coverage;
mod crypto;
mod dial;
pub mod direct;
mod disk;
mod event;
mod executor;
mod export;
mod failure;
mod fast_crypto;
mod file_system;
mod growth;
mod host;
mod ids;
mod internet;
mod invariant;
mod link;
mod menu;
mod named;
mod nat;
mod network;
#[doc(hidden)]
pub mod output_file;
mod pipe;
pub mod plan;
mod play;
mod player;
mod quiet;
mod recorder;
pub mod report;
mod rng;
mod runtime;
mod scenario;
#[cfg(feature = "scenarios")]
pub mod scenarios;
mod schedule;
mod shrink;
mod simulation;
mod sink;
mod socket;
mod stats;
mod storage;
#[cfg(feature = "scenarios")]
pub mod suite;
mod timer;
mod trace;
mod traffic;
mod udp;
mod world;

pub use campaign::{Campaign, Findings, RUNS_THAT_PROVE, Summary};
pub use check::{PLAN_VARIABLE, SEED_VARIABLE, check, main};
pub use coverage::Coverage;
#[allow(deprecated)]
pub use coverage::Sights;
pub use crypto::Crypto;
pub use disk::DISK_SIZE;
pub use export::Exported;
pub use failure::Failure;
pub use fast_crypto::FastCrypto;
pub use host::{Boot, Journal};
pub use invariant::{Broken, Referee};
pub use link::{Cut, LinkOptions};
pub use menu::Menu;
pub use named::{Context, Task, Test};
pub use nat::{Filtering, Mapping, NatOptions, Router};
pub use play::{Outcome, plan_of, play, play_exported, play_recorded};
pub use player::Unplayable;
pub use scenario::{Failed, Run, Scenario};
pub use schedule::Order;
pub use shrink::minimize;
pub use simulation::{DEFAULT_MAX_STEPS, Panicked, Simulation, Stalled};
pub use stats::Stats;
pub use trace::TraceHash;

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
