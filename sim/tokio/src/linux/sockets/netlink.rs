//! The part of rtnetlink(7) that lists links and addresses, and tells when the addresses change.

use std::{
    collections::VecDeque,
    ffi::c_int,
    net::IpAddr,
    sync::{Mutex, MutexGuard},
    task::Waker,
    time::Duration,
};

use septa_sim_engine::plain::Stack;
use septa_sim_libc::{Address, Answer, Errno, Incoming, Interface, Route, c};

use super::{
    interfaces,
    options::{Options, decode},
    socket::{OptionId, Socket, copy_datagram, when},
};
use crate::platform::{
    descriptors::{Events, Object, READABLE, WRITABLE, WaitQueue},
    refusal::refuse,
    threads::lock,
};

/// Maximum number of unread responses. Further requests fail.
const MAX_RESPONSES: usize = 64;
const HEADER_LEN: usize = size_of::<c::nlmsghdr>();

pub(super) struct NetlinkSocket {
    stack: Stack,
    queue: WaitQueue,
    waker: Waker,
    state: Mutex<State>,
}

struct State {
    unread: VecDeque<Vec<u8>>,
    /// The mask of the subscribed groups.
    groups: u32,
    /// The addresses at the last notification.
    known: Vec<Interface>,
    options: Options,
}

impl NetlinkSocket {
    pub(super) fn new(stack: Stack, kind: c_int) -> Self {
        let queue = WaitQueue::default();
        let waker = queue.waker(READABLE);
        let options = Options::new(c::AF_NETLINK, kind, c::NETLINK_ROUTE);
        let state = State { unread: VecDeque::new(), groups: 0, known: interfaces::list(&stack), options };
        Self { stack, queue, waker, state: Mutex::new(state) }
    }

    /// Returns the state with the pending notifications. They are only made for an empty queue, which bounds them.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = lock(&self.state);
        if state.groups != 0 && state.unread.is_empty() {
            self.stack.watch_interfaces(&self.waker);
            state.notify(interfaces::list(&self.stack));
        }
        state
    }

    /// Returns the response to a request, unless that is not simulated.
    fn dump(&self, request: &[u8]) -> Option<Vec<u8>> {
        let (header, body) = request.split_first_chunk::<HEADER_LEN>()?;
        let kind = u16::from_ne_bytes(*header[4..].first_chunk()?);
        let flags = c_int::from(u16::from_ne_bytes(*header[6..].first_chunk()?));
        let sequence = u32::from_ne_bytes(*header[8..].first_chunk()?);
        let family = c_int::from(*body.first()?);
        let part = |kind, body: Vec<u8>| message(kind, c::NLM_F_MULTI as u16, sequence, &body);

        let mut list = interfaces::list(&self.stack);
        let mut response: Vec<u8> = match kind {
            _ if flags & c::NLM_F_DUMP == 0 => return None,
            c::RTM_GETLINK => {
                list.dedup_by_key(|interface| interface.index);
                list.iter().flat_map(|interface| part(c::RTM_NEWLINK, link(interface))).collect()
            }
            c::RTM_GETADDR => {
                list.retain(|interface| family == c::AF_UNSPEC || interface.ip.is_ipv6() == (family == c::AF_INET6));
                list.iter().flat_map(|interface| part(c::RTM_NEWADDR, address(interface))).collect()
            }
            _ => return None,
        };
        response.extend(part(c::NLMSG_DONE as u16, vec![0; 4]));
        Some(response)
    }
}

impl State {
    fn notify(&mut self, current: Vec<Interface>) {
        let removed = self.known.iter().filter(|old| !current.contains(old)).map(|old| (c::RTM_DELADDR, old));
        let added = current.iter().filter(|new| !self.known.contains(new)).map(|new| (c::RTM_NEWADDR, new));
        for (kind, interface) in removed.chain(added) {
            let group = if interface.ip.is_ipv6() { c::RTMGRP_IPV6_IFADDR } else { c::RTMGRP_IPV4_IFADDR };
            if self.groups & group.cast_unsigned() != 0 {
                self.unread.push_back(message(kind, 0, 0, &address(interface)));
            }
        }
        self.known = current;
    }
}

