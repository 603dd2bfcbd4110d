//! Switches with which `sim/mutants` removes one mechanism at a time.

/// Whether the named mutant is on. Always false in an ordinary build.
#[cfg(not(septa_mutant = "cluster"))]
macro_rules! mutant {
    ($name:literal) => {
        core::convert::identity(false)
    };
}

/// Whether the variable `SEPTA_MUTANT` names this mutant, so that one build serves for all of them.
#[cfg(septa_mutant = "cluster")]
macro_rules! mutant {
    ($name:literal) => {{
        extern crate std;
        static IS_ON: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
        *IS_ON.get_or_init(|| std::env::var("SEPTA_MUTANT").is_ok_and(|name| name == $name))
    }};
}
