//! Standard input, read by a thread of its own.

use std::{
    io::{self, BufRead, Read, stdin},
    mem, thread,
};

use tokio::sync::mpsc::{Receiver, channel};

use super::wire::MAX_LINE;

pub(super) enum Input {
    /// A byte for the editor.
    Key(u8),
    /// A line without its line break. One that exceeds [`MAX_LINE`] may be incomplete.
    Line(String),
    End,
}

/// Starts reading keys or lines. Reading pauses while the receiver takes none.
pub(super) fn read(by_key: bool) -> io::Result<Receiver<io::Result<Input>>> {
    let (sender, receiver) = channel(1);
    let next = if by_key { key } else { line };
    thread::Builder::new().name("input".to_owned()).spawn(move || {
        loop {
            let input = next(&mut stdin().lock());
            let is_last = matches!(input, Ok(Input::End) | Err(_));
            if sender.blocking_send(input).is_err() || is_last {
                return;
            }
        }
    })?;
    Ok(receiver)
}

fn key(input: &mut dyn BufRead) -> io::Result<Input> {
    Ok(input.bytes().next().transpose()?.map_or(Input::End, Input::Key))
}

fn line(input: &mut dyn BufRead) -> io::Result<Input> {
    let mut splitter = Splitter::default();
    for byte in input.bytes() {
        if let Some(line) = splitter.handle(byte?) {
            return Ok(line);
        }
    }
    Ok(splitter.finish().unwrap_or(Input::End))
}

/// Cuts bytes into lines.
#[derive(Default)]
pub(super) struct Splitter(Vec<u8>);

impl Splitter {
    pub(super) fn handle(&mut self, byte: u8) -> Option<Input> {
        if byte == b'\n' {
            return self.finish();
        }
        // A line that is too long must stay so without its carriage return.
        if self.0.len() < MAX_LINE + "\r\n".len() {
            self.0.push(byte);
        }
        None
    }

    /// Returns the incomplete line, unless it is empty.
    pub(super) fn finish(&mut self) -> Option<Input> {
        let mut line = mem::take(&mut self.0);
        line.pop_if(|byte| *byte == b'\r');
        (!line.is_empty()).then(|| Input::Line(String::from_utf8_lossy(&line).into_owned()))
    }
}