fn message(kind: u16, flags: u16, sequence: u32, body: &[u8]) -> Vec<u8> {
    let len = (HEADER_LEN + body.len()) as u32;
    [&len.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &sequence.to_ne_bytes(), &[0; 4], body].concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let len = 4 + value.len() as u16;
    let mut attribute = [&len.to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    attribute.resize(attribute.len().next_multiple_of(4), 0);
    attribute
}

/// Returns an `ifinfomsg` with its attributes.
fn link(interface: &Interface) -> Vec<u8> {
    let hardware = if interface.ip.is_loopback() { c::ARPHRD_LOOPBACK } else { c::ARPHRD_ETHER };
    let mut body = [[0; 2], hardware.to_ne_bytes()].concat();
    body.extend([interface.index, interface.flags, 0].map(u32::to_ne_bytes).concat());
    body.extend(attribute(c::IFLA_IFNAME, format!("{}\0", interface.name).as_bytes()));
    body
}

/// Returns an `ifaddrmsg` with its attributes.
fn address(interface: &Interface) -> Vec<u8> {
    let family = if interface.ip.is_ipv6() { c::AF_INET6 } else { c::AF_INET };
    let scope = if interface.ip.is_loopback() { c::RT_SCOPE_HOST } else { c::RT_SCOPE_UNIVERSE };
    let mut body = vec![family as u8, interface.prefix_len, c::IFA_F_PERMANENT as u8, scope];
    body.extend(interface.index.to_ne_bytes());
    match interface.ip {
        IpAddr::V4(ip) => {
            body.extend(attribute(c::IFA_ADDRESS, &ip.octets()));
            body.extend(attribute(c::IFA_LOCAL, &ip.octets()));
            body.extend(attribute(c::IFA_LABEL, format!("{}\0", interface.name).as_bytes()));
        }
        IpAddr::V6(ip) => body.extend(attribute(c::IFA_ADDRESS, &ip.octets())),
    }
    body
}

impl Socket for NetlinkSocket {
    fn is_stream(&self) -> bool {
        false
    }

    fn bind(&self, address: &Address) -> Answer<()> {
        let Address::Netlink(groups) = address else { return Err(Errno(c::EINVAL)) };
        lock(&self.state).groups = *groups;
        self.waker.wake_by_ref();
        Ok(())
    }

    fn connect(&self, address: &Address) -> Answer<()> {
        if matches!(address, Address::Netlink(_)) { Ok(()) } else { Err(Errno(c::EINVAL)) }
    }

    fn local_address(&self) -> Address {
        Address::Netlink(lock(&self.state).groups)
    }

    fn peer_address(&self) -> Answer<Address> {
        Ok(Address::Netlink(0))
    }

    fn option(&self, id: OptionId) -> Answer<Vec<u8>> {
        lock(&self.state).options.get(id)
    }

    fn set_option(&self, id: OptionId, value: &[u8]) -> Answer<()> {
        let mut state = lock(&self.state);
        if id != (c::SOL_NETLINK, c::NETLINK_ADD_MEMBERSHIP) {
            return state.options.set(id, value);
        }
        // Groups are numbered from 1. Those beyond the mask have no events here.
        state.groups |= 1_u32.unbounded_shl(decode(value)?.cast_unsigned().wrapping_sub(1));
        self.waker.wake_by_ref();
        Ok(())
    }

    fn send(&self, bytes: &[u8], _route: &Route) -> Answer {
        self.write(bytes)
    }

    fn receive(&self, buffer: &mut [u8], is_peek: bool) -> Answer<Incoming> {
        let mut state = self.state();
        let incoming = copy_datagram(state.unread.front().ok_or(Errno(c::EAGAIN))?, Address::Netlink(0), buffer);
        if !is_peek {
            state.unread.pop_front();
            self.waker.wake_by_ref();
        }
        Ok(incoming)
    }
}

impl Object for NetlinkSocket {
    fn describe(&self) -> String {
        "a netlink socket".to_owned()
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        Ok(self.receive(buffer, false)?.len)
    }

    fn write(&self, request: &[u8]) -> Answer {
        let Some(response) = self.dump(request) else {
            return Err(refuse(
                "sent a netlink request that is not simulated. Only list links and addresses, or use `getifaddrs`",
            ));
        };
        let mut state = lock(&self.state);
        if state.unread.len() >= MAX_RESPONSES {
            return Err(Errno(c::ENOBUFS));
        }
        state.unread.push_back(response);
        self.waker.wake_by_ref();
        Ok(request.len())
    }

    fn readiness(&self) -> Events {
        WRITABLE | when(!self.state().unread.is_empty(), READABLE)
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    fn timeout(&self, events: Events) -> Option<Duration> {
        lock(&self.state).options.timeout(events)
    }

    fn file_type(&self) -> c::mode_t {
        c::S_IFSOCK
    }
}
