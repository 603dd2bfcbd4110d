#![no_main]

septa_fuzz::target!(relay_operations);
