//! The values of socket options. An option that is not listed here fails the run.

use std::{collections::BTreeMap, ffi::c_int, net::IpAddr, time::Duration};

use septa_sim_engine::plain::{Binding, KeepAlive, Timeouts};
use septa_sim_libc::{Answer, Errno, c};

use super::socket::OptionId;
use crate::platform::{
    descriptors::{Events, READABLE},
    refusal::refuse,
};

pub(super) const ERROR_OPTION: OptionId = (c::SOL_SOCKET, c::SO_ERROR);
pub(super) const IS_LISTENING: OptionId = (c::SOL_SOCKET, c::SO_ACCEPTCONN);
pub(super) const V6_ONLY: OptionId = (c::IPPROTO_IPV6, c::IPV6_V6ONLY);

/// Linux's default of `net.core.rmem_default`.
const BUFFER_LEN: c_int = 212_992;
/// The longest name of a congestion controller, with its zero byte.
const NAME_LEN: usize = 16;

/// The type of an option's value, with its default.
enum Shape {
    Flag(bool),
    Number(c_int),
    /// A number from 1 to `max`.
    Positive {
        default: c_int,
        max: c_int,
    },
    /// Linux doubles it.
    BufferLen,
    /// A C structure of this length, at first zeros.
    Structure(usize),
    Congestion,
}

fn shape_of(id @ (level, name): OptionId) -> Answer<Shape> {
    Ok(match id {
        (c::SOL_SOCKET, c::SO_REUSEADDR | c::SO_REUSEPORT | c::SO_KEEPALIVE | c::SO_BROADCAST)
        | (c::IPPROTO_IP, c::IP_PKTINFO)
        | (c::IPPROTO_IPV6, c::IPV6_V6ONLY | c::IPV6_RECVPKTINFO) => Shape::Flag(false),
        (c::IPPROTO_IP, c::IP_MULTICAST_LOOP) | (c::IPPROTO_IPV6, c::IPV6_MULTICAST_LOOP) => Shape::Flag(true),
        (c::SOL_SOCKET, c::SO_RCVTIMEO | c::SO_SNDTIMEO) => Shape::Structure(size_of::<c::timeval>()),
        (c::SOL_SOCKET, c::SO_LINGER) => Shape::Structure(size_of::<c::linger>()),
        (c::IPPROTO_TCP, c::TCP_KEEPIDLE) => Shape::Positive { default: 7_200, max: 32_767 },
        (c::IPPROTO_TCP, c::TCP_KEEPINTVL) => Shape::Positive { default: 75, max: 32_767 },
        (c::IPPROTO_TCP, c::TCP_KEEPCNT) => Shape::Positive { default: 9, max: 127 },
        (c::IPPROTO_TCP, c::TCP_USER_TIMEOUT | c::TCP_NOTSENT_LOWAT) => Shape::Number(0),

        // These are only stored. They tune what the network does not have, such as segments, hops and queues.
        (c::IPPROTO_TCP, c::TCP_NODELAY | c::TCP_CORK)
        | (c::IPPROTO_IP, c::IP_RECVTOS | c::IP_RECVERR | c::IP_BIND_ADDRESS_NO_PORT | c::IP_MULTICAST_ALL)
        | (c::IPPROTO_IPV6, c::IPV6_RECVTCLASS | c::IPV6_RECVERR | c::IPV6_DONTFRAG | c::IPV6_MULTICAST_ALL)
        | (c::SOL_NETLINK, c::NETLINK_EXT_ACK | c::NETLINK_GET_STRICT_CHK | c::NETLINK_NO_ENOBUFS) => {
            Shape::Flag(false)
        }
        (c::IPPROTO_TCP, c::TCP_QUICKACK) => Shape::Flag(true),
        (c::SOL_SOCKET, c::SO_PRIORITY | c::SO_MARK)
        | (c::IPPROTO_TCP, c::TCP_DEFER_ACCEPT | c::TCP_FASTOPEN)
        | (c::IPPROTO_IP, c::IP_TOS)
        | (c::IPPROTO_IPV6, c::IPV6_TCLASS) => Shape::Number(0),
        (c::IPPROTO_IP, c::IP_MTU_DISCOVER | c::IP_MULTICAST_TTL)
        | (c::IPPROTO_IPV6, c::IPV6_MTU_DISCOVER | c::IPV6_MULTICAST_HOPS) => Shape::Number(1),
        (c::IPPROTO_IP, c::IP_TTL) | (c::IPPROTO_IPV6, c::IPV6_UNICAST_HOPS) => Shape::Number(64),
        (c::IPPROTO_TCP, c::TCP_MAXSEG) => Shape::Number(1_448),
        (c::SOL_SOCKET, c::SO_RCVBUF | c::SO_SNDBUF) => Shape::BufferLen,
        (c::IPPROTO_TCP, c::TCP_CONGESTION) => Shape::Congestion,

        // Programs probe for offloads and statistics, and do without them.
        (c::SOL_UDP, _)
        | (c::SOL_SOCKET, c::SO_TIMESTAMP | c::SO_TIMESTAMPNS | c::SO_TIMESTAMPING | c::SO_RXQ_OVFL)
        | (c::IPPROTO_TCP, c::TCP_INFO | c::TCP_ULP | c::TCP_FASTOPEN_CONNECT) => return Err(Errno(c::ENOPROTOOPT)),
        _ => {
            return Err(refuse(&format!(
                "called `setsockopt` or `getsockopt` for the option {name} of level {level}, which is not simulated. \
                 Leave it out in tests"
            )));
        }
    })
}

