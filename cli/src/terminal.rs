//! The mode of the terminal in which the program receives each key and draws the input itself.

#[cfg(unix)]
pub(crate) use unix::{read_keys, restore};

/// Returns false: only Unix terminals have this mode.
#[cfg(not(unix))]
pub(crate) fn read_keys() -> bool {
    false
}

#[cfg(not(unix))]
pub(crate) fn restore() {}

#[cfg(unix)]
mod unix {
    use std::{io::stdin, sync::Mutex};

    use nix::sys::termios::{
        _POSIX_VDISABLE, LocalFlags, SetArg, SpecialCharacterIndices as Index, Termios, tcgetattr, tcsetattr,
    };
    use tokio::signal::unix::{SignalKind, signal};

    /// The mode to restore. Locked while the mode changes, so that no change can follow [`restore`].
    static ORIGINAL: Mutex<Option<Termios>> = Mutex::new(None);

    /// Turns off echo and line buffering until [`restore`]. False if the terminal cannot do that.
    ///
    /// Ctrl-C and Ctrl-Z remain signals. Must be called within a tokio runtime.
    pub(crate) fn read_keys() -> bool {
        let Ok(mut resumed) = signal(SignalKind::from_raw(nix::libc::SIGCONT)) else { return false };
        if let Ok(mut original) = ORIGINAL.lock() {
            *original = tcgetattr(stdin()).ok();
        }
        // After Ctrl-Z, the shell has set its own mode.
        tokio::spawn(async move { while resumed.recv().await.is_some() && apply() {} });
        apply()
    }

    fn apply() -> bool {
        let Ok(original) = ORIGINAL.lock() else { return false };
        let Some(mut mode) = original.clone() else { return false };
        mode.local_flags.remove(LocalFlags::ECHO | LocalFlags::ICANON);
        mode.control_chars[Index::VMIN as usize] = 1;
        mode.control_chars[Index::VTIME as usize] = 0;
        // Ctrl-\ would end the process without restoring the mode.
        mode.control_chars[Index::VQUIT as usize] = _POSIX_VDISABLE;
        tcsetattr(stdin(), SetArg::TCSANOW, &mode).is_ok()
    }

    /// Undoes [`read_keys`], if it was called.
    pub(crate) fn restore() {
        if let Some(mode) = ORIGINAL.lock().ok().and_then(|mut original| original.take()) {
            // It only fails if the terminal is closed.
            let _ = tcsetattr(stdin(), SetArg::TCSANOW, &mode);
        }
    }
}
