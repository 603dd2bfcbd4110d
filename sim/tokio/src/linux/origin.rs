//! Finds the same scenario again in another process.
//!
//! Closures cannot be sent, so a worker repeats the test function until it uses the scenario with the wanted number. The
//! worker inherits the results of earlier scenarios, or a test would play those again for each later one.

use std::{
    cell::Cell,
    collections::BTreeMap,
    env,
    fs::File,
    io,
    os::unix::process::CommandExt,
    process::{self, Command},
    sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError},
    thread,
};

use septa_sim_libc::{WORKER_VARIABLE, is_worker};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::wire;

/// Maximum size of the results that are kept for workers, in bytes. Stops a long campaign from filling memory.
const MAX_RESULTS_LEN: usize = 64 << 20;

/// The assignment of this process, if it is a worker.
static ASSIGNMENT: LazyLock<Option<Assignment>> = LazyLock::new(|| {
    if !is_worker() {
        return None;
    }
    let [file] = wire::receive_descriptors(io::stdin()).expect("the test sends an assignment");
    let text = wire::text_of(&File::from(file)).expect("the file is in memory");
    Some(serde_json::from_str(&text).expect("the same program has written it"))
});

thread_local! {
    static NEXT_NUMBER: Cell<u64> = const { Cell::new(0) };
    static RESULTS: Arc<Mutex<Results>> = Arc::default();
}

/// Tells a worker which scenario to serve.
#[derive(Serialize, Deserialize)]
pub(super) struct Assignment {
    thread: Option<String>,
    number: u64,
    pub(super) earlier_results: BTreeMap<String, String>,
}

#[derive(Default)]
struct Results {
    by_call: BTreeMap<String, String>,
    len: usize,
}

impl Results {
    fn keep(&mut self, call: String, result: String) {
        let len = self.len + call.len() + result.len();
        if len <= MAX_RESULTS_LEN {
            self.by_call.insert(call, result);
            self.len = len;
        }
    }
}

/// The thread that has created a scenario, and the number of the scenario on that thread.
pub(super) struct Origin {
    thread: Option<String>,
    number: u64,
    results: Arc<Mutex<Results>>,
}

impl Origin {
    pub(super) fn next() -> Self {
        Self {
            thread: thread::current().name().map(str::to_owned),
            number: NEXT_NUMBER.replace(NEXT_NUMBER.get() + 1),
            results: RESULTS.with(Arc::clone),
        }
    }

    /// Whether this process is the worker of this scenario.
    pub(super) fn is_assigned(&self) -> bool {
        ASSIGNMENT.as_ref().is_some_and(|assigned| assigned.thread == self.thread && assigned.number == self.number)
    }

    pub(super) fn assignment(&self) -> Assignment {
        Assignment { thread: self.thread.clone(), number: self.number, earlier_results: self.results().by_call.clone() }
    }

    /// Returns the command that starts a worker, or `None` if the thread's name does not tell its test.
    pub(super) fn command(&self) -> Option<Command> {
        // Unlike the path of the program, this still works after a rebuild.
        let mut command = Command::new("/proc/self/exe");
        let mut arguments = env::args_os();
        command.arg0(arguments.next().unwrap_or_default());
        match self.thread.as_deref()? {
            "main" => command.args(arguments),
            test => command.args([test, "--exact", "--include-ignored", "--nocapture", "--test-threads=1"]),
        };
        command.env(WORKER_VARIABLE, process::id().to_string());
        Some(command)
    }

    /// Computes the result of a call, unless this process is a worker that has inherited it.
    pub(super) fn remember<T: Serialize + DeserializeOwned>(&self, call: &str, compute: impl FnOnce() -> T) -> T {
        let call = format!("{} {call}", self.number);
        let result = match ASSIGNMENT.as_ref().and_then(|assigned| assigned.earlier_results.get(&call)) {
            Some(inherited) => serde_json::from_str(inherited).expect("the same program has written it"),
            None => compute(),
        };
        self.results().keep(call, serde_json::to_string(&result).expect("results are plain data"));
        result
    }

    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_kept_up_to_their_limit() {
        let mut results = Results::default();
        results.keep("a".to_owned(), "x".repeat(MAX_RESULTS_LEN - 1));
        results.keep("b".to_owned(), String::new());
        assert_eq!(Vec::from_iter(results.by_call.keys()), ["a"]);
    }
}
