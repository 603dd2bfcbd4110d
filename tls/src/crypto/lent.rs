//! Lends one handshake's provider and randomness to rustls.
//!
//! rustls asks for both through `&'static` objects and passes no context. So the handshake puts its own into a
//! thread-local slot for the length of each call. Between calls the slot is empty, and nothing is shared.

use std::{cell::Cell, sync::Arc};

use septa_core::{Seed, SeedStream, crypto::Provider};

thread_local! {
    static SLOT: Cell<Option<Lent>> = const { Cell::new(None) };
}

pub(crate) struct Lent {
    pub(super) provider: Arc<dyn Provider>,
    pub(super) public: SeedStream,
    pub(super) secret: SeedStream,
}

impl Lent {
    pub(crate) fn new(provider: Arc<dyn Provider>, mut seed: Seed) -> Self {
        Self { provider, public: seed.public_stream(), secret: seed.secret_stream() }
    }

    /// Lends `own` while `call` runs, and takes it back even after a panic.
    pub(crate) fn during<T>(own: &mut Option<Self>, call: impl FnOnce() -> T) -> T {
        struct Loan<'o>(&'o mut Option<Lent>);
        impl Loan<'_> {
            fn swap(&mut self) {
                // While a thread exits, its slot can be gone. The handshake then fails.
                let _ = SLOT.try_with(|slot| *self.0 = slot.replace(self.0.take()));
            }
        }
        impl Drop for Loan<'_> {
            fn drop(&mut self) {
                self.swap();
            }
        }
        let mut loan = Loan(own);
        loan.swap();
        call()
    }

    /// Uses what is lent. `None` outside [`during`](Self::during).
    pub(super) fn with<T>(user: impl FnOnce(&mut Self) -> T) -> Option<T> {
        let mut lent = SLOT.try_with(Cell::take).ok()??;
        let result = user(&mut lent);
        SLOT.set(Some(lent));
        Some(result)
    }
}
