//! Assertions and fail points that only a simulated run evaluates.

/// Fails the simulated run if a condition is false. It takes the same arguments as `assert!`.
///
/// Outside a run, no argument is evaluated. Without the feature `sim`, it compiles to nothing.
///
/// It does not panic: the code goes on until its host next waits, and then the run ends.
///
/// ```
/// # let balance = 1;
/// septa::always!(balance >= 0, "the balance is {balance}");
/// ```
#[macro_export]
macro_rules! always {
    ($condition:expr $(,)?) => {
        $crate::always!($condition, "the condition is false")
    };
    ($condition:expr, $($message:tt)+) => {
        if $crate::__points::is_simulated() {
            let holds: bool = $condition;
            if !holds {
                $crate::__points::violate(::core::stringify!($condition), ::core::format_args!($($message)+));
            }
        }
    };
}

/// Marks a situation that some simulated runs should reach, and that faults should strike.
///
/// A check warns if the condition held in none of its runs. Many seeds crash, pause or isolate a host at the moment at
/// which it holds. The name is a constant, and defaults to the text of the condition.
///
/// Outside a run, the condition is not evaluated. Without the feature `sim`, it compiles to nothing.
///
/// ```
/// # let attempts = 1;
/// septa::sometimes!(attempts > 1, "a request is repeated");
/// ```
#[macro_export]
#[doc(alias = "reachable")]
macro_rules! sometimes {
    ($condition:expr $(,)?) => {
        $crate::sometimes!($condition, ::core::stringify!($condition))
    };
    ($condition:expr, $name:expr $(,)?) => {
        if $crate::__points::is_simulated() && $condition {
            $crate::__points::reach($crate::__site!(Sometimes, $name));
        }
    };
}

/// Returns true if a simulated run wants the code to fail here. The name is a constant.
///
/// The plan of the run decides, so a failure replays and shrinks. Before and after the faults, and outside a run, it
/// returns false. Without the feature `sim`, it compiles to `false`.
///
/// ```
/// fn charge_card() -> septa::Result<()> {
///     if septa::fail_point!("the card is declined") {
///         return Err("declined".into());
///     }
///     Ok(())
/// }
/// assert!(charge_card().is_ok());
/// ```
#[macro_export]
#[doc(alias = "buggify")]
#[doc(alias = "failpoint")]
macro_rules! fail_point {
    ($name:expr $(,)?) => {
        $crate::__points::fires($crate::__site!(FailPoint, $name))
    };
}

/// Registers a point when the program starts, so that a check also knows the points that no run has reached.
#[cfg(feature = "sim")]
#[doc(hidden)]
#[macro_export]
macro_rules! __site {
    ($kind:ident, $name:expr) => {{
        const __SITE: $crate::__points::Site =
            $crate::__points::Site::new($crate::__points::SiteKind::$kind, $name, ::core::file!(), ::core::line!());
        $crate::__points::submit!(__SITE);
        &__SITE
    }};
}

/// Accepts the same names as with the feature `sim`.
#[cfg(not(feature = "sim"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __site {
    ($kind:ident, $name:expr) => {{
        const __SITE: &str = $name;
        __SITE
    }};
}

#[cfg(feature = "sim")]
pub use septa_sim_engine::hooks;

/// The calls of the macros in a build without the simulator.
#[cfg(not(feature = "sim"))]
#[doc(hidden)]
pub mod hooks {
    #[inline(always)]
    pub fn is_simulated() -> bool {
        false
    }

    #[inline(always)]
    pub fn violate(_condition: &str, _message: core::fmt::Arguments<'_>) {}

    #[inline(always)]
    pub fn reach(_name: &str) {}

    #[inline(always)]
    #[must_use = "a fail point only returns whether to fail"]
    pub fn fires(_name: &str) -> bool {
        false
    }
}
