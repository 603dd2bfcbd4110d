#![no_main]

septa_fuzz::target!(dcutr_wire);
