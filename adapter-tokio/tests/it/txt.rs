//! TXT lookups on all three runtimes, against a name server on loopback.

use std::{
    io::{self, ErrorKind},
    net::SocketAddr,
};

use septa_driver::{adapter::resolve_txt, runtime::Runtime};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, UdpSocket},
};

const PEER: &str = "QmNnooDu7bfjPFoTZYxMNLWUQJyrVwtbZg5gBMjTezGAJN";
const HEADER_LEN: usize = 12;
const MAX_UDP_LEN: usize = 512;

/// The records of a name, in two levels like the list of IPFS. Those of the second level do not fit a datagram.
fn zone(name: &str) -> Vec<String> {
    let record = |addr: String| format!("dnsaddr={addr}/p2p/{PEER}");
    match name {
        "_dnsaddr.list.test" => ["sv15", "am6"].map(|site| record(format!("/dnsaddr/{site}.list.test"))).into(),
        "_dnsaddr.sv15.list.test" => ["tcp/4001", "udp/4001/quic-v1", "tcp/443/wss"]
            .iter()
            .flat_map(|rest| ["dns4", "dns6"].map(|dns| record(format!("/{dns}/sv15.list.test/{rest}"))))
            .collect(),
        _ => Vec::new(),
    }
}

/// Answers a query as RFC 1035, section 4.1 says. Each record is split into several strings.
fn respond(query: &[u8], max_len: usize) -> Vec<u8> {
    let (mut labels, mut at) = (Vec::new(), HEADER_LEN);
    while let len @ 1.. = usize::from(query[at]) {
        labels.push(String::from_utf8_lossy(&query[at + 1..][..len]).to_lowercase());
        at += 1 + len;
    }
    let (records, mut answers) = (zone(&labels.join(".")), Vec::new());
    for record in &records {
        let data: Vec<u8> =
            record.as_bytes().chunks(50).flat_map(|part| [&[part.len() as u8], part].concat()).collect();
        // A pointer to the name, TXT, IN, a TTL of 60 s, and the length.
        answers.extend([0xc0, HEADER_LEN as u8, 0, 16, 0, 1, 0, 0, 0, 60, 0, data.len() as u8]);
        answers.extend(data);
    }
    let (question, no_such_name, truncated) = (&query[HEADER_LEN..at + 5], 0x0003, 0x0200);
    let (flags, count, answers) = match records.len() as u8 {
        0 => (no_such_name, 0, &[][..]),
        _ if HEADER_LEN + question.len() + answers.len() > max_len => (truncated, 0, &[][..]),
        count => (0, count, &answers[..]),
    };
    [&query[..2], &u16::to_be_bytes(0x8580 | flags), &[0, 1, 0, count, 0, 0, 0, 0], question, answers].concat()
}

async fn serve_udp(socket: UdpSocket) -> io::Result<()> {
    let mut query = [0; MAX_UDP_LEN];
    loop {
        let (len, from) = socket.recv_from(&mut query).await?;
        socket.send_to(&respond(&query[..len], MAX_UDP_LEN), from).await?;
    }
}

async fn serve_tcp(listener: TcpListener) -> io::Result<()> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        while let Ok(len) = stream.read_u16().await {
            let mut query = vec![0; len.into()];
            stream.read_exact(&mut query).await?;
            let answer = respond(&query, usize::MAX);
            stream.write_all(&[&(answer.len() as u16).to_be_bytes()[..], &answer].concat()).await?;
        }
    }
}

async fn name_server() -> SocketAddr {
    for _ in 0..100 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        if let Ok(socket) = UdpSocket::bind(addr).await {
            tokio::spawn(serve_udp(socket));
            tokio::spawn(serve_tcp(listener));
            return addr;
        }
    }
    panic!("no port is free for both TCP and UDP");
}

#[tokio::test]
async fn every_runtime_reads_short_and_long_lists_and_reports_a_missing_one() {
    let server = Some(name_server().await);
    let runtimes: [&dyn Runtime; 3] = [
        &septa_tokio::TokioRuntime::current().unwrap(),
        &septa_smol::SmolRuntime::new().unwrap(),
        &septa_async_std::AsyncStdRuntime::new().unwrap(),
    ];
    for runtime in runtimes {
        for name in ["_dnsaddr.list.test", "_dnsaddr.sv15.list.test"] {
            assert_eq!(resolve_txt(runtime, server, name).await.unwrap(), zone(name));
        }
        let missing = resolve_txt(runtime, server, "_dnsaddr.am6.list.test.").await;
        assert_eq!(missing.unwrap_err().kind(), ErrorKind::NotFound);
    }
}
