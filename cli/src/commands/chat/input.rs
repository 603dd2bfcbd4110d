//! Standard input, read by a thread of its own.

use std::{
    io::{self, BufRead, Read, stdin},
    thread,
};

use tokio::sync::mpsc::{Receiver, channel};

/// Maximum length of a line that is sent or shown, in bytes. Stops one message from filling many screens.
pub(super) const MAX_LINE: usize = 4096;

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
    let (mut line, limit) = (Vec::new(), MAX_LINE + "\r\n".len());
    let len = input.take(limit as u64).read_until(b'\n', &mut line)?;
    if line.pop_if(|byte| *byte == b'\n').is_none() && len == limit {
        input.skip_until(b'\n')?;
    }
    line.pop_if(|byte| *byte == b'\r');
    Ok(if len == 0 { Input::End } else { Input::Line(String::from_utf8_lossy(&line).into_owned()) })
}
