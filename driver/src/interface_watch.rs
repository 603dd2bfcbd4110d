//! Lists the machine's addresses whenever they may have changed.

use std::{
    io,
    net::IpAddr,
    task::{Context, Poll, ready},
};

use crate::runtime::{BoxFuture, InterfaceAddr, Runtime};

pub(crate) enum InterfaceWatch {
    Listing(BoxFuture<'static, io::Result<Vec<InterfaceAddr>>>),
    Waiting(BoxFuture<'static, ()>),
    Unsupported,
}

impl InterfaceWatch {
    pub(crate) fn new(runtime: &dyn Runtime) -> Self {
        Self::Listing(runtime.interfaces())
    }

    /// Whether it wakes its task regularly.
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self, Self::Unsupported)
    }

    /// Returns the next list. Call it until it is pending.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, runtime: &dyn Runtime) -> Poll<Vec<IpAddr>> {
        loop {
            match self {
                Self::Listing(listing) => match ready!(listing.as_mut().poll(cx)) {
                    Ok(interfaces) => {
                        *self = Self::Waiting(runtime.interfaces_changed());
                        return Poll::Ready(ips_of(&interfaces));
                    }
                    Err(error) if error.kind() == io::ErrorKind::Unsupported => *self = Self::Unsupported,
                    // A failed listing, as when file descriptors run out, says nothing about the addresses.
                    Err(_) => *self = Self::Waiting(runtime.interfaces_changed()),
                },
                Self::Waiting(change) => {
                    ready!(change.as_mut().poll(cx));
                    *self = Self::new(runtime);
                }
                Self::Unsupported => return Poll::Pending,
            }
        }
    }
}

pub(crate) fn ips_of(interfaces: &[InterfaceAddr]) -> Vec<IpAddr> {
    interfaces.iter().map(|interface| interface.ip).collect()
}
