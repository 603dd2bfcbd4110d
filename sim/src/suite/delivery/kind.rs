//! The choice between the two schedulers.

use super::{
    on_driver::OnDriver,
    on_host::OnHost,
    scheduler::{Fallible, Scheduler, Setup},
};

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Driver,
    Host,
}

impl Kind {
    pub(super) const ALL: [Self; 2] = [Self::Driver, Self::Host];

    /// Starts a node that listens and has the channel.
    pub(super) async fn start(self, setup: Setup) -> Fallible<Box<dyn Scheduler>> {
        Ok(match self {
            Self::Driver => Box::new(OnDriver::start(setup).await?),
            Self::Host => Box::new(OnHost::start(setup).await?),
        })
    }
}
