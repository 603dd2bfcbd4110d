//! Names and interfaces.

use std::{
    assert_matches,
    io::Read,
    net::{ToSocketAddrs, UdpSocket},
};

use rustix::net::netlink::SocketAddrNetlink;
use septa_sim_libc::c;
use simple_dns::{
    CLASS, Name, Packet, Question, RCODE, TYPE,
    rdata::{OPT, RData},
};
use socket2::{Socket, Type};

use super::*;

#[test]
fn getaddrinfo_knows_the_hosts_of_the_test() {
    let test = blocking(|| {
        let resolve = |name: &str| name.to_socket_addrs().map(|found| format!("{:?}", Vec::from_iter(found)));
        assert_eq!(resolve("Server.:1")?, "[10.0.0.1:1]");
        assert_eq!(resolve("localhost:1")?, "[127.0.0.1:1, [::1]:1]");
        assert_eq!(resolve("127.1:1")?, "[127.0.0.1:1]");
        resolve("missing.invalid:1")?;
        Ok(())
    });
    assert_contains(&failure(&test), "failed to lookup address");
    assert_contains(&failure(&test), "\"missing.invalid\" does not resolve");
}

/// Asks the server that `/etc/resolv.conf` names.
fn query(name: &str, kind: TYPE) -> Result<(RCODE, Vec<RData<'static>>), AnyError> {
    assert_eq!(std::fs::read_to_string("/etc/resolv.conf")?, "nameserver 127.0.0.53\noptions edns0\n");
    let mut query = Packet::new_query(7);
    query.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
    let query = query.build_bytes_vec().unwrap();

    let socket = UdpSocket::bind("0.0.0.0:0")?;
    socket.connect("127.0.0.53:53")?;
    // Only the complete query gets a response.
    for len in 0..=query.len() {
        socket.send(&query[..len])?;
    }
    let mut buffer = [0; 512];
    let len = socket.recv(&mut buffer)?;
    let response = Packet::parse(&buffer[..len]).unwrap();
    assert_eq!(response.id(), 7);
    Ok((response.rcode(), response.answers.into_iter().map(|record| record.rdata.into_owned()).collect()))
}

#[test]
fn a_resolver_of_the_program_finds_a_name_server() {
    let test = blocking(|| {
        assert_eq!(query("server", TYPE::A)?.1, [RData::A(std::net::Ipv4Addr::new(10, 0, 0, 1).into())]);
        assert_eq!(query("server", TYPE::AAAA)?, (RCODE::NoError, Vec::new()));
        assert_eq!(query("missing.invalid", TYPE::A)?.0, RCODE::NameError);
        let Some(RData::TXT(text)) = query("short.test", TYPE::TXT)?.1.pop() else { panic!("no text") };
        assert_eq!(String::try_from(text)?, "a".repeat(300));
        // This response has exactly 512 bytes.
        query("full.test", TYPE::TXT)?;
        query("long.test", TYPE::TXT).map(drop)
    });
    let test = test.setup(|simulation| {
        simulation.add_txt("short.test", vec!["a".repeat(300)]);
        simulation.add_txt("full.test", vec!["a".repeat(471)]);
        simulation.add_txt("long.test", vec!["a".repeat(472)]);
    });
    assert_contains(&failure(&test), "'client' looked up \"long.test\", which needs DNS over TCP");
}

#[test]
fn a_response_with_edns_has_a_higher_limit() {
    let test = blocking(|| {
        let socket = UdpSocket::bind("0.0.0.0:0")?;
        for name in ["full.test", "long.test"] {
            let mut query = Packet::new_query(7);
            query.questions.push(Question::new(Name::new_unchecked(name), TYPE::TXT.into(), CLASS::IN.into(), false));
            *query.opt_mut() = Some(OPT { opt_codes: Vec::new(), udp_packet_size: 1_232, version: 0, flags: 0 });
            socket.send_to(&query.build_bytes_vec().unwrap(), "127.0.0.53:53")?;
            assert_eq!(socket.recv(&mut [0; 2_000])?, 1_200);
        }
        Ok(())
    });
    let test = test.setup(|simulation| {
        simulation.add_txt("full.test", vec!["a".repeat(1_156)]);
        simulation.add_txt("long.test", vec!["a".repeat(1_157)]);
    });
    assert_contains(&failure(&test), "looked up \"long.test\", which needs DNS over TCP");
}

