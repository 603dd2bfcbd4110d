#![no_main]

septa_fuzz::target!(kad_operations);
