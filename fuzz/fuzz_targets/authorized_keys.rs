#![no_main]

septa_fuzz::target!(authorized_keys);
