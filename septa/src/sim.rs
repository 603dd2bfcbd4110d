//! Tests real nodes in virtual time, under faults (feature `sim`).
//!
//! ```
//! use std::time::Duration;
//!
//! use septa::sim::{Context, Test};
//!
//! async fn ping(cx: &Context) -> septa::Result<()> {
//!     let connection = cx.node().connect_to(&cx.address("server")).await?;
//!     connection.ping().await?;
//!     Ok(())
//! }
//!
//! // The body of a plain `#[test]` function:
//! Test::new()
//!     .host("server", |_cx| async { Ok(()) })
//!     .client("client", |cx| async move {
//!         // While faults strike, a ping can fail.
//!         while cx.chaos_for(Duration::from_secs(5)).await {
//!             let _ = ping(&cx).await;
//!         }
//!         // After them, it must work.
//!         ping(&cx).await
//!     })
//!     .check(0..10);
//! ```
//!
//! Each name in a [`Test`] runs its closure, and can use a listening [`Node`](crate::Node). A host can crash, and then runs its
//! closure again. A client never crashes, and the run passes once all clients have returned `Ok`. An error or a panic in
//! any closure fails the run.
//!
//! Faults begin when a client calls [`Context::chaos_for`], or [`Context::chaos`], which waits for their end. By default
//! they are three virtual minutes of partitions, resets, reboots, pauses, failing disks and wrong clocks.
//! [`Test::faults`] chooses other [kinds](FaultKind).
//!
//! Each seed is one run, and decides the faults, the links, and the order of hosts and threads. Tokio runs the tasks
//! of a host in its own order, so races between them are not searched. If a seed fails, [`Test::check`] prints
//! the error, the fewest faults that cause it, and a command that replays the run. [`check()`] lists the environment
//! variables that choose other seeds, and [`main()`] makes a program for long campaigns.
//!
//! # Ordinary programs
//!
//! A host can run the `async fn` of your application unchanged, with `septa::start`, tokio's tasks and timers, std's clocks,
//! `rand`, `HashMap` and `tracing`. Sockets and threads are simulated too, and a real file gets a warning. With
//! [`Test::process`], a host runs a whole `main`, whose files are on the simulated disk. For that, each run
//! has [a process of its own](Test#processes), in which some functions of libc are replaced.
//!
//! This needs Linux. On other systems only Septa and tokio's tasks and timers are simulated, and the test says so.
//!
//! # Rare bugs
//!
//! [`always!`](crate::always), [`sometimes!`](crate::sometimes) and [`fail_point!`](crate::fail_point) work anywhere in
//! your code, and do nothing outside a run. [`Test::heal_majority_of`] tests progress while a minority stays down.
//!
//! # More control
//!
//! A [`Scenario`] creates its own hosts in a [`Simulation`], for example behind NATs, and has its own [`Menu`] of faults.
//! There, an [`EventLoop`] gives sockets to a [`Host`](crate::host::Host).
//! Unless it is [`Isolated`], it has no tokio, and std's clocks stay real, so that a lease never expires.
//! [`play()`] runs a single [`Plan`], which you can write by hand or draw with [`plan_of`].

pub use septa_core::multiaddr::Transport;
pub use septa_driver::{Disk, EventLoop};
pub use septa_sim_engine::{
    Failed, Failure, LinkOptions, Menu, NatOptions, Run, Scenario, Simulation, check, history, main,
    plan::{FaultKind, Plan},
    plan_of, play,
};
pub use septa_sim_tokio::{Context, Isolated, Task, Test};

/// Further types that the methods of this module take or return.
pub mod types {
    pub use septa_sim_engine::{
        Boot, Broken, Exported, Order, Outcome, Panicked, Referee, Router, Stalled, Stats, TraceHash, Unplayable,
        plan::Timed, report::Report,
    };
}
