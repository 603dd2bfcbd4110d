//! The panic hook, which notes the place of a panic, and keeps the replays of a failure from printing it.

use std::{any::Any, cell::Cell, panic, sync::Once, thread};

const BEFORE_LOCATION: &str = " (at ";

thread_local! {
    pub(crate) static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    /// The message and the location of this thread's last panic. Its payload has only the message.
    static LAST: Cell<Option<String>> = const { Cell::new(None) };
}

pub(crate) fn install_hook() {
    static HOOK: Once = Once::new();
    // A thread that panics cannot set a hook.
    if thread::panicking() {
        return;
    }
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            // This fails only while the thread ends.
            let _ = LAST.try_with(|last| last.set(Some(describe_panic(info))));
            if !IS_QUIET.get() {
                previous(info);
            }
        }));
    });
}

/// Returns the message of a panic, with its file and line.
pub fn describe_panic(info: &panic::PanicHookInfo<'_>) -> String {
    let message = message(info.payload());
    match info.location() {
        Some(location) => format!("{message}{BEFORE_LOCATION}{}:{})", location.file(), location.line()),
        None => message.to_owned(),
    }
}

/// Returns the message of a panic that was just caught, with its file and line if the hook has seen it.
pub(crate) fn describe(payload: &(dyn Any + Send)) -> String {
    let message = message(payload);
    match LAST.take() {
        // `resume_unwind` skips the hook, so the last panic can be another one.
        Some(last) if without_location(&last) == message => last,
        _ => message.to_owned(),
    }
}

/// Removes what [`describe`] adds to a message.
pub(crate) fn without_location(text: &str) -> &str {
    if let Some((message, location)) = text.rsplit_once(BEFORE_LOCATION)
        && let Some((_, line)) = location.rsplit_once(':')
        && line.strip_suffix(')').is_some_and(|line| line.parse::<u32>().is_ok())
    {
        return message;
    }
    text
}

fn message(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<&str>().copied().or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("a panic without a message")
}
