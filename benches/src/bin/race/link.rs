//! A slow and lossy link for the variants on UDP: a relay on loopback between the client and the server.

use std::{
    collections::BTreeMap,
    error::Error,
    io,
    net::{SocketAddr, UdpSocket},
    sync::{
        Arc, Weak,
        mpsc::{Sender, channel},
    },
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use septa_core::Seed;

/// How often a thread checks whether its link still exists.
const POLL: Duration = Duration::from_millis(200);

#[derive(Args, Clone, Copy)]
pub(crate) struct Link {
    /// Add this round-trip time, in milliseconds. Only the variants on QUIC then run
    #[arg(long, default_value_t = 0)]
    rtt_ms: u64,
    /// Lose this percentage of the datagrams in each direction. Only the variants on QUIC then run
    #[arg(long, default_value_t = 0.0)]
    loss: f64,
}

/// When it is due, the socket that sends it, its receiver, and its payload.
type Delayed = (Instant, Arc<UdpSocket>, SocketAddr, Vec<u8>);

impl Link {
    pub(crate) fn is_loopback(self) -> bool {
        self.rtt_ms == 0 && self.loss == 0.0
    }

    /// Returns the address that leads to a server over this link, which lasts until the guard is dropped.
    pub(crate) fn to(self, address: &str) -> Result<(String, Arc<()>), Box<dyn Error>> {
        let guard = Arc::new(());
        if self.is_loopback() {
            return Ok((address.to_owned(), guard));
        }
        let port: u16 =
            address.split(['/', ':']).find_map(|word| word.parse().ok()).ok_or("the address has no port")?;
        let (front, (queue, due), alive) = (bind()?, channel::<Delayed>(), Arc::downgrade(&guard));
        let address = address.replacen(&port.to_string(), &front.local_addr()?.port().to_string(), 1);
        thread::spawn(move || {
            for (at, socket, to, data) in due {
                thread::sleep(at.saturating_duration_since(Instant::now()));
                let _ = socket.send_to(&data, to);
            }
        });
        // Each socket of the client gets its own towards the server.
        let mut backs = BTreeMap::new();
        let (replies, front_too, alive_too) = (queue.clone(), front.clone(), alive.clone());
        self.carry(front, alive, queue, move |client| {
            let back = backs.entry(client).or_insert_with(|| {
                let (back, front) = (bind().ok()?, front_too.clone());
                self.carry(back.clone(), alive_too.clone(), replies.clone(), move |_| Some((front.clone(), client)));
                Some(back)
            });
            Some((back.clone()?, ([127, 0, 0, 1], port).into()))
        });
        Ok((address, guard))
    }

    /// Queues what `socket` receives for the socket and the receiver that `route` returns for its sender.
    fn carry(
        self,
        socket: Arc<UdpSocket>,
        alive: Weak<()>,
        queue: Sender<Delayed>,
        mut route: impl FnMut(SocketAddr) -> Option<(Arc<UdpSocket>, SocketAddr)> + Send + 'static,
    ) {
        thread::spawn(move || {
            let mut seed = [0; 32];
            let _ = getrandom::fill(&mut seed);
            let (mut rng, mut buffer) = (Seed::from_bytes(seed).public_stream(), [0; 65_536]);
            while alive.strong_count() > 0 {
                if let Ok((len, from)) = socket.recv_from(&mut buffer)
                    && (rng.next_u64() % 10_000) as f64 >= self.loss * 100.0
                    && let Some((sender, to)) = route(from)
                {
                    let due = Instant::now() + Duration::from_millis(self.rtt_ms) / 2;
                    let _ = queue.send((due, sender, to, buffer[..len].to_vec()));
                }
            }
        });
    }
}

fn bind() -> io::Result<Arc<UdpSocket>> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.set_read_timeout(Some(POLL))?;
    Ok(Arc::new(socket))
}
