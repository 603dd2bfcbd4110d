//! Other unpatched crates as processes, under the standard faults.

mod databases;
mod grpc;
mod quic;
mod workload;
