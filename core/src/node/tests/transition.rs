//! The table of a peer's life: every cell, and what holds for all of them.

use core::assert_matches;
use std::{string::String, vec::Vec};

use crate::node::{
    Config, Intent,
    peers::{
        record::Peer,
        transition::{Cell, DialState, Effect, Input, Presence, State, step},
    },
};

const DIAL_STATES: [DialState; 4] = [DialState::Idle, DialState::Waiting, DialState::Dialing, DialState::Cooldown];
const PRESENCES: [Presence; 3] = [Presence::Absent, Presence::Present, Presence::Leaving];

/// The next effort by its first letter, `.` for ignored, `!` for refused. In each cell four letters: absent and gives
/// up, absent and retries, present and gives up, present and retries.
const TABLE: [(Input, [&str; 4]); 11] = [
    //                       Idle    Waiting Dialing Cooldown
    (Input::Connect, ["DD!!", "DD!!", "....", "!!!!"]),
    (Input::Keep, ["DD..", "....", "....", "CCCC"]),
    (Input::NewAddr, ["....", "DD..", "....", "...."]),
    (Input::Cancel, ["....", "IIII", "IIII", "CCCC"]),
    (Input::Disconnect, ["IIII", "IIII", "IIII", "CCCC"]),
    (Input::Expel, ["IIII", "IIII", "IIII", "IIII"]),
    (Input::TimerExpired, ["....", "DDII", "....", "IDII"]),
    (Input::DialFailed, ["....", "....", "IWII", "...."]),
    (Input::Opened, ["....", "IIII", "IIII", "CCCC"]),
    (Input::HandshakeFailed, ["CCCC", "CCCC", "CCCC", "CCCC"]),
    (Input::Lost, [".W.W", "....", "....", "...."]),
];

fn states() -> impl Iterator<Item = State> {
    DIAL_STATES.into_iter().flat_map(|dial_state| {
        PRESENCES
            .into_iter()
            .flat_map(move |presence| [false, true].map(|retries| State { dial_state, presence, retries }))
    })
}

#[test]
fn only_intent_attempts_and_cancellation_decide_whether_a_peer_is_retried() {
    let config = Config { transient_attempts: 3, ..Config::default() };
    for (intent, failures, expected) in [
        (Intent::Transient, 2, true),
        (Intent::Transient, 3, false),
        (Intent::Persistent, u32::MAX, true),
        (Intent::Dormant, 0, false),
    ] {
        for dial_state in DIAL_STATES {
            let mut peer = Peer { dial_state, failures, ..Peer::new(intent) };
            assert_eq!(peer.retries(&config), expected, "{peer:?}");
            peer.is_retry_cancelled = true;
            assert_eq!(peer.retries(&config), expected && dial_state != DialState::Cooldown, "{peer:?}");
        }
    }
}

fn letter(cell: Cell) -> char {
    match cell {
        Cell::Next(DialState::Idle, _) => 'I',
        Cell::Next(DialState::Waiting, _) => 'W',
        Cell::Next(DialState::Dialing, _) => 'D',
        Cell::Next(DialState::Cooldown, _) => 'C',
        Cell::Ignored => '.',
        Cell::Refused(_) => '!',
    }
}

#[test]
fn every_cell_of_the_table_is_as_it_is_written_down() {
    let mut checked = 0;
    for (input, row) in TABLE {
        for state in states() {
            let column = DIAL_STATES.iter().position(|dial_state| *dial_state == state.dial_state).unwrap();
            let is_present = state.presence == Presence::Present;
            let expected = row[column].as_bytes()[usize::from(is_present) * 2 + usize::from(state.retries)];
            assert_eq!(letter(step(state, input)), char::from(expected), "{input:?} in {state:?}");
            checked += 1;
        }
    }
    assert_eq!(checked, 11 * 4 * 3 * 2);
}

#[test]
fn an_effort_is_entered_and_left_in_order() {
    for (input, _) in TABLE {
        for state in states() {
            let Cell::Next(next, effects) = step(state, input) else { continue };
            let has = |effect| effects.contains(&effect);
            let (before, what) = (state.dial_state, std::format!("{input:?} in {state:?}: {effects:?}"));
            let enters = |dial_state| next == dial_state && before != dial_state;
            let leaves = |dial_state| before == dial_state && next != dial_state;
            assert_eq!(has(Effect::Dial), enters(DialState::Dialing), "{what}");
            assert_eq!(has(Effect::ArmBackoff), enters(DialState::Waiting), "{what}");
            assert_eq!(has(Effect::ArmCooldown), enters(DialState::Cooldown), "{what}");
            // Attempts end by themselves when all have failed; a timer is over when it expires.
            let ends = leaves(DialState::Dialing) && input != Input::DialFailed;
            assert_eq!(has(Effect::AbortAttempts), ends && input != Input::Opened, "{what}");
            assert_eq!(has(Effect::EndDial), ends && input == Input::Opened, "{what}");
            let timed = leaves(DialState::Waiting) || leaves(DialState::Cooldown);
            assert_eq!(has(Effect::DisarmTimer), timed && input != Input::TimerExpired, "{what}");
            let unique: Vec<_> =
                effects.iter().filter(|effect| effects.iter().filter(|e| e == effect).count() > 1).collect();
            assert!(unique.is_empty(), "{what}");
        }
    }
}

#[test]
fn a_peer_that_is_not_retried_is_dialed_only_on_command() {
    for (input, _) in TABLE {
        for state in states().filter(|state| !state.retries && state.dial_state != DialState::Waiting) {
            if let Cell::Next(DialState::Dialing, _) = step(state, input) {
                assert_matches!(input, Input::Connect | Input::Keep | Input::NewAddr, "{input:?} in {state:?}");
            }
        }
    }
}

#[test]
fn failures_of_a_retried_peer_always_lead_to_another_dial() {
    // From every state, failures and losses lead back to a dial without any command.
    for mut state in states().filter(|state| state.retries) {
        state.presence = Presence::Absent;
        let mut trace = String::new();
        for input in [Input::DialFailed, Input::HandshakeFailed, Input::Lost, Input::TimerExpired] {
            if let Cell::Next(next, _) = step(state, input) {
                state.dial_state = next;
            }
            trace.push_str(&std::format!("{input:?} -> {:?}; ", state.dial_state));
        }
        assert_eq!(state.dial_state, DialState::Dialing, "{trace}");
    }
}
