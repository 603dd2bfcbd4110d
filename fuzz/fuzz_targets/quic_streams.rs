#![no_main]

septa_fuzz::target!(quic_streams);
