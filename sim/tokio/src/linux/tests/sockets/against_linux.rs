//! Generated calls have the same results on Linux's loopback and in the simulator.
//!
//! Each sequence only addresses ports that it holds itself.

use std::{
    fmt::Debug,
    io::{self, IoSlice, Read},
    net::{IpAddr, Shutdown, SocketAddr},
    os::fd::OwnedFd,
    time::Duration,
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, epoll, poll},
    io::ioctl_fionread,
    net::{RecvFlags, recv},
};
use socket2::{Domain, Socket, Type};

use crate::platform::tests::{
    comparison::{Choices, as_host, compare},
    has_trap,
};

/// More small segments could fill Linux's first congestion window, and then wait for a delayed acknowledgement.
const MAX_SENDS: u8 = 8;

pub(super) fn show(call: &str, result: io::Result<impl Debug>) -> String {
    format!("{call}: {:?}", result.map_err(|error| error.to_string()))
}

fn socket(kind: Type) -> Socket {
    Socket::new(Domain::IPV4, kind.nonblocking(), None).unwrap()
}

fn bound(kind: Type) -> Socket {
    let socket = socket(kind);
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    socket
}

fn connect(socket: &Socket, peer: &Socket) -> String {
    show("connect", socket.connect(&peer.local_addr().unwrap()))
}

pub(super) fn receive(socket: &Socket, len: usize, flags: RecvFlags) -> String {
    let mut buffer = vec![0; len];
    let result = recv(socket, &mut buffer[..], flags).map(|(fitting, whole)| (buffer[..fitting].to_vec(), whole));
    show(&format!("recv {len} {flags:?}"), result.map_err(Into::into))
}

/// Makes one of the calls that send nothing.
fn inspect(mut socket: &Socket, choices: &mut Choices) -> String {
    match choices.below(8) {
        0 | 1 => {
            let mut watched = [PollFd::new(socket, PollFlags::IN | PollFlags::OUT | PollFlags::RDHUP)];
            poll(&mut watched, Some(&Timespec::default())).unwrap();
            format!("poll: {:?}", watched[0].revents())
        }
        2 | 3 => {
            let flags = choices.pick(&[RecvFlags::empty(), RecvFlags::PEEK, RecvFlags::WAITALL]);
            receive(socket, choices.pick(&[1, 4, 100]), flags)
        }
        4 => show("read", socket.read(&mut [0; 3])),
        5 => show("error", socket.take_error()),
        6 => show("unread", ioctl_fionread(socket).map_err(Into::into)),
        _ => show("peer", socket.peer_addr().map(|peer| peer.as_socket().unwrap().ip())),
    }
}

/// Returns an edge-triggered epoll instance that waits for input of this socket.
fn watch(socket: &Socket) -> OwnedFd {
    let instance = epoll::create(epoll::CreateFlags::empty()).unwrap();
    epoll::add(&instance, socket, epoll::EventData::new_u64(0), epoll::EventFlags::IN | epoll::EventFlags::ET).unwrap();
    instance
}

fn take_edge(instance: &OwnedFd) -> String {
    let mut events = Vec::with_capacity(1);
    epoll::wait(instance, rustix::buffer::spare_capacity(&mut events), Some(&Timespec::default())).unwrap();
    format!("edge: {:?}", events.first().map(|event| event.flags))
}

#[test]
fn edges_of_a_stream_and_of_datagrams() {
    if !has_trap() {
        return;
    }
    compare(as_host, |choices| {
        let ends = if choices.below(2) == 0 {
            let listener = bound(Type::STREAM);
            listener.listen(1).unwrap();
            let dialer = socket(Type::STREAM);
            connect(&dialer, &listener);
            let ends = [dialer, listener.accept().unwrap().0];
            ends.iter().for_each(|end| end.set_nonblocking(true).and(end.set_tcp_nodelay(true)).unwrap());
            ends
        } else {
            let ends = [bound(Type::DGRAM), bound(Type::DGRAM)];
            connect(&ends[0], &ends[1]);
            connect(&ends[1], &ends[0]);
            ends
        };
        let instances = ends.each_ref().map(watch);

        let mut sends = 0;
        let call = |_| {
            let index = choices.below(2);
            let line = match choices.below(8) {
                0 | 1 if sends < MAX_SENDS => {
                    sends += 1;
                    show("send", ends[index].send(&[sends; 3]))
                }
                2 | 3 => inspect(&ends[index], choices),
                4 => receive(&ends[index], 2, RecvFlags::empty()),
                _ => take_edge(&instances[index]),
            };
            format!("{index} {line}")
        };
        (0..50).map(call).collect()
    });
}

