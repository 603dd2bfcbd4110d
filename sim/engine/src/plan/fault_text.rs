//! Parses and formats faults.

use std::{collections::BTreeMap, fmt, time::Duration};

use super::{
    call::{CallFault, Effect, Keeps, Stop},
    fault::{DialFault, Fault, Restart, Tamper, UdpFault},
    hosts::{self, Hosts},
    kind::FaultKind,
    named::{self, NamedText},
    path::PathFault,
    points::Points,
    text::{Words, Written, duration, name_of, number},
};
use crate::site::SiteKind;

const DIAL_FAULTS: [(&str, DialFault); 5] = [
    ("refused", DialFault::Refused),
    ("unreachable", DialFault::Unreachable),
    ("hanging", DialFault::Hanging),
    ("backlog", DialFault::BacklogFull),
    ("nat", DialFault::Nat),
];
/// Maximum number of sets of hosts in one line. The faults of a line grow with its square.
const MAX_SIDES: usize = 64;
const RESTARTS: [(&str, Restart); 2] = [("same", Restart::Same), ("new", Restart::New)];

impl Fault {
    /// Parses the text after the times of a line. Only a split or a lockstep can need several faults.
    pub(super) fn parse(text: &str, length: Duration) -> Result<Vec<Self>, String> {
        if named::has_names(text) {
            return Ok(vec![Self::parse_named(text, length)?]);
        }

        let mut words = Words::new(text);
        let faults = Self::read(&mut words)?;
        if let Some(why) = faults.iter().find_map(|fault| fault.why_ineffective(length)) {
            return Err(why.to_owned());
        }
        words.end()?;
        Ok(faults)
    }

    /// Checks all but the names, by numbering them in the order in which they appear.
    fn parse_named(text: &str, length: Duration) -> Result<Self, String> {
        let mut numbers = BTreeMap::new();
        let numbered = named::with_numbers(text, |name| {
            let next = numbers.len() + 1;
            Ok(*numbers.entry(name).or_insert(next))
        })?;

        let in_context = |why| format!("{why} ('{text}' was read as '{}')", numbered.trim_end());
        let first = Self::parse(&numbered, length).map_err(in_context)?[0];
        Ok(Self::Named { text: NamedText::new(text.to_owned()), kind: first.kind(), lasts: first.lasts() })
    }

