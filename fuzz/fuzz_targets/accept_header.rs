#![no_main]

septa_fuzz::target!(accept_header);
