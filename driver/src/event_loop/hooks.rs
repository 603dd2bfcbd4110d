//! The points at which the owner of a loop takes part in a pass.

use septa_core::{ConnectionId, Host, Instant, connection::TRANSMIT_BUFFER, host::Output};

/// Lets the simulator add its application's timer, its counters and its checks. The defaults suit any other loop.
pub trait Hooks {
    /// Maximum length of one read. With less than the default, the host's outputs are handled after every read.
    const READ_LEN: usize = TRANSMIT_BUFFER;
    /// A read counts as at least this many bytes, so that budgets also limit the number of small reads.
    const MIN_READ_COST: usize = 1024;
    /// Bytes after which a pass reads no more. Stops busy peers from holding up other tasks, or the frame of a game.
    const PASS_BUDGET: usize = 4 * 1024 * 1024;

    /// Called before the sockets have their turns. True if each ready socket should read once before any output.
    fn begin_pass(&mut self, _host: &mut Host, _now: Instant) -> bool {
        false
    }

    /// Called after the turns. Timers fire here, so that input which has arrived in time does not count as missing.
    fn end_pass(&mut self, host: &mut Host, now: Instant, _buffer: &mut [u8]) {
        host.handle_timeout(now);
    }

    /// When the owner needs another pass.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// Called before an output of the host is carried out.
    fn output(&mut self, _host: &Host, _output: &Output) {}

    /// Called once the host has the socket of a dial, or an accepted one.
    fn connected(&mut self, _host: &Host, _id: ConnectionId, _is_accepted: bool) {}

    /// Called when the socket of a connection begins its turn.
    fn turn(&mut self, _id: ConnectionId) {}

    /// Called for each read that has returned data.
    fn received(&mut self, _len: usize, _is_datagram: bool) {}
}
