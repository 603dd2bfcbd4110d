#![no_main]

septa_fuzz::target!(port_map_wire);
