//! Classifies and describes errors of the operating system.
//!
//! Programs match on [`io::ErrorKind`], but the standard library has no kind for some of the most common causes, such
//! as running out of file descriptors, and none at all for resolvers. Errors of this crate hold a kind if one describes
//! the cause, and the system's description otherwise.

use std::io;

/// `EMFILE` and `ENFILE`, which have the same numbers on every Unix.
#[cfg(not(windows))]
const TOO_MANY_FILES: [i32; 2] = [24, 23];
/// `WSAEMFILE` and `ERROR_TOO_MANY_OPEN_FILES`.
#[cfg(windows)]
const TOO_MANY_FILES: [i32; 2] = [10_024, 4];

/// `ENOBUFS`.
const NO_BUFFERS: i32 = if cfg!(windows) {
    10_055
} else if cfg!(any(target_os = "linux", target_os = "android")) {
    105
} else {
    55
};

/// `EAFNOSUPPORT`: a machine without IPv6.
const NO_FAMILY: i32 = if cfg!(windows) {
    10_047
} else if cfg!(any(target_os = "linux", target_os = "android")) {
    97
} else {
    47
};

/// `EPROTO`, `ENOPROTOOPT`, `ENONET` and `EHOSTDOWN`.
#[cfg(any(target_os = "linux", target_os = "android"))]
const OF_DIALERS: &[i32] = &[71, 92, 64, 112];
/// `EPROTO`.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const OF_DIALERS: &[i32] = if cfg!(windows) {
    &[]
} else if cfg!(target_os = "freebsd") {
    &[92]
} else if cfg!(target_os = "openbsd") {
    &[95]
} else if cfg!(target_os = "netbsd") {
    &[96]
} else {
    &[100]
};

/// Resolvers' messages for a name that does not exist: glibc, BSD and macOS, musl, Windows. The standard library keeps
/// the message, not the code.
const UNKNOWN_NAMES: [&str; 6] = [
    "not known",
    "No address associated",
    "does not resolve",
    "no usable address",
    "No such host",
    "requested name is valid, but no data",
];
/// Resolvers' messages if no name server answered.
const NO_ANSWERS: [&str; 4] = ["emporary failure", "Try again", "emporary error", "at this time"];

/// Returns the kind of `error` if it describes the cause, or else the system's description.
pub(crate) fn classify(error: &io::Error) -> Result<io::ErrorKind, String> {
    let kind = match error.raw_os_error() {
        Some(code) if TOO_MANY_FILES.contains(&code) => io::ErrorKind::QuotaExceeded,
        Some(NO_BUFFERS) => io::ErrorKind::OutOfMemory,
        Some(NO_FAMILY) => io::ErrorKind::Unsupported,
        _ => error.kind(),
    };
    let has_words = error.raw_os_error().is_some() || error.get_ref().is_some();
    if has_words && is_vague(kind) { Err(words(error)) } else { Ok(kind) }
}

/// Works like [`classify`], for errors of a resolver.
pub(crate) fn classify_resolver(error: &io::Error) -> Result<io::ErrorKind, String> {
    let words = words(error);
    let said = |phrases: &[&str]| phrases.iter().any(|phrase| words.contains(phrase));
    match classify(error) {
        Err(_) if said(&UNKNOWN_NAMES) => Ok(io::ErrorKind::NotFound),
        Err(_) if said(&NO_ANSWERS) => Ok(io::ErrorKind::TimedOut),
        classified => classified,
    }
}

/// Whether the kind describes nothing. Errors without a kind have one that stable Rust cannot match on.
fn is_vague(kind: io::ErrorKind) -> bool {
    kind == io::ErrorKind::Other || kind == io::Error::from_raw_os_error(0).kind()
}

/// Describes a [classified](classify) kind as the system would, with a hint on what to try if there is one.
pub(crate) fn describe(kind: io::ErrorKind) -> String {
    let words = match kind {
        io::ErrorKind::QuotaExceeded => "Too many open files",
        io::ErrorKind::OutOfMemory => "No buffer space available",
        io::ErrorKind::Unsupported => "Not supported by this machine",
        io::ErrorKind::NotFound => "No such file or directory",
        kind => return kind.to_string(),
    };
    with_hint(words.to_owned(), hint(kind))
}

