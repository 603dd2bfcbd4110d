//! A Redis server, and two clients that do the least possible work: they know the length of each reply.

use std::{
    collections::VecDeque,
    io::{BufRead, BufReader},
    net::{Ipv4Addr, TcpListener},
    process::Command,
};

use septa_race_scenarios::Failure;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{mpsc, oneshot},
};

use crate::{
    process::Process,
    trace::{Key, VALUE},
};

const GET: &[u8] = b"*2\r\n$3\r\nGET\r\n$16\r\n";
const SET: &[u8] = b"*3\r\n$3\r\nSET\r\n$16\r\n";
const BEFORE_VALUE: &[u8] = b"$100\r\n";
const END: &[u8] = b"\r\n";
const REPLY_LEN: usize = BEFORE_VALUE.len() + VALUE.len() + END.len();

/// A `redis-server` of this run, on loopback and without persistence.
pub(crate) struct Server {
    _process: Process,
    port: u16,
}

impl Server {
    pub(crate) async fn start(keys: &[Key]) -> Result<Self, Failure> {
        let server = Self::listen().await?;
        let mut stream = server.connect().await?.stream;
        for key in keys {
            stream.write_all(&[SET, key, END, BEFORE_VALUE, &VALUE, END].concat()).await?;
            let mut reply = [0; 5];
            stream.read_exact(&mut reply).await?;
            assert_eq!(&reply, b"+OK\r\n");
        }
        Ok(server)
    }

    async fn listen() -> Result<Self, Failure> {
        // Redis cannot pick a port, and another process can take ours before Redis binds it.
        for _ in 0..5 {
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
            let arguments = ["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""];
            let mut process = Process::start(Command::new("redis-server").args(arguments))?;
            let mut log = BufReader::new(process.0.stdout.take().ok_or("no pipe")?).lines().map_while(Result::ok);
            if tokio::task::spawn_blocking(move || log.any(|line| line.contains("Ready to accept"))).await? {
                return Ok(Self { _process: process, port });
            }
        }
        Err("redis-server exits at once; start it by hand to see why".into())
    }

    pub(crate) async fn connect(&self) -> Result<Connection, Failure> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await?;
        stream.set_nodelay(true)?;
        // With spare room, a read is short, and tokio skips the system call that would find the socket empty.
        Ok(Connection { stream, input: Vec::with_capacity(16 << 10), output: Vec::new() })
    }
}

/// A connection for one caller.
pub(crate) struct Connection {
    stream: TcpStream,
    input: Vec<u8>,
    output: Vec<u8>,
}

impl Connection {
    pub(crate) async fn get(&mut self, key: &Key) -> Result<Vec<u8>, Failure> {
        self.queue(key);
        self.flush().await?;
        self.input.clear();
        self.fill().await?;
        Ok(value(&self.input))
    }

    /// Moves the connection to a task, which sends all waiting requests in one write.
    pub(crate) fn share(self) -> Shared {
        let (sender, requests) = mpsc::unbounded_channel();
        tokio::spawn(self.pipeline(requests));
        Shared(sender)
    }

    async fn pipeline(mut self, mut requests: mpsc::UnboundedReceiver<Request>) -> Result<(), Failure> {
        let (mut batch, mut waiting) = (Vec::new(), VecDeque::new());
        loop {
            tokio::select! {
                count = requests.recv_many(&mut batch, usize::MAX) => {
                    if count == 0 {
                        return Ok(());
                    }
                    for (key, caller) in batch.drain(..) {
                        self.queue(&key);
                        waiting.push_back(caller);
                    }
                    self.flush().await?;
                }
                filled = self.fill() => {
                    filled?;
                    let count = self.input.len() / REPLY_LEN;
                    for (caller, reply) in waiting.drain(..count).zip(self.input.chunks(REPLY_LEN)) {
                        let _ = caller.send(value(reply));
                    }
                    self.input.drain(..count * REPLY_LEN);
                }
            }
        }
    }

    fn queue(&mut self, key: &Key) {
        [GET, key, END].iter().for_each(|part| self.output.extend_from_slice(part));
    }

    async fn flush(&mut self) -> Result<(), Failure> {
        self.stream.write_all(&self.output).await?;
        self.output.clear();
        Ok(())
    }

    /// Reads until at least one reply is complete.
    async fn fill(&mut self) -> Result<(), Failure> {
        while self.input.len() < REPLY_LEN {
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err("Redis closed the connection".into());
            }
        }
        Ok(())
    }
}

fn value(reply: &[u8]) -> Vec<u8> {
    reply[BEFORE_VALUE.len()..][..VALUE.len()].to_vec()
}

type Request = (Key, oneshot::Sender<Vec<u8>>);

/// A pipelined connection for many callers.
#[derive(Clone)]
pub(crate) struct Shared(mpsc::UnboundedSender<Request>);

impl Shared {
    pub(crate) fn ask(&self, key: &Key) -> Result<oneshot::Receiver<Vec<u8>>, Failure> {
        let (sender, reply) = oneshot::channel();
        self.0.send((*key, sender))?;
        Ok(reply)
    }
}
