//! Arm's MPS2 with a Cortex-M4, as QEMU emulates it. To port the firmware, replace this module and `memory.x`.
//!
//! The emulated board has no random number generator, no writable flash and no thermometer. Semihosting, by which a
//! program uses the files of its debugger, stands in for the first two and carries the log.

mod clock;
mod ethernet;
mod memory;

use alloc::{format, string::String};
use core::ffi::CStr;

pub use semihosting::println;
use semihosting::{
    fs::{self, File},
    io::{self, ErrorKind, Read},
};
use septa::Instant;

use self::ethernet::Ethernet;

pub struct Board {
    pub ethernet: Ethernet,
    heap_size: usize,
    logged_memory: memory::Peaks,
}

impl Board {
    /// Starts the heap, the clock and Ethernet.
    ///
    /// # Panics
    /// At the second call.
    pub fn take() -> Self {
        let peripherals = cortex_m::Peripherals::take().expect("the board is taken once");
        let heap_size = configured_heap_size();
        memory::start_heap(heap_size);
        clock::start(peripherals.SYST);

        // SAFETY: this is the only driver, because the peripherals can be taken only once.
        let ethernet = unsafe { Ethernet::start() };
        Self { ethernet, heap_size, logged_memory: memory::Peaks::default() }
    }

    pub fn heap_size(&self) -> usize {
        self.heap_size
    }

    pub fn now(&self) -> Instant {
        clock::now()
    }

    /// Sleeps for at most a millisecond.
    pub fn sleep_until_tick(&self) {
        cortex_m::asm::wfi();
    }

    /// Returns secret, unpredictable bytes. On a real chip, they must come from its true random number generator.
    pub fn entropy<const N: usize>(&mut self) -> septa::Result<[u8; N]> {
        read_array(c"/dev/urandom").map_err(|error| format!("there is no entropy: {error}").into())
    }

    /// Returns the key from which the peer ID follows. The first start creates and stores it.
    pub fn secret_key(&mut self) -> septa::Result<[u8; 32]> {
        match read_array(c"board.key") {
            Ok(key) => Ok(key),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let key = self.entropy()?;
                fs::write(c"board.key", key).map_err(|error| format!("board.key cannot be written: {error}"))?;
                Ok(key)
            }
            Err(error) => Err(format!("board.key cannot be read: {error}").into()),
        }
    }

    /// Returns the address of the collector, which ends in its peer ID.
    pub fn collector_address(&self) -> septa::Result<String> {
        let mut buffer = [0; 128];
        let address = read_text(c"collector", &mut buffer).ok_or("the file `collector` cannot be read")?;
        Ok(address.into())
    }

    /// Returns an invented temperature, in thousandths of a degree Celsius.
    pub fn temperature(&self) -> i32 {
        let seconds = self.now().saturating_duration_since(Instant::EPOCH).as_secs();
        20_000 + 50 * (seconds % 60) as i32
    }

    /// Logs the peak use of the heap and the stack, if either has grown.
    pub fn log_memory(&mut self) {
        let peaks = memory::peaks();
        if peaks != self.logged_memory {
            println!("peak bytes: heap {}, stack {}", peaks.heap, peaks.stack);
            self.logged_memory = peaks;
        }
    }
}

/// Returns the size of the heap in bytes. The file `heap` can lower it, to try out a smaller chip.
fn configured_heap_size() -> usize {
    match read_text(c"heap", &mut [0; 16]) {
        Some(text) => text.parse().expect("the file `heap` holds a number of bytes"),
        None => memory::MAX_HEAP,
    }
}

fn read_array<const N: usize>(path: &CStr) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    File::open(path)?.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn read_text<'a>(path: &CStr, buffer: &'a mut [u8]) -> Option<&'a str> {
    let len = File::open(path).ok()?.read(buffer).ok()?;
    str::from_utf8(buffer[..len].trim_ascii()).ok()
}

/// Ends QEMU with a message. Without this handler, a fault would loop silently.
#[cortex_m_rt::exception]
unsafe fn HardFault(frame: &cortex_m_rt::ExceptionFrame) -> ! {
    panic!("hard fault at {:#x}", frame.pc());
}
