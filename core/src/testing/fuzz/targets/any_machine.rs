//! A fuzz harness for any machine.

use super::{
    input::Input,
    world::{Hooks, Hosted, Log, Rules, Step, World, catch, check_tasks, panics::tasks},
};
use crate::{
    Instant,
    machine::{Carrier, Runnable},
};

/// Runs a machine of any form on the real [`Carrier`], against four hostile peers that `data` controls.
///
/// The peers have the ids [`peer_id`](crate::testing::swarm::peer_id) 0 to 3. They connect, move and leave; they open,
/// refuse, stall and reset streams. They send arbitrary bytes, arbitrary messages, and the machine's own output with a
/// byte changed. Time jumps, and the application is slow to take events. At the end, the peers read all output.
///
/// `command` is called in between, with some of the fuzzer's bytes: use it for the machine's own methods and to check
/// its invariants. Returns the stopped carrier, for further checks.
///
/// A [`Fuzzer`](crate::testing::fuzz::Fuzzer) finds more: it takes sample messages, watches memory and threads, and
/// shrinks a failure.
///
/// # Panics
/// The machine panics, or never comes to rest without input, or writes more than 16 MiB without input, or the carrier
/// leaks a stream. The message lists what the peers did.
#[track_caller]
pub fn any_machine<F, M: Runnable<F>>(
    data: &[u8],
    machine: M,
    command: impl FnMut(&mut M, Instant, &[u8]),
) -> Carrier<M> {
    let hooks = Hooks { command: Some(alloc::boxed::Box::new(command)), ..Hooks::default() };
    let mut hosted = Hosted { carrier: Carrier::new(machine), hooks };
    let log = Log::new();
    tasks::begin(&[]);
    let outcome = catch(|| {
        let (input, rules) = (&mut Input::new(data), Rules::default());
        let mut world = World::new(&mut hosted, None, &rules, &log);
        while !input.is_empty() {
            let operation = input.byte();
            if let Some(step) = Step::decode(operation, input, &world.main.node, &world.captured) {
                world.apply(&step);
            }
            // Otherwise several inputs meet in one round.
            if operation < 192 {
                world.settle();
            }
        }
        world.drain();
        world.stop();
        check_tasks();
    });
    match outcome {
        Ok(()) => hosted.carrier,
        Err(cause) => panic!(
            "{cause}\nthe run:\n{log}to replay it, pass the same {} bytes again; a `Fuzzer` also shrinks a run{}",
            data.len(),
            cause.backtrace(),
        ),
    }
}
