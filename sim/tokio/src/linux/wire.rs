//! The messages and files that the processes exchange.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufWriter, IoSlice, IoSliceMut, Read, Seek, Write},
    mem::MaybeUninit,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
    time::Duration,
};

use rustix::{
    fs::{MemfdFlags, memfd_create},
    io::retry_on_intr,
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
        recvmsg, sendmsg,
    },
};
use septa_sim_engine::{
    plan::Plan,
    sandbox::{Job, Played},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Room for the descriptors of a run: a socket and its [`Files`].
const ANCILLARY_LEN: usize = rustix::cmsg_space!(ScmRights(4));

/// Tells that a worker has reached its scenario.
#[derive(Serialize, Deserialize)]
pub(super) struct Ready {
    pub(super) name: String,
    pub(super) has_drawn_randomness: bool,
}

/// Asks for one run.
#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) plan: Plan,
    pub(super) job: Job,
    pub(super) is_quiet: bool,
    pub(super) step_timeout: Duration,
    /// Fails the run just before the step in which it has died, so that it gets an outcome and a timeline.
    pub(super) stop: Option<Stop>,
    /// Runs the simulator's self-check in place of the scenario, and writes its result in place of an [`Answer`].
    pub(super) is_self_check: bool,
    /// The command of a debugger, for which the run waits. Its supervisor then sends its ID first, and sets no timeout.
    pub(super) debugger: Option<String>,
    /// Whether a run that hangs is asked for its stack, which takes seconds.
    pub(super) wants_stack: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Stop {
    pub(super) progress: u64,
    pub(super) invariant: String,
    pub(super) why: String,
}

/// The result of a run that has reached its end.
#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) played: Played,
    /// The first use of a real file, as the name of the host and the path.
    pub(super) real_file: Option<(String, String)>,
    /// The warning about the first read of a file that describes the real machine.
    pub(super) real_fact: Option<String>,
    /// The warning of a run whose system calls were not trapped.
    pub(super) missing_trap: Option<String>,
    /// The warnings about the hosts of the run, by their topics.
    pub(super) warnings: BTreeMap<String, String>,
    /// The symbols of the statics that the run has changed.
    pub(super) changed_statics: Vec<String>,
}

/// The supervisor's report of a run that has not reached its end.
#[derive(Serialize, Deserialize)]
pub(super) struct Death {
    /// How often the run had entered and left the code of a host. It is odd within that code.
    pub(super) progress: u64,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Cause {
    Timeout { longest_earlier_step: Duration },
    Deadlock,
    Signal(i32),
    Exit(i32),
}

/// The exit code with which a run reports [`Cause::Deadlock`].
pub(super) const DEADLOCK_CODE: i32 = 213;

/// The files that a run writes. Unlike pipes, they need no reader while it runs.
pub(super) struct Files {
    pub(super) answer: File,
    pub(super) printed: File,
    pub(super) export: File,
}

pub(super) fn file_in_memory() -> io::Result<File> {
    Ok(memfd_create("septa-sim", MemfdFlags::CLOEXEC)?.into())
}

pub(super) fn text_of(mut file: &File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()))
}

pub(super) fn write(out: impl Write, value: &impl Serialize) -> io::Result<()> {
    let mut out = BufWriter::new(out);
    serde_json::to_writer(&mut out, value)?;
    out.flush()
}

/// Reads a value that extends to the end of its input.
pub(super) fn read<T: DeserializeOwned>(input: impl Read) -> io::Result<T> {
    Ok(serde_json::from_str(&io::read_to_string(input)?)?)
}

pub(super) fn send_descriptors(socket: impl AsFd, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); ANCILLARY_LEN];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    assert!(ancillary.push(SendAncillaryMessage::ScmRights(descriptors)), "there is room for the descriptors");
    retry_on_intr(|| sendmsg(&socket, &[IoSlice::new(&[0])], &mut ancillary, SendFlags::NOSIGNAL))?;
    Ok(())
}

/// Returns `None` once the other end has closed the socket.
pub(super) fn receive_descriptors<const N: usize>(socket: impl AsFd) -> Option<[OwnedFd; N]> {
    let mut space = [MaybeUninit::uninit(); ANCILLARY_LEN];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    retry_on_intr(|| recvmsg(&socket, &mut [IoSliceMut::new(&mut [0])], &mut ancillary, RecvFlags::CMSG_CLOEXEC))
        .ok()?;
    match ancillary.drain().next()? {
        RecvAncillaryMessage::ScmRights(descriptors) => Vec::from_iter(descriptors).try_into().ok(),
        _ => None,
    }
}
