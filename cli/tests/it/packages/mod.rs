//! The commands for packages, with a home folder and real processes for each person.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads")]

mod advice;
mod cargo;
mod effects;
mod files;
mod labels;
mod manual;
mod person;
mod recommended;
mod removals;
mod selection;
mod sharing;
mod team;