#[derive(Clone)]
pub(super) struct Options {
    /// Only listed options get an entry.
    values: BTreeMap<OptionId, Vec<u8>>,
}

impl Options {
    pub(super) fn new(domain: c_int, kind: c_int, protocol: c_int) -> Self {
        let fixed = [
            (c::SO_DOMAIN, domain),
            (c::SO_TYPE, kind),
            (c::SO_PROTOCOL, protocol),
            (c::SO_ERROR, 0),
            (c::SO_ACCEPTCONN, 0),
        ];
        Self { values: fixed.into_iter().map(|(name, value)| ((c::SOL_SOCKET, name), encode(value))).collect() }
    }

    pub(super) fn get(&self, id: OptionId) -> Answer<Vec<u8>> {
        if let Some(value) = self.values.get(&id) {
            return Ok(value.clone());
        }
        Ok(match shape_of(id)? {
            Shape::Flag(default) => encode(default.into()),
            Shape::Number(default) | Shape::Positive { default, .. } => encode(default),
            Shape::BufferLen => encode(BUFFER_LEN),
            Shape::Structure(len) => vec![0; len],
            Shape::Congestion => padded_name(b"cubic"),
        })
    }

    pub(super) fn set(&mut self, id: OptionId, value: &[u8]) -> Answer<()> {
        let value = match shape_of(id)? {
            Shape::Flag(_) => encode((decode(value)? != 0).into()),
            Shape::Positive { max, .. } if !(1..=max).contains(&decode(value)?) => return Err(Errno(c::EINVAL)),
            Shape::Number(_) | Shape::Positive { .. } => encode(decode(value)?),
            Shape::BufferLen => encode(decode(value)?.saturating_mul(2)),
            Shape::Structure(len) => value.get(..len).ok_or(Errno(c::EINVAL))?.to_vec(),
            Shape::Congestion => padded_name(value),
        };
        self.values.insert(id, value);
        Ok(())
    }

    pub(super) fn number(&self, id: OptionId) -> u32 {
        self.get(id).and_then(|value| decode(&value)).expect("the option is listed").cast_unsigned()
    }

    pub(super) fn is_set(&self, id: OptionId) -> bool {
        self.number(id) != 0
    }

    pub(super) fn binding(&self, ip: IpAddr) -> Binding {
        Binding {
            ip,
            is_dual_stack: !self.is_set(V6_ONLY),
            reuses_address: self.is_set((c::SOL_SOCKET, c::SO_REUSEADDR)),
            reuses_port: self.is_set((c::SOL_SOCKET, c::SO_REUSEPORT)),
        }
    }

    /// Returns how long a blocking call waits for these events.
    pub(super) fn timeout(&self, events: Events) -> Option<Duration> {
        let name = if events & READABLE == 0 { c::SO_SNDTIMEO } else { c::SO_RCVTIMEO };
        let timeval = self.values.get(&(c::SOL_SOCKET, name))?;
        let seconds = Duration::from_secs(u64::from_ne_bytes(*timeval.first_chunk()?));
        let micros = Duration::from_micros(u64::from_ne_bytes(*timeval.last_chunk()?));
        Some(seconds.saturating_add(micros)).filter(|timeout| !timeout.is_zero())
    }

    pub(super) fn tcp_timeouts(&self) -> Timeouts {
        let number = |name| self.number((c::IPPROTO_TCP, name));
        let keep_alive = KeepAlive {
            idle: Duration::from_secs(number(c::TCP_KEEPIDLE).into()),
            interval: Duration::from_secs(number(c::TCP_KEEPINTVL).into()),
            probes: number(c::TCP_KEEPCNT),
        };
        Timeouts {
            keep_alive: self.is_set((c::SOL_SOCKET, c::SO_KEEPALIVE)).then_some(keep_alive),
            user: Some(Duration::from_millis(number(c::TCP_USER_TIMEOUT).into())).filter(|user| !user.is_zero()),
        }
    }

    /// Whether `SO_LINGER` is on, with a time of 0.
    pub(super) fn resets_on_close(&self) -> bool {
        let linger = self.values.get(&(c::SOL_SOCKET, c::SO_LINGER));
        linger.is_some_and(|linger| linger[..4] != [0; 4] && linger[4..] == [0; 4])
    }
}

pub(super) fn encode(value: c_int) -> Vec<u8> {
    value.to_ne_bytes().to_vec()
}

/// Reads an `int`. Some options of IPv4 also take one byte.
pub(super) fn decode(value: &[u8]) -> Answer<c_int> {
    match value {
        [byte] => Ok((*byte).into()),
        _ => Ok(c_int::from_ne_bytes(*value.first_chunk().ok_or(Errno(c::EINVAL))?)),
    }
}

fn padded_name(name: &[u8]) -> Vec<u8> {
    let mut padded = name[..name.len().min(NAME_LEN - 1)].to_vec();
    padded.resize(NAME_LEN, 0);
    padded
}
