//! Gets the stack of a thread that keeps its run busy.

use std::{backtrace::Backtrace, fs, thread};

use septa_sim_libc::{interrupt, on_interrupt, set_kernel};

/// Separates the stack from what the run has printed before.
const MARK: &str = "\nsepta: the busy thread is ";
/// The frames up to this one belong to the signal handler.
const HANDLER: &str = "interrupt::handle";
/// Maximum number of functions that a failure shows.
const MAX_FRAMES: usize = 24;

/// Prepares the process of a run.
pub(super) fn prepare() {
    on_interrupt(|| {
        set_kernel(None);
        let stack = Backtrace::force_capture();
        let text = format!("{MARK}'{}', in:\n{stack}", thread::current().name().unwrap_or("without a name"));
        // The thread may hold the lock of std's stream.
        let _ = rustix::io::write(rustix::stdio::stderr(), text.as_bytes());
        septa_sim_libc::exit(1)
    });
}

/// Asks the running thread of a run to print its stack and exit. Returns false if none runs.
pub(super) fn ask_for_stack(pid: i32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    let is_running = |thread: &fs::DirEntry| {
        let status = fs::read_to_string(thread.path().join("status")).unwrap_or_default();
        status.contains("\nState:\tR")
    };
    let running = threads.flatten().find(is_running).and_then(|thread| thread.file_name().to_str()?.parse().ok());
    running.is_some_and(|thread| interrupt(pid, thread))
}

/// Splits the output of a run into its own and the description of its busy thread.
pub(super) fn split_stack(printed: &str) -> (&str, Option<String>) {
    let Some((own, stack)) = printed.rsplit_once(MARK) else { return (printed, None) };
    let (thread, frames) = stack.split_once('\n').unwrap_or((stack, ""));
    let is_frame = |line: &&str| !line.trim_start().starts_with("at ");

    let mut lines = Vec::from_iter(frames.lines());
    // The handler's own place follows it, and then comes the frame of the signal.
    let handler = lines.iter().position(|line| line.contains(HANDLER)).unwrap_or(0);
    let first = (handler + 1..lines.len()).filter(|index| is_frame(&lines[*index])).nth(1).unwrap_or(lines.len());
    lines.drain(..first);

    let mut text = format!("Its busy thread is {thread}");
    let mut frames = 0;
    for line in lines {
        frames += usize::from(is_frame(&line));
        if frames > MAX_FRAMES || line.contains("__rust_begin_short_backtrace") {
            break;
        }
        let without_number = line.split_once(": ").filter(|_| is_frame(&line)).map(|(_, name)| name);
        text += &without_number.map_or_else(|| format!("\n      {}", line.trim()), |name| format!("\n    {name}"));
    }
    (own, Some(text))
}
