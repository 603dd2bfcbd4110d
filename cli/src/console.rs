//! Standard output and standard error, each written by a thread of its own: a reader that has stopped reading, such as
//! a pager or a terminal after Ctrl-S, holds up that thread and nothing else.

use std::{
    collections::VecDeque,
    io::{self, ErrorKind, Write},
    sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    thread,
    time::Duration,
};

use crate::signals;

/// Maximum text queued for a reader, in bytes. Keeps an output that is not read from filling the memory.
const MAX_QUEUED: usize = 256 << 10;
/// Replaces that maximum for [data](WhenFull::Lose).
const MAX_QUEUED_DATA: usize = 16 << 20;

/// How long the end of the program waits for a reader that accepts no output.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// Standard output. The program ends when its reader closes it.
pub(crate) static STDOUT: Console = Console::new(|text| put(io::stdout().lock(), text), signals::reader_gone);
/// Standard error.
pub(crate) static STDERR: Console = Console::new(|text| put(io::stderr().lock(), text), || {});

/// Writes and flushes each line at once, so that a program that reads the output sees it without delay.
fn put(mut out: impl Write, text: &str) -> io::Result<()> {
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// What to do with a line when the queue is full.
#[derive(Clone, Copy)]
pub(crate) enum WhenFull {
    /// Drop it and count it. The function formats the count, which is printed in place of the missing lines.
    Drop(fn(u64) -> String),
    /// Like `Drop`, with a longer queue. The line is data, so the end of the program waits for it, and fails without it.
    Lose(fn(u64) -> String),
    /// Wait for room. Use this only where no node can be delayed.
    Wait,
    /// Queue it anyway, for the single result of a command.
    Exceed,
}

/// A queue of lines and the thread that writes them.
pub(crate) struct Console {
    put: fn(&str) -> io::Result<()>,
    on_closed: fn(),
    /// Whether the thread could be started.
    thread: OnceLock<bool>,
    queue: Mutex<Queue>,
    changed: Condvar,
}

impl Console {
    const fn new(put: fn(&str) -> io::Result<()>, on_closed: fn()) -> Self {
        Self { put, on_closed, thread: OnceLock::new(), queue: Mutex::new(Queue::new()), changed: Condvar::new() }
    }

    /// Queues a line, given without its line break.
    pub(crate) fn print(&'static self, line: String, when_full: WhenFull) {
        self.print_raw(line + "\n", when_full);
    }

    /// Works like [`print`](Self::print), and adds no line break.
    pub(crate) fn print_raw(&'static self, line: String, when_full: WhenFull) {
        let start = || thread::Builder::new().name("output".to_owned()).spawn(move || self.write()).is_ok();
        if !self.thread.get_or_init(start) {
            // The system could not create another thread.
            let _ = (self.put)(&line);
            return;
        }
        let mut queue = self.lock();
        while matches!(when_full, WhenFull::Wait) && !queue.has_room(&line) {
            queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
        queue.push(line, when_full);
        drop(queue);
        self.changed.notify_all();
    }

    /// Notes lines of data that were lost before they could be printed.
    pub(crate) fn note_lost(&self, lines: u64) {
        self.lock().lost += lines;
    }

    /// The number of lines of data that the reader has not got, including those that are still queued.
    pub(crate) fn lost(&self) -> u64 {
        let queue = self.lock();
        queue.lost + queue.unwritten_data()
    }

    /// Whether a line of data is still queued.
    pub(crate) fn has_data(&self) -> bool {
        self.lock().unwritten_data() > 0
    }

    /// Waits until every line is written, and returns the first error. If `is_urgent`, gives up once the reader has
    /// accepted nothing for [`LAST_WORDS`].
    pub(crate) fn finish(&self, is_urgent: impl Fn() -> bool) -> io::Result<()> {
        let mut queue = self.lock();
        while !queue.is_written() {
            let written = queue.written;
            if is_urgent() {
                let waited = self.changed.wait_timeout(queue, LAST_WORDS).unwrap_or_else(PoisonError::into_inner);
                queue = waited.0;
                if waited.1.timed_out() && queue.written == written {
                    break;
                }
            } else {
                queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
            }
        }
        queue.error.take().map_or(Ok(()), Err)
    }

    /// Makes [`finish`](Self::finish) check again whether it is urgent.
    pub(crate) fn hurry(&self) {
        // `finish` holds the lock from its check until it waits, so it cannot miss this.
        drop(self.lock());
        self.changed.notify_all();
    }

    fn write(&self) {
        let mut queue = self.lock();
        loop {
            let Some(line) = queue.next() else {
                queue = self.changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            drop(queue);
            let result = (self.put)(&line);
            queue = self.lock();
            queue.on_written();
            match result {
                Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                    if queue.close() {
                        drop(queue);
                        (self.on_closed)();
                        queue = self.lock();
                    }
                }
                // It may be temporary, such as a full disk, so later lines are written.
                Err(error) => drop(queue.error.get_or_insert(error)),
                Ok(()) => {}
            }
            self.changed.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Formats the number of dropped lines.
type Notice = fn(u64) -> String;

/// Lines that are not yet written.
struct Queue {
    lines: VecDeque<String>,
    /// Bytes of `lines`.
    bytes: usize,
    is_writing: bool,
    /// Number of lines written.
    written: u64,
    /// Number of lines dropped since the queue was full, and the function that formats it.
    dropped: Option<(u64, Notice)>,
    /// Number of lines of data that were dropped.
    lost: u64,
    /// The value that `written` has once the last line of data is written.
    data_end: u64,
    /// The reader has closed its end, and lines are discarded.
    is_closed: bool,
    /// The first error in writing a line.
    error: Option<io::Error>,
}

impl Queue {
    const fn new() -> Self {
        Self {
            lines: VecDeque::new(),
            bytes: 0,
            is_writing: false,
            written: 0,
            dropped: None,
            lost: 0,
            data_end: 0,
            is_closed: false,
            error: None,
        }
    }

    fn has_room(&self, line: &str) -> bool {
        self.is_closed || self.lines.is_empty() || self.bytes + line.len() <= MAX_QUEUED
    }

    /// Queues a line. Once one was dropped, later ones are dropped until the queue is empty: one gap is easier to read
    /// than many.
    fn push(&mut self, line: String, when_full: WhenFull) {
        match when_full {
            _ if self.is_closed => {}
            WhenFull::Drop(word) if self.dropped.is_some() || !self.has_room(&line) => {
                self.dropped = Some((self.dropped.map_or(0, |(lines, _)| lines) + 1, word));
            }
            WhenFull::Lose(word) if self.bytes + line.len() > MAX_QUEUED_DATA => {
                self.dropped = Some((self.dropped.map_or(0, |(lines, _)| lines) + 1, word));
                self.lost += 1;
            }
            _ => {
                self.fill_gap();
                self.append(line);
                if matches!(when_full, WhenFull::Lose(_)) {
                    self.data_end = self.written + u64::from(self.is_writing) + self.lines.len() as u64;
                }
            }
        }
    }

    /// A reader that has closed its end wants no more.
    fn unwritten_data(&self) -> u64 {
        if self.is_closed { 0 } else { self.data_end.saturating_sub(self.written) }
    }

    fn append(&mut self, line: String) {
        self.bytes += line.len();
        self.lines.push_back(line);
    }

    fn fill_gap(&mut self) {
        if let Some((lines, word)) = self.dropped.take() {
            self.append(word(lines) + "\n");
        }
    }

    /// The next line to write. [`on_written`](Self::on_written) must follow.
    fn next(&mut self) -> Option<String> {
        if self.lines.is_empty() {
            self.fill_gap();
        }
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        self.is_writing = true;
        Some(line)
    }

    fn on_written(&mut self) {
        self.is_writing = false;
        self.written += 1;
    }

    /// Closes the queue. False if it was closed before.
    fn close(&mut self) -> bool {
        let was_closed = self.is_closed;
        *self = Self { is_closed: true, written: self.written, ..Self::new() };
        !was_closed
    }

    fn is_written(&self) -> bool {
        self.lines.is_empty() && self.dropped.is_none() && !self.is_writing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DROP: WhenFull = WhenFull::Drop(|lines| format!("{lines} dropped"));

    fn written(queue: &mut Queue) -> Vec<String> {
        let lines = std::iter::from_fn(|| queue.next().inspect(|_| queue.on_written())).collect();
        assert!(queue.is_written());
        lines
    }

    #[test]
    fn data_has_a_longer_queue_and_counts_until_it_is_written() {
        let mut queue = Queue::new();
        for _ in 0..5 {
            queue.push("x".repeat(MAX_QUEUED_DATA / 4), WhenFull::Lose(|lines| format!("{lines} lost")));
        }
        assert_eq!((queue.lost, queue.unwritten_data()), (1, 4));
        assert_eq!(written(&mut queue)[4..], ["1 lost\n"]);
        assert_eq!((queue.lost, queue.unwritten_data()), (1, 0));
    }

    #[test]
    fn a_full_queue_drops_lines_and_counts_them_where_they_are_missing() {
        let mut queue = Queue::new();
        let line = "x".repeat(MAX_QUEUED / 4);
        for _ in 0..4 {
            queue.push(line.clone(), DROP);
        }
        assert_eq!((queue.bytes, queue.dropped.is_some()), (MAX_QUEUED, false));
        queue.push("one more".to_owned(), DROP);
        assert_eq!(queue.next(), Some(line.clone()));
        // There is room again, but the gap goes on.
        queue.push("too early".to_owned(), DROP);
        assert_eq!(written(&mut queue), [&*line, &*line, &*line, "2 dropped\n"]);
        queue.push("later".to_owned(), DROP);
        assert_eq!(written(&mut queue), ["later"]);
    }

    #[test]
    fn the_result_has_a_place_in_a_full_queue() {
        let mut queue = Queue::new();
        for line in ["x".repeat(MAX_QUEUED), "lost".to_owned()] {
            queue.push(line, DROP);
        }
        queue.push("result".to_owned(), WhenFull::Exceed);
        assert_eq!(written(&mut queue)[1..], ["1 dropped\n", "result"]);
    }

    #[test]
    fn a_line_longer_than_the_queue_has_a_place_in_an_empty_one() {
        assert!(Queue::new().has_room(&"x".repeat(MAX_QUEUED + 1)));
    }

    #[test]
    fn a_closed_output_takes_nothing_and_is_finished() {
        let mut queue = Queue::new();
        queue.push("never read".to_owned(), DROP);
        assert!(queue.close());
        queue.push("never read".to_owned(), WhenFull::Exceed);
        assert!(queue.is_written() && !queue.close());
    }
}
