//! Takes the place of the SSH server in a program without the feature `ssh`.

use super::{conversation, room::Room};
use crate::{args::SshArgs, context::Context, failure::Failure};

pub(super) struct Server(std::convert::Infallible);

impl Server {
    pub(super) async fn bind(_: &Context, args: &SshArgs) -> Result<Option<Self>, Failure> {
        args.ssh.map_or(Ok(None), |_| Err(Failure::usage("this septa was built without the feature ssh")))
    }

    pub(super) async fn run(&self, _: &Context, _: &Room) {
        let _ = conversation::of_guest;
    }

    pub(super) async fn close(&self) {}
}
