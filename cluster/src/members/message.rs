//! The messages about members.

use alloc::vec::Vec;
use core::time::Duration;

use septa_core::{Multiaddr, machine::Violation};

use crate::{
    config::{MAX_LABEL_LEN, MAX_META_ENTRIES, MAX_META_LEN, Sizing, check_meta},
    view::{MAX_OWNERS, MAX_VIEW, Member, Status},
    wire::{MEMBERS, Reader, Writer},
};

/// Maximum number of addresses that are passed on for a member. Bounds the dials that one message causes.
pub(super) const MAX_ADDRS: usize = 8;
/// Maximum length of an address that is passed on. Only IPs are, which are far shorter.
const MAX_ADDR_LEN: usize = 256;
/// Maximum number of members in a heartbeat. Bounds its cost.
pub(super) const MAX_HEARTBEAT_ENTRIES: usize = MAX_VIEW;

const HELLO: u8 = 0;
const UPDATE: u8 = 1;
const HEARTBEAT: u8 = 2;
const DIAL_BACK: u8 = 3;
const DIALED_BACK: u8 = 4;
const PULSE: u8 = 5;
/// Announces the fields of a record that stand at the end of its message.
const SIZING: u8 = 0xa5;

/// A member's description of itself. Others pass it on unchanged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Record {
    pub(super) member: Member,
    /// Random for each start. Tells two processes with one identity apart, and names the member in heartbeats.
    pub(super) run: u64,
    /// Counts the changes within the run.
    pub(super) revision: u32,
    /// The other run above whose incarnation this one has raised its own; 0 if there is none.
    pub(super) supersedes: u64,
    pub(super) has_left: bool,
    pub(super) sizing: Sizing,
    /// The highest known count of its pulses. It rises without a revision.
    pub(super) pulses: u32,
}

/// What a pulse's sender needs the link for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Need {
    Nothing,
    Link,
    Neighbour,
}

/// The count and the age of each member but the link's two ends, in the order of peer ids.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Counts {
    None,
    /// The low byte of the count, and the age. Only a receiver with the same digest knows whose they are.
    Short(Vec<[u8; 2]>),
    Long(Vec<(LastHeard, u32)>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Pulse {
    pub(super) pulses: u32,
    pub(super) members: usize,
    pub(super) digest: u64,
    pub(super) need: Need,
    pub(super) hears_you: bool,
    pub(super) counts: Counts,
}

/// A member in the view of a heartbeat's sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct LastHeard {
    pub(super) run: u64,
    pub(super) revision: u32,
    /// Time since the sender itself heard the member. Only a pulse, whose counts end circles, includes hearsay.
    pub(super) silence: Duration,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Message {
    /// The sender's record. Begins each stream, and makes all parts start over with the sender.
    Hello(Record),
    /// The record of any member, with the time since the sender heard it.
    Update { record: Record, silence: Duration, addrs: Vec<Multiaddr> },
    /// All other members in the sender's view.
    Heartbeat(Vec<LastHeard>),
    /// Asks the receiver to dial the addresses that the sender announces.
    DialBack,
    /// The response to `DialBack`.
    DialedBack { is_reached: bool },
    /// Stands in for `Heartbeat` above [`MAX_MEMBERS`].
    Pulse(Pulse),
}

impl Message {
    /// Reads the bytes after the part. Returns `None` for a kind of a later version.
    pub(super) fn read(body: &[u8]) -> Result<Option<Self>, Violation> {
        let from = &mut Reader::new(body);
        Ok(Some(match from.u8()? {
            HELLO => Self::Hello(Record::read(from)?.read_end(from)?),
            UPDATE => {
                let record = Record::read(from)?;
                let silence = read_millis(from)?;
                let mut addrs = Vec::new();
                for _ in 0..from.count(MAX_ADDRS)? {
                    // A later version can know more kinds of addresses.
                    addrs.extend(Multiaddr::from_bytes(from.bytes(MAX_ADDR_LEN)?));
                }
                Self::Update { record: record.read_end(from)?, silence, addrs }
            }
            HEARTBEAT => Self::Heartbeat(read_list(from, LastHeard::read)?),
            PULSE => Self::Pulse(Pulse::read(from)?),
            DIAL_BACK => Self::DialBack,
            DIALED_BACK => Self::DialedBack { is_reached: from.u8()? != 0 },
            _ => return Ok(None),
        }))
    }

    pub(super) fn write(&self, to: &mut Writer) {
        match self {
            Self::Hello(record) => {
                record.write(to.begin(MEMBERS, HELLO));
                record.write_end(to);
            }
            Self::Pulse(pulse) => pulse.write(to.begin(MEMBERS, PULSE)),
            Self::Update { record, silence, addrs } => {
                record.write(to.begin(MEMBERS, UPDATE));
                to.u32(millis(*silence)).count(addrs.len());
                for addr in addrs {
                    to.bytes(addr.as_bytes());
                }
                record.write_end(to);
            }
            Self::Heartbeat(heard_list) => {
                to.begin(MEMBERS, HEARTBEAT).count(heard_list.len());
                for last_heard in heard_list {
                    last_heard.write(to);
                }
            }
            Self::DialBack => _ = to.begin(MEMBERS, DIAL_BACK),
            Self::DialedBack { is_reached } => _ = to.begin(MEMBERS, DIALED_BACK).u8((*is_reached).into()),
        }
    }
}

impl Pulse {
    fn read(from: &mut Reader<'_>) -> Result<Self, Violation> {
        let pulses = from.u32()?;
        let members = from.count(MAX_VIEW)?;
        let digest = from.u64()?;
        let need = *[Need::Nothing, Need::Link, Need::Neighbour].get(usize::from(from.u8()?)).ok_or(Violation)?;
        let hears_you = from.u8()? != 0;
        let counts = match from.u8()? {
            1 => Counts::Short(read_list(from, Reader::array)?),
            2 => Counts::Long(read_list(from, |from| Ok((LastHeard::read(from)?, from.u32()?)))?),
            _ => Counts::None,
        };
        Ok(Self { pulses, members, digest, need, hears_you, counts })
    }

    fn write(&self, to: &mut Writer) {
        to.u32(self.pulses).count(self.members).u64(self.digest).u8(self.need as u8).u8(self.hears_you.into());
        match &self.counts {
            Counts::None => _ = to.u8(0),
            Counts::Short(counts) => _ = to.u8(1).count(counts.len()).array(counts.as_flattened()),
            Counts::Long(counts) => {
                to.u8(2).count(counts.len());
                for (heard, pulses) in counts {
                    heard.write(to).u32(*pulses);
                }
            }
        }
    }
}

impl LastHeard {
    fn read(from: &mut Reader<'_>) -> Result<Self, Violation> {
        Ok(Self { run: from.u64()?, revision: from.u32()?, silence: read_millis(from)? })
    }

    fn write<'w>(&self, to: &'w mut Writer) -> &'w mut Writer {
        to.u64(self.run).u32(self.revision).u32(millis(self.silence))
    }
}

