//! Tests of the adapter over loopback TCP, in one binary so that they are linked once.

mod bad_disk;
mod contract;
mod cross_runtime;
mod exits;
mod port_map;
mod private;
mod tcp;
mod txt;
mod validator;
