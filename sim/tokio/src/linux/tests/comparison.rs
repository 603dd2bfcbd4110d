//! Runs the same generated calls on Linux and in the simulator, and compares their results.

use std::sync::Arc;

use super::*;

/// The number of lines that a failure shows before the first difference.
const CONTEXT_LEN: usize = 60;

/// The simulated half of a comparison. It fails at the first difference.
pub(super) type Program = Arc<dyn Fn() -> Result<(), AnyError> + Send + Sync>;

/// The random choices of one sequence, which are the same on both sides.
pub(super) struct Choices(fastrand::Rng);

impl Choices {
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0.usize(..limit)
    }

    pub(super) fn pick<T: Clone>(&mut self, options: &[T]) -> T {
        options[self.below(options.len())].clone()
    }
}

/// Runs a program on a thread of a client.
pub(super) fn as_host(program: Program) -> Test {
    Test::new().faults([]).client("app", move |_| {
        let program = program.clone();
        async move { tokio::task::spawn_blocking(move || program()).await? }
    })
}

/// Compares the lines that `sequence` returns, one for each call with its result. All sequences share one run.
pub(super) fn compare(
    test_of: impl FnOnce(Program) -> Test,
    sequence: impl Fn(&mut Choices) -> Vec<String> + Send + Sync + 'static,
) {
    let count = if std::env::var("SEPTA_SWARM").is_ok_and(|swarm| swarm == "full") { 2000 } else { 60 };
    let run = move |seed| sequence(&mut Choices(fastrand::Rng::with_seed(seed)));
    // Only the worker needs them. In the test's process, another test's fork could also keep a closed descriptor open.
    let of_linux = if septa_sim_libc::is_worker() { Vec::from_iter((0..count).map(&run)) } else { Vec::new() };

    let test = test_of(Arc::new(move || {
        for seed in 0..count {
            if let Some(difference) = difference(&of_linux[seed as usize], &run(seed)) {
                return Err(format!("sequence {seed} differs after\n{difference}").into());
            }
            // Each sequence gets a step of its own, whose real time is limited.
            std::thread::sleep(Duration::from_millis(1));
        }
        println!("all sequences agree");
        Ok(())
    }));
    let (outcome, report) = septa_sim_engine::play_recorded(&test, &plan(""), "");
    if let Err(failed) = outcome.result {
        panic!("{failed}");
    }
    assert!(report.notes.iter().any(|note| note.text.contains("all sequences agree")), "the run has ended too early");
}

fn difference(of_linux: &[String], simulated: &[String]) -> Option<String> {
    let at = (0..of_linux.len().max(simulated.len())).find(|at| of_linux.get(*at) != simulated.get(*at))?;
    let before = of_linux[at.saturating_sub(CONTEXT_LEN)..at].join("\n");
    Some(format!("{before}\nLinux:     {:?}\nsimulator: {:?}", of_linux.get(at), simulated.get(at)))
}
