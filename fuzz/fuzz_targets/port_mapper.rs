#![no_main]

septa_fuzz::target!(port_mapper);
