#![no_main]

septa_fuzz::target!(registry_index);
