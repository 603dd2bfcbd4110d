//! Runs a peer as a program that is controlled line by line. `README.md` lists the commands, which the programs in Go,
//! JavaScript and Python also support.

use std::{error::Error, fmt::Display, str::FromStr};

use futures::{AsyncRead, AsyncWrite, AsyncWriteExt as _, future::try_join_all};
use libp2p::StreamProtocol;
use tokio::io::{AsyncBufReadExt as _, BufReader, stdin};

use crate::{SINK, exchange, rust_peer::with_sources};

/// The error of a failed command.
pub type Failure = Box<dyn Error + Send + Sync>;

/// A node that executes commands. Peers and addresses are passed as typed.
#[allow(async_fn_in_trait, reason = "nothing is spawned with these futures")]
pub trait Node {
    /// A stream to a peer.
    type Stream: AsyncRead + AsyncWrite + Unpin;

    /// Connects to the peer that the address names, unless it is connected.
    async fn dial(&self, addr: &str) -> Result<(), Failure>;

    /// Opens a stream for one protocol.
    async fn open(&self, peer: &str, protocol: StreamProtocol) -> Result<Self::Stream, Failure>;

    /// Executes any other command, and returns its result.
    async fn execute(&self, words: &[&str]) -> Result<String, Failure>;
}

/// The error for a command that a node does not have.
pub fn unknown(words: &[&str]) -> Failure {
    format!("unknown command: {}", words.join(" ")).into()
}

/// Reports that `node` is ready at `addr`, and executes commands until standard input ends.
///
/// `addr` ends in the peer ID of the node.
///
/// # Errors
/// Standard input cannot be read.
pub async fn obey(node: &impl Node, addr: impl Display) -> Result<(), Failure> {
    println!("ready {addr}");
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        report(command(node, &line).await);
    }
    Ok(())
}

/// Prints the answer to a command.
pub(crate) fn report(result: Result<String, Failure>) {
    match result {
        Ok(answer) => println!("ok {answer}"),
        Err(error) => println!("error {}", with_sources(&*error).replace('\n', "; ")),
    }
}

async fn command(node: &impl Node, line: &str) -> Result<String, Failure> {
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        ["dial", addr] => node.dial(addr).await.map(|()| String::new()),
        ["exchange", peer, name, length, streams, rounds] => {
            let protocol = StreamProtocol::try_from_owned(format!("/septa-interop/{name}/1.0.0"))?;
            let (length, streams, rounds) = (number(length)?, number(streams)?, number(rounds)?);
            let mut total = 0;
            for _ in 0..rounds {
                let at_once = (0..streams).map(|_| async {
                    let stream = node.open(peer, protocol.clone()).await?;
                    Ok::<_, Failure>(exchange::request(&protocol, stream, length).await?)
                });
                total += try_join_all(at_once).await?.iter().sum::<usize>();
            }
            Ok(total.to_string())
        }
        ["send-and-close", peer, length] => {
            let mut stream = node.open(peer, SINK).await?;
            stream.write_all(&exchange::pattern(number(length)?)).await?;
            stream.close().await?;
            node.execute(&["disconnect", peer]).await
        }
        _ => node.execute(&words).await,
    }
}

fn number(word: &str) -> Result<usize, Failure> {
    usize::from_str(word).map_err(|error| format!("{word}: {error}").into())
}

/// The address on which a peer listens: one of TCP, unless `INTEROP_TRANSPORT` has another form.
pub fn listen_addr(ip: &str, port: &str) -> String {
    let transport = std::env::var("INTEROP_TRANSPORT").unwrap_or_else(|_| "tcp/PORT".to_owned());
    format!("/ip4/{ip}/{}", transport.replace("PORT", port))
}
