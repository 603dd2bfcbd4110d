#![no_main]

septa_fuzz::target!(autonat_wire);
