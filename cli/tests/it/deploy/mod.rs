//! The files of `deploy/`, and the Dockerfile. The step `prometheus` of `.ci/run` runs the ignored tests.
#![allow(clippy::disallowed_methods, reason = "these tests wait for processes, and serve pages from threads")]

mod kubernetes;
mod load;
mod monitoring;

use std::{
    fs,
    io::{self, Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
};

use crate::support::DEADLINE;

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).expect(name)
}

/// Returns the body of a page. Any status but 200 is an error.
fn get(address: &str, host: &str, path: &str) -> io::Result<String> {
    let (mut socket, mut response) = (TcpStream::connect(address)?, String::new());
    socket.set_read_timeout(Some(DEADLINE))?;
    // Version 1.0 has no chunks.
    socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes())?;
    socket.read_to_string(&mut response)?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.split(' ').nth(1) == Some("200") => Ok(body.to_owned()),
        _ => Err(io::Error::other(response)),
    }
}
