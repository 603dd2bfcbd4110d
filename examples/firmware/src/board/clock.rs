//! A clock that counts the interrupts of SysTick.

use core::{cell::Cell, time::Duration};

use cortex_m::{
    interrupt::{self, Mutex},
    peripheral::{SYST, syst::SystClkSource},
};
use septa::Instant;

/// The core runs at 25 MHz.
const CYCLES_PER_MILLISECOND: u32 = 25_000;

/// With 32 bits, the time would start again after 49 days.
static MILLISECONDS: Mutex<Cell<u64>> = Mutex::new(Cell::new(0));

pub fn start(mut timer: SYST) {
    timer.set_clock_source(SystClkSource::Core);
    timer.set_reload(CYCLES_PER_MILLISECOND - 1);
    timer.clear_current();
    timer.enable_interrupt();
    timer.enable_counter();
}

pub fn now() -> Instant {
    let milliseconds = interrupt::free(|section| MILLISECONDS.borrow(section).get());
    Instant::EPOCH.saturating_add(Duration::from_millis(milliseconds))
}

#[cortex_m_rt::exception]
fn SysTick() {
    interrupt::free(|section| MILLISECONDS.borrow(section).update(|count| count + 1));
}