    /// Explains the numbers in the text of this fault, if they need it.
    pub(crate) fn explain_after(&self) -> Option<&'static str> {
        match self {
            Self::Reset { .. } | Self::Tamper { .. } => {
                Some("after=N: the fault strikes a connection once N more bytes were sent in one direction")
            }
            Self::Aimed { after: 1.., .. } => {
                Some("after=N: the fault strikes a host once it has read or written its sockets N more times")
            }
            Self::AtCall {
                fault:
                    CallFault {
                        effect: Effect::StopAt(Stop::PowerLoss(keeps)) | Effect::StopAfter(Stop::PowerLoss(keeps)),
                        ..
                    },
                ..
            } if !matches!(keeps, Keeps::All | Keeps::None) => {
                Some("keeps=...:N: N counts the unsynced changes of the disk, from the oldest")
            }
            Self::AtCall { .. } => Some("call=KIND:N: the Nth call of that kind on the file, after start=S restarts"),
            _ => None,
        }
    }

    fn read(words: &mut Words<'_>) -> Result<Vec<Self>, String> {
        if words.skip("split") {
            return Self::read_split(&words.rest());
        }
        if words.skip("lockstep") {
            let hosts = hosts::read(words.next("hosts, such as '1,2,3'")?)?;
            let every = duration(words.named("every")?)?;
            return Ok(Hosts::covering(&hosts).into_iter().map(|hosts| Self::Lockstep { hosts, every }).collect());
        }
        Ok(vec![Self::read_one(words)?.read_aim(words)?])
    }

    /// Parses `after=N` and `point=..`, if they follow a fault that can be aimed.
    fn read_aim(self, words: &mut Words<'_>) -> Result<Self, String> {
        let is_aimed = words.is_at("after") || words.is_at("point");
        let Some(Self::Aimed { host, kind, .. }) = self.aimed(0).filter(|_| is_aimed) else { return Ok(self) };

        let after = if words.is_at("after") { number(words.named("after")?)? } else { 0 };
        let after = u16::try_from(after).map_err(|_| format!("{after} exceeds the maximum of 65535"))?;
        let points = if words.is_at("point") { Some(Points::read(words, SiteKind::Sometimes)?) } else { None };
        Ok(Self::Aimed { host, kind, after, points })
    }

    fn read_split(text: &str) -> Result<Vec<Self>, String> {
        let is_one_way = text.contains('>');
        let lists = Vec::from_iter(text.split(if is_one_way { '>' } else { '|' }).take(MAX_SIDES + 1));
        if lists.len() < 2 || (is_one_way && lists.len() > 2) {
            return Err(format!("'{text}' does not have the form '1,2|3,4,5', or '1,2>3,4,5' for one direction"));
        }
        let sides = lists.into_iter().map(hosts::read).collect::<Result<Vec<_>, _>>()?;
        if sides.len() > MAX_SIDES || sides.iter().map(|side| Hosts::covering(side).len()).sum::<usize>() > MAX_SIDES {
            return Err("this split has too many parts; use ranges such as 1-50, or several lines".to_owned());
        }
        let mut faults = Vec::new();
        for (index, one) in sides.iter().enumerate() {
            for other in &sides[index + 1..] {
                if let Some(host) = one.intersection(other).next() {
                    return Err(format!("host {host} is on two sides of the split"));
                }
                faults.extend(Self::splits(one, other, is_one_way));
            }
        }
        Ok(faults)
    }

    fn read_one(words: &mut Words<'_>) -> Result<Self, String> {
        Ok(match words.next("a fault, such as 'isolate 2'")? {
            "isolate" => Self::Isolate { host: words.host()? },
            "pause" => Self::Pause { host: words.host()? },
            "uneven-links" => Self::UnevenLinks,
            "stay-down" => Self::Unhealed { host: words.host()?, kind: FaultKind::Crash },
            "stay-isolated" => Self::Unhealed { host: words.host()?, kind: FaultKind::Partition },
            "fail" => Self::FailPoint { percent: percent(words)?, points: Points::read(words, SiteKind::FailPoint)? },
            "stall" => {
                let (from, to) = words.hosts('>')?;
                Self::Stall { from, to }
            }
            "partition" => {
                let (one, other) = words.hosts('-')?;
                Self::Partition { one, other }
            }
            "reset" => {
                let (one, other) = words.hosts('-')?;
                Self::Reset { one, other, after: number(words.named("after")?)? }
            }
            "fin" => {
                let (from, to) = words.hosts('>')?;
                Self::Fin { from, to }
            }
            "tamper" => {
                let (from, to) = words.hosts('>')?;
                let how = Tamper::read(words)?;
                Self::Tamper { from, to, how, after: number(words.named("after")?)? }
            }
            "dial" => Self::Dial { to: words.host()?, how: words.one_of(&DIAL_FAULTS)? },
            "udp" => Self::Udp { host: words.host()?, how: UdpFault::read(words)? },
            "block-udp" => Self::Path { host: words.host()?, how: PathFault::BlockUdp },
            "block-udp-from" => Self::Path { host: words.host()?, how: PathFault::BlockUdpFrom },
            "block-tcp" => Self::Path { host: words.host()?, how: PathFault::BlockTcp },
            "new-ip" => Self::Path { host: words.host()?, how: PathFault::NewIp },
            "extra-ip" => Self::Path { host: words.host()?, how: PathFault::ExtraIp },
            "router-restart" => Self::Path { host: words.host()?, how: PathFault::RouterRestart },
            "slow-link" => Self::Path { host: words.host()?, how: PathFault::SlowLink(bandwidth(words)?) },
            "crash" => Self::Crash { host: words.host()?, restart: words.one_of(&RESTARTS)? },
            verb @ ("kill" | "power-loss" | "disk-error") => {
                let host = words.host()?;
                if verb == "kill" && !words.is_at("call") && !words.is_at("after-call") {
                    return Ok(Self::Kill { host });
                }
                Self::AtCall { host, fault: CallFault::read(verb, words)? }
            }
            "terminate" => Self::Terminate { host: words.host()? },
            "torn-store" => Self::TornStore { host: words.host()?, restart: words.one_of(&RESTARTS)? },
            "sleep" => Self::Sleep { host: words.host()? },
            "clock-pause" => Self::ClockPause { host: words.host()? },
            "calendar-jump" => Self::CalendarJump { host: words.host()?, seconds: signed(words.named("seconds")?)? },
            "clock-drift" => {
                let (host, ppm) = (words.host()?, signed(words.named("ppm")?)?);
                Self::ClockDrift { host, ppm: i32::try_from(ppm).map_err(|_| format!("{ppm} ppm is out of range"))? }
            }
            "late-timers" => Self::LateTimers { host: words.host()?, by: duration(words.named("by")?)? },
            "spurious-wakes" => Self::SpuriousWakes { host: words.host()? },
            "disk-full" => Self::DiskFull { host: words.host()? },
            "slow-disk" => Self::SlowDisk { host: words.host()?, by: duration(words.named("by")?)? },
            other => return Err(format!("unknown fault '{other}'")),
        })
    }
}

