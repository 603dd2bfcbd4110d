//! Catches a panic without printing it.

use alloc::{
    boxed::Box,
    format,
    string::{String, ToString},
    sync::Arc,
};
use core::{cell::Cell, fmt};
use std::{
    backtrace::{Backtrace, BacktraceStatus},
    panic::{self, AssertUnwindSafe, PanicHookInfo},
    sync::{Once, OnceLock},
};

use super::panics::{Panic, message_of, tasks, threads};

/// Why a run has failed.
pub(crate) struct Cause {
    /// Equal for two runs that hit the same bug: the place of a panic, or a rule.
    pub(crate) key: String,
    pub(crate) text: String,
    backtrace: Option<Arc<Backtrace>>,
}

impl Cause {
    /// Ends the run, because the machine has broken `rule`.
    pub(crate) fn broken(rule: &str, details: impl fmt::Display) -> ! {
        Self { key: rule.into(), text: format!("{rule}: {details}"), backtrace: None }.resume()
    }

    /// Describes a panic that has ended only a `unit` of the program: a task or a thread.
    pub(crate) fn spawned(unit: &str, Panic { place, message, backtrace }: Panic) -> Self {
        let is_backtrace_wanted = Backtrace::capture().status() == BacktraceStatus::Captured;
        let advice = "if that is intended, call `Fuzzer::allow_spawned_panics`";
        Self {
            text: format!("a panic in a spawned {unit} at {place}: {message}\n({advice})"),
            key: place,
            backtrace: is_backtrace_wanted.then_some(backtrace),
        }
    }

    /// Passes the failure on to an outer [`catch`].
    pub(crate) fn resume(self) -> ! {
        if cfg!(not(panic = "unwind")) {
            panic!("{self}");
        }
        panic::resume_unwind(Box::new(self))
    }

    /// Empty unless `RUST_BACKTRACE` asks for it.
    pub(crate) fn backtrace(&self) -> String {
        let captured = self.backtrace.as_ref().filter(|trace| trace.status() == BacktraceStatus::Captured);
        let Some(trace) = captured.map(ToString::to_string) else { return String::new() };
        // The frames of the hook and of the harness would hide the few of the machine.
        let frames = trace.lines().skip_while(|line| !line.contains("core::panicking"));
        let frames = frames.take_while(|line| !line.contains("septa_core::testing::fuzz"));
        frames.fold("\nthe backtrace of the panic:".into(), |text, frame| text + "\n" + frame)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

type Hook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

// A panic hook belongs to the process, so this state cannot be local. It is not boxed with the hook, because a target
// that counts its heap would see that as a leak.
static EARLIER_HOOK: OnceLock<Hook> = OnceLock::new();
std::thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    static LAST_PANIC: Cell<Option<(String, Backtrace)>> = const { Cell::new(None) };
}

/// Runs `work`. Its panics bypass the earlier hook, which would print each of them, or abort as libFuzzer's does.
pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Cause> {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        EARLIER_HOOK.get_or_init(panic::take_hook);
        panic::set_hook(Box::new(hook));
    });
    let was_catching = IS_CATCHING.replace(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(work));
    IS_CATCHING.set(was_catching);
    outcome.map_err(|payload| match payload.downcast::<Cause>() {
        Ok(cause) => *cause,
        Err(payload) => {
            let (place, backtrace) = LAST_PANIC.take().unzip();
            let key = place.unwrap_or_else(|| "an unknown place".into());
            Cause {
                text: format!("a panic at {key}: {}", message_of(&*payload)),
                key,
                backtrace: backtrace.map(Arc::new),
            }
        }
    })
}

/// Ends the run if a task on this thread has panicked.
pub(crate) fn check_tasks() {
    if let Some(panic) = tasks::take() {
        Cause::spawned("task", panic).resume();
    }
}

fn hook(panic: &PanicHookInfo<'_>) {
    if IS_CATCHING.get() && cfg!(panic = "unwind") {
        LAST_PANIC.set(panic.location().map(|place| (place.to_string(), Backtrace::capture())));
        tasks::record(panic);
        return;
    }
    let is_muted = cfg!(panic = "unwind") && threads::record(panic);
    if !is_muted && let Some(earlier) = EARLIER_HOOK.get() {
        earlier(panic);
    }
}
