//! The output that waits for a guest's terminal. The room fills it without ever waiting.
#![cfg_attr(not(feature = "ssh"), allow(dead_code, reason = "only SSH brings guests"))]

use std::{
    collections::VecDeque,
    fmt::Display,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::Notify;

use super::screen::{CLEAR_ROW, rows};
use crate::escape;

/// Maximum size of the queued lines; further ones are dropped. Stops a slow terminal from filling memory. It holds 60 of
/// the longest lines, so that a burst does not cost a healthy terminal any.
const MAX_BYTES: usize = 256 * 1024;
/// Bookkeeping of a line, which counts as well.
const LINE_OVERHEAD: usize = 32;
/// Output is taken until it has this many bytes.
const BATCH_LEN: usize = 8 * 1024;

#[derive(Clone, Default)]
pub(super) struct Outbox(Arc<(Mutex<Queue>, Notify)>);

#[derive(Default)]
struct Queue {
    lines: VecDeque<Arc<str>>,
    bytes: usize,
    /// Lines that were dropped after the queued ones.
    dropped: u64,
    /// The editor's row and the width. `None` without a terminal.
    prompt: Option<(String, usize)>,
    is_prompt_new: bool,
    is_closed: bool,
}

impl Outbox {
    /// Queues a line that is not escaped yet. Sessions share it.
    pub(super) fn push(&self, line: Arc<str>) {
        self.change(|queue| {
            // Dropping until the queue is empty makes one gap, with one notice at its place.
            if queue.dropped > 0 || queue.bytes + line.len() + LINE_OVERHEAD > MAX_BYTES {
                queue.dropped += 1;
            } else {
                queue.bytes += line.len() + LINE_OVERHEAD;
                queue.lines.push_back(line);
            }
        });
    }

    pub(super) fn notice(&self, text: impl Display) {
        self.push(format!("* {text}").into());
    }

    pub(super) fn set_prompt(&self, row: String, columns: usize) {
        self.change(|queue| (queue.prompt, queue.is_prompt_new) = (Some((row, columns)), true));
    }

    /// Ends the output after the queued lines.
    pub(super) fn close(&self) {
        self.change(|queue| (queue.is_closed, queue.is_prompt_new) = (true, true));
    }

    /// Waits for the next bytes to write. `None` at the end.
    pub(super) async fn next(&self) -> Option<String> {
        loop {
            let (output, is_closed) = self.take();
            if !output.is_empty() || is_closed {
                return Some(output).filter(|output| !output.is_empty());
            }
            self.0.1.notified().await;
        }
    }

    fn take(&self) -> (String, bool) {
        let (mut lines, mut len, mut queue) = (Vec::new(), 0, self.lock());
        while len < BATCH_LEN
            && let Some(line) = queue.lines.pop_front()
        {
            len += line.len() + LINE_OVERHEAD;
            lines.push(line);
        }
        queue.bytes -= len;
        if queue.lines.is_empty() && queue.dropped > 0 {
            let count = mem::take(&mut queue.dropped);
            lines.push(format!("* lines dropped because your terminal or connection is too slow: {count}").into());
        }
        let has_news = mem::take(&mut queue.is_prompt_new) || !lines.is_empty();
        let (prompt, is_closed) = (queue.prompt.clone().filter(|_| has_news), queue.is_closed);
        // Escaping and wrapping must not hold up the room.
        drop(queue);
        let output = match prompt {
            Some((row, columns)) => {
                let text = String::from_iter(lines.iter().map(|line| rows(line, columns) + "\n"));
                // The client's terminal is raw, so it does not return the carriage by itself.
                format!("{CLEAR_ROW}{}{}", text.replace('\n', "\r\n"), if is_closed { "" } else { &row })
            }
            None => lines.iter().map(|line| escape::line(line) + "\n").collect(),
        };
        (output, is_closed)
    }

    fn change(&self, change: impl FnOnce(&mut Queue)) {
        change(&mut self.lock());
        self.0.1.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_drops_whole_lines_and_says_how_many() {
        let (outbox, line) = (Outbox::default(), "x".repeat(1024 - LINE_OVERHEAD));
        (0..MAX_BYTES / 1024 + 2).for_each(|_| outbox.push(line.as_str().into()));
        let mut output = outbox.take().0;
        outbox.notice("in the gap");
        output.extend(std::iter::from_fn(|| Some(outbox.take().0).filter(|more| !more.is_empty())));
        outbox.notice("after the gap");
        output += &outbox.take().0;
        let rest = output.strip_prefix(&format!("{line}\n").repeat(MAX_BYTES / 1024)).unwrap();
        assert_eq!(rest, "* lines dropped because your terminal or connection is too slow: 3\n* after the gap\n");
    }
}
