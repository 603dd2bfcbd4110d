//! A peer's dial state machine: one pure function from state and input to the next state and its effects.

/// Whether a peer is being dialed. Its connections are tracked separately, in [`Presence`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum DialState {
    /// No dial is in progress or scheduled.
    Idle,
    /// The next dial starts when the backoff ends.
    Waiting,
    /// Addresses are being resolved, dialed or upgraded.
    Dialing,
    /// The application handshake failed. No connection is made in either direction until the cooldown ends.
    Cooldown,
}

/// A summary of the connections to a peer, excluding those still in their handshake.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Presence {
    /// No connection is open.
    Absent,
    /// At least one connection is open and not draining.
    Present,
    /// All open connections are draining.
    Leaving,
}

/// A command or event that affects a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Input {
    /// The application wants a connection now.
    Connect,
    /// The peer has become persistent, or a persistent peer's ban has ended.
    Keep,
    /// The application added a new address for a persistent peer.
    NewAddr,
    /// The application cancels dialing but keeps the connections.
    Cancel,
    /// The application disconnects the peer, or the peer is banned.
    Disconnect,
    /// The peer is removed, or the node shuts down.
    Expel,
    /// The timer of [`DialState::Waiting`] or [`DialState::Cooldown`] ran out.
    TimerExpired,
    /// Every attempt of the dial has failed.
    DialFailed,
    /// A connection has opened in either direction.
    Opened,
    /// The application's handshake failed on a connection.
    HandshakeFailed,
    /// The last open connection has closed.
    Lost,
}

/// A side effect of a transition, which the node applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Effect {
    /// Begin to resolve and dial.
    Dial,
    /// Abort all attempts in progress and close their connections.
    AbortAttempts,
    /// Start no more attempts, and abort those without a transport. Handshakes in progress continue: the peer may
    /// already have opened that connection, and if each side aborted one, none would be left.
    EndDial,
    /// Arm the backoff timer.
    ArmBackoff,
    /// Arm the cooldown timer.
    ArmCooldown,
    /// Disarm the backoff or cooldown timer.
    DisarmTimer,
    /// Cancel the dial that follows the cooldown.
    CancelRetry,
    /// Reinstate the dial that follows the cooldown.
    AllowRetry,
    /// Drain every connection.
    Drain,
}

/// Why a command is refused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Refusal {
    AlreadyConnected,
    Cooldown,
}

/// One cell of the table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Cell {
    Next(DialState, &'static [Effect]),
    /// Nothing changes, because the input is late or redundant.
    Ignored,
    Refused(Refusal),
}

/// The parts of a peer's state that [`step`] depends on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct State {
    pub(crate) dial_state: DialState,
    pub(crate) presence: Presence,
    /// Whether another dial follows a failure, as decided in [`retry`](crate::node::dial::retry).
    pub(crate) retries: bool,
}

/// Looks up a cell of the transition table. A test checks every cell.
///
#[doc = include_str!("transition.md")]
pub(crate) fn step(state: State, input: Input) -> Cell {
    use DialState::{Cooldown, Dialing, Idle, Waiting};
    use Effect::{AbortAttempts, AllowRetry, ArmBackoff, ArmCooldown, CancelRetry, Dial, DisarmTimer, Drain, EndDial};
    let is_present = state.presence == Presence::Present;
    match (input, state.dial_state) {
        (Input::Connect, Cooldown) => Cell::Refused(Refusal::Cooldown),
        (Input::Connect, Dialing) => Cell::Ignored,
        (Input::Connect, Idle | Waiting) if is_present => Cell::Refused(Refusal::AlreadyConnected),
        (Input::Keep, Idle) if is_present => Cell::Ignored,
        (Input::Connect | Input::Keep, Idle) => Cell::Next(Dialing, &[Dial]),
        (Input::Connect, Waiting) => Cell::Next(Dialing, &[DisarmTimer, Dial]),
        (Input::Keep, Cooldown) => Cell::Next(Cooldown, &[AllowRetry]),
        (Input::Keep, Waiting | Dialing) => Cell::Ignored,

        (Input::NewAddr, Waiting) if !is_present => Cell::Next(Dialing, &[DisarmTimer, Dial]),
        (Input::NewAddr, Idle | Waiting | Dialing | Cooldown) => Cell::Ignored,

        (Input::Cancel, Waiting) => Cell::Next(Idle, &[DisarmTimer]),
        (Input::Cancel, Dialing) => Cell::Next(Idle, &[AbortAttempts]),
        (Input::Cancel, Cooldown) => Cell::Next(Cooldown, &[CancelRetry]),
        (Input::Cancel, Idle) => Cell::Ignored,

        (Input::Disconnect | Input::Expel, Idle) => Cell::Next(Idle, &[Drain]),
        (Input::Disconnect | Input::Expel, Waiting) => Cell::Next(Idle, &[DisarmTimer, Drain]),
        (Input::Disconnect | Input::Expel, Dialing) => Cell::Next(Idle, &[AbortAttempts, Drain]),
        (Input::Disconnect, Cooldown) => Cell::Next(Cooldown, &[Drain]),
        (Input::Expel, Cooldown) => Cell::Next(Idle, &[DisarmTimer, Drain]),

        (Input::TimerExpired, Waiting) if is_present => Cell::Next(Idle, &[]),
        (Input::TimerExpired, Waiting) => Cell::Next(Dialing, &[Dial]),
        (Input::TimerExpired, Cooldown) if state.retries && !is_present => Cell::Next(Dialing, &[Dial]),
        (Input::TimerExpired, Cooldown) => Cell::Next(Idle, &[]),
        (Input::TimerExpired, Idle | Dialing) => Cell::Ignored,

        (Input::DialFailed, Dialing) if !is_present && state.retries => Cell::Next(Waiting, &[ArmBackoff]),
        (Input::DialFailed, Dialing) => Cell::Next(Idle, &[]),
        (Input::DialFailed, Idle | Waiting | Cooldown) => Cell::Ignored,

        (Input::Opened, Idle) => Cell::Ignored,
        (Input::Opened, Waiting) => Cell::Next(Idle, &[DisarmTimer]),
        (Input::Opened, Dialing) => Cell::Next(Idle, &[EndDial]),
        (Input::Opened, Cooldown) => Cell::Next(Cooldown, &[Drain]),

        (Input::HandshakeFailed, Idle) => Cell::Next(Cooldown, &[ArmCooldown, Drain]),
        (Input::HandshakeFailed, Waiting) => Cell::Next(Cooldown, &[DisarmTimer, ArmCooldown, Drain]),
        (Input::HandshakeFailed, Dialing) => Cell::Next(Cooldown, &[AbortAttempts, ArmCooldown, Drain]),
        (Input::HandshakeFailed, Cooldown) => Cell::Next(Cooldown, &[Drain]),

        (Input::Lost, Idle) if state.retries => Cell::Next(Waiting, &[ArmBackoff]),
        (Input::Lost, Idle | Waiting | Dialing | Cooldown) => Cell::Ignored,
    }
}
