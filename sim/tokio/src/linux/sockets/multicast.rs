//! The multicast options of a UDP socket.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use septa_sim_engine::plain::Membership;
use septa_sim_libc::{Answer, Errno, c};

use super::{interfaces::LOOPBACK_INDEX, socket::OptionId};

/// Linux's default of `igmp_max_memberships`.
const MAX_GROUPS: usize = 20;

#[derive(Default)]
pub(super) struct Multicast {
    pub(super) groups: Vec<Membership>,
    sends_on_loopback: bool,
}

impl Multicast {
    /// Sets an option, or returns `None` if it is about something else.
    pub(super) fn set_option(&mut self, id: OptionId, value: &[u8]) -> Option<Answer<()>> {
        Some(match id {
            (c::IPPROTO_IP, c::IP_ADD_MEMBERSHIP) => parse_v4(value).and_then(|group| self.join(group)),
            (c::IPPROTO_IP, c::IP_DROP_MEMBERSHIP) => parse_v4(value).and_then(|group| self.leave(group)),
            (c::IPPROTO_IPV6, c::IPV6_ADD_MEMBERSHIP) => parse_v6(value).and_then(|group| self.join(group)),
            (c::IPPROTO_IPV6, c::IPV6_DROP_MEMBERSHIP) => parse_v6(value).and_then(|group| self.leave(group)),
            (c::IPPROTO_IP, c::IP_MULTICAST_IF) => {
                // It takes an address alone, or after a group.
                self.sends_on_loopback = names_v4_loopback(if value.len() > 4 { &value[4..] } else { value });
                Ok(())
            }
            (c::IPPROTO_IPV6, c::IPV6_MULTICAST_IF) => {
                self.sends_on_loopback = value == LOOPBACK_INDEX.to_ne_bytes();
                Ok(())
            }
            _ => return None,
        })
    }

    /// Returns the source of a datagram, if the options choose another one than the default.
    pub(super) fn source_for(&self, to: IpAddr) -> Option<IpAddr> {
        let loopback = if to.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() };
        (self.sends_on_loopback && to.is_multicast()).then_some(loopback)
    }

    fn join(&mut self, membership: Membership) -> Answer<()> {
        if !membership.group.is_multicast() {
            return Err(Errno(c::EINVAL));
        }
        if self.groups.contains(&membership) {
            return Err(Errno(c::EADDRINUSE));
        }
        if self.groups.len() == MAX_GROUPS {
            return Err(Errno(c::ENOBUFS));
        }
        self.groups.push(membership);
        Ok(())
    }

    fn leave(&mut self, membership: Membership) -> Answer<()> {
        let index = self.groups.iter().position(|joined| *joined == membership).ok_or(Errno(c::EADDRNOTAVAIL))?;
        self.groups.remove(index);
        Ok(())
    }
}

/// Parses an `ip_mreq` or an `ip_mreqn`.
fn parse_v4(value: &[u8]) -> Answer<Membership> {
    let (group, interface) = value.split_first_chunk::<4>().ok_or(Errno(c::EINVAL))?;
    Ok(Membership { group: (*group).into(), is_on_loopback: names_v4_loopback(interface) })
}

/// Parses an `ipv6_mreq`.
fn parse_v6(value: &[u8]) -> Answer<Membership> {
    let (group, index) = value.split_first_chunk::<16>().ok_or(Errno(c::EINVAL))?;
    Ok(Membership { group: (*group).into(), is_on_loopback: index == LOOPBACK_INDEX.to_ne_bytes() })
}

/// An interface is named by an address, which an index can follow.
fn names_v4_loopback(interface: &[u8]) -> bool {
    let Some((ip, index)) = interface.split_first_chunk::<4>() else { return false };
    Ipv4Addr::from(*ip).is_loopback() || index == LOOPBACK_INDEX.to_ne_bytes()
}