impl Record {
    pub(super) fn max_members(&self) -> usize {
        self.sizing.max_members
    }

    /// Whether this record replaces `other`, which has the same peer id.
    pub(super) fn is_newer(&self, other: &Self) -> bool {
        if self.run == other.run {
            self.revision > other.revision
        } else {
            self.member.incarnation > other.member.incarnation
        }
    }

    pub(super) fn is_same_incarnation(&self, other: &Self) -> bool {
        self.run == other.run && self.member.incarnation == other.member.incarnation
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Violation> {
        let peer = from.peer()?;
        let incarnation = from.u64()?;
        let statuses = [Status::Joining, Status::Active, Status::Leaving];
        let mut member = Member::new(peer, incarnation, *statuses.get(usize::from(from.u8()?)).ok_or(Violation)?);
        member.zone = from.str(MAX_LABEL_LEN)?.into();
        member.version = from.str(MAX_LABEL_LEN)?.into();
        for _ in 0..from.count(MAX_META_ENTRIES)? {
            member.meta.insert(from.str(MAX_META_LEN)?.into(), from.str(MAX_META_LEN)?.into());
        }

        check_meta(&member.meta).map_err(|_| Violation)?;
        Ok(Self {
            member,
            run: from.u64()?,
            revision: from.u32()?,
            supersedes: from.u64()?,
            has_left: from.u8()? != 0,
            sizing: Sizing::default(),
            pulses: 0,
        })
    }

    fn read_end(mut self, from: &mut Reader<'_>) -> Result<Self, Violation> {
        if !from.take_marker(SIZING) {
            return Err(Violation);
        }
        self.sizing = Sizing { max_members: from.count(MAX_VIEW)?, owners: from.count(MAX_OWNERS)? };
        self.pulses = from.u32()?;
        Ok(self)
    }

    fn write_end(&self, to: &mut Writer) {
        to.u8(SIZING).count(self.sizing.max_members).count(self.sizing.owners).u32(self.pulses);
    }

    fn write(&self, to: &mut Writer) {
        let Member { peer, incarnation, status, zone, version, meta } = &self.member;
        to.peer(peer).u64(*incarnation).u8(*status as u8).str(zone).str(version).count(meta.len());
        for (key, value) in meta {
            to.str(key).str(value);
        }
        to.u64(self.run).u32(self.revision).u64(self.supersedes).u8(self.has_left.into());
    }
}

fn read_list<'m, T>(
    from: &mut Reader<'m>,
    read: impl Fn(&mut Reader<'m>) -> Result<T, Violation>,
) -> Result<Vec<T>, Violation> {
    let count = from.count(MAX_HEARTBEAT_ENTRIES)?;
    let mut list = Vec::with_capacity(count);
    for _ in 0..count {
        list.push(read(from)?);
    }
    Ok(list)
}

fn read_millis(from: &mut Reader<'_>) -> Result<Duration, Violation> {
    Ok(Duration::from_millis(from.u32()?.into()))
}

fn millis(duration: Duration) -> u32 {
    duration.as_millis().try_into().unwrap_or(u32::MAX)
}
