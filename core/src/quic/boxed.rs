//! Leaves QUIC out of targets without `std`, where nothing implements it.

#[cfg(not(any(target_os = "none", target_os = "unknown")))]
pub(crate) use present::{Boxed, boxed};

#[cfg(any(target_os = "none", target_os = "unknown"))]
pub(crate) use absent::{Boxed, boxed};

#[cfg(not(any(target_os = "none", target_os = "unknown")))]
mod present {
    pub(crate) use alloc::boxed::Box as Boxed;

    /// Boxes state of QUIC. `None` on a target that cannot have any.
    pub(crate) fn boxed<T>(state: T) -> Option<Boxed<T>> {
        Some(Boxed::new(state))
    }
}

#[cfg(any(target_os = "none", target_os = "unknown"))]
mod absent {
    use core::{
        convert::Infallible,
        marker::PhantomData,
        ops::{Deref, DerefMut},
    };

    /// A box that cannot exist, so the compiler drops every branch that has one.
    #[derive(Debug)]
    pub(crate) struct Boxed<T>(Infallible, PhantomData<T>);

    pub(crate) fn boxed<T>(_: T) -> Option<Boxed<T>> {
        None
    }

    impl<T> Deref for Boxed<T> {
        type Target = T;

        fn deref(&self) -> &T {
            match self.0 {}
        }
    }

    impl<T> DerefMut for Boxed<T> {
        fn deref_mut(&mut self) -> &mut T {
            match self.0 {}
        }
    }
}
