//! The errors of a system without Unix sockets.

use std::{
    convert::Infallible,
    path::{Path, PathBuf},
};

use serde_json::Value;

use super::{Request, Target};
use crate::failure::Failure;

pub(crate) enum Socket {}

impl Socket {
    pub(crate) fn check(_: &Path) -> Result<PathBuf, Failure> {
        Err(unsupported())
    }

    pub(crate) async fn bind(_: &Path) -> Result<Self, Failure> {
        Err(unsupported())
    }
}

pub(crate) async fn serve(socket: &Socket, _: &Target) -> Infallible {
    match *socket {}
}

pub(crate) async fn ask(_: &Path, _: &Request) -> Result<Value, Failure> {
    Err(unsupported())
}

fn unsupported() -> Failure {
    Failure::new("the control socket needs Unix", "watch the node with --http")
}