#[test]
fn getifaddrs_lists_the_addresses_of_the_host() {
    let test = blocking(|| {
        let interfaces = if_addrs::get_if_addrs()?;
        let listed =
            Vec::from_iter(interfaces.iter().map(|it| format!("{} {} {}", it.index.unwrap(), it.name, it.ip())));
        assert_eq!(listed, ["1 lo 127.0.0.1", "1 lo ::1", "2 eth0 10.0.0.2", "2 eth0 fd00::2"]);
        assert_matches!(&interfaces[2].addr, if_addrs::IfAddr::V4(address) if address.prefixlen == 16);
        assert!(interfaces.iter().all(if_addrs::Interface::is_oper_up));
        Ok(())
    });
    passes(&test, "");
}

fn dump_request(kind: u16) -> Vec<u8> {
    let flags = (c::NLM_F_REQUEST | c::NLM_F_DUMP) as u16;
    [&20_u32.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 12]].concat()
}

/// Asserts that the next response begins with a message of this kind, and holds these bytes.
#[track_caller]
fn assert_response(mut socket: &Socket, kind: u16, part: &[u8]) {
    let mut response = [0; 1024];
    let len = socket.read(&mut response).unwrap();
    assert_eq!(response[4..6], kind.to_ne_bytes());
    assert!(response[..len].windows(part.len()).any(|window| window == part));
}

#[test]
fn netlink_lists_addresses_and_reports_changes() {
    if !has_trap() {
        return;
    }
    let test = blocking(|| {
        let socket = Socket::new(c::AF_NETLINK.into(), Type::RAW, None)?;
        rustix::net::bind(&socket, &SocketAddrNetlink::new(0, c::RTMGRP_IPV4_IFADDR as u32))?;
        socket.send(&dump_request(c::RTM_GETLINK))?;
        assert_response(&socket, c::RTM_NEWLINK, b"eth0\0");
        socket.send(&dump_request(c::RTM_GETADDR))?;
        assert_response(&socket, c::RTM_NEWADDR, &[10, 0, 0, 2]);
        assert_response(&socket, c::RTM_DELADDR, &[10, 0, 0, 2]);
        assert_response(&socket, c::RTM_NEWADDR, &[10, 20, 0, 2]);

        assert_eq!((0..100).position(|_| socket.send(&dump_request(c::RTM_GETADDR)).is_err()), Some(64));
        socket.send(&dump_request(c::RTM_GETRULE))?;
        Ok(())
    });
    let failed = play(&test, &plan("at 1s for 1s new-ip 2")).result.unwrap_err();
    assert_contains(&failed.to_string(), "'client' sent a netlink request that is not simulated");
}

#[test]
fn the_routes_are_those_of_the_host() {
    let test = blocking(|| {
        let socket = Socket::new(c::AF_NETLINK.into(), Type::RAW, None)?;
        let attribute = |kind: u16, ip: [u8; 4]| [&8_u16.to_ne_bytes()[..], &kind.to_ne_bytes(), &ip].concat();
        let source = attribute(c::RTA_PREFSRC, [10, 0, 0, 2]);
        socket.send(&dump_request(c::RTM_GETROUTE))?;
        assert_response(&socket, c::RTM_NEWROUTE, &source);

        let mut lookup = 36_u32.to_ne_bytes().to_vec();
        lookup.extend([c::RTM_GETROUTE, c::NLM_F_REQUEST as u16].map(u16::to_ne_bytes).concat());
        lookup.resize(28, 0);
        lookup.extend(attribute(c::RTA_DST, [10, 0, 0, 1]));
        socket.send(&lookup)?;
        assert_response(&socket, c::RTM_NEWROUTE, &source);
        Ok(())
    });
    passes(&test, "");
}
