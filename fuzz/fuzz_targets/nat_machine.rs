#![no_main]

septa_fuzz::target!(nat_machine);
