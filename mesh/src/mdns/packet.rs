//! The DNS packets of libp2p's mDNS (specs/discovery/mdns.md).

use alloc::{format, vec, vec::Vec};
use core::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use septa_core::{Multiaddr, PeerId, multiaddr::Transport};
use simple_dns::{
    CLASS, Name, OPCODE, Packet, PacketFlag, ParsingOptions, QTYPE, Question, RCODE, ResourceRecord, TYPE,
    WritingOptions, header_buffer,
    rdata::{RData, SRV, TXT},
};

use super::{
    config::{MAX_PACKET_LEN, TTL},
    service::Service,
};

/// The name under which browsers list the services of a network (RFC 6763, section 9).
const SERVICES: &str = "_services._dns-sd._udp.local";
/// Maximum number of questions and records in a packet. A name of two bytes can expand to 127 labels.
pub(super) const MAX_RECORDS: usize = 128;

/// The contents of a received packet that concern libp2p.
#[derive(Default, Debug)]
pub(super) struct Contents {
    pub(super) asks_for_peers: bool,
    /// All peers will answer by multicast, so this query can replace our own (RFC 6762, section 7.3).
    pub(super) replaces_query: bool,
    pub(super) asks_for_services: bool,
    pub(super) claims: Vec<Claim>,
}

/// An unproven address of a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) peer: PeerId,
    pub(super) transport: Transport,
    pub(super) addr: SocketAddr,
    /// Zero withdraws the address.
    pub(super) ttl: Duration,
}

/// Returns `None` for a packet that is malformed or beyond the limits.
pub(super) fn decode(Service(service): &Service, bytes: &[u8]) -> Option<Contents> {
    use header_buffer::{additional_records, answers, name_servers, questions};

    let counts = [questions, answers, name_servers, additional_records].map(|count| count(bytes).ok().map(usize::from));
    if bytes.len() > MAX_PACKET_LEN || counts.into_iter().sum::<Option<usize>>()? > MAX_RECORDS {
        return None;
    }
    let options = ParsingOptions::new().mdns(true).with_derived_budget(bytes.len());
    let packet = Packet::parse_with(bytes, options).ok()?;
    // RFC 6762, sections 18.3 and 18.11.
    if packet.opcode() != OPCODE::StandardQuery || packet.rcode() != RCODE::NoError {
        return None;
    }
    if packet.has_flags(PacketFlag::RESPONSE) {
        return Some(Contents { claims: claims(service, &packet), ..Contents::default() });
    }
    let [peers, services] = [service.as_str(), SERVICES].map(Name::new_unchecked).map(|name| {
        let mut questions = packet.questions.iter();
        questions.find(|asked| asked.qname == name && matches!(asked.qtype, QTYPE::ANY | QTYPE::TYPE(TYPE::PTR)))
    });
    Some(Contents {
        asks_for_peers: peers.is_some(),
        replaces_query: peers.is_some_and(|asked| !asked.unicast_response) && packet.answers.is_empty(),
        asks_for_services: services.is_some(),
        claims: Vec::new(),
    })
}

fn claims(service: &str, packet: &Packet<'_>) -> Vec<Claim> {
    let service = Name::new_unchecked(service);
    // js puts TXT among the answers, rust among the additional records, and go does either.
    let records = || packet.answers.iter().chain(&packet.additional_records);
    // rust's instance names do not end in the service, so only the PTR record tells which TXT records count.
    let pointers: Vec<_> = records().filter(|record| record.name == service).collect();
    let mut claims = Vec::new();
    for record in records() {
        if let RData::TXT(txt) = &record.rdata
            && pointers.iter().any(|pointer| matches!(&pointer.rdata, RData::PTR(to) if to.0 == record.name))
        {
            let ttl = Duration::from_secs(record.ttl.into()).min(TTL);
            let values = txt.iter_raw().filter(|(key, _)| is_address_key(key));
            claims.extend(values.filter_map(|(_, value)| {
                let addr: Multiaddr = str::from_utf8(value?).ok()?.parse().ok()?;
                let (transport, socket) = addr.socket().filter(|(transport, _)| !transport.is_websocket())?;
                Some(Claim { peer: addr.peer_id()?, transport, addr: socket, ttl })
            }));
        }
    }
    // One way to a peer suffices, since identify tells the others. Every node has TCP.
    let is_live_tcp = |claim: &&Claim| claim.transport == Transport::Tcp && !claim.ttl.is_zero();
    let with_tcp: Vec<_> = claims.iter().filter(is_live_tcp).map(|claim| claim.peer).collect();
    claims.retain(|claim| claim.transport == Transport::Tcp || !with_tcp.contains(&claim.peer));
    claims
}

