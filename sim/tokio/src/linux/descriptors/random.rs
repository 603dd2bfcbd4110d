//! The randomness of a run, which is also its `/dev/urandom`.

use std::sync::Mutex;

use septa_core::SeedStream;
use septa_sim_libc::{Answer, c};

use super::object::Object;
use crate::platform::threads::lock;

pub(crate) struct Random(Mutex<SeedStream>);

impl Random {
    pub(crate) fn new(stream: SeedStream) -> Self {
        Self(Mutex::new(stream))
    }

    pub(crate) fn fill(&self, buffer: &mut [u8]) {
        lock(&self.0).fill(buffer);
    }
}

impl Object for Random {
    fn describe(&self) -> String {
        "the device /dev/urandom".to_owned()
    }

    fn read(&self, buffer: &mut [u8]) -> Answer {
        self.fill(buffer);
        Ok(buffer.len())
    }

    fn write(&self, bytes: &[u8]) -> Answer {
        Ok(bytes.len())
    }

    fn file_type(&self) -> c::mode_t {
        c::S_IFCHR
    }

    /// Libraries open it once, and keep it in a static.
    fn is_shared(&self) -> bool {
        true
    }
}
