#![no_main]

septa_fuzz::target!(offer_wire);
