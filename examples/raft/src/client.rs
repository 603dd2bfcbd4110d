//! A client that finds the leader by trying the servers in turn.

use std::time::{Duration, Instant};

use septa::{Multiaddr, PeerId, RequestError, TypedRequests};

use crate::{
    protocol::{self, MAX_WRITE_LEN, Request, Response},
    store::Write,
};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// No attempt begins later than this after the first one.
const RETRY_PERIOD: Duration = Duration::from_secs(30);

/// Reads and writes the store, one operation at a time.
pub struct Client {
    requests: TypedRequests<Request, Response>,
    /// The presumed leader comes first.
    servers: Vec<PeerId>,
    session: u64,
    sequence: u64,
}

impl Client {
    /// Starts a node that stays connected to the servers.
    pub async fn start(addresses: &[Multiaddr]) -> septa::Result<Self> {
        let node = septa::start().await?;
        let requests = protocol::requests(&node)?.with_timeout(ATTEMPT_TIMEOUT);

        let mut servers = Vec::new();
        for address in addresses {
            servers.push(node.keep(address)?);
        }
        Ok(Self { requests, servers, session: rand::random(), sequence: 0 })
    }

    /// Returns the latest value of `key`.
    pub async fn get(&mut self, key: &str) -> septa::Result<Option<String>> {
        match self.send(Request::Get { key: key.into() }).await? {
            Response::Value(value) => Ok(value),
            other => Err(format!("unexpected response to a read: {other:?}").into()),
        }
    }

    /// Sets the value of `key`. After an error, the write can still take effect.
    pub async fn put(&mut self, key: &str, value: &str) -> septa::Result<()> {
        self.write(key, None, value).await?;
        Ok(())
    }

    /// Works like [`put`](Self::put) if `key` has the value `expected`, and returns whether it had.
    pub async fn compare_and_set(&mut self, key: &str, expected: &str, value: &str) -> septa::Result<bool> {
        self.write(key, Some(expected.into()), value).await
    }

    async fn write(&mut self, key: &str, expected: Option<String>, value: &str) -> septa::Result<bool> {
        self.sequence += 1;
        let write =
            Write { session: self.session, sequence: self.sequence, key: key.into(), value: value.into(), expected };
        match self.send(Request::Write(write)).await? {
            Response::Written(was_written) => Ok(was_written),
            other => Err(format!("unexpected response to a write: {other:?}").into()),
        }
    }

    async fn send(&mut self, request: Request) -> septa::Result<Response> {
        let started = Instant::now();
        while started.elapsed() < RETRY_PERIOD {
            let server = *self.servers.first().ok_or("the client needs the address of a server")?;
            match self.requests.request(server, &request).await {
                Ok(Response::TooLong) | Err(RequestError::TooLong { .. }) => {
                    return Err(format!("the key and the value exceed {MAX_WRITE_LEN} bytes").into());
                }
                Ok(Response::Unavailable) | Err(_) => self.servers.rotate_left(1),
                Ok(response) => return Ok(response),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Err(format!("no leader has answered in {RETRY_PERIOD:?}").into())
    }
}