impl Tamper {
    fn read(words: &mut Words<'_>) -> Result<Self, String> {
        let name = words.next("flip, truncate, duplicate or insert")?;
        let len = |words: &mut Words<'_>| {
            let len = number(words.named("len")?)?;
            match u16::try_from(len) {
                Ok(0) => Err("a length of 0 has no effect".to_owned()),
                Ok(len) => Ok(len),
                Err(_) => Err(format!("a length of {len} exceeds the maximum of 65535")),
            }
        };
        match name {
            "flip" => Ok(Self::Flip),
            "truncate" => Ok(Self::Truncate(len(words)?)),
            "duplicate" => Ok(Self::Duplicate(len(words)?)),
            "insert" => Ok(Self::Insert(len(words)?)),
            other => Err(format!("unknown kind of tampering '{other}'")),
        }
    }
}

impl UdpFault {
    fn read(words: &mut Words<'_>) -> Result<Self, String> {
        Ok(match words.next("loss, repeat, reorder, mtu or new-ports")? {
            "loss" => Self::Loss(percent(words)?),
            "repeat" => Self::Repeat(percent(words)?),
            "reorder" => Self::Reorder(duration(words.named("by")?)?),
            "mtu" => Self::Mtu(number(words.named("len")?)?.try_into().unwrap_or(u16::MAX)),
            "new-ports" => Self::NewPorts,
            other => return Err(format!("'{other}' is not one of loss, repeat, reorder, mtu, new-ports")),
        })
    }
}

fn percent(words: &mut Words<'_>) -> Result<u8, String> {
    let percent = number(words.named("percent")?)?;
    u8::try_from(percent).ok().filter(|it| *it <= 100).ok_or_else(|| format!("{percent} is more than 100 percent"))
}

fn bandwidth(words: &mut Words<'_>) -> Result<u32, String> {
    let bandwidth = number(words.named("bandwidth")?)?;
    match u32::try_from(bandwidth) {
        Ok(0) => Err("a slow link needs a bandwidth above 0; 'isolate' stops all traffic".to_owned()),
        Ok(bandwidth) => Ok(bandwidth),
        Err(_) => Err(format!("a bandwidth of {bandwidth} exceeds the maximum of {}", u32::MAX)),
    }
}

fn signed(word: &str) -> Result<i64, String> {
    word.parse().map_err(|_| format!("'{word}' is not a whole number"))
}

