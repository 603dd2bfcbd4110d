//! The errors of a system without Unix sockets.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value;

use super::{Outcome, Request, Target};
use crate::{failure::Failure, packages::Event};

pub(crate) struct Socket;

impl Socket {
    pub(crate) fn check(_: &Path) -> Result<PathBuf, Failure> {
        Err(unsupported())
    }

    /// Each command runs its own node. The lock of the address book turns a second one away.
    pub(crate) async fn claim(_: &Path) -> Result<Option<Self>, Failure> {
        Ok(Some(Self))
    }

    pub(crate) async fn bind(_: &Path) -> Result<Self, Failure> {
        Err(unsupported())
    }

    pub(crate) fn last_port(&self) -> Option<u16> {
        None
    }

    pub(crate) fn note_port(&self, _: u16) -> std::io::Result<()> {
        Ok(())
    }
}

pub(crate) struct Server;

impl Server {
    pub(crate) fn start(_: Socket, _: Target) -> Self {
        Self
    }

    pub(crate) async fn stop(&mut self) {}
}

pub(crate) async fn converse(_: &Path, _: &Request, _: Duration, _: impl FnMut(Event)) -> Result<Outcome, Failure> {
    Err(unsupported())
}

pub(crate) async fn ask(_: &Path, _: &Request) -> Result<Value, Failure> {
    Err(unsupported())
}

fn unsupported() -> Failure {
    Failure::new("the control socket needs Unix", "watch the node with --http")
}