/// py-libp2p cannot repeat a key, and goes on with `dnsaddr2`, `dnsaddr3` and so on.
fn is_address_key(key: &[u8]) -> bool {
    key.split_first_chunk::<7>()
        .is_some_and(|(word, number)| word.eq_ignore_ascii_case(b"dnsaddr") && number.iter().all(u8::is_ascii_digit))
}

/// The query for all peers.
pub(super) fn query(Service(service): &Service) -> Option<Vec<u8>> {
    let mut packet = Packet::new_query(0);
    packet.questions.push(Question::new(Name::new_unchecked(service), TYPE::PTR.into(), CLASS::IN.into(), false));
    packet.build_bytes_vec().ok()
}

/// The answer to a browser. It is a packet of its own, because js reads only the last PTR record of each.
pub(super) fn services(Service(service): &Service) -> Option<Vec<u8>> {
    response(pointer(SERVICES, service, TTL), Vec::new())
}

/// The answer that announces `addrs` under the instance name `name`. `None` without addresses.
///
/// go needs PTR, TXT, SRV and A or AAAA in one packet, and keeps only the last TXT record. rust reads TXT only from the
/// additional section.
pub(super) fn answer(
    Service(service): &Service,
    name: u128,
    peer: PeerId,
    addrs: &[(Transport, SocketAddr)],
    ttl: Duration,
) -> Option<Vec<u8>> {
    let (_, first) = addrs.first()?;
    let instance = format!("{name:032x}.{service}");
    let host = format!("{name:032x}.local");
    let mut txt = TXT::new();
    for (transport, addr) in addrs {
        txt.add_char_string(format!("dnsaddr={}/p2p/{peer}", transport.at(*addr)).try_into().ok()?);
    }

    let srv = SRV { priority: 0, weight: 0, port: first.port(), target: Name::new_unchecked(&host) };
    let ip = match first.ip() {
        IpAddr::V4(ip) => RData::A(ip.into()),
        IpAddr::V6(ip) => RData::AAAA(ip.into()),
    };
    let details =
        vec![record(&instance, ttl, RData::TXT(txt)), record(&instance, ttl, RData::SRV(srv)), record(&host, ttl, ip)];
    response(pointer(service, &instance, ttl), details)
}

fn response<'a>(answer: ResourceRecord<'a>, additional: Vec<ResourceRecord<'a>>) -> Option<Vec<u8>> {
    let mut packet = Packet::new_reply(0);
    packet.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
    packet.answers.push(answer);
    packet.additional_records = additional;
    packet.build_bytes_vec_with(WritingOptions::new().mdns(true).compression(true)).ok()
}

fn pointer<'a>(from: &'a str, to: &'a str, ttl: Duration) -> ResourceRecord<'a> {
    record(from, ttl, RData::PTR(Name::new_unchecked(to).into()))
}

fn record<'a>(name: &'a str, ttl: Duration, data: RData<'a>) -> ResourceRecord<'a> {
    ResourceRecord::new(Name::new_unchecked(name), CLASS::IN, u32::try_from(ttl.as_secs()).unwrap_or(u32::MAX), data)
}
