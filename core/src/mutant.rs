//! Switches with which `sim/mutants` removes one mechanism of mesh or cluster at a time.

/// Whether the variable `SEPTA_MUTANT` names this mutant, so that one build serves for all of them.
///
/// Always false unless the calling crate is compiled with `--cfg septa_mutant="switches"`.
#[doc(hidden)]
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {{
        #[cfg(not(septa_mutant = "switches"))]
        #[inline(always)]
        fn is_on() -> bool {
            false
        }
        #[cfg(septa_mutant = "switches")]
        fn is_on() -> bool {
            extern crate std;
            static IS_ON: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
            *IS_ON.get_or_init(|| std::env::var("SEPTA_MUTANT").is_ok_and(|name| name == $name))
        }
        is_on()
    }};
}
