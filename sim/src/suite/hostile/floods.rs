//! Floods of frames that are valid on their own.

use septa_core::yamux::Violation;

use super::{
    attack::{Act, Attack, Expected, Reply, Times},
    frames::{
        ACK, FIN, Frame, NONE, RST, SYN,
        Stream::{Each, Own, Session},
        WINDOW_UPDATE, begins, data, ping, proposes, window,
    },
};

/// The reset code of a stream for which there is no room.
pub(super) const RESOURCE_LIMIT: u32 = 0x1002;

/// A repeated sequence of frames.
#[derive(Debug)]
pub(super) struct Flood {
    /// Sent once, before the flood.
    pub(super) first: &'static [Frame],
    pub(super) frames: &'static [Frame],
    pub(super) rounds: u32,
    /// The number of new stream IDs in each round.
    pub(super) streams: u32,
    /// The number of rounds in one record.
    pub(super) at_once: u32,
    /// A frame that is sent at the end, once for each of the first N rounds.
    pub(super) last: Option<(Frame, u32)>,
}

const FLOOD: Flood = Flood { first: &[], frames: &[], rounds: 4000, streams: 1, at_once: 1, last: None };
const LIVE: &[Frame] = &[begins(Own(0))];

const EMPTY: Expected = Expected::Violation(&[Violation::EmptyFrameFlood]);
const RAPID: Expected = Expected::Violation(&[Violation::RapidReset]);
// The victim may read several records before it sends the first pongs.
const PINGS: Expected = Expected::Violation(&[Violation::PingFlood, Violation::EmptyFrameFlood]);
// The victim may read several records before it sends the first resets.
const REFUSED: Expected = Expected::Violation(&[Violation::EmptyFrameFlood, Violation::RapidReset]);

const fn attack(name: &'static str, expectation: Expected, flood: &'static Flood) -> Attack {
    Attack { name, act: Act::Flood(flood), expectation }
}

pub(super) const FLOODS: &[Attack] = &[
    attack("empty data", EMPTY, &Flood { first: LIVE, frames: &[data(NONE, Own(0), 0)], ..FLOOD }),
    attack("empty windows", EMPTY, &Flood { first: LIVE, frames: &[window(NONE, Own(0), 0)], ..FLOOD }),
    attack("windows of one byte", EMPTY, &Flood { first: LIVE, frames: &[window(NONE, Own(0), 1)], ..FLOOD }),
    attack("acceptances", EMPTY, &Flood { first: LIVE, frames: &[window(ACK, Own(0), 0)], ..FLOOD }),
    attack("ends", EMPTY, &Flood { first: &[proposes(SYN, Own(0))], frames: &[window(FIN, Own(0), 0)], ..FLOOD }),
    attack("answers to no ping", EMPTY, &Flood { frames: &[ping(ACK, Session, 9)], ..FLOOD }),
    attack("pings without flags", EMPTY, &Flood { frames: &[ping(NONE, Session, 9)], ..FLOOD }),
    attack("windows for nobody", EMPTY, &Flood { frames: &[window(NONE, Own(40), 1)], ..FLOOD }),
    attack("empty data for nobody", EMPTY, &Flood { frames: &[data(NONE, Own(40), 0)], ..FLOOD }),
    attack("resets for nobody", EMPTY, &Flood { frames: &[window(RST, Own(40), 1)], ..FLOOD }),
    attack("pings", PINGS, &Flood { frames: &[ping(SYN, Session, 9)], ..FLOOD }),
    attack(
        "streams that are opened and reset",
        RAPID,
        &Flood { frames: &[window(SYN, Each(0), 0), window(RST, Each(0), 7)], ..FLOOD },
    ),
    attack("streams that are opened by a reset", RAPID, &Flood { frames: &[window(SYN | RST, Each(0), 7)], ..FLOOD }),
    attack(
        "streams that are opened with data and reset",
        RAPID,
        &Flood { frames: &[proposes(SYN, Each(0)), data(RST, Each(0), 0)], at_once: 500, ..FLOOD },
    ),
    // The streams arrive before any reset can be sent, as if the attacker did not read.
    attack(
        "streams whose refusals nobody reads",
        RAPID,
        &Flood { frames: &[window(SYN, Each(0), 0)], at_once: 500, ..FLOOD },
    ),
    attack("streams that are refused", REFUSED, &Flood { frames: &[window(SYN, Each(0), 0)], ..FLOOD }),
    attack(
        "a few streams too many",
        Expected::Served(&[Reply {
            kind: WINDOW_UPDATE,
            flags: RST,
            stream: None,
            length: RESOURCE_LIMIT,
            times: Times::Often,
        }]),
        &Flood {
            frames: &[window(SYN, Each(0), 0)],
            rounds: 60,
            // Frees the streams that were admitted.
            last: Some((window(RST, Each(0), 0), 60)),
            ..FLOOD
        },
    ),
];
