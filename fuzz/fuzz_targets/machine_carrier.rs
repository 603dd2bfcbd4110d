#![no_main]

septa_fuzz::target!(machine_carrier);
