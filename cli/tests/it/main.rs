//! Tests of the `septa` program with real processes and sockets, in one binary so that they are linked once.

#[cfg(unix)]
mod advice;
#[cfg(target_os = "linux")]
mod blocked;
mod chat;
#[cfg(target_os = "linux")]
mod chat_networks;
#[cfg(target_os = "linux")]
mod chat_terminals;
#[cfg(unix)]
mod codes;
mod commands;
mod congestion;
#[cfg(target_os = "linux")]
mod deploy;
mod dht;
mod ending;
#[cfg(all(target_os = "linux", feature = "ssh"))]
mod exposure;
mod formats;
mod go_libp2p;
#[cfg(unix)]
mod inspect;
mod keeping;
mod large_input;
#[cfg(unix)]
mod limits;
#[cfg(unix)]
mod logs;
#[cfg(target_os = "linux")]
mod loopback;
#[cfg(unix)]
mod monitoring;
#[cfg(unix)]
mod node;
// Only Linux lets a node listen on a port that the test keeps reserved.
#[cfg(target_os = "linux")]
mod packages;
mod people;
#[cfg(target_os = "linux")]
mod port_map;
mod private;
#[cfg(target_os = "linux")]
mod process;
mod quic;
#[cfg(unix)]
mod relay;
#[cfg(unix)]
mod send;
mod sim;
#[cfg(all(target_os = "linux", feature = "ssh"))]
mod ssh;
mod support;
#[cfg(all(unix, feature = "otlp"))]
mod traces;
mod unread;
#[cfg(all(unix, feature = "wss"))]
mod websocket;
