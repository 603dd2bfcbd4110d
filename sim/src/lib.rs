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
//! | test an application under random faults | `septa::sim::Test` |
//! | control every step of such a test | implement [`Scenario`], and call [`check()`] |
//! | run many seeds from a program | [`main()`]; or [`Campaign`] and [`Failure`] for output of your own |
//! | write faults by hand, or replay them | [`plan`], [`play()`] |
//! | inspect a run | [`play_recorded`] for a timeline, [`play_exported`] for every event |
//! | put hosts behind NATs | [`Simulation::add_router`], [`Simulation::make_public`] |
//! | simulate nodes without the async driver | [`direct`] |
//!
//! This crate also has Septa's own scenarios, in [`suite`], and so it compiles every protocol. The feature `sim` of the
//! crate `septa` has the same simulator without them.
#![forbid(unsafe_code)]

pub mod direct;
pub mod scenarios;
pub mod suite;

pub use septa_sim_engine::{
    Boot, Broken, Campaign, Coverage, Crypto, Cut, DEFAULT_MAX_STEPS, DISK_SIZE, Exported, Failed, Failure, FastCrypto,
    Filtering, Findings, Journal, LinkOptions, Mapping, Menu, NatOptions, Order, Outcome, PLAN_VARIABLE, Panicked,
    RUNS_THAT_PROVE, Referee, Router, Run, SEED_VARIABLE, Scenario, Simulation, Stalled, Stats, Summary, TraceHash,
    Unplayable, check, main, minimize, plan, plan_of, play, play_exported, play_recorded, report,
};
use septa_sim_engine::{ip_of, without_peers};
pub use septa_sim_engine::{output_file, play_explained};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