pub(crate) fn hint(kind: io::ErrorKind) -> Option<&'static str> {
    match kind {
        io::ErrorKind::QuotaExceeded => Some("raise the limit, see `ulimit -n`, or keep fewer connections"),
        io::ErrorKind::OutOfMemory => Some("the machine is short of memory"),
        _ => None,
    }
}

pub(crate) fn with_hint(words: String, hint: Option<&str>) -> String {
    match hint {
        Some(hint) => format!("{words} ({hint})"),
        None => words,
    }
}

/// Describes a kind that [`classify_resolver`] returned, with a hint on what to try.
pub(crate) fn describe_resolver(kind: io::ErrorKind) -> String {
    let words = match kind {
        io::ErrorKind::NotFound => "Name or service not known",
        io::ErrorKind::TimedOut => "Temporary failure in name resolution",
        kind => return describe(kind),
    };
    with_hint(words.to_owned(), resolver_hint(kind))
}

fn resolver_hint(kind: io::ErrorKind) -> Option<&'static str> {
    match kind {
        io::ErrorKind::NotFound => Some("check the spelling"),
        io::ErrorKind::TimedOut => Some("check the network and the name server"),
        kind => hint(kind),
    }
}

/// Describes `error` as the system does, with a hint on what to try if there is one.
pub(crate) fn explain(error: &io::Error) -> String {
    with_hint(words(error), classify(error).ok().and_then(hint))
}

/// The system's description, without the number that the standard library appends.
pub(crate) fn words(error: &io::Error) -> String {
    let words = error.to_string();
    let number = error.raw_os_error().map(|code| format!(" (os error {code})"));
    number.and_then(|number| words.strip_suffix(&number)).map(ToOwned::to_owned).unwrap_or(words)
}

/// Whether the connection being accepted was lost, or its network failed, while the listener itself works.
///
/// Linux reports pending errors of a new connection as errors of accept, see accept(2). macOS refuses to set options of
/// a connection that was reset, with `EINVAL`.
pub(crate) fn is_of_dialer(error: &io::Error) -> bool {
    use io::ErrorKind as Kind;
    let by_kind = matches!(
        error.kind(),
        Kind::ConnectionAborted
            | Kind::ConnectionReset
            | Kind::NotConnected
            | Kind::BrokenPipe
            | Kind::TimedOut
            | Kind::HostUnreachable
            | Kind::NetworkUnreachable
            | Kind::NetworkDown
            | Kind::InvalidInput
    );
    by_kind || error.raw_os_error().is_some_and(|code| OF_DIALERS.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn system(code: i32) -> io::Error {
        io::Error::from_raw_os_error(code)
    }

    fn resolver(words: &str) -> io::Error {
        // As the standard library does, but with a kind that can be named.
        io::Error::other(format!("failed to lookup address information: {words}"))
    }

    #[test]
    fn used_up_descriptors_and_buffers_have_kinds_that_say_so() {
        for code in TOO_MANY_FILES {
            assert_eq!(classify(&system(code)), Ok(io::ErrorKind::QuotaExceeded));
            assert!(explain(&system(code)).contains(if cfg!(windows) {
                "fewer connections"
            } else {
                "Too many open files"
            }));
        }
        assert_eq!(classify(&system(NO_BUFFERS)), Ok(io::ErrorKind::OutOfMemory));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn an_error_without_a_kind_keeps_the_words_of_the_system() {
        // EPROTO
        assert_eq!(classify(&system(71)).unwrap_err(), "Protocol error");
        assert_eq!(classify(&system(13)), Ok(io::ErrorKind::PermissionDenied));
        assert_eq!(explain(&io::Error::other("the firewall said no")), "the firewall said no");
        assert_eq!(classify(&io::ErrorKind::Other.into()), Ok(io::ErrorKind::Other));
    }

    #[test]
    fn resolvers_are_understood_whatever_their_words() {
        for words in
            ["Name or service not known", "nodename nor servname provided, or not known", "Name does not resolve"]
        {
            assert_eq!(classify_resolver(&resolver(words)), Ok(io::ErrorKind::NotFound), "{words}");
        }
        let silent = resolver("Temporary failure in name resolution");
        assert_eq!(classify_resolver(&silent), Ok(io::ErrorKind::TimedOut));
        let broken = resolver("Non-recoverable failure in name resolution");
        assert!(classify_resolver(&broken).unwrap_err().contains("Non-recoverable failure in name resolution"));
    }
}
