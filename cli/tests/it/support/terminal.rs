//! Terminals whose keyboard and screen are a test.

use std::{fs::File, process::Stdio};

use rustix::{
    fs::{Mode, OFlags, open as open_file},
    pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt},
};

/// The side of the person, and that of the program.
pub(crate) fn open() -> (File, Stdio) {
    let person = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a terminal");
    grantpt(&person).expect("the terminal is ours");
    unlockpt(&person).expect("the terminal is ours");
    let name = ptsname(&person, Vec::new()).expect("it has a name");
    let program = open_file(name, OFlags::RDWR | OFlags::NOCTTY, Mode::empty()).expect("the terminal is ours");
    (person.into(), program.into())
}