/// Writes the name used in tables, such as `dial-refused`.
impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Stall => "stall",
            Self::Partition => "partition",
            Self::Reset => "reset",
            Self::Fin => "fin",
            Self::Flip => "flip",
            Self::Truncate => "truncate",
            Self::Duplicate => "duplicate",
            Self::Insert => "insert",
            Self::DialRefused => "dial-refused",
            Self::DialUnreachable => "dial-unreachable",
            Self::DialHanging => "dial-hanging",
            Self::BacklogFull => "backlog-full",
            Self::Nat => "nat",
            Self::Crash => "crash",
            Self::TornStore => "torn-store",
            Self::ClockPause => "clock-pause",
            Self::CalendarJump => "calendar-jump",
            Self::ClockDrift => "clock-drift",
            Self::LateTimers => "late-timers",
            Self::SpuriousWakes => "spurious-wakes",
            Self::DiskFull => "disk-full",
            Self::SlowDisk => "slow-disk",
            Self::Pause => "pause",
            Self::UnevenLinks => "uneven-links",
            Self::Reboot => "reboot",
            Self::Loss => "loss",
            Self::Repeat => "repeat",
            Self::Reorder => "reorder",
            Self::Mtu => "mtu",
            Self::NewPorts => "new-ports",
            Self::FailPoint => "fail-point",
            Self::BlockUdp => "block-udp",
            Self::BlockTcp => "block-tcp",
            Self::NewIp => "new-ip",
            Self::ExtraIp => "extra-ip",
            Self::RouterRestart => "router-restart",
            Self::SlowLink => "slow-link",
            Self::Kill => "kill",
            Self::Terminate => "terminate",
            Self::Sleep => "sleep",
            Self::DiskError => "disk-error",
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Stall { from, to } => write!(f, "stall {from}>{to}"),
            Self::Partition { one, other } => write!(f, "partition {one}-{other}"),
            Self::Reset { one, other, after } => write!(f, "reset {one}-{other} after={after}"),
            Self::Fin { from, to } => write!(f, "fin {from}>{to}"),
            Self::Tamper { from, to, how, after } => write!(f, "tamper {from}>{to} {how} after={after}"),
            Self::Dial { to, how } => write!(f, "dial {to} {}", name_of(&DIAL_FAULTS, how)),
            Self::Crash { host, restart } => write!(f, "crash {host} {}", name_of(&RESTARTS, restart)),
            Self::TornStore { host, restart } => write!(f, "torn-store {host} {}", name_of(&RESTARTS, restart)),
            Self::Kill { host } => write!(f, "kill {host}"),
            Self::Terminate { host } => write!(f, "terminate {host}"),
            Self::Sleep { host } => write!(f, "sleep {host}"),
            Self::AtCall { host, fault } => fault.write(host, f),
            Self::ClockPause { host } => write!(f, "clock-pause {host}"),
            Self::CalendarJump { host, seconds } => write!(f, "calendar-jump {host} seconds={seconds}"),
            Self::ClockDrift { host, ppm } => write!(f, "clock-drift {host} ppm={ppm}"),
            Self::LateTimers { host, by } => write!(f, "late-timers {host} by={}", Written(by)),
            Self::SpuriousWakes { host } => write!(f, "spurious-wakes {host}"),
            Self::DiskFull { host } => write!(f, "disk-full {host}"),
            Self::SlowDisk { host, by } => write!(f, "slow-disk {host} by={}", Written(by)),
            Self::Isolate { host } => write!(f, "isolate {host}"),
            Self::Split { one, other, is_one_way } => {
                write!(f, "split {one}{}{other}", if is_one_way { '>' } else { '|' })
            }
            Self::Pause { host } => write!(f, "pause {host}"),
            Self::Lockstep { hosts, every } => write!(f, "lockstep {hosts} every={}", Written(every)),
            Self::FailPoint { points, percent } => write!(f, "fail percent={percent} {points}"),
            Self::Unhealed { host, kind: FaultKind::Partition } => write!(f, "stay-isolated {host}"),
            Self::Unhealed { host, .. } => write!(f, "stay-down {host}"),
            Self::Aimed { after: 0, points: Some(points), .. } => write!(f, "{} {points}", self.unaimed()),
            Self::Aimed { after, points: Some(points), .. } => write!(f, "{} after={after} {points}", self.unaimed()),
            Self::Aimed { after, .. } => write!(f, "{} after={after}", self.unaimed()),
            Self::Named { text, .. } => text.fmt(f),
            Self::UnevenLinks => f.write_str("uneven-links"),
            Self::Udp { host, how } => write!(f, "udp {host} {how}"),
            Self::Path { host, how: PathFault::SlowLink(rate) } => write!(f, "slow-link {host} bandwidth={rate}"),
            Self::Path { host, how: PathFault::BlockUdpFrom } => write!(f, "block-udp-from {host}"),
            Self::Path { host, how } => write!(f, "{} {host}", how.kind()),
        }
    }
}

impl fmt::Display for Tamper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flip => f.write_str("flip"),
            Self::Truncate(len) => write!(f, "truncate len={len}"),
            Self::Duplicate(len) => write!(f, "duplicate len={len}"),
            Self::Insert(len) => write!(f, "insert len={len}"),
        }
    }
}

impl fmt::Display for UdpFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind())?;
        match *self {
            Self::Loss(percent) | Self::Repeat(percent) => write!(f, " percent={percent}"),
            Self::Reorder(by) => write!(f, " by={}", Written(by)),
            Self::Mtu(len) => write!(f, " len={len}"),
            Self::NewPorts => Ok(()),
        }
    }
}