#[test]
fn a_connection() {
    if !has_trap() {
        return;
    }
    compare(as_host, |choices| {
        let listener = bound(Type::STREAM);
        listener.listen(1).unwrap();
        let dialer = socket(Type::STREAM);
        let mut lines = vec![connect(&dialer, &listener), connect(&dialer, &listener), connect(&dialer, &listener)];
        let mut ends = [Some(dialer), Some(listener.accept().unwrap().0)];
        for end in ends.iter().flatten() {
            end.set_nonblocking(true).unwrap();
            end.set_tcp_nodelay(true).unwrap();
        }

        let mut sends = 0;
        for _ in 0..50 {
            let index = choices.below(2);
            let Some(end) = &ends[index] else { continue };
            let line = match choices.below(24) {
                0..=4 if sends < MAX_SENDS => {
                    sends += 1;
                    let bytes = vec![sends; choices.below(4)];
                    show("send", end.send_vectored(&[IoSlice::new(&bytes), IoSlice::new(&bytes)]))
                }
                5 => {
                    let how = choices.pick(&[Shutdown::Read, Shutdown::Write, Shutdown::Both]);
                    show(&format!("shutdown {how:?}"), end.shutdown(how))
                }
                6 => {
                    let linger = choices.pick(&[None, None, Some(Duration::ZERO)]);
                    end.set_linger(linger).unwrap();
                    ends[index] = None;
                    format!("close, linger {linger:?}")
                }
                _ => inspect(end, choices),
            };
            lines.push(format!("{index} {line}"));
        }
        lines
    });
}

#[test]
fn a_dial_that_is_refused_or_never_accepted() {
    if !has_trap() {
        return;
    }
    compare(as_host, |choices| {
        let target = bound(Type::STREAM);
        let dialer = socket(Type::STREAM);
        let mut lines = vec![inspect(&dialer, choices), show("accept", target.accept().map(drop))];
        if choices.below(2) == 0 {
            lines.push(show("listen", target.listen(1)));
        }
        lines.push(inspect(&target, choices));
        lines.push(connect(&dialer, &target));
        lines.push(inspect(&target, choices));
        drop(target);

        for _ in 0..6 {
            lines.push(if choices.below(5) == 0 { show("send", dialer.send(b"a")) } else { inspect(&dialer, choices) });
        }
        lines
    });
}

#[test]
fn options_of_another_protocol() {
    compare(as_host, |choices| {
        let domain = choices.pick(&[Domain::IPV4, Domain::UNIX]);
        let socket = Socket::new(domain, choices.pick(&[Type::STREAM, Type::DGRAM]), None).unwrap();
        vec![
            show("IPv4", socket.set_ttl_v4(9)),
            show("IPv6", socket.set_only_v6(true)),
            show("TCP", socket.set_tcp_nodelay(true)),
        ]
    });
}

#[test]
fn two_sockets_at_one_port() {
    // Some containers have no IPv6.
    let has_ipv6 = std::net::UdpSocket::bind("[::1]:0").is_ok();
    let ips = &["127.0.0.1", "127.0.0.2", "0.0.0.0", "::", "::1"][..if has_ipv6 { 5 } else { 3 }];
    compare(as_host, move |choices| {
        let kind = choices.pick(&[Type::STREAM, Type::DGRAM]);
        let port = unused_port(kind, has_ipv6);
        let mut lines = Vec::new();
        let sockets = [(); 2].map(|()| {
            let address = SocketAddr::new(choices.pick(ips).parse().unwrap(), port);
            let options @ [reuses_address, reuses_port, is_only_v6, listens] = [(); 4].map(|()| choices.below(2) == 0);
            let socket = Socket::new(Domain::for_address(address), kind, None).unwrap();
            socket.set_reuse_address(reuses_address).unwrap();
            socket.set_reuse_port(reuses_port).unwrap();
            if address.is_ipv6() {
                socket.set_only_v6(is_only_v6).unwrap();
            }
            lines.push(show(&format!("bind {kind:?} {} {options:?}", address.ip()), socket.bind(&address.into())));
            if listens {
                lines.push(show("listen", socket.listen(1)));
            }
            socket
        });
        for socket in &sockets {
            lines.push(show("listen", socket.listen(1)));
        }
        lines
    });
}

/// Returns a port that is free at all addresses.
fn unused_port(kind: Type, has_ipv6: bool) -> u16 {
    let any = SocketAddr::new(if has_ipv6 { IpAddr::from([0_u8; 16]) } else { IpAddr::from([0; 4]) }, 0);
    let socket = Socket::new(Domain::for_address(any), kind, None).unwrap();
    socket.bind(&any.into()).unwrap();
    socket.local_addr().unwrap().as_socket().unwrap().port()
}

#[test]
fn datagrams() {
    if !has_trap() {
        return;
    }
    compare(as_host, |choices| {
        let sockets = [(); 3].map(|()| bound(Type::DGRAM));
        let addresses = sockets.each_ref().map(|socket| socket.local_addr().unwrap());
        let call = |step: u8| {
            let [index, other] = [choices.below(3), choices.below(3)];
            let socket = &sockets[index];
            let bytes = vec![step; choices.pick(&[0, 2, 6, 6, 70_000])];
            let line = match choices.below(12) {
                0 => connect(socket, &sockets[other]),
                1 | 2 => show("send", socket.send(&[step])),
                3 | 4 => show("send to", socket.send_to(&bytes, &addresses[other])),
                5 => receive(socket, 3, RecvFlags::TRUNC),
                6 => show("sender", socket.peek_sender().map(|from| addresses.iter().position(|it| *it == from))),
                _ => inspect(socket, choices),
            };
            format!("{index}, with {other}: {line}")
        };
        (0..60).map(call).collect()
    });
}
