//! Decides whether a run traps the system calls that pass no replaced function of libc.

use std::env;

use super::debugger;

/// Turns the trap off, with the value `off`.
const VARIABLE: &str = "SEPTA_TRAP";

const NOT_COVERED: &str = "\
Calls through libc's usual functions are still simulated. Direct system calls (rustix, and so smol) and those within \
glibc (C's locks and stdio) are real or fail, and the simulator does not notice. A process cannot use `std::fs`";

/// Enables the trap for this process.
///
/// # Errors
/// A warning that tells why there is no trap, and what the run does not cover.
pub(super) fn enable(has_own_debugger: bool) -> Result<(), String> {
    let result = if env::var_os(VARIABLE).is_some_and(|value| value == "off") {
        Err("SEPTA_TRAP is off")
    } else if !has_own_debugger && debugger::is_traced() {
        // It would stop at each trapped call.
        Err("a debugger is attached, other than by SEPTA_GDB")
    } else {
        septa_sim_libc::enable_trap()
    };
    result.map_err(|reason| format!("system calls are not trapped, because {reason}. {NOT_COVERED}"))?;

    septa_sim_libc::trap_vdso().map_err(|error| {
        format!("clocks that are read without libc, as by rustix, are real: cannot change the vDSO: {error}")
    })
}
