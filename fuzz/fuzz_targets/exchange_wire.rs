#![no_main]

septa_fuzz::target!(exchange_wire);
