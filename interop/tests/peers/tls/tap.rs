//! A TCP proxy on loopback that counts the TLS records of one connection without decrypting them.

use std::sync::{Arc, Mutex};

use septa_core::Role;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
};

/// The content type of a ClientHello or ServerHello. No message of multistream-select here has this length.
const HANDSHAKE: u8 = 22;
const HEADER_LEN: usize = 5;
/// The message, its content type and the tag. Every Yamux frame is longer, and an alert is shorter.
const KEY_UPDATE_LEN: usize = 5 + 1 + 16;

/// All bytes that each end has sent.
#[derive(Clone, Default)]
pub(super) struct Tap {
    dialer: Arc<Mutex<Vec<u8>>>,
    listener: Arc<Mutex<Vec<u8>>>,
}

impl Tap {
    /// Forwards one connection to `addr`, and returns the address to dial instead.
    pub(super) async fn in_front_of(&self, addr: &str) -> String {
        let port: u16 = addr.split('/').nth(4).unwrap().parse().unwrap();
        let front = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own_port = front.local_addr().unwrap().port();
        let tap = self.clone();
        tokio::spawn(async move {
            let (mut dialer, _) = front.accept().await.unwrap();
            let mut listener = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            for socket in [&dialer, &listener] {
                socket.set_nodelay(true).unwrap();
            }
            let ((from_dialer, to_dialer), (from_listener, to_listener)) = (dialer.split(), listener.split());
            let (there, back) =
                (forward(from_dialer, to_listener, &tap.dialer), forward(from_listener, to_dialer, &tap.listener));
            tokio::join!(there, back);
        });
        addr.replace(&format!("/tcp/{port}/"), &format!("/tcp/{own_port}/"))
    }

    /// The number of ClientHellos: 2 after a HelloRetryRequest.
    pub(super) fn client_hellos(&self) -> usize {
        self.count(Role::Dialer, |content_type, _| content_type == HANDSHAKE)
    }

    /// The number of KeyUpdates that `sender` has sent.
    pub(super) fn key_updates(&self, sender: Role) -> usize {
        self.count(sender, |_, length| length == KEY_UPDATE_LEN)
    }

    /// Counts the records of `sender` whose outer content type and length are `wanted`.
    fn count(&self, sender: Role, wanted: impl Fn(u8, usize) -> bool) -> usize {
        let sent = match sender {
            Role::Dialer => self.dialer.lock().unwrap(),
            Role::Listener => self.listener.lock().unwrap(),
        };
        let mut rest = &sent[..];
        while rest[0] != HANDSHAKE {
            rest = &rest[1 + usize::from(rest[0])..];
        }
        let mut count = 0;
        while let Some(([content_type, _, _, high, low], after_header)) = rest.split_first_chunk::<HEADER_LEN>() {
            let length = usize::from(u16::from_be_bytes([*high, *low]));
            count += usize::from(wanted(*content_type, length));
            rest = after_header.get(length..).unwrap_or_default();
        }
        count
    }
}

async fn forward(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, seen: &Mutex<Vec<u8>>) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        seen.lock().unwrap().extend_from_slice(&buffer[..length]);
        if to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
    // The other end may have closed already.
    let _ = to.shutdown().await;
}
