#![no_main]

septa_fuzz::target!(group_gate);
