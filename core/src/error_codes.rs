//! Gives an error a stable code, and says whether to try again.

/// Implements `code` and `is_retriable` from a table that maps each variant to the pair of both.
#[macro_export]
macro_rules! error_codes {
    ($type:ident $(<$parameter:ident>)? { $($pattern:pat $(if $guard:expr)? => $class:expr),* $(,)? }) => {
        impl $(<$parameter>)? $type $(<$parameter>)? {
            /// Returns a name for the cause, such as `timed_out`. Unlike the error's text, it stays the same in later
            /// releases.
            pub fn code(&self) -> &'static str {
                self.classify().0
            }

            /// Whether the same call can succeed after a pause, without a change of settings or arguments.
            ///
            /// It does not tell whether the peer has acted on the failed call.
            pub fn is_retriable(&self) -> bool {
                self.classify().1
            }

            #[doc(hidden)]
            pub fn classify(&self) -> (&'static str, bool) {
                match self {
                    $($pattern $(if $guard)? => $class,)*
                }
            }
        }
    };
}
