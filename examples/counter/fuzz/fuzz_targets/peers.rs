#![no_main]

#[path = "../fuzzer.rs"]
mod fuzzer;

libfuzzer_sys::fuzz_target!(|data: &[u8]| fuzzer::fuzzer().run(data));
