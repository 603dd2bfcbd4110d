//! Standard input for an event loop. Not every system can poll it, so a thread reads it.

use std::{
    io,
    sync::{
        Arc,
        mpsc::{self, Receiver, TryRecvError},
    },
    task::Poll,
    thread,
};

use mio::Waker;

pub(crate) struct Lines {
    lines: Receiver<io::Result<String>>,
    next: Option<String>,
    /// Dropping the last one would withdraw a wake-up that is still pending.
    _waker: Arc<Waker>,
}

impl Lines {
    /// Starts the thread, which wakes the loop after each line and at the end.
    pub(super) fn new(waker: Waker) -> Self {
        let (sender, lines) = mpsc::sync_channel(16);
        let waker = Arc::new(waker);
        let input = Self { lines, next: None, _waker: waker.clone() };

        thread::spawn(move || {
            for line in io::stdin().lines() {
                sender.send(line).map_err(io::Error::other)?;
                waker.wake()?;
            }
            drop(sender);
            waker.wake()
        });
        input
    }

    /// Returns the next line until it is [consumed](Self::consume), or `None` at the end of the input.
    pub(crate) fn peek(&mut self) -> io::Result<Poll<Option<&str>>> {
        if self.next.is_none() {
            match self.lines.try_recv() {
                Ok(line) => self.next = Some(line?),
                Err(TryRecvError::Empty) => return Ok(Poll::Pending),
                Err(TryRecvError::Disconnected) => {}
            }
        }
        Ok(Poll::Ready(self.next.as_deref()))
    }

    pub(crate) fn consume(&mut self) {
        self.next = None;
    }
}
