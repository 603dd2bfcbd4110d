//! The two commands of Redis that pass on the listener's address. They block; the node runs on other threads.
//!
//! The suite's guide speaks of setting a key, but its nodes use a list.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    net::{IpAddr, TcpStream},
};

use crate::Failure;

/// Below the 180 s after which the suite kills a test, so that its log names the cause.
const POP_SECONDS: &str = "170";

pub(crate) struct Redis(BufReader<TcpStream>);

impl Redis {
    pub(crate) fn connect(addr: &str) -> Result<Self, Failure> {
        let socket = TcpStream::connect(addr).map_err(|error| format!("cannot reach Redis at {addr}: {error}"))?;
        Ok(Self(BufReader::new(socket)))
    }

    pub(crate) fn local_ip(&self) -> io::Result<IpAddr> {
        Ok(self.0.get_ref().local_addr()?.ip())
    }

    pub(crate) fn push(&mut self, key: &str, value: &str) -> Result<(), Failure> {
        self.call(["RPUSH", key, value]).map(drop)
    }

    pub(crate) fn pop(&mut self, key: &str) -> Result<String, Failure> {
        if self.call(["BLPOP", key, POP_SECONDS])? != "*2" {
            return Err(format!("no listener has pushed to {key} within {POP_SECONDS} s").into());
        }
        // The key and the value each follow a line with their length.
        self.line(3)
    }

    /// Returns the first line of the response.
    fn call(&mut self, words: [&str; 3]) -> Result<String, Failure> {
        let words = words.map(|word| format!("${}\r\n{word}\r\n", word.len())).concat();
        self.0.get_mut().write_all(format!("*3\r\n{words}").as_bytes())?;
        let line = self.line(0)?;
        match line.strip_prefix('-') {
            Some(error) => Err(format!("Redis: {error}").into()),
            None => Ok(line),
        }
    }

    fn line(&mut self, skipped: usize) -> Result<String, Failure> {
        Ok((&mut self.0).lines().nth(skipped).ok_or("Redis has closed the connection")??)
    }
}
